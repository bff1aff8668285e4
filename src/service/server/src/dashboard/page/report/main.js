// The page of `hourmark report --html`. It shows embedded data with the dashboard's components, and makes no requests.

import { percentileLegend, redCharts } from "../components/charts.js";
import { heatmap, histogram } from "../components/distribution.js";
import { byId, fill, h } from "../components/dom.js";
import { counted, durationText, elapsed, setTimeZone, spanOf, spanText, timeZone, whole } from "../components/format.js";
import { statusCards, statusCodes } from "../components/outcomes.js";
import { rankingTable, rowName } from "../components/ranking.js";
import { errorText, requestLine, requestList } from "../components/requests.js";
import { PERCENTILES, hasTimes, statisticTiles, untimedNote } from "../components/statistics.js";
import { ratesEnd, timelineOf } from "../components/timeline.js";
import { card, nameText, pageHeading, withCode } from "../components/widgets.js";
import { conditionsCard, differencesCard, mismatchCard, sectionCard } from "./verdicts.js";

/** @type {ReportData} */
const DATA = JSON.parse(byId("data").textContent ?? "");
const REPORT = DATA.report;
const IS_CLUSTER = Boolean(REPORT.period);
/** More points would make a sparkline look like noise. */
const CURVE_POINTS_MAX = 60;
const SHOWN_ROWS = `the busiest, and those that got worse or fail most.${IS_CLUSTER ? "" : " The JSON and CSV outputs have all."}`;

/** @type {Record<string, (row: TopRow) => number>} */
const SORT_KEYS = {
  count: row => row.count,
  rate: row => row.count,
  error_rate: row => row.error_rate ?? -1,
  median: PERCENTILES.median.of,
  p95: PERCENTILES.p95.of,
  p99: PERCENTILES.p99.of,
  sum: row => row.sum_ms,
  p95_change: row => (row.change ? (PERCENTILES.p95.change(row.change).ratio ?? Number.MAX_VALUE) : -1),
};

/** The link's fragment stores `app`, `route`, `by`, `order` and `scale`. @param {string} name */
function setting(name) {
  return new URLSearchParams(location.hash.slice(1)).get(name) ?? "";
}

/** @param {Record<string, string>} changes */
function reportLink(changes) {
  const settings = { ...Object.fromEntries(new URLSearchParams(location.hash.slice(1))), ...changes };
  return `#${new URLSearchParams(Object.entries(settings).filter(([, value]) => value))}`;
}

/** All timelines cover the whole run. @param {Point[]} points */
function runTimeline(points) {
  const all = DATA.total.points;
  const { to } = all[all.length - 1];
  const readUntil = ratesEnd(points.at(-1) ?? {}, Date.parse(to));
  const timeline = timelineOf({ from: all[0].from, to, points }, DATA.step_ms, Infinity, readUntil);
  // The hours that are left out are gaps, because their rate is not zero.
  const steps = timeline.steps.map(step => (DATA.has_selected_hours && !step.point ? { ...step, rate: null } : step));
  return { ...timeline, steps };
}

/** Aligns the start of the baseline with that of the run. @param {Point[]} points @returns {Usual | undefined} */
function baselineOf(points) {
  const all = DATA.total.baseline_points;
  if (!DATA.baseline_step_ms) return undefined;
  const timeline = timelineOf({ from: all[0].from, to: all[all.length - 1].to, points }, DATA.baseline_step_ms);
  return { timeline, shiftMs: Date.parse(DATA.total.points[0].from) - timeline.from, name: "baseline" };
}

/** Returns the p95 over time, with the highest value of each group of steps. @param {Point[]} points */
function curveOf(points) {
  const { steps } = runTimeline(points);
  const size = Math.ceil(steps.length / CURVE_POINTS_MAX);
  return Array.from({ length: Math.ceil(steps.length / size) }, (_, index) => {
    const part = steps.slice(index * size, (index + 1) * size);
    const values = part.flatMap(({ point }) => (point && hasTimes(point) ? [PERCENTILES.p95.of(point)] : []));
    return values.length ? Math.max(...values) : null;
  });
}

/** @param {RunSource} source */
function sourceText(source) {
  const files = source.files.length > 3 ? counted(source.files.length, "file") : source.files.join(", ");
  return [nameText(files), source.period ? ` ${source.period}` : ` (${spanText(spanOf(source))})`];
}

