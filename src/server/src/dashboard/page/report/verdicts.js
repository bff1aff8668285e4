// The cards that judge a run: its conditions, and its differences from the baseline.

import { h } from "../components/dom.js";
import { counted, durationText, visibleName, whole } from "../components/format.js";
import { PERCENTILES, errorRateBadge, errorRateText, latencyBadge } from "../components/statistics.js";
import { card, head, nameText, statusText, table } from "../components/widgets.js";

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

/** Returns a table row for each statistic whose change is beyond chance. @param {string} name @param {Compared} now */
function differenceRows(name, now) {
  const { change } = now;
  if (!change) return [];
  const differences = Object.entries(PERCENTILES)
    .filter(([, percentile]) => percentile.change(change).is_significant)
    .map(([label, { of }]) => [label, durationText(of(change.before)), durationText(of(now)), latencyBadge(now, label)]);
  if (change.error_rate?.is_significant) {
    differences.unshift(["Error rate", errorRateText(change.before), errorRateText(now), errorRateBadge(now)]);
  }
  return differences.map(cells =>
    h(
      "tr",
      {},
      h("th.name", { scope: "row" }, h("div", {}, nameText(name))),
      cells.map(cell => h("td.number", {}, cell)),
    ),
  );
}

/**
 * @param {[name: string, statistics: Compared][]} subjects
 * @param {string[]} missing the names that only the baseline has
 * @param {string | undefined} caveat
 */
export function differencesCard(subjects, missing, caveat) {
  const rows = subjects.flatMap(([name, statistics]) => differenceRows(name, statistics));
  const heads = [head("Name", "name"), ["Statistic", "Baseline", "This run", "Change"].map(label => head(label))];
  const more = missing.length > DIFFERENCES_MAX ? ` and ${whole(missing.length - DIFFERENCES_MAX)} more` : "";
  const remarks = [
    rows.length > DIFFERENCES_MAX && `Showing the first ${DIFFERENCES_MAX}.`,
    missing.length > 0 && `Only in the baseline: ${missing.slice(0, DIFFERENCES_MAX).map(visibleName).join(", ")}${more}.`,
    caveat,
  ].filter(Boolean);
  const compared = subjects.filter(([, statistics]) => statistics.change).length;
  if (compared < subjects.length) remarks.unshift(`The baseline has ${whole(compared)} of these ${counted(subjects.length, "row")}.`);
  if (compared === 0) return card("Nothing was compared", null, h("p.remark", {}, remarks.join(" ")));
  return card(
    `${counted(rows.length, "difference")} beyond chance`,
    null,
    rows.length > 0
      ? table("Differences", heads, rows.slice(0, DIFFERENCES_MAX))
      : h("p.remark", {}, "Chance can explain all changes of the error rate, median, p95 and p99."),
    remarks.length > 0 && h("footer", {}, h("span", {}, remarks.join(" "))),
  );
}
