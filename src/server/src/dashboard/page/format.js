// Numbers and times as people read them.

import { DAY, zone } from "./place.js";

const THREE_DIGITS = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const WHOLE = new Intl.NumberFormat("en");

/** @param {number} count */
export function whole(count) {
  return WHOLE.format(count);
}

/** @param {number} count */
export function compact(count) {
  return count < 100_000 ? whole(count) : COMPACT.format(count);
}

/** @param {number} count @param {string} noun */
export function counted(count, noun) {
  return `${whole(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** A response time and its unit. @param {number} ms @returns {[string, string]} */
export function duration(ms) {
  if (ms >= 120_000) return [THREE_DIGITS.format(ms / 60_000), "min"];
  if (ms >= 999.5) return [THREE_DIGITS.format(ms / 1000), "s"];
  return ms > 0 && ms < 0.1 ? [THREE_DIGITS.format(ms * 1000), "µs"] : [THREE_DIGITS.format(ms), "ms"];
}

/** @param {number} count @returns {[string, string]} */
export function bytes(count) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(count, 1)) / 10));
  return [THREE_DIGITS.format(count / 1024 ** power), ["B", "KiB", "MiB", "GiB", "TiB"][power]];
}

/** The size of a change without its direction: `25%`, or `3.1×`. @param {number} ratio */
export function growth(ratio) {
  if (ratio >= 2) return `${COMPACT.format(Number(ratio.toFixed(1)))}×`;
  const percent = Math.abs(ratio - 1) * 100;
  return percent < 0.5 ? "<1%" : `${percent.toFixed(0)}%`;
}

/** Making a format takes longer than drawing a row. @type {Map<string, Intl.DateTimeFormat>} */
const clocks = new Map();

/** What clocks and calendars of the chosen zone show. @param {number} ms */
function shown(ms) {
  const timeZone = zone();
  const clock =
    clocks.get(timeZone) ??
    new Intl.DateTimeFormat("en", {
      timeZone,
      hourCycle: "h23",
      year: "numeric",
      month: "2-digit",
      day: "2-digit",
      hour: "2-digit",
      minute: "2-digit",
    });
  clocks.set(timeZone, clock);
  return Object.fromEntries(clock.formatToParts(ms).map(part => [part.type, part.value]));
}

/** `20:15` @param {number} ms */
export function timeOfDay(ms) {
  const { hour, minute } = shown(ms);
  return `${hour}:${minute}`;
}

/** `2026-11-22` @param {number} ms */
export function isoDate(ms) {
  const { year, month, day } = shown(ms);
  return `${year}-${month}-${day}`;
}

/** `Sun 22 Nov`, with the year if it is another. @param {number} ms */
export function dayName(ms) {
  const [weekday, day, month, year] = new Date(isoDate(ms)).toUTCString().split(/,? /);
  return `${weekday} ${Number(day)} ${month}${year === shown(Date.now()).year ? "" : ` ${year}`}`;
}

/** @param {number} ms */
export function moment(ms) {
  return `${dayName(ms)}, ${timeOfDay(ms)}`;
}

/** `Sun 22 Nov, 20:00 – 21:00` @param {Times} times */
export function span(times) {
  const [from, to] = [Date.parse(times.from), Date.parse(times.to)];
  return `${moment(from)} – ${isoDate(from) === isoDate(to - 1) && to - from < DAY ? timeOfDay(to) : moment(to)}`;
}

/** When a day of the chosen zone ends. @param {string} date `2026-11-22` */
export function endOfDay(date) {
  const wanted = Date.parse(date) + DAY;
  const nearer = (/** @type {number} */ guess) => guess + wanted - Date.parse(`${isoDate(guess)}T${timeOfDay(guess)}Z`);
  // Twice, because the zone's offset may change between the guess and the moment.
  return nearer(nearer(wanted));
}
