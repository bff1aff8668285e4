// The view of all apps: what needs attention, their combined charts, and a row for each.

import { attentionCard } from "../components/attention.js";
import { redCharts } from "../components/charts.js";
import { h } from "../components/dom.js";
import { compact, throughput, visibleName } from "../components/format.js";
import { errorRateText } from "../components/statistics.js";
import { averageRate } from "../components/timeline.js";
import { amount, pageHeading } from "../components/widgets.js";
import { chartOptions, coverage, scaleToggle, timeControls } from "../controls.js";
import { csvButton } from "../download.js";
import { environmentsSource } from "../label-sources.js";
import { environmentBar } from "../labels.js";
import { attentionSource, rankingSource, seriesSource } from "../sources.js";
import { link, subjectLink } from "../state.js";
import { rankingCard, rankingCsv } from "../table.js";
import { emptyRange } from "./empty.js";

const FINDING_ROWS = 5;

/** @type {View<{attention: AttentionResponse, ranking: RankingResult, series: SeriesResult, environments: string[]}>} */
export const overviewView = {
  sources: state => ({
    attention: attentionSource(state),
    ranking: rankingSource(state),
    series: seriesSource(state),
    environments: environmentsSource(state),
  }),

  heading: (state, { ranking, series, environments }) => [
    pageHeading(
      [state.search ? `Apps matching “${visibleName(state.search)}”` : "All apps", state.env && ` in ${visibleName(state.env)}`],
      coverage(state, ranking?.top, series),
      timeControls(state),
      csvButton("Download CSV", "apps", ranking?.top.total && (() => rankingCsv(ranking))),
    ),
    environmentBar(state, environments),
  ],

  content(state, { attention, ranking, series }) {
    const rows = state.flagged ? Infinity : FINDING_ROWS;
    const problems = attentionCard(attention, { href: subjectLink, rows, moreHref: link({ flagged: "all" }), isLive: !state.from });
    if (ranking?.latest) return [Boolean(attention?.apps.length) && problems, emptyRange(state, ranking.latest)];
    const total = ranking?.top.total;
    const asides = {
      rate: [
        total && h("span.unit", {}, `${compact(total.count)} total`),
        series && h("strong", {}, amount(throughput(averageRate(series)))),
      ],
      errors: total?.error_count != null && [
        h("span.unit", {}, `${compact(total.error_count)} failed`),
        h("strong", {}, errorRateText(total)),
      ],
      duration: scaleToggle(state),
    };
    return [
      problems,
      redCharts(series?.timeline, chartOptions(state, series?.timeline), asides),
      rankingCard(state, ranking, new Map(attention?.apps.map(finding => [finding.app_id, finding]))),
    ];
  },
};
