// Finds the time that has events, for a view whose range has none.

import { query, serverNow, unless } from "./api.js";
import { DAY, HOUR, MINUTE, iso } from "./components/format.js";
import { absoluteRange, prefixOf, relativeRange } from "./state.js";

/** With more apps than fit on these pages, the first ones have to stand for all. */
const PAGES_MAX = 10;

/** @param {string} app empty for all apps @param {AbortSignal} [signal] */
export async function listApps(app, signal) {
  /** @type {AppsResponse["apps"]} */
  const apps = [];
  let cursor = "";
  for (let page = 0; page < PAGES_MAX; page++) {
    /** @type {AppsResponse} */
    const response = await query("v1/apps", app ? { prefix: app, limit: 1 } : { cursor }, signal);
    apps.push(...response.apps);
    if (!response.next || app) return { apps, isComplete: true };
    cursor = response.next;
  }
  return { apps, isComplete: false };
}

/**
 * Returns whether more than `count` apps may have events in a span. It uses their first and last hours, to avoid a scan.
 * @param {number} count @param {Span} span @param {AbortSignal} signal
 */
export async function hasMoreAppsThan(count, { from, to }, signal) {
  let found = 0;
  let cursor = "";
  for (let page = 0; page < PAGES_MAX && found <= count; page++) {
    /** @type {AppsResponse} */
    const { apps, next } = await query("v1/apps", { cursor }, signal);
    found += apps.filter(app => Date.parse(app.first_hour) < to && Date.parse(app.last_hour) + HOUR > from).length;
    if (!next) return found > count;
    cursor = next;
  }
  return true;
}

/**
 * Returns the span from the first event to the last, as far as minutes can tell. Only a short span starts to the minute. Every span ends
 * to the minute, because apps would be listed as silent at the end of their last hour.
 * @param {AppsResponse["apps"]} apps
 * @param {Params} selection of the same apps
 * @param {AbortSignal} [signal]
 * @returns {Promise<Span | undefined>}
 */
export async function spanOfApps(apps, selection, signal) {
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
  const { app, search } = state;
  const prefix = prefixOf(state);
  const { apps, isComplete } = await listApps(app, signal);
  const matches = (/** @type {string} */ name) => name.startsWith(prefix) && name.toLowerCase().includes(search.toLowerCase());
  const selected = apps.filter(({ app_id: name }) => (app ? name === app : matches(name)));
  return { span: await spanOfApps(selected, app ? { app_id: app } : { prefix, contains: search }, signal), isComplete };
}

/** Returns the state changes that show a span, or its last 30 days. Data that is still arriving gets a live range. @param {Span} span */
export function rangeShowing({ from, to }) {
  const start = Math.max(Math.min(from, to - 5 * MINUTE), to - 30 * DAY);
  return Math.abs(to - serverNow()) < MINUTE ? relativeRange(serverNow() - start) : absoluteRange({ from: start, to });
}
