// Shows the statistics of a response and their changes.

import { h } from "./dom.js";
import { compact, counted, duration, durationText, elapsed, growth, moment, percent, throughput } from "./format.js";
import { hasOtherStatuses, rejectionRate, rejectsMore } from "./statuses.js";
import { amount, tile } from "./widgets.js";

/** The `q` parameter of every query. `PERCENTILES` relies on this order. */
export const QUANTILES = "0.95,0.99";

/** @type {Record<string, {of: (statistics: Statistics) => number, change: (comparison: Comparison) => Change}>} */
export const PERCENTILES = {
  median: { of: statistics => statistics.median_ms, change: comparison => comparison.median },
  p95: { of: statistics => statistics.quantiles[0].value_ms, change: comparison => comparison.quantiles[0] },
  p99: { of: statistics => statistics.quantiles[1].value_ms, change: comparison => comparison.quantiles[1] },
};

/** With enough events, even a tiny change is significant. A change below this factor is not worth a color. */
const NOTABLE_RATIO = 1.2;
/** Traffic follows the time of day, so only a drop to this fraction gets a color. */
const RATE_DROP_RATIO = 0.5;

/** Explains the mark of `bucketMark`. */
export const BUCKETS_NOTE = "Response times with ≈ are estimated from histogram buckets.";

/** Returns the mark for a percentile, or a part of a distribution. @param {Statistics | undefined} statistics */
export function bucketMark(statistics) {
  return statistics?.from_buckets ? "≈" : "";
}

/** Returns the mark for an average or a total time. @param {Statistics} statistics */
export function sumMark(statistics) {
  return statistics.sum_estimated ? "≈" : "";
}

/** Returns whether any request has a duration. Otherwise the response times mean nothing. @param {Statistics} statistics */
export function hasTimes(statistics) {
  return statistics.untimed_count !== statistics.count;
}

/** Says which requests have no duration, if there are any. @param {Statistics | null | undefined} statistics */
export function untimedNote(statistics) {
  const count = statistics?.untimed_count;
  if (statistics?.from_buckets && count === statistics.count) {
    return "A histogram has the response times of successes and failures only together.";
  }
  return count ? `The response times leave out ${counted(count, "failed request")} without a duration.` : undefined;
}

/** Shows the average. @param {Statistics} statistics @returns {Child} */
export function averageAmount(statistics) {
  return hasTimes(statistics) ? [sumMark(statistics), amount(duration(statistics.average_ms))] : "–";
}

/** Shows the minimum or the maximum, if it is that of a real request. @param {Statistics} statistics @param {"min" | "max"} which */
export function extremeAmount(statistics, which) {
  return statistics[`${which}_unknown`] || !hasTimes(statistics) ? "–" : amount(duration(statistics[`${which}_ms`]));
}

/** Shows a percentile of `statistics`. @param {Statistics} statistics @param {number} ms @returns {Child} */
export function latencyAmount(statistics, ms) {
  return hasTimes(statistics) ? [bucketMark(statistics), amount(duration(ms))] : "–";
}

/** Returns whether either period has events from histogram buckets. @param {Compared} statistics */
export function involvesBuckets(statistics) {
  return Boolean(statistics.from_buckets || statistics.change?.before.from_buckets);
}

/** @type {Record<Verdict, string>} */
const VERDICT_TITLES = {
  worse: "Worse, beyond chance",
  better: "Better, beyond chance",
  undecided_buckets: "Undecided: the histogram buckets are too coarse",
  undecided_few_requests: "Undecided: there are too few requests",
  undecided_chance: "Undecided: could be chance",
  same: "A large change is ruled out",
};

/** @type {Record<string, string>} */
const MISSING_TITLES = {
  unknown_outcomes: "Undecided: too many outcomes are unknown",
  lost_requests: "Undecided: too many requests were lost",
  lagging_source: "Undecided: a source is too far behind",
  labels_apart: "Undecided: some hours are left out",
};

/** @param {Verdict} verdict @param {string | undefined} reason says more than `undecided_few_requests` */
export function verdictTitle(verdict, reason) {
  return (verdict === "undecided_few_requests" && reason && MISSING_TITLES[reason]) || VERDICT_TITLES[verdict];
}

/** @param {Verdict | null | undefined} verdict */
export function isDifference(verdict) {
  return verdict === "worse" || verdict === "better";
}

/** @param {Change | undefined} change of a statistic for which lower is better @returns {Tone} */
export function changeTone(change) {
  if (!change || !(change.verdict ? isDifference(change.verdict) : change.is_significant)) return "plain";
  if (change.ratio === null || change.ratio >= NOTABLE_RATIO) return "bad";
  return change.ratio <= 1 / NOTABLE_RATIO ? "good" : "plain";
}

/** @param {Change | undefined} change @param {Tone} tone @param {string} mark precedes the size of the change */
export function changeBadge(change, tone = changeTone(change), mark = "") {
  if (!change) return h("span.change.plain", { title: "Nothing to compare with in the earlier period" }, "–");
  const title = change.verdict ? verdictTitle(change.verdict, change.undecided_reason) : "Statistically significant";
  if (change.verdict === "same") return h("span.change.plain", { title }, mark, "same");
  // A value that stays at zero has no ratio.
  const ratio = change.ratio ?? (change.direction === "higher" ? Infinity : 1);
  if (ratio === 1) return h("span.change.plain", { title }, mark, "±0%");
  const isHigher = ratio > 1;
  return h(
    `span.change.${tone}`,
    { title },
    h("span", { "aria-hidden": "true" }, isHigher ? "↑" : "↓"),
    change.ratio === null ? "from 0" : mark + growth(change.ratio),
    h("span.spoken", {}, isHigher ? " higher" : " lower"),
  );
}

