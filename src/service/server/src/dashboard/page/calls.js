// The tables of the outgoing calls of an app or a route, and of an app's callers.

import { ifAvailable, query } from "./api.js";
import { h } from "./components/dom.js";
import { MINUTE, countText, duration, percent, whole } from "./components/format.js";
import { PERCENTILES, QUANTILES, errorRateText, hasTimes, latencyAmount } from "./components/statistics.js";
import { amount, card, gapsRemark, head, nameText, table } from "./components/widgets.js";
import { rangeParams, readRange } from "./sources.js";
import { callsLink, comparisonOf, subjectLink } from "./state.js";
import { COMPARISONS } from "./table.js";

const CALLS_SHOWN = 20;
/** A fast query that runs many times per request may not be among the five that the API lists by default. */
const ROUTE_OPERATIONS_SHOWN = 20;
/** A smaller share of unattributed calls does not change the digits that are shown. */
const NOTICEABLE_SHARE = 0.01;
/** Finding the apps behind targets reads all apps. */
const CALLS_KEEP_MS = 30_000;

/** @param {State} state @param {Params} selection @returns {Params} */
export function callParams(state, selection) {
  return { q: QUANTILES, limit: CALLS_SHOWN, ...selection, ...rangeParams(state, MINUTE) };
}

/** Queries the same time as the charts, also where minutes are missing. @param {State} state @param {Params} selection */
export function callsSource(state, selection) {
  const params = callParams(state, selection);
  /** @type {Source<CallList>["load"]} */
  const load = signal => readRange(state, range => query("v1/calls", { ...params, ...range }, signal));
  return { key: ["calls", params], keepMs: CALLS_KEEP_MS, load };
}

/** @param {State} state @param {Params} selection @returns {Source<CallList | undefined>} */
export function optionalCalls(state, selection) {
  const { key, keepMs, load } = callsSource(state, selection);
  return { key: ["optional", key], isOptional: true, keepMs, load: (signal, publish) => ifAvailable(load(signal, publish)) };
}

/** Returns the sources of an app's or a route's page. @param {State} state */
export function callSources(state) {
  const { app, route } = state;
  if (!route) return { calls: optionalCalls(state, { app_id: app }), callers: optionalCalls(state, { callee: app }) };
  return { routeCalls: optionalCalls(state, { app_id: app, route, operations: ROUTE_OPERATIONS_SHOWN, compare: comparisonOf(state) }) };
}

/** @param {string[]} apps @returns {Child} */
export function appLinks(apps) {
  return apps.map((app, index) => [index > 0 && ", ", h("a", { href: subjectLink(app) }, nameText(app))]);
}

/** @param {Calls} calls @returns {Child} */
function calleeName({ caller, target, app_id: app, app_ids: apps }) {
  const behind = app === target ? [" · ", h("a", { href: subjectLink(app) }, "open\u00a0app")] : [" leads to ", appLinks(apps)];
  return [h("a", { href: callsLink(caller, target) }, nameText(target)), apps.length > 0 && h("span.unit", {}, behind)];
}

/** @param {Calls} calls @returns {Child} */
function callerName({ caller, target, app_id: app }) {
  return [appLinks([caller]), app === null && h("span.unit", {}, " all calls to ", nameText(target), ", which also leads to other apps")];
}

/** @param {Calls} calls @param {string} operation */
export function operationLink({ caller, target }, operation) {
  return h("a", { href: callsLink(caller, target, operation) }, h("code", {}, nameText(operation)));
}

/**
 * The numbers of a target include those of its operations, although its own share may be small.
 * @param {{unattributed_share?: number, operations?: CallStatistics[]}} calls @returns {boolean}
 */
function isPartlyUnattributed({ unattributed_share: share = 0, operations = [] }) {
  return share >= NOTICEABLE_SHARE || operations.some(isPartlyUnattributed);
}

/** @param {CallStatistics} calls */
export function callsPerRequest(calls) {
  const count = calls.calls_per_request;
  if (count === null) return "–";
  return `${isPartlyUnattributed(calls) ? "≈" : ""}${count >= 10 ? whole(count) : Number(count.toPrecision(2))}`;
}

/** @param {CallStatistics} calls @returns {Child} */
export function timePerRequest(calls) {
  if (calls.ms_per_request === null || !hasTimes(calls)) return "–";
  return [isPartlyUnattributed(calls) && "≈", amount(duration(calls.ms_per_request))];
}

/** @param {CallStatistics} calls @returns {Child} */
function timeChange({ ms_per_request: ms, earlier_ms_per_request: earlier }) {
  if (ms === null || earlier === undefined) return "–";
  return [["−", "±", "+"][Math.sign(ms - earlier) + 1], amount(duration(Math.abs(ms - earlier)))];
}

/** @type {CallColumn[]} */
export const CALL_COLUMNS = [
  ["Calls", "", countText],
  ["Errors", "", errorRateText],
  ["Median", "wide", calls => latencyAmount(calls, calls.median_ms)],
  ["p95", "", calls => latencyAmount(calls, PERCENTILES.p95.of(calls))],
  ["Calls per request", "wide", callsPerRequest],
  ["Time per request", "wide", timePerRequest],
];

