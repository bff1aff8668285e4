// Draws a graph from left to right, as large as the window allows. A graph that is still too large scrolls.

import { byId, h } from "./dom.js";
import { nodesOf } from "./graph.js";

const NODE_SIZE = { width: 164, height: 64 };
/** A label may have a second line, for which the distance between edges leaves room. */
const LABEL_SIZE = { width: 68, height: 16 };
const SPACING = { nodesep: 16, edgesep: 12, ranksep: 40, marginx: 16, marginy: 16 };
const ARROW_LENGTH = 7;
const CARD_BORDERS = 4;
/** The height of what is above and below the picture. */
const FRAME_HEIGHT = 285;
/** Smaller text is unreadable. */
const ZOOM_MIN = 0.85;
const ZOOM_MAX = 1.25;
/** The distances between boxes grow by at most this factor to fill the window. */
const STRETCH_MAX = 1.5;

/** The node that each picture was last scrolled to. A refresh must not undo the user's scrolling. @type {WeakMap<Element, string>} */
const revealed = new WeakMap();

/**
 * @param {MapEdge[]} edges
 * @param {(node: MapNode) => Child} drawNode
 * @param {(edge: MapEdge) => EdgeLook} lookOf
 * @param {MapNode | undefined} focus is scrolled into view
 */
export function graphPicture(edges, drawNode, lookOf, focus) {
  // The layout depends on the order, and must not change with the traffic.
  const sorted = edges.toSorted((one, other) => one.from.id.localeCompare(other.from.id) || one.to.id.localeCompare(other.to.id));
  const nodes = nodesOf(sorted);
  const layout = new dagre.Graph().setGraph({ rankdir: "LR", ...SPACING });
  for (const { id } of nodes) layout.setNode(id, { ...NODE_SIZE });
  for (const { from, to } of sorted) layout.setEdge(from.id, to.id, { ...LABEL_SIZE, labelpos: "c" });
  dagre.layout(layout);
  const { zoom, size, stretched } = fitted(layout.graph());
  const arrows = sorted.map(edge => {
    const { x, y, points } = layout.edge(edge.from.id, edge.to.id);
    const stops = [layout.node(edge.from.id), ...points.slice(1, -1), layout.node(edge.to.id)].map(stretched);
    const { tone, lines, isIdle } = lookOf(edge);
    const name = [`${edge.from.name} ${edge.from.kind === "queue" ? "feeds" : "calls"} ${edge.to.name}`, ...lines].join(", ");
    const label = h(`div.rate.${tone}`, { "aria-hidden": "true" }, lines.map(line => h("span", {}, line)));
    return {
      path: h(`path.${tone}.${isIdle ? "idle" : ""}`, { d: arrowPath(waypoints(stops)), role: "img", "aria-label": name }),
      label: placed(stretched({ x, y }), LABEL_SIZE, label),
    };
  });
  const boxes = nodes.map(node => placed(stretched(layout.node(node.id)), NODE_SIZE, drawNode(node), node.id === focus?.id && node.id));
  // The caller puts the picture on the page first.
  queueMicrotask(revealFocus);
  const drawing = [h("svg", size, arrows.map(arrow => arrow.path)), arrows.map(arrow => arrow.label), boxes];
  return h("div.scrolls.picture", {}, h("div.graph", { style: `zoom: ${zoom}` }, drawing));
}

/** @param {dagre.Size} natural */
function fitted({ width, height }) {
  const room = { width: byId("content").clientWidth - CARD_BORDERS, height: innerHeight - FRAME_HEIGHT };
  // A picture that scrolls sideways in any case keeps its size.
  const zoom = room.width < ZOOM_MIN * width ? 1 : Math.max(ZOOM_MIN, Math.min(ZOOM_MAX, room.width / width, room.height / height));
  const [across, down] = [room.width / width, room.height / height].map(factor => Math.max(1, Math.min(STRETCH_MAX, factor / zoom)));
  const stretched = (/** @type {dagre.Position} */ { x, y }) => ({ x: x * across, y: y * down });
  return { zoom, size: { width: width * across, height: height * down }, stretched };
}

/** @param {dagre.Position} center @param {dagre.Size} size @param {Child} content @param {string | false} focusId */
function placed({ x, y }, { width, height }, content, focusId = false) {
  const style = `left: ${x - width / 2}px; top: ${y - height / 2}px; width: ${width}px; height: ${height}px`;
  return h("div.place", { style, "data-focus": focusId }, content);
}

function revealFocus() {
  const box = document.querySelector(".picture [data-focus]");
  const picture = box?.closest(".picture");
  const id = box?.getAttribute("data-focus");
  if (!box || !picture || !id || revealed.get(picture) === id) return;
  revealed.set(picture, id);
  const [inner, outer] = [box.getBoundingClientRect(), picture.getBoundingClientRect()];
  picture.scrollBy((inner.left + inner.right - outer.left - outer.right) / 2, (inner.top + inner.bottom - outer.top - outer.bottom) / 2);
}

/**
 * Returns the ends of the level lines on which an edge crosses each column.
 * @param {dagre.Position[]} stops the centers of its columns, which are those of nodes and of labels by turns
 */
function waypoints(stops) {
  const direction = Math.sign(stops[1].x - stops[0].x);
  return stops
    .flatMap(({ x, y }, index) => {
      const side = direction * (index % 2 ? LABEL_SIZE.width / 4 : NODE_SIZE.width / 2);
      return [
        { x: x - side, y },
        { x: x + side, y },
      ];
    })
    .slice(1, -1);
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
