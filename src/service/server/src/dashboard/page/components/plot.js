// Wraps uPlot in an element that adds the theme, a tooltip, a shared cursor, zooming and keyboard access.

import { bandRows, bandsIn, drawBands } from "./bands.js";
import { deployRows, deploysIn, drawDeploys } from "./deploys.js";
import { fill, h } from "./dom.js";
import { DAY, dayName, timeOfDay, timeZone } from "./format.js";

/** A shorter drag is a click. */
const DRAG_PX_MIN = 6;
/** Leaves room for half of the last label. */
const PADDING_RIGHT = 18;

/** @param {ChartSpec} spec */
export function chart(spec) {
  return Object.assign(h("hourmark-chart"), { spec });
}

/** Returns about `count` round values between two positive bounds. @param {number} low @param {number} high @param {number} count */
export function logTicks(low, high, count) {
  const candidates = [[1, 1.5, 2, 3, 5, 7], [1, 2, 5], [1, 3], [1]].map(factors => {
    const values = [];
    for (let power = Math.floor(Math.log10(low)); power <= Math.log10(high); power++)
      values.push(...factors.map(factor => factor * 10 ** power));
    return values.filter(value => value >= low && value <= high);
  });
  const decades = candidates[candidates.length - 1];
  return candidates.find(values => values.length <= count) ?? decades.filter((_, index) => index % Math.ceil(decades.length / count) === 0);
}

/** @param {ChartSpec} spec @param {number | null} low the smallest value @param {number | null} high the largest value */
function valueRange(spec, low, high) {
  if (spec.yRange) return spec.yRange;
  if (spec.isLog) return [(low ?? 1) / 1.3, (high ?? 10) * 1.3];
  return [0, Math.min(Math.max((high ?? 0) * 1.12, spec.yAtLeast ?? 0) || 1, spec.yLimit ?? Infinity)];
}

/** @param {number} ms @param {number} tickMs the distance between two ticks */
function timeLabel(ms, tickMs) {
  const [, day, month, year] = dayName(ms).split(" ");
  if (tickMs >= 28 * DAY) return year ? `${month} ${year}` : month;
  return tickMs >= DAY || timeOfDay(ms) === "00:00" ? `${day} ${month}` : timeOfDay(ms);
}

/** Returns the indexes of the values that no line reaches, which need a dot. @param {uPlot} plot @param {number} series */
function isolatedIndexes(plot, series) {
  const values = plot.data[series];
  return values.flatMap((value, index) => (value !== null && values[index - 1] == null && values[index + 1] == null ? [index] : []));
}

class ChartElement extends HTMLElement {
  /** @type {ChartSpec | undefined} */
  #spec;
  /** @type {uPlot | undefined} */
  #plot;
  /** What cannot change without a new plot. */
  #layout = "";
  #tooltip = h("div.tooltip", { hidden: true });
  #observer = new ResizeObserver(() => this.#resize());
  /** @type {Map<string, string>} */
  #colors = new Map();

