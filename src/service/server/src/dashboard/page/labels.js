// Connects labels to the state: the filter, the split of the charts, the tables and the environment.

import { h } from "./components/dom.js";
import { shortName, visibleName } from "./components/format.js";
import { dropdown, icon, nameText } from "./components/widgets.js";
import { canGroupBy, filtersOf, go, link, withFilter } from "./state.js";

const ENVIRONMENTS_NAMED_MAX = 4;

/** Returns the choices of a dropdown. @param {string[]} names may repeat or be empty @returns {[string, string][]} */
export function nameChoices(names) {
  return [...new Set(names)].filter(Boolean).map(name => [name, visibleName(name)]);
}

/** @param {State} state @param {LabelsResult | undefined} labels */
export function filterBar(state, labels) {
  const filters = filtersOf(state);
  const names = labels?.names ?? [];
  if (!filters.size && !state.split && !names.length) return undefined;
  const splits = nameChoices([...names.filter(name => canGroupBy(state, name) && !filters.has(name)), state.split]);
  const lacksTables = ["route", ...names].some(name => !canGroupBy(state, name));
  return h(
    "div.filters",
    {},
    [...filters].map(([name, value]) =>
      h(
        "a.filter",
        { href: link({ label: withFilter(state, name) }), title: "Remove the filter" },
        h("span.spoken", {}, "Remove the filter "),
        h("span", {}, nameText(name), ": ", nameText(value)),
        icon("close"),
      ),
    ),
    splits.length > 0 &&
      h("label", {}, "Split charts by", dropdown("Split charts by", [["", "Nothing"], ...splits], state.split, split => go({ split }))),
    lacksTables && h("p.unit", {}, "Only version can be combined with routes."),
  );
}

/** @param {State} state @param {LabelsResult | undefined} labels */
export function mixedEnvironmentsNotice(state, labels) {
  const environments = labels?.environments ?? [];
  if (environments.length < 2 || filtersOf(state).has("environment")) return undefined;
  const named = environments.slice(0, ENVIRONMENTS_NAMED_MAX).map(shortName).join(", ");
  return h(
    "p.notice.plain",
    {},
    h(
      "span",
      {},
      `This app mixes environments: ${named}${environments.length > ENVIRONMENTS_NAMED_MAX ? " and others" : ""}. `,
      "To store new events in a separate app for each environment, run ",
      h("code", {}, "hourmark settings --split-environments on"),
      ".",
    ),
  );
}

/** @param {State} state @param {string[]} environments */
export function environmentBar(state, environments = []) {
  const choices = nameChoices([...environments, state.env]);
  const selector = dropdown("Environment", [["", "All"], ...choices], state.env, env => go({ env }));
  return choices.length > 0 && h("div.filters", {}, h("label", {}, "Environment", selector));
}
