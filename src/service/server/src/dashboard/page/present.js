// Loads the problems at the end of the time range, and the traffic of its last minutes. An average over the range would hide a new fault.

import { query, serverNow, unless } from "./api.js";
import { callParams } from "./calls.js";
import { HOUR, MINUTE, spanOf, spanText, timeOfDay } from "./components/format.js";
import { ratesEnd, totalCount } from "./components/timeline.js";
import { attentionSource } from "./sources.js";
import { absoluteRange, prefixOf, selectedSpan, widen } from "./state.js";

/** The current value of a problem covers at most this time. */
const MEASURED_MS = 5 * MINUTE;
/** Both queries read all apps, but only a few minutes. */
const PRESENT_KEEP_MS = 10_000;
export const MAP_CALLS_MAX = 10_000;

/**
 * Returns the last minutes of a range, but not those before a problem began.
 * @param {State} state @param {Finding[]} findings @returns {Span}
 */
export function lastMinutes(state, findings) {
  const range = selectedSpan(state);
  const now = Math.ceil(serverNow() / MINUTE) * MINUTE;
  const to = state.from ? Math.max(Math.min(range.to, now), range.from + MINUTE) : now;
  // A problem usually begins within its first minute, and the last minute may have only just begun.
  const start = Math.max(to - MEASURED_MS, ...findings.map(finding => Date.parse(finding.since) + MINUTE));
  return { from: Math.max(Math.min(start, to - 2 * MINUTE), state.from ? range.from : 0), to };
}

/** @param {State} state @returns {Source<Present>} */
export function presentSource(state) {
  const problems = attentionSource(state);
  return {
    key: ["present", problems.key, state.from, state.to],
    keepMs: PRESENT_KEEP_MS,
    async load(signal) {
      const attention = await problems.load(signal, () => undefined);
      const readApps = (/** @type {State} */ period) =>
        query("v1/top", callParams(period, { prefix: prefixOf(state), limit: 1000, by: "count" }), signal);
      const read = (/** @type {State} */ period) =>
        Promise.all([
          query("v1/calls", callParams(period, { prefix: prefixOf(state), limit: MAP_CALLS_MAX }), signal),
          readApps(period),
        ]);
      const recent = { ...state, ...absoluteRange(lastMinutes(state, attention.apps)) };
      // An old range may have no minutes.
      const hours = { ...state, ...absoluteRange(widen(selectedSpan(state), HOUR)) };
      const [calls, top] = (await unless(400, read(recent))) ?? (await read(hours));
      const at = serverNow();
      const end = Math.floor(ratesEnd(top, at) / MINUTE) * MINUTE;
      if (end === Infinity) return { attention, calls, top, at };
      const readTop = await unless(400, readApps({ ...state, ...absoluteRange({ from: end - MEASURED_MS, to: end }) }));
      return { attention, calls, top, readTop, at };
    },
  };
}

/** Returns the events per second, up to the time `at`. @param {Statistics[]} parts @param {Period} period @param {number} at */
export function presentRate(parts, period, at) {
  const { from, to } = spanOf(period);
  return (1000 * totalCount(parts)) / Math.max(Math.min(to, at) - from, 1000);
}

/**
 * Returns the requests per second of an app. If a source reads them, the rate ends with its data, or is unknown.
 * @param {TopRow} row @param {Present} present
 */
export function requestRate(row, { top, readTop, at }) {
  if (!row.coverage?.read_until) return presentRate([row], top, at);
  const read = readTop?.apps.find(one => one.app_id === row.app_id);
  return readTop && read && presentRate([read], readTop, at);
}

/** Says which time the numbers cover. @param {Present} present */
export function presentText({ calls, at }) {
  const span = spanOf(calls);
  return span.to > at && at - span.from <= MEASURED_MS ? `Numbers since ${timeOfDay(span.from)}` : `Numbers of ${spanText(span)}`;
}
