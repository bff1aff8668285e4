// What the person on call can change: acknowledgements, mutes, closings and objectives.

import { ApiError, getOptional, request, withStorage } from "./api.js";
import { h } from "./components/dom.js";
import { counted, moment, sentence, visibleName } from "./components/format.js";
import { icon, nameText } from "./components/widgets.js";
import { setNotice } from "./notices.js";

const USER_ITEM = "hourmark-user";
const MUTE_DURATIONS = { "1h": "1 hour", "4h": "4 hours", "1d": "1 day", "7d": "7 days" };
/** An intended change usually stays, so a mute of one problem may have no end. */
const PROBLEM_MUTE_DURATIONS = { "1d": "For 1 day", "7d": "For 7 days", "": "Until unmuted" };
const MUTES_SHOWN = 2;

let userName = withStorage(() => localStorage.getItem(USER_ITEM)) ?? "";

/** @param {string} method @param {string} path @param {object} [body] */
export function change(method, path, body) {
  // A header carries bytes, which the node reads as UTF-8.
  const headers = { "Content-Type": "application/json", "Hourmark-User": String.fromCodePoint(...new TextEncoder().encode(userName)) };
  return request(path, {}, { method, headers, body: body && JSON.stringify(body) });
}

/** Reports the outcome of a change, and reloads the view. @param {Promise<unknown>} changed @param {string} success */
export async function perform(changed, success) {
  setNotice("action", "Saving…");
  try {
    await changed;
    setNotice("action", success, "good");
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const advice = error.code === "not_allowed" ? " Sign in with a key from “hourmark key create NAME --can respond”." : "";
    setNotice("action", sentence(error.message) + (error.needsSession ? " Sign in, then try again." : advice), "bad");
    scrollTo(0, 0);
  }
  dispatchEvent(new Event("changed"));
}

/** @returns {Source<MuteList | undefined>} */
export function mutesSource() {
  return { key: "mutes", isOptional: true, load: signal => getOptional("v1/mutes", {}, signal) };
}

/** @param {Mute} mute */
function muteNotice({ app_id: app, prefix, problem, route, until }) {
  const subject = app ? nameText(app) : prefix ? ["apps that start with ", nameText(prefix)] : "all apps";
  const query = new URLSearchParams(app ? { app_id: app } : { prefix: prefix ?? "" });
  if (problem) query.set("problem", problem);
  if (route) query.set("route", route);
  const part = [problem && `the problem “${problem}” of `, route && [nameText(route), " of "]];
  return h(
    "p.notice.warn.muted",
    {},
    icon("silent"),
    h("span", {}, "Notifications for ", part, subject, " are muted", until && ` until ${moment(Date.parse(until))}`, "."),
    h("button.control", { onclick: () => perform(change("DELETE", `v1/mutes?${query}`), "The mute was removed.") }, "Unmute"),
  );
}

/** @param {Mute} mute @param {string} app */
function covers(mute, app) {
  return mute.prefix === null ? app === mute.app_id : app.startsWith(mute.prefix);
}

/** @param {Mute} mute @param {Finding} finding */
export function hides(mute, { app_id: app, problem, route, notice }) {
  if (!mute.problem && !mute.route) return covers(mute, app);
  return covers(mute, app) && !notice && (mute.problem ?? problem) === problem && (mute.route ?? route) === route;
}

/** Marks the problems about which nobody is notified. @param {AttentionResponse | undefined} attention @param {MuteList | undefined} list */
export function withMutes(attention, list) {
  const marked = (/** @type {Finding} */ finding) => ({ ...finding, isMuted: list?.mutes.some(mute => hides(mute, finding)) });
  return attention && { ...attention, apps: attention.apps.map(marked) };
}

/** Shows the mutes that cover any of some apps, or all mutes. @param {MuteList | undefined} list @param {string[]} [apps] */
export function muteNotices(list, apps) {
  const mutes = list?.mutes.filter(mute => !apps || apps.some(app => covers(mute, app))) ?? [];
  const rest =
    mutes.length > MUTES_SHOWN &&
    h("details", {}, h("summary", {}, counted(mutes.length - MUTES_SHOWN, "more mute")), mutes.slice(MUTES_SHOWN).map(muteNotice));
  return [mutes.slice(0, MUTES_SHOWN).map(muteNotice), rest];
}

/** @param {string[]} apps */
export function muteMenu(apps) {
  const subject = apps.length === 1 ? visibleName(apps[0]) : counted(apps.length, "app");
  const mute = async (/** @type {string} */ duration) => {
    for (const app of apps) await change("PUT", "v1/mutes", { app_id: app, duration });
  };
  const choices = Object.entries(MUTE_DURATIONS).map(([duration, words]) =>
    h("button.control", { onclick: () => perform(mute(duration), `Muted ${subject} for ${words}.`) }, words),
  );
  return h(
    "details.mute",
    {},
    h("summary.control", {}, apps.length === 1 ? "Mute" : `Mute ${subject}`, icon("down")),
    h("div", {}, choices),
  );
}

/** Mutes only the problems of some incidents, each on its route if it has one. @param {Incident[]} open */
function problemMuteMenu(open) {
  const incidents = open.filter(member => !member.notice);
  const subject = incidents.length === 1 ? "this problem" : "these problems";
  const mute = async (/** @type {string} */ duration) => {
    for (const { app_id, problem, route } of incidents) {
      await change("PUT", "v1/mutes", { app_id, problem, route: route ?? undefined, duration: duration || undefined });
    }
  };
  const choices = Object.entries(PROBLEM_MUTE_DURATIONS).map(([duration, words]) =>
    h("button.control", { onclick: () => perform(mute(duration), `Muted ${subject}. Other problems still notify you.`) }, words),
  );
  return incidents.length > 0 && h("details.mute", {}, h("summary.control", {}, `Mute ${subject}`, icon("down")), h("div", {}, choices));
}

/** @param {Incident[]} open */
function closeIncidents(open) {
  const subject = counted(open.length, "incident");
  if (!confirm(`Close ${subject}? This accepts the change as intended. If it ends and returns, you are notified again, unless you mute the problem.`)) return;
  const close = async () => {
    for (const { id } of open) await change("POST", `v1/incidents/${id}/close`);
  };
  perform(close(), `Closed ${subject}.`);
}

/** The controls for all open incidents of a page. @param {Incident[]} members */
export function incidentActions(members) {
  const open = members.filter(member => !member.until);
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
  const acknowledge = () =>
    perform(change("POST", `v1/incidents/${free?.id}/acknowledge`), "The incident is acknowledged, and stays open.");
  return h(
    "div.actions",
    {},
    free && [name, h("button.button", { onclick: acknowledge }, "Acknowledge")],
    muteMenu([...new Set(open.map(member => member.app_id))]),
    problemMuteMenu(open),
    h("button.control", { onclick: () => closeIncidents(open) }, "Close"),
  );
}
