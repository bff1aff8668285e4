// The views of an app's outgoing calls: the list of all targets, and the charts of one target or operation.

import { CALL_COLUMNS, appLinks, callsCard, callsPerRequest, callsRow, callsSource } from "../calls.js";
import { callsTable, operationLink, optionalCalls, timePerRequest } from "../calls.js";
import { redCharts } from "../components/charts.js";
import { h } from "../components/dom.js";
import { compact, countText, durationText, spanOf, throughput } from "../components/format.js";
import { edgesOf } from "../components/graph.js";
import { PERCENTILES, errorRateText, hasTimes, latencyAmount } from "../components/statistics.js";
import { averageRate, loadsOf } from "../components/timeline.js";
import { card, message, nameText, pageHeading, placeholder, tile } from "../components/widgets.js";
import { chartOptions, coverage, crumb, scaleToggle, scopeHeading, timeControls } from "../controls.js";
import { csvButton, fetchCsv } from "../download.js";
import { MAP_CALLS_MAX } from "../present.js";
import { seriesSource, usualSource } from "../sources.js";
import { ROWS_MAX, callsLink, prefixOf, subjectLink } from "../state.js";

/** @param {State} state @returns {Child} */
function callCrumbs({ app, target, operation }) {
  const ofApp = [crumb(subjectLink(), "Apps"), crumb(subjectLink(app), nameText(app))];
  if (!target) return [ofApp, "Calls"];
  const ofTarget = operation ? [crumb(callsLink(app, target), nameText(target)), nameText(operation)] : nameText(target);
  return [ofApp, crumb(callsLink(app), "Calls"), ofTarget];
}

function noCallsInRange() {
  return message("clock", "No calls in this time range", h("p", {}, "Select another time range."));
}

/** @param {CallStatistics} calls @param {SeriesResult | undefined} series */
function callTiles(calls, series) {
  const isTimed = hasTimes(calls);
  return h(
    "dl.tiles.six",
    {},
    tile("Calls", countText(calls), series && throughput(averageRate(series)).join(" ")),
    tile("Error rate", errorRateText(calls), calls.error_count === null ? "not reported" : `${compact(calls.error_count)} failed`),
    tile("Median", latencyAmount(calls, calls.median_ms), isTimed && `average ${durationText(calls.average_ms)}`),
    tile("p95", latencyAmount(calls, PERCENTILES.p95.of(calls)), isTimed && `max ${durationText(calls.max_ms)}`),
    tile("Calls per request", callsPerRequest(calls), "over all routes"),
    tile("Time per request", timePerRequest(calls), isTimed && `${durationText(calls.sum_ms)} in total`),
  );
}

/** @param {Calls} calls */
function operationsCard(calls) {
  const rows = (calls.operations ?? []).map(one => callsRow(CALL_COLUMNS, one, operationLink(calls, one.operation)));
  const rest = calls.more_operations && h("footer", {}, "There are more operations, with less total time.");
  return rows.length > 0 && card("Operations", null, callsTable("Operations", "Operation", CALL_COLUMNS, rows), rest);
}

/** A box on the map covers all callers of a database, but this page covers one. @param {State} state @param {CallList | undefined} graph */
function otherCallersCard({ app, target }, graph) {
  const edges = edgesOf(graph?.calls ?? []).filter(({ to }) => to.kind !== "app");
  const node = edges.find(({ calls }) => calls.some(one => one.caller === app && one.target === target))?.to;
  const others = edges.flatMap(({ to, calls }) => (to.id === node?.id ? calls : [])).filter(({ caller }) => caller !== app);
  const rows = others.map(one => callsRow(CALL_COLUMNS, one, h("a", { href: callsLink(one.caller, one.target) }, nameText(one.caller))));
  return rows.length > 0 && card("Other callers", null, callsTable("Other callers", "Caller", CALL_COLUMNS, rows));
}

/** @type {View<{calls: CallList}>} */
export const callsView = {
  sources: state => ({ calls: callsSource(state, { app_id: state.app, limit: ROWS_MAX }) }),

  heading: (state, { calls }) => pageHeading(callCrumbs(state), coverage(state, calls, undefined), timeControls(state)),

  content: (state, { calls }) => (calls ? (callsCard(state, "Calls", calls) ?? noCallsInRange()) : placeholder()),
};

/** @type {View<TargetData>} */
export const targetView = {
  sources: state => ({
    calls: callsSource(state, { app_id: state.app, limit: ROWS_MAX, operations: ROWS_MAX }),
    series: seriesSource(state),
    usual: usualSource(state),
    ...(state.operation ? {} : { graph: optionalCalls(state, { prefix: prefixOf({ ...state, app: "" }), limit: MAP_CALLS_MAX }) }),
  }),

  heading(state, { calls, series }) {
    const file = `${state.app} ${state.target} ${state.operation}`.trim();
    const download = csvButton("Download CSV", file, series && (() => fetchCsv("v1/series", series.params)));
    return pageHeading(callCrumbs(state), coverage(state, calls, series), timeControls(state), download);
  },

  content(state, { calls, series, usual, graph }) {
    if (series && !loadsOf(series.timeline).length) return noCallsInRange();
    const ofTarget = calls?.calls.find(({ target }) => target === state.target);
    const selected = state.operation ? ofTarget?.operations?.find(({ operation }) => operation === state.operation) : ofTarget;
    const options = { ...chartOptions(state, series?.timeline), usual, countLabel: "Calls" };
    const apps = ofTarget?.app_ids ?? [];
    return [
      scopeHeading(state, ["Calls from all routes of ", nameText(state.app)], calls && spanOf(calls)),
      // Beyond the limits of the list, there are only charts.
      calls ? h("div.stack", {}, selected && callTiles(selected, series)) : h("dl.tiles.pending"),
      redCharts(series?.timeline, options, { duration: scaleToggle(state) }),
      h("div.stack", {}, apps.length > 0 && h("p.lines.behind", {}, h("span", {}, "This target leads to ", appLinks(apps), "."))),
      h("div.stack", {}, !state.operation && ofTarget && operationsCard(ofTarget), otherCallersCard(state, graph)),
    ];
  },
};
