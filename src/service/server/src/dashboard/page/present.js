// Loads the problems at the end of the time range, and the traffic of its last minutes. An average over the range would hide a new fault.

import { query, serverNow, unless } from "./api.js";
import { callParams } from "./calls.js";
import { HOUR, MINUTE, spanOf, spanText, timeOfDay } from "./components/format.js";
import { totalCount } from "./components/timeline.js";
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
      const read = (/** @type {State} */ period) =>
        Promise.all([
          query("v1/calls", callParams(period, { prefix: prefixOf(state), limit: MAP_CALLS_MAX }), signal),
          query("v1/top", callParams(period, { prefix: prefixOf(state), limit: 1000, by: "count" }), signal),
        ]);
      const recent = { ...state, ...absoluteRange(lastMinutes(state, attention.apps)) };
      // An old range may have no minutes.
      const hours = { ...state, ...absoluteRange(widen(selectedSpan(state), HOUR)) };
      const [calls, top] = (await unless(400, read(recent))) ?? (await read(hours));
      return { attention, calls, top, at: serverNow() };
    },
  };
}

/** Returns the events per second, up to the time `at`. @param {Statistics[]} parts @param {Period} period @param {number} at */
export function presentRate(parts, period, at) {
  const { from, to } = spanOf(period);
  return (1000 * totalCount(parts)) / Math.max(Math.min(to, at) - from, 1000);
}

/** Says which time the numbers cover. @param {Present} present */
export function presentText({ calls, at }) {
  const span = spanOf(calls);
  return span.to > at && at - span.from <= MEASURED_MS ? `Numbers since ${timeOfDay(span.from)}` : `Numbers of ${spanText(span)}`;
}
