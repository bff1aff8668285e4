// The view of one app, or of one of its routes.

import { attentionSection, findingList } from "../components/attention.js";
import { percentileLegend, redCharts } from "../components/charts.js";
import { heatmap, histogram } from "../components/distribution.js";
import { h } from "../components/dom.js";
import { durationText } from "../components/format.js";
import { errorBudget, statusCodes } from "../components/outcomes.js";
import { splitCharts } from "../components/split.js";
import { statisticTiles } from "../components/statistics.js";
import { averageRate } from "../components/timeline.js";
import { card, nameText, pageHeading, placeholder } from "../components/widgets.js";
import { chartOptions, coverage, scaleToggle, timeControls } from "../controls.js";
import { csvButton, fetchCsv } from "../download.js";
import { labelsSource, splitSource, versionsSource } from "../label-sources.js";
import { filterBar, labelCards, mixedEnvironmentsNotice } from "../labels.js";
import { attentionSource, rankingSource, seriesSource, summarySource } from "../sources.js";
import { canGroupBy, comparisonOf, go, link, subjectLink } from "../state.js";
import { COMPARISONS, rankingCard, rankingCsv } from "../table.js";
import { versionsCard } from "../versions.js";
import { emptyRange } from "./empty.js";

/** @param {State} state */
function objectiveOf(state) {
  return { slo: state.slo || "99", below: state.below || "1000" };
}

/** @param {State} state @param {SummaryResponse | undefined} summary */
function sloCard(state, summary) {
  const objective = objectiveOf(state);
  const field = (/** @type {"slo" | "below"} */ name, /** @type {string} */ label, /** @type {Attributes} */ limits) =>
    h("input.control", {
      type: "number",
      required: true,
      "aria-label": label,
      value: objective[name],
      ...limits,
      onchange: ({ target }) => target.reportValidity() && go({ ...objective, [name]: String(target.valueAsNumber) }),
    });
  const isChosen = state.slo || state.below;
  return card(
    "SLO",
    !isChosen && h("span.unit", {}, "Example objective. Enter your own."),
    h(
      "p.objective",
      {},
      field("slo", "Objective in percent", { min: 1, max: 99.9999, step: "any" }),
      "% of requests succeed in under",
      field("below", "Latency limit in ms", { min: 0.001, max: 999_999_999, step: "any" }),
      "ms",
    ),
    summary && errorBudget(summary, isChosen ? "chosen" : "example"),
  );
}

/** @param {string} href @param {Child} name */
function crumb(href, name) {
  return [h("a.back", { href }, name), " "];
}

/** @param {State} state */
function breadcrumbs({ app, route }) {
  return [crumb(subjectLink(), "Apps"), route ? [crumb(subjectLink(app), nameText(app)), nameText(route)] : nameText(app)];
}

/** @param {State} state */
function downloadName({ app, route, label }) {
  return `${app} ${route} ${label}`.trim();
}

/** @param {State} state */
function showsRoutes(state) {
  return !state.route && canGroupBy(state, "route");
}

/** @param {State} state @param {Partial<DetailData>} data @param {ChartOptions} options */
function timeCharts(state, { series, curves }, options) {
  if (curves?.split) return splitCharts(curves.split, options, scaleToggle(state), value => link({ label: `${state.split}:${value}` }));
  return [
    redCharts(state.split && !curves ? undefined : series?.timeline, options, { duration: scaleToggle(state) }),
    curves && h("p.lines", {}, "The charts are not split, because no data is available for this label."),
  ];
}

/** @type {View<DetailData>} */
export const detailView = {
  sources: state => ({
    attention: attentionSource(state),
    totals: summarySource(state, objectiveOf(state)),
    series: seriesSource(state),
    ...(showsRoutes(state) ? { routes: rankingSource(state) } : {}),
    ...(state.split ? { curves: splitSource(state) } : {}),
    labels: labelsSource(state),
    versions: versionsSource(state),
  }),

  heading: (state, { totals, series, labels }) => [
    pageHeading(
      breadcrumbs(state),
      coverage(state, totals?.summary, series),
      timeControls(state),
      csvButton("Download CSV", downloadName(state), series && (() => fetchCsv("v1/series", series.params))),
    ),
    filterBar(state, labels),
    mixedEnvironmentsNotice(state, labels),
  ],

  content(state, { attention, totals, series, routes, curves, labels, versions }) {
    const finding = attention?.apps.find(({ route }) => !state.route || route === null || route === state.route);
    const problem = attentionSection(attention && finding && findingList([finding], attention.at, subjectLink));
    if (totals?.latest) return [problem, emptyRange(state, totals.latest)];
    const summary = totals?.summary;
    const timeline = series?.timeline;
    const options = { ...chartOptions(state, timeline), since: finding && Date.parse(finding.since), deploys: versions?.deploys };
    const rate = series && { perSecond: averageRate(series), activeMs: series.activeMs };
    const routesCsv = routes && csvButton("Download routes as CSV", `${downloadName(state)} routes`, () => rankingCsv(routes));
    return [
      problem,
      summary ? statisticTiles(summary, rate, COMPARISONS[comparisonOf(state)]) : h("dl.tiles.pending"),
      timeCharts(state, { series, curves }, options),
      h("div.stack", {}, versionsCard(state, versions)),
      h(
        "div.charts.distribution",
        {},
        card(
          "Latency heatmap",
          [h("span.legend", {}, "fewer", h("i.ramp"), "more")],
          timeline ? heatmap(timeline, options) : placeholder(),
        ),
        card(
          "Latency histogram",
          [percentileLegend(), summary && h("span.unit.wider", {}, `max ${durationText(summary.max_ms)}`)],
          summary ? histogram(summary) : placeholder(),
        ),
      ),
      showsRoutes(state) && rankingCard(state, routes, new Map(finding?.route ? [[finding.route, finding]] : []), routesCsv),
      h("div.stack", {}, labelCards(state, labels)),
      h("div.halves", {}, card("Status codes", null, summary && statusCodes(summary)), sloCard(state, summary)),
    ];
  },
};
