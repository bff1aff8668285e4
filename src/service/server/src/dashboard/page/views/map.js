// The service map: which apps have called what in the time range, and how healthy they are at its end.

import { callsSource } from "../calls.js";
import { findingsBy, findingsOf, phaseOf, uncheckedNote } from "../components/attention.js";
import { h } from "../components/dom.js";
import { counted, durationText, percent, shortName, throughput, visibleName, whole } from "../components/format.js";
import { graphPicture } from "../components/graph-picture.js";
import { appNode, edgesOf, neighborhood, nodesOf, originNode } from "../components/graph.js";
import { sumMark } from "../components/statistics.js";
import { errorShare, totalCount } from "../components/timeline.js";
import { card, dropdown, gapsRemark, message, pageHeading, placeholder } from "../components/widgets.js";
import { coverage, timeControls } from "../controls.js";
import { outlookOf } from "../health.js";
import { MAP_CALLS_MAX, presentRate, presentSource, presentText, requestRate } from "../present.js";
import { callsLink, go, prefixOf, subjectLink } from "../state.js";

/** A larger graph is unreadable, so the map then shows the neighborhood of one app. */
const MAP_EDGES_MAX = 120;
const NEIGHBORHOOD_EDGES = 30;
/** Of the targets that lead to no app, each caller shows so many. */
const PLAIN_TARGETS_MAX = 6;
const FAILING_SHARE = 0.05;

/** @param {MapEdge[]} edges @param {Present} present @returns {MapHealth} */
function mapHealth(edges, present) {
  const { attention, calls, top, at } = present;
  const recent = new Map(calls.calls.map(one => [`${one.caller}\n${one.target}`, one]));
  /** @type {Map<string, Finding>} */
  const origins = new Map();
  for (const finding of attention.apps) {
    const node = finding.origin && originNode(finding.origin, edges);
    if (node && !origins.has(node.id)) origins.set(node.id, finding);
  }
  const largest = Math.max(0, ...calls.calls.map(one => presentRate([one], calls, at)));
  return {
    origins,
    findings: findingsBy("app_id", findingsOf({ ...attention, watching: [] })),
    callsOf: edge => edge.calls.flatMap(one => recent.get(`${one.caller}\n${one.target}`) ?? []),
    requestsOf: app => top.apps.filter(row => row.app_id === app),
    rateText: (parts, kind) => {
      if (parts.length) {
        const rate = kind === "calls" ? presentRate(parts, calls, at) : requestRate(/** @type {TopRow} */ (parts[0]), present);
        return rate === undefined ? "" : roughRate(rate, largest);
      }
      // What a truncated response lacks is unknown.
      return (kind === "calls" ? calls.truncated : top.app_count > top.apps.length) ? "" : `no ${kind}`;
    },
  };
}

/** A few minutes of traffic do not justify more than two digits. @param {number} perSecond @param {number} largest selects the unit */
function roughRate(perSecond, largest) {
  const factor = largest >= 1 ? 1 : 60;
  return throughput(Number((perSecond * factor).toPrecision(2)) / factor, largest).join("");
}

/** @param {Statistics[]} parts */
function isFailing(parts) {
  return errorShare(parts) >= FAILING_SHARE;
}

/** @param {Statistics[]} parts */
function errorsText(parts) {
  const share = errorShare(parts);
  return share > 0 && `${percent(share >= FAILING_SHARE && share < 0.99 ? Number(share.toFixed(2)) : share)} errors`;
}

/** Returns the edges that fit, those to an origin and the failing ones first. @param {MapEdge[]} edges @param {MapHealth} health */
function withoutMinorTargets(edges, { origins, callsOf }) {
  const weight = (/** @type {MapEdge} */ edge) => 2 * Number(origins.has(edge.to.id)) + Number(isFailing(callsOf(edge)));
  /** @type {Map<string, number>} */
  const seen = new Map();
  return edges
    .toSorted((one, other) => weight(other) - weight(one))
    .filter(({ from, to }) => {
      if (to.kind !== "target") return true;
      const earlier = seen.get(from.id) ?? 0;
      seen.set(from.id, earlier + 1);
      return earlier < PLAIN_TARGETS_MAX;
    });
}

/** @param {MapEdge} edge @param {MapHealth} health @returns {EdgeLook} */
function edgeLook(edge, { callsOf, rateText }) {
  if (edge.from.kind === "queue") return { tone: "plain", lines: [], isIdle: false };
  const calls = callsOf(edge);
  // The calls to a proxy are not counted by the app behind it.
  const bound = edge.to.kind === "app" && calls.length > 0 && edge.calls.some(one => one.app_ids.length > 1) ? "≤ " : "";
  const lines = [bound + rateText(calls, "calls"), isFailing(calls) && errorsText(calls)].flatMap(line => line || []);
  return { tone: isFailing(calls) ? "bad" : "plain", lines, isIdle: !calls.length };
}

/**
 * Calls are stored by caller, so a shared target opens with the caller that has a problem with it, or else with the most total time.
 * @param {string} id of the node @param {MapEdge[]} edges the most total time first @param {Finding | undefined} cause
 */
