// The view that tells which apps got slower, or faster, than a week or a day before.

import { ask } from "./api.js";
import { moreRows, rowsOf } from "./apps.js";
import { rangeControls } from "./controls.js";
import { h } from "./dom.js";
import { FIGURES, FIGURE_NAMES, QUANTILES, changeBadge, time, toneOf } from "./figures.js";
import { counted, span, whole } from "./format.js";
import { nothingHere } from "./nothing.js";
import { appCell, card, coverage, head, heading, leastEvents, message, segments, table } from "./parts.js";
import { during, link, rangeOf } from "./place.js";

/** With fewer events a change is mostly chance. */
const EVENTS_ENOUGH = 30;

/** @typedef {TopApp & {change: Comparison}} ChangedApp */

/** Before and now as two bars, the longer one as long as the cell. @param {number} before @param {number} now @param {Tone} tone */
function pairOfBars(before, now, tone) {
  const width = (/** @type {number} */ ms) => `${(100 * ms) / (Math.max(before, now) || 1)}%`;
  return h(
    `svg.pair.${tone}`,
    { "aria-hidden": "true" },
    h("rect.before", { width: width(before), height: "36%", rx: 2 }),
    h("rect", { width: width(now), y: "56%", height: "36%", rx: 2 }),
  );
}

/** @param {Place} place @param {ChangedApp[]} apps @param {FigureName} name */
function changesTable(place, apps, name) {
  const figure = FIGURES[name];
  const heads = [
    head("App", "name"),
    head("Change"),
    head(`${figure.label} before`, "number.versus"),
    head(`${figure.label} now`, "number.versus"),
    head("Before and now", "curve.wide"),
    head("Events before", "number.wide"),
    head("Events now", "number.wide"),
  ];
  return table(
    "Changes",
    heads,
    apps.map(app => {
      const [before, now, change] = [figure.of(app.change.before), figure.of(app), figure.change(app.change)];
      const isFew = Math.min(app.count, app.change.before.count) < EVENTS_ENOUGH;
      return h(
        "tr",
        {},
        appCell(app.app_id, { range: rangeOf(place) }, isFew && h("span.tag", {}, "few events")),
        h("td.number", {}, changeBadge(change)),
        h("td.number", {}, time(before)),
        h("td.number.main", {}, time(now)),
        h("td.curve.wide", {}, pairOfBars(before, now, toneOf(change))),
        h("td.number.wide", {}, whole(app.change.before.count)),
        h("td.number.wide", {}, whole(app.count)),
      );
    }),
  );
}

/** @param {Place} place @param {string} earlier */
function nothingToCompare(place, earlier) {
  return message(
    "clock",
    "No earlier data to compare",
    h("p", {}, `There are no events in the previous period (${earlier}).`),
    rangeOf(place) === "7d" && h("a.button", { href: link({ range: "24h" }) }, "Compare with the previous day instead"),
  );
}

/** @param {Place} place @param {TopAnswer} top @param {FigureName} name @param {string} least @param {Child} together */
function changesCard(place, top, name, least, together) {
  const isFaster = place.order === "asc";
  const [word, direction] = isFaster ? ["faster", "lower"] : ["slower", "higher"];
  const figure = FIGURES[name];
  const apps = /** @type {ChangedApp[]} */ (top.apps.filter(app => app.change && figure.change(app.change).direction === direction));
  const last = top.apps.at(-1)?.change;
  const lastRatio = last ? (figure.change(last).ratio ?? Infinity) : 1;
  const hasMore = top.apps.length < top.app_count && (isFaster ? lastRatio < 1 : lastRatio > 1);
  const choices = [
    segments("Direction", [
      ["Slower", { order: "" }, !isFaster],
      ["Faster", { order: "asc" }, isFaster],
    ]),
    segments(
      "Statistic",
      FIGURE_NAMES.map(by => [FIGURES[by].label, { by }, by === name]),
    ),
    leastEvents(least),
  ];
  const verdict = hasMore
    ? `${counted(apps.length, "app")} with the largest changes`
    : `${apps.length || "None"} of ${counted(top.app_count, "app")} got ${word}`;
  return card(verdict, choices, together, apps.length > 0 && changesTable(place, apps, name), hasMore && moreRows(top));
}

/** @type {View} */
export async function* changesView(place, signal) {
  const name = FIGURE_NAMES.find(name => name === place.by) ?? "p95";
  const [word, compare] = [place.order === "asc" ? "faster" : "slower", rangeOf(place) === "7d" ? "week" : "day"];
  const question = {
    ...during(place),
    contains: place.search,
    q: QUANTILES,
    compare,
    by: `${name}_change`,
    order: place.order,
    limit: rowsOf(place),
  };
  let least = place.min || String(EVENTS_ENOUGH);
  /** @type {TopAnswer} */
  let top = await ask("v1/top", { ...question, count_min: least }, signal);
  if (!place.min && top.total && !top.apps.some(app => app.change)) {
    least = "1";
    top = await ask("v1/top", question, signal);
  }
  const title = heading(
    `Apps that got ${word} ${place.until ? "in the selected" : compare === "week" ? "this" : "in the last"} ${compare}`,
    coverage(top),
    rangeControls(place, ["24h", "7d"]),
  );
  if (!top.total) return yield [title, await nothingHere(place, signal)];
  const earlier = span(top.compared ?? top);
  if (!top.change) return yield [title, nothingToCompare(place, earlier)];

  const figure = FIGURES[name];
  const together = h(
    "p.remark",
    {},
    h(
      "span",
      {},
      `Compared with ${earlier}. ${figure.label} of ${place.search ? "matching" : "all"} apps combined: `,
      time(figure.of(top.change.before)),
      " → ",
      time(figure.of(top.total)),
    ),
    " ",
    changeBadge(figure.change(top.change)),
  );
  yield [title, changesCard(place, top, name, least, together)];
}
