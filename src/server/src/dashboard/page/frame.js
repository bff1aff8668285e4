// What surrounds every view: the bar at the top, and notices below it.

import { keepKey, session } from "./api.js";
import { healthOf } from "./cluster.js";
import { searchField } from "./controls.js";
import { byId, fill, h } from "./dom.js";
import { icon, status } from "./parts.js";
import { link } from "./place.js";

const VIEW_NAMES = { "": "Apps", changes: "Changes", cluster: "Cluster" };

function signOut() {
  keepKey("", false);
  location.reload();
}

/** @param {Place} place */
function tools(place) {
  const isDark = place.theme ? place.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  const theme = isDark ? "light" : "dark";
  const named = (/** @type {string} */ name) => ({ "aria-label": name, title: name });
  return [
    h("a.tool", { href: link({ theme }), ...named(`Switch to ${theme}`) }, icon("theme")),
    h(
      "a.tool.wide",
      { href: link({ wall: place.wall ? "" : "on" }), ...named(place.wall ? "Leave the wall view" : "Wall view") },
      icon("wall"),
    ),
    session.key && h("button.tool", { onclick: signOut, ...named("Sign out") }, icon("leave")),
  ];
}

/** @param {Place} place @param {ClusterAnswer | undefined} cluster */
export function drawFrame(place, cluster) {
  Object.assign(document.documentElement.dataset, { theme: place.theme, wall: place.wall });
  document.title = `${place.app || VIEW_NAMES[/** @type {keyof typeof VIEW_NAMES} */ (place.view)]} · Hourmark`;
  const health = cluster && healthOf(cluster);
  const views = Object.entries(VIEW_NAMES).map(([view, name]) => {
    const range = view === "changes" ? "" : place.range;
    return h(
      "a",
      { href: link({ view, range, app: "", by: "", order: "", min: "" }), "aria-current": view === place.view && "page" },
      name,
    );
  });
  fill(byId("bar"), [
    h("nav", { "aria-label": "Views" }, views),
    h("div.health", {}, health && h("a", { href: link({ view: "cluster", app: "" }) }, status(health.tone, health.text))),
    searchField(place),
    h("div.tools", {}, tools(place)),
  ]);
}

/** @param {string} trouble why what is shown is not new, if it is not */
export function drawNotices(trouble) {
  const local =
    session.isLocal && "The cluster gives no confirmed answer. These numbers are this node's own and may lack the latest events.";
  const text = trouble || local;
  fill(byId("notices"), text && h(`p.notice.${trouble ? "bad" : "warn"}`, {}, icon("alert"), text));
}
