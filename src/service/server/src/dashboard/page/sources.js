// The queries behind the views. They choose the step for a time range, and fall back to hours where minutes are missing.
//
// A rate is the average over the time that has events. With too many bursts, or with bursts in adjacent steps, that time is counted in
// whole steps. The rates in a table all cover the time in which any of its rows has events, so they add up to the rate of the page. The
// change beside a rate compares the numbers of requests.
//
// With more than 200 apps in the range, the combined charts show hours if the range is longer than three hours, and the table shows whole
// hours until the exact numbers arrive. A cluster that stores more than 10,000 apps always behaves this way.

import { ApiError, get, ifAvailable, query, serverNow, unless } from "./api.js";
import { DAY, HOUR, MINUTE, iso, spanOf, timeZone } from "./components/format.js";
import { rowName } from "./components/ranking.js";
import { QUANTILES } from "./components/statistics.js";
import { activeTime, isDense, loadsOf, ratesEnd, timelineOf, totalCount } from "./components/timeline.js";
import { findExtent, hasMoreAppsThan } from "./extent.js";
import { RANGES, ROWS_MAX, absoluteRange, comparisonOf, prefixOf, rangeName, selectedSpan, sortingOf, widen } from "./state.js";
import { withFilter } from "./state.js";

/** @type {Record<string, number>} */
export const STEPS = { "1m": MINUTE, "5m": 5 * MINUTE, "15m": 15 * MINUTE, hour: HOUR, day: DAY, week: 7 * DAY };
const CHART_STEPS_MAX = 200;
/** Up to a month, a chart has hours, because days would hide the daily pattern. */
const HOURLY_CHART_MS_MAX = 31 * DAY;
/** `/v1/series` allows 1,500 steps with histograms. */
const SERIES_STEPS_MAX = 1490;
const SPARKLINE_STEPS_MAX = 170;
/** `/v1/top` allows 400 steps in a curve. */
const CURVE_STEPS_MAX = 390;
/** With more apps, the minutes of a long range are too expensive to read for one chart. */
const FEW_APPS = 200;
/** The most extra queries that a table makes to measure short bursts. */
const BURST_QUERIES_MAX = 4;
/** The most bursts that the rate of a page measures, with a query each. */
const SERIES_BURSTS_MAX = 12;

/** Settles when the latest query for the attention list has ended. @type {Promise<unknown>} */
let attentionLoaded = Promise.resolve();
/** The result of `hasManyApps` for each round of queries, whose sources share a signal. @type {WeakMap<AbortSignal, Promise<boolean>>} */
const crowdedByRound = new WeakMap();

/** Returns the finest step that divides a span into at most `count` parts. @param {Span} span @param {number} count */
function stepFor({ from, to }, count) {
  return Object.keys(STEPS).find(step => to - from <= STEPS[step] * count) ?? "week";
}

/** @param {Span} span */
function spanParams({ from, to }) {
  return { from: iso(from), to: iso(to) };
}

/**
 * The API drops a window that starts before `from`, so an absolute range is widened first.
 * @param {State} state
 * @param {number} windowMs
 */
export function rangeParams(state, windowMs) {
  const range = state.from ? spanParams(widen(selectedSpan(state), windowMs)) : { last: `${RANGES[rangeName(state)].ms / MINUTE}m` };
  return { ...range, tz: timeZone() };
}

/** @param {State} state @returns {Params} */
function selectionParams(state) {
  if (state.target) return { app_id: state.app, target: state.target, operation: state.operation, q: QUANTILES };
  if (state.app) return { app_id: state.app, route: state.route, label: state.label, q: QUANTILES };
  return { prefix: prefixOf(state), contains: state.search, q: QUANTILES };
}

/** Returns whether a response starts late because earlier hours have no minutes. @param {RangeResponse} response */
function startsLate({ from, cut }) {
  return cut !== undefined && Date.parse(from) > Date.parse(cut.asked.from);
}

/** Days that follow each other can each have a short burst, so they are measured whenever their hours fit. @param {string} step */
function burstMsMax(step) {
  return (STEPS[step] > HOUR ? CURVE_STEPS_MAX : 2) * HOUR;
}

