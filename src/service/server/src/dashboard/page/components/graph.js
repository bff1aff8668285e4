// Turns calls into a graph, and selects a part of it.

/** @param {string} name @returns {MapNode} */
export function appNode(name) {
  return { id: `app ${name}`, name, kind: "app" };
}

/** @param {Calls} calls @returns {MapNode} */
function targetNode({ caller, target, shared_as: group }) {
  // Without a host name, the `postgresql` of two apps may well be two databases.
  const hasHost = /[. ]/.test(target) && !target.startsWith("127.");
  const owner = group === undefined ? (hasHost ? "" : `caller ${caller}`) : `group ${group}`;
  return { id: `target ${target}\n${owner}`, name: target, kind: "target" };
}

/** The edges from a queue to its consumers have no calls. @param {Calls} calls @returns {MapEdge[]} */
function entryEdges(calls) {
  const { caller, target, app_ids: apps } = calls;
  const from = appNode(caller);
  if (!apps.length) return [{ from, to: targetNode(calls), calls: [calls] }];
  // A queue is named by its system and its destination, as in `kafka orders`.
  if (!/^\w\S* /.test(target) || apps.includes(target)) return apps.map(app => ({ from, to: appNode(app), calls: [calls] }));
  const environment = caller.slice(0, caller.indexOf("/") + 1);
  /** @type {MapNode} */
  const queue = { id: `queue ${target}\n${environment}`, name: target, kind: "queue" };
  return [{ from, to: queue, calls: [calls] }, ...apps.map(app => ({ from: queue, to: appNode(app), calls: [] }))];
}

/** Returns the edges in the order of their first calls. An app's calls to itself are left out. @param {Calls[]} all */
export function edgesOf(all) {
  /** @type {Map<string, MapEdge>} */
  const edges = new Map();
  for (const { from, to, calls } of all.flatMap(entryEdges)) {
    const key = `${from.id}\n${to.id}`;
    if (from.id !== to.id) edges.set(key, { from, to, calls: [...(edges.get(key)?.calls ?? []), ...calls] });
  }
  return [...edges.values()];
}

/** Returns the node that has a fault. @param {Origin} origin @param {MapEdge[]} edges */
export function originNode({ app_id: app, target }, edges) {
  if (!target) return appNode(app);
  return edges.find(({ calls }) => calls.some(one => one.caller === app && one.target === target))?.to;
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
