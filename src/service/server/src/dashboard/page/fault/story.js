// The two cards at the top of an incident: what broke, and why. Each has a few sentences and the one chart that shows them.

import { appAnchor, appAnchors, explanation, measurement, problemChip } from "../components/attention.js";
import { singleChart } from "../components/charts.js";
import { h } from "../components/dom.js";
import { sentence, timeOfDay, visibleName } from "../components/format.js";
import { errorText } from "../components/requests.js";
import { errorShare, totalCount } from "../components/timeline.js";
import { bucketsTag, icon, nameText, placeholder } from "../components/widgets.js";
import { similarGroups } from "../exemplars.js";
import { incidentSpan } from "../incidents.js";
import { farthestCaller, longestChain, measuredSeries, sourceOf, witnessOf } from "./members.js";

/** @type {Record<string, ChartKind>} */
const PROBLEM_CHARTS = { failing: "Errors", rejecting: "Errors", slower: "Response time", silent: "Rate", quieter: "Rate" };
/** A lower share of errors is not what a chart of the incident should show. */
const TELLING_ERROR_SHARE = 0.01;

/** @param {Story} story */
export function symptomCard({ incident, members, evidence, href, optionsFor }) {
  const { app_id: app, detail = "", notice } = incident;
  const witness = witnessOf(incident, members);
  const example = witness && typicalFailure(witness, witness.app_id === app ? evidence?.symptom : evidence?.origin, evidence?.failed);
  const tag = incident.from_buckets && bucketsTag();
  const text = [
    h("p.lead", {}, problemChip(incident), h("b", {}, notice ? sentence(visibleName(detail)) : visibleName(detail)), tag),
    !notice && h("p.evidence", {}, appAnchor(app, href), explanation({ ...incident, deploy: null }, href)),
    !notice && h("p.unit", {}, measurement(incident)),
    witness && example && h("div.quote", {}, errorText(example.error_message), h("p.unit", {}, "Example from ", nameText(witness.app_id))),
  ];
  if (notice) return storyCard("What broke", text);
  const timeline = evidence?.symptom;
  const kind = PROBLEM_CHARTS[incident.problem] ?? tellingChart(timeline, incident);
  const chart = timeline && singleChart(kind, measuredSeries(incident).name, timeline, optionsFor(app, timeline));
  return storyCard("What broke", text, evidence ? chart : placeholder());
}

/** @param {Story} story */
export function causeCard({ incident, members, isScoped, evidence, href, optionsFor }) {
  if (incident.notice) return null;
  const source = sourceOf(incident, members);
  const { app_id: app, cause, deploy, load_detail: load } = source;
  const calling = incident.origin?.target && incident.origin_detail ? incident : farthestCaller(incident, members);
  const detail = !incident.until && !calling?.recovering_since && calling?.origin_detail;
  const caller = longestChain(incident, members).at(incident.origin?.target ? -1 : -2);
  const label = cause && cause.label !== "route" && cause;
  const labelAnchor = label && h("a", { href: href(app, "", { label: `${label.label}:${label.value}` }) }, nameText(label.value));
  const how = deploy?.rollback ? " returned in a rollback at " : " was deployed at ";
  const text = [
    h("p.lead", {}, h("b", {}, originSentence(incident, href))),
    !incident.origin && h("p", {}, `The calls show no origin${isScoped ? " among the apps that your API key may read" : ""}.`),
    incident.origin?.shared && sharingSentence(incident, members, href),
    detail && caller && h("p", {}, "Seen from ", nameText(caller), `, ${visibleName(detail)}.`),
    load && !source.until && !source.recovering_since && h("p", {}, visibleName(load)),
    label && h("p", {}, "Only ", nameText(label.label), " ", labelAnchor, " of ", nameText(app), " has the problem."),
    deploy && h("p", {}, "Version ", nameText(deploy.version), " of ", nameText(app), how, timeOfDay(Date.parse(deploy.first_seen)), "."),
    chainList(incident, members, href),
  ];
  // The calls of one caller may fall while the load from another one grows.
  const isOverloaded = load && !incident.origin?.target;
  const { name = "", timeline } = (isOverloaded ? { name: `all routes of ${app}`, timeline: evidence?.origin } : evidence?.blamed) ?? {};
  // A version that fails from its first minute has no earlier errors to compare with.
  const kind = isOverloaded ? "Rate" : (evidence?.blamed?.isLabel && PROBLEM_CHARTS[source.problem]) || tellingChart(timeline, source);
  const isRepeated = !isOverloaded && app === incident.app_id && name === measuredSeries(incident).name;
  const chart = timeline && !isRepeated && singleChart(kind, name, timeline, optionsFor(app, timeline));
  return storyCard("Why", text, chart);
}

