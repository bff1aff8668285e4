// Connects the tables of apps, routes and labels to the state: sorting, comparison, more rows and the download.

import { h } from "./components/dom.js";
import { counted, visibleName, whole } from "./components/format.js";
import { rankingTable, rowName } from "./components/ranking.js";
import { BUCKETS_NOTE, incompleteNote, involvesBuckets } from "./components/statistics.js";
import { averageRate } from "./components/timeline.js";
import { card, dropdown, placeholder, withCode } from "./components/widgets.js";
import { csvButton, fetchCsv } from "./download.js";
import { apartText } from "./lacks.js";
import { rowsOf } from "./sources.js";
import { ROWS_MAX, comparisonOf, filtersOf, go, link, sortingOf, subjectLink, withFilter } from "./state.js";

/** @type {Record<string, string>} */
export const COMPARISONS = { previous: "previous period", day: "day before", week: "week before" };
export const ROUTES_ADVICE = "To see routes, send events with `method` and `route` fields.";
/** The limit of `/v1/top`. More rows need an export, which is unordered. */
export const TOP_ROWS_MAX = 1000;

/** @param {RankingResult} ranking */
export function rankingCsv({ top, params }) {
  if ((top.group_count ?? top.app_count) <= TOP_ROWS_MAX) return fetchCsv("v1/top", { ...params, limit: TOP_ROWS_MAX });
  const { app_id, prefix, contains, route, label, group_by, q } = params;
  return fetchCsv("v1/export", { app_id, prefix, contains, route, label, group_by, q, from: top.from, to: top.to, format: "csv" });
}

/** @param {State} state */
export function tableOptions(state) {
  const counts = [...new Set(["", "30", "100", "1000", state.min])];
  const comparisons = Object.entries(COMPARISONS).filter(
    ([compare]) => comparisonOf({ ...state, compare: compare === "previous" ? "" : compare }) === compare,
  );
  return [
    dropdown(
      "Compare with",
      comparisons.map(([value, words]) => [value, `vs. ${words}`]),
      comparisonOf(state),
      value => go({ compare: value === "previous" ? "" : value }),
    ),
    h(
      "span.wide",
      {},
      dropdown(
        "Minimum number of requests",
        counts.map(count => [count, count ? `≥ ${count} requests` : "Any count"]),
        state.min,
        min => go({ min }),
      ),
    ),
  ];
}

/**
 * The table of apps, or of the selected app's routes, with its controls.
 * @param {State} state
 * @param {RankingResult | undefined} ranking
 * @param {SeriesResult | undefined} series of all rows together
 * @param {Map<string, Finding>} findings by row name
 * @param {Child} [action]
 */
export function rankingCard(state, ranking, series, findings, action) {
  const subject = state.app ? "Route" : "App";
  if (!ranking) return card(`${subject}s`, null, placeholder());
  const { top } = ranking;
  const count = top.route_count ?? top.app_count;
  if (state.app && !count && !state.min) return card("Routes", null, h("p.remark", {}, withCode(ROUTES_ADVICE)));
  const rowHref = (/** @type {string} */ name) => (state.app ? subjectLink(state.app, name) : subjectLink(name));
  return card(
    counted(count, subject.toLowerCase()),
    [tableOptions(state), action],
    // An app's page has the note beneath its tiles.
    !state.app && incompleteNote(top),
    sortedTable(state, ranking, { subject, findings, rowHref, rates: sharedRates(top, series) }),
    tableFooter(rowsOf(top), count, [
      top.count_without_route && `${counted(top.count_without_route, "request")} had no route.`,
      top.overflowed && `The app has too many routes${state.label ? " or versions" : ""}, so some count as “(other)”.`,
    ]),
  );
}

/**
 * The table of a label's values. It has rates only if it covers the same requests as the series.
 * @param {State} state @param {LabelsResult["tables"][number]} table @param {SeriesResult | undefined} series
 */
export function labelCard(state, { name, ranking }, series) {
  const subject = visibleName(name);
  const title = `By ${subject}`;
  if (!ranking) return card(title, null, h("p.remark", {}, "This table is unavailable at the moment."));
  const { top } = ranking;
  const rowHref = (/** @type {string} */ value) => link({ label: withFilter(state, name, value) });
  const selected = filtersOf(state).get(name);
  const rates = selected || apartText(top) ? undefined : sharedRates(top, series);
  return card(
    title,
    csvButton(`Download the ${subject} table as CSV`, `${state.app} ${state.route} ${name}`, () => rankingCsv(ranking)),
    sortedTable(state, ranking, { subject, title, selected, findings: new Map(), rowHref, rates }),
    tableFooter(rowsOf(top), top.group_count ?? 0, [
      top.count_without_label && `${counted(top.count_without_label, "request")} had no ${subject}.`,
      top.overflowed && "Values beyond the limits count as “(other)”.",
      selected && `This table ignores the filter by ${subject}.`,
      apartText(top),
    ]),
  );
}

/**
 * Divides the rate of all rows together among the rows. With a divisor of its own, a row could have a higher rate than the total.
 * @param {TopResponse} top @param {SeriesResult | undefined} series absent while it is loading @returns {Map<string, number>}
 */
function sharedRates(top, series) {
  if (!series || !top.total) return new Map();
  const perRequest = averageRate(series) / top.total.count;
  return new Map(rowsOf(top).map(row => [rowName(row), row.count * perRequest]));
}

/**
 * @param {State} state
 * @param {{top: TopResponse, ownRates?: Map<string, ActiveRate>}} ranking
 * @param {Omit<Parameters<typeof rankingTable>[1], "ownRates" | "sorting" | "sortHref">} options
 */
export function sortedTable(state, { top, ownRates }, options) {
  const sorting = sortingOf(state);
  const reversed = sorting.order === "asc" ? "desc" : "asc";
  const sortHref = (/** @type {string} */ by) => link({ by, order: by === sorting.by ? reversed : "" });
  return rankingTable(rowsOf(top), { ...options, ownRates, sorting, sortHref });
}

/** @param {TopRow[]} rows that are shown @param {number} count of all rows @param {(string | 0 | false | undefined)[]} notes */
export function tableFooter(rows, count, notes) {
  const shown = rows.length;
  const showing = `Showing ${whole(shown)} of ${whole(count)}.${shown < ROWS_MAX ? "" : " Search or sort to find others."}`;
  const remarks = [shown < count && showing, ...notes, rows.some(involvesBuckets) && BUCKETS_NOTE].filter(Boolean);
  return remarks.length > 0 && h("footer", {}, h("span", {}, remarks.join(" ")), shown < count && moreRowsLink(shown));
}

/** @param {number} shown */
export function moreRowsLink(shown) {
  return shown < ROWS_MAX && h("a", { href: link({ rows: String(shown < 100 ? 100 : ROWS_MAX) }) }, "Show more");
}
