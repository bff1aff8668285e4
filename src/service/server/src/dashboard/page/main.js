// Loads the view that the URL names, renders each part as it arrives, and keeps the view up to date.

import { ApiError, KEY_ITEM, lacksQuarantined, readsLocalData, serverNow, session, storeKey } from "./api.js";
import { byId, fill, h } from "./components/dom.js";
import { recentTime, sentence, setTimeZone } from "./components/format.js";
import { message, withCode } from "./components/widgets.js";
import { downloadWithKey } from "./download.js";
import { renderHeader, syncSearchField } from "./header.js";
import { checkCluster, checkWarnings, health, insecurityText, rejectionsText } from "./health.js";
import { setNotice } from "./notices.js";
import { ALL_APPS, LOCAL_ZONE, currentState, go, link } from "./state.js";
import { handleDrag } from "./upload.js";
import { budgetsView } from "./views/budgets.js";
import { callsView, targetView } from "./views/calls.js";
import { clusterView } from "./views/cluster.js";
import { detailView } from "./views/detail.js";
import { incidentView } from "./views/incident.js";
import { endSession, loginForm, signInButton } from "./views/login.js";
import { mapView } from "./views/map.js";
import { overviewView } from "./views/overview.js";
import { routesView } from "./views/routes.js";

const REFRESH_MS = 5000;
const CHECK_PAUSE_MS = 4000;
const DEMO_LOADING_NOTICE = "Loading the demo's history";
const QUARANTINE_NOTICE = "These results may lack quarantined events. An administrator can replay them with “hourmark quarantine”.";
const RETRY_MS = 2000;
/** The pause is this many times as long as the queries took, so that a wall display cannot keep a large cluster busy. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 120_000;
/** The results of this many sources are kept, so that sorting and the back button need not wait for the rest. */
const RESULTS_MAX = 80;

const main = byId("main");
/** By the source's key, oldest first. @type {Map<string, LoadedResult>} */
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
/** The keys of the results without which the old content stays after a navigation. @type {string[]} */
let awaited = [];
let isChecking = false;
/** Whether the form for the API key is shown and has not been submitted. */
let awaitsKey = false;
/** Whether the link is about an objective, to which the page has yet to scroll. */
let revealsTab = false;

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
  const position = positions.get(location.hash);
  if (isNew) revealsTab = currentState().tab === "objectives" && !currentState().version && !position?.top;
  if (isNew && shownSubject !== undefined) {
    const row = [...byId("content").querySelectorAll("a")].find(anchor => anchor.getAttribute("href") === position?.href);
    if (document.activeElement?.id !== "search" || currentState().app) (row ?? main).focus({ preventScroll: true });
    scrollTo(0, position?.top ?? 0);
  }
  shownSubject = subject;
}

/** Derives the whole page from the URL, the results and the health, so that no two parts can disagree. */
function render() {
  if (awaitsKey) return;
  const state = currentState();
  const { viewError } = health;
  const shown = sourcesOf(state).flatMap(({ isOptional, key }) => (isOptional ? [] : (results.get(key) ?? [])));
  const times = shown.map(({ at }) => at);
  const hidesView = viewError && !(times.length && (viewError.isTransient || viewError.needsSession));
  session.isLocal = !hidesView && sourcesOf(state).some(({ key }) => results.get(key)?.isLocal);
  renderHeader(state);
  if (hidesView) showInstead(errorMessage(viewError), "error");
  else showView(state);
  showOutage(hidesView ? undefined : times);
  // The warnings are about the present, and may be about any app.
  setNotice("rejections", state.app || state.incident || state.from ? "" : rejectionsText(), "warn");
  setNotice("quarantine", !hidesView && shown.some(result => result.lacksEvents) ? QUARANTINE_NOTICE : "", "warn");
  setNotice("insecure", insecurityText(), "warn");
}

