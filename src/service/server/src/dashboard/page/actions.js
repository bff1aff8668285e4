// What the person on call can change: acknowledgements, mutes, closings and objectives.

import { ApiError, request, unless, withStorage } from "./api.js";
import { h } from "./components/dom.js";
import { counted, moment, sentence, visibleName } from "./components/format.js";
import { icon, nameText } from "./components/widgets.js";
import { setNotice } from "./notices.js";

const USER_ITEM = "hourmark-user";
const MUTE_DURATIONS = { "1h": "For 1 hour", "4h": "For 4 hours", "1d": "For 1 day", "7d": "For 7 days" };
/** An intended change usually stays, so a mute of one problem may have no end. */
const PROBLEM_MUTE_DURATIONS = { "1d": "For 1 day", "7d": "For 7 days", "": "Until unmuted" };
const MUTES_SHOWN = 2;

let userName = withStorage(() => localStorage.getItem(USER_ITEM)) ?? "";

/** Returns the body of the response. @param {string} method @param {string} path @param {object} [body] @returns {Promise<any>} */
export async function change(method, path, body) {
  // A header carries bytes, which the node reads as UTF-8.
  const headers = { "Content-Type": "application/json", "Hourmark-User": String.fromCodePoint(...new TextEncoder().encode(userName)) };
  const response = await request(path, {}, { method, headers, body: body && JSON.stringify(body) });
  return response.json().catch(() => {
    throw new ApiError(0, "", "the response is incomplete, so the change may or may not have been applied");
  });
}

/**
 * Reports the outcome of a change, and reloads the view.
 * @template T @param {Promise<T>} changed @param {string | ((result: T) => [string, Tone])} outcome a text, or what the result means
 */
export async function perform(changed, outcome) {
  setNotice("action", "Saving…");
  try {
    const result = await changed;
    const [text, tone] = typeof outcome === "string" ? [outcome, /** @type {Tone} */ ("good")] : outcome(result);
    setNotice("action", text, tone);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const advice = error.code === "not_allowed" ? " Sign in with a key that has this permission." : "";
    setNotice("action", sentence(error.message) + (error.needsSession ? " Sign in, then try again." : advice), "bad");
  }
  dispatchEvent(new Event("changed"));
}

/** @param {string} label @param {Mute[]} mutes */
function unmuteButton(label, mutes) {
  const remove = async () => {
    for (const { app_id: app, prefix, problem, route } of mutes) {
      const target = { ...(app ? { app_id: app } : { prefix: prefix ?? "" }), ...(problem && { problem }), ...(route && { route }) };
      await unless(404, change("DELETE", `v1/mutes?${new URLSearchParams(target)}`));
    }
  };
  const outcome = `Removed ${counted(mutes.length, "mute")}.`;
  // The second click of a double click could hit the button of the next mute.
  return h("button.control", { onclick: ({ detail }) => detail > 1 || perform(remove(), outcome) }, label);
}

/** @param {Mute} mute */
function muteNotice(mute) {
  const { app_id: app, prefix, problem, route, until } = mute;
  const subject = app ? nameText(app) : prefix ? ["apps that start with ", nameText(prefix)] : "all apps";
  const part = [problem && `the problem “${problem}” of `, route && [nameText(route), " of "]];
  return h(
    "p.notice.warn.muted",
    {},
    icon("silent"),
    h("span", {}, "Notifications for ", part, subject, " are muted", until && ` until ${moment(Date.parse(until))}`, "."),
    unmuteButton("Unmute", [mute]),
  );
}

/** @param {Mute} mute @param {string} app */
function covers(mute, app) {
  return mute.prefix === null ? app === mute.app_id : app.startsWith(mute.prefix);
}

/** @param {Mute} mute @param {Finding} finding */
function hides(mute, { app_id: app, problem, route, notice }) {
  if (!mute.problem && !mute.route) return covers(mute, app);
  return covers(mute, app) && !notice && (mute.problem ?? problem) === problem && (mute.route ?? route) === route;
}

/** Shows the mutes that cover any of some apps, or all mutes. @param {MuteList | undefined} list @param {string[]} [apps] */
export function muteNotices(list, apps) {
  const mutes = list?.mutes.filter(mute => !apps || apps.some(app => covers(mute, app))) ?? [];
  const rest =
    mutes.length > MUTES_SHOWN &&
    h("details", {}, h("summary", {}, counted(mutes.length - MUTES_SHOWN, "more mute")), mutes.slice(MUTES_SHOWN).map(muteNotice));
  return [mutes.slice(0, MUTES_SHOWN).map(muteNotice), rest];
}

