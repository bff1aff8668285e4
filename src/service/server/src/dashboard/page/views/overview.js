// The view of all apps: what needs attention, their combined charts, and a row for each.

import { muteNotices } from "../actions.js";
import { optionalSource } from "../api.js";
import { attentionCard, findingsBy, findingsOf } from "../components/attention.js";
import { redCharts } from "../components/charts.js";
import { h } from "../components/dom.js";
import { compact, countText, spanOf, throughput, visibleName } from "../components/format.js";
import { errorRateText, rateBadge } from "../components/statistics.js";
import { averageRate } from "../components/timeline.js";
import { amount, pageHeading } from "../components/widgets.js";
import { chartOptions, coverage, scaleToggle, scopeHeading, timeControls } from "../controls.js";
import { csvButton } from "../download.js";
import { outlookOf } from "../health.js";
import { incidentBands, incidentsSource, pastIncidentsCard } from "../incidents.js";
import { environmentsSource } from "../label-sources.js";
import { environmentBar } from "../labels.js";
import { lacksNotices } from "../lacks.js";
import { routeMatchesCard, routeMatchesSource } from "../route-search.js";
import { attentionSource, rankingSource, seriesSource, usualSource } from "../sources.js";
import { link, subjectLink } from "../state.js";
import { rankingCard, rankingCsv } from "../table.js";
import { emptyRange, withoutRequestsNotices } from "./empty.js";

const FINDING_ROWS = 5;

/** @type {View<OverviewData>} */
export const overviewView = {
  sources: state => ({
    attention: attentionSource(state),
    ranking: rankingSource(state),
    series: seriesSource(state),
    environments: environmentsSource(state),
    usual: usualSource(state),
    mutes: optionalSource("v1/mutes"),
    incidents: incidentsSource(state),
    metricsOnly: optionalSource("v1/otlp/metrics-only"),
    ...(state.search && !state.wall ? { matches: routeMatchesSource(state) } : {}),
  }),

  heading: (state, { ranking, series, environments, metricsOnly, mutes }) => [
    pageHeading(
      [state.search ? `Apps matching “${visibleName(state.search)}”` : "All apps", state.env && ` in ${visibleName(state.env)}`],
      coverage(state, ranking?.top, series),
      timeControls(state),
      csvButton("Download CSV", "apps", ranking?.top.total && (() => rankingCsv(ranking))),
    ),
    environmentBar(state, environments),
    muteNotices(mutes),
    lacksNotices(ranking?.top),
    !state.wall && withoutRequestsNotices(metricsOnly),
  ],

  content(state, { attention, ranking, series, usual, incidents, matches }) {
    const rows = state.flagged ? Infinity : FINDING_ROWS;
    const moreHref = link({ flagged: "all" });
    const problems = attentionCard(attention, { href: subjectLink, rows, moreHref }, outlookOf(attention));
    const routes = h("div.stack", {}, routeMatchesCard(matches));
    const past = pastIncidentsCard(state, incidents);
    if (ranking?.latest) return [routes, Boolean(attention?.apps.length) && problems, emptyRange(state, ranking.latest), past];
    const options = { ...chartOptions(state, series?.timeline), bands: incidentBands(state, attention, incidents), usual };
    const total = ranking?.top.total;
    const asides = {
      rate: [
        total && h("span.unit", {}, `${countText(total)} total`),
        rateBadge(ranking?.top.change),
        series && h("strong", {}, amount(throughput(averageRate(series)))),
      ],
      errors: total?.error_count != null && [
        h("span.unit", {}, `${compact(total.error_count)} failed`),
        h("strong", {}, errorRateText(total)),
      ],
      duration: scaleToggle(state),
    };
    return [
      routes,
      problems,
      scopeHeading(state, state.search || state.env ? "These apps together" : "All apps together", ranking && spanOf(ranking.top)),
      redCharts(series?.timeline, options, asides),
      past,
      rankingCard(state, ranking, series, findingsBy("app_id", findingsOf(attention))),
    ];
  },
};
