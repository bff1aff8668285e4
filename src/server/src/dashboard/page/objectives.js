// The stored objectives of an app with their error budgets, and the form for trying an objective on the time range.

import { getOptional } from "./api.js";
import { h } from "./components/dom.js";
import { MINUTE } from "./components/format.js";
import { errorBudget, storedBudget } from "./components/outcomes.js";
import { card } from "./components/widgets.js";
import { go } from "./state.js";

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
    h("p.remark", {}, "To store an objective and get incidents for it, run ", h("code", {}, "hourmark slo set"), "."),
  );
}

/** @param {State} state @param {ObjectiveList | undefined} list @param {SummaryResponse | undefined} summary */
export function objectiveCards(state, list, summary) {
  const stored = (list?.objectives ?? []).filter(({ route }) => !state.route || !route || route === state.route);
  const note = state.label && h("span.unit", {}, "These budgets ignore the filter.");
  return [
    (state.slo || state.below || !stored.length) && sloCard(state, summary),
    stored.length > 0 && card("Objectives", note, stored.map(storedBudget)),
  ];
}
