// The charts of rate, errors and duration with a line for each value of a label.

import { bucketsLegend, isUnsettled, seriesRows, stepTitle, timeAxis } from "./charts.js";
import { h } from "./dom.js";
import { durationText, elapsed, percent, shortName, throughput, visibleName, whole } from "./format.js";
import { chart } from "./plot.js";
import { card, nameText, placeholder } from "./widgets.js";

/** More lines cannot be told apart. None is red, which would look like a verdict. */
export const SPLIT_COLORS = ["p95", "amber", "median", "p99", "good", "soft"];

/**
 * @param {Split} split
 * @param {(line: SplitLine) => (number | null)[]} valuesOf
 * @param {ChartOptions & Pick<ChartSpec, "label" | "format" | "yAtLeast" | "yLimit">} spec
 */
function splitChart({ timeline, lines }, valuesOf, spec) {
  /** @type {ChartSeries[]} */
  const series = lines.map((line, index) => ({
    label: shortName(line.value),
    color: SPLIT_COLORS[index],
    shape: "line",
    values: valuesOf(line),
    estimates: timeline.steps.map(() => line.isFromBuckets && spec.label === "Response time"),
  }));
  if (series.every(({ values }) => values.every(value => value === null))) return placeholder("No data.");
  return chart({
    ...spec,
    ...timeAxis(timeline, spec),
    series,
    describe: index => ({ title: stepTitle(timeline.steps[index]), rows: seriesRows(series, index, spec.format) }),
  });
}

/** @param {Split} split @param {ChartOptions} options @param {Child} durationAside @param {(value: string) => string} href */
export function splitCharts(split, options, durationAside, href) {
  const { timeline, valueCount } = split;
  // The colors must not change when two values swap their ranks.
  const lines = split.lines.toSorted((one, other) => one.value.localeCompare(other.value, "en", { numeric: true }));
  const sorted = { ...split, lines };
  const largest = Math.max(0, ...lines.flatMap(line => line.rates.map(Number)));
  const factor = largest >= 1 ? 1 : 60;
  const rates = (/** @type {SplitLine} */ line) => line.rates.map(rate => rate && rate * factor);
  const rateText = (/** @type {number} */ value) => throughput(value / factor, largest).join("");
  const settled = (/** @type {"errors" | "p95"} */ name) => (/** @type {SplitLine} */ line) =>
    line[name].map((value, index) => (isUnsettled(timeline.steps, line.counts, index) ? null : value));
  const linear = { ...options, isLog: false };
  return h(
    "div.charts",
    {},
    card("Rate", null, splitChart(sorted, rates, { ...linear, label: "Rate", format: rateText })),
    card("Errors", null, splitChart(sorted, settled("errors"), { ...linear, label: "Errors", format: percent, yAtLeast: 0.05, yLimit: 1 })),
    card("Response time (p95)", durationAside, splitChart(sorted, settled("p95"), { ...options, label: "Response time", format: durationText })),
    h(
      "p.lines",
      {},
      lines.map(({ value }, index) =>
        h(
          "a.legend",
          { href: href(value), title: visibleName(value) },
          h("i", { style: `background: var(--${SPLIT_COLORS[index]})` }),
          h("span", {}, nameText(value)),
        ),
      ),
      valueCount > lines.length && h("span.unit", {}, `The first ${lines.length} of ${whole(valueCount)} values in the table below`),
      h("span.unit", {}, `${elapsed(timeline.stepMs)} steps`),
      lines.some(line => line.isFromBuckets) && bucketsLegend(),
    ),
  );
}
