// Loads the view that the URL names, renders each part as it arrives, and keeps the view up to date.

import { ApiError, hasMajority, session, storeKey } from "./api.js";
import { byId, fill, h } from "./components/dom.js";
import { MINUTE, moment, sentence, setTimeZone } from "./components/format.js";
import { message } from "./components/widgets.js";
import { renderHeader, syncSearchField } from "./header.js";
import { setNotice } from "./notices.js";
import { LOCAL_ZONE, currentState, go, link } from "./state.js";
import { handleDrag } from "./upload.js";
import { budgetsView } from "./views/budgets.js";
import { callsView, targetView } from "./views/calls.js";
import { clusterView, fetchCluster, healthOf, refreshWarnings } from "./views/cluster.js";
import { detailView } from "./views/detail.js";
import { incidentView } from "./views/incident.js";
import { loginForm, signInButton } from "./views/login.js";
import { mapView } from "./views/map.js";
import { overviewView } from "./views/overview.js";
import { routesView } from "./views/routes.js";

const REFRESH_MS = 5000;
const DEMO_LOADING_NOTICE = "Loading the demo's history";
const RETRY_MS = 2000;
/** The pause is this many times as long as the queries took, so that a wall display cannot keep a large cluster busy. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 120_000;
/** The results of this many sources are kept, so that sorting and the back button need not wait for the rest. */
const RESULTS_MAX = 80;

const main = byId("main");
/** By the key of the source, oldest first. @type {Map<string, {value: unknown, at: number, isOutdated?: boolean}>} */
const results = new Map();
/** Where the user left each URL. @type {Map<string, {top: number, href: string | null | undefined}>} */
const positions = new Map();
/** The round of queries in flight. @type {AbortController | undefined} */
let round;
let refreshTimer = 0;
let healthTimer = 0;
let previousRoundMs = 0;
/** Identifies what is on screen. Another subject starts at the top of the page. @type {string | undefined} */
let shownSubject;
let shownHash = location.hash;
/** @type {ClusterResponse | undefined} */
let knownCluster;
/** The other nodes of the last response. They can show the dashboard while this node is gone. @type {NodeResponse[]} */
let otherNodes = [];

/** @param {State} state @returns {View<any>} */
function viewOf(state) {
  if (state.incident) return incidentView;
  if (state.view === "calls") return state.target ? targetView : callsView;
  if (state.app) return detailView;
  if (state.view === "routes") return routesView;
  if (state.view === "objectives") return budgetsView;
  if (state.view === "map") return mapView;
  return state.view ? clusterView : overviewView;
}

/** @param {State} state */
function sourcesOf(state) {
  return Object.entries(viewOf(state).sources(state)).map(([name, source]) => ({ ...source, name, key: JSON.stringify(source.key) }));
}

/** @param {Child} heading @param {Child} content @param {string} subject */
function show(heading, content, subject) {
  const isNew = shownSubject !== subject;
  if (isNew) byId("content").replaceChildren();
  fill(byId("heading"), heading);
  fill(byId("content"), content);
  if (isNew && shownSubject !== undefined) {
    const position = positions.get(location.hash);
    const row = [...byId("content").querySelectorAll("a")].find(anchor => anchor.getAttribute("href") === position?.href);
    if (document.activeElement?.id !== "search" || currentState().app) (row ?? main).focus({ preventScroll: true });
    scrollTo(0, position?.top ?? 0);
  }
  shownSubject = subject;
}

/** @param {"all" | "heading"} extent until a new result arrives, the old content is better than placeholders */
function render(extent = "all") {
  const state = currentState();
  const view = viewOf(state);
  const sources = sourcesOf(state);
  const data = Object.fromEntries(sources.map(({ name, key }) => [name, results.get(key)?.value]));
  const isLoading = sources.some(({ key }) => !results.has(key));
  const subject = JSON.stringify([state.view, state.incident, state.app, state.route, state.label, state.target, state.operation]);
  const keepsContent = extent === "heading" && isLoading && subject === shownSubject;
  if (keepsContent) fill(byId("heading"), view.heading(state, data));
  else show(view.heading(state, data), view.content(state, data), subject);
  byId("content").classList.toggle("stale", keepsContent);
  main.ariaBusy = String(isLoading);
}