/** @param {Compared} statistics @param {string} name of a percentile */
export function latencyBadge(statistics, name) {
  const comparison = statistics.change;
  const change = comparison && PERCENTILES[name].change(comparison);
  const mark = involvesBuckets(statistics) ? "≈" : "";
  if (changeTone(change) !== "good") return changeBadge(change, changeTone(change), mark);
  // Requests that fail or are rejected quickly make an app faster, which is not good news.
  const isMisleading = changeTone(comparison?.error_rate) === "bad" || hasOtherStatuses(statistics, comparison?.before);
  return changeBadge(change, isMisleading ? "plain" : "good", mark);
}

/** A rejected request has no chance to fail. @param {Compared} statistics */
export function errorRateBadge(statistics) {
  const { change } = statistics;
  const tone = changeTone(change?.error_rate);
  return changeBadge(change?.error_rate, tone === "good" && rejectsMore(statistics, change?.before) ? "plain" : tone);
}

/** Shows only a notable change. More traffic is neither good nor bad. @param {Comparison | undefined} comparison */
export function rateBadge(comparison) {
  const change = comparison?.count;
  return changeTone(change) !== "plain" && changeBadge(change, (change?.ratio ?? 1) <= RATE_DROP_RATIO ? "warn" : "plain");
}

/** Says that the changes of a response compare with less than a whole period. @param {ComparedRange | undefined} response */
export function incompleteNote(response) {
  if (!response?.compared || !response.compared_incomplete) return undefined;
  const { reason, data_from: dataFrom } = response.compared_incomplete;
  const start = moment(Date.parse(dataFrom));
  const isMissing = reason === "first_data" && Date.parse(dataFrom) >= Date.parse(response.compared.to);
  if (isMissing) return h("p.remark.incomplete", {}, `There is no earlier period to compare with, because the data begins on ${start}.`);
  const cause = reason === "retention" ? `data from before ${start} has expired` : `the data begins on ${start}`;
  if (response.hidesChanges) {
    return h("p.remark.incomplete", {}, `No changes are shown: the earlier period is mostly empty, because ${cause}.`);
  }
  return h("p.remark.incomplete.warn", {}, `The earlier period is incomplete, because ${cause}. The changes may be misleading.`);
}

/** Explains the marks in the tiles. @param {Compared | undefined} statistics */
export function bucketsRemark(statistics) {
  if (!statistics || !involvesBuckets(statistics)) return undefined;
  const text = statistics.from_buckets
    ? BUCKETS_NOTE
    : "Changes with ≈ compare with response times that are estimated from histogram buckets.";
  return h("p.remark", {}, text);
}

/** @param {Statistics} statistics */
export function errorRateText(statistics) {
  return statistics.error_rate === null ? "–" : percent(statistics.error_rate);
}

/**
 * @param {Compared} statistics
 * @param {ActiveRate | undefined} rate absent while it is loading
 * @param {string} versus names the earlier period, such as "previous hour"
 */
export function statisticTiles(statistics, rate, versus) {
  const { change, count, error_count: errors } = statistics;
  const note = (/** @type {string} */ name) =>
    change ? [latencyBadge(statistics, name), h("span.wide", {}, `vs. ${versus}`)] : "no comparison";
  const requests = `${statistics.estimated ? "about " : ""}${count < 100_000 ? counted(count, "request") : `${compact(count)} requests`}`;
  const rejected = rejectionRate(statistics);
  const rejectionTone = rejectsMore(statistics, change?.before) ? "warn" : "plain";
  const rejections = rejected > 0 && h(`span.change.${rejectionTone}`, {}, `4xx: ${percent(rejected)}`);
  return h(
    "dl.tiles.four",
    {},
    tile("Average", averageAmount(statistics), `${sumMark(statistics)}${durationText(statistics.sum_ms)} in total`),
    tile("Minimum", extremeAmount(statistics, "min"), statistics.min_unknown ? "not in the histograms" : "fastest request"),
    tile("Maximum", extremeAmount(statistics, "max"), statistics.max_unknown ? "not in the histograms" : "slowest request"),
    Object.entries(PERCENTILES).map(([name, { of }]) =>
      tile(name === "median" ? "Median" : name, latencyAmount(statistics, of(statistics)), note(name)),
    ),
    tile(
      "Rate",
      rate ? amount(throughput(rate.perSecond)) : "…",
      [rateBadge(change), h("span", {}, requests, rate && h("span.wide", {}, ` in ${elapsed(rate.activeMs)}`))],
    ),
    tile(
      "Error rate",
      errorRateText(statistics),
      errors === null
        ? "not reported"
        : [isDifference(change?.error_rate?.verdict) && errorRateBadge(statistics), h("span.wide", {}, `${compact(errors)} failed`), rejections],
    ),
  );
}
