// The service map: which apps call what, and how healthy they are.

import { query } from "../api.js";
import { CALLS_KEEP_MS, callParams } from "../calls.js";
import { findingsBy, problemOf, uncheckedNote } from "../components/attention.js";
import { h } from "../components/dom.js";
import { counted, durationText, percent, visibleName, whole } from "../components/format.js";
import { appNode, edgesOf, graphPicture, neighborhood, nodesOf } from "../components/graph.js";
import { totalCount } from "../components/timeline.js";
import { card, dropdown, message, nameText, pageHeading, placeholder } from "../components/widgets.js";
import { coverage, timeControls } from "../controls.js";
import { attentionSource } from "../sources.js";
import { go, prefixOf, subjectLink } from "../state.js";

/** A larger graph is unreadable, so the map then shows the neighborhood of one app. */
const MAP_EDGES_MAX = 120;
const NEIGHBORHOOD_EDGES = 30;
/** Of the targets that lead to no app, each caller shows so many. */
const PLAIN_TARGETS_MAX = 6;
const FAILING_SHARE = 0.05;

/** @param {Statistics[]} parts */
function failedShare(parts) {
  return parts.reduce((sum, part) => sum + (part.error_count ?? 0), 0) / totalCount(parts);
}

/** @param {Statistics[]} parts @returns {Tone} */
function failureTone(parts) {
  return failedShare(parts) >= FAILING_SHARE ? "bad" : "plain";
}

/** @param {Statistics[]} parts */
function healthText(parts) {
  if (parts.length === 0) return "";
  const average = durationText(parts.reduce((sum, part) => sum + part.sum_ms, 0) / totalCount(parts));
  return failedShare(parts) > 0 ? `${average} · ${percent(failedShare(parts))} errors` : average;
}

/** Returns the edges that fit, the failing ones first. @param {MapEdge[]} edges */
function withoutMinorTargets(edges) {
  /** @type {Map<string, number>} */
  const seen = new Map();
  return edges
    .toSorted((one, other) => Number(failureTone(other.calls) === "bad") - Number(failureTone(one.calls) === "bad"))
    .filter(({ from, to }) => {
      if (to.isApp) return true;
      const earlier = seen.get(from.id) ?? 0;
      seen.set(from.id, earlier + 1);
      return earlier < PLAIN_TARGETS_MAX;
    });
}

/** @param {MapNode} node @param {MapEdge[]} edges */
function targetBox({ id, name }, edges) {
  const calls = edges.flatMap(edge => (edge.to.id === id ? edge.calls : []));
  return h(`div.box.target.${failureTone(calls)}`, { title: visibleName(name) }, nameText(name), h("small", {}, healthText(calls)));
}

/** @param {string} name @param {boolean} isCenter @param {Partial<MapData>} data */
function appBox(name, isCenter, { attention, apps }) {
  const finding = findingsBy("app_id", attention?.apps).get(name);
  const problem = finding && problemOf(finding);
  const health = problem?.label ?? healthText(apps?.apps.filter(app => app.app_id === name) ?? []);
  const attributes = { href: subjectLink(name), title: visibleName(name), "aria-current": isCenter && "true" };
  return h(`a.box.${problem?.tone ?? "plain"}`, attributes, nameText(name), h("small", {}, health));
}

/** @param {CallList} graph */
function noCalls({ enabled }) {
  const advice = enabled
    ? "The map is made of the client spans of OpenTelemetry. Send some, or select another time range."
    : ["To store the outgoing calls of your apps, run ", h("code", {}, "hourmark settings --calls on"), "."];
  return message("link", "No calls in this time range", h("p", {}, advice));
}

/** @param {State} state @param {CallList} graph @param {Partial<MapData>} data */
function mapCard(state, graph, data) {
  const all = edgesOf(graph.calls);
  if (all.length === 0) return noCalls(graph);
  const edges = withoutMinorTargets(all);
  const names = nodesOf(edges).flatMap(({ isApp, name }) => (isApp ? [name] : []));
  const fits = edges.length <= MAP_EDGES_MAX;
  const fallbacks = fits ? [] : [...(data.attention?.apps ?? []).map(finding => finding.app_id), names[0]];
  const center = [state.around, ...fallbacks].find(name => names.includes(name)) ?? "";
  const shown = center ? neighborhood(edges, appNode(center), NEIGHBORHOOD_EDGES) : edges;
  /** @type {[string, string][]} */
  const choices = [...(fits ? [""] : []), ...names.toSorted()].map(name => [name, name ? visibleName(name) : "All apps"]);
  const box = (/** @type {MapNode} */ node) => (node.isApp ? appBox(node.name, node.name === center, data) : targetBox(node, shown));
  const extent =
    shown.length < all.length &&
    `Showing ${whole(shown.length)} of ${graph.truncated ? "more than " : ""}${whole(all.length)} dependencies. `;
  return card(
    center ? "Neighborhood" : counted(names.length, "app"),
    dropdown("Center the map on", choices, center, around => go({ around })),
    graphPicture(shown, box, edge => failureTone(edge.calls)),
    h(
      "p.remark",
      {},
      extent,
      `Boxes show a current problem, or the average duration. Red arrows have at least ${percent(FAILING_SHARE)} errors.`,
    ),
    uncheckedNote(data.attention),
  );
}

/** @type {View<MapData>} */
export const mapView = {
  sources(state) {
    const calls = callParams(state, { prefix: prefixOf(state), limit: 10_000 });
    const top = callParams(state, { prefix: prefixOf(state), limit: 1000, by: "count" });
    return {
      graph: { key: ["calls", calls], keepMs: CALLS_KEEP_MS, load: signal => query("v1/calls", calls, signal) },
      apps: { key: ["apps of the map", top], keepMs: CALLS_KEEP_MS, load: signal => query("v1/top", top, signal) },
      attention: attentionSource(state),
    };
  },

  heading: (state, { graph }) => pageHeading("Map", coverage(state, graph, undefined), timeControls(state)),

  content: (state, data) => (data.graph ? mapCard(state, data.graph, data) : placeholder()),
};
