// Derives rates from a series. Works for any step from a second up.

import { MINUTE, spanOf } from "./format.js";

/** Events arrive in batches and a little late, so a step is still filling for this long after its end. */
const ARRIVAL_MS = 10_000;
/** The rate of a step that is still filling is too low until the step has run for this long. */
const RUNNING_MS_MIN = 3 * MINUTE;
/** A source whose requests end longer ago than this lags. */
const SOURCE_DELAY_MS_MAX = 4 * MINUTE;
/** With this many events per step, an empty step is a pause and not chance. */
const DENSE_COUNT = 10;

/**
 * Returns the time from which on a response has no rates, because a source has not read it. As in PromQL, a lagging source does not take
 * the rates of other apps away.
 * @param {Covered} response @param {number} now @param {string} [app] if the response is about only this app
 */
export function ratesEnd({ coverage }, now, app) {
  const end = coverage?.read_until ? Date.parse(coverage.read_until) : Infinity;
  return app || end >= now - SOURCE_DELAY_MS_MAX ? end : Infinity;
}

/** @param {Span} span @param {Period[]} periods */
function overlapsAny(span, periods = []) {
  return periods.map(spanOf).some(({ from, to }) => from < span.to && span.from < to);
}

/** Returns whether a response lacks hours of a span for its combination of labels. @param {Covered} response @param {Span} span */
export function isApart({ coverage }, span) {
  return overlapsAny(span, coverage?.labels_apart?.flatMap(({ hours }) => hours));
}

/**
 * Fills in the empty steps of a series, and computes the rate of each step over the part of it that has passed.
 * @param {SeriesResponse} series
 * @param {number} stepMs
 * @param {number} now when the series was read
 * @param {number} readUntil see `ratesEnd`
 * @returns {Timeline}
 */
export function timelineOf(series, stepMs, now = Infinity, readUntil = Infinity) {
  const range = spanOf(series);
  /** @type {Step[]} */
  const steps = [];
  let end = range.from;
  const add = (/** @type {number} */ to, /** @type {Point | undefined} */ point) => {
    const step = stepOf({ from: end, to }, point?.count ?? 0, now, readUntil);
    // The rate of a step whose requests are all missing is not zero.
    const isMissing = isApart(series, step) || (!point && overlapsAny(step, series.missing_points));
    steps.push({ ...step, rate: isMissing ? null : step.rate, point, isMissing });
    end = to;
  };
  const skipTo = (/** @type {number} */ to) => {
    // Equal parts, because a day is not always 24 hours long.
    for (let left = Math.round((to - end) / stepMs); left > 0; left--) add(end + (to - end) / left, undefined);
  };
  for (const point of series.points) {
    const { from, to } = spanOf(point);
    skipTo(from);
    end = Math.max(from, range.from);
    add(Math.min(to, range.to), point);
  }
  skipTo(range.to);
  return { ...range, stepMs, steps };
}

/**
 * @param {Span} span @param {number} count of its events @param {number} now when they were counted
 * @param {number} readUntil see `ratesEnd` @returns {Step}
 */
export function stepOf({ from, to }, count, now, readUntil = Infinity) {
  const isRunning = to > Math.min(now - ARRIVAL_MS, readUntil);
  const passed = Math.min(to, now) - from;
  // A source may leave no larger a part of a step unread than late events do.
  const isUnread = Math.min(to, now) - readUntil > (passed * ARRIVAL_MS) / RUNNING_MS_MIN;
  const isKnown = !isUnread && (!isRunning || passed >= RUNNING_MS_MIN);
  return { from, to, isRunning, isUnread, rate: isKnown ? (1000 * count) / passed : null };
}

/** Returns the steps that have events. Unread ones count only if there are no others. @param {Timeline} timeline @returns {Load[]} */
export function loadsOf(timeline) {
  const filled = timeline.steps.filter(step => step.point);
  const read = filled.filter(step => !step.isUnread);
  return (read.length ? read : filled).map(({ from, to, point }) => ({ from, to, count: point?.count ?? 0 }));
}

/** @param {{count: number}[]} parts */
export function totalCount(parts) {
  return parts.reduce((sum, part) => sum + part.count, 0);
}

/** Returns the share of failures, or 0 without events. @param {Statistics[]} parts */
export function errorShare(parts) {
  return parts.reduce((sum, part) => sum + (part.error_count ?? 0), 0) / (totalCount(parts) || 1);
}

/** @param {Load[]} loads */
export function isDense(loads) {
  return loads.length > 0 && totalCount(loads) >= DENSE_COUNT * loads.length;
}

/**
 * Returns the time that has events, in ms. This is the divisor of an average rate.
 *
 * Sparse traffic counts from its first step to its last. Dense traffic excludes its pauses, and a step in which it starts or stops counts
 * in proportion to the neighboring step.
 * @param {Load[]} loads the steps that have events, oldest first
 * @param {number} now
 */
export function activeTime(loads, now = Infinity) {
  if (!loads.length) return 0;
  // A step lies in the future if the sender's clock is ahead.
  const length = (/** @type {Span} */ { from, to }) => (from < now ? Math.max(Math.min(to, now) - from, 1000) : to - from);
  if (!isDense(loads)) return Math.max(length({ from: loads[0].from, to: loads[loads.length - 1].to }), loads[0].to - loads[0].from);
  const touches = (/** @type {number} */ index) =>
    index >= 0 && loads[index + 1] !== undefined && loads[index].to === loads[index + 1].from;
  return loads.reduce((sum, load, index) => {
    const starts = !touches(index - 1) && touches(index) && touches(index + 1);
    const stops = !touches(index) && touches(index - 1) && touches(index - 2);
    const neighbor = starts || stops ? loads[starts ? index + 1 : index - 1] : load;
    return sum + Math.min(length(load), (length(neighbor) * load.count) / neighbor.count);
  }, 0);
}

/** Returns the average number of requests per second over the time that has events. @param {SeriesResult} series */
export function averageRate({ timeline, activeMs }) {
  return activeMs ? (1000 * totalCount(loadsOf(timeline))) / activeMs : 0;
}