/** @param {State} state */
function showView(state) {
  const view = viewOf(state);
  const sources = sourcesOf(state);
  const data = Object.fromEntries(sources.map(({ name, key }) => [name, results.get(key)?.value]));
  const missing = sources.filter(({ key }) => !results.has(key));
  const subject = JSON.stringify([state.view, state.incident, state.app, state.route, state.label, state.target, state.operation]);
  // Until a new result arrives, the old content is better than placeholders, which would take the focus from a table that is being sorted.
  const keepsContent = subject === shownSubject && awaited.some(key => !results.has(key));
  if (keepsContent) fill(byId("heading"), view.heading(state, data));
  else show(view.heading(state, data), view.content(state, data), subject);
  byId("content").classList.toggle("stale", keepsContent);
  main.ariaBusy = String(missing.length > 0);
  if (!revealsTab || missing.length) return;
  revealsTab = false;
  if (!scrollY) main.querySelector(".tabs")?.scrollIntoView();
}

/** @param {number[] | undefined} times when the view's results were loaded. It is absent if an error takes the view's place. */
function showOutage(times) {
  const error = health.viewError ?? health.error;
  if (error && times) {
    const age = times.length ? ` Showing data from ${recentTime(Math.min(...times, health.at || Infinity))}.` : "";
    return setNotice("outage", sentence(error.message) + age, "bad", error.needsSession ? signInButton() : otherNodeLinks());
  }
  const { outage, isLocal } = session;
  const cause = outage ? `${outage.cause}: ${outage.effect}.` : isLocal ? "Up-to-date results are unavailable." : "";
  const effect = isLocal ? " Showing this node's local data, which may be missing the latest events." : "";
  setNotice("outage", health.error ? "" : cause + effect, "warn");
}

/** @param {Child} content @param {string} subject */
function showInstead(content, subject) {
  show(null, content, subject);
  byId("content").classList.remove("stale");
  main.ariaBusy = "false";
}

/** @param {string} reason why the last key was rejected, or empty */
function showLogin(reason) {
  awaitsKey = true;
  // Another tab may have stored a key since this one was opened.
  if (session.key) storeKey("");
  showInstead(loginForm(reason, retryWithKey), "login");
  const field = /** @type {HTMLInputElement} */ (byId("key"));
  field.focus();
  field.select();
}

/** @param {ApiError} error */
function requireKey(error) {
  const reason = session.key && sentence(error.message);
  if (shownSubject === undefined || shownSubject === "login") return showLogin(reason);
  awaitsKey = true;
  endSession(reason);
}

/** Links to the current view on the other nodes, which can show the dashboard while this node is gone. */
function otherNodeLinks() {
  const { cluster, error } = health;
  const others = cluster?.nodes.filter(node => error?.isUnreached && node.alive && node.id !== cluster.node_id);
  return others?.map(node =>
    h("a.button", { href: `${location.protocol}//${node.http_addr}/${location.hash}` }, "Open ", h("bdi", {}, node.name)),
  );
}

