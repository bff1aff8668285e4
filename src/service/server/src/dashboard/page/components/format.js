// Formats numbers, names and times.

const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const THREE_DIGITS = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const TWO_DIGITS = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });
const HUNDREDTHS = new Intl.NumberFormat("en", { maximumFractionDigits: 2 });
const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/** @param {number} count */
export function whole(count) {
  return WHOLE.format(count);
}

/** @param {number} count */
export function compact(count) {
  return count < 100_000 ? whole(count) : COMPACT.format(count);
}

/** Formats a count of requests or calls, with a mark if it is estimated from samples. @param {{count: number, estimated?: boolean}} numbers */
export function countText({ count, estimated }) {
  return `${estimated ? "≈" : ""}${compact(count)}`;
}

/** @param {number} count @param {string} noun */
export function counted(count, noun) {
  return `${whole(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** Returns a duration and its unit. @param {number} ms @returns {[string, string]} */
export function duration(ms) {
  if (ms >= 2 * DAY) return [THREE_DIGITS.format(ms / DAY), "d"];
  if (ms >= 2 * HOUR) return [THREE_DIGITS.format(ms / HOUR), "h"];
  if (ms >= 2 * MINUTE) return [THREE_DIGITS.format(ms / MINUTE), "min"];
  if (ms >= 999.5) return [THREE_DIGITS.format(ms / SECOND), "s"];
  return ms > 0 && ms < 0.1 ? [THREE_DIGITS.format(ms * 1000), "µs"] : [THREE_DIGITS.format(ms), "ms"];
}

/** @param {number} ms */
export function durationText(ms) {
  return duration(ms).join(" ");
}

/** Returns a rounded length of time, such as `15 min`. @param {number} ms */
export function elapsed(ms) {
  if (ms >= 2 * DAY) return `${whole(ms / DAY)} days`;
  if (ms >= 2 * HOUR || ms === HOUR) return `${whole(ms / HOUR)} h`;
  return ms >= MINUTE ? `${whole(ms / MINUTE)} min` : `${whole(ms / SECOND)} s`;
}

/**
 * Returns a rate and its unit.
 * @param {number} perSecond
 * @param {number} largest the largest rate that is shown beside it, which selects the unit
 * @returns {[string, string]}
 */
export function throughput(perSecond, largest = perSecond) {
  const value = largest >= 1 ? perSecond : perSecond * 60;
  return [value >= 1000 ? compact(value) : (value < 1 ? TWO_DIGITS : THREE_DIGITS).format(value), largest >= 1 ? "/s" : "/min"];
}

/** Never rounds to 0% or 100%, because "none" and "all" mean more than "few" and "most". @param {number} fraction */
export function percent(fraction) {
  if (fraction > 0 && fraction < 0.0001) return "<0.01%";
  if (fraction > 0.999 && fraction < 1) return `${Math.floor(fraction * 10_000) / 100}%`;
  return `${(fraction < 0.01 ? HUNDREDTHS : THREE_DIGITS).format(fraction * 100)}%`;
}

/** @param {number} count @returns {[string, string]} */
export function bytes(count) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(count, 1)) / 10));
  return [THREE_DIGITS.format(count / 1024 ** power), ["B", "KiB", "MiB", "GiB", "TiB"][power]];
}

/** Returns the size of a change without its direction: `25%` or `3.1×`. @param {number} ratio */
export function growth(ratio) {
  if (ratio >= 2) return `${COMPACT.format(Number(ratio.toFixed(1)))}×`;
  const change = Math.abs(ratio - 1) * 100;
  return change < 0.5 ? "<1%" : `${change.toFixed(0)}%`;
}

/** Spells out the characters that would reorder a name or make it look like another one. @param {string} name */
export function visibleName(name) {
  const hidden =
    name === name.normalize() ? /(?!(?<=[^ -~])[\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\u00a0]/gu : /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{M}]/gu;
  return name
    .replace(hidden, character => `‹U+${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}›`)
    .replace(/^ +| +$| {2,}/g, blanks => "␣".repeat(blanks.length));
}

/** Shortens a name for a chart or a sentence. Both ends stay, because pods differ at the end. @param {string} name */
export function shortName(name) {
  const letters = Array.from(name);
  return visibleName(letters.length > 28 ? `${letters.slice(0, 15).join("")}…${letters.slice(-12).join("")}` : name);
}

/** @param {string} zone */
function newClock(zone) {
  const digits = "2-digit";
  return new Intl.DateTimeFormat("en", {
    timeZone: zone,
    hourCycle: "h23",
    year: "numeric",
    month: digits,
    day: digits,
    hour: digits,
    minute: digits,
    second: digits,
  });
}

let clockZone = "UTC";
let clock = newClock(clockZone);

/** Sets the zone in which all times are shown. @param {string} zone */
export function setTimeZone(zone) {
  if (zone !== clockZone) clock = newClock(zone);
  clockZone = zone;
}

export function timeZone() {
  return clockZone;
}

/** Returns the local time as `2026-11-22T20:15:03`. @param {number} ms */
export function localTime(ms) {
  const { year, month, day, hour, minute, second } = Object.fromEntries(clock.formatToParts(ms).map(part => [part.type, part.value]));
  return `${year}-${month}-${day}T${hour}:${minute}:${second}`;
}

/** Parses a local time such as `2026-11-22T20:15`. @param {string} text */
export function parseLocalTime(text) {
  const wanted = Date.parse(`${text}Z`);
  const refine = (/** @type {number} */ guess) => guess + wanted - Date.parse(`${localTime(guess)}Z`);
  // Twice, because the zone's offset may change between the first guess and the result.
  return refine(refine(wanted));
}

/** Returns `2026-11-22T20:15:00Z`. @param {number} ms */
export function iso(ms) {
  return new Date(Math.max(ms, 0)).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Returns `20:15`, or `20:15:03` if the seconds are not zero. @param {number} ms */
export function timeOfDay(ms) {
  return localTime(ms).slice(11).replace(/:00$/, "");
}

/** Returns `Sun 22 Nov`, with the year unless it is the current one. @param {number} ms */
export function dayName(ms) {
  const [weekday, day, month, year] = new Date(localTime(ms).slice(0, 10)).toUTCString().split(/,? /);
  return `${weekday} ${Number(day)} ${month}${localTime(Date.now()).startsWith(year) ? "" : ` ${year}`}`;
}

/** @param {number} ms */
export function moment(ms) {
  return `${dayName(ms)}, ${timeOfDay(ms)}`;
}

/** Returns the time to the second, with its day if that is not obvious. @param {number} ms */
export function recentTime(ms) {
  return Date.now() - ms < DAY / 2 ? timeOfDay(ms) : moment(ms);
}

/** Returns `Sun 22 Nov, 20:00 – 21:00`. @param {Span} span */
export function spanText({ from, to }) {
  return `${moment(from)} – ${dayName(from) === dayName(to - 1) && to - from < DAY ? timeOfDay(to) : moment(to)}`;
}

/** @param {Period} period @returns {Span} */
export function spanOf(period) {
  return { from: Date.parse(period.from), to: Date.parse(period.to) };
}

/** Turns the `detail` of an error into a sentence. @param {string} detail */
export function sentence(detail) {
  return `${detail.charAt(0).toUpperCase()}${detail.slice(1)}${/[.?!]$/.test(detail) ? "" : "."}`;
}
