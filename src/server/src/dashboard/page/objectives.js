// The stored objectives of an app with their error budgets, and the form for trying an objective on the time range.

import { change, perform } from "./actions.js";
import { getOptional } from "./api.js";
import { h } from "./components/dom.js";
import { MINUTE } from "./components/format.js";
import { errorBudget, storedBudget } from "./components/outcomes.js";
import { card } from "./components/widgets.js";
import { currentState, go, link } from "./state.js";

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

/** Reads the state at the click, because leaving a field has only just changed it. */
function saveObjective() {
  const state = currentState();
  const { slo, below } = objectiveOf(state);
  const body = { app_id: state.app, route: state.route || null, objective: Number(slo), below_ms: Number(below) };
  perform(change("PUT", "v1/objectives", body), "The objective was saved.");
}

/** @param {State} state @param {SummaryResponse | undefined} summary */
function sloCard(state, summary) {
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
    "SLO",
    !isChosen && h("span.unit", {}, "Example objective. Enter your own."),
    h(
      "p.objective",
      {},
      field("slo", "Objective in percent", { min: 1, max: 99.9999, step: "any" }),
      "% of requests succeed in under",
      field("below", "Latency limit in ms", { min: 0.001, max: 999_999_999, step: "any" }),
      "ms",
    ),
    summary && errorBudget(summary, isChosen ? "chosen" : "example"),
    h("p.remark.actions", {}, h("button.control", { onclick: saveObjective }, "Save objective"), "A saved objective opens incidents."),
  );
}

/** @param {State} state @param {ObjectiveList | undefined} list @param {SummaryResponse | undefined} summary */
export function objectiveCards(state, list, summary) {
  const stored = (list?.objectives ?? []).filter(({ route }) => !state.route || !route || route === state.route);
  const own = stored.find(({ route }) => (route ?? "") === state.route);
  const edit = h("a", { href: link({ slo: String(own?.objective ?? 99), below: String(own?.below_ms ?? "") }) }, "Edit");
  const note = state.label && h("span.unit", {}, "These budgets ignore the filter.");
  return [
    (state.slo || state.below || !stored.length) && sloCard(state, summary),
    stored.length > 0 && card("Objectives", [note, !state.slo && !state.below && edit], stored.map(storedBudget)),
  ];
}
