// Keeps the state of the page after the `#` of its URL, so that links and the back button restore it, also behind a proxy's path prefix.

import { DAY, HOUR, MINUTE, iso } from "./components/format.js";

/** The relative time ranges, shortest first. @type {Record<string, {ms: number, words: string}>} */
export const RANGES = {
  "5m": { ms: 5 * MINUTE, words: "5 minutes" },
  "15m": { ms: 15 * MINUTE, words: "15 minutes" },
  "30m": { ms: 30 * MINUTE, words: "30 minutes" },
  "1h": { ms: HOUR, words: "hour" },
  "3h": { ms: 3 * HOUR, words: "3 hours" },
  "6h": { ms: 6 * HOUR, words: "6 hours" },
  "12h": { ms: 12 * HOUR, words: "12 hours" },
  "24h": { ms: DAY, words: "24 hours" },
  "2d": { ms: 2 * DAY, words: "2 days" },
  "7d": { ms: 7 * DAY, words: "7 days" },
  "14d": { ms: 14 * DAY, words: "14 days" },
  "30d": { ms: 30 * DAY, words: "30 days" },
  "90d": { ms: 90 * DAY, words: "90 days" },
  "1y": { ms: 365 * DAY, words: "year" },
};

/** `/v1/top` returns curves for at most this many rows. */
export const ROWS_MAX = 200;

/** The days that the API accepts from start to end. */
export const DATE_LIMITS = { min: "1970-01-01", max: "2261-12-30" };

/** The percentages and the response times in ms that the API accepts for an objective. */
export const OBJECTIVE_LIMITS = { slo: { min: 0.000_001, max: 99.999_999_9 }, below: { min: 0.000_001, max: 100_000_000_000 } };

export const ALL_APPS = { incident: "", app: "", route: "", search: "", env: "", min: "" };

/** These parameters belong to one app. */
const NO_LABELS = { label: "", split: "", version: "", baseline: "" };

/** Links get truncated and edited, so an invalid value falls back to the default. @type {Record<keyof State, (text: string) => boolean>} */
const VALIDATORS = {
  view: text => ["calls", "cluster", "map", "objectives", "routes"].includes(text),
  incident: text => /^[0-9a-f]{16}$/.test(text),
  around: () => true,
  app: () => true,
  route: () => true,
  target: () => true,
  operation: () => true,
  label: () => true,
  split: text => text !== "route" && !text.includes(":"),
  version: () => true,
  baseline: () => true,
  env: () => true,
  range: text => Object.hasOwn(RANGES, text),
  from: isTime,
  to: isTime,
  date: isDate,
  tab: text => ["distribution", "slowest", "statuses", "calls", "labels", "objectives"].includes(text),
  search: () => true,
  by: text => /^(name|count|rate|error_rate|average|median|p95|p99|sum|p95_change)$/.test(text),
  order: text => ["asc", "desc"].includes(text),
  min: text => /^[1-9]\d{0,8}$/.test(text),
  rows: text => /^[1-9]\d*$/.test(text) && Number(text) <= ROWS_MAX,
  compare: text => ["day", "week"].includes(text),
  scale: text => text === "log",
  slo: text => isWithin(text, OBJECTIVE_LIMITS.slo),
  below: text => text === "none" || isWithin(text, OBJECTIVE_LIMITS.below),
  flagged: text => text === "all",
  tz: isZone,
  theme: text => ["light", "dark"].includes(text),
  wall: text => text === "on",
};

/** @param {string} text @param {{min: number, max: number}} limits */
function isWithin(text, { min, max }) {
  return /^\d+(\.\d+)?$/.test(text) && Number(text) >= min && Number(text) <= max;
}

/** @param {string} text */
function isTime(text) {
  return /^\d{4}-/.test(text) && Date.parse(text) >= 0 && Date.parse(text) < Date.UTC(2262);
}

/** `Date.parse` alone would turn 30 February into a day in March. @param {string} text */
export function isDate(text) {
  return isTime(text) && text <= DATE_LIMITS.max && iso(Date.parse(text)).slice(0, 10) === text;
}

/** @param {string} zone */
function isZone(zone) {
  try {
    return Boolean(new Intl.DateTimeFormat("en", { timeZone: zone }));
  } catch {
    return false;
  }
}

const systemZone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
export const LOCAL_ZONE = systemZone && isZone(systemZone) ? systemZone : "UTC";

/** Returns the values that filter the view, by label. `state.label` has a line for each, as `NAME:VALUE`. @param {State} state */
export function filtersOf({ label }) {
  const pairs = [...label.matchAll(/([^:\n]+):([^\n]+)/g)].filter(([, name]) => name !== "route");
  return new Map(pairs.map(([, name, value]) => [name, value]));
}

/** Returns `state.label` with another value of one label, or without that label. @param {State} state @param {string} name */
export function withFilter(state, name, value = "") {
  return [...filtersOf(state).set(name, value)].flatMap(pair => (pair[1] ? pair.join(":") : [])).join("\n");
}

/** Returns whether the view's events are stored by a label, or by `route`. @param {State} state @param {string} name */
export function canGroupBy(state, name) {
  return name === "route" ? !withFilter(state, "version") : !state.route || name === "version";
}

/** Drops the filters and the split that are not stored for the app or route. @param {State} state @returns {State} */
function withStoredLabels(state) {
  if (!state.app) return { ...state, ...NO_LABELS };
  const filters = [...filtersOf(state)].filter(([name]) => canGroupBy(state, name));
  const canSplit = canGroupBy(state, state.split) && !filtersOf(state).has(state.split);
  return { ...state, label: filters.map(pair => pair.join(":")).join("\n"), split: canSplit ? state.split : "" };
}