  constructor() {
    super();
    this.addEventListener("keydown", event => this.#move(event));
    this.addEventListener("blur", () => this.#plot?.setCursor({ left: -10, top: -10 }));
  }

  get spec() {
    return /** @type {ChartSpec} */ (this.#spec);
  }

  set spec(spec) {
    this.#spec = spec;
    if (this.isConnected) this.#render();
  }

  connectedCallback() {
    this.#render();
    this.#observer.observe(this);
  }

  disconnectedCallback() {
    this.#observer.disconnect();
    this.#plot?.destroy();
    this.#plot = undefined;
  }

  #resize() {
    const size = { width: this.clientWidth, height: this.clientHeight };
    if (size.width !== this.#plot?.width || size.height !== this.#plot.height) this.#plot?.setSize(size);
  }

  #render() {
    const { label, x, series, isLog, xTicks } = this.spec;
    const data = [x, ...series.map(({ values }) => (isLog ? values.map(value => value || null) : values))];
    const layout = JSON.stringify([label, isLog, timeZone(), getComputedStyle(this).fontSize, series.map(one => [one.label, one.shape])]);
    this.#colors.clear();
    if (this.#plot && layout === this.#layout) {
      this.#plot.setData(data);
    } else {
      this.#plot?.destroy();
      this.#plot = new uPlot(this.#options(), data, this);
      this.#plot.over.append(this.#tooltip);
      this.#tooltip.toggleAttribute("hidden", true);
      this.#layout = layout;
    }
    Object.assign(this, { tabIndex: 0, role: "slider", ariaLabel: label, ariaValueMin: "0", ariaValueMax: String(x.length - 1) });
    this.classList.toggle("zooms", !xTicks && Boolean(this.spec.onZoom));
    this.#announce(Math.min(this.#plot.cursor.idx ?? Infinity, x.length - 1));
  }

  /** Resolves a CSS variable, which a canvas cannot do. @param {string} name */
  #color = name => {
    if (!this.#colors.has(name)) {
      this.style.color = `var(--${name})`;
      this.#colors.set(name, getComputedStyle(this).color);
    }
    return this.#colors.get(name) ?? "";
  };

  #options() {
    const { xTicks, isLog, series, onZoom } = this.spec;
    return {
      width: this.clientWidth,
      height: this.clientHeight,
      ms: 1,
      padding: [8, PADDING_RIGHT, 0, 0],
      tzDate: (/** @type {number} */ ms) => uPlot.tzDate(new Date(ms), timeZone()),
      legend: { show: false },
      scales: {
        x: { time: !xTicks, range: () => this.spec.xRange },
        y: {
          distr: isLog ? 3 : 1,
          range: (/** @type {uPlot} */ _, /** @type {number} */ low, /** @type {number} */ high) => valueRange(this.spec, low, high),
        },
      },
      axes: this.#axes(),
      series: [{}, ...series.map(one => this.#seriesOptions(one))],
      cursor: {
        y: false,
        points: { show: series[0].shape === "none" || xTicks ? false : undefined, size: 7 },
        drag: { x: !xTicks && Boolean(onZoom), y: false, setScale: false },
        bind: { dblclick: () => () => this.spec.onZoomOut?.() },
        sync: xTicks
          ? undefined
          : { key: "time", filters: { pub: (/** @type {string} */ type) => type !== "mousedown" && type !== "mouseup" } },
      },
      hooks: {
        drawAxes: [(/** @type {uPlot} */ plot) => this.#draw(plot)],
        draw: [(/** @type {uPlot} */ plot) => this.#mark(plot)],
        setCursor: [(/** @type {uPlot} */ plot) => this.#showTooltip(plot)],
        setSelect: [(/** @type {uPlot} */ plot) => this.#zoom(plot)],
      },
    };
  }

  #axes() {
    const style = getComputedStyle(this);
    const em = parseFloat(style.fontSize);
    const shared = { font: `${em}px ${style.fontFamily}`, stroke: () => this.#color("soft"), ticks: { show: false } };
    /** @type {(plot: uPlot, ticks: number[], axis: number, space: number, increment: number) => string[]} */
    const xLabels = (_plot, ticks, _axis, _space, increment) =>
      ticks.map(tick => this.spec.xTicks?.format(tick) ?? timeLabel(tick, increment));
    /** @type {(plot: uPlot, axis: number, low: number, high: number) => number[]} */
    const ySplits = (plot, _axis, low, high) => logTicks(low, high, Math.max(3, plot.height / (2.6 * em)));
    /** Leaves out each tick whose label would touch the previous one. @param {uPlot} plot */
    const xSplits = plot => {
      const { xTicks, xRange } = this.spec;
      const distance = (4.5 * em * (xRange[1] - xRange[0])) / (plot.width - yAxis.size - PADDING_RIGHT);
      const kept = [-Infinity];
      for (const tick of xTicks?.values ?? []) if (tick - kept[kept.length - 1] >= distance) kept.push(tick);
      return kept.slice(1);
    };
    const xAxis = { ...shared, size: 2.2 * em, gap: 6, space: 5.5 * em, grid: { show: false }, values: xLabels };
    const yAxis = {
      ...shared,
      size: 4.9 * em,
      gap: 6,
      space: 2.6 * em,
      grid: { width: 1, stroke: () => this.#color("rule") },
      filter: (/** @type {uPlot} */ _, /** @type {number[]} */ ticks) => ticks,
      values: (/** @type {uPlot} */ _, /** @type {number[]} */ ticks) => ticks.map(tick => (tick ? this.spec.format(tick) : "0")),
    };
    return [
      this.spec.xTicks ? { ...xAxis, splits: xSplits } : xAxis,
      this.spec.isLog ? { ...yAxis, splits: ySplits } : yAxis,
    ];
  }

  /** @param {ChartSeries} series */
  #seriesOptions({ color, shape }) {
    const solid = () => this.#color(color);
    const tint = (/** @type {number} */ alpha) => () => solid().replace("rgb(", "rgba(").replace(")", `, ${alpha})`);
    if (shape === "none") return { paths: () => null, points: { show: false } };
    if (shape === "dashed") return { stroke: tint(0.55), width: 1, dash: [4 * uPlot.pxRatio, 3 * uPlot.pxRatio], points: { show: false } };
    if (shape === "bars") return { fill: tint(0.8), width: 0, paths: uPlot.paths.bars({ size: [0.86, 48] }), points: { show: false } };
    return {
      stroke: solid,
      width: 1.5,
      fill: shape === "area" ? tint(0.12) : undefined,
      points: { show: false, filter: isolatedIndexes, size: 5, fill: solid },
    };
  }

  /** @param {uPlot} plot */
  #draw(plot) {
    plot.ctx.save();
    this.spec.draw?.(plot, this.#color, (value, scale) => Math.round(plot.valToPos(value, scale, true)));
    plot.ctx.restore();
  }

  /** Draws incidents and deploys. @param {uPlot} plot */
  #mark(plot) {
    const { bands = [], deploys = [], xRange } = this.spec;
    const span = { from: xRange[0], to: xRange[1] };
    drawBands(plot, bands, span, this.#color("bad"));
    drawDeploys(plot, deploysIn(deploys, span), this.#color);
  }

  /** @param {number} index @param {number} [y] */
  #describe(index, y) {
    const { bands = [], deploys = [], steps } = this.spec;
    const { title, rows } = this.spec.describe(index, y);
    if (!steps) return { title, rows };
    return { title, rows: [...rows, ...deployRows(deploysIn(deploys, steps[index])), ...bandRows(bandsIn(bands, steps[index]))] };
  }

  /** @param {uPlot} plot */
  #showTooltip(plot) {
    const { idx: index, left, top } = plot.cursor;
    const isHidden = index === null || left < 0 || index >= this.spec.x.length;
    this.#tooltip.toggleAttribute("hidden", isHidden);
    if (isHidden) return;
    const { title, rows } = this.#describe(index, this.matches(":hover") ? plot.posToVal(top, "y") : undefined);
    fill(this.#tooltip, [
      h("p", {}, title),
      rows.map(({ label, value, color }) =>
        h("div", {}, color && h("i", { style: `background: var(--${color})` }), label, " ", h("b", {}, value)),
      ),
    ]);
    const width = this.#tooltip.clientWidth;
    const fitsRight = left + 12 + width <= plot.over.clientWidth;
    this.#tooltip.style.left = `${fitsRight ? left + 12 : Math.max(left - 12 - width, -plot.over.offsetLeft)}px`;
  }

  /** @param {uPlot} plot */
  #zoom(plot) {
    const { left, width } = plot.select;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (width >= DRAG_PX_MIN) this.spec.onZoom?.({ from: plot.posToVal(left, "x"), to: plot.posToVal(left + width, "x") });
  }

  /** Tells screen readers the values at an index. @param {number} index */
  #announce(index) {
    if (index < 0) return;
    const { title, rows } = this.#describe(index);
    this.ariaValueNow = String(index);
    this.ariaValueText = `${title}: ${rows.map(row => `${row.label} ${row.value}`).join(", ")}`;
  }

  /** @param {KeyboardEvent} event */
  #move(event) {
    const last = this.spec.x.length - 1;
    const current = Number(this.ariaValueNow);
    const wanted = { ArrowLeft: current - 1, ArrowRight: current + 1, Home: 0, End: last }[event.key];
    if (wanted === undefined || event.altKey || !this.#plot) return;
    event.preventDefault();
    const index = Math.min(Math.max(wanted, 0), last);
    this.#plot.setCursor({ left: this.#plot.valToPos(this.spec.x[index], "x"), top: 0 });
    this.#announce(index);
  }
}

customElements.define("hourmark-chart", ChartElement);
