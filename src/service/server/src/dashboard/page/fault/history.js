// The timeline of a fault: its deploys, its problems, the notifications, and what people did.

import { problemOf } from "../components/attention.js";
import { h } from "../components/dom.js";
import { MINUTE, dayName, moment, timeOfDay } from "../components/format.js";
import { card, nameText } from "../components/widgets.js";

/** @type {Record<string, string>} */
const NOTIFICATIONS = {
  opened: "new incident",
  updated: "update",
  escalated: "escalation",
  reminder: "reminder",
  acknowledged: "acknowledgement",
  closed: "end of the incident",
};
/** @type {Record<string, string>} */
const ENDINGS = {
  recovered: "Recovered",
  dismissed: "Closed by an operator",
  superseded: "Replaced by a larger incident",
  withdrawn: "Withdrawn, because the events arrived late",
  expired: "Expired",
};
/** @type {Record<string, string>} */
const ACTIONS = {
  acknowledged: "Acknowledged",
  closed: "Closed",
  muted: "Mute began for this incident",
  unmuted: "Mute ended for this incident",
};
const ENTRY_APPS_MAX = 8;

/** @param {Incident[]} members */
export function timelineCard(members) {
  const entries = mergedEntries(members.flatMap(entriesOf));
  const rows = entries.map(({ at, text, tone, apps }, index) => {
    const isNewDay = index === 0 || dayName(at) !== dayName(entries[index - 1].at);
    const minute = Math.floor(at / MINUTE) * MINUTE;
    const time = h("time", { datetime: new Date(at).toISOString() }, isNewDay ? moment(minute) : timeOfDay(minute));
    const names = apps.slice(0, ENTRY_APPS_MAX).map((app, place) => [place > 0 ? ", " : ": ", nameText(app)]);
    const rest = apps.length > names.length && ` and ${apps.length - names.length} more`;
    return h(`li.${tone}`, {}, time, h("p", {}, nameText(text), names, rest));
  });
  return card("Timeline", null, h("ol.history", { "aria-label": "Timeline" }, rows));
}

/** @param {string} time @param {string} text @param {Tone} tone @param {string[]} apps @returns {HistoryEntry} */
function entryAt(time, text, tone = "plain", apps = []) {
  return { at: Date.parse(time), text, tone, apps };
}

/** @param {{action: string, by?: string}} deed */
function actionText({ action, by }) {
  return (ACTIONS[action] ?? action) + (by && by !== "anybody" ? ` by ${by}` : "");
}

/** @param {Incident} member @returns {HistoryEntry[]} */
function entriesOf(member) {
  const { app_id: app, deploy, recovered_after: remedy, acknowledged, actions = [], notified = [], since, until, ending } = member;
  const { label, tone } = problemOf(member);
  const deploys = [deploy, remedy].flatMap(one =>
    one ? [entryAt(one.first_seen, `Version ${one.version} ${one.rollback ? "returned in a rollback" : "deployed"}`, "plain", [app])] : [],
  );
  // An incident from before an upgrade has only its current acknowledgement.
  const isUnlisted = acknowledged && !actions.some(one => one.action === "acknowledged");
  const deeds = [...(isUnlisted ? [{ ...acknowledged, action: "acknowledged" }] : []), ...actions];
  const closing = deeds.find(one => one.action === "closed" && one.by !== "anybody");
  const end = `${closing ? actionText(closing) : (ENDINGS[ending ?? ""] ?? ending)} (${label.toLowerCase()})`;
  // `until` is a whole minute, but nobody can have acted on an incident after its closing.
  const last = deeds.at(-1)?.at;
  const ended = ending === "dismissed" && last && until && Date.parse(last) > Date.parse(until) ? last : until;
  return [
    ...deploys,
    entryAt(since, label, tone, [app]),
    ...deeds.filter(one => one.action !== "closed").map(one => entryAt(one.at, actionText(one), "plain", one.by ? [] : [app])),
    ...(ended ? [entryAt(ended, end, ending === "recovered" ? "good" : "plain", [app])] : []),
    ...notified.map(({ at, event }) => entryAt(at, `Notification queued (${NOTIFICATIONS[event] ?? event})`, "plain", [app])),
  ];
}

/** Joins the entries that have the same text in the same minute, and sorts them by time. @param {HistoryEntry[]} entries */
function mergedEntries(entries) {
  const sorted = entries.toSorted((one, other) => one.at - other.at);
  const groups = Map.groupBy(sorted, ({ at, text }) => `${Math.floor(at / MINUTE)} ${text}`);
  return [...groups.values()].map(group => ({ ...group[0], apps: [...new Set(group.flatMap(entry => entry.apps))] }));
}