function showOutage() {
  if (!session.isLocal) return setNotice("outage", "");
  const leaderless = knownCluster?.partitions.filter(partition => partition.leader === null) ?? [];
  const scope = leaderless.length === knownCluster?.partitions.length ? "" : "for some apps ";
  const cause =
    knownCluster && leaderless.length
      ? `${healthOf(knownCluster).text}: new events ${scope}are not accepted`
      : "Up-to-date results are unavailable";
  setNotice("outage", `${cause}. Showing this node's local data, which may be missing the latest events.`, "warn");
}

/** @param {Child} content @param {string} subject */
function showInstead(content, subject) {
  setNotice("outage", "");
  show(null, content, subject);
  byId("content").classList.remove("stale");
  main.ariaBusy = "false";
}

/** @param {ApiError} error */
function showLogin(error) {
  results.clear();
  knownCluster = undefined;
  showInstead(loginForm(sentence(error.message), reload), "login");
  storeKey("");
  const field = /** @type {HTMLInputElement} */ (byId("key"));
  field.focus();
  field.select();
}

/** Links to the current view on another node. @param {NodeResponse} node */
function otherNodeLink(node) {
  return h("a.button", { href: `${location.protocol}//${node.http_addr}/${location.hash}` }, "Open ", h("bdi", {}, node.name));
}

function otherNodeLinks() {
  return session.isUnreachable && otherNodes.map(otherNodeLink);
}

/** @param {ApiError} error */
function showError(error) {
  if (session.isUnreachable) {
    // Nothing on the page may go on saying that the cluster is healthy.
    renderHeader(currentState(), knownCluster);
    if (shownSubject !== "error" && viewOf(currentState()) === clusterView) render();
  }
  const times = sourcesOf(currentState()).flatMap(({ isOptional, key }) => (isOptional ? [] : (results.get(key)?.at ?? [])));
  if ((error.isTransient || error.needsSession) && times.length) {
    return setNotice(
      "outage",
      `${sentence(error.message)} Showing data from ${moment(Math.floor(Math.min(...times) / MINUTE) * MINUTE)}.`,
      "bad",
      error.needsSession ? signInButton() : otherNodeLinks(),
    );
  }
  if (error.needsSession) return showInstead(message("lock", "Your session has expired", signInButton()), "error");
  const title = error.code === "not_ready" ? "The node is starting" : error.isTransient ? "Data unavailable" : "Cannot show this view";
  const advice = error.isTransient
    ? h("p", {}, "The dashboard will retry automatically.")
    : h("a.button", { href: link({ incident: "", app: "", route: "", search: "", env: "", from: "", to: "" }) }, "Show all apps");
  const unfilter = currentState().label && h("a.button", { href: link({ label: "" }) }, "Remove the filter");
  showInstead(message("alert", title, h("p", {}, sentence(error.message)), advice, unfilter, otherNodeLinks()), "error");
}

/**
 * Uses the quicker of the last two rounds, because a round that an election delayed says nothing about the load.
 * @param {number} roundMs
 */
function pauseAfter(roundMs) {
  const workMs = Math.min(roundMs, previousRoundMs);
  previousRoundMs = roundMs;
  return Math.min(Math.max(REFRESH_MS, PAUSE_FACTOR * workMs), PAUSE_MS_MAX);
}

/** @param {string} key @param {unknown} value */
function storeResult(key, value) {
  results.delete(key);
  results.set(key, { value, at: Date.now() });
  if (results.size > RESULTS_MAX) results.delete([...results.keys()][0]);
  // An error stays until a whole round succeeds. Otherwise each retry would flash the parts that work.
  if (shownSubject === "error") return;
  // A placeholder would take the focus from a table that is being sorted.
  const isIncomplete = sourcesOf(currentState()).some(source => !source.isOptional && !results.has(source.key));
  render(isIncomplete && byId("content").classList.contains("stale") ? "heading" : "all");
}

/** @param {number} reuseMs results that are younger are not loaded again */
async function refresh(reuseMs = 0) {
  clearTimeout(refreshTimer);
  round?.abort();
  round = new AbortController();
  const { signal } = round;
  const began = performance.now();
  const due = sourcesOf(currentState()).filter(
    ({ key, keepMs = reuseMs }) => !keepMs || results.get(key)?.isOutdated || Date.now() - (results.get(key)?.at ?? 0) >= keepMs,
  );
  const outcomes = await Promise.allSettled(
    due.map(async ({ key, load }) => {
      // A preliminary result is only better than none.
      const value = await load(signal, preliminary => results.has(key) || storeResult(key, preliminary));
      signal.throwIfAborted();
      storeResult(key, value);
      if (session.isLocal) showOutage();
    }),
  );
  if (signal.aborted) return;
  round = undefined;
  const errors = outcomes.flatMap(outcome => (outcome.status === "rejected" ? [outcome.reason] : []));
  const error = errors.find(one => !(one instanceof ApiError) || one.needsKey || one.needsSession) ?? errors[0];
  if (error?.needsKey) return showLogin(error);
  refreshTimer = setTimeout(() => document.hidden || refresh(), error ? RETRY_MS : pauseAfter(performance.now() - began));
  if (!error && shownSubject === "error") render();
  if (!error) return showOutage();
  if (!(error instanceof ApiError)) throw error;
  showError(error);
}

