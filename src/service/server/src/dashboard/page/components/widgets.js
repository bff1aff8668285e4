// The building blocks of all views: icons, cards, tiles, tables and messages.

import { h } from "./dom.js";
import { moment, visibleName } from "./format.js";

const ICONS = {
  search: "M7 12A5 5 0 1 0 7 2a5 5 0 0 0 0 10Zm7 2-3.4-3.4",
  zoomOut: "M7 12A5 5 0 1 0 7 2a5 5 0 0 0 0 10Zm7 2-3.4-3.4M5 7h4",
  left: "M10 3.5 5.5 8l4.5 4.5",
  right: "m6 3.5 4.5 4.5L6 12.5",
  close: "m4.5 4.5 7 7m0-7-7 7",
  down: "m4.5 6.5 3.5 3.5 3.5-3.5",
  theme: "M13.5 9.5A6 6 0 0 1 6.5 2.5a6 6 0 1 0 7 7Z",
  wall: "M2 6V2h4m4 0h4v4m0 4v4h-4m-4 0H2v-4",
  leave: "M6 2H3v12h3m4-9 3 3-3 3m3-3H6",
  clock: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12Zm0-9v3l2 1.5",
  check: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12ZM5.5 8.2l1.8 1.8 3.2-3.7",
  pulse: "M1.5 8.5h3l2-5 3 9 2-4h3",
  lock: "M3.5 7h9v7h-9Zm2 0V4.5a2.5 2.5 0 0 1 5 0V7",
  alert: "M8 2.5 14 13H2Zm0 4V9m0 2v.01",
  silent: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12ZM3.8 3.8l8.4 8.4",
  download: "M8 2.5v8m-3-3 3 3 3-3M3 13.5h10",
  upload: "M8 10.5v-8m-3 3 3-3 3 3M3 13.5h10",
  link: "m6.5 9.5 3-3M7 4.5l1-1a3.2 3.2 0 0 1 4.5 4.5l-1 1M9 11.5l-1 1A3.2 3.2 0 0 1 3.5 8l1-1",
};

/** @param {keyof typeof ICONS} name */
export function icon(name) {
  return h("svg.icon", { viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d: ICONS[name] }));
}

/** Shows the name of an app or route. @param {string} name */
export function nameText(name) {
  return h("bdi", {}, visibleName(name));
}

/** @param {[string, string]} parts a number and its unit */
export function amount([number, unit]) {
  return [number, " ", h("span.unit", {}, unit)];
}

/** Marks a problem or a request whose events were generated from histogram buckets. */
export function bucketsTag() {
  return h("span.tag", { title: "The response times are estimated from histogram buckets" }, "from buckets");
}

/** Says what a list cannot show, with its times in the page's zone. @param {Gap[]} [gaps] */
export function gapsRemark(gaps = []) {
  const text = gaps.map(gap => gap.detail).join(" ");
  return text && h("p.remark.gaps", {}, text.replace(/\d{4}-[\d-]+T[\d:]+Z/g, time => moment(Date.parse(time))));
}

/** Shows the parts of a message that are between backticks as code. @param {string} text */
export function withCode(text) {
  return visibleName(text)
    .split(/`([^`]+)`/)
    .map((part, index) => (index % 2 ? h("code", {}, part) : part));
}

/** @param {string} title @param {Child} aside @param {Child[]} body */
export function card(title, aside, ...body) {
  return h("section.card", {}, h("header", {}, h("h2", {}, title), h("div.aside", {}, aside)), body);
}

/** @param {string} label @param {Child} value @param {Child} note */
export function tile(label, value, note) {
  return h("div.tile", {}, h("dt", {}, label), h("dd.value", {}, value), h("dd.note", {}, note));
}

/** @param {string} name @param {Child} heads @param {Child} rows */
export function table(name, heads, rows) {
  return h("div.scrolls", {}, h("table", { "aria-label": name }, h("thead", {}, h("tr", {}, heads)), h("tbody", {}, rows)));
}

/** @param {string} label @param {string} classes */
export function head(label, classes = "number") {
  return h(`th.${classes}`, { scope: "col" }, label);
}

/** @param {Tone} tone @param {string} text */
export function statusText(tone, text) {
  return h(`span.status.${tone}`, {}, text);
}

/** A horizontal bar. The number that it shows must be in the text beside it. @param {number} fraction @param {string} tone */
export function meter(fraction, tone = "") {
  return h(`span.meter.${tone}`, {}, h("span", { style: `width: ${(100 * Math.min(Math.max(fraction, 0), 1)).toFixed(1)}%` }));
}

/** Stands in for a chart that is loading, or with a text, for one that has no data. @param {Child} [text] */
export function placeholder(text) {
  return h(`div.placeholder.${text ? "" : "pending"}`, {}, text && h("p", {}, text));
}

/** Stands in for a view that has nothing to show. @param {keyof typeof ICONS} sign @param {string} title @param {Child[]} rest */
export function message(sign, title, ...rest) {
  return h("section.card.message", {}, h("div.sign", {}, icon(sign)), h("h2", {}, title), rest);
}

/** @param {Child} title @param {Child} subtitle @param {Child[]} controls */
export function pageHeading(title, subtitle, ...controls) {
  return [h("div.titles", {}, h("h1", {}, title), h("p.coverage", {}, subtitle)), h("div.controls", {}, controls)];
}

/**
 * @param {string} label
 * @param {[string, string][]} choices values and their texts
 * @param {string} chosen
 * @param {(value: string) => void} choose
 */
export function dropdown(label, choices, chosen, choose) {
  return h(
    "select.control",
    { "aria-label": label, onchange: event => choose(event.target.value) },
    choices.map(([value, text]) => h("option", { value, selected: value === chosen }, text)),
  );
}
