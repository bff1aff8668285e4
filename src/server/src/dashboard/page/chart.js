// Draws curves as SVG. Positions are shares of the drawing's size, so that nothing has to be measured or drawn again when that changes.

import { h, update } from "./dom.js";
import { FIGURES, time } from "./figures.js";
import { compact, counted, dayName, duration, span, timeOfDay } from "./format.js";
import { DAY, HOUR } from "./place.js";

/** @typedef {{series: SeriesAnswer, earlier?: Point[], chosen: Times}} Drawing `earlier` is last week, moved onto this one */
/** @typedef {{x: (time: string | number) => number, y: (ms: number) => number}} Scales from 0 to 100 */

const STRETCHED = { viewBox: "0 0 100 100", preserveAspectRatio: "none" };
const BAND = /** @type {const} */ (["median", "p95", "p99"]);
const TIME_LABELS_MAX = 8;

/** The beginning of the point that the pointer or the keyboard is on. It outlasts new numbers. */
let cursor = "";

/** @param {number} x @param {number} y */
function xy(x, y) {
  return `${x.toFixed(2)},${y.toFixed(2)}`;
}

/** An app's last day in a table's cell, from zero to its own maximum. @param {(number | null)[]} values */
export function sparkline(values) {
  const known = values.filter(value => value !== null);
  const [most, width] = [Math.max(...known), 100 / values.length];
  /** @type {[number, number][][]} */
  const runs = [];
  values.forEach((value, index) => {
    if (value === null) return;
    if (index === 0 || values[index - 1] === null) runs.push([]);
    runs[runs.length - 1].push([(index + 0.5) * width, 96 - (88 * value) / (most || 1)]);
  });
  const lines = runs.map(run => `M${run.map(([x, y]) => xy(x, y)).join("L")}h0.01`);
  const areas = runs.map((run, index) => `${lines[index]}V100H${run[0][0].toFixed(2)}Z`);
  const label = known.length ? `from ${duration(Math.min(...known)).join(" ")} to ${duration(most).join(" ")}` : "no events";
  return h(
    "svg.sparkline",
    { ...STRETCHED, role: "img", "aria-label": label },
    h("path.area", { d: areas.join("") }),
    h("path.line", { d: lines.join("") }),
    h("path.dots", { d: lines.filter((_, index) => runs[index].length === 1).join("") }),
  );
}

/** Points without gaps between them: a line across a gap would show events that there were not. @param {Point[]} points */
function runsOf(points) {
  /** @type {Point[][]} */
  const runs = [];
  points.forEach((point, index) => {
    if (points[index - 1]?.to !== point.from) runs.push([]);
    runs[runs.length - 1].push(point);
  });
  return runs;
}

/**
 * From the beginning of a run to its end, so that one point alone is seen too.
 * @param {Point[]} run
 * @param {FigureName} name
 * @param {Scales} scales
 */
function trace(run, name, { x, y }) {
  const height = (/** @type {Point} */ point) => y(FIGURES[name].of(point));
  const [first, last] = [run[0], run[run.length - 1]];
  const middles = run.map(point => xy((x(point.from) + x(point.to)) / 2, height(point)));
  return [xy(x(first.from), height(first)), ...middles, xy(x(last.to), height(last))];
}

/** @param {Drawing} drawing @param {Scales} scales */
function curves({ series, earlier = [] }, scales) {
  const runs = runsOf(series.points);
  const alone = runs.filter(run => run.length === 1);
  const line = (/** @type {Point[][]} */ of, /** @type {FigureName} */ name) =>
    of.map(run => `M${trace(run, name, scales).join("L")}`).join("");
  const band = (/** @type {FigureName} */ low, /** @type {FigureName} */ high) =>
    runs.map(run => `M${[...trace(run, high, scales), ...trace(run, low, scales).reverse()].join("L")}Z`).join("");
  return h(
    "svg",
    STRETCHED,
    h("path.band.outer", { d: band("p95", "p99") }),
    h("path.band.inner", { d: band("median", "p95") }),
    h("path.line.earlier", { d: line(runsOf(earlier), "p95") }),
    BAND.map(name => h(`path.line.${name}`, { d: line(runs, name) })),
    h("path.dots.p95", { d: alone.map(([point]) => `M${trace([point], "p95", scales)[1]}h0.001`).join("") }),
  );
}

/** Round values from zero up to `most` or above. @param {number} most */
function levels(most) {
  const power = 10 ** Math.floor(Math.log10(most / 4));
  const step = power * ([1, 2, 2.5, 5].find(factor => 4 * factor * power >= most) ?? 10);
  return Array.from({ length: Math.ceil(most / step) + 1 }, (_, index) => index * step);
}

/** Round times of the chosen zone. @param {number} from @param {number} to */
function timeLabels(from, to) {
  const hoursApart = to - from > 2 * DAY ? 24 : 3;
  const firstFull = from + ((60 - Number(timeOfDay(from).slice(3))) % 60) * 60_000;
  const hours = Array.from({ length: Math.ceil((to - firstFull) / HOUR) }, (_, index) => firstFull + index * HOUR);
  const round = hours.filter(at => parseInt(timeOfDay(at), 10) % hoursApart === 0);
  return round
    .filter((_, index) => index % Math.ceil(round.length / (TIME_LABELS_MAX + 1)) === 0)
    .map(at => ({ at, text: timeOfDay(at) === "00:00" ? dayName(at).split(" ").slice(1, 3).join(" ") : timeOfDay(at) }));
}