/** @param {ClusterResponse | undefined} cluster */
function isLeaderless(cluster) {
  return cluster?.partitions.some(partition => partition.leader === null);
}

/** Nothing waits for the warnings, because a node that hangs can delay them. */
async function showWarnings() {
  if (!(await refreshWarnings())) return;
  renderHeader(currentState(), knownCluster);
  const showsView = shownSubject && !["login", "error"].includes(shownSubject);
  if (showsView && [clusterView, overviewView].includes(viewOf(currentState()))) render();
}

/** Has its own timer, so that slow queries delay neither the news of an outage nor the news of its end. */
async function watchHealth() {
  clearTimeout(healthTimer);
  const cluster = await fetchCluster(AbortSignal.timeout(REFRESH_MS)).catch(() => undefined);
  const hasLostLeader = isLeaderless(cluster) && !isLeaderless(knownCluster);
  knownCluster = cluster;
  if (cluster) otherNodes = cluster.nodes.filter(node => node.alive && node.id !== cluster.node_id);
  renderHeader(currentState(), cluster);
  if (cluster) showWarnings();
  if (shownSubject === "login") return;
  if (cluster && session.isDemoLoading !== (cluster.notice === DEMO_LOADING_NOTICE)) {
    session.isDemoLoading = !session.isDemoLoading;
    refresh();
  }
  if (hasLostLeader && !session.isLocal) {
    // The queries in flight would wait for their deadline.
    session.isLocal = true;
    refresh();
  } else if (session.isLocal && !round && !isLeaderless(cluster) && (await hasMajority())) {
    session.isLocal = false;
    refresh();
  } else if (session.isLocal && cluster && !round) {
    showOutage();
  }
  clearTimeout(healthTimer);
  healthTimer = setTimeout(() => document.hidden || watchHealth(), session.isLocal || session.isDemoLoading ? RETRY_MS : REFRESH_MS);
}

function reload() {
  refresh();
  watchHealth();
}

function closeMenu() {
  const menu = document.querySelector("details[open]");
  if (menu?.contains(document.activeElement)) menu.querySelector("summary")?.focus();
  menu?.removeAttribute("open");
}

/** @param {HashChangeEvent} [event] one without a URL comes from an import, which outdates all results */
function navigate(event) {
  positions.set(shownHash, { top: scrollY, href: document.activeElement?.getAttribute("href") });
  shownHash = location.hash;
  if (event && !event.newURL) results.clear();
  const state = currentState();
  setTimeZone(state.tz || LOCAL_ZONE);
  closeMenu();
  setNotice("action", "");
  renderHeader(state, knownCluster);
  syncSearchField();
  // The first render waits for a response, which may be a request to sign in.
  if (event && shownSubject !== "login") render("heading");
  refresh(REFRESH_MS);
}

/** @param {KeyboardEvent} event */
function handleShortcut(event) {
  if (event.key === "Escape") closeMenu();
  if (event.target instanceof HTMLInputElement || event.ctrlKey || event.metaKey) return;
  if (event.key === "Escape" && currentState().wall) go({ wall: "" });
  if (event.key === "/") {
    event.preventDefault();
    byId("search").focus();
  }
}

history.scrollRestoration = "manual";
addEventListener("hashchange", navigate);
addEventListener("changed", () => {
  closeMenu();
  for (const result of results.values()) result.isOutdated = true;
  refresh();
});
addEventListener("keydown", handleShortcut);
addEventListener("pointerdown", ({ target }) => (target instanceof Element && target.closest("details")) || closeMenu());
for (const type of /** @type {const} */ (["dragover", "dragleave", "drop"])) addEventListener(type, handleDrag);
document.addEventListener("visibilitychange", () => document.hidden || shownSubject === "login" || reload());
// A canvas does not follow the theme by itself.
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => results.size && render());
byId("skip").addEventListener("click", () => (main.querySelector(/** @type {"a"} */ (".findings a, tbody a")) ?? main).focus());
navigate();
watchHealth();