/** @param {ReportRow} row */
function summaryTiles(row) {
  const activeMs = 1000 * (REPORT.active_seconds ?? 0);
  const rate = row.rate_per_second === null ? undefined : { perSecond: row.rate_per_second, activeMs };
  // Rounded down, so that 100% means all.
  const share = Math.floor(10_000 * (row.below?.share ?? 0) + 1e-9) / 100;
  const below = row.below && `${share}% of the requests took less than ${row.below.limit_ms} ms.`;
  const remarks = [below, untimedNote(row)].map(remark => remark && h("p.remark", {}, remark));
  return [statisticTiles(row, rate, IS_CLUSTER ? "period before" : "baseline"), ...remarks];
}

/** @param {ReportRow} row @param {ReportCharts} charts */
function chartCards(row, charts) {
  const timeline = runTimeline(charts.points);
  const options = { isLog: Boolean(setting("scale")), usual: baselineOf(charts.baseline_points) };
  const toggle = () => location.assign(reportLink({ scale: options.isLog ? "" : "log" }));
  const asides = {
    rate: h("span.unit", {}, `steps of ${elapsed(DATA.step_ms)}`),
    duration: h("button.toggle", { "aria-pressed": String(options.isLog), title: "Logarithmic scale", onclick: toggle }, "Log"),
  };
  const bars = charts.histogram.length > 0 && card(
    "Histogram",
    [percentileLegend(), h("span.unit.wider", {}, `max ${durationText(row.max_ms)}`)],
    histogram({ ...row, histogram: charts.histogram }),
  );
  const hasHeatmap = charts.points === DATA.total.points;
  const legend = h("span.legend", {}, "fewer", h("i.ramp"), "more requests");
  return [
    charts.points.length > 0
      ? redCharts(timeline, options, asides)
      : h("p.remark", {}, `Only the ${IS_CLUSTER ? "busiest apps" : "first apps of the input"} have charts over time.`),
    h("div.charts.distribution", {}, hasHeatmap ? [card("Heatmap", legend, heatmap(timeline, options)), bars] : bars),
  ];
}

/**
 * @param {"App" | "Route"} subject
 * @param {ReportRow[]} rows
 * @param {number} count including the rows that the page does not have
 * @param {(name: string) => string} rowHref
 * @param {(string | false)[]} notes
 */
function rowsCard(subject, rows, count, rowHref, notes) {
  const by = setting("by") === "name" || Object.hasOwn(SORT_KEYS, setting("by")) ? setting("by") : "count";
  const order = setting("order") || (by === "name" ? "asc" : "desc");
  const ascending = rows.toSorted((one, other) =>
    by === "name" ? rowName(one).localeCompare(rowName(other)) : SORT_KEYS[by](one) - SORT_KEYS[by](other),
  );
  const ranking = rankingTable(order === "asc" ? ascending : ascending.toReversed(), {
    subject,
    rates: new Map(rows.flatMap(row => (row.rate_per_second === null ? [] : [[rowName(row), row.rate_per_second]]))),
    findings: new Map(),
    sorting: { by, order },
    sortHref: next => reportLink({ by: next, order: next === by ? (order === "asc" ? "desc" : "asc") : "" }),
    rowHref,
  });
  const remarks = [rows.length < count && `Showing ${whole(rows.length)}: ${SHOWN_ROWS}`, ...notes];
  return card(
    counted(count, subject.toLowerCase()),
    null,
    h(`div.${subject === "Route" ? "untimed" : ""}`, {}, ranking),
    remarks.some(Boolean) && h("footer", {}, h("span", {}, remarks.filter(Boolean).join(" "))),
  );
}

/** @param {ReportApp} app */
function routesCard(app) {
  return (
    app.route_count > 0 &&
    rowsCard("Route", app.routes, app.route_count, route => reportLink({ app: app.app_id, route }), [
      app.count_without_route > 0 && `${counted(app.count_without_route, "request")} had no route.`,
      app.overflowed && "The app has too many routes, so some count as “(other)”.",
    ])
  );
}

/** @param {string} app @param {string | null | undefined} route */
function nameOf(app, route) {
  return route ? `${app} · ${route}` : app;
}

