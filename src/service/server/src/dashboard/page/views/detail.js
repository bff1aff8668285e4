// The view of one app, or of one of its routes. It first says whether the app is healthy and what has changed. The rest is in tabs.

import { muteMenu, muteNotices } from "../actions.js";
import { optionalSource } from "../api.js";
import { callCards, callSources, routeCallsCard } from "../calls.js";
import { attentionSection, findingList, findingsBy, measurement, noProblemNote, uncheckedNote } from "../components/attention.js";
import { findingsOf } from "../components/attention.js";
import { percentileLegend, redCharts } from "../components/charts.js";
import { heatmap, histogram } from "../components/distribution.js";
import { h } from "../components/dom.js";
import { MINUTE, durationText, spanOf } from "../components/format.js";
import { statusCards } from "../components/outcomes.js";
import { splitCharts } from "../components/split.js";
import { bucketsRemark, hasTimes, incompleteNote, statisticTiles, untimedNote } from "../components/statistics.js";
import { averageRate } from "../components/timeline.js";
import { card, message, nameText, pageHeading, placeholder } from "../components/widgets.js";
import { chartOptions, coverage, crumb, scaleToggle, scopeHeading, timeControls } from "../controls.js";
import { csvButton, fetchCsv } from "../download.js";
import { exemplarCards, exemplarsSource } from "../exemplars.js";
import { outlookOf } from "../health.js";
import { hoursCard, hoursSource } from "../hours.js";
import { findingsInView, incidentBands, incidentsSource, pastIncidentsCard } from "../incidents.js";
import { labelsSource, splitSource, versionsSource } from "../label-sources.js";
import { filterBar, mixedEnvironmentsNotice } from "../labels.js";
import { apartText, lacksNotices } from "../lacks.js";
import { linkBar } from "../links.js";
import { objectiveCards, objectiveOf, objectivesInView } from "../objectives.js";
import { lastMinutes } from "../present.js";
import { attentionSource, rankingSource, seriesSource, summarySource, usualSource } from "../sources.js";
import { absoluteRange, canGroupBy, comparisonOf, filtersOf, link, subjectLink, withFilter } from "../state.js";
import { COMPARISONS, labelCard, rankingCard, rankingCsv } from "../table.js";
import { omittedDeploysNote, versionsCard } from "../versions.js";
import { emptyRange, histogramNotices } from "./empty.js";

/** @param {State} state */
function breadcrumbs({ app, route }) {
  return [crumb(subjectLink(), "Apps"), route ? [crumb(subjectLink(app), nameText(app)), nameText(route)] : nameText(app)];
}

/** @param {State} state */
function downloadName({ app, route, label }) {
  return `${app} ${route} ${label}`.trim();
}

/** @param {State} state @returns {Child} */
function selectionName(state) {
  return [state.route ? nameText(state.route) : "All routes", [...filtersOf(state)].map(pair => [" · ", nameText(pair.join(" "))])];
}

/** Says what the numbers of a problem cover, and links to tiles that cover the same. @param {State} state @param {Finding} finding */
function measurementFooter(state, finding) {
  const text = measurement(finding);
  const range = absoluteRange(lastMinutes(state, [finding]));
  const label = finding.contrast && finding.cause ? `${finding.cause.label}:${finding.cause.value}` : "";
  const href = subjectLink(state.app, (!label && finding.of_route && finding.route) || "", { label, ...range });
  const isChartable = !finding.target && finding.problem !== "silent";
  return text && h("footer", {}, h("span", {}, text), isChartable && h("a", { href }, "Show these requests"));
}

/** @param {State} state */
function showsRoutes(state) {
  return !state.route && canGroupBy(state, "route");
}

/** @param {State} state @param {Partial<DetailData>} data @param {ChartOptions} options */
function timeCharts(state, { series, curves }, options) {
  const href = (/** @type {string} */ value) => link({ label: withFilter(state, state.split, value) });
  const note = apartText(curves) ?? (curves && !curves.split && "The charts are not split, because no data is available for this label.");
  return [
    curves?.split
      ? splitCharts(curves.split, options, scaleToggle(state), href)
      : redCharts(state.split && !curves ? undefined : series?.timeline, options, { duration: scaleToggle(state) }),
    note && h("p.lines", {}, note),
  ];
}

/** @param {SummaryResponse | undefined} summary @param {Timeline | undefined} timeline @param {ChartOptions} options */
function distributionCards(summary, timeline, options) {
  const largest = summary && hasTimes(summary) && !summary.max_unknown && h("span.unit.wider", {}, `max ${durationText(summary.max_ms)}`);
  return h(
    "div.charts.distribution",
    {},
    card("Heatmap", h("span.legend", {}, "fewer", h("i.ramp"), "more"), timeline ? heatmap(timeline, options) : placeholder()),
    card("Histogram", [percentileLegend(), largest], summary ? histogram(summary) : placeholder()),
    summary?.from_buckets && h("p.lines", {}, h("span.legend", {}, "The shape within each of the sender’s buckets is an estimate.")),
  );
}

/** A missed objective shows while the tab is closed. @param {State} state @param {Partial<DetailData>} data @returns {DetailTab} */
function objectivesTab(state, { objectives, totals, labels }) {
  const missed = objectivesInView(state, objectives).filter(({ budget }) => budget?.state === "missed").length;
  return {
    name: "objectives",
    label: ["Objectives", missed > 0 && [" ", h("span.chip.bad", {}, `${missed} missed`)]],
    cards: [h("div.halves", {}, objectiveCards(state, objectives, totals?.summary, labels))],
  };
}