/** Returns the span of dense traffic that is short enough to measure with `step` or better. @param {Load[]} loads @param {string} step */
function burstOf(loads, step) {
  if (!isDense(loads)) return undefined;
  const span = { from: loads[0].from, to: loads[loads.length - 1].to };
  return span.to - span.from <= burstMsMax(step) ? span : undefined;
}

/** Splits loads at their pauses, unless the parts are close enough to be one burst. @param {Load[]} loads @param {string} step */
function runsOf(loads, step) {
  /** @type {Load[][]} */
  const runs = [];
  for (const load of loads) {
    const run = runs.at(-1);
    if (run && (run[run.length - 1].to === load.from || load.to - run[0].from <= burstMsMax(step))) run.push(load);
    else runs.push([load]);
  }
  return runs;
}

/**
 * Returns the time that has events. A load test may fill only a part of a step, so each burst is queried again with finer steps.
 * @param {Load[]} loads @param {string} step @param {Params} selection @param {AbortSignal} signal
 * @param {number} burstsMax with more bursts, none is measured, because a mix of both methods would mean nothing
 * @returns {Promise<number>}
 */
async function measureSeries(loads, step, selection, signal, burstsMax = SERIES_BURSTS_MAX) {
  const runs = runsOf(loads, step);
  const count = runs.filter(run => burstOf(run, step)).length;
  if (step === "1m" || !isDense(loads) || count > burstsMax) return activeTime(loads, serverNow());
  const times = await Promise.all(
    runs.map(async run => {
      const burst = burstOf(run, step);
      const finer = burst ? stepFor(burst, CURVE_STEPS_MAX) : step;
      if (!burst || STEPS[finer] >= STEPS[step]) return activeTime(run, serverNow());
      /** @type {SeriesResponse | undefined} */
      const series = await unless(400, query("v1/series", { ...selection, ...spanParams(burst), step: finer }, signal));
      if (!series?.points.length || startsLate(series)) return activeTime(run, serverNow());
      return measureSeries(loadsOf(timelineOf(series, STEPS[finer])), finer, selection, signal, burstsMax / count);
    }),
  );
  return times.reduce((sum, ms) => sum + ms, 0);
}

/** Returns whether the range has so many apps that its queries compete for the CPU. @param {State} state @param {AbortSignal} signal */
async function hasManyApps(state, signal) {
  if (state.app) return false;
  const isCrowded = crowdedByRound.get(signal) ?? hasMoreAppsThan(FEW_APPS, selectedSpan(state), signal);
  crowdedByRound.set(signal, isCrowded);
  return isCrowded;
}

/** @param {State} state @param {boolean} isCrowded whether the view has many apps */
function chartStep(state, isCrowded) {
  const span = selectedSpan(state);
  const step = stepFor(span, CHART_STEPS_MAX);
  if (STEPS[step] >= HOUR) return span.to - span.from <= HOURLY_CHART_MS_MAX ? "hour" : stepFor(span, SERIES_STEPS_MAX);
  return isCrowded && step !== "1m" ? "hour" : step;
}

/** Returns the step of the charts, or a longer one if a curve cannot have that many. @param {State} state */
export function curveStep(state) {
  const step = chartStep(state, false);
  const finest = stepFor(selectedSpan(state), CURVE_STEPS_MAX);
  return STEPS[step] < STEPS[finest] ? finest : step;
}

/**
 * Queries a series in steps of `wanted`, or of an hour where minutes are missing.
 * @param {State} state @param {string} wanted @param {Params} extra @param {AbortSignal} signal
 */
