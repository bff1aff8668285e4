// The tables of an app's outgoing calls, and of its callers.

import { ifAvailable, query } from "./api.js";
import { h } from "./components/dom.js";
import { MINUTE, compact, duration } from "./components/format.js";
import { PERCENTILES, QUANTILES, errorRateText } from "./components/statistics.js";
import { amount, card, head, nameText, table } from "./components/widgets.js";
import { rangeParams } from "./sources.js";
import { subjectLink } from "./state.js";

const CALLS_SHOWN = 20;
/** Finding the apps behind targets reads all apps. */
export const CALLS_KEEP_MS = 30_000;

/** @param {State} state @param {Params} selection @returns {Params} */
export function callParams(state, selection) {
  return { q: QUANTILES, limit: CALLS_SHOWN, ...selection, ...rangeParams(state, MINUTE) };
}

/** @param {State} state @param {Params} selection @returns {Source<CallList | undefined>} */
export function callsSource(state, selection) {
  const params = callParams(state, selection);
  return {
    key: ["calls", params],
    isOptional: true,
    keepMs: CALLS_KEEP_MS,
    load: signal => ifAvailable(query("v1/calls", params, signal)),
  };
}

/** @param {string} app */
function appLink(app) {
  return h("a", { href: subjectLink(app) }, nameText(app));
}

/** @param {Calls} calls @returns {Child} */
function calleeName({ target, app_id: app, app_ids: apps }) {
  if (apps.length === 0) return nameText(target);
  return [apps.map((one, index) => [index > 0 && ", ", appLink(one)]), app !== target && h("span.unit", {}, " via ", nameText(target))];
}

/** @param {Calls} calls @returns {Child} */
function callerName({ caller, target, app_id: app }) {
  return [appLink(caller), app === null && h("span.unit", {}, " all calls to ", nameText(target), ", which also leads to other apps")];
}

/** @param {CallStatistics} calls @param {Child} name @param {"operation" | ""} kind */
function callsRow(calls, name, kind = "") {
  const { calls_per_request: perRequest, ms_per_request: ms } = calls;
  return h(
    `tr.${kind}`,
    {},
    h("th.wraps", { scope: "row" }, name),
    h("td.number", {}, compact(calls.count)),
    h("td.number", {}, errorRateText(calls)),
    h("td.number.wide", {}, amount(duration(calls.median_ms))),
    h("td.number", {}, amount(duration(PERCENTILES.p95.of(calls)))),
    h("td.number.wide", {}, perRequest === null ? "–" : String(Number(perRequest.toPrecision(2)))),
    h("td.number.wide", {}, ms === null ? "–" : amount(duration(ms))),
  );
}

/** Returns the row of a target, and those of its operations. @param {Calls} calls */
function targetRows(calls) {
  const { target, operations = [] } = calls;
  const owner = () => h("span.spoken", {}, nameText(target), ": ");
  const rest = "There are more operations, with less total time.";
  return [
    callsRow(calls, calleeName(calls)),
    operations.map(one => callsRow(one, [owner(), h("code", {}, nameText(one.operation))], "operation")),
    calls.more_operations && h("tr.operation", {}, h("td.wraps", { colspan: 7 }, h("span.unit", {}, rest))),
  ];
}

/** @param {State} state @param {"Calls" | "Callers"} title @param {CallList | undefined} list */
function callsCard(state, title, list) {
  if (!list?.calls.length) return null;
  const isOutgoing = title === "Calls";
  const heads = [
    [head(isOutgoing ? "Target" : "Caller", ""), head("Calls"), head("Errors"), head("p50", "number.wide"), head("p95")],
    ["Calls per request", "Time per request"].map(label => head(label, "number.wide")),
  ];
  const rows = list.calls.map(calls => (isOutgoing ? targetRows(calls) : callsRow(calls, callerName(calls))));
  const map = h("a", { href: subjectLink("", "", { view: "map", around: state.app, search: "" }) }, "Show on the map");
  const rest = list.truncated && h("p.remark", {}, "To list the rest, run ", h("code", {}, "hourmark calls"), ".");
  return card(title, map, h("div.calls", {}, table(title, heads, rows)), rest);
}

/** @param {State} state @param {Partial<DetailData>} data */
export function callCards(state, { calls, callers }) {
  return [callsCard(state, "Calls", calls), callsCard(state, "Callers", callers)];
}
