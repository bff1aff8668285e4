// The distribution of response times: a heatmap over time, and a histogram.

import { stepCount, stepTitle, timeAxis } from "./charts.js";
import { compact, durationText, percent, whole } from "./format.js";
import { chart, logTicks } from "./plot.js";
import { PERCENTILES, bucketMark } from "./statistics.js";
import { totalCount } from "./timeline.js";
import { placeholder } from "./widgets.js";

/** The API's buckets have the bounds 2^(i/4) ms. */
const BUCKETS_PER_DOUBLING = 4;
/** A few equal values should not fill the whole chart. */
const BUCKET_COUNT_MIN = 12;

/** @param {number} ms */
function bucketPosition(ms) {
  return BUCKETS_PER_DOUBLING * Math.log2(ms);
}

/** @param {number} position */
function bucketBound(position) {
  return 2 ** (position / BUCKETS_PER_DOUBLING);
}

/**
 * Returns the range of bucket numbers that a chart shows. A log axis has no zero, so the zero bucket is placed below the lowest other one.
 * @param {Bucket[]} buckets
 */
function bucketScale(buckets) {
  const numbers = [...new Set(buckets.filter(bucket => bucket.low_ms > 0).map(bucket => Math.round(bucketPosition(bucket.low_ms))))];
  const lowest = numbers.length ? Math.min(...numbers) : -BUCKET_COUNT_MIN;
  const highest = Math.max(lowest, ...numbers);
  const margin = Math.max(1, Math.ceil((BUCKET_COUNT_MIN - (highest - lowest)) / 2));
  const low = lowest - margin;
  const numberOf = (/** @type {Bucket} */ bucket) => (bucket.low_ms > 0 ? Math.round(bucketPosition(bucket.low_ms)) : low);
  return { low, high: highest + 1 + margin, numberOf };
}

/** @param {number} number @param {Bucket | undefined} bucket */
function bucketTitle(number, bucket) {
  return `${durationText(bucket?.low_ms ?? bucketBound(number))} – ${durationText(bucket?.high_ms ?? bucketBound(number + 1))}`;
}

/** @param {Timeline} timeline of a series with `histogram=true` @param {ChartOptions} options */
export function heatmap(timeline, options) {
  const columns = timeline.steps.map(step => step.point?.histogram ?? []);
  const buckets = columns.flat();
  if (!buckets.length) return placeholder("No events.");
  const { low, high, numberOf } = bucketScale(buckets);
  const largest = buckets.reduce((most, bucket) => Math.max(most, bucket.count), 1);
  return chart({
    ...timeAxis(timeline, options),
    bands: [],
    label: "Response time heatmap",
    isLog: true,
    yRange: [bucketBound(low), bucketBound(high)],
    series: [{ label: "Requests", color: "accent", shape: "none", values: columns.map(() => bucketBound(low)) }],
    format: durationText,
    draw: (plot, color, pixel) => {
      plot.ctx.fillStyle = color("heat");
      timeline.steps.forEach((step, index) => {
        const left = pixel(step.from, "x");
        const width = Math.max(pixel(step.to, "x") - left, 1);
        for (const bucket of columns[index]) {
          const top = pixel(bucketBound(numberOf(bucket) + 1), "y");
          // The root keeps the few slow requests visible beside the many usual ones.
          plot.ctx.globalAlpha = 0.07 + 0.93 * (bucket.count / largest) ** 0.6;
          plot.ctx.fillRect(left, top, width > 6 ? width - 1 : width, pixel(bucketBound(numberOf(bucket)), "y") - top);
        }
      });
    },
    describe: (index, y) => {
      const step = timeline.steps[index];
      const column = columns[index];
      const fullest = column.toSorted((one, other) => other.count - one.count)[0];
      const number = y ? Math.floor(bucketPosition(y)) : fullest && numberOf(fullest);
      const bucket = column.find(one => numberOf(one) === number);
      const value = bucketMark(step.point) + stepCount(step, bucket?.count);
      const cell = number === undefined ? [] : [{ label: bucketTitle(number, bucket), value, color: "heat" }];
      return { title: stepTitle(step), rows: [...cell, { label: "All requests", value: stepCount(step, totalCount(column)) }] };
    },
  });
}

/** @param {Statistics} statistics of a query with `histogram=true` */
export function histogram(statistics) {
  const buckets = statistics.histogram ?? [];
  if (!buckets.length) return placeholder("No events.");
  const { low, high, numberOf } = bucketScale(buckets);
  const bars = Array.from({ length: high - low }, (_, index) => buckets.find(bucket => numberOf(bucket) === low + index));
  return chart({
    label: "Response time histogram",
    x: bars.map((_, index) => low + index + 0.5),
    xRange: [low, high],
    xTicks: {
      values: logTicks(bucketBound(low), bucketBound(high - 1), 6).map(bucketPosition),
      format: tick => durationText(bucketBound(tick)),
    },
    series: [{ label: "Requests", color: "heat", shape: "bars", values: bars.map(bucket => bucket?.count ?? null) }],
    format: count => (Number.isInteger(count) ? compact(count) : ""),
    draw: (plot, color, pixel) => {
      for (const [name, percentile] of Object.entries(PERCENTILES)) {
        const left = pixel(Math.max(bucketPosition(percentile.of(statistics)), low + 0.5), "x");
        plot.ctx.fillStyle = color(name);
        plot.ctx.fillRect(left, plot.bbox.top, 1.5 * devicePixelRatio, plot.bbox.height);
      }
    },
    describe: index => ({
      title: bucketTitle(low + index, bars[index]),
      rows: [
        { label: "Requests", value: bucketMark(statistics) + whole(bars[index]?.count ?? 0), color: "heat" },
        {
          label: "This fast or faster",
          value: bucketMark(statistics) + percent(totalCount(buckets.filter(bucket => numberOf(bucket) <= low + index)) / statistics.count),
        },
      ],
    }),
  });
}
