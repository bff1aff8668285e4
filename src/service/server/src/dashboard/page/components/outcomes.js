// Shows how requests ended: their status codes, and the error budget of an SLO.

import { legendEntry, stepTitle, timeAxis } from "./charts.js";
import { h } from "./dom.js";
import { compact, growth, percent, visibleName, whole } from "./format.js";
import { chart } from "./plot.js";
import { rejectionRate, rejectsMore, statusClass, statusShare } from "./statuses.js";
import { totalCount } from "./timeline.js";
import { card, meter, placeholder } from "./widgets.js";

export const BUDGET_ESTIMATE_NOTE =
  "≈ marks estimates: some requests are too near the limit to tell, have no outcome, were lost, or may not count for the objective.";

/** The tone and the word for the server's verdict on an objective. @type {Record<BudgetState, [string, string]>} */
export const BUDGET_VERDICTS = { met: ["good", "Met"], missed: ["bad", "Missed"], within_bounds: ["warn", "Undecided"] };

/** Why an objective is undecided. @type {Record<string, string>} */
const UNDECIDED_REASONS = {
  bounds: "The estimate is not precise enough",
  unknown_outcomes: "Requests without an outcome may have failed",
  lost_requests: "Lost requests may have failed",
  lagging_source: "A source has not read all requests yet",
  mixed_environments: "Some requests may be in staging",
  cut_hours: "The service hours cut stored hours",
};

const STATUS_ROWS_MAX = 6;
/** From the bottom of the chart to its top. @type {Record<string, string>} */
const STATUS_COLORS = { "5xx": "errors", "4xx": "amber", other: "soft", "3xx": "median", "2xx": "faint" };
/** @type {Record<string, string>} */
const STATUS_TONES = { "5xx": "bad", "4xx": "warn", other: "plain" };

/** Returns the most frequent statuses in ascending order, and then the sum of the others. @param {Statistics | undefined} statistics */
function statusRows(statistics) {
  const all = Object.entries(statistics?.statuses ?? {}).map(([code, count]) => ({ code, count }));
  all.sort((one, other) => other.count - one.count);
  const rest = all.length > STATUS_ROWS_MAX ? all.slice(STATUS_ROWS_MAX - 1) : [];
  const rows = all.slice(0, all.length - rest.length).toSorted((one, other) => Number(one.code) - Number(other.code));
  if (rest.length) rows.push({ code: "Other", count: totalCount(rest) });
  return rows.map(row => ({ ...row, share: row.count / totalCount(all) }));
}

/** @param {Statistics} statistics */
export function statusCodes(statistics) {
  const rows = statusRows(statistics);
  if (!rows.length) return h("p.remark", {}, "To see status codes, send events with a ", h("code", {}, "status"), " field.");
  return h(
    "ul.statuses",
    {},
    rows.map(({ code, count, share }) => {
      const tone = STATUS_TONES[statusClass(code)];
      return h("li", {}, h("b", {}, code), " ", meter(share, tone), h("span", {}, compact(count)), " ", h("span.unit", {}, percent(share)));
    }),
  );
}

/** Stacks the shares of the classes of statuses. @param {Timeline} timeline @param {ChartOptions} options */
function statusChart(timeline, options) {
  return chart({
    ...timeAxis(timeline, options),
    label: "Statuses",
    isLog: false,
    // The names of versions need room above the bars.
    yRange: [0, options.deploys?.length ? 1.12 : 1],
    series: [{ label: "Requests", color: "accent", shape: "none", values: timeline.steps.map(() => 0) }],
    format: percent,
    draw: (plot, color, pixel) => {
      for (const { from, to, point } of timeline.steps) {
        if (!point) continue;
        const width = Math.max(pixel(to, "x") - pixel(from, "x"), 1);
        let stacked = 0;
        for (const [name, paint] of Object.entries(STATUS_COLORS)) {
          const bottom = pixel(stacked, "y");
          stacked += statusShare(point, code => statusClass(code) === name);
          plot.ctx.fillStyle = color(paint);
          plot.ctx.fillRect(pixel(from, "x"), bottom, width > 6 ? width - 1 : width, pixel(stacked, "y") - bottom);
        }
      }
    },
    describe: index => ({
      title: stepTitle(timeline.steps[index]),
      rows: statusRows(timeline.steps[index].point).map(({ code, count, share }) => ({
        label: code,
        value: `${percent(share)} (${compact(count)})`,
        color: STATUS_COLORS[statusClass(code)],
      })),
    }),
  });
}

/** @param {Statistics | undefined} total @param {Timeline | undefined} timeline @param {ChartOptions} options */
export function statusCards(total, timeline, options) {
  const classes = new Set(Object.keys(total?.statuses ?? {}).map(statusClass));
  const list = card("Status codes", null, total && statusCodes(total));
  if (!classes.size) return list;
  const legend = [...classes].map(name => legendEntry(STATUS_COLORS[name], name));
  return h("div.charts.distribution", {}, card("Statuses", legend, timeline ? statusChart(timeline, options) : placeholder()), list);
}

