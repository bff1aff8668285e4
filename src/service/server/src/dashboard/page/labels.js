// Connects labels to the state: the filter, the split of the charts, the tables and the environment.

import { h } from "./components/dom.js";
import { shortName, visibleName } from "./components/format.js";
import { card, dropdown, icon, nameText } from "./components/widgets.js";
import { csvButton } from "./download.js";
import { canGroupBy, filterOf, go, link } from "./state.js";
import { labelCard, rankingCsv } from "./table.js";

const ENVIRONMENTS_NAMED_MAX = 4;

/** Returns the choices of a dropdown. @param {string[]} names may repeat or be empty @returns {[string, string][]} */
export function nameChoices(names) {
  return [...new Set(names)].filter(Boolean).map(name => [name, visibleName(name)]);
}

/** Says why the view lacks some tables. @param {State} state @param {string[]} names of the app's labels */
function missingTablesNote(state, names) {
  const missing = [...(state.route ? [] : ["route"]), ...names].filter(name => !canGroupBy(state, name));
  if (!missing.length) return undefined;
  const reason = "Each label is stored separately, and only version is also stored by route.";
  return h("p.unit", {}, `This view has no breakdown by ${missing.map(shortName).join(" or ")}. ${reason}`);
}

/** @param {State} state @param {LabelsResult | undefined} labels */
export function filterBar(state, labels) {
  const filter = filterOf(state);
  const names = labels?.names ?? [];
  if (!filter && !state.split && !names.length) return undefined;
  const splits = filter ? [] : nameChoices([...names.filter(name => canGroupBy(state, name)), state.split]);
  return h(
    "div.filters",
    {},
    filter &&
      h(
        "a.filter",
        { href: link({ label: "" }), title: "Remove the filter" },
        h("span.spoken", {}, "Remove the filter "),
        h("span", {}, nameText(filter.name), ": ", nameText(filter.value)),
        icon("close"),
      ),
    splits.length > 0 &&
      h("label", {}, "Split charts by", dropdown("Split charts by", [["", "Nothing"], ...splits], state.split, split => go({ split }))),
    missingTablesNote(state, names),
  );
}

/** @param {State} state @param {LabelsResult | undefined} labels */
export function mixedEnvironmentsNotice(state, labels) {
  const environments = labels?.environments ?? [];
  if (environments.length < 2 || filterOf(state)?.name === "environment") return undefined;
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

/** @param {State} state @param {LabelsResult | undefined} labels @param {SeriesResult | undefined} series */
export function labelCards(state, labels, series) {
  return (labels?.tables ?? []).map(({ name, ranking }) => {
    if (!ranking) return card(`By ${visibleName(name)}`, null, h("p.remark", {}, "This table is unavailable at the moment."));
    const file = `${state.app} ${state.route} ${name}`;
    const download = csvButton(`Download the ${visibleName(name)} table as CSV`, file, () => rankingCsv(ranking));
    return labelCard(state, name, ranking, series, download);
  });
}

/** @param {State} state @param {string[]} environments */
export function environmentBar(state, environments = []) {
  const choices = nameChoices([...environments, state.env]);
  const selector = dropdown("Environment", [["", "All"], ...choices], state.env, env => go({ env }));
  return choices.length > 0 && h("div.filters", {}, h("label", {}, "Environment", selector));
}
