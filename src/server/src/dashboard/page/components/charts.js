// The charts of rate, errors and duration over time.

import { h } from "./dom.js";
import { durationText, percent, spanText, throughput, whole } from "./format.js";
import { chart } from "./plot.js";
import { PERCENTILES } from "./statistics.js";
import { card, placeholder } from "./widgets.js";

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
  return `${spanText(step)}${step.isRunning ? " (in progress)" : ""}`;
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

/** @param {Timeline} timeline @param {ChartOptions} options */
function rateChart(timeline, options) {
  const values = timeline.steps.map(step => step.rate);
  const largest = Math.max(0, ...values.map(Number));
  // The axis is scaled, so that its ticks are round numbers in either unit.
  const factor = largest >= 1 ? 1 : 60;
  return chart({
    ...timeAxis(timeline, options),
    isLog: false,
    label: "Rate",
    series: [{ label: "Rate", color: "accent", shape: "area", values: values.map(value => value && value * factor) }],
    format: value => throughput(value / factor, largest).join(""),
    describe: index => {
      const step = timeline.steps[index];
      const rate = step.rate === null ? [] : [{ label: "Rate", value: throughput(step.rate, largest).join(" "), color: "accent" }];
      return { title: stepTitle(step), rows: [...rate, { label: "Requests", value: whole(step.point?.count ?? 0) }] };
    },
  });
}

/** @param {Timeline} timeline @param {ChartOptions} options */
function errorChart(timeline, options) {
  const values = settledPoints(timeline).map(point => point?.error_rate ?? null);
  if (values.every(value => value === null)) {
    return placeholder(["To see errors, send events with a ", h("code", {}, "status"), " or ", h("code", {}, "error"), " field."]);
  }
  return chart({
    ...timeAxis(timeline, options),
    isLog: false,
    label: "Errors",
    series: [{ label: "Error rate", color: "errors", shape: "area", values }],
    format: percent,
    // Without a minimum, a single failure would look like an outage.
    yAtLeast: 0.05,
    yLimit: 1,
    describe: index => {
      const step = timeline.steps[index];
      const value = values[index];
      const rate = { label: "Error rate", value: value === null ? "–" : percent(value), color: "errors" };
      return { title: stepTitle(step), rows: [rate, { label: "Failed", value: whole(step.point?.error_count ?? 0) }] };
    },
  });
}

/** @param {Timeline} timeline @param {ChartOptions} options */
function durationChart(timeline, options) {
  /** @type {ChartSeries[]} */
  const series = ["p99", "p95", "p50"].map(label => ({
    label,
    color: label,
    shape: "line",
    values: settledPoints(timeline).map(point => (point ? PERCENTILES[label].of(point) : null)),
  }));
  return chart({
    ...timeAxis(timeline, options),
    label: "Duration",
    series,
    format: durationText,
    describe: index => ({
      title: stepTitle(timeline.steps[index]),
      rows: series.map(({ label, color, values }) => ({ label, color, value: values[index] === null ? "–" : durationText(values[index]) })),
    }),
  });
}

export function percentileLegend() {
  return Object.keys(PERCENTILES).map(name => h("span.legend", {}, h("i", { style: `background: var(--${name})` }), name));
}

/**
 * @param {Timeline | undefined} timeline absent while it is loading
 * @param {ChartOptions} options
 * @param {{rate?: Child, errors?: Child, duration?: Child}} asides what the header of each card shows beside the title
 */
export function redCharts(timeline, options, asides) {
  return h(
    "div.charts",
    {},
    card("Rate", asides.rate, timeline ? rateChart(timeline, options) : placeholder()),
    card("Errors", asides.errors, timeline ? errorChart(timeline, options) : placeholder()),
    card("Duration", [percentileLegend(), asides.duration], timeline ? durationChart(timeline, options) : placeholder()),
  );
}
