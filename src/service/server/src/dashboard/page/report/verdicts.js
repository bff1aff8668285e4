// The cards that judge a run: its conditions, and its differences from the baseline. For a cluster, also its lists.

import { h } from "../components/dom.js";
import { counted, durationText, visibleName, whole } from "../components/format.js";
import { PERCENTILES, errorRateBadge, errorRateText, isDifference, latencyBadge } from "../components/statistics.js";
import { card, head, nameText, statusText, table, withCode } from "../components/widgets.js";

/** The limit never cuts what got worse. */
const DIFFERENCES_MAX = 50;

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

/** @param {ReportSection} section */
export function sectionCard({ title, items, notes }) {
  const lines = items.map(({ status, tone, subject, detail }) =>
    h("li", {}, statusText(tone, status), " ", nameText(subject), detail && h("p", {}, detail)),
  );
  const remark = notes.length > 0 && h("p.remark", {}, withCode(notes.join(" ")));
  return card(title, null, lines.length > 0 && h("ul.conditions", { "aria-label": title }, lines), remark);
}

/** Returns the statistics whose change is beyond chance. @param {string} name @param {Compared} now @returns {Difference[]} */
function differencesOf(name, now) {
  const { change } = now;
  if (!change) return [];
  const { before, error_rate: errors } = change;
  const all = Object.entries(PERCENTILES).map(([label, percentile]) => ({
    change: percentile.change(change),
    cells: [label, durationText(percentile.of(before)), durationText(percentile.of(now)), latencyBadge(now, label)],
  }));
  if (errors) all.unshift({ change: errors, cells: ["Error rate", errorRateText(before), errorRateText(now), errorRateBadge(now)] });
  return all
    .filter(one => isDifference(one.change.verdict))
    .map(({ change: { verdict, ratio }, cells }) => ({
      name,
      cells,
      isWorse: verdict === "worse",
      // A rise from zero has no ratio, and a fall to zero has no logarithm.
      size: ratio ? Math.abs(Math.log(ratio)) : Number.MAX_VALUE,
    }));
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
 * @param {(string | false | undefined)[]} caveats
 */
export function differencesCard(subjects, missing, caveats) {
  const rows = subjects.flatMap(([name, statistics]) => differencesOf(name, statistics));
  rows.sort((one, other) => Number(other.isWorse) - Number(one.isWorse) || other.size - one.size);
  const worse = rows.filter(row => row.isWorse).length;
  const shown = rows.slice(0, Math.max(worse, DIFFERENCES_MAX));
  const heads = [head("Name", "name"), ["Statistic", "Baseline", "This run", "Change"].map(label => head(label))];
  const more = missing.length > DIFFERENCES_MAX ? ` and ${whole(missing.length - DIFFERENCES_MAX)} more` : "";
  const undecided = subjects.filter(([, statistics]) => hasFewRequests(statistics.change)).length;
  const causes = subjects.some(([, statistics]) => statistics.change?.undecided_reason) ? "Chance or missing requests" : "Chance";
  const remarks = [
    undecided > 0 && `Some changes of ${counted(undecided, "row")} are undecided, because too few requests were counted.`,
    shown.length < rows.length && `Not shown: ${counted(rows.length - shown.length, "smaller improvement")}.`,
    missing.length > 0 && `Only in the baseline: ${missing.slice(0, DIFFERENCES_MAX).map(visibleName).join(", ")}${more}.`,
    ...caveats,
  ].filter(Boolean);
  const compared = subjects.filter(([, statistics]) => statistics.change).length;
  if (compared < subjects.length) remarks.unshift(`The baseline has ${whole(compared)} of these ${counted(subjects.length, "row")}.`);
  if (compared === 0) return card("Nothing was compared", null, h("p.remark", {}, remarks.join(" ")));
  return card(
    `${counted(rows.length, "difference")} beyond chance`,
    worse > 0 && statusText("bad", `${whole(worse)} worse`),
    rows.length > 0
      ? h("div.differences", {}, table("Differences", heads, shown.map(differenceRow)))
      : h("p.remark", {}, `${causes} can explain all changes of the error rate, median, p95 and p99.`),
    remarks.length > 0 && h("footer", {}, h("span", {}, remarks.join(" "))),
  );
}
