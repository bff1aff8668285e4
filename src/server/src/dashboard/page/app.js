// The view of one app: its figures against last week, its curves, the running hour, and its hours or days.

import { ask, unless } from "./api.js";
import { bandChart } from "./chart.js";
import { rangeControls } from "./controls.js";
import { h } from "./dom.js";
import { FIGURES, FIGURE_NAMES, QUANTILES, time } from "./figures.js";
import { compact, counted, dayName, duration, span, whole } from "./format.js";
import { nothingHere } from "./nothing.js";
import { card, coverage, figureTile, head, heading, status, table, tile } from "./parts.js";
import { DAY, HOUR, RANGES, curveRange, during, iso, link, until } from "./place.js";

/** @type {Record<HourAnswer["state"], Tone>} */
const STATE_TONES = { open: "good", sealed: "plain", amended: "warn" };

/** @param {HourAnswer} hour @returns {Times} */
function timesOfHour(hour) {
  return { from: hour.hour, to: iso(Date.parse(hour.hour) + HOUR) };
}

/** @param {Numbers} numbers */
function numberCells(numbers) {
  return [
    h("td.number", {}, whole(numbers.count)),
    FIGURE_NAMES.map(name => h(`td.number.${name === "p95" ? "main" : "wide"}`, {}, time(FIGURES[name].of(numbers)))),
    h("td.number.wide", {}, time(numbers.max_ms)),
  ];
}

function numberHeads() {
  return [
    head("Events"),
    FIGURE_NAMES.map(name => head(FIGURES[name].label, name === "p95" ? "number" : "number.wide")),
    head("Max", "number.wide"),
  ];
}

/** @param {HourAnswer[]} hours */
function hoursCard(hours) {
  const rows = hours
    .toReversed()
    .map(hour =>
      h(
        "tr",
        {},
        h("th.period", { scope: "row" }, span(timesOfHour(hour))),
        numberCells(hour),
        h("td.number.wide", {}, status(STATE_TONES[hour.state], hour.late ? `${hour.state}, ${whole(hour.late)} late` : hour.state)),
      ),
    );
  return card("Hours", null, table("Hours", [head("Hour", "period"), numberHeads(), head("State", "number.wide")], rows));
}

/** @param {Point[]} days */
function daysCard(days) {
  const rows = days
    .toReversed()
    .map(day =>
      h(
        "tr",
        {},
        h(
          "th.period",
          { scope: "row" },
          h("a", { href: link({ range: "24h", until: until(Date.parse(day.to)) }), title: span(day) }, dayName(Date.parse(day.from))),
        ),
        numberCells(day),
      ),
    );
  return card("Days", null, table("Days", [head("Day", "period"), numberHeads()], rows));
}

/** @param {HourAnswer[]} hours */
function runningHour(hours) {
  const hour = hours.find(hour => Date.parse(hour.hour) === Math.floor(Date.now() / HOUR) * HOUR);
  const figures = hour && FIGURE_NAMES.map(name => h("span", {}, `${FIGURES[name].label} `, h("b", {}, time(FIGURES[name].of(hour)))));
  return h(
    "p.card.running",
    {},
    status(hour ? "good" : "plain", "This hour"),
    hour ? [h("b", {}, counted(hour.count, "event")), figures] : h("span", {}, "no events yet"),
  );
}

/**
 * The curves of a week before, moved onto these.
 * @param {Question} app
 * @param {Times} times
 * @param {SummaryAnswer} summary
 * @param {AbortSignal} signal
 */
async function lastWeek(app, times, summary, signal) {
  // Not always 168 hours: clocks get changed.
  const shift = summary.compared ? Date.parse(summary.to) - Date.parse(summary.compared.to) : 7 * DAY;
  const moved = (/** @type {Times} */ { from, to }, /** @type {number} */ by) => ({
    from: iso(Date.parse(from) + by),
    to: iso(Date.parse(to) + by),
  });
  /** @type {SeriesAnswer} */
  const { points } = await ask("v1/series", { ...app, ...moved(times, -shift) }, signal);
  // An hour without quarters may reach beyond the chart.
  const isWithin = (/** @type {Times} */ { to }) => Date.parse(to) <= Date.parse(times.to);
  return points.map(point => ({ ...point, ...moved(point, shift) })).filter(isWithin);
}

/** @type {View} */
export async function* appView(place, signal) {
  const [app, range] = [{ app_id: place.app, q: QUANTILES }, curveRange(place)];
  const back = h("a.back", { href: link({ app: "" }) }, place.view === "changes" ? "Changes" : "Apps");
  const title = (/** @type {Child} */ below) => heading([back, " ", h("bdi", {}, place.app)], below, rangeControls(place));
  /** @type {SummaryAnswer | undefined} */
  const summary = await unless(404, ask("v1/summary", { ...app, ...during(place), compare: "week" }, signal));
  if (!summary) return yield [title(null), await nothingHere(place, signal)];

  const isDay = range === "24h";
  /** @type {[SeriesAnswer, {hours: HourAnswer[]}, SeriesAnswer | false]} */
  const [hourly, { hours }, days] = await Promise.all([
    ask("v1/series", { ...app, ...during(place, range), step: "hour" }, signal),
    ask("v1/hours", { ...app, ...during(place, "24h") }, signal),
    !isDay && ask("v1/series", { ...app, ...during(place), step: "day" }, signal),
  ]);
  // Only a series reveals 15-minute windows: a summary of recent data is exact to the minute.
  const stepped = { ...app, step: isDay && hourly.cut?.window === "15m" ? "15m" : "hour" };
  /** @type {SeriesAnswer} */
  const series = stepped.step === "hour" ? hourly : await ask("v1/series", { ...stepped, ...during(place, range) }, signal);
  const earlier = await lastWeek(stepped, series, summary, signal);
  yield [
    title(coverage(summary)),
    h(
      "dl.tiles.six",
      {},
      tile("Events", compact(summary.count), summary.change ? `${compact(summary.change.before.count)} last week` : "no data last week"),
      FIGURE_NAMES.map(name => figureTile(name, summary, summary.change)),
      tile("Max", time(summary.max_ms), `min ${duration(summary.min_ms).join(" ")}`),
    ),
    !place.until && runningHour(hours),
    h("div.tall", {}, card(`Response times, ${RANGES[range].words}`, null, bandChart({ series, earlier, chosen: summary }))),
    days ? daysCard(days.points) : hoursCard(hours),
  ];
}