/** @param {string} label @param {string} subject @param {object[]} targets @param {Record<string, string>} durations with their words */
function durationMenu(label, subject, targets, durations) {
  const mute = async (/** @type {string} */ duration) => {
    for (const target of targets) await change("PUT", "v1/mutes", { ...target, duration: duration || undefined });
  };
  const choices = Object.entries(durations).map(([duration, words]) =>
    h("button.control", { onclick: () => perform(mute(duration), `Muted ${subject} ${words.toLowerCase()}.`) }, words),
  );
  return targets.length > 0 && h("details.mute", {}, h("summary.control", {}, label, icon("down")), h("div", {}, choices));
}

/** @param {string[]} apps */
export function muteMenu(apps) {
  const subject = apps.length === 1 ? visibleName(apps[0]) : counted(apps.length, "app");
  return durationMenu(apps.length === 1 ? "Mute" : `Mute ${subject}`, subject, apps.map(app => ({ app_id: app })), MUTE_DURATIONS);
}

/** Mutes only the problems of some incidents, each on its route if it has one. @param {Incident[]} open */
function problemMuteMenu(open) {
  const targets = open.flatMap(({ app_id, problem, route, notice }) => (notice ? [] : { app_id, problem, route: route ?? undefined }));
  const subject = targets.length === 1 ? "this problem" : "these problems";
  return durationMenu(`Mute ${subject}`, subject, targets, PROBLEM_MUTE_DURATIONS);
}

/** @param {Incident[]} open */
function closeIncidents(open) {
  const subject = counted(open.length, "incident");
  if (!confirm(`Close ${subject}? This accepts the change as intended. If it ends and returns, you are notified again, unless you mute the problem.`)) return;
  const close = async () => {
    /** @type {Incident[]} */
    const closed = [];
    for (const { id } of open) closed.push(await change("POST", `v1/incidents/${id}/close`));
    return closed;
  };
  perform(close(), closed => {
    const ended = closed.filter(({ ending }) => ending !== "dismissed").length;
    const done = `${counted(closed.length - ended, "incident")} ${closed.length - ended === 1 ? "is" : "are"} closed.`;
    return ended ? [`${counted(ended, "incident")} had already ended.${ended < closed.length ? ` ${done}` : ""}`, "warn"] : [done, "good"];
  });
}

/** Somebody else may have been quicker. @param {Incident} incident @returns {[string, Tone]} */
function acknowledgementOutcome({ until, acknowledged }) {
  if (until) return ["The incident has already ended.", "warn"];
  if (!acknowledged) return ["The incident is not acknowledged. Try again.", "warn"];
  const by = acknowledged.by === "anybody" ? "" : ` by ${visibleName(acknowledged.by)}`;
  return [`The incident is acknowledged${by}, and stays open.`, "good"];
}

/** The controls for all open incidents of a page. @param {Incident[]} members @param {MuteList | undefined} list */
export function incidentActions(members, list) {
  const open = members.filter(member => !member.until);
  // The mute of a prefix also covers other apps.
  const mutes = list?.mutes.filter(mute => mute.app_id && open.some(member => hides(mute, member))) ?? [];
  const free = open.find(member => !member.acknowledged);
  if (!open.length) return null;
  const name = h("input.control", {
    "aria-label": "Your name",
    placeholder: "Your name",
    maxlength: 64,
    value: userName,
    oninput: ({ target }) => {
      userName = target.value;
      withStorage(() => localStorage.setItem(USER_ITEM, userName));
    },
  });
  const acknowledge = (/** @type {SubmitEvent & {target: HTMLFormElement}} */ event) => {
    event.preventDefault();
    // The form is about to disappear.
    event.target.parentElement?.querySelector("summary")?.focus();
    perform(change("POST", `v1/incidents/${free?.id}/acknowledge`), acknowledgementOutcome);
  };
  return h(
    "div.actions",
    {},
    h("form", { onsubmit: acknowledge }, free && [name, h("button.button", {}, "Acknowledge")]),
    muteMenu([...new Set(open.map(member => member.app_id))]),
    problemMuteMenu(open),
    mutes.length > 1 && unmuteButton("Unmute all", mutes),
    h("button.control", { onclick: () => closeIncidents(open) }, "Close"),
  );
}
