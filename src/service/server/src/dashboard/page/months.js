// Calendar months as time ranges, in the page's time zone. A month is an ordinary fixed range, so other views keep it.

import { serverNow } from "./api.js";
import { localTime, parseLocalTime } from "./components/format.js";
import { dropdown } from "./components/widgets.js";
import { absoluteRange, go, selectedSpan } from "./state.js";

/** This month and the twelve before it. */
const MONTHS_OFFERED = 13;
const MONTH_NAME = new Intl.DateTimeFormat("en", { month: "long", year: "numeric", timeZone: "UTC" });

/** Returns the month that the time range is, such as `2026-11`, or else an empty string. @param {State} state */
export function selectedMonth(state) {
  const { from, to } = selectedSpan(state);
  const month = localTime(from).slice(0, 7);
  const span = monthSpan(month);
  return state.from && span.from === from && span.to === to ? month : "";
}

/** @param {State} state */
export function monthDropdown(state) {
  const chosen = selectedMonth(state);
  const current = localTime(serverNow()).slice(0, 7);
  const recent = Array.from({ length: MONTHS_OFFERED }, (_, back) => shiftedMonth(current, -back));
  /** @type {[string, string][]} */
  const choices = (recent.includes(chosen) ? recent : [chosen, ...recent]).map(month => [
    month,
    month ? MONTH_NAME.format(Date.parse(month)) : "Choose a month",
  ]);
  return dropdown("Calendar month", choices, chosen, month => month && go(absoluteRange(monthSpan(month))));
}

/** @param {string} month @param {number} count */
function shiftedMonth(month, count) {
  const date = new Date(month);
  date.setUTCMonth(date.getUTCMonth() + count);
  return date.toISOString().slice(0, 7);
}

/** @param {string} month @returns {Span} */
function monthSpan(month) {
  return { from: parseLocalTime(`${month}-01T00:00`), to: parseLocalTime(`${shiftedMonth(month, 1)}-01T00:00`) };
}
