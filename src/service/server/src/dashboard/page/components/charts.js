// The charts of rate, errors and duration over time.

import { h } from "./dom.js";
import { durationText, percent, spanText, throughput, visibleName, whole } from "./format.js";
import { chart } from "./plot.js";
import { PERCENTILES, hasTimes } from "./statistics.js";
import { rejectionRate } from "./statuses.js";
import { bucketsTag, card, placeholder } from "./widgets.js";

/** With this many events, even a p99 is worth showing. */
const SETTLED_COUNT = 200;

/** Returns the parts of a spec that all time charts share. @param {Timeline} timeline @param {ChartOptions} options */
export function timeAxis(timeline, options) {
  /** @type {[number, number]} */
  const xRange = [timeline.from, timeline.to];
  return { ...options, xRange, steps: timeline.steps, x: timeline.steps.map(step => (step.from + step.to) / 2) };
}

/** @param {Step} step */
export function stepTitle(step) {
  return `${spanText(step)}${step.isMissing ? " (incomplete)" : step.isRunning ? " (in progress)" : ""}`;
}

/** @param {Step} step @param {number | null | undefined} count of its point */
export function stepCount(step, count) {
  return step.isMissing && !step.point ? "–" : whole(count ?? 0);
}

/**
 * Returns whether a step has only its first few events. Charts leave them out, because they could look like a recovery.
 * @param {Step[]} steps @param {(number | null)[]} counts of each step @param {number} index
 */
export function isUnsettled(steps, counts, index) {
  return steps[index].isRunning && (counts[index] ?? 0) < Math.min((counts[index - 1] ?? 0) / 2, SETTLED_COUNT);
}

/** @param {Timeline} timeline */
function settledPoints({ steps }) {
  const counts = steps.map(step => step.point?.count ?? null);
  return steps.map((step, index) => (isUnsettled(steps, counts, index) ? undefined : step.point));
}

/**
 * Returns the step of the earlier period for each step of `timeline`. The earlier steps may have another length.
 * @param {Timeline} timeline @param {Usual | undefined} usual
 */
function usualSteps(timeline, usual) {
  if (!usual) return [];
  return timeline.steps.map(({ from, to }) => {
    const middle = (from + to) / 2 - usual.shiftMs;
    return usual.timeline.steps.find(one => one.from <= middle && middle < one.to);
  });
}

/**
 * Returns a dashed line of the earlier period, or no line if that period has no values.
 * @param {Timeline} timeline @param {Usual | undefined} usual @param {string} label @param {string} color
 * @param {(step: Step) => number | null | undefined} valueOf
 * @returns {ChartSeries[]}
 */
function usualLines(timeline, usual, label, color, valueOf) {
  if (!usual) return [];
  const values = usualSteps(timeline, usual).map(step => (step && valueOf(step)) ?? null);
  return values.some(value => value !== null) ? [{ label: `${label}, ${usual.name}`, color, shape: "dashed", values }] : [];
}

/** @param {ChartSeries[]} series @param {number} index @param {(value: number) => string} format @returns {TooltipRow[]} */
export function seriesRows(series, index, format) {
  return series.map(({ label, color, values, estimates }) => {
    const value = values[index];
    return { label, color, value: value === null ? "–" : `${estimates?.[index] ? "≈" : ""}${format(value)}` };
  });
}

/** @param {Timeline | undefined} timeline */
function hasBuckets(timeline) {
  return Boolean(timeline?.steps.some(step => step.point?.from_buckets));
}

/** A line has no room for a mark, so this text stands beneath the charts. */
export function bucketsLegend() {
  return h("span.legend", {}, "The charts include response times that are estimated from histogram buckets.");
}

/** @param {string} color @param {string} name */
export function legendEntry(color, name) {
  return h("span.legend", {}, h("i", { style: `background: var(--${color})` }), name);
}

/** @param {Timeline} timeline @param {ChartOptions} options */
function rateChart(timeline, options) {
  const values = timeline.steps.map(step => step.rate);
  const largest = Math.max(0, ...values.map(Number));
  // The axis is scaled, so that its ticks are round numbers in either unit.
  const factor = largest >= 1 ? 1 : 60;
  const usual = usualLines(timeline, options.usual, "Rate", "soft", step => step.rate && step.rate * factor);
  return chart({
    ...timeAxis(timeline, options),
    isLog: false,
    label: options.title ?? "Rate",
    series: [{ label: "Rate", color: "accent", shape: "area", values: values.map(value => value && value * factor) }, ...usual],
    format: value => throughput(value / factor, largest).join(""),
    describe: index => {
      const step = timeline.steps[index];
      const rate = step.rate === null ? [] : [{ label: "Rate", value: throughput(step.rate, largest).join(" "), color: "accent" }];
      const before = seriesRows(usual, index, value => throughput(value / factor, largest).join(" "));
      const count = { label: options.countLabel ?? "Requests", value: stepCount(step, step.point?.count) };
      return { title: stepTitle(step), rows: [...rate, ...before, count] };
    },
  });
}

