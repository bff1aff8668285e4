// Loads the recorded incidents of the time range, and shows them as a list and as bands for the charts.

import { optionalSource, serverNow } from "./api.js";
import { faultRow, problemOf } from "./components/attention.js";
import { h } from "./components/dom.js";
import { MINUTE, shortName, spanText, whole } from "./components/format.js";
import { gapsRemark } from "./components/widgets.js";
import { originFirst } from "./fault/members.js";
import { rangeParams } from "./sources.js";
import { absoluteRange, link, prefixOf, subjectLink } from "./state.js";

const INCIDENTS_MAX = 100;
const INCIDENT_ROWS = 5;
/** A link to an incident also shows this much time before and after it. */
export const INCIDENT_MARGIN_MS = 30 * MINUTE;

/** @param {State} state @returns {Source<IncidentList | undefined>} */
export function incidentsSource(state) {
  const apps = state.app ? { app_id: state.app } : { prefix: prefixOf(state), contains: state.search };
  return optionalSource("v1/incidents", { ...apps, ...rangeParams(state, MINUTE), limit: INCIDENTS_MAX });
}

/** Drops the findings that are confined to another route. @template {Finding} T @param {State} state @param {T[]} findings */
export function findingsInView(state, findings = []) {
  return findings.filter(({ route }) => !state.route || route === null || route === state.route);
}

/** @param {Finding} finding @returns {Span} */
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

/** @param {Incident[]} members of one fault */
function pastFaultRow(members) {
  const spans = members.map(incidentSpan);
  const span = { from: Math.min(...spans.map(({ from }) => from)), to: Math.max(...spans.map(({ to }) => to)) };
  const range = absoluteRange({ from: span.from - INCIDENT_MARGIN_MS, to: Math.min(span.to + INCIDENT_MARGIN_MS, serverNow()) });
  const endings = [...new Set(members.map(({ ending }) => ending))].join(", ");
  const when = [spanText(span), endings !== "recovered" && ` · ${endings}`];
  // This sentence is in the present tense.
  const past = originFirst(members).map(member => ({ ...member, origin_detail: undefined }));
  return faultRow(past, () => when, (app, route, changes) => subjectLink(app, route, { ...range, ...changes }));
}

/** Open incidents are in the attention list. @param {State} state @param {IncidentList | undefined} list */
export function pastIncidentsCard(state, list) {
  const ended = findingsInView(state, list?.incidents).filter(incident => incident.until);
  // On the page of one app, the incidents of a fault differ only in their problems.
  const past = [...Map.groupBy(ended, incident => (!state.app && incident.page) || incident).values()];
  const shown = state.flagged ? past : past.slice(0, INCIDENT_ROWS);
  const hidden = past.length - shown.length;
  if (!past.length) return h("div.stack", {}, gapsRemark(list?.gaps));
  return h(
    "section.card.past",
    { "aria-label": "Past incidents" },
    h("header", {}, h("h2", {}, "Past incidents")),
    gapsRemark(list?.gaps),
    h("ul.findings", {}, shown.map(pastFaultRow)),
    hidden > 0 && h("footer", {}, `${whole(hidden)} more`, h("a", { href: link({ flagged: "all" }) }, "Show more incidents")),
    !hidden && list?.truncated && h("footer", {}, "To see older incidents, select an earlier time range."),
  );
}
