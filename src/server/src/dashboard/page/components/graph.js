// Turns calls into a graph, selects a part of it, and draws it from left to right.

import { byId, h } from "./dom.js";

const NODE_SIZE = { width: 164, height: 44 };
const ARROW_LENGTH = 7;
const CARD_BORDERS = 4;
/** A graph that is still too wide scrolls. */
const ZOOM_MIN = 0.8;

/** @param {string} name @returns {MapNode} */
export function appNode(name) {
  return { id: `app ${name}`, name, isApp: true };
}

/** Without a host name, the `postgresql` of two apps may well be two databases. @param {Calls} calls @returns {MapNode} */
function targetNode({ caller, target }) {
  const isShared = /[. ]/.test(target) && !target.startsWith("127.");
  return { id: `target ${target}\n${isShared ? "" : caller}`, name: target, isApp: false };
}

/** Returns the edges in the order of their first calls. An app's calls to itself are left out. @param {Calls[]} all */
export function edgesOf(all) {
  /** @type {Map<string, MapEdge>} */
  const edges = new Map();
  for (const calls of all) {
    const from = appNode(calls.caller);
    for (const to of calls.app_ids.length ? calls.app_ids.map(appNode) : [targetNode(calls)]) {
      const key = `${from.id}\n${to.id}`;
      if (from.id !== to.id) edges.set(key, { from, to, calls: [...(edges.get(key)?.calls ?? []), calls] });
    }
  }
  return [...edges.values()];
}

/** @param {MapEdge[]} edges */
export function nodesOf(edges) {
  return [...new Map(edges.flatMap(({ from, to }) => [from, to]).map(node => [node.id, node])).values()];
}

/**
 * Follows the callers and the calls of a node, nearest first, until there are `edgesMax` edges.
 * @param {MapEdge[]} edges the most important first
 * @param {MapNode} center
 * @param {number} edgesMax
 */
export function neighborhood(edges, center, edgesMax) {
  const callers = edges.filter(({ to }) => to.id === center.id);
  const calls = edges.filter(({ from }) => from.id === center.id);
  const [upstream, downstream] = [new Set(callers.map(({ from }) => from.id)), new Set(calls.map(({ to }) => to.id))];
  const further = edges.filter(({ from, to }) => upstream.has(to.id) || downstream.has(from.id));
  // Hundreds of callers must not hide the calls.
  return [...new Set([...calls.slice(0, edgesMax / 2), ...callers, ...calls, ...further])].slice(0, edgesMax);
}

/** Returns a curve through these points that is level at each of them, with an arrowhead. @param {dagre.Position[]} points */
function arrowPath([start, ...rest]) {
  let [path, last, back] = [`M${start.x} ${start.y}`, start, 0];
  for (const point of rest) {
    const middle = (last.x + point.x) / 2;
    path += `C${middle} ${last.y} ${middle} ${point.y} ${point.x} ${point.y}`;
    back = Math.sign(last.x - point.x) * ARROW_LENGTH;
    last = point;
  }
  return `${path}m${back} -4l${-back} 4l${back} 4`;
}

/** @param {dagre.Graph} layout @param {MapEdge} edge */
function waypoints(layout, edge) {
  const [from, to] = [layout.node(edge.from.id), layout.node(edge.to.id)];
  const side = (Math.sign(to.x - from.x) * NODE_SIZE.width) / 2;
  // The points alternate between the columns of nodes and the gaps. An edge crosses each column on a level line.
  const columns = layout
    .edge(edge.from.id, edge.to.id)
    .points.slice(1, -1)
    .filter((_, index) => index % 2 === 1);
  return [from, ...columns, to]
    .flatMap(({ x, y }) => [
      { x: x - side, y },
      { x: x + side, y },
    ])
    .slice(1, -1);
}

/**
 * @param {MapEdge[]} edges
 * @param {(node: MapNode) => Child} drawNode
 * @param {(edge: MapEdge) => Tone} toneOf
 */
export function graphPicture(edges, drawNode, toneOf) {
  // The layout depends on the order, and must not change with the traffic.
  const sorted = edges.toSorted((one, other) => one.from.id.localeCompare(other.from.id) || one.to.id.localeCompare(other.to.id));
  const nodes = nodesOf(sorted);
  const layout = new dagre.Graph().setGraph({ rankdir: "LR", nodesep: 12, edgesep: 6, ranksep: 56, marginx: 16, marginy: 16 });
  for (const { id } of nodes) layout.setNode(id, { ...NODE_SIZE });
  for (const { from, to } of sorted) layout.setEdge(from.id, to.id, {});
  dagre.layout(layout);
  const arrows = sorted.map(edge =>
    h(`path.${toneOf(edge)}`, {
      d: arrowPath(waypoints(layout, edge)),
      role: "img",
      "aria-label": `${edge.from.name} calls ${edge.to.name}`,
    }),
  );
  const boxes = nodes.map(node => {
    const { x, y, width, height } = layout.node(node.id);
    return h(
      "div.place",
      { style: `left: ${x - width / 2}px; top: ${y - height / 2}px; width: ${width}px; height: ${height}px` },
      drawNode(node),
    );
  });
  const { width, height } = layout.graph();
  const zoom = Math.max(ZOOM_MIN, Math.min(1, (byId("content").clientWidth - CARD_BORDERS) / width));
  return h("div.scrolls", {}, h("div.graph", { style: `zoom: ${zoom}` }, h("svg", { width, height }, arrows), boxes));
}
