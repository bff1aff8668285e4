// The stored objectives of an app with their error budgets, and the form for trying an objective on the time range.

import { change, perform } from "./actions.js";
import { getNow } from "./api.js";
import { h } from "./components/dom.js";
import { visibleName } from "./components/format.js";
import { errorBudget, goalText, scopeText, storedBudget } from "./components/outcomes.js";
import { card, dropdown } from "./components/widgets.js";
import { nameChoices } from "./labels.js";
import { OBJECTIVE_LIMITS, currentState, filtersOf, go, link, subjectLink } from "./state.js";

const STAGING_NOTE = " Unlike the budget above, a saved objective leaves out staging.";

/** @param {State} state */
function triedValues({ slo, below }) {
  return { slo: slo || "99", below: below || "1000" };
}

/** Returns the parameters that try the form's objective. Only the longest limit can stand for none. @param {State} state */
export function objectiveOf(state) {
  const { slo, below } = triedValues(state);
  return { slo: `${slo}%`, below: below === "none" ? OBJECTIVE_LIMITS.below.max : below };
}

/** The form lags behind the state until its numbers arrive. @param {string} name @param {HTMLInputElement} field */
function tryValue(name, field) {
  if (!field.reportValidity()) return;
  // The late render must not count as a new value, which would replace what is typed next.
  field.defaultValue = field.value && String(field.valueAsNumber);
  go({ ...triedValues(currentState()), [name]: field.defaultValue || "none" });
}

/** The form's environment is the view's filter, so that its budget counts the same requests. @param {State} state */
function environmentOf(state) {
  return filtersOf(state).get("environment") ?? "";
}

/** @param {ObjectiveStatus[]} stored @param {ObjectiveTarget} target */
function findObjective(stored, { app_id: app, route, environment }) {
  return stored.find(one => one.app_id === app && one.route === route && one.environment === environment);
}

/** Also finds the objective of a prefix. @param {ObjectiveStatus[]} ofApp those that apply to an app @param {ObjectiveTarget} target */
function applyingObjective(ofApp, { route, environment }) {
  return ofApp.find(one => one.route === route && one.environment === environment);
}

/** Returns the state that puts an objective in the form. @param {ObjectiveStatus | undefined} stored */
function formValues(stored) {
  return stored && { slo: String(stored.objective), below: String(stored.below_ms ?? "none") };
}

/** Returns what the form's objective applies to. @param {State} state @returns {ObjectiveTarget} */
function targetOf(state, environment = environmentOf(state)) {
  return { app_id: state.app, route: state.route || null, environment: environment || undefined };
}

/** Routes are not stored by environment. @param {State} state @param {ObjectiveStatus[]} stored @param {string[]} environments */
function environmentField(state, stored, environments) {
  const chosen = environmentOf(state);
  const named = stored.map(one => one.environment ?? "").filter(name => name !== "(hidden)");
  const choices = nameChoices([...environments, ...named, chosen]);
  if (state.route || !choices.length) return undefined;
  const choose = (/** @type {string} */ name) =>
    go({ label: name && `environment:${name}`, ...formValues(findObjective(stored, targetOf(state, name))) });
  return [" in", dropdown("Scope of the objective", [["", "all environments"], ...choices], chosen, choose)];
}

/** @param {ObjectiveStatus} stored */
function objectiveText(stored) {
  return `${scopeText(stored)}: ${goalText(stored)}.`;
}

/**
 * Changes an objective only if it is still the one on the page, whose list can be a minute old.
 * @param {ObjectiveTarget} target @param {ObjectiveStatus | undefined} shown @param {() => Promise<[string, Tone]>} write
 */
function changeObjective(target, shown, write) {
  /** @returns {Promise<[string, Tone]>} */
  const checkAndWrite = async () => {
    /** @type {ObjectiveList} */
    const { objectives } = await getNow("v1/objectives", { app_id: target.app_id ?? "" });
    const current = applyingObjective(objectives, target);
    if ((current && objectiveText(current)) === (shown && objectiveText(shown))) return write();
    const news = current ? `set in the meantime. ${objectiveText(current)}` : "removed in the meantime.";
    return [`Nothing was changed, because the objective was ${news}`, "warn"];
  };
  perform(checkAndWrite(), outcome => outcome);
}

