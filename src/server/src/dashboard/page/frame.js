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
    h("a.tool", { href: link({ theme }), ...named(`Switch to ${theme} theme`) }, icon("theme")),
    h(
      "a.tool.wide",
      { href: link({ wall: place.wall ? "" : "on" }), ...named(place.wall ? "Exit wall display" : "Wall display") },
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

/** Describes why queries fall back to this node's data, and how writes are affected. @param {ClusterAnswer | undefined} cluster */
function outageText(cluster) {
  if (!cluster?.partitions.some(partition => partition.leader === null)) return "Up-to-date results are unavailable";
  const isTotal = cluster.partitions.every(partition => partition.leader === null);
  return `${healthOf(cluster).text}: new events ${isTotal ? "" : "for some apps "}are not accepted`;
}

/** @param {string} trouble why what is shown is not new, if it is not @param {ClusterAnswer} [cluster] */
export function drawNotices(trouble, cluster) {
  const local = session.isLocal && `${outageText(cluster)}. Showing this node's local data, which may be missing the latest events.`;
  const text = trouble || local;
  fill(byId("notices"), text && h(`p.notice.${trouble ? "bad" : "warn"}`, {}, icon("alert"), text));
}
