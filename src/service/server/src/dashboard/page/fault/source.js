// Loads an incident with the others of its fault, and the examples and charts that explain them.

import { get, ifAvailable, query, serverNow, unless } from "../api.js";
import { callParams } from "../calls.js";
import { HOUR, MINUTE } from "../components/format.js";
import { exemplarsSource } from "../exemplars.js";
import { INCIDENT_MARGIN_MS, incidentSpan } from "../incidents.js";
import { versionsSource } from "../label-sources.js";
import { readSeries } from "../sources.js";
import { absoluteRange, selectedSpan } from "../state.js";
import { labeledSeries, longestChain, measuredSeries, sourceOf, witnessOf } from "./members.js";

/** The charts of a longer incident would no longer show its start by the minute. */
const CHARTED_MS_MAX = 2 * HOUR;

/** Returns the state that selects the origin's app around the start of an incident. @param {State} state @param {Incident} incident */
export function stateAround(state, incident) {
  const own = incidentSpan(incident);
  const around = { from: own.from - INCIDENT_MARGIN_MS, to: Math.min(own.to + INCIDENT_MARGIN_MS, own.from + CHARTED_MS_MAX) };
  const app = incident.origin?.app_id ?? incident.app_id;
  return { ...state, app, route: "", label: "", ...pastRange(state.from ? selectedSpan(state) : around) };
}

/** @param {State} state @returns {Source<Fault>} */
export function faultSource(state) {
  return {
    key: ["incident", state.incident, state.from, state.to, state.tz],
    async load(signal, publish) {
      /** @type {Incident | undefined} */
      const incident = await unless(404, get(`v1/incidents/${state.incident}`, {}, signal));
      if (!incident) return { members: [] };
      /** @type {IncidentList | undefined} */
      const list = await ifAvailable(get("v1/incidents", { page: incident.page, last: "90d", limit: 1000 }, signal));
      const members = incident.page && list?.incidents.length ? list.incidents : [incident];
      if (incident.notice) return { incident, members };
      const isScoped = list?.gaps?.some(gap => gap.reason === "scope");
      publish({ incident, members, isScoped });
      // A record follows only large changes of its numbers. The attention list has the current ones.
      /** @type {[Evidence, AttentionResponse | undefined]} */
      const [evidence, attention] = await Promise.all([
        readEvidence(stateAround(state, incident), incident, members, signal),
        members.some(member => !member.until) ? ifAvailable(query("v1/attention", { limit: 1000 }, signal)) : undefined,
      ]);
      const current = (/** @type {Incident} */ member) => ({ ...member, ...attention?.apps.find(({ id }) => id === member.id) });
      return { incident: current(incident), members: members.map(current), isScoped, evidence };
    },
  };
}

/** @param {Span} span */
function pastRange({ from, to }) {
  return absoluteRange({ from, to: Math.max(Math.min(to, serverNow()), from + MINUTE) });
}

/** @param {State} around @param {Incident} incident @param {Incident[]} members @param {AbortSignal} signal @returns {Promise<Evidence>} */
async function readEvidence(around, incident, members, signal) {
  /** @template T @param {Source<T>} source */
  const read = source => ifAvailable(source.load(signal, () => undefined));
  // The charts begin earlier, and examples from that time could belong to another fault.
  const examples = (/** @type {Incident} */ of, /** @type {"failed" | "slowest"} */ kind) =>
    read(exemplarsSource({ ...around, app: of.app_id, route: of.route ?? "", ...pastRange(incidentSpan(of)) }, kind));
  const source = sourceOf(incident, members);
  // The usual few errors of a slow app would look like the cause.
  const failing = witnessOf(incident, members) ?? (source.problem === "slower" ? undefined : source);
  const [failed, slowest, versions, symptom, blamed, origin] = await Promise.all([
    failing && examples(failing, "failed"),
    examples(source, "slowest"),
    read(versionsSource(around)),
    ifAvailable(readSeries(around, measuredSeries(incident).selection, signal)),
    ifAvailable(readBlamed(around, incident, members, signal)),
    ifAvailable(readSeries(around, {}, signal)),
  ]);
  return { failed, slowest, deploys: versions?.deploys, deploysFrom: versions?.deploysFrom, symptom, blamed, origin };
}

/**
 * Reads the calls to the origin, or else the requests with the label that is the cause.
 * @param {State} around @param {Incident} incident @param {Incident[]} members @param {AbortSignal} signal
 * @returns {Promise<Evidence["blamed"]>}
 */
async function readBlamed(around, incident, members, signal) {
  const read = async (/** @type {string} */ name, /** @type {Params} */ selection) => ({
    name,
    timeline: await readSeries(around, selection, signal),
  });
  const { app } = around;
  const { target, operation } = incident.origin ?? {};
  if (target) return read(`calls from ${app} to ${target}${operation ? `, ${operation}` : ""}`, { target, operation });
  const caller = longestChain(incident, members).at(-2);
  /** @type {CallList | undefined} */
  const list = caller ? await ifAvailable(query("v1/calls", callParams(around, { app_id: caller, limit: 1000 }), signal)) : undefined;
  const calls = list?.calls.find(one => one.app_ids.includes(app));
  if (calls) return read(`calls from ${caller} to ${app}`, { app_id: caller, target: calls.target });
  const { app_id: own, cause } = sourceOf(incident, members);
  if (!cause || cause.label === "route") return undefined;
  const { name, selection } = labeledSeries(own, cause);
  return { ...(await read(name, selection)), isLabel: true };
}