async function readTimeline(state, wanted, extra, signal) {
  const selection = selectionParams(state);
  const paramsFor = (/** @type {string} */ step) => ({ ...selection, ...rangeParams(state, Math.min(STEPS[step], HOUR)), step });
  // In a zone such as India's, local hours would read all minutes of the range. A chart draws each step at its own time anyway.
  const read = (/** @type {string} */ step) =>
    query("v1/series", { ...paramsFor(step), tz: step === "hour" ? "UTC" : timeZone(), ...extra }, signal);
  /** @type {SeriesResponse | undefined} */
  const first = await (STEPS[wanted] < HOUR ? unless(400, read(wanted)) : read(wanted));
  const isHourly = !first || (STEPS[wanted] < HOUR && startsLate(first));
  const step = isHourly ? "hour" : wanted;
  const series = isHourly ? await read(step) : first;
  const readUntil = ratesEnd(series, serverNow(), String(extra.app_id ?? state.app ?? ""));
  return { timeline: timelineOf(series, STEPS[step], serverNow(), readUntil), isHourly, params: paramsFor(step) };
}

/** `selection` overrides the state's. @param {State} state @param {Params} selection @param {AbortSignal} signal */
export async function readSeries(state, selection, signal) {
  return (await readTimeline(state, chartStep(state, false), selection, signal)).timeline;
}

/** @param {State} state @returns {Source<SeriesResult>} */
export function seriesSource(state) {
  const selection = selectionParams(state);
  const histogram = state.app && !state.target ? "true" : "";
  return {
    key: ["series", selection, rangeParams(state, MINUTE)],
    async load(signal) {
      const isCrowded = await hasManyApps(state, signal);
      if (isCrowded) await attentionLoaded;
      const series = await readTimeline(state, chartStep(state, isCrowded), { histogram }, signal);
      return { ...series, activeMs: await measureSeries(loadsOf(series.timeline), series.params.step, selection, signal) };
    },
  };
}

/** Returns how far back the usual values are. Whole days and weeks keep the daily and weekly patterns aligned. @param {State} state */
function usualShift(state) {
  const { from, to } = selectedSpan(state);
  if (to - from <= DAY && state.compare !== "week") return { shiftMs: DAY, name: "day before" };
  const weeks = Math.ceil((to - from) / STEPS.week);
  return { shiftMs: weeks * STEPS.week, name: weeks === 1 ? "week before" : `${weeks} weeks before` };
}

/** @param {State} state @returns {Source<Usual | undefined>} */
export function usualSource(state) {
  const { shiftMs, name } = usualShift(state);
  const read = async (/** @type {AbortSignal} */ signal) => {
    const isCrowded = await hasManyApps(state, signal);
    if (isCrowded) await attentionLoaded;
    const { from, to } = selectedSpan(state);
    // A live range moves on while the result is kept.
    const earlier = { ...state, ...absoluteRange({ from: from - shiftMs, to: to - shiftMs + MINUTE }) };
    const step = chartStep(state, isCrowded);
    const { timeline } = await readTimeline(earlier, isCrowded && STEPS[step] < HOUR ? "hour" : step, {}, signal);
    return { timeline, shiftMs, name };
  };
  return {
    key: ["usual", selectionParams(state), rangeParams(state, MINUTE), shiftMs],
    isOptional: true,
    keepMs: MINUTE,
    load: signal => ifAvailable(read(signal)),
  };
}

/**
 * Queries the selected range to the minute, or else in the whole hours that contain it.
 * @template {RangeResponse} T
 * @param {State} state
 * @param {(range: Params, windowMs: number) => Promise<T | undefined>} read
 */
export async function readRange(state, read) {
  const { from, to } = selectedSpan(state);
  // Minutes are kept for at most 31 days, so requesting them first would read the range twice.
  if (to - from > HOURLY_CHART_MS_MAX) return read(rangeParams(state, HOUR), HOUR);
  const response = await unless(400, read(rangeParams(state, MINUTE), MINUTE));
  const isShifted = state.from && response?.cut && (from % HOUR || to % HOUR);
  return response && !isShifted ? response : read(rangeParams(state, HOUR), HOUR);
}

