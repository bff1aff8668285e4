// The stored objectives of an app with their error budgets, and the form for trying an objective on the time range.

import { change, perform } from "./actions.js";
import { getOptional } from "./api.js";
import { h } from "./components/dom.js";
import { MINUTE } from "./components/format.js";
import { errorBudget, storedBudget } from "./components/outcomes.js";
import { card, dropdown } from "./components/widgets.js";
import { nameChoices } from "./labels.js";
import { currentState, filterOf, go, link } from "./state.js";

/** @param {State} state @returns {Source<ObjectiveList | undefined>} */
export function objectivesSource({ app }) {
  return {
    key: ["objectives", app],
    isOptional: true,
    // Each budget reads 30 days.
    keepMs: MINUTE,
    load: signal => getOptional("v1/objectives", { app_id: app }, signal),
  };
}

/** Returns the objective of the form. @param {State} state */
export function objectiveOf(state) {
  return { slo: state.slo || "99", below: state.below || "1000" };
}

/** The form's environment is the view's filter, so that its budget counts the same requests. @param {State} state */
function environmentOf(state) {
  const filter = filterOf(state);
  return filter?.name === "environment" ? filter.value : "";
}

/**
 * Returns the form's values for the objective with exactly this route and environment, if there is one.
 * @param {ObjectiveStatus[]} stored @param {string} route @param {string} environment
 */
function storedValues(stored, route, environment) {
  const own = stored.find(one => (one.route ?? "") === route && (one.environment ?? "") === environment);
  return own && { slo: String(own.objective), below: String(own.below_ms ?? "") };
}

/** Routes are not stored by environment. @param {State} state @param {ObjectiveStatus[]} stored @param {string[]} environments */
function environmentField(state, stored, environments) {
  const chosen = environmentOf(state);
  const named = stored.map(one => one.environment ?? "").filter(name => name !== "(hidden)");
  const choices = nameChoices([...environments, ...named, chosen]);
  if (state.route || !choices.length) return undefined;
  const choose = (/** @type {string} */ name) => go({ label: name && `environment:${name}`, ...storedValues(stored, "", name) });
  return [" in", dropdown("Scope of the objective", [["", "all environments"], ...choices], chosen, choose)];
}

/** Reads the state at the click, because leaving a field has only just changed it. */
function saveObjective() {
  const state = currentState();
  const { slo, below } = objectiveOf(state);
  const target = { app_id: state.app, route: state.route || null, environment: environmentOf(state) || undefined };
  const body = { ...target, objective: Number(slo), below_ms: Number(below) };
  perform(change("PUT", "v1/objectives", body), "The objective was saved.");
}

/** @param {State} state @param {SummaryResponse | undefined} summary @param {Child} environment */
function sloCard(state, summary, environment) {
  const objective = objectiveOf(state);
  const field = (/** @type {"slo" | "below"} */ name, /** @type {string} */ label, /** @type {Attributes} */ limits) =>
    h("input.control", {
      type: "number",
      required: true,
      "aria-label": label,
      value: objective[name],
      ...limits,
      onchange: ({ target }) => target.reportValidity() && go({ ...objective, [name]: String(target.valueAsNumber) }),
    });
  const isChosen = state.slo || state.below;
  return card(
    "Objective",
    !isChosen && h("span.unit", {}, "Example objective. Enter your own."),
    h(
      "p.objective",
      {},
      field("slo", "Objective in percent", { min: 1, max: 99.9999, step: "any" }),
      "% of requests succeed in under",
      field("below", "Response time limit in ms", { min: 0.001, max: 999_999_999, step: "any" }),
      "ms",
      environment,
    ),
    summary && errorBudget(summary, isChosen ? "chosen" : "example"),
    h("p.remark.actions", {}, h("button.control", { onclick: saveObjective }, "Save objective"), "A saved objective opens incidents."),
  );
}

/** Drops the objectives of other routes. @param {State} state @param {ObjectiveList | undefined} list */
export function objectivesInView(state, list) {
  return (list?.objectives ?? []).filter(({ route }) => !state.route || !route || route === state.route);
}

/**
 * @param {State} state @param {ObjectiveList | undefined} list
 * @param {SummaryResponse | undefined} summary @param {LabelsResult | undefined} labels
 */
export function objectiveCards(state, list, summary, labels) {
  const stored = objectivesInView(state, list);
  const environment = environmentField(state, stored, labels?.environments ?? []);
  const edit = h("a", { href: link(storedValues(stored, state.route, environmentOf(state)) ?? { slo: "99" }) }, "Edit");
  const note = state.label && h("span.unit", {}, "These budgets ignore the filter.");
  return [
    (state.slo || state.below || !stored.length) && sloCard(state, summary, environment),
    stored.length > 0 && card("Objectives", [note, !state.slo && !state.below && edit], stored.map(storedBudget)),
  ];
}
