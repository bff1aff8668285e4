// The controls of the time range and of the charts.

import { h } from "./components/dom.js";
import { DAY, HOUR, MINUTE, elapsed, localTime, moment, parseLocalTime, spanOf, spanText, timeZone } from "./components/format.js";
import { icon } from "./components/widgets.js";
import { setNotice } from "./notices.js";
import { LOCAL_ZONE, RANGES, absoluteRange, go, link, rangeName, relativeRange, selectedSpan, widen, zoomedOut } from "./state.js";

const QUICK_RANGES = ["15m", "1h", "6h", "24h", "7d"];

/** @param {SubmitEvent} event */
function applyRange(event) {
  event.preventDefault();
  const [fromField, toField] = /** @type {HTMLFormElement} */ (event.target).querySelectorAll("input");
  const span = { from: parseLocalTime(fromField.value), to: parseLocalTime(toField.value) };
  if (span.from < span.to) return go(absoluteRange(span));
  toField.setCustomValidity("The end must be after the start.");
  toField.reportValidity();
  toField.form?.addEventListener("input", () => toField.setCustomValidity(""), { once: true });
}

/** @param {State} state @param {string} name @param {string} label */
function rangeLink(state, name, label) {
  return h(
    "a",
    { href: link({ range: name, from: "", to: "" }), "aria-current": !state.from && name === rangeName(state) && "true" },
    label,
  );
}

/** @param {string} label @param {number} ms */
function timeField(label, ms) {
  const limits = { required: true, min: "1970-01-02T00:00", max: "2261-12-30T00:00" };
  return h("label", {}, label, h("input.control", { type: "datetime-local", ...limits, value: localTime(ms).slice(0, 16) }));
}

/** @param {State} state */
function rangeMenu(state) {
  const span = selectedSpan(state);
  return h(
    "details.picker",
    {},
    h(
      "summary",
      { title: "Choose a time range" },
      icon("clock"),
      h("span", {}, state.from ? spanText(span) : `Last ${RANGES[rangeName(state)].words}`),
      icon("down"),
    ),
    h(
      "div.menu",
      {},
      h("form", { onsubmit: applyRange }, timeField("From", span.from), timeField("To", span.to), h("button.button", {}, "Apply")),
      h(
        "div.ranges",
        {},
        Object.entries(RANGES).map(([name, { words }]) => rangeLink(state, name, `Last ${words}`)),
      ),
    ),
  );
}

/** Without a clipboard, as on plain HTTP, the link opens instead, which puts it in the address bar. @param {MouseEvent} event */
function copyLink(event) {
  if (!navigator.clipboard) return;
  event.preventDefault();
  const { href } = /** @type {HTMLAnchorElement} */ (event.currentTarget);
  navigator.clipboard.writeText(href).then(
    () => setNotice("action", "Copied a link to this view with a fixed time range.", "good"),
    () => location.assign(href),
  );
}

/** @param {string} label @param {string | false} href @param {Child} sign */
export function iconLink(label, href, sign) {
  return h("a.square", { href, role: "link", "aria-disabled": !href && "true", "aria-label": label, title: label }, sign);
}

/** Returns a link to a parent view, for the title of a page. @param {string} href @param {Child} name */
export function crumb(href, name) {
  return [h("a.back", { href }, name), " "];
}

/** @param {State} state */
export function timeControls(state) {
  const { from, to } = selectedSpan(state);
  const length = to - from;
  const later = to + length >= Date.now() ? relativeRange(length) : absoluteRange({ from: to, to: to + length });
  return [
    h(
      "div.segments.wider",
      { role: "group", "aria-label": "Common time ranges" },
      QUICK_RANGES.map(name => rangeLink(state, name, name)),
    ),
    h(
      "div.segments.time",
      { role: "group", "aria-label": "Time range" },
      iconLink("Earlier", link(absoluteRange({ from: from - length, to: from })), icon("left")),
      rangeMenu(state),
      iconLink("Later", Boolean(state.from) && link(later), icon("right")),
      iconLink("Zoom out", link(zoomedOut(state)), icon("zoomOut")),
    ),
    h(
      "a.control",
      {
        href: link(absoluteRange({ from, to })),
        "aria-label": "Copy link",
        title: "Copy a link with a fixed time range",
        onclick: copyLink,
      },
      icon("link"),
    ),
  ];
}

/**
 * Says which time the numbers cover.
 * @param {State} state
 * @param {RangeResponse | undefined} response
 * @param {SeriesResult | undefined} series
 */
export function coverage(state, response, series) {
  const selected = selectedSpan(state);
  const span = response ? spanOf(response) : selected;
  const isRounded = state.from ? span.from !== selected.from || span.to !== selected.to : response?.cut;
  const other = timeZone() === LOCAL_ZONE ? "UTC" : LOCAL_ZONE;
  return [
    state.from ? spanText(span) : `${moment(span.from)} – now`,
    " · ",
    other === timeZone()
      ? other
      : h("a", { href: link({ tz: other === LOCAL_ZONE ? "" : other }), title: `Show times in ${other}` }, timeZone()),
    isRounded && ` · rounded to ${response?.cut?.window === "15m" ? "15 minutes" : "whole hours"}`,
    series && ` · ${series.timeline.stepMs === DAY ? "1 day" : elapsed(series.timeline.stepMs)} steps`,
    series?.isHourly && " (no minutes for this range)",
  ];
}

/**
 * Heads the numbers of the whole time range, which differ from those of a current problem.
 * @param {State} state @param {Child} subject @param {Span} span what the node has rounded the range to
 */
export function scopeHeading(state, subject, span = selectedSpan(state)) {
  return h("h2.scope", {}, subject, " · ", state.from ? spanText(span) : `last ${RANGES[rangeName(state)].words}`);
}

/** @param {State} state @param {Timeline | undefined} timeline @returns {ChartOptions} */
export function chartOptions(state, timeline) {
  return {
    isLog: state.scale === "log",
    onZoom: span => {
      const { from, to } = widen(span, Math.min(timeline?.stepMs ?? MINUTE, HOUR));
      go(absoluteRange({ from: Math.min(from, to - 2 * MINUTE), to }));
    },
    onZoomOut: () => go(zoomedOut(state)),
  };
}

/** @param {State} state */
export function scaleToggle(state) {
  const toggle = () => go({ scale: state.scale ? "" : "log" });
  return h("button.toggle", { "aria-pressed": String(Boolean(state.scale)), title: "Logarithmic scale", onclick: toggle }, "Log");
}
