// The figures that the page shows of each rollup, and how they have changed.

import { h } from "./dom.js";
import { duration, growth } from "./format.js";

/** What every question asks for; `FIGURES` goes by this order. */
export const QUANTILES = "0.95,0.99";

/** A smaller change gets no colour: a wall on which all is red or green tells nothing. */
const NOTABLE = 1.2;

/** @type {Record<FigureName, {label: string, of: (numbers: Numbers) => number, change: (all: Comparison) => Change}>} */
export const FIGURES = {
  average: { label: "Average", of: numbers => numbers.average_ms, change: all => all.average },
  median: { label: "Median", of: numbers => numbers.median_ms, change: all => all.median },
  p95: { label: "p95", of: numbers => numbers.quantiles[0].value_ms, change: all => all.quantiles[0] },
  p99: { label: "p99", of: numbers => numbers.quantiles[1].value_ms, change: all => all.quantiles[1] },
};

export const FIGURE_NAMES = /** @type {FigureName[]} */ (Object.keys(FIGURES));

/** @param {[string, string]} parts a number and its unit */
export function amount([number, unit]) {
  return [number, " ", h("span.unit", {}, unit)];
}

/** @param {number} ms */
export function time(ms) {
  return amount(duration(ms));
}

/** @param {Change} change @returns {Tone} */
export function toneOf({ ratio, direction }) {
  if (direction === "higher" && (ratio === null || ratio >= NOTABLE)) return "bad";
  return direction === "lower" && ratio !== null && ratio <= 1 / NOTABLE ? "good" : "plain";
}

/** @param {Change | undefined} change */
export function changeBadge(change) {
  if (!change) return h("span.change.absent", { title: "No events in the previous period" }, "–");
  if (change.direction === "within_bounds") {
    return h("span.change.plain", { title: "The difference is within the error bounds of the estimates" }, "same");
  }
  const [arrow, word] = change.direction === "higher" ? ["↑", "slower"] : ["↓", "faster"];
  return h(
    `span.change.${toneOf(change)}`,
    { title: word },
    h("span", { "aria-hidden": "true" }, arrow),
    change.ratio === null ? "from 0" : growth(change.ratio),
    h("span.spoken", {}, ` ${word}`),
  );
}