/** @param {ApiError} error */
function errorMessage(error) {
  const detail = h("p", {}, withCode(sentence(error.message)));
  if (error.needsSession) return message("lock", "Your session has expired", signInButton());
  if (error.needsAdminKey) return message("lock", "This cluster has no admin key yet", detail);
  const title = error.code === "not_ready" ? "The node is starting" : error.isTransient ? "Data unavailable" : "Cannot show this view";
  const advice = error.isTransient
    ? h("p", {}, "The dashboard will retry automatically.")
    : h("a.button", { href: link({ ...ALL_APPS, from: "", to: "" }) }, "Show all apps");
  const unfilter = currentState().label && h("a.button", { href: link({ label: "" }) }, "Remove the filter");
  return message("alert", title, detail, advice, unfilter, otherNodeLinks());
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

/** @param {string} key @param {unknown} value @param {AbortSignal} signal of its round */
function storeResult(key, value, signal) {
  results.delete(key);
  const isLocal = readsLocalData.has(signal);
  results.set(key, { value, at: serverNow(), lacksEvents: lacksQuarantined.has(signal), isLocal, isOutdated: isLocal });
  if (results.size > RESULTS_MAX) results.delete([...results.keys()][0]);
  render();
}

/** @param {number} reuseMs results that are younger are not loaded again */
async function refresh(reuseMs = 0) {
  clearTimeout(refreshTimer);
  if (awaitsKey) return;
  round?.abort();
  round = new AbortController();
  const { signal } = round;
  const began = performance.now();
  const due = sourcesOf(currentState()).filter(
    ({ key, keepMs = reuseMs }) => !keepMs || results.get(key)?.isOutdated || serverNow() - (results.get(key)?.at ?? 0) >= keepMs,
  );
  const outcomes = await Promise.allSettled(
    due.map(async ({ key, load }) => {
      // A preliminary result is only better than none.
      const value = await load(signal, preliminary => results.has(key) || storeResult(key, preliminary, signal));
      signal.throwIfAborted();
      storeResult(key, value, signal);
    }),
  );
  if (signal.aborted) return;
  round = undefined;
  const errors = outcomes.flatMap(outcome => (outcome.status === "rejected" ? [outcome.reason] : []));
  const error = errors.find(one => !(one instanceof ApiError) || one.needsKey || one.needsSession) ?? errors[0];
  if (error?.needsKey) return requireKey(error);
  refreshTimer = setTimeout(() => document.hidden || refresh(), error ? RETRY_MS : pauseAfter(performance.now() - began));
  if (error && !(error instanceof ApiError)) throw error;
  health.viewError = error;
  awaited = [];
  // The queries may be the first to notice that the node has gone, or is back.
  if (Boolean(error?.affectsAll) !== Boolean(health.error)) watchHealth();
  render();
}

/** Has its own timer, so that slow queries delay neither the news of an outage nor the news of its end. */
async function watchHealth() {
  if (isChecking || awaitsKey) return;
  clearTimeout(healthTimer);
  const hadOutage = session.outage;
  isChecking = true;
  const hasKey = await checkCluster();
  isChecking = false;
  const { cluster, error } = health;
  const isUrgent = error || session.outage || session.isLocal || session.isDemoLoading;
  healthTimer = setTimeout(() => document.hidden || watchHealth(), isUrgent ? RETRY_MS : CHECK_PAUSE_MS);
  // The view's queries ask for the key.
  if (!hasKey) return void (round || refresh());
  if (cluster && session.isDemoLoading !== (cluster.notice === DEMO_LOADING_NOTICE)) {
    session.isDemoLoading = !session.isDemoLoading;
    refresh();
  }
  render();
  if (error) return;
  // When an outage begins, the queries in flight would wait for their deadline. When it ends, local results are due.
  if (session.outage ? !hadOutage : session.isLocal && !round) refresh();
  // Nothing waits for the warnings, because a node that hangs can delay them.
  if (cluster) checkWarnings().then(isNew => isNew && render());
}

function reload() {
  refresh();
  watchHealth();
}

/** The sign-in form stays until a response arrives, which may be another request to sign in. */
function retryWithKey() {
  awaitsKey = false;
  reload();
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
  renderHeader(state);
  syncSearchField();
  health.viewError = undefined;
  const missing = sourcesOf(state).filter(({ key }) => !results.has(key));
  const required = missing.filter(({ isOptional }) => !isOptional);
  awaited = (required.length ? required : missing).map(({ key }) => key);
  if (event && shownSubject === "login") return retryWithKey();
  // The first render waits for a response, which may be a request to sign in.
  if (event) render();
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
document.addEventListener("visibilitychange", () => document.hidden || reload());
// A canvas does not follow the theme by itself.
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => results.size && render());
byId("skip").addEventListener("click", () => (main.querySelector(/** @type {"a"} */ (".findings a, tbody a")) ?? main).focus());
byId("api").addEventListener("click", downloadWithKey);
new BroadcastChannel(KEY_ITEM).addEventListener("message", () => session.key && endSession(""));
if (history.state?.signedOut !== undefined) showLogin(history.state.signedOut);
history.replaceState(null, "");
navigate();
watchHealth();
