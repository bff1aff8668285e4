// Loads the recorded incidents of the time range, and shows them as a list and as bands for the charts.

import { getOptional, serverNow } from "./api.js";
import { findingRow, problemOf } from "./components/attention.js";
import { h } from "./components/dom.js";
import { MINUTE, shortName, spanText, whole } from "./components/format.js";
import { gapsRemark } from "./components/widgets.js";
import { rangeParams } from "./sources.js";
import { absoluteRange, link, prefixOf, subjectLink } from "./state.js";

const INCIDENTS_MAX = 100;
const INCIDENT_ROWS = 5;
/** A link to an incident also shows this much time before and after it. */
export const INCIDENT_MARGIN_MS = 30 * MINUTE;

/** @param {State} state @returns {Source<IncidentList | undefined>} */
export function incidentsSource(state) {
  const apps = state.app ? { app_id: state.app } : { prefix: prefixOf(state), contains: state.search };
  const params = { ...apps, ...rangeParams(state, MINUTE), limit: INCIDENTS_MAX };
  return { key: ["incidents", params], isOptional: true, load: signal => getOptional("v1/incidents", params, signal) };
}

/** Drops the findings that are confined to another route. @template {Finding} T @param {State} state @param {T[]} findings */
export function findingsInView(state, findings = []) {
  return findings.filter(({ route }) => !state.route || route === null || route === state.route);
}

/** @param {Finding & {until?: string | null}} finding @returns {Span} */
export function incidentSpan({ since, until }) {
  return { from: Date.parse(since), to: until ? Date.parse(until) : Infinity };
}

/**
 * Includes the findings that have no record, such as those in imported events.
 * @param {State} state @param {AttentionResponse | undefined} attention @param {IncidentList | undefined} list @returns {Band[]}
 */
export function incidentBands(state, attention, list) {
  const recorded = list?.incidents ?? [];
  const isRecorded = (/** @type {Finding} */ { app_id, problem, since }) =>
    recorded.some(one => one.app_id === app_id && one.problem === problem && incidentSpan(one).to > Date.parse(since));
  const unrecorded = attention?.apps.filter(finding => !isRecorded(finding)) ?? [];
  return findingsInView(state, [...unrecorded, ...recorded]).map(finding => ({
    from: incidentSpan(finding).from,
    // The range of a notification's link may reach into the future.
    to: Math.min(incidentSpan(finding).to, serverNow()),
    label: problemOf(finding).label,
    value: shortName(finding.app_id),
  }));
}

/** @param {Incident} incident */
function pastIncidentRow(incident) {
  const span = incidentSpan(incident);
  const range = absoluteRange({ from: span.from - INCIDENT_MARGIN_MS, to: Math.min(span.to + INCIDENT_MARGIN_MS, serverNow()) });
  const when = [spanText(span), incident.ending !== "recovered" && ` · ${incident.ending}`];
  // These sentences are in the present tense.
  const past = { ...incident, origin_detail: undefined, load_detail: undefined };
  return findingRow(past, when, (app, route, changes) => subjectLink(app, route, { ...range, ...changes }));
}

/** Open incidents are in the attention list. @param {State} state @param {IncidentList | undefined} list */
export function pastIncidentsCard(state, list) {
  const past = findingsInView(state, list?.incidents).filter(incident => incident.until);
  const shown = state.flagged ? past : past.slice(0, INCIDENT_ROWS);
  const hidden = past.length - shown.length;
  const gaps = gapsRemark(list?.gaps);
  return h(
    "section.card.past",
    { "aria-label": "Past incidents", hidden: !past.length && !gaps },
    (past.length > 0 || gaps) && h("header", {}, h("h2", {}, "Past incidents")),
    gaps,
    past.length > 0 && h("ul.findings", {}, shown.map(pastIncidentRow)),
    hidden > 0 && h("footer", {}, `${whole(hidden)} more`, h("a", { href: link({ flagged: "all" }) }, "Show more incidents")),
    !hidden && list?.truncated && h("footer", {}, "To see older incidents, select an earlier time range."),
  );
}
