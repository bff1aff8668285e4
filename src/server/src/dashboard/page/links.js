// The configured links to other tools, such as traces and logs.

import { getOptional } from "./api.js";
import { h } from "./components/dom.js";
import { iso } from "./components/format.js";
import { nameText } from "./components/widgets.js";
import { filterOf, selectedSpan } from "./state.js";

/** An HTTP or HTTPS URL without a placeholder in its host. */
const LINK_TEMPLATE = /^https?:\/\/[^/\\?#{}\s]+([/?#]|$)/i;

/** @returns {Source<LinkList | undefined>} */
export function linksSource() {
  return { key: "links", isOptional: true, load: signal => getOptional("v1/links", {}, signal) };
}

/** @param {string} template @param {State} state */
function filledLink(template, state) {
  const { from, to } = selectedSpan(state);
  const { name: label = "", value = "" } = filterOf(state) ?? {};
  /** @type {Record<string, string | number>} */
  const values = { app: state.app, route: state.route, label, value, from: iso(from), to: iso(to), from_ms: from, to_ms: to };
  return template.replace(/\{(\w+)\}/g, (text, name) => (Object.hasOwn(values, name) ? encodeURIComponent(values[name]) : text));
}

/** @param {State} state @param {LinkList | undefined} list */
export function linkBar(state, list) {
  const anchors = (list?.links ?? [])
    .filter(({ url }) => LINK_TEMPLATE.test(url))
    .map(({ name, url }) => h("a.control", { href: filledLink(url, state), target: "_blank", rel: "noreferrer" }, nameText(name)));
  return anchors.length > 0 && h("div.filters.links", {}, "Open in", anchors);
}