/** Omits empty values, and repeats `label` for each of its lines. @param {Params} params */
export function queryString(params) {
  const texts = Object.entries(params).map(([name, value]) => [name, String(value ?? "")]);
  const pairs = texts.flatMap(([name, text]) => (name === "label" ? text.split("\n") : [text]).map(one => [name, one]));
  return String(new URLSearchParams(pairs.filter(([, text]) => text)));
}

/** Only the view of an app's calls has a target, and that view has no route or label. @param {State} state @returns {State} */
function withStoredCalls(state) {
  if (state.view !== "calls") return { ...state, target: "", operation: "" };
  if (!state.app) return { ...state, view: "", target: "", operation: "" };
  return { ...state, ...NO_LABELS, route: "", operation: state.target && state.operation };
}

/** Returns the prefix of the apps in the selected environment. @param {State} state */
export function prefixOf({ app, env }) {
  return env && !app ? `${env}/` : "";
}

/** @returns {State} */
function parseState() {
  const given = new URLSearchParams(location.hash.slice(1));
  // Notifications name the incident of a notice in this way.
  if (given.has("notice")) given.set("incident", given.get("notice") ?? "");
  const entries = Object.entries(VALIDATORS).map(([name, isValid]) => {
    const text = name === "label" ? given.getAll(name).join("\n") : given.get(name);
    return [name, text && isValid(text) ? text : ""];
  });
  const state = withStoredCalls(withStoredLabels(Object.fromEntries(entries)));
  const isAbsolute = Date.parse(state.from) < Date.parse(state.to);
  const subject = state.app ? { view: state.view === "calls" ? "calls" : "" } : { route: "" };
  return { ...state, ...(isAbsolute ? { range: "" } : { from: "", to: "" }), ...subject };
}

let parsed = { hash: location.hash, state: parseState() };

export function currentState() {
  if (parsed.hash !== location.hash) parsed = { hash: location.hash, state: parseState() };
  return parsed.state;
}

/** Returns the link to the current state with some changes. @param {Partial<State>} changes */
export function link(changes) {
  const state = withStoredCalls(withStoredLabels({ ...currentState(), ...changes }));
  return `#${queryString(state).replaceAll("%3A", ":")}`;
}

/**
 * Returns the link to an app, a route or, without either, the overview. The time range is kept.
 * @param {string} app
 * @param {string} route
 * @param {Partial<State>} changes
 */
export function subjectLink(app = "", route = "", changes = {}) {
  const ofApp = { by: "", order: "", rows: "", date: "", ...NO_LABELS };
  // A minimum that suits routes can hide every app.
  const reset = { ...(app !== currentState().app && ofApp), ...(!(app && app === currentState().app) && { min: "" }) };
  return link({ ...reset, view: "", incident: "", around: "", tab: "", slo: "", below: "", app, route, ...changes });
}

/** Returns the link to the calls of an app, to one of their targets, or to one of its operations. @param {string} app */
export function callsLink(app, target = "", operation = "") {
  return subjectLink(app, "", { view: "calls", target, operation });
}

/** @param {Partial<State>} changes */
export function go(changes) {
  location.hash = link(changes);
}

/** Returns the name of the relative range, which applies if `from` and `to` are empty. @param {State} state */
export function rangeName(state) {
  // Objectives are defined over 30 days.
  return state.range || (state.view === "objectives" ? "30d" : "1h");
}

/** @param {State} state @returns {Span} */
export function selectedSpan(state) {
  if (state.from) return { from: Date.parse(state.from), to: Date.parse(state.to) };
  const to = Math.ceil(Date.now() / MINUTE) * MINUTE;
  return { from: to - RANGES[rangeName(state)].ms, to };
}

/** Extends a span to multiples of a step. @param {Span} span @param {number} stepMs @returns {Span} */
export function widen({ from, to }, stepMs) {
  return { from: Math.floor(from / stepMs) * stepMs, to: Math.ceil(to / stepMs) * stepMs };
}

/** Returns the state changes that select a span, in whole minutes. @param {Span} span */
export function absoluteRange(span) {
  const { from, to } = widen(span, MINUTE);
  return { range: "", from: iso(from), to: iso(to) };
}

/** Returns the state changes that select the shortest relative range of at least this length. @param {number} ms */
export function relativeRange(ms) {
  return { range: Object.keys(RANGES).find(name => RANGES[name].ms >= ms) ?? "1y", from: "", to: "" };
}

/** Returns the state changes that double the time range. @param {State} state */
export function zoomedOut(state) {
  const { from, to } = selectedSpan(state);
  const half = (to - from) / 2;
  if (!state.from) return relativeRange(4 * half);
  const end = Math.max(to, Math.min(to + half, Date.now()));
  return absoluteRange({ from: end - 4 * half, to: end });
}

/** Returns the `compare` parameter. A shift that is shorter than the range would compare the range with itself. @param {State} state */
export function comparisonOf(state) {
  const { from, to } = selectedSpan(state);
  return state.compare && to - from <= (state.compare === "day" ? DAY : 7 * DAY) ? state.compare : "previous";
}

/** @param {State} state */
export function sortingOf(state) {
  const by = state.by || "sum";
  return { by, order: state.order || (by === "name" ? "asc" : "desc") };
}