/** @param {Timeline} timeline */
function hasRejections({ steps }) {
  return steps.some(({ point }) => point && rejectionRate(point) > 0);
}

/** @param {Timeline} timeline @param {ChartOptions} options */
function errorChart(timeline, options) {
  const values = settledPoints(timeline).map(point => point?.error_rate ?? null);
  if (values.every(value => value === null)) {
    return placeholder(["To see errors, send events with a ", h("code", {}, "status"), " or ", h("code", {}, "error"), " field."]);
  }
  const rejections = settledPoints(timeline).map(point => (point?.statuses ? rejectionRate(point) : null));
  const others = usualLines(timeline, options.usual, "Error rate", "soft", step => step.point?.error_rate);
  if (hasRejections(timeline)) others.push({ label: "4xx", color: "amber", shape: "line", values: rejections });
  return chart({
    ...timeAxis(timeline, options),
    isLog: false,
    label: options.title ?? "Errors",
    series: [{ label: "Error rate", color: "errors", shape: "area", values }, ...others],
    format: percent,
    // Without a minimum, a single failure would look like an outage.
    yAtLeast: 0.05,
    yLimit: 1,
    describe: index => {
      const step = timeline.steps[index];
      const value = values[index];
      const rate = { label: "Error rate", value: value === null ? "–" : percent(value), color: "errors" };
      const failed = { label: "Failed", value: stepCount(step, step.point?.error_count) };
      return { title: stepTitle(step), rows: [rate, failed, ...seriesRows(others, index, percent)] };
    },
  });
}

/** @param {Timeline} timeline @param {ChartOptions} options */
function durationChart(timeline, options) {
  /** @type {ChartSeries[]} */
  const series = ["p99", "p95", "median"].map(label => ({
    label,
    color: label,
    shape: "line",
    values: settledPoints(timeline).map(point => (point && hasTimes(point) ? PERCENTILES[label].of(point) : null)),
    estimates: timeline.steps.map(step => Boolean(step.point?.from_buckets)),
  }));
  const usual = usualLines(timeline, options.usual, "p95", "p95", ({ point }) => point && PERCENTILES.p95.of(point));
  const estimates = usualSteps(timeline, options.usual).map(step => Boolean(step?.point?.from_buckets));
  series.push(...usual.map(line => ({ ...line, estimates })));
  return chart({
    ...timeAxis(timeline, options),
    label: options.title ?? "Response time",
    series,
    format: durationText,
    describe: index => ({ title: stepTitle(timeline.steps[index]), rows: seriesRows(series, index, durationText) }),
  });
}

export function percentileLegend() {
  return Object.keys(PERCENTILES).map(name => legendEntry(name, name));
}

/** @param {Timeline} timeline */
function errorLegend(timeline) {
  return hasRejections(timeline) && [legendEntry("amber", "4xx"), legendEntry("errors", "errors")];
}

/** @param {ChartKind} kind @param {string} subject @param {Timeline} timeline @param {ChartOptions} options */
export function singleChart(kind, subject, timeline, options) {
  const title = `${kind}: ${visibleName(subject)}`;
  const legend = { Rate: null, Errors: errorLegend(timeline), "Response time": percentileLegend() }[kind];
  const draw = { Rate: rateChart, Errors: errorChart, "Response time": durationChart }[kind];
  const tag = kind === "Response time" && hasBuckets(timeline) && bucketsTag();
  const caption = h("figcaption", {}, h("span", {}, title, tag), h("span.aside", {}, legend));
  return h("figure", {}, caption, draw(timeline, { ...options, title }));
}

/**
 * @param {Timeline | undefined} timeline absent while it is loading
 * @param {ChartOptions} given
 * @param {{rate?: Child, errors?: Child, duration?: Child}} asides what the header of each card shows beside the title
 */
export function redCharts(timeline, given, asides) {
  // A period before the first event would look like a usual rate of zero.
  const usual = given.usual?.timeline.steps.some(step => step.point) ? given.usual : undefined;
  const options = { ...given, usual };
  const legends = [
    usual && h("span.legend", {}, `Dashed lines: rate, error rate and p95, ${usual.name}.`),
    (hasBuckets(timeline) || hasBuckets(usual?.timeline)) && bucketsLegend(),
  ];
  return h(
    "div.charts",
    {},
    card("Rate", asides.rate, timeline ? rateChart(timeline, options) : placeholder()),
    card("Errors", [timeline && errorLegend(timeline), asides.errors], timeline ? errorChart(timeline, options) : placeholder()),
    card("Response time", [percentileLegend(), asides.duration], timeline ? durationChart(timeline, options) : placeholder()),
    legends.some(Boolean) && h("p.lines", {}, legends),
  );
}
