// The configured links to other tools, such as traces and logs.

import { h } from "./components/dom.js";
import { MINUTE, iso } from "./components/format.js";
import { nameText } from "./components/widgets.js";
import { filtersOf, selectedSpan } from "./state.js";

/** An HTTP or HTTPS URL without a placeholder in its host. */
const LINK_TEMPLATE = /^https?:\/\/[^/\\?#{}\s]+([/?#]|$)/i;

/** Some tools look for a trace only within a time range. */
const TRACE_MARGIN_MS = 15 * MINUTE;

/** @param {string} template @param {State} state @param {Span} span */
function filledLink(template, state, { from, to } = selectedSpan(state)) {
  const [[label, value] = ["", ""]] = filtersOf(state);
  /** @type {Record<string, string | number>} */
  const values = { app: state.app, route: state.route, label, value, from: iso(from), to: iso(to), from_ms: from, to_ms: to };
  return template.replace(/\{(\w+)\}/g, (text, name) => (Object.hasOwn(values, name) ? encodeURIComponent(values[name]) : text));
}

/** @param {State} state @param {LinkList | undefined} list */
export function linkBar(state, list) {
  const anchors = (list?.links ?? [])
    .filter(({ url }) => LINK_TEMPLATE.test(url) && !url.includes("{trace_id}"))
    .map(({ name, url }) => h("a.control", { href: filledLink(url, state), target: "_blank", rel: "noreferrer" }, nameText(name)));
  return anchors.length > 0 && h("div.filters.links", {}, "Open in", anchors);
}

/** Fills in the first link that has a place for a trace. @param {State} state @param {LinkList | undefined} list @param {Exemplar} request */
export function traceLink(state, list, { trace_id: id, route, timestamp }) {
  const template = list?.links.find(({ url }) => LINK_TEMPLATE.test(url) && url.includes("{trace_id}"))?.url;
  if (!template || !id) return undefined;
  const span = { from: Date.parse(timestamp) - TRACE_MARGIN_MS, to: Date.parse(timestamp) + TRACE_MARGIN_MS };
  return filledLink(template.replaceAll("{trace_id}", encodeURIComponent(id)), { ...state, route: route ?? "" }, span);
}