/** @param {TopResponse} top @param {TopRow} row @param {string} step @param {"count" | "p95"} statistic of the curve @returns {Load[]} */
function curveLoads(top, row, step, statistic) {
  const curve = row.curve ?? [];
  const covered = spanOf(top.curves ?? top);
  const range = spanOf(top);
  const average = row.count / curve.filter(value => value !== null).length;
  // Days and weeks start in the time zone, and the first and last ones may be partial.
  const stepMs = STEPS[step] > HOUR ? (covered.to - covered.from) / curve.length : STEPS[step];
  const bound = (/** @type {number} */ index) => Math.min(Math.max(Math.round(covered.from + index * stepMs), range.from), range.to);
  return curve.flatMap((value, index) =>
    value === null ? [] : [{ from: bound(index), to: bound(index + 1), count: statistic === "count" ? value : average }],
  );
}

/** The bounds of days and weeks in a curve are known only to within a step. @param {Span} span @param {string} step */
function withMargin(span, step) {
  return STEPS[step] > HOUR ? widen({ from: span.from - STEPS[step], to: span.to + STEPS[step] }, HOUR) : span;
}

/** @param {TopResponse} top */
export function rowsOf(top) {
  return top.groups ?? top.routes ?? top.apps;
}

/**
 * Removes the changes if the earlier period lacks over half of its time and of the requests, because every rate would appear many times
 * higher. Two short load tests have similar numbers of requests, so they are still compared.
 * @param {TopResponse} top
 */
function withoutEmptyComparison(top) {
  if (!top.compared || !top.compared_incomplete) return top;
  const { from, to } = spanOf(top.compared);
  const isMostlyEmpty = Date.parse(top.compared_incomplete.data_from) > (from + to) / 2 && (top.change?.count.ratio ?? 0) > 2;
  if (!isMostlyEmpty) return top;
  for (const compared of [top, ...rowsOf(top)]) delete compared.change;
  return { ...top, hidesChanges: true };
}

/**
 * Replaces the loads of the rows whose traffic is a short burst with exact counts in finer steps. Bursts at the same time share a query.
 * @param {Map<string, Load[]>} loads by name
 * @param {string} step of `loads`
 * @param {TopResponse} top
 * @param {Params} selection
 * @param {AbortSignal} signal
 */
async function measureBursts(loads, step, top, selection, signal) {
  const range = spanOf(top);
  const isInside = (/** @type {Span} */ burst) => burst.from > range.from || burst.to < Math.min(range.to, serverNow() - MINUTE);
  let bursts = [...loads].flatMap(([name, own]) => {
    const burst = burstOf(own, step);
    return burst && isInside(burst) ? [{ name, ...withMargin(burst, step) }] : [];
  });
  for (let queries = 0; bursts.length && queries < BURST_QUERIES_MAX; queries++) {
    const group = bursts.filter(burst => burst.from < bursts[0].to && burst.to > bursts[0].from);
    bursts = bursts.filter(burst => !group.includes(burst));
    const span = {
      from: Math.max(range.from, Math.min(...group.map(burst => burst.from))),
      to: Math.min(range.to, Math.max(...group.map(burst => burst.to))),
    };
    const finer = stepFor(span, CURVE_STEPS_MAX);
    const only = group.length === 1 && !selection.app_id ? { app_id: group[0].name, prefix: "", contains: "" } : {};
    const params = { ...selection, ...only, ...spanParams(span), by: "count", limit: ROWS_MAX, curve: "count", curve_step: finer };
    /** @type {TopResponse | undefined} */
    const exact = await unless(400, query("v1/top", params, signal));
    if (!exact?.curves || Date.parse(exact.curves.from) > span.from) continue;
    for (const row of rowsOf(exact).filter(one => group.some(burst => burst.name === rowName(one)))) {
      const own = curveLoads(exact, row, finer, "count");
      const burst = finer !== "1m" && burstOf(own, finer);
      if (own.length) loads.set(rowName(row), own);
      if (burst) bursts.push({ name: rowName(row), ...withMargin(burst, finer) });
    }
  }
}

/**
 * A row has no time of its own if its traffic is sparse, because its gaps are chance, or if it has several bursts, which are not measured.
 * @param {Map<string, Load[]>} loads
 */
