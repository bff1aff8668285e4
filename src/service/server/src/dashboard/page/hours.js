// The table of one day by hour, for an app or a route. Hours are stored in UTC, so the table ignores the page's time zone.

import { ifAvailable, query, serverNow } from "./api.js";
import { h } from "./components/dom.js";
import { DAY, HOUR, iso, spanOf, whole } from "./components/format.js";
import { BUCKETS_NOTE, averageAmount, errorRateText, extremeAmount, latencyAmount } from "./components/statistics.js";
import { card, head, icon, placeholder, table } from "./components/widgets.js";
import { iconLink } from "./controls.js";
import { csvButton, fetchCsv } from "./download.js";
import { apartText } from "./lacks.js";
import { DATE_LIMITS, go, isDate, link, selectedSpan, widen } from "./state.js";

/** A whole day would push the rest of an app's page off the second screen. */
const HOURS_SHOWN = 6;

/** @type {[label: string, cell: (hour: Point) => Child][]} */
const HOUR_COLUMNS = [
  ["Count", hour => `${hour.estimated ? "≈" : ""}${whole(hour.count)}`],
  ["Average", averageAmount],
  ["Min", hour => extremeAmount(hour, "min")],
  ["Median", hour => latencyAmount(hour, hour.median_ms)],
  ["Max", hour => extremeAmount(hour, "max")],
  ["Errors", hour => h(`span.errors.${hour.error_rate ? "" : "plain"}`, {}, errorRateText(hour))],
];

/** Queries a series, because `/v1/hours` cannot select a route or a label. @param {State} state @returns {Source<HoursResult>} */
export function hoursSource(state) {
  const day = Date.parse(selectedDate(state));
  const { from, to } = rangeOfTwoDates(state) ?? { from: day, to: day + DAY };
  const params = { app_id: state.app, route: state.route, label: state.label, from: iso(from), to: iso(to), step: "hour" };
  return {
    key: ["hours", params],
    isOptional: true,
    load: async signal => ({ params, ...(await ifAvailable(query("v1/series", params, signal))) }),
  };
}

/** @param {State} state @param {HoursResult | undefined} hours @param {string} name for the download */
export function hoursCard(state, hours, name) {
  const load = hours?.points?.length ? () => fetchCsv("v1/series", hours.params) : undefined;
  const controls = [dateControls(state), csvButton("Download hours as CSV", `${selectedDate(state)} ${name}`, load)];
  return h("div.hours", {}, card("By hour (UTC)", controls, hours ? hoursTable(state, hours) : placeholder()));
}

/** Returns the chosen date, or else the last day of the time range that has begun. @param {State} state */
function selectedDate(state) {
  return state.date || utcDate(state.to ? Math.min(selectedSpan(state).to - 1, serverNow()) : serverNow());
}

/** A local day lies in two dates, so the table then has the hours of the time range. @param {State} state */
function rangeOfTwoDates(state) {
  const range = widen(selectedSpan(state), HOUR);
  const isDay = state.from && !state.date && range.to - range.from <= DAY + HOUR;
  return isDay && utcDate(range.from) < selectedDate(state) ? range : undefined;
}

/** @param {number} ms */
function utcDate(ms) {
  return iso(ms).slice(0, 10);
}

/** @param {State} state */
function dateControls(state) {
  const date = selectedDate(state);
  const [previous, next] = [-DAY, DAY].map(shiftMs => utcDate(Date.parse(date) + shiftMs));
  return h(
    "div.segments",
    {},
    iconLink("Previous day", date > DATE_LIMITS.min && link({ date: previous }), icon("left")),
    h("input", {
      type: "date",
      "aria-label": "Date",
      ...DATE_LIMITS,
      value: rangeOfTwoDates(state) ? "" : date,
      // Each key changes the field, so a year that is being typed passes through 0002, 0020 and 0202.
      onchange: ({ target }) => {
        if (!isDate(target.value)) return;
        // The back button must reset the field even if this date has not been rendered yet.
        target.defaultValue = target.value;
        go({ date: target.value });
      },
    }),
    iconLink("Next day", date < utcDate(serverNow()) && link({ date: next }), icon("right")),
  );
}

/**
 * Returns all hours of a chosen date, or else the last ones that begin before the end of the time range.
 * @param {State} state @param {Point[]} points oldest first
 */
function shownHours(state, points) {
  if (state.date || rangeOfTwoDates(state)) return points;
  const begun = state.to ? points.filter(hour => spanOf(hour).from < selectedSpan(state).to) : points;
  return points.slice(0, Math.max(begun.length, HOURS_SHOWN)).slice(-HOURS_SHOWN);
}

/** @param {State} state @param {HoursResult} hours */
function hoursTable(state, hours) {
  const { points } = hours;
  const date = selectedDate(state);
  const period = rangeOfTwoDates(state) ? "in the time range" : `on ${date}`;
  if (!points) return h("p.remark", {}, "The hours are unavailable at the moment.");
  if (!points.length) return h("p.remark", {}, apartText(hours) ?? `No requests ${period}.`);
  const heads = [head("Hour", ""), HOUR_COLUMNS.map(([label]) => head(label))];
  const shown = shownHours(state, points);
  const isCut = shown.length < points.length;
  const rows = shown.map(hour => {
    const cells = HOUR_COLUMNS.map(([, cell]) => h("td.number", {}, cell(hour)));
    return h("tr", {}, h("th", { scope: "row" }, hour.from.slice(11, 16)), cells);
  });
  const notes = [
    apartText(hours) ?? (!isCut && `All hours with requests ${period}.`),
    shown.some(hour => spanOf(hour).to > serverNow()) && " The last hour is in progress.",
    shown.some(hour => hour.estimated) && " Counts with ≈ are estimated from sampled requests.",
    shown.some(hour => hour.from_buckets) && ` ${BUCKETS_NOTE}`,
  ];
  const more = isCut && h("a", { href: link({ date }) }, `Show all ${points.length} hours`);
  return [table("By hour", heads, rows), h("footer", {}, h("span", {}, notes), more)];
}