/** @param {string} title @param {Child} text @param {Child} [chart] */
function storyCard(title, text, chart) {
  return h("section.card.story", { "aria-label": title }, h("header", {}, h("h2", {}, title)), h("div.text", {}, text), chart);
}

/**
 * Selects a failure with the most frequent status. Exemplars prefer rare messages, so their own numbers only break a tie.
 * @param {Incident} incident @param {Timeline | undefined} timeline of its app @param {ExemplarList | undefined} failed
 */
function typicalFailure(incident, timeline, failed) {
  const { from, to } = incidentSpan(incident);
  const points = pointsOf(timeline?.steps.filter(step => step.to > from && step.from < to) ?? []);
  const frequency = (/** @type {Exemplar[]} */ [{ status }]) => points.reduce((sum, one) => sum + (one.statuses?.[`${status}`] ?? 0), 0);
  const groups = similarGroups(failed?.exemplars ?? []).filter(([first]) => first.error_message);
  return groups.toSorted((one, other) => frequency(other) - frequency(one) || other.length - one.length).at(0)?.[0];
}

/** @param {Incident} incident @param {SubjectHref} href @returns {Child} */
function originSentence({ origin, cause, until }, href) {
  const verb = until ? "was" : "is";
  if (!origin) return cause ? [`The cause ${verb} in `, nameText(`${cause.label} ${cause.value}`)] : "The origin is not known";
  return [`The origin ${verb} `, origin.target ? nameText(origin.target) : appAnchor(origin.app_id, href)];
}

/** @param {Incident} incident @param {Incident[]} members @param {SubjectHref} href */
function sharingSentence({ until }, members, href) {
  const callers = [...new Set(members.flatMap(({ origin }) => (origin?.shared ? [origin.app_id] : [])))];
  // An API key may not read the other callers.
  const lead = `Several apps ${until ? "had" : "have"} the same trouble with it${callers.length > 1 ? ":" : ", including"} `;
  return h("p", {}, lead, appAnchors(callers, href), ".");
}

/** @param {Incident} incident @param {Incident[]} members @param {SubjectHref} href */
function chainList(incident, members, href) {
  const steps = longestChain(incident, members).map(app => appAnchor(app, href));
  if (incident.origin?.target) steps.push(nameText(incident.origin.target));
  const items = steps.map((step, index) => h("li", {}, index > 0 && icon("right"), h("div", {}, step)));
  return steps.length > 1 && h("ol.chain", { "aria-label": "Chain of services" }, items);
}

/**
 * Selects the chart that shows an incident: more errors, or half of the traffic missing, or else the duration.
 * @param {Timeline | undefined} timeline @param {Incident} incident @returns {ChartKind}
 */
function tellingChart(timeline, incident) {
  const { from, to } = incidentSpan(incident);
  const steps = timeline?.steps ?? [];
  const before = steps.filter(step => step.to <= from);
  const during = steps.filter(step => step.to > from && step.from < to);
  if (errorShare(pointsOf(during)) > Math.max(TELLING_ERROR_SHARE, 2 * errorShare(pointsOf(before)))) return "Errors";
  // The step in which the traffic stops still has some, and the running step has only a part.
  const later = during.slice(1).filter(step => !step.isRunning);
  return !pointsOf(during).length || countPerStep(later) < countPerStep(before) / 2 ? "Rate" : "Response time";
}

/** @param {Step[]} steps */
function pointsOf(steps) {
  return steps.flatMap(step => step.point ?? []);
}

/** @param {Step[]} steps */
function countPerStep(steps) {
  return totalCount(pointsOf(steps)) / steps.length;
}