function ownRatesOf(loads) {
  /** @type {Map<string, ActiveRate>} */
  const rates = new Map();
  for (const [name, own] of loads) {
    const activeMs = activeTime(own, serverNow());
    const step = stepFor({ from: 0, to: Math.max(...own.map(({ from, to }) => to - from)) }, 1);
    const isRough = step !== "1m" && !burstOf(own, step) && runsOf(own, step).some(run => burstOf(run, step));
    if (isDense(own) && !isRough) rates.set(name, { perSecond: (1000 * totalCount(own)) / activeMs, activeMs });
  }
  return rates;
}

/** The table of a label ignores that label's filter, to offer its other values. @param {State} state @param {string} [labelName] */
function groupParams(state, labelName) {
  if (labelName) return { ...selectionParams(state), label: withFilter(state, labelName), group_by: labelName };
  return state.app ? { ...selectionParams(state), group_by: "route" } : selectionParams(state);
}

/** @param {State} state @param {string} [labelName] @returns {Params} */
export function rankingParams(state, labelName) {
  const { by, order } = sortingOf(state);
  const sorting = { by: by === "rate" ? "count" : by, order, count_min: labelName ? "" : state.min };
  return { ...groupParams(state, labelName), ...sorting, compare: comparisonOf(state) };
}

/**
 * Queries a ranking with curves in steps of `finest`, or of an hour where minutes are missing.
 * @param {State} state @param {Params} ranking @param {{curve: string, limit: number}} curves @param {string} finest
 * @param {AbortSignal} signal
 */
export async function readCurves(state, ranking, curves, finest, signal) {
  let step = finest;
  /** @type {Params} */
  let params = {};
  const read = async (/** @type {Params} */ range, /** @type {number} */ windowMs) => {
    step = STEPS[finest] < windowMs ? "hour" : finest;
    params = { ...ranking, ...range };
    /** @type {TopResponse} */
    const response = await query("v1/top", { ...params, ...curves, curve_step: step }, signal);
    const lacksMinutes = response.curves && Date.parse(response.curves.from) >= Date.parse(response.from) + STEPS[step];
    return lacksMinutes && windowMs < HOUR ? undefined : response;
  };
  const top = withoutEmptyComparison(/** @type {TopResponse} */ (await readRange(state, read)));
  return { top, step, params };
}

/** @param {State} state */
function sparklineStep(state) {
  const span = selectedSpan(state);
  return stepFor(span, span.to - span.from > HOURLY_CHART_MS_MAX ? CURVE_STEPS_MAX : SPARKLINE_STEPS_MAX);
}

/**
 * Ranks all apps, the routes of the selected app, or the values of one of its labels.
 * @param {State} state @param {string} [labelName] @returns {Source<RankingResult>}
 */
export function rankingSource(state, labelName) {
  const { by } = sortingOf(state);
  const selection = groupParams(state, labelName);
  const ranking = rankingParams(state, labelName);
  const limit = Number(state.rows) || (state.wall || state.app ? 10 : 25);
  return {
    key: ["top", ranking, limit, rangeParams(state, MINUTE)],
    async load(signal, publish) {
      const span = selectedSpan(state);
      if (span.to - span.from <= DAY && !by.endsWith("_change") && (await hasManyApps(state, signal))) {
        // Whole hours take a fraction of the time of minutes, so they fill the table first.
        const hours = { ...ranking, compare: "", ...spanParams(widen(span, HOUR)) };
        /** @type {TopResponse} */
        const rough = await query("v1/top", { ...hours, limit }, signal);
        if (rough.total) publish({ top: rough, params: hours, ownRates: new Map() });
        await attentionLoaded;
      }
      const { top, step, params } = await readCurves(state, ranking, { limit, curve: "p95" }, sparklineStep(state), signal);
      if (!top.total && !state.app) return { top, params, ownRates: new Map(), latest: await findExtent(state, signal) };
      const loads = new Map(rowsOf(top).map(row => [rowName(row), curveLoads(top, row, step, "p95")]));
      publish({ top, params, ownRates: ownRatesOf(loads) });
      await measureBursts(loads, step, top, selection, signal);
      return { top, params, ownRates: ownRatesOf(loads) };
    },
  };
}

