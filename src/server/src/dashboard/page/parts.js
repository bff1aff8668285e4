// What the views are made of: cards, tiles, tables and messages.

import { h } from "./dom.js";
import { FIGURES, changeBadge, time } from "./figures.js";
import { moment, span } from "./format.js";
import { go, here, link, localZone, zone } from "./place.js";

const ICONS = {
  search: "M7 12A5 5 0 1 0 7 2a5 5 0 0 0 0 10Zm7 2-3.4-3.4",
  earlier: "M10 3.5 5.5 8l4.5 4.5",
  later: "m6 3.5 4.5 4.5L6 12.5",
  theme: "M13.5 9.5A6 6 0 0 1 6.5 2.5a6 6 0 1 0 7 7Z",
  wall: "M2 6V2h4m4 0h4v4m0 4v4h-4m-4 0H2v-4",
  leave: "M6 2H3v12h3m4-9 3 3-3 3m3-3H6",
  clock: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12Zm0-9v3l2 1.5",
  pulse: "M1.5 8.5h3l2-5 3 9 2-4h3",
  lock: "M3.5 7h9v7h-9Zm2 0V4.5a2.5 2.5 0 0 1 5 0V7",
  alert: "M8 2.5 14 13H2Zm0 4V9m0 2v.01",
};

/** @type {Record<string, string>} */
const WINDOWS = { "1m": "whole minutes", "5m": "5 minutes", "15m": "15 minutes", "1h": "whole hours" };

/** @param {keyof typeof ICONS} name */
export function icon(name) {
  return h("svg.icon", { viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d: ICONS[name] }));
}

/** @param {string} title @param {Child} aside @param {Child[]} content */
export function card(title, aside, ...content) {
  return h("section.card", {}, h("header", {}, h("h2", {}, title), h("div.aside", {}, aside)), content);
}

/** @param {string} label @param {Child} value @param {Child} note */
export function tile(label, value, note) {
  return h("div.tile", {}, h("dt", {}, label), h("dd.value", {}, value), h("dd.note", {}, note));
}

/** @param {FigureName} name @param {Numbers} numbers @param {Comparison | undefined} change against a week before */
export function figureTile(name, numbers, change) {
  const figure = FIGURES[name];
  const note = change ? [changeBadge(figure.change(change)), h("span", {}, "vs. last week")] : "no data last week";
  return tile(figure.label, time(figure.of(numbers)), note);
}

/** @param {string} name @param {Child} heads @param {Child} rows */
export function table(name, heads, rows) {
  return h("div.scrolls", {}, h("table", { "aria-label": name }, h("thead", {}, h("tr", {}, heads)), h("tbody", {}, rows)));
}

/** @param {string} label @param {string} classes */
export function head(label, classes = "number") {
  return h(`th.${classes}`, { scope: "col" }, label);
}

/** The first cell of an app's row. @param {string} app @param {Partial<Place>} changes @param {Child} [note] */
export function appCell(app, changes, note) {
  return h("th.name", { scope: "row" }, h("a", { href: link({ app, ...changes }), title: app }, h("bdi", {}, app)), note);
}

/** @param {Tone} tone @param {string} text */
export function status(tone, text) {
  return h(`span.status.${tone}`, {}, text);
}

/**
 * What stands in the place of a view that has nothing to show.
 * @param {keyof typeof ICONS} sign
 * @param {string} title
 * @param {Child[]} rest
 */
export function message(sign, title, ...rest) {
  return h("section.card.message", {}, h("div.sign", {}, icon(sign)), h("h2", {}, title), rest);
}

/** Links of which one is chosen. @param {string} name @param {[string, Partial<Place>, boolean][]} choices */
export function segments(name, choices) {
  return h(
    "div.segments",
    { role: "group", "aria-label": name },
    choices.map(([label, changes, isChosen]) => h("a", { href: link(changes), "aria-current": isChosen && "true" }, label)),
  );
}

/** Leaves out apps of few events, whose quantiles are mostly chance. @param {string} chosen */
export function leastEvents(chosen) {
  const counts = [...new Set(["1", "30", "100", "1000", chosen])];
  return h(
    "select.control",
    { "aria-label": "Minimum number of events", onchange: event => go({ min: event.target.value }) },
    counts.map(count => h("option", { value: count, selected: count === chosen }, count === "1" ? "Any count" : `≥ ${count} events`)),
  );
}

/** Says which range the numbers are really of. @param {Covered} answer */
export function coverage(answer) {
  // A live range ends with the current minute, which may already be over by the browser's clock.
  const isRunning = !here().until || Date.parse(answer.to) > Date.now();
  const other = zone() === localZone ? "UTC" : localZone;
  return h(
    "p.coverage",
    {},
    isRunning ? `${moment(Date.parse(answer.from))} – now` : span(answer),
    " · ",
    other === zone() ? other : h("a", { href: link({ tz: other === localZone ? "" : other }), title: `Show times in ${other}` }, zone()),
    answer.cut && h("span", { title: `Requested range: ${span(answer.cut.asked)}` }, ` · rounded to ${WINDOWS[answer.cut.window]}`),
  );
}

/** @param {Child} title @param {Child} below @param {Child[]} controls */
export function heading(title, below, ...controls) {
  return h("div.heading", {}, h("div.titles", {}, h("h1", {}, title), below), h("div.controls", {}, controls));
}
