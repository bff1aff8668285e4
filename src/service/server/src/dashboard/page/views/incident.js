// The view of one incident, with the others of its fault: what broke, why, who is affected, and what has happened since.

import { incidentActions, muteNotices } from "../actions.js";
import { optionalSource, serverNow } from "../api.js";
import { appAnchor, findingRow, phaseOf } from "../components/attention.js";
import { redCharts } from "../components/charts.js";
import { h } from "../components/dom.js";
import { MINUTE, elapsed, moment, whole } from "../components/format.js";
import { message, nameText, pageHeading, placeholder } from "../components/widgets.js";
import { chartOptions, scopeHeading } from "../controls.js";
import { exemplarCards } from "../exemplars.js";
import { timelineCard } from "../fault/history.js";
import { originFirst, sourceOf, witnessOf } from "../fault/members.js";
import { faultSource, stateAround } from "../fault/source.js";
import { causeCard, symptomCard } from "../fault/story.js";
import { incidentBands, incidentSpan } from "../incidents.js";
import { linkBar } from "../links.js";
import { link, subjectLink } from "../state.js";
import { omittedDeploysNote } from "../versions.js";

const MEMBERS_SHOWN = 20;

/** @param {Incident} incident */
function incidentStatus(incident) {
  const { from, to } = incidentSpan(incident);
  const length = elapsed(Math.max(Math.min(to, serverNow()) - from, MINUTE));
  return incident.until ? `${incident.ending} after ${length}` : `open for ${length}`;
}

/** @param {Incident} incident @returns {Child} */
function incidentTitle(incident) {
  const { app_id: app, origin } = incident;
  return origin?.shared ? ["Incident in ", nameText(origin.target ?? "")] : [nameText(app), ` · ${phaseOf(incident).label}`];
}

/** @param {Incident} incident */
function severityNote({ app_id: app, severity, severity_reason: reason }) {
  return severity && h("p.remark", {}, h("b", {}, "Severity for ", nameText(app), `: ${severity}.`), " ", reason);
}

/** @param {Story} story */
function affectedCard({ incident, members, href }) {
  const shown = originFirst(members).slice(0, MEMBERS_SHOWN);
  const rows = shown.map(member => {
    // The cards above name the origin and the load.
    const own = { ...member, origin: null, load_detail: undefined, id: member.id === incident.id ? null : member.id };
    return findingRow(own, incidentStatus(member), href);
  });
  return h(
    "section.card.attention",
    { "aria-label": "Affected apps" },
    h("header", {}, h("h2", {}, "Who is affected")),
    severityNote(incident),
    h("ul.findings", {}, rows),
    members.length > shown.length && h("footer", {}, `${whole(members.length - shown.length)} more`),
  );
}

/** @param {State} around @param {Story} story @param {LinkList | undefined} links */
function exampleCards(around, { incident, members, evidence }, links) {
  const source = sourceOf(incident, members);
  const cardsOf = (/** @type {Incident} */ { app_id: app }, /** @type {Partial<DetailData>} */ lists) =>
    exemplarCards({ ...around, app }, { ...lists, links }, [nameText(app), ", during the incident"]);
  return [cardsOf(witnessOf(incident, members) ?? source, { failed: evidence?.failed }), cardsOf(source, { slowest: evidence?.slowest })];
}

/** @type {View<IncidentData>} */
export const incidentView = {
  sources: state => ({ fault: faultSource(state), links: optionalSource("v1/links"), mutes: optionalSource("v1/mutes") }),

  heading(state, { fault, links, mutes }) {
    const incident = fault?.incident;
    return [
      pageHeading(
        [h("a.back", { href: subjectLink("", "", { from: "", to: "" }) }, "Apps"), " ", incident ? incidentTitle(incident) : "Incident"],
        incident && `Began ${moment(Date.parse(incident.since))} · ${incidentStatus(incident)} · incident ${incident.id}`,
        incidentActions(fault?.members ?? [], mutes),
      ),
      muteNotices(mutes, fault?.members.map(member => member.app_id) ?? []),
      incident && linkBar(stateAround(state, incident), links),
    ];
  },

  content(state, { fault, links }) {
    if (!fault) return placeholder();
    const { incident, members, isScoped, evidence } = fault;
    if (!incident) {
      const why = h("p", {}, "It has expired or was erased, or your API key may not read its app.");
      return message("search", "Incident not found", why, h("a.button", { href: link({ incident: "" }) }, "Show this time range"));
    }
    const around = stateAround(state, incident);
    /** @type {Story} */
    const story = {
      incident,
      members,
      isScoped,
      evidence,
      href: (app, route, changes) => subjectLink(app, route, { range: "", from: around.from, to: around.to, ...changes }),
      optionsFor: (app, timeline) => ({
        ...chartOptions(around, timeline),
        bands: incidentBands(around, undefined, { incidents: members.filter(member => member.app_id === app), truncated: false }),
        deploys: app === around.app ? evidence?.deploys : undefined,
      }),
    };
    return [
      h("div.halves", {}, symptomCard(story), causeCard(story)),
      affectedCard(story),
      timelineCard(originFirst(members)),
      h("div.halves", {}, exampleCards(around, story, links)),
      evidence?.origin && [
        scopeHeading(around, ["All routes of ", appAnchor(around.app, story.href)], evidence.origin),
        redCharts(evidence.origin, story.optionsFor(around.app, evidence.origin), {}),
        omittedDeploysNote(evidence.deploysFrom),
      ],
    ];
  },
};