/** How many events each point has. @param {Point[]} points @param {Scales} scales */
function volume(points, { x }) {
  const most = Math.max(...points.map(point => point.count), 1);
  const bars = points.map(point => {
    const width = x(point.to) - x(point.from);
    return `M${xy(x(point.from) + 0.12 * width, 100)}V${(97 - (97 * point.count) / most).toFixed(1)}h${(0.76 * width).toFixed(3)}V100Z`;
  });
  return h(
    "svg.volume",
    { "aria-hidden": "true" },
    h("text.level", { x: -8, y: "50%" }, "events"),
    h("svg", STRETCHED, h("path", { d: bars.join("") })),
  );
}

/** The legend, with the numbers of one point. @param {Drawing} drawing @param {Point | undefined} point */
function readout({ earlier }, point) {
  const before = earlier?.find(each => Date.parse(each.from) === Date.parse(point?.from ?? ""));
  const entry = (/** @type {string} */ kind, /** @type {string} */ label, /** @type {Child} */ value) =>
    h(`span.entry.${kind}`, {}, label, " ", h("b", {}, value ?? "–"));
  return h(
    "figcaption",
    {},
    BAND.map(name => entry(name, FIGURES[name].label, point && time(FIGURES[name].of(point)))),
    Boolean(earlier?.length) && entry("earlier", "p95 last week", before && time(FIGURES.p95.of(before))),
    entry("count", "Events", point && compact(point.count)),
    h("span.when", {}, point && span(point)),
  );
}

/**
 * What lets pointer and keyboard move from point to point.
 * @param {Drawing} drawing
 * @param {number} index
 * @param {Scales} scales
 * @returns {Attributes}
 */
function slider(drawing, index, { x }) {
  const { points } = drawing.series;
  const move = (/** @type {Event} */ event, /** @type {Point | undefined} */ point) => {
    const figure = /** @type {Element} */ (event.currentTarget).closest("figure");
    if (!figure || cursor === (point?.from ?? "")) return;
    cursor = point?.from ?? "";
    update(figure, bandChart(drawing));
  };
  const follow = (/** @type {PointerEvent} */ event) => {
    const box = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    const distance = (/** @type {Point} */ point) => Math.abs((x(point.from) + x(point.to)) / 200 - (event.clientX - box.left) / box.width);
    move(
      event,
      points.reduce((best, point) => (distance(point) < distance(best) ? point : best)),
    );
  };
  const press = (/** @type {KeyboardEvent} */ event) => {
    const wanted = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: points.length - 1 }[event.key];
    if (wanted === undefined || event.altKey) return;
    event.preventDefault();
    move(event, points[wanted] ?? points[index]);
  };
  const spoken = BAND.map(name => `${name} ${duration(FIGURES[name].of(points[index])).join(" ")}`).join(", ");
  return {
    role: "slider",
    tabindex: 0,
    "aria-label": "Response time chart",
    "aria-valuemin": 0,
    "aria-valuemax": points.length - 1,
    "aria-valuenow": index,
    "aria-valuetext": `${span(points[index])}: ${spoken}, ${counted(points[index].count, "event")}`,
    onpointermove: follow,
    onpointerdown: follow,
    onkeydown: press,
    onblur: event => move(event, undefined),
    // A finger leaves as soon as it is lifted to show the numbers.
    onpointerleave: event => event.pointerType === "mouse" && move(event, undefined),
  };
}

/** Median, p95 and p99 over time, above the number of events. @param {Drawing} drawing @returns {Element} */
export function bandChart(drawing) {
  const {
    series: { points, ...times },
    earlier = [],
    chosen,
  } = drawing;
  const [from, to] = [Date.parse(times.from), Date.parse(times.to)];
  const heights = levels(Math.max(...points.map(FIGURES.p99.of), ...earlier.map(FIGURES.p95.of)) * 1.02 || 1);
  /** @type {Scales} */
  const scales = {
    x: at => (100 * (new Date(at).getTime() - from)) / (to - from),
    y: ms => 100 - (100 * ms) / heights[heights.length - 1],
  };
  const pointed = points.findIndex(point => point.from === cursor);
  const index = pointed < 0 ? points.length - 1 : pointed;
  const [x, y] = [(/** @type {string | number} */ at) => `${scales.x(at)}%`, (/** @type {number} */ ms) => `${scales.y(ms)}%`];
  const middle = pointed >= 0 && x((Date.parse(points[pointed].from) + Date.parse(points[pointed].to)) / 2);
  return h(
    "figure.chart",
    {},
    readout(drawing, points[index]),
    h(
      "div.plot",
      points.length ? slider(drawing, index, scales) : {},
      h(
        "svg.times",
        { "aria-hidden": "true" },
        Date.parse(chosen.from) > from + HOUR &&
          h("rect.chosen", { x: x(chosen.from), width: `${100 - scales.x(chosen.from)}%`, height: "100%" }),
        heights.map(ms =>
          h(
            "g",
            {},
            h("line.grid", { x2: "100%", y1: y(ms), y2: y(ms) }),
            h("text.level", { x: -8, y: y(ms) }, ms ? duration(ms).join(" ") : "0"),
          ),
        ),
        curves(drawing, scales),
        middle &&
          h(
            "g.cursor",
            {},
            h("line", { x1: middle, x2: middle, y2: "100%" }),
            BAND.map(name => h(`circle.${name}`, { cx: middle, cy: y(FIGURES[name].of(points[pointed])), r: 4 })),
          ),
      ),
      volume(points, scales),
      h(
        "svg.axis",
        { "aria-hidden": "true" },
        timeLabels(from, to).map(({ at, text }) => h("text", { x: x(at), y: "80%" }, text)),
      ),
    ),
  );
}