/** Links from before the tabs name none, so they open the tab that their other parameters are about. @param {State} state */
function tabOf({ tab, slo, below, label, split }) {
  if (tab) return tab;
  if (slo || below) return "objectives";
  return label || split ? "labels" : "";
}

/**
 * Omits the tabs that have no cards. Nobody clicks on a wall display, so it shows all cards.
 * @param {State} state @param {DetailTab[]} all
 */
function tabbedCards(state, all) {
  const tabs = all.filter(({ cards }) => cards.some(Boolean));
  if (state.wall) return h("div.stack", {}, tabs.map(({ cards }) => cards));
  const open = tabs.find(({ name }) => name === tabOf(state)) ?? tabs[0];
  const links = tabs.map(({ name, label }) => h("a", { href: link({ tab: name }), "aria-current": name === open.name && "true" }, label));
  return [h("div.tabs", { role: "group", "aria-label": "More details" }, links), h("div.stack.tabbed", {}, open.cards)];
}

/** @type {View<DetailData>} */
export const detailView = {
  sources: state => ({
    attention: attentionSource(state),
    totals: summarySource(state, objectiveOf(state)),
    series: seriesSource(state),
    ...(showsRoutes(state) ? { routes: rankingSource(state) } : {}),
    ...(state.split ? { curves: splitSource(state) } : { usual: usualSource(state) }),
    hours: hoursSource(state),
    labels: labelsSource(state),
    versions: versionsSource(state),
    incidents: incidentsSource(state),
    // Each budget reads 30 days.
    objectives: optionalSource("v1/objectives", { app_id: state.app }, { keepMs: MINUTE }),
    links: optionalSource("v1/links"),
    mutes: optionalSource("v1/mutes"),
    metricsOnly: optionalSource("v1/otlp/metrics-only"),
    failed: exemplarsSource(state, "failed"),
    slowest: exemplarsSource(state, "slowest"),
    ...callSources(state),
  }),

  heading: (state, { totals, series, routes, labels, links, mutes, metricsOnly }) => [
    pageHeading(
      breadcrumbs(state),
      coverage(state, totals?.summary, series),
      !state.wall && !state.route && !state.label && muteMenu([state.app]),
      timeControls(state),
      csvButton("Download CSV", downloadName(state), series && (() => fetchCsv("v1/series", series.params))),
    ),
    filterBar(state, labels),
    muteNotices(mutes, [state.app]),
    lacksNotices(totals?.top),
    mixedEnvironmentsNotice(state, labels),
    !state.wall && histogramNotices(metricsOnly, app => app === state.app),
    !state.wall && routes?.top.notices?.map(notice => h("p.notice.plain", {}, h("span", {}, notice))),
    linkBar(state, links),
  ],

  content(state, { attention, totals, series, routes, hours, curves, usual, labels, versions, incidents, objectives, ...others }) {
    const findings = findingsInView(state, findingsOf(attention));
    const rows = findings.map(finding => [findingList([finding], attention?.at ?? "", subjectLink), measurementFooter(state, finding)]);
    const list = rows.length > 0 && rows;
    const outlook = outlookOf(attention);
    const byHour = hoursCard(state, hours, downloadName(state));
    if (totals?.latest) {
      const problem = attentionSection(uncheckedNote(attention, outlook), list);
      const hasDay = Boolean(state.date || hours?.points?.length);
      const goals = objectivesInView(state, objectives).length > 0 && objectivesTab(state, { objectives, labels }).cards;
      const past = pastIncidentsCard(state, incidents);
      const empty = apartText(totals.top) ? message("search", "No results for these labels") : emptyRange(state, totals.latest);
      return [problem, empty, goals, hasDay && byHour, past, callCards(state, others)];
    }
    const summary = totals?.summary;
    const timeline = series?.timeline;
    const bands = incidentBands(state, attention, incidents);
    const options = { ...chartOptions(state, timeline), bands, usual, deploys: versions?.deploys };
    const rate = series && { perSecond: averageRate(series), activeMs: series.activeMs };
    const routesCsv = routes && csvButton("Download routes as CSV", `${downloadName(state)} routes`, () => rankingCsv(routes));
    const [failures, slowest] = exemplarCards(state, others);
    const closed = findingsInView(state, attention?.closed);
    const verdict = list || noProblemNote(attention, state.route ? "route" : "app", closed, outlook);
    const untimed = untimedNote(summary);
    return [
      attentionSection(uncheckedNote(attention, outlook), verdict),
      scopeHeading(state, selectionName(state), summary && spanOf(summary)),
      summary ? statisticTiles(summary, rate, COMPARISONS[comparisonOf(state)]) : h("dl.tiles.pending.two-rows"),
      h("div.stack", {}, bucketsRemark(summary), untimed && h("p.remark", {}, untimed), incompleteNote(summary)),
      timeCharts(state, { series, curves }, options),
      h("div.stack", {}, omittedDeploysNote(versions?.deploysFrom), routeCallsCard(state, others.routeCalls)),
      showsRoutes(state) && rankingCard(state, routes, series, findingsBy("route", findings), routesCsv),
      h("div.stack", {}, versionsCard(state, versions)),
      h("div.halves.roomy", {}, byHour, failures),
      pastIncidentsCard(state, incidents),
      tabbedCards(state, [
        { name: "distribution", label: "Distribution", cards: [distributionCards(summary, timeline, options)] },
        { name: "slowest", label: "Slowest requests", cards: [slowest] },
        { name: "statuses", label: "Statuses", cards: [statusCards(summary, timeline, options)] },
        { name: "calls", label: "Calls", cards: callCards(state, others) },
        { name: "labels", label: "Labels", cards: labels?.tables.map(table => labelCard(state, table, series)) ?? [] },
        objectivesTab(state, { objectives, totals, labels }),
      ]),
    ];
  },
};