/** @param {number} spent the fraction of the budget @param {string} tone @param {string} verdict @param {string} mark of an estimate */
function budgetMeter(spent, tone, verdict, mark) {
  const words = ` of the error budget remains${spent >= 2 ? ` (${mark}${growth(spent)} spent)` : ""}`;
  const remaining = h("strong", {}, mark, percent(Math.max(0, 1 - spent)));
  return [h("p", {}, remaining, words, h(`span.chip.${tone}`, {}, verdict)), meter(1 - spent, tone)];
}

/** @param {string | undefined} reason */
export function undecidedText(reason) {
  return UNDECIDED_REASONS[reason ?? "bounds"] ?? "Some requests are not known";
}

/** Takes the place of the meter, because nobody knows how much remains. @param {string | undefined} reason */
function undecidedLine(reason) {
  return h("p", {}, `${undecidedText(reason)}.`, h("span.chip.warn", {}, BUDGET_VERDICTS.within_bounds[1]));
}

/** Returns the mark for a budget whose requests are estimated. @param {Budget} budget @param {ObjectiveTarget} target */
export function budgetMark(budget, { route }) {
  return (budget.bad_count_low ?? budget.bad_count_high) !== undefined || (route && budget.staging_count) ? "≈" : "";
}

/** Says that a budget leaves out staging. @param {Budget} budget @param {ObjectiveTarget} target */
export function stagingText({ staging_count: staging, count }, { route }) {
  return staging ? `${route && count ? "with up to" : "without"} ${whole(staging)} in staging` : "";
}

/** @param {number} low @param {number} high */
function boundsText(low, high) {
  return low < high && ` The true number is between ${whole(low)} and ${whole(high)}.`;
}

/**
 * @param {Compared} statistics of a query with `below` and `slo`
 * @param {"example" | "chosen"} origin missing an objective that nobody chose is no reason for red
 */
export function errorBudget(statistics, origin) {
  const { slo, count, change } = statistics;
  if (!slo) return null;
  const [bad, low, high] = [slo.spent, slo.spent_low, slo.spent_high].map(spent => Math.round(spent * slo.budget));
  const verdict = BUDGET_VERDICTS[slo.state][1];
  const tone = {
    met: origin === "chosen" && !rejectsMore(statistics, change?.before) ? "good" : "plain",
    missed: origin === "chosen" ? "bad" : "warn",
    within_bounds: "warn",
  }[slo.state];
  const allowed = `the budget for this range is ${whole(Math.floor(slo.budget))}`;
  const rejected = rejectionRate(statistics);
  const mark = low < high ? "≈" : "";
  const badShare = `${mark}${whole(bad)} of ${whole(count)} requests (${mark}${percent(bad / count)})`;
  return h(
    "div.budget",
    {},
    slo.state === "within_bounds" ? undecidedLine(slo.undecided_reason) : budgetMeter(slo.spent, tone, verdict, mark),
    h("p", {}, `${badShare} failed or were too slow, and ${allowed}.`, boundsText(low, high)),
    rejected > 0 && h("p", {}, `${percent(rejected)} had a 4xx status, which by default is not a failure.`),
    mark && h("p", {}, BUDGET_ESTIMATE_NOTE),
  );
}

/** @param {ObjectiveTarget} target */
export function scopeText({ prefix, route, environment }) {
  const apps = typeof prefix === "string" ? `, as for all apps that match ${prefix}*` : "";
  return visibleName(`${route ?? "Whole app"}${environment ? ` in ${environment}` : ""}${apps}`);
}

/** Rounds nothing, because these are the numbers that somebody has typed. @param {ObjectiveStatus} goal */
export function goalText(goal) {
  return `${goal.objective}% of requests succeed${goal.below_ms ? ` in under ${goal.below_ms} ms` : ""}${serviceHoursText(goal)}`;
}

/** @param {Pick<ObjectiveStatus, "service_hours">} goal */
export function serviceHoursText({ service_hours: service }) {
  return service ? ` during ${service.hours} ${service.days} ${service.tz}` : "";
}

/** @param {ObjectiveStatus} status @param {Child} actions */
export function storedBudget(status, actions) {
  const { budget } = status;
  const title = h("p", {}, h("b", {}, h("bdi", {}, scopeText(status))), `: ${goalText(status)}`);
  const staging = budget?.staging_count ? `, ${stagingText(budget, status)}` : "";
  if (!budget?.state) {
    return h("div.budget", {}, title, budget && h("p", {}, `No requests in the last ${budget.days} days${staging}.`), actions);
  }
  const [tone, verdict] = BUDGET_VERDICTS[budget.state];
  const { bad_count: bad, without_outcome: unknown, remaining } = budget;
  const lost = budget.coverage?.lost;
  const mark = budgetMark(budget, status);
  return h(
    "div.budget",
    {},
    title,
    remaining === null ? undecidedLine(budget.undecided_reason) : budgetMeter(1 - remaining, tone, verdict, mark),
    h(
      "p",
      {},
      `${mark}${whole(bad)} of ${whole(budget.count)} requests were bad in the last ${budget.days} days${staging}.`,
      boundsText(budget.bad_count_low ?? bad, budget.bad_count_high ?? bad),
      unknown !== undefined && ` ${whole(unknown)} have no outcome: send a status with each event.`,
      lost !== undefined && ` ${whole(lost)} more could not be counted.`,
    ),
    mark && h("p", {}, BUDGET_ESTIMATE_NOTE),
    actions,
  );
}