/**
 * Saves what the fields show, which the link lacks if it is invalid.
 * @param {HTMLFormElement} form @param {ObjectiveTarget} target @param {ObjectiveStatus | undefined} shown
 */
function saveObjective(form, target, shown) {
  if (!form.reportValidity()) return;
  const [slo, below] = form.querySelectorAll("input");
  const limit = below.value ? below.valueAsNumber : null;
  const body = { ...target, objective: slo.valueAsNumber, below_ms: limit, service_hours: shown?.service_hours };
  changeObjective(target, shown, async () => {
    /** @type {ObjectiveList} */
    const { objectives } = await change("PUT", "v1/objectives", body);
    const saved = findObjective(objectives, target);
    return saved ? [`Saved. ${objectiveText(saved)}`, "good"] : ["The objective is no longer stored.", "warn"];
  });
}

/** @param {ObjectiveStatus} stored */
function removeObjective(stored) {
  const { app_id: app, route, environment } = stored;
  if (!confirm(`Remove this objective? ${objectiveText(stored)}`)) return;
  const query = new URLSearchParams({ app_id: app ?? "", ...(route && { route }), ...(environment && { environment }) });
  changeObjective(stored, stored, async () => {
    await change("DELETE", `v1/objectives?${query}`);
    return ["The objective was removed.", "good"];
  });
}

/** Says what saving does. @param {ObjectiveStatus | undefined} current */
function savingText(current) {
  if (!current) return "A saved objective opens incidents.";
  const kept = current.service_hours ? " The service hours stay, but the budget above counts all hours." : "";
  if (current.app_id) return `This replaces “${goalText(current)}”.${kept}`;
  return `For this app, this overrides the objective of ${visibleName(`${current.prefix}*`)}, “${goalText(current)}”.${kept}`;
}

/** The objective of a prefix also applies to other apps. @param {ObjectiveStatus} stored */
function objectiveActions(stored) {
  const { app_id: app, route, environment } = stored;
  if (!app) return h("p", {}, "To change it, run ", h("code", {}, "hourmark slo set --prefix"), ".");
  const label = environment ? `environment:${environment}` : "";
  const href = subjectLink(app, route ?? "", { label, tab: "objectives", ...formValues(stored) });
  return h("p.actions", {}, h("a.control", { href }, "Edit"), h("button.control", { onclick: () => removeObjective(stored) }, "Remove"));
}

/** @param {State} state @param {SummaryResponse | undefined} summary @param {ObjectiveStatus[]} stored @param {string[]} environments */
function sloCard(state, summary, stored, environments) {
  const values = triedValues(state);
  const field = (/** @type {"slo" | "below"} */ name, /** @type {string} */ label, /** @type {Attributes} */ more) =>
    h("input.control", {
      type: "number",
      step: "any",
      "aria-label": label,
      value: values[name].replace("none", ""),
      ...OBJECTIVE_LIMITS[name],
      ...more,
      onchange: ({ target }) => tryValue(name, target),
    });
  const isChosen = state.slo || state.below;
  const target = targetOf(state);
  const current = applyingObjective(stored, target);
  const save = h(
    "button.control",
    { type: "button", onclick: event => saveObjective(event.target.form, target, current) },
    "Save objective",
  );
  return card(
    "Objective",
    h("span.unit", {}, scopeText(target), !isChosen && ". This is an example, so enter your own."),
    h(
      "form",
      {},
      h(
        "p.objective",
        {},
        field("slo", "Objective in percent", { required: true }),
        "% of requests succeed in under",
        field("below", "Response time limit in ms", { placeholder: "no limit" }),
        "ms",
        environmentField(state, stored, environments),
      ),
      h("div", {}, summary && errorBudget(summary, isChosen ? "chosen" : "example")),
      h("p.remark.actions", {}, save, savingText(current), environments.length > 0 && !target.environment && STAGING_NOTE),
    ),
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
  const hasForm = state.slo || state.below || !stored.length;
  const add = !hasForm && !findObjective(stored, targetOf(state)) && h("a.control", { href: link({ slo: "99" }) }, "Add");
  const note = state.label && h("span.unit", {}, "These budgets ignore the filter.");
  return [
    hasForm && sloCard(state, summary, stored, labels?.environments ?? []),
    stored.length > 0 && card("Objectives", [note, add], stored.map(one => storedBudget(one, objectiveActions(one)))),
  ];
}
