// The view that ranks the routes of all apps. A slow route with little traffic does not show in the row of its app.

import { h } from "../components/dom.js";
import { counted, visibleName } from "../components/format.js";
import { incompleteNote } from "../components/statistics.js";
import { card, message, pageHeading, placeholder, withCode } from "../components/widgets.js";
import { coverage, timeControls } from "../controls.js";
import { csvButton, fetchCsv } from "../download.js";
import { environmentsSource } from "../label-sources.js";
import { environmentBar } from "../labels.js";
import { lacksNotices } from "../lacks.js";
import { allRoutesSource, rowsOf } from "../sources.js";
import { link, sortingOf, subjectLink } from "../state.js";
import { ROUTES_ADVICE, TOP_ROWS_MAX, sortedTable, tableFooter, tableOptions } from "../table.js";
import { emptyRange } from "./empty.js";

const ROUTE_RANKINGS = { sum: "Total time", error_rate: "Errors", p95_change: "Got slower" };

/** The headings of the table sort too, but a phone hides some of them. @param {State} state */
function rankingChoices(state) {
  const sorting = sortingOf(state);
  const choices = Object.entries(ROUTE_RANKINGS).map(([by, label]) =>
    h("a", { href: link({ by, order: "" }), "aria-current": by === sorting.by && sorting.order === "desc" && "true" }, label),
  );
  return h("div.segments", { role: "group", "aria-label": "Rank by" }, choices);
}

/** @param {string} route @param {TopRow} row */
function routeHref(route, row) {
  return subjectLink(row.app_id, route);
}

/** @param {State} state @param {AllRoutesResult} ranking */
function allRoutesCard(state, ranking) {
  const { top } = ranking;
  const count = top.route_count ?? 0;
  const isByChange = sortingOf(state).by === "p95_change";
  if (!count && !state.min) return message("search", "No routes in this time range", h("p", {}, withCode(ROUTES_ADVICE)));
  return card(
    counted(count, "route"),
    [rankingChoices(state), tableOptions(state)],
    incompleteNote(top),
    sortedTable(state, ranking, { subject: "Route", findings: new Map(), rowHref: routeHref, appHref: subjectLink }),
    tableFooter(rowsOf(top), count, [
      isByChange && "A route without earlier requests is compared with its whole app.",
      isByChange && !state.min && "Routes with few requests rank lower, because their change may be chance.",
      top.count_without_route && `${counted(top.count_without_route, "request")} had no route.`,
      top.overflowed && "Some apps have too many routes, so some count as “(other)”.",
    ]),
  );
}

/** @type {View<RoutesData>} */
export const routesView = {
  sources: state => ({ ranking: allRoutesSource(state), environments: environmentsSource(state) }),

  heading: (state, { ranking, environments }) => [
    pageHeading(
      ["All routes", state.env && ` in ${visibleName(state.env)}`],
      coverage(state, ranking?.top, undefined),
      timeControls(state),
      csvButton("Download CSV", "routes", ranking?.top.total && (() => fetchCsv("v1/top", { ...ranking.params, limit: TOP_ROWS_MAX }))),
    ),
    environmentBar(state, environments),
    lacksNotices(ranking?.top),
  ],

  content(state, { ranking }) {
    if (!ranking) return placeholder();
    return ranking.latest ? emptyRange(state, ranking.latest) : allRoutesCard(state, ranking);
  },
};
