// The view of all apps: their totals, and a row for each.

import { ask } from "./api.js";
import { bandChart, sparkline } from "./chart.js";
import { rangeControls } from "./controls.js";
import { h } from "./dom.js";
import { FIGURES, FIGURE_NAMES, QUANTILES, changeBadge, time } from "./figures.js";
import { compact, counted, whole } from "./format.js";
import { nothingHere } from "./nothing.js";
import { appCell, card, coverage, figureTile, head, heading, leastEvents, table, tile } from "./parts.js";
import { RANGES, curveRange, during, link, rangeOf } from "./place.js";

/** The most that `/v1/top` gives curves for. */
const ROWS_MAX = 200;

/** The curve of all apps reads a day of each of them. From so many apps on it is asked for only once in `CURVE_MS`. */
const MANY_APPS = 1000;
const CURVE_MS = 60_000;

/** Kept so that it stays in sight while the table is sorted. @type {{question: string, at: number, series: SeriesAnswer} | undefined} */
let overall;

/** @param {Place} place */
export function rowsOf(place) {
  return Number(place.rows) || (place.wall ? 10 : 25);
}

/** The foot of a list of apps. @param {TopAnswer} top */
export function moreRows(top) {
  const shown = top.apps.length;
  return (
    shown < top.app_count &&
    h(
      "footer",
      {},
      h("span", {}, `${whole(shown)} of ${counted(top.app_count, "app")}`),
      shown < ROWS_MAX
        ? h("a", { href: link({ rows: String(Math.min(ROWS_MAX, Math.max(100, 2 * shown))) }) }, "Show more")
        : h("span", {}, "Search or sort to find other apps"),
    )
  );
}

/** @param {Place} place */
function sorting(place) {
  const by = place.by || "p95";
  return { by, order: place.order || (by === "name" ? "asc" : "desc") };
}

/** @param {Place} place @param {string} by @param {string} label @param {string} classes */
function sortingHead(place, by, label, classes) {
  const now = sorting(place);
  const [isSorted, isAscending] = [now.by === by, now.order === "asc"];
  return h(
    `th.${classes}`,
    { scope: "col", "aria-sort": isSorted && (isAscending ? "ascending" : "descending") },
    h("a", { href: link({ by, order: isSorted ? (isAscending ? "desc" : "asc") : "" }) }, label),
  );
}

/** @param {Place} place @param {TopAnswer} top */
function appsTable(place, top) {
  const { by } = sorting(place);
  // A phone has room for one of them.
  const main = FIGURE_NAMES.find(name => name === by) ?? "p95";
  const classes = (/** @type {FigureName} */ name) => `number.${name === main ? "main" : "wide"}`;
  const heads = [
    sortingHead(place, "name", "App", "name"),
    sortingHead(place, "count", "Events", "number.wide"),
    FIGURE_NAMES.map(name => sortingHead(place, name, FIGURES[name].label, classes(name))),
    sortingHead(place, "p95_change", "p95 vs. last week", "number.versus"),
    head("p95 over 24 hours", "curve"),
  ];
  const rows = top.apps.map(app =>
    h(
      "tr",
      {},
      appCell(app.app_id, {}),
      h("td.number.wide", {}, whole(app.count)),
      FIGURE_NAMES.map(name => h(`td.${classes(name)}`, {}, time(FIGURES[name].of(app)))),
      h("td.number", {}, changeBadge(app.change && FIGURES.p95.change(app.change))),
      h("td.curve", {}, sparkline(app.curve ?? [])),
    ),
  );
  return card(
    counted(top.app_count, "app"),
    [
      h("a.lead", { href: link({ view: "changes", range: "", by: "", order: "" }) }, "Which apps got slower this week?"),
      leastEvents(place.min || "1"),
    ],
    table("Apps", heads, rows),
    moreRows(top),
  );
}

/** @param {Place} place @param {TopAnswer} top @param {Numbers} total @param {SeriesAnswer | undefined} series */
function totals(place, top, total, series) {
  const seconds = (Math.min(Date.parse(top.to), Date.now()) - Date.parse(top.from)) / 1000;
  const perMinute = Math.round((60 * total.count) / Math.max(seconds, 60));
  return h(
    "div.overview",
    {},
    h(
      "dl.tiles",
      {},
      tile("Events", compact(total.count), perMinute ? `${compact(perMinute)} per minute` : "less than 1 per minute"),
      figureTile("median", total, top.change),
      figureTile("p95", total, top.change),
      figureTile("p99", total, top.change),
    ),
    card(
      `${place.search ? "Matching" : "All"} apps combined, ${RANGES[curveRange(place)].words}`,
      null,
      series ? bandChart({ series, chosen: top }) : h("div.chart.pending", {}),
    ),
  );
}

/** @type {View} */
export async function* appsView(place, signal) {
  const selection = { contains: place.search, q: QUANTILES };
  /** @type {TopAnswer} */
  const top = await ask(
    "v1/top",
    { ...during(place), ...selection, ...sorting(place), limit: rowsOf(place), count_min: place.min, compare: "week", curve: "p95" },
    signal,
  );
  const words = RANGES[rangeOf(place)].words;
  const title = heading(
    place.search ? `Apps matching “${place.search}”` : `Apps${place.until ? "" : ` in the last ${words}`}`,
    coverage(top),
    rangeControls(place),
  );
  const { total } = top;
  if (!total) return yield [title, await nothingHere(place, signal)];

  const curve = { ...during(place, curveRange(place)), ...selection };
  const question = JSON.stringify(curve);
  const known = overall?.question === question ? overall : undefined;
  yield [title, totals(place, top, total, known?.series), appsTable(place, top)];
  if (known && top.app_count >= MANY_APPS && Date.now() - known.at < CURVE_MS) return;
  overall = { question, series: await ask("v1/series", curve, signal), at: Date.now() };
  yield [title, totals(place, top, total, overall.series), appsTable(place, top)];
}