function targetHref(id, edges, cause) {
  const calls = edges.flatMap(edge => (edge.to.id === id ? edge.calls : []));
  const { caller, target } = calls.find(one => one.caller === cause?.origin?.app_id) ?? calls[0];
  return callsLink(caller, target);
}

/** @param {MapNode} node @param {MapEdge[]} edges also the hidden ones @param {MapHealth} health @param {string} center */
function mapBox({ id, name, kind }, edges, health, center) {
  const isApp = kind === "app";
  const parts = isApp ? health.requestsOf(name) : edges.flatMap(edge => (edge.to.id === id ? health.callsOf(edge) : []));
  const own = isApp ? health.findings.get(name) : undefined;
  const cause = health.origins.get(id);
  const finding = own ?? cause;
  const tone = finding ? phaseOf(finding).tone : !isApp && isFailing(parts) ? "bad" : "plain";
  const timedCount = totalCount(parts) - parts.reduce((sum, part) => sum + (part.untimed_count ?? 0), 0);
  const mark = parts.map(sumMark).find(Boolean) ?? "";
  const average = timedCount > 0 && `avg ${mark}${durationText(parts.reduce((sum, part) => sum + part.sum_ms, 0) / timedCount)}`;
  const label = own && (own.target ? `Calls ${phaseOf(own).label.toLowerCase()}` : phaseOf(own).label);
  const status = [label, errorsText(parts)].filter(Boolean).join(" · ");
  const content = [
    h("bdi", {}, shortName(name)),
    h("small", {}, [health.rateText(parts, isApp ? "requests" : "calls"), average].filter(Boolean).join(" · ")),
    status && h("small.trouble", {}, status),
    cause && h("span.badge", {}, "Origin"),
  ];
  const classes = `box.${tone}.${cause ? "origin" : ""}`;
  if (!isApp) return h(`a.target.${classes}`, { href: targetHref(id, edges, cause), title: visibleName(name) }, content);
  return h(`a.${classes}`, { href: subjectLink(name), title: visibleName(name), "aria-current": name === center && "true" }, content);
}

/** @param {CallList} graph */
function noCalls({ enabled, gaps }) {
  const advice = enabled
    ? "The map is made of the client spans of OpenTelemetry. Send some, or select another time range."
    : ["To store the outgoing calls of your apps, run ", h("code", {}, "hourmark settings --calls on"), "."];
  return message("link", "No calls in this time range", h("p", {}, advice), gapsRemark(gaps));
}

/** @param {State} state @param {CallList} graph @param {Present} present */
function mapCard(state, graph, present) {
  const all = edgesOf(graph.calls);
  if (all.length === 0) return noCalls(graph);
  const health = mapHealth(all, present);
  const edges = withoutMinorTargets(all, health);
  const names = nodesOf(edges).flatMap(({ kind, name }) => (kind === "app" ? [name] : []));
  const fits = edges.length <= MAP_EDGES_MAX;
  const troubled = present.attention.apps.flatMap(({ origin, app_id: app }) => [origin?.app_id ?? app, app]);
  const center = [state.around, ...(fits ? [] : [...troubled, names[0]])].find(name => names.includes(name)) ?? "";
  const shown = center ? neighborhood(edges, appNode(center), NEIGHBORHOOD_EDGES) : edges;
  const nodes = new Map(nodesOf(shown).map(node => [node.id, node]));
  const wanted = [appNode(state.around).id, ...health.origins.keys(), ...[...troubled, center].map(name => appNode(name).id)];
  const focus = wanted.map(id => nodes.get(id)).find(Boolean);
  /** @type {[string, string][]} */
  const choices = [...(fits ? [""] : []), ...names.toSorted()].map(name => [name, name ? visibleName(name) : "All apps"]);
  const extent =
    shown.length < all.length &&
    `Showing ${whole(shown.length)} of ${graph.truncated ? "more than " : ""}${whole(all.length)} dependencies. `;
  const key =
    "A box covers all routes of its app, or the calls to its target from the apps that you may read. " +
    `Red arrows have at least ${percent(FAILING_SHARE)} errors.`;
  return card(
    center ? "Neighborhood" : counted(names.length, "app"),
    [h("span.period", {}, presentText(present)), dropdown("Center the map on", choices, center, around => go({ around }))],
    graphPicture(shown, node => mapBox(node, all, health, center), edge => edgeLook(edge, health), focus),
    h("p.remark", {}, extent, key),
    gapsRemark(graph.gaps),
    uncheckedNote(present.attention, outlookOf(present.attention)),
  );
}

/** @type {View<MapData>} */
export const mapView = {
  sources: state => ({ graph: callsSource(state, { prefix: prefixOf(state), limit: MAP_CALLS_MAX }), present: presentSource(state) }),

  heading: (state, { graph }) => pageHeading("Map", coverage(state, graph, undefined), timeControls(state)),

  content: (state, { graph, present }) => (graph && present ? mapCard(state, graph, present) : placeholder()),
};
