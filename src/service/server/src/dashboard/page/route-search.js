// Finds the routes of all apps whose names contain the search text.

import { get, ifAvailable, session } from "./api.js";
import { h } from "./components/dom.js";
import { MINUTE, iso } from "./components/format.js";
import { card, nameText } from "./components/widgets.js";
import { rangeParams } from "./sources.js";
import { prefixOf, selectedSpan, subjectLink } from "./state.js";

const ROUTE_MATCHES_MAX = 20;

/** @param {string} text */
function regexLiteral(text) {
  return text.replace(/[\\.+*?()|[\]{}^$]/g, "\\$&");
}

/** @param {State} state @returns {Source<RouteMatch[]>} */
export function routeMatchesSource(state) {
  const apps = JSON.stringify(`${regexLiteral(prefixOf(state))}.*`);
  const routes = JSON.stringify(`(?i).*${regexLiteral(state.search)}.*`);
  // This metric has one series for each app and route.
  const selector = `hourmark_route_request_duration_seconds{app_id=~${apps},route=~${routes}}`;
  return {
    key: ["routes", selector, rangeParams(state, MINUTE)],
    isOptional: true,
    // The query may read all routes, and its result rarely changes.
    keepMs: 5 * MINUTE,
    async load(signal) {
      const { from, to } = selectedSpan(state);
      const params = { "match[]": selector, start: iso(from), end: iso(to - 1), limit: ROUTE_MATCHES_MAX + 1 };
      const response = await ifAvailable(get("api/v1/series", { ...params, consistency: session.outage ? "local" : "" }, signal));
      return response?.data ?? [];
    },
  };
}

/** @param {RouteMatch[]} matches */
export function routeMatchesCard(matches = []) {
  if (!matches.length) return undefined;
  const anchors = matches
    .slice(0, ROUTE_MATCHES_MAX)
    .map(({ app_id: app, route }) => h("a.route", { href: subjectLink(app, route) }, h("b", {}, nameText(app)), " ", nameText(route)));
  return card(
    "Matching routes",
    null,
    h("p.remark.chips.matches", {}, anchors),
    matches.length > anchors.length && h("footer", {}, "More routes match. Type more of the name."),
  );
}
