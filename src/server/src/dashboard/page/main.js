// Shows the view that the address names, and keeps it fresh.

import { Refusal, keepKey, session } from "./api.js";
import { appView } from "./app.js";
import { appsView } from "./apps.js";
import { changesView } from "./changes.js";
import { askCluster, clusterView } from "./cluster.js";
import { byId, fill, h } from "./dom.js";
import { moment } from "./format.js";
import { drawFrame, drawNotices } from "./frame.js";
import { loginForm } from "./login.js";
import { message } from "./parts.js";
import { go, here, link } from "./place.js";

const REFRESH_MS = 5000;
const RETRY_MS = 2000;
/** The pause is so many times as long as the answers took: a page on a wall must not keep a large cluster busy. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 120_000;
/** By code and not by status: the 401 of a proxy in front is not about a key. */
const KEY_REFUSALS = ["key_required", "unknown_key", "key_expired", "not_allowed"];

const content = byId("content");
let loading = new AbortController();
let timer = 0;
let tookBefore = 0;
/** The address whose numbers are shown, and when they came. @type {{address: string, at: number} | undefined} */
let drawn;
/** @type {ClusterAnswer | undefined} */
let knownCluster;

/** @param {Place} place */
function viewOf(place) {
  if (place.app) return appView;
  return { changes: changesView, cluster: clusterView }[place.view] ?? appsView;
}

/** @param {Child} children @param {string} subject tells one page from another, on which reading begins anew */
function show(children, subject) {
  const isOther = content.dataset.subject !== subject;
  if (isOther) content.replaceChildren();
  fill(content, children);
  if (isOther && content.dataset.subject !== undefined && document.activeElement?.id !== "search") {
    content.focus({ preventScroll: true });
    scrollTo(0, 0);
  }
  content.dataset.subject = subject;
  content.removeAttribute("aria-busy");
}

/** @param {Refusal} refusal */
function askForKey(refusal) {
  drawn = undefined;
  drawNotices("");
  show(loginForm(sentence(refusal.message), refresh), "login");
  keepKey("", false);
  const field = /** @type {HTMLInputElement} */ (byId("key"));
  field.focus();
  field.select();
}

/** @param {string} detail */
function sentence(detail) {
  return `${detail.charAt(0).toUpperCase()}${detail.slice(1)}${/[.?!]$/.test(detail) ? "" : "."}`;
}

/** @param {Refusal} refusal */
function showTrouble(refusal) {
  const isTransient = refusal.status === 0 || refusal.status >= 500;
  if (isTransient && drawn?.address === location.hash) {
    return drawNotices(`${sentence(refusal.message)} Showing data from ${moment(drawn.at)}.`);
  }
  drawn = undefined;
  drawNotices("");
  const title = refusal.code === "not_ready" ? "The node is starting" : isTransient ? "Data unavailable" : "Cannot show this view";
  const way = isTransient
    ? h("p", {}, "The dashboard will retry automatically.")
    : h("a.button", { href: link({ app: "", search: "", until: "" }) }, "Show all apps");
  show(message("alert", title, h("p", {}, sentence(refusal.message)), way), "trouble");
}

/** @param {ClusterAnswer | undefined} cluster */
function isLeaderless(cluster) {
  return cluster?.partitions.some(partition => partition.leader === null);
}

/** The state of the cluster is in the bar of every view, and none waits for it. @param {AbortSignal} signal */
async function refreshHealth(signal) {
  const cluster = await askCluster(signal).catch(() => undefined);
  if (signal.aborted) return;
  const hasLostLeader = isLeaderless(cluster) && !isLeaderless(knownCluster);
  knownCluster = cluster;
  drawFrame(here(), cluster);
  // The question that is under way would wait for its deadline.
  if (hasLostLeader && !session.isLocal) {
    session.isLocal = true;
    refresh();
  }
}

/** By the quicker of the last two rounds: one that an election has held up says nothing of the work. @param {number} took */
function pauseAfter(took) {
  const work = Math.min(took, tookBefore);
  tookBefore = took;
  return Math.min(Math.max(REFRESH_MS, PAUSE_FACTOR * work), PAUSE_MS_MAX);
}

async function refresh() {
  clearTimeout(timer);
  loading.abort();
  loading = new AbortController();
  const [{ signal }, place, began] = [loading, here(), performance.now()];
  drawFrame(place, knownCluster);
  if (drawn?.address !== location.hash) content.setAttribute("aria-busy", "true");
  refreshHealth(signal);
  let pause = RETRY_MS;
  try {
    for await (const children of viewOf(place)(place, signal)) {
      show(children, `${place.view}/${place.app}`);
      drawNotices("", knownCluster);
      drawn = { address: location.hash, at: Date.now() };
    }
    pause = pauseAfter(performance.now() - began);
  } catch (error) {
    if (signal.aborted) return;
    if (!(error instanceof Refusal)) throw error;
    if (KEY_REFUSALS.includes(error.code)) return askForKey(error);
    showTrouble(error);
  }
  timer = setTimeout(() => document.hidden || refresh(), pause);
}

addEventListener("hashchange", refresh);
document.addEventListener("visibilitychange", () => document.hidden || content.dataset.subject === "login" || refresh());
addEventListener("keydown", event => {
  if (event.target instanceof HTMLInputElement || event.ctrlKey || event.metaKey) return;
  if (event.key === "Escape" && here().wall) go({ wall: "" });
  if (event.key === "/") {
    event.preventDefault();
    byId("search").focus();
  }
});
refresh();
