// The panel that compares two versions of an app, route by route.

import { h } from "./components/dom.js";
import { countText, counted, moment, shortName, visibleName, whole } from "./components/format.js";
import { BUCKETS_NOTE, averageAmount, errorRateText, isDifference, latencyAmount, verdictTitle } from "./components/statistics.js";
import { hasOtherStatuses, rejectsMore } from "./components/statuses.js";
import { card, dropdown, head, nameText, table } from "./components/widgets.js";
import { nameChoices } from "./labels.js";
import { go, subjectLink } from "./state.js";
import { moreRowsLink } from "./table.js";

const VERSION_ROWS = 10;

/** @param {Statistics} statistics @param {number} q */
function quantileAmount(statistics, q) {
  const found = statistics.quantiles.find(quantile => quantile.q === q);
  return found ? latencyAmount(statistics, found.value_ms) : "–";
}

/** @type {{label: string, text: (statistics: Statistics) => Child, test?: VersionTest}[]} */
const VERSION_COLUMNS = [
  { label: "Requests", text: countText },
  { label: "Errors", text: errorRateText, test: "errors" },
  { label: "Average", text: averageAmount, test: "average" },
  { label: "Median", text: statistics => latencyAmount(statistics, statistics.median_ms), test: "median" },
  { label: "p95", text: statistics => quantileAmount(statistics, 0.95), test: "p95" },
  { label: "p99", text: statistics => quantileAmount(statistics, 0.99), test: "p99" },
];

/** @param {VersionRow} row @param {Verdict} verdict */
function hasVerdict(row, verdict) {
  return row.verdicts?.overall === verdict;
}

/** @param {VersionRow} row @param {string} app */
function versionRow({ route, current, baseline, verdicts }, app) {
  const name = route === undefined ? "All requests" : h("a", { href: subjectLink(app, route), title: visibleName(route) }, nameText(route));
  const cells = VERSION_COLUMNS.map(({ text, test }) => {
    const verdict = test && verdicts?.[test];
    // Requests that fail or are rejected quickly make a version faster, which is not good news.
    const isMisleading = test === "errors" ? rejectsMore(current, baseline) : hasOtherStatuses(current, baseline);
    const betterTone = verdicts?.errors === "worse" || isMisleading ? "plain" : "good";
    return h(
      "td.number",
      { title: verdict ? verdictTitle(verdict, verdicts?.undecided_reason) : undefined },
      isDifference(verdict) && [h(`span.change.${verdict === "worse" ? "bad" : betterTone}`, {}, verdict), " "],
      h("span.unit", {}, baseline ? text(baseline) : "–", " → "),
      h("span", {}, current ? text(current) : "–"),
    );
  });
  return h("tr", {}, h("th.name", { scope: "row" }, h("div", {}, name)), cells);
}

/**
 * Puts the node's verdict on these rows into words.
 * @param {Verdict | null | undefined} verdict @param {string | undefined} reason
 * @param {VersionRow[]} rows @param {VersionPair} pair
 */
function verdictText(verdict, reason, rows, pair) {
  const version = shortName(pair.version);
  const baseline = shortName(pair.baseline);
  if (!rows.some(row => row.current)) return `${version} has no requests here in this time range.`;
  if (!verdict) return `${baseline} has no requests here in this time range.`;
  // The first row covers all others.
  if (verdict !== "worse" && rejectsMore(rows[0].current, rows[0].baseline)) return `${version} has a higher 4xx rate than ${baseline}.`;
  if (verdict === "same") return `${version} performs the same as ${baseline}.`;
  if (verdict === "undecided_chance") return `Undecided: chance can explain the differences between ${version} and ${baseline}.`;
  if (!isDifference(verdict)) return `${verdictTitle(verdict, reason)} to rule out a difference between ${version} and ${baseline}.`;
  const routes = rows.filter(row => row.route !== undefined && hasVerdict(row, verdict));
  return `${version} is ${verdict} than ${baseline}${routes.length ? ` on ${counted(routes.length, "route")}` : ""}.`;
}

/** @param {Deploy} deploy */
function deployText({ first_seen: firstSeen, took_over: tookOver, rollback }) {
  const how = rollback ? "Returned in a rollback" : "First seen";
  return ` ${how} ${moment(Date.parse(firstSeen))}${tookOver ? `; took over ${moment(Date.parse(tookOver))}` : ""}.`;
}

/** Says that the charts lack earlier deploys. @param {number | undefined} from absent if the charts have all deploys */
export function omittedDeploysNote(from) {
  return from !== undefined && h("p.lines", {}, `Deploys are shown from ${moment(from)}. To see earlier deploys, select an earlier range.`);
}

/** @param {State} state @param {VersionsResult | undefined} versions */
export function versionsCard(state, versions) {
  if (!versions?.pair) return undefined;
  const { pair, comparison, deploys } = versions;
  const choices = nameChoices([...versions.choices, pair.version, pair.baseline]);
  const others = choices.filter(([value]) => value !== pair.version);
  const selectors = [
    dropdown("Baseline version", others, pair.baseline, baseline => go({ ...pair, baseline })),
    h("span.unit", { "aria-hidden": "true" }, "→"),
    dropdown("New version", choices, pair.version, version => go({ version })),
  ];
  if (!comparison) return card("Compare versions", selectors, h("p.remark", {}, "The comparison is unavailable at the moment."));
  const routes = comparison.routes.toSorted((one, other) => Number(hasVerdict(other, "worse")) - Number(hasVerdict(one, "worse")));
  const rows = state.route ? routes.filter(row => row.route === state.route) : [comparison.total, ...routes];
  const verdict = state.route ? rows[0]?.verdicts?.overall : comparison.verdict;
  const reason = state.route ? rows[0]?.verdicts?.undecided_reason : comparison.undecided_reason;
  const limit = Number(state.rows) || VERSION_ROWS;
  const isCut = rows.length > limit + 1;
  const deploy = deploys.findLast(({ version }) => version === pair.version);
  const heads = [head("Route", "name"), VERSION_COLUMNS.map(({ label }) => head(label))];
  const body = rows.slice(0, limit + 1).map(row => versionRow(row, state.app));
  const basis = `${comparison.side_by_side ? "in the same minutes and " : ""}for the same mix of routes`;
  const showing = isCut && `Showing ${whole(limit)} of ${counted(routes.length, "route")}. `;
  const estimates = rows.some(row => row.current?.from_buckets || row.baseline?.from_buckets) && ` ${BUCKETS_NOTE}`;
  return card(
    "Compare versions",
    selectors,
    h("p.remark", {}, h("b", {}, verdictText(verdict, reason, rows, pair)), deploy && deployText(deploy)),
    h("div.versions", {}, table("Version comparison", heads, body)),
    h("footer", {}, h("span", {}, showing, `Marked differences are beyond chance, ${basis}.`, estimates), isCut && moreRowsLink(limit)),
  );
}
