// The view of one incident, with the others of its fault: the chain of services, charts, example requests and a timeline.

import { incidentActions, muteNotices, mutesSource } from "../actions.js";
import { get, ifAvailable, serverNow, unless } from "../api.js";
import { findingRow, problemChip, problemOf } from "../components/attention.js";
import { redCharts } from "../components/charts.js";
import { h } from "../components/dom.js";
import { HOUR, MINUTE, elapsed, moment, sentence, visibleName, whole } from "../components/format.js";
import { card, icon, message, nameText, pageHeading, placeholder } from "../components/widgets.js";
import { chartOptions } from "../controls.js";
import { exemplarCards, exemplarsSource } from "../exemplars.js";
import { INCIDENT_MARGIN_MS, incidentBands, incidentSpan } from "../incidents.js";
import { versionsSource } from "../label-sources.js";
import { linkBar, linksSource } from "../links.js";
import { seriesSource } from "../sources.js";
import { absoluteRange, link, subjectLink } from "../state.js";

const MEMBERS_SHOWN = 20;
/** The charts of a longer incident would no longer show its start by the minute. */
const CHARTED_MS_MAX = 2 * HOUR;

/** Returns the state that selects an app around the start of an incident. @param {State} state @param {Incident} incident */
function stateAround(state, incident, app = incident.origin?.app_id ?? incident.app_id) {
  const { from, to } = incidentSpan(incident);
  const end = Math.min(to + INCIDENT_MARGIN_MS, from + CHARTED_MS_MAX, serverNow());
  return { ...state, app, route: "", label: "", ...(state.from ? {} : absoluteRange({ from: from - INCIDENT_MARGIN_MS, to: end })) };
}

/** @param {State} state @returns {Source<Fault>} */
function faultSource(state) {
  return {
    key: ["incident", state.incident, state.from, state.to, state.tz],
    async load(signal, publish) {
      /** @type {Incident | undefined} */
      const incident = await unless(404, get(`v1/incidents/${state.incident}`, {}, signal));
      if (!incident) return { members: [] };
      /** @type {IncidentList | undefined} */
      const list = await ifAvailable(get("v1/incidents", { page: incident.page, last: "90d", limit: 1000 }, signal));
      const members = incident.page && list?.incidents.length ? list.incidents : [incident];
      publish({ incident, members });
      /** @template T @param {Source<T>} source */
      const read = source => ifAvailable(source.load(signal, () => undefined));
      const origin = stateAround(state, incident);
      const [failed, slowest, versions, ...series] = await Promise.all([
        read(exemplarsSource(origin, "failed")),
        read(exemplarsSource(origin, "slowest")),
        read(versionsSource(origin)),
        ...chartedApps(incident).map(app => read(seriesSource({ ...origin, app }))),
      ]);
      return { incident, members, failed, slowest, versions, series };
    },
  };
}

/** @param {Incident} incident */
function chartedApps({ origin, app_id: app, notice }) {
  return notice ? [] : [...new Set([origin?.app_id ?? app, app])];
}

/** Returns the apps from an incident's own to its origin. @param {Incident} incident */
function chainOf({ app_id: app, via = [], origin }) {
  return [...new Set([app, ...via, origin?.app_id ?? app])];
}

/** Shows the longest chain of the fault. @param {Incident} incident @param {Incident[]} members @param {SubjectHref} href */
function chainCard(incident, members, href) {
  const { origin } = incident;
  if (!origin) return null;
  const callers = members.filter(member => member.origin?.app_id === origin.app_id && !["silent", "quieter"].includes(member.problem));
  const [longest] = [incident, ...callers].toSorted((one, other) => chainOf(other).length - chainOf(one).length);
  const steps = chainOf(longest).map(app => {
    const own = members.find(member => member.app_id === app && member.problem !== "burning");
    return [h("a", { href: href(app, "", {}) }, nameText(app)), own && problemChip(own)];
  });
  if (origin.target) steps.push([nameText(origin.target)]);
  const items = steps.map((step, index) =>
    h("li", {}, index > 0 && icon("right"), h("div", {}, step, index === steps.length - 1 && h("span.unit", {}, "Origin"))),
  );
  const detail = !incident.until && (incident.origin_detail ?? longest.origin_detail);
  return card(
    "Chain of services",
    null,
    h("ol.chain", { "aria-label": "Chain of services" }, items),
    detail && h("p.remark", {}, sentence(visibleName(detail))),
  );
}

