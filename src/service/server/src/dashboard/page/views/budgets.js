// The view of all objectives, with what remains of their error budgets in the time range.

import { get, unless } from "../api.js";
import { h } from "../components/dom.js";
import { HOUR, MINUTE, compact, counted, durationText, growth, percent, spanOf, timeZone, whole } from "../components/format.js";
import { BUDGET_ESTIMATE_NOTE, BUDGET_VERDICTS, budgetMark, serviceHoursText, stagingText, undecidedText } from "../components/outcomes.js";
import { card, gapsRemark, head, message, meter, nameText, pageHeading, placeholder, table } from "../components/widgets.js";
import { coverage, timeControls } from "../controls.js";
import { monthDropdown, selectedMonth } from "../months.js";
import { rangeParams } from "../sources.js";
import { currentState, rangeName, selectedSpan, subjectLink } from "../state.js";

/** @param {State} state @returns {Source<BudgetList>} */
function budgetsSource(state) {
  const month = selectedMonth(state);
  return {
    key: ["budgets", rangeParams(state, MINUTE)],
    // The query reads the whole range of every app that has an objective.
    keepMs: MINUTE,
    async load(signal) {
      const read = (/** @type {Params} */ range) => get("v1/objectives", range, signal);
      // Widening a month to whole hours would count an hour in two months where the zone's offset has half an hour.
      if (month) return read({ month, tz: timeZone() });
      /** @type {BudgetList | undefined} */
      const list = await unless(400, read(rangeParams(state, MINUTE)));
      // Where minutes are missing, the API drops the hour in which the range starts, and rejects a range without a whole hour.
      return !list || (state.from && spanOf(list).from > selectedSpan(state).from) ? read(rangeParams(state, HOUR)) : list;
    },
  };
}

/** Returns a row for each app of each objective, with the worst first. @param {BudgetList} list @returns {BudgetRow[]} */
function budgetRows({ objectives }) {
  // The objective of a prefix keeps a row even if each matching app is idle, or has an objective that overrides it.
  const idle = { count: 0, bad_count: 0, remaining: null };
  return objectives
    .flatMap(goal => (goal.budgets.length ? goal.budgets : [idle]).map(budget => ({ goal, budget })))
    .toSorted((one, other) => budgetRank(one.budget) - budgetRank(other.budget));
}

/** An undecided budget comes between the missed and the met ones. @param {Budget} budget @returns {number} */
function budgetRank({ remaining, state }) {
  return remaining ?? (state ? -Number.MIN_VALUE : Number.MAX_VALUE);
}

/** @param {BudgetRow} row @returns {Child} */
function budgetSubject({ goal, budget }) {
  const app = budget.app_id;
  const { prefix, route, environment } = goal;
  const label = environment ? `environment:${environment}` : "";
  const href = subjectLink(app, route ?? "", { label, tab: "objectives", range: currentState().from ? "" : rangeName(currentState()) });
  const scope = [route ? nameText(route) : "All routes", environment && [" in ", nameText(environment)], serviceHoursText(goal)];
  const staging = stagingText(budget, goal);
  return [app ? h("a", { href }, nameText(app)) : nameText(`${prefix}*`), " ", h("small", {}, scope, staging && `, ${staging}`)];
}

/** @param {Budget} budget @param {string} mark of an estimate @returns {Child} */
function remainingCell({ app_id: app, remaining, state, undecided_reason: reason }, mark) {
  if (!app) return h("span.unit", {}, "Applies to no requests");
  if (!state) return h("span.unit", {}, "No requests");
  const [tone, verdict] = BUDGET_VERDICTS[state];
  if (remaining === null) return [h(`span.chip.${tone}`, {}, verdict), " ", h("small.wraps", {}, undecidedText(reason))];
  if (state === "met") return [mark, percent(remaining), meter(remaining, "good")];
  const spent = 1 - remaining;
  return [h(`span.chip.${tone}`, {}, verdict), " ", h("small", {}, `${mark}${spent >= 2 ? growth(spent) : percent(spent)} spent`)];
}

/** @param {BudgetRow} row */
function budgetRow(row) {
  const { objective, below_ms: belowMs } = row.goal;
  const { count, bad_count: bad, bad_count_low: low = bad, bad_count_high: high = bad, remaining, state } = row.budget;
  const mark = budgetMark(row.budget, row.goal);
  return h(
    "tr",
    {},
    h("th.wraps", { scope: "row" }, budgetSubject(row)),
    h("td.number", {}, `${objective}% `, belowMs !== null && h("small", {}, `under ${durationText(belowMs)}`)),
    h("td.number.wide", {}, remaining === null ? "–" : mark + goodShare(count, bad, objective)),
    h("td.number.wide", {}, compact(count)),
    h("td.number.wide", {}, state === "within_bounds" && low < high ? `${compact(low)} to ${compact(high)}` : mark + compact(bad)),
    h("td.number", {}, remainingCell(row.budget, mark)),
  );
}

/**
 * Rounds down, with a digit more than the objective, so that a missed objective never looks met.
 * @param {number} count @param {number} bad @param {number} objective in percent
 */
function goodShare(count, bad, objective) {
  const scale = 10 ** Math.max(2, (String(objective).split(".")[1]?.length ?? 0) + 1);
  return `${Math.floor((100 * scale * (count - bad)) / count) / scale}%`;
}

/** @param {State} state @param {BudgetRow[]} rows @param {Gap[]} [gaps] */
function budgetsCard(state, rows, gaps) {
  const missed = rows.filter(({ budget }) => budget.state === "missed").length;
  const open = rows.filter(({ budget }) => budget.state === "within_bounds").length;
  const verdicts = [missed && `${whole(missed)} missed`, open && `${whole(open)} undecided`].filter(Boolean).join(", ");
  const numbers = ["Achieved", "Requests", "Bad requests"].map(label => head(label, "number.wide"));
  const heads = [head("App", ""), head("Objective"), numbers, head("Budget left")];
  const estimates = rows.some(({ budget, goal }) => budgetMark(budget, goal)) && ` ${BUDGET_ESTIMATE_NOTE}`;
  return card(
    `${counted(rows.length, "objective")}, ${verdicts || "none missed"}`,
    monthDropdown(state),
    h("div.budgets", {}, table("Objectives", heads, rows.map(budgetRow))),
    h("footer", {}, "A request is bad if it fails or is too slow. Each budget covers the requests of this time range.", estimates),
    gapsRemark(gaps),
  );
}

/** @param {Gap[]} [gaps] */
function noObjectives(gaps) {
  const advice = ["Save one on the page of an app, or run ", h("code", {}, "hourmark slo set"), "."];
  return message("check", gaps ? "No visible objectives" : "No objectives yet", h("p", {}, advice), gapsRemark(gaps));
}

/** @type {View<{list: BudgetList}>} */
export const budgetsView = {
  sources: state => ({ list: budgetsSource(state) }),

  heading: (state, { list }) => pageHeading("Objectives", coverage(state, list, undefined), timeControls(state)),

  content(state, { list }) {
    if (!list) return placeholder();
    return list.objectives.length ? budgetsCard(state, budgetRows(list), list.gaps) : noObjectives(list.gaps);
  },
};