/** Compares apps and their routes with the baseline. @param {ReportApp[]} apps @param {NonNullable<RunReport["missing"]>} missing */
function baselineCard(apps, missing) {
  /** @type {[string, Compared][]} */
  const subjects = [];
  for (const app of apps) {
    // Such a route only repeats the numbers of its app.
    const routes = app.routes.filter(route => route.count < app.count);
    for (const row of [app, ...routes]) subjects.push([nameOf(app.app_id, row.route), row]);
  }
  const names = missing.map(({ app_id, route }) => nameOf(app_id, route));
  const lacksApps = apps === REPORT.apps && apps.length < REPORT.app_count;
  const isCut = lacksApps || apps.some(app => app.routes.length < app.route_count);
  const cut = isCut && `This table has only the rows of this page: ${SHOWN_ROWS}`;
  return REPORT.compared && differencesCard(subjects, names, cut, REPORT.caveat);
}

/** @param {ReportRow} row @param {Point[]} points */
function statusCard(row, points = []) {
  if (!Object.keys(row.statuses ?? {}).length) return undefined;
  return points.length ? statusCards(row, runTimeline(points), {}) : card("Status codes", null, statusCodes(row));
}

/** @param {Exemplar} request */
function lineOf(request) {
  return requestLine(request, nameText(nameOf(request.app_id, request.route)));
}

function exampleCards() {
  const errors = REPORT.errors.map(error => [errorText(error.error_message, h("b", {}, counted(error.count, "time"))), lineOf(error)]);
  const rest = REPORT.errors_uncounted > 0 && h("span.unit", {}, `Too many kinds to count ${whole(REPORT.errors_uncounted)} more`);
  return [
    errors.length > 0 && card("Most frequent errors", rest, requestList("Most frequent errors", errors)),
    card("Slowest requests", null, requestList("Slowest requests", REPORT.slowest.map(lineOf))),
  ];
}

function runContent() {
  const total = { ...REPORT.total, change: REPORT.change };
  const rows = REPORT.apps.map((app, index) => ({ ...app, curve: curveOf(DATA.apps[index].points) }));
  return [
    mismatchCard(REPORT.mismatch),
    summaryTiles(total),
    conditionsCard(REPORT.conditions),
    DATA.sections.map(sectionCard),
    chartCards(total, DATA.total),
    !IS_CLUSTER && baselineCard(REPORT.apps, REPORT.missing ?? []),
    rowsCard("App", rows, REPORT.app_count, app => reportLink({ app }), []),
    REPORT.app_count === 1 && routesCard(REPORT.apps[0]),
    statusCard(total, DATA.total.points),
    !IS_CLUSTER && h("div.halves", {}, exampleCards()),
  ];
}

/** @param {ReportApp} app */
function appContent(app) {
  const own = DATA.apps[REPORT.apps.indexOf(app)];
  const charts = REPORT.app_count === 1 ? { ...own, points: DATA.total.points } : own;
  const missing = (REPORT.missing ?? []).filter(({ app_id }) => app_id === app.app_id);
  return [summaryTiles(app), chartCards(app, charts), baselineCard([app], missing), routesCard(app), statusCard(app, charts.points)];
}

/** @param {string} app @param {Child} text */
function crumb(app, text) {
  return [h("a.back", { href: reportLink({ app, route: "" }) }, text), " "];
}

function renderReport() {
  const app = REPORT.apps.find(one => one.app_id === setting("app"));
  const route = app?.routes.find(one => one.route === setting("route"));
  const title = app
    ? [crumb("", "All apps"), route ? [crumb(app.app_id, nameText(app.app_id)), nameText(rowName(route))] : nameText(app.app_id)]
    : "All apps";
  fill(byId("heading"), pageHeading(title, [sourceText(REPORT), REPORT.compared && [" vs. ", sourceText(REPORT.compared)]]));
  const notes = Boolean(REPORT.notes?.length) && h("p.remark", {}, withCode(REPORT.notes?.join(" ") ?? ""));
  if (route) fill(byId("content"), [notes, summaryTiles(route), statusCard(route)]);
  else fill(byId("content"), [notes, app ? appContent(app) : runContent()]);
}

/** A browser does not know every spelling of a zone, and then shows UTC. @param {string} zone */
function useTimeZone(zone) {
  try {
    setTimeZone(zone);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
  }
  fill(byId("footer"), `The times in charts are in ${timeZone()}.`);
}

if (REPORT.tz) useTimeZone(REPORT.tz);
let shownApp = setting("app");
document.body.classList.toggle("compared", Boolean(REPORT.compared));
addEventListener("hashchange", () => {
  renderReport();
  if (shownApp !== setting("app")) scrollTo(0, 0);
  shownApp = setting("app");
});
// A canvas does not follow the theme by itself.
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", renderReport);
renderReport();