/** @param {Incident[]} members */
function timelineCard(members) {
  /** By their texts, because the incidents of an app share its deploys. @type {Map<string, string>} */
  const events = new Map();
  for (const member of members) {
    const { app_id: app, deploy, recovered_after: remedy } = member;
    const problem = problemOf(member).label.toLowerCase();
    for (const one of [deploy, remedy]) {
      if (one) events.set(`${app}: version ${one.version} ${one.rollback ? "returned in a rollback" : "deployed"}`, one.first_seen);
    }
    events.set(`${app}: ${problem}`, member.since);
    if (member.acknowledged) events.set(`Acknowledged by ${member.acknowledged.by}`, member.acknowledged.at);
    if (member.until) events.set(`${app}: ${member.ending} (${problem})`, member.until);
  }
  const rows = [...events]
    .toSorted((one, other) => Date.parse(one[1]) - Date.parse(other[1]))
    .map(([text, time]) => h("li", {}, h("time", { datetime: time }, moment(Date.parse(time))), " ", nameText(text)));
  return card("Timeline", null, h("ol.history", { "aria-label": "Timeline" }, rows));
}

/** @param {Incident} incident */
function incidentStatus(incident) {
  const { from, to } = incidentSpan(incident);
  const length = elapsed(Math.max(Math.min(to, serverNow()) - from, MINUTE));
  return incident.until ? `${incident.ending} after ${length}` : `open for ${length}`;
}

/** @type {View<IncidentData>} */
export const incidentView = {
  sources: state => ({ fault: faultSource(state), links: linksSource(), mutes: mutesSource() }),

  heading(state, { fault, links, mutes }) {
    const incident = fault?.incident;
    const title = incident ? [nameText(incident.app_id), ` · ${problemOf(incident).label}`] : "Incident";
    return [
      pageHeading(
        [h("a.back", { href: subjectLink("", "", { from: "", to: "" }) }, "Apps"), " ", title],
        incident && `Incident ${incident.id} · ${incidentStatus(incident)}`,
        incidentActions(fault?.members ?? []),
      ),
      muteNotices(mutes, fault?.members.map(member => member.app_id) ?? []),
      incident && linkBar(stateAround(state, incident), links),
    ];
  },

  content(state, { fault, links }) {
    if (!fault) return placeholder();
    const { incident, members, series, versions } = fault;
    if (!incident) {
      const why = h("p", {}, "It has expired or was erased, or your API key may not read its app.");
      return message("search", "Incident not found", why, h("a.button", { href: link({ incident: "" }) }, "Show this time range"));
    }
    const around = stateAround(state, incident);
    /** @type {SubjectHref} */
    const href = (app, route, changes) => subjectLink(app, route, { range: "", from: around.from, to: around.to, ...changes });
    const shown = members.toSorted((one, other) => chainOf(one).length - chainOf(other).length).slice(0, MEMBERS_SHOWN);
    const rows = shown.map(member => findingRow({ ...member, origin: null }, incidentStatus(member), href));
    const rest = members.length > shown.length && h("footer", {}, `${whole(members.length - shown.length)} more`);
    const charts = chartedApps(incident).map((app, index) => {
      const timeline = series?.[index]?.timeline;
      const bands = incidentBands(around, undefined, { incidents: members.filter(one => one.app_id === app), truncated: false });
      const options = { ...chartOptions(around, timeline), bands, deploys: index === 0 ? versions?.deploys : undefined };
      return [h("h2.subject", {}, h("a", { href: href(app, "", {}) }, nameText(app))), redCharts(timeline, options, {})];
    });
    return [
      h("div.stack", {}, chainCard(incident, members, href)),
      h("section.card.attention", { "aria-label": "Affected apps" }, h("ul.findings", {}, rows), rest),
      charts[0],
      h("div.halves", {}, exemplarCards(around, { failed: fault.failed, slowest: fault.slowest, links })),
      charts[1],
      timelineCard(shown),
    ];
  },
};
