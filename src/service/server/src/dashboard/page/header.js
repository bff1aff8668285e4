// The bar at the top of every view: navigation, the cluster's health, the search and the tools.

import { query, session } from "./api.js";
import { byId, fill, h } from "./components/dom.js";
import { visibleName } from "./components/format.js";
import { icon, statusText } from "./components/widgets.js";
import { clusterVerdict, health } from "./health.js";
import { currentState, link, prefixOf, subjectLink } from "./state.js";
import { importChosenFiles } from "./upload.js";
import { signOut } from "./views/login.js";

/** How long the search waits for the next letter. */
const TYPING_MS = 150;

/** @type {Record<string, string>} */
const VIEW_NAMES = { routes: "Routes", objectives: "Objectives", map: "Map", cluster: "Cluster" };

let typingTimer = 0;

/** @param {string} text */
function applySearch(text) {
  typingTimer = 0;
  const { app, view, search } = currentState();
  const address = link({ search: text, incident: "", app: "", route: "", view: "" });
  // One step back leaves the search, not its last letter.
  if (search && !app && !view) location.replace(address);
  else location.assign(address);
}

/** Opens the app if only one matches. @param {string} text */
async function openOnlyMatch(text) {
  clearTimeout(typingTimer);
  applySearch(text);
  const { from, to, range } = currentState();
  const period = from ? { from, to } : { last: range === "1y" ? "365d" : range };
  const apps = { prefix: prefixOf(currentState()), contains: text };
  /** The view reports errors, because it makes the same query. @type {TopResponse | undefined} */
  const top = await query("v1/top", { ...period, ...apps, by: "name", limit: 1 }).catch(() => undefined);
  if (top?.app_count === 1 && currentState().search === text) location.assign(subjectLink(top.apps[0].app_id));
}

/** The field is rendered without a value, because the URL lags behind the typing. */
export function syncSearchField() {
  const field = /** @type {HTMLInputElement} */ (byId("search"));
  if (!typingTimer && field.value.trim() !== currentState().search) field.value = currentState().search;
}

function searchField() {
  const field = h("input", {
    id: "search",
    type: "search",
    placeholder: "Find app or route",
    "aria-label": "Search apps and routes",
    autocomplete: "off",
    spellcheck: "false",
    maxlength: 200,
    oninput: ({ target }) => {
      clearTimeout(typingTimer);
      typingTimer = setTimeout(() => applySearch(target.value.trim()), TYPING_MS);
    },
    onkeydown: ({ key, target }) => void (key === "Enter" && openOnlyMatch(target.value.trim())),
  });
  return h("label.search", {}, icon("search"), field, h("kbd", { "aria-hidden": "true" }, "/"));
}

/** @param {string} name */
function labeled(name) {
  return { "aria-label": name, title: name };
}

/** @param {State} state */
function tools(state) {
  const isDark = state.theme ? state.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  const theme = isDark ? "light" : "dark";
  const files = h("input.spoken", { id: "files", type: "file", multiple: true, "aria-label": "Import files", onchange: importChosenFiles });
  return [
    h("label.tool", { title: "Import files" }, icon("upload"), files),
    h("a.tool", { href: link({ theme }), ...labeled(`Switch to ${theme} theme`) }, icon("theme")),
    h(
      "a.tool.wide",
      { href: link({ wall: state.wall ? "" : "on" }), ...labeled(state.wall ? "Exit wall display" : "Wall display") },
      icon("wall"),
    ),
    session.key && h("button.tool", { onclick: signOut, ...labeled("Sign out") }, icon("leave")),
  ];
}

/** @param {State} state */
export function renderHeader(state) {
  Object.assign(document.documentElement.dataset, { theme: state.theme, wall: state.wall });
  const names = [state.operation, state.target, ...state.label.split("\n"), state.route, state.app];
  const subject = names.filter(Boolean).map(visibleName).join(" · ");
  document.title = `${subject || (VIEW_NAMES[state.view] ?? "Apps")} · Hourmark`;
  const { cluster } = health;
  const verdict = clusterVerdict();
  const clusterHref = link({ view: "cluster", incident: "", app: "", route: "" });
  fill(byId("bar"), [
    h(
      "nav",
      { "aria-label": "Views" },
      h("a", { href: subjectLink(), "aria-current": !VIEW_NAMES[state.view] && "page" }, "Apps"),
      ["routes", "objectives", "map"].map(view =>
        h("a", { href: subjectLink("", "", { view, search: "" }), "aria-current": state.view === view && "page" }, VIEW_NAMES[view]),
      ),
      h("a", { href: clusterHref, "aria-current": state.view === "cluster" && "page" }, "Cluster"),
    ),
    h("p.label", { hidden: !cluster?.notice }, cluster?.notice),
    h("div.health", {}, verdict && h("a", { href: clusterHref }, statusText(verdict.tone, verdict.text))),
    searchField(),
    h("div.tools", {}, tools(state)),
  ]);
}