/** The numbers per request explain a slow route, so they come first, and a phone keeps them. @type {CallColumn[]} */
const ROUTE_CALL_COLUMNS = [
  ["Calls per request", "versus", callsPerRequest],
  ["Time per request", "versus", timePerRequest],
  ["Change", "", timeChange],
  ...CALL_COLUMNS.slice(0, 4).map(([label, , cell]) => /** @type {CallColumn} */ ([label, label === "Errors" ? "" : "wide", cell])),
];

/** @param {string} title @param {string} subject the heading of the first column @param {CallColumn[]} columns @param {Child} rows */
export function callsTable(title, subject, columns, rows) {
  const heads = [head(subject, ""), columns.map(([label, classes]) => head(label, `number.${classes}`))];
  return h("div.calls", {}, table(title, heads, rows));
}

/** @param {CallColumn[]} columns @param {CallStatistics} calls @param {Child} name @param {"operation" | ""} kind */
export function callsRow(columns, calls, name, kind = "") {
  const cells = columns.map(([, classes, cell]) => h(`td.number.${classes}`, {}, cell(calls)));
  return h(`tr.${kind}`, {}, h("th.wraps", { scope: "row" }, name), cells);
}

/** Returns the row of a target, and those of its operations. @param {CallColumn[]} columns @param {Calls} calls */
function targetRows(columns, calls) {
  const { target, operations = [] } = calls;
  const moreOperations = h("span.unit", {}, "There are more operations.");
  const owner = () => h("span.spoken", {}, nameText(target), ": ");
  return [
    callsRow(columns, calls, calleeName(calls)),
    operations.map(one => callsRow(columns, one, [owner(), operationLink(calls, one.operation)], "operation")),
    calls.more_operations && h("tr.operation", {}, h("td.wraps", { colspan: columns.length + 1 }, moreOperations)),
  ];
}

/** Calls are not stored by label. @param {State} state */
function unfilteredNote({ label }) {
  return label && h("span.unit", {}, "These calls ignore the filter.");
}

/** @param {CallList} list */
function truncationNote({ truncated }) {
  return truncated && h("p.remark", {}, "To list the rest, run ", h("code", {}, "hourmark calls"), ".");
}

/** @param {State} state @param {"Calls" | "Callers"} title @param {CallList | undefined} list */
export function callsCard(state, title, list) {
  // An app without calls has no cards, unless something hides them.
  const isHidden = list?.gaps?.some(gap => gap.reason !== "recording");
  if (!list?.calls.length) return isHidden ? card(title, null, gapsRemark(list?.gaps)) : null;
  const isOutgoing = title === "Calls";
  const rows = list.calls.map(calls => (isOutgoing ? targetRows(CALL_COLUMNS, calls) : callsRow(CALL_COLUMNS, calls, callerName(calls))));
  const map = h("a", { href: subjectLink("", "", { view: "map", around: state.app, search: "" }) }, "Show on the map");
  const body = callsTable(title, isOutgoing ? "Target" : "Caller", CALL_COLUMNS, rows);
  return card(title, [unfilteredNote(state), map], body, truncationNote(list), gapsRemark(list.gaps));
}

/** @param {State} state @param {Partial<DetailData>} data */
export function callCards(state, { calls, callers }) {
  return [callsCard(state, "Calls", calls), callsCard(state, "Callers", callers)];
}

/** Says what the list of a route may lack. @param {CallList} list */
function attributionNotes(list) {
  const { calls, unattributed_share: share = 0 } = list;
  if (share === 1 && !calls.length) return ["No calls of this app could be attributed to a route."];
  // A rare call can be mostly unattributed although the app's share is small.
  const hasEstimates = calls.some(isPartlyUnattributed);
  return [
    !calls.length && "No calls were attributed to this route.",
    (hasEstimates || isPartlyUnattributed(list)) && `${percent(share)} of this app’s calls could not be attributed to a route.`,
    hasEstimates && "Numbers with ≈ include an estimate of these calls, and the other columns do not.",
    share > 0 && "A slow route may make further calls that could not be attributed.",
  ].filter(Boolean);
}

/** An app without calls has no share, and its routes have no card. @param {State} state @param {CallList | undefined} list */
export function routeCallsCard(state, list) {
  if (list?.unattributed_share === undefined) return null;
  const rows = list.calls.map(calls => targetRows(ROUTE_CALL_COLUMNS, calls));
  return card(
    "Calls of this route",
    [unfilteredNote(state), h("span.unit", {}, `Change of the time per request vs. ${COMPARISONS[comparisonOf(state)]}`)],
    rows.length > 0 && callsTable("Calls of this route", "Target", ROUTE_CALL_COLUMNS, rows),
    truncationNote(list),
    h("footer", {}, h("span", {}, attributionNotes(list).join(" ")), h("a", { href: callsLink(state.app) }, "Show all calls of the app")),
  );
}
