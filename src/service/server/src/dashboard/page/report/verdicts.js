// The cards that judge a run: its conditions, its lists, and its differences from the baseline.

import { h } from "../components/dom.js";
import { counted, durationText, visibleName, whole } from "../components/format.js";
import { PERCENTILES, errorRateBadge, errorRateText, isDifference, latencyBadge } from "../components/statistics.js";
import { card, head, nameText, statusText, table, withCode } from "../components/widgets.js";

/** The limit never cuts what got worse. */
const DIFFERENCES_MAX = 50;
/** Are added to both sides of a ratio, so that rises from zero have an order. `worse.rs` has the same values. */
const SHARE_OFFSET = 0.01;
const TIME_OFFSET_MS = 0.001;

/** @param {string | undefined} mismatch */
export function mismatchCard(mismatch) {
  return mismatch !== undefined && card("The runs cannot be compared", null, h("p.remark", { role: "alert" }, mismatch));
}

/** @param {RunReport["conditions"]} conditions */
export function conditionsCard(conditions) {
  const items = conditions.map(({ condition, failed, reasons, notes = [] }) =>
    h(
      "li",
      {},
      failed ? statusText("bad", "Failed") : statusText("good", "Passed"),
      " ",
      h("code", {}, `--fail-if '${condition}'`),
      [...reasons, ...notes].map(reason => h("p", {}, visibleName(reason))),
    ),
  );
  return items.length > 0 && card("Conditions", null, h("ul.conditions", {}, items));
}

/** @param {ReportItem} item @returns {Child} */
function itemLine({ status, tone, subject, detail, routes }) {
  const inner = routes && h("ul", {}, routes.map(itemLine));
  return h("li", {}, statusText(tone, status), " ", nameText(subject), detail && h("p", {}, detail), inner);
}

/** @param {ReportSection} section */
export function sectionCard({ title, items, notes }) {
  const remark = notes.length > 0 && h("p.remark", {}, withCode(notes.join(" ")));
  return card(title, null, items.length > 0 && h("ul.conditions", { "aria-label": title }, items.map(itemLine)), remark);
}

/** Returns the statistics whose change is beyond chance. @param {string} name @param {Compared} now @returns {Difference[]} */
function differencesOf(name, now) {
  const { change } = now;
  if (!change) return [];
  const { before, error_rate: errors } = change;
  const all = Object.entries(PERCENTILES).map(([label, percentile]) => ({
    verdict: percentile.change(change).verdict,
    ratio: (percentile.of(now) + TIME_OFFSET_MS) / (percentile.of(before) + TIME_OFFSET_MS),
    cells: [label, durationText(percentile.of(before)), durationText(percentile.of(now)), latencyBadge(now, label)],
  }));
  all.unshift({
    verdict: errors?.verdict,
    ratio: ((now.error_rate ?? 0) + SHARE_OFFSET) / ((before.error_rate ?? 0) + SHARE_OFFSET),
    cells: ["Error rate", errorRateText(before), errorRateText(now), errorRateBadge(now)],
  });
  return all
    .filter(one => isDifference(one.verdict))
    .map(({ verdict, ratio, cells }) => ({ name, cells, isWorse: verdict === "worse", size: Math.abs(Math.log(ratio)) }));
}

/** @param {Comparison | undefined} change */
function hasFewRequests(change) {
  return change && [change.median, ...change.quantiles, change.error_rate].some(one => one?.verdict === "undecided_few_requests");
}

/** @param {Difference} difference */
function differenceRow({ name, cells }) {
  return h("tr", {}, h("th.name", { scope: "row" }, nameText(name)), cells.map(cell => h("td.number", {}, cell)));
}

/**
 * @param {[name: string, statistics: Compared][]} subjects
 * @param {string[]} missing the names that only the baseline has
 * @param {string | false} cut says so if the subjects are not all
 * @param {string | undefined} caveat
 */
export function differencesCard(subjects, missing, cut, caveat) {
  const rows = subjects.flatMap(([name, statistics]) => differencesOf(name, statistics));
  rows.sort((one, other) => Number(other.isWorse) - Number(one.isWorse) || other.size - one.size);
  const worse = rows.filter(row => row.isWorse).length;
  const shown = rows.slice(0, Math.max(worse, DIFFERENCES_MAX));
  const heads = [head("Name", "name"), ["Statistic", "Baseline", "This run", "Change"].map(label => head(label))];
  const more = missing.length > DIFFERENCES_MAX ? ` and ${whole(missing.length - DIFFERENCES_MAX)} more` : "";
  const undecided = subjects.filter(([, statistics]) => hasFewRequests(statistics.change)).length;
  const remarks = [
    undecided > 0 && `Some changes of ${counted(undecided, "row")} are undecided, because too few requests were counted.`,
    shown.length < rows.length && `Not shown: ${counted(rows.length - shown.length, "smaller improvement")}.`,
    missing.length > 0 && `Only in the baseline: ${missing.slice(0, DIFFERENCES_MAX).map(visibleName).join(", ")}${more}.`,
    cut,
    caveat,
  ].filter(Boolean);
  const compared = subjects.filter(([, statistics]) => statistics.change).length;
  if (compared < subjects.length) remarks.unshift(`The baseline has ${whole(compared)} of these ${counted(subjects.length, "row")}.`);
  if (compared === 0) return card("Nothing was compared", null, h("p.remark", {}, remarks.join(" ")));
  const least = cut ? "At least " : "";
  return card(
    rows.length > 0 ? `${least}${counted(rows.length, "difference")} beyond chance` : "Error rates and percentiles",
    worse > 0 && statusText("bad", `${least}${whole(worse)} worse`),
    rows.length > 0
      ? h("div.differences", {}, table("Differences", heads, shown.map(differenceRow)))
      : h("p.remark", {}, `No change of the error rate, median, p95 or p99${cut ? " on this page" : ""} is certain.`),
    remarks.length > 0 && h("footer", {}, h("span", {}, remarks.join(" "))),
  );
}
