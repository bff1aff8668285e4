// Connects the table of apps or routes to the state: sorting, comparison, more rows and the download.

import { h } from "./components/dom.js";
import { counted, whole } from "./components/format.js";
import { rankingTable, rowName } from "./components/ranking.js";
import { card, dropdown, placeholder } from "./components/widgets.js";
import { fetchCsv } from "./download.js";
import { rowsOf } from "./sources.js";
import { ROWS_MAX, comparisonOf, go, link, sortingOf, subjectLink } from "./state.js";

/** @type {Record<string, string>} */
export const COMPARISONS = { previous: "previous period", day: "day before", week: "week before" };
/** The limit of `/v1/top`. More apps need an export, which is unordered. */
const TOP_ROWS_MAX = 1000;

/** @param {RankingResult} ranking */
export function rankingCsv({ top, params }) {
  if (top.app_count <= TOP_ROWS_MAX) return fetchCsv("v1/top", { ...params, limit: TOP_ROWS_MAX });
  return fetchCsv("v1/export", { from: top.from, to: top.to, contains: params.contains, q: params.q, format: "csv" });
}

/** @param {State} state */
function tableOptions(state) {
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
 * @param {Map<string, Finding>} findings by row name
 * @param {Child} [action]
 */
export function rankingCard(state, ranking, findings, action) {
  const subject = state.app ? "Route" : "App";
  if (!ranking) return card(`${subject}s`, null, placeholder());
  const { top, rates } = ranking;
  const count = top.route_count ?? top.app_count;
  if (state.app && !count && !state.min) {
    return card(
      "Routes",
      null,
      h("p.remark", {}, "To see routes, send events with ", h("code", {}, "method"), " and ", h("code", {}, "route"), " fields."),
    );
  }
  const sorting = sortingOf(state);
  const sign = sorting.order === "asc" ? 1 : -1;
  const rateOf = (/** @type {TopRow} */ row) => rates.get(rowName(row)) ?? 0;
  const rows = sorting.by === "rate" ? rowsOf(top).toSorted((one, other) => sign * (rateOf(one) - rateOf(other))) : rowsOf(top);
  const sortHref = (/** @type {string} */ by) => link({ by, order: by === sorting.by ? (sign > 0 ? "desc" : "asc") : "" });
  const rowHref = (/** @type {string} */ name) => (state.app ? subjectLink(state.app, name) : subjectLink(name));
  const remarks = [
    rows.length < count &&
      `Showing ${whole(rows.length)} of ${whole(count)}.${rows.length < ROWS_MAX ? "" : " Search or sort to find others."}`,
    top.count_without_route && `${counted(top.count_without_route, "request")} had no route.`,
    top.overflowed && "The app has too many routes, so some count as “(other)”.",
  ].filter(Boolean);
  const more =
    rows.length < Math.min(count, ROWS_MAX) && h("a", { href: link({ rows: String(rows.length < 100 ? 100 : ROWS_MAX) }) }, "Show more");
  return card(
    counted(count, subject.toLowerCase()),
    [tableOptions(state), action],
    rankingTable(rows, { subject, rates, findings, sorting, sortHref, rowHref }),
    remarks.length > 0 && h("footer", {}, h("span", {}, remarks.join(" ")), more),
  );
}
