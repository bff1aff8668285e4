// Finds the roles of the incidents of one fault: which is at the origin, which has the error message, and whose calls are blamed.

/** Returns the apps from an incident's own to its origin. @param {Incident} incident */
function chainOf({ app_id: app, via = [], origin }) {
  return [...new Set([app, ...via, origin?.app_id ?? app])];
}

/** Sorts incidents by their distance from the origin. @param {Incident[]} members */
export function originFirst(members) {
  return members.toSorted((one, other) => chainOf(one).length - chainOf(other).length);
}

/**
 * Returns the incident with the longest chain of callers to an incident's origin. Its chain, its `origin_detail` and the chart of the
 * blamed calls describe the same calls.
 * @param {Incident} incident @param {Incident[]} members
 */
export function farthestCaller(incident, members) {
  // Missing traffic spreads downstream, so its chain does not follow the calls.
  const callers = [incident, ...members].filter(
    ({ origin, problem }) => origin && origin.app_id === incident.origin?.app_id && !["silent", "quieter"].includes(problem),
  );
  const busiestFirst = callers.toSorted((one, other) => Number(!one.load_detail) - Number(!other.load_detail));
  return busiestFirst.toSorted((one, other) => chainOf(other).length - chainOf(one).length).at(0);
}

/** @param {Incident} incident @param {Incident[]} members */
export function longestChain(incident, members) {
  const caller = farthestCaller(incident, members);
  return caller ? chainOf(caller) : [incident.origin?.app_id ?? incident.app_id];
}

/** Returns the incident of the origin's own app, or else the given one. @param {Incident} incident @param {Incident[]} members */
export function sourceOf(incident, members) {
  const app = incident.origin?.app_id ?? incident.app_id;
  return [incident, ...members].find(member => member.app_id === app && member.problem !== "burning") ?? incident;
}

/**
 * Returns the requests that the numbers in an incident's `detail` cover. `measurement` says the same in words.
 * @param {Incident} incident @returns {{name: string, selection: Params}}
 */
export function measuredSeries({ app_id: app, problem, route, of_route: isOfRoute, cause, contrast }) {
  if (cause && cause.label !== "route" && (contrast || problem === "silent")) return labeledSeries(app, cause);
  const own = (isOfRoute && route) || "";
  return { name: `${own || "all routes"} of ${app}`, selection: { app_id: app, route: own } };
}

/** @param {string} app @param {{label: string, value: string}} cause */
export function labeledSeries(app, { label, value }) {
  return { name: `all routes on ${label} ${value}`, selection: { app_id: app, label: `${label}:${value}` } };
}

/**
 * Returns the failing incident on this one's chain that is nearest to the origin. A dead app reports no errors, but its caller does.
 * @param {Incident} incident wins a tie @param {Incident[]} members
 */
export function witnessOf(incident, members) {
  const failing = originFirst([incident, ...members]).filter(member => member.problem === "failing");
  // Other callers of a shared target have other errors. Only the callers of the origin's app can tell about that app.
  const isOnChain = (/** @type {Incident} */ member) => chainOf(incident).includes(member.app_id);
  return failing.find(isOnChain) ?? failing.find(member => chainOf(member).includes(incident.origin?.app_id ?? incident.app_id));
}