/** Has no rates, because measuring them reads all routes again. @param {State} state @returns {Source<AllRoutesResult>} */
export function allRoutesSource(state) {
  const ranking = { ...rankingParams(state), group_by: "route" };
  const limit = Number(state.rows) || 25;
  return {
    key: ["top", ranking, limit, rangeParams(state, MINUTE)],
    async load(signal) {
      const { top, params } = await readCurves(state, ranking, { limit, curve: "p95" }, sparklineStep(state), signal);
      return { top, params, latest: top.total ? undefined : await findExtent(state, signal) };
    },
  };
}

/** @param {State} state @param {Params} objective @returns {Source<SummaryResult>} */
export function summarySource(state, objective) {
  const params = { ...selectionParams(state), ...objective, by: "count", compare: comparisonOf(state), histogram: "true" };
  return {
    key: ["summary", params, rangeParams(state, MINUTE)],
    async load(signal) {
      // Unlike `/v1/summary`, `/v1/top` also says how it rounded a range that has no events.
      const response = await readRange(state, range => query("v1/top", { ...params, ...range }, signal));
      const top = withoutEmptyComparison(/** @type {TopResponse} */ (response));
      return top.apps[0] ? { top, summary: { ...top, ...top.apps[0] } } : { top, latest: await findExtent(state, signal) };
    },
  };
}

/** Lists the problems at the end of the time range. @param {State} state @returns {Source<AttentionResponse>} */
export function attentionSource(state) {
  const end = Date.parse(state.to);
  const at = end < serverNow() ? iso(end) : "";
  const apps = { app_id: state.app, prefix: prefixOf(state), contains: state.app ? "" : state.search };
  return {
    key: ["attention", apps, at],
    isOptional: true,
    async load(signal) {
      /** @param {Params} period @returns {Promise<IncidentList | undefined>} */
      const readIncidents = period => ifAvailable(get("v1/incidents", { ...apps, ...period, limit: 1000 }, signal));
      // The node has the open incidents even if it can check nothing.
      const explain = async (/** @type {unknown} */ error) => {
        if (!(error instanceof ApiError) || error.needsKey || error.affectsAll) throw error;
        const others = at ? [] : (await readIncidents({ open: "true" }))?.incidents;
        const unavailable = `cannot check for problems: ${error.message}`;
        return { at: at || iso(serverNow()), app_count: 0, flagged_count: 0, apps: [], others, unavailable, hasFailed: true };
      };
      /** @type {Promise<AttentionResponse>} */
      const loaded = query("v1/attention", { ...apps, at, limit: 100 }, signal).catch(explain);
      attentionLoaded = Promise.allSettled([loaded]);
      const attention = await loaded;
      const isPast = Boolean(at);
      const result = { ...attention, isPast, apps: [...attention.apps, ...(attention.others ?? [])].map(one => ({ ...one, isPast })) };
      // A closed incident can hide its problem for a week, which is the default range. That of all apps can be long.
      if (!state.app && result.apps.length) return result;
      const history = await readIncidents({ to: at });
      const mayBeUnchecked = at && !result.apps.length && hasOutageGap(history);
      if (mayBeUnchecked && hasOutageGap(await readIncidents({ from: iso(Date.parse(at) - MINUTE), to: at }))) {
        return { ...result, unavailable: "checks could not run at this time", hasFailed: true };
      }
      const closed = closedByHand(history?.incidents ?? []).filter(({ until }) => !(Date.parse(until ?? "") > end));
      return { ...result, closed: closed.length || (history && !history.truncated) ? closed : undefined };
    },
  };
}

/** @param {IncidentList | undefined} list */
function hasOutageGap(list) {
  return list?.gaps?.some(gap => gap.reason === "outage");
}

/** Returns the incidents that somebody has closed, unless a later one is about the same problem. @param {Incident[]} newestFirst */
function closedByHand(newestFirst) {
  const subjects = newestFirst.map(({ app_id: app, problem, route, cause }) => JSON.stringify([app, problem, route, cause]));
  return newestFirst.filter(({ ending }, index) => ending === "dismissed" && subjects.indexOf(subjects[index]) === index);
}
