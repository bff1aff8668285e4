// What one sees, kept behind the `#` of the address: every link and the back button restore it, under any prefix of a proxy.

export const HOUR = 3_600_000;
export const DAY = 24 * HOUR;

/** @type {Record<string, {ms: number, words: string}>} */
export const RANGES = {
  "1h": { ms: HOUR, words: "hour" },
  "6h": { ms: 6 * HOUR, words: "6 hours" },
  "24h": { ms: DAY, words: "24 hours" },
  "7d": { ms: 7 * DAY, words: "7 days" },
  "30d": { ms: 30 * DAY, words: "30 days" },
};

/**
 * Links get cut and edited: a value that fails its check gives way to the default.
 * @type {Record<keyof Place, (text: string) => boolean>}
 */
const CHECKS = {
  view: text => ["changes", "cluster"].includes(text),
  app: () => true,
  range: text => Object.hasOwn(RANGES, text),
  until: text => /^\d{4}-/.test(text) && Date.parse(text) > 0,
  search: () => true,
  by: text => /^(name|count|average|median|p95|p99|p95_change)$/.test(text),
  order: text => ["asc", "desc"].includes(text),
  min: text => /^[1-9]\d{0,8}$/.test(text),
  rows: text => /^[1-9]\d*$/.test(text) && Number(text) <= 200,
  tz: isZone,
  theme: text => ["light", "dark"].includes(text),
  wall: text => text === "on",
};

/** @param {string} timeZone */
function isZone(timeZone) {
  try {
    return Boolean(new Intl.DateTimeFormat("en", { timeZone }));
  } catch {
    return false;
  }
}

/** @returns {Place} */
function parsePlace() {
  const given = new URLSearchParams(location.hash.slice(1));
  const entries = Object.entries(CHECKS).map(([name, check]) => {
    const text = given.get(name);
    return [name, text && check(text) ? text : ""];
  });
  return Object.fromEntries(entries);
}

let parsed = { hash: location.hash, place: parsePlace() };

export function here() {
  if (parsed.hash !== location.hash) parsed = { hash: location.hash, place: parsePlace() };
  return parsed.place;
}

/** The address of this place with some changes. @param {Partial<Place>} changes */
export function link(changes) {
  return `#${new URLSearchParams(Object.entries({ ...here(), ...changes }).filter(([, value]) => value))}`;
}

/** @param {Partial<Place>} changes */
export function go(changes) {
  location.hash = link(changes);
}

/** The name of the range that a place shows. @param {Place} place */
export function rangeOf(place) {
  if (place.view === "changes" && !place.app) return place.range === "24h" ? "24h" : "7d";
  return place.range || (place.app ? "24h" : "1h");
}

export function zone() {
  return here().tz || localZone;
}

const systemZone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
export const localZone = systemZone && isZone(systemZone) ? systemZone : "UTC";

/** @param {number} ms */
export function iso(ms) {
  return new Date(Math.max(ms, 0)).toISOString().replace(/\.\d+Z$/, "Z");
}

/** The parameters that ask for a range with the place's end. @param {Place} place @param {string} range @returns {Question} */
export function during(place, range = rangeOf(place)) {
  const end = Date.parse(place.until);
  return place.until ? { from: iso(end - RANGES[range].ms), to: iso(end), tz: zone() } : { last: range, tz: zone() };
}

/** Curves show a day at least: an hour has only one point. @param {Place} place */
export function curveRange(place) {
  return RANGES[rangeOf(place)].ms < DAY ? "24h" : rangeOf(place);
}

/** The value of `until` for a range that ends then: none if that is still to come. @param {number} end */
export function until(end) {
  return end > Date.now() ? "" : iso(end);
}
