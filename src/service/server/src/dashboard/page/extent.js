// Finds the time that has events, for a view whose range has none.

import { query, serverNow, unless } from "./api.js";
import { DAY, HOUR, MINUTE, iso } from "./components/format.js";
import { absoluteRange, prefixOf, relativeRange } from "./state.js";

/** With more apps than fit on these pages, the first ones have to stand for all. */
const PAGES_MAX = 10;
/** `/v1/series` allows 1,500 steps. */
const EXTENT_STEPS_MAX = 1400;

/**
 * @param {string} app empty for all apps @param {AbortSignal} signal
 * @param {(apps: AppsResponse["apps"]) => boolean} [isEnough] ends the listing early
 */
async function listApps(app, signal, isEnough) {
  /** @type {AppsResponse["apps"]} */
  const apps = [];
  let cursor = "";
  for (let page = 0; page < PAGES_MAX; page++) {
    /** @type {AppsResponse} */
    const response = await query("v1/apps", app ? { prefix: app, limit: 1 } : { cursor }, signal);
    apps.push(...response.apps);
    if (!response.next || app) return { apps, isComplete: true };
    if (isEnough?.(apps)) break;
    cursor = response.next;
  }
  return { apps, isComplete: false };
}

/**
 * Returns whether more than `count` apps may have events in a span. It uses their first and last hours, to avoid a scan.
 * @param {number} count @param {Span} span @param {AbortSignal} signal
 */
export async function hasMoreAppsThan(count, { from, to }, signal) {
  const hasMore = (/** @type {AppsResponse["apps"]} */ apps) =>
    apps.filter(app => Date.parse(app.first_hour) < to && Date.parse(app.last_hour) + HOUR > from).length > count;
  const { apps, isComplete } = await listApps("", signal, hasMore);
  return !isComplete || hasMore(apps);
}

/**
 * Returns the span from the first event to the last, as far as minutes can tell. Only a short span starts to the minute. Every span ends
 * to the minute, because apps would be listed as silent at the end of their last hour.
 * @param {AppsResponse["apps"]} apps
 * @param {Params} selection of the same apps
 * @param {AbortSignal} [signal]
 * @returns {Promise<Span | undefined>}
 */
async function spanOfApps(apps, selection, signal) {
  if (!apps.length) return undefined;
  const from = Math.min(...apps.map(app => Date.parse(app.first_hour)));
  const to = Math.max(...apps.map(app => Date.parse(app.last_hour))) + HOUR;
  const isShort = to - from <= 6 * HOUR;
  const range = { from: iso(isShort ? from : to - HOUR), to: iso(to) };
  /** @type {SeriesResponse | undefined} */
  const series = await unless(400, query("v1/series", { ...selection, ...range, step: "1m" }, signal));
  if (!series?.points.length || series.cut) return { from, to };
  return { from: isShort ? Date.parse(series.points[0].from) : from, to: Date.parse(series.points[series.points.length - 1].to) };
}

/** @param {State} state @param {AbortSignal} signal @returns {Promise<Extent>} */
export async function findExtent(state, signal) {
  const { app, route, label, search } = state;
  const prefix = prefixOf(state);
  const { apps, isComplete } = await listApps(app, signal);
  const matches = (/** @type {string} */ name) => name.startsWith(prefix) && name.toLowerCase().includes(search.toLowerCase());
  const selected = apps.filter(({ app_id: name }) => (app ? name === app : matches(name)));
  const selection = app ? { app_id: app, route, label } : { prefix, contains: search };
  const parts = selected.length && (route || label) ? await filteredHours(selected[0], selection, signal) : selected;
  return { span: await spanOfApps(parts, selection, signal), isComplete };
}

/**
 * Narrows an app's first and last hours to those of a route or a label. In a long history, they are known to the day or the week.
 * @param {AppsResponse["apps"][number]} app @param {Params} selection @param {AbortSignal} signal
 */
async function filteredHours(app, selection, signal) {
  const from = Date.parse(app.first_hour);
  const to = Date.parse(app.last_hour) + HOUR;
  const step = to - from <= EXTENT_STEPS_MAX * HOUR ? "hour" : to - from <= EXTENT_STEPS_MAX * DAY ? "day" : "week";
  /** @type {SeriesResponse | undefined} */
  const series = await unless(400, query("v1/series", { ...selection, from: iso(from), to: iso(to), step }, signal));
  if (!series) return [app];
  return series.points.map(point => ({ ...app, first_hour: point.from, last_hour: iso(Math.min(Date.parse(point.to), to) - HOUR) }));
}

/** Returns the state changes that show a span, or its end. Data that is still arriving gets a live range. @param {Span} span */
export function rangeShowing({ from, to }, lengthMsMax = 30 * DAY) {
  const start = Math.max(Math.min(from, to - 5 * MINUTE), to - lengthMsMax);
  return Math.abs(to - serverNow()) < MINUTE ? relativeRange(serverNow() - start) : absoluteRange({ from: start, to });
}
