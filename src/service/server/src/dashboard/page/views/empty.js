// What a range without events shows: the way to the latest data, or how to get data in.
// The notices here name the services that reach the cluster although none of their requests is counted.

import { serverUrl, session } from "../api.js";
import { h } from "../components/dom.js";
import { counted, iso, moment, visibleName } from "../components/format.js";
import { icon, message, withCode } from "../components/widgets.js";
import { rangeShowing } from "../extent.js";
import { rejectionsText } from "../health.js";
import { ALL_APPS, RANGES, link, rangeName } from "../state.js";

const METRICS_ONLY_NAMES = 5;
/** Each app has its own advice, and the notices must leave room for the view. */
const ADVICE_NOTICES_MAX = 3;

const RETRY_HINT = "A unique Idempotency-Key makes the request safe to retry.";
const ONLY_METRICS = "metrics, which Hourmark discards, but no requests. Check that traces are exported too (OTEL_TRACES_EXPORTER=otlp).";
const ONLY_OTHER_SPANS =
  "spans, but no requests. Only server and consumer spans count: install the instrumentation of the web framework or the queue, " +
  "and check “hourmark otlp list”.";

/** @param {MetricsOnly | undefined} list @returns {Child} */
export function withoutRequestsNotices(list) {
  const lacksHistograms = (/** @type {string} */ app) => !Object.hasOwn(list?.histograms ?? {}, app);
  return [
    histogramNotices(list, () => true),
    sentNotice("warn", list?.apps.filter(lacksHistograms) ?? [], ONLY_METRICS),
    sentNotice("warn", list?.apps_with_spans?.filter(lacksHistograms) ?? [], ONLY_OTHER_SPANS),
  ];
}

/**
 * Says what the apps without events must do to have their request histograms counted.
 * @param {MetricsOnly | undefined} list @param {(app: string) => boolean} isShown @returns {Child}
 */
export function histogramNotices(list, isShown) {
  const withoutEvents = new Set([...(list?.apps ?? []), ...(list?.apps_with_spans ?? [])]);
  // A switched app comes first, because it is losing requests.
  const entries = Object.entries(list?.histograms ?? {})
    .filter(([app]) => isShown(app) && withoutEvents.has(app))
    .toSorted(([, one], [, other]) => Number(other.switched) - Number(one.switched));
  const advices = entries.flatMap(([app, { advice }]) => (advice ? [h("span", {}, `“${visibleName(app)}”: `, withCode(advice))] : []));
  const hidden = advices.length - ADVICE_NOTICES_MAX;
  const switched = entries.flatMap(([app, entry]) => (entry.switched && !entry.advice ? [app] : []));
  const ready = entries.flatMap(([app, entry]) => (entry.switched || entry.advice ? [] : [app]));
  const commands = ready.slice(0, METRICS_ONLY_NAMES).map(app => h("code.command", {}, switchCommand(app)));
  return [
    advices.slice(0, ADVICE_NOTICES_MAX).map(advice => h("p.notice.warn", {}, icon("alert"), advice)),
    hidden > 0 && h("p.notice.warn", {}, icon("alert"), `The request histograms of ${counted(hidden, "more app")} cannot be counted.`),
    sentNotice("warn", ready, ["request histograms, which are not counted yet. To count them, run: ", commands]),
    sentNotice("plain", switched, "request histograms, and the first requests from them will appear here within a few minutes."),
  ];
}

/** @param {"warn" | "plain"} tone @param {string[]} apps @param {Child} what they have sent, and what to do */
function sentNotice(tone, apps, what) {
  if (!apps.length) return undefined;
  const names = apps.slice(0, METRICS_ONLY_NAMES).map(app => `“${visibleName(app)}”`);
  if (apps.length > names.length) names.push("others");
  const subject = `${new Intl.ListFormat("en").format(names)} ${apps.length === 1 ? "has" : "have"} sent `;
  return h(`p.notice.${tone}`, {}, icon(tone === "warn" ? "alert" : "pulse"), h("span", {}, subject, what));
}

/** After a space, a name that begins with a dash would be read as a flag. @param {string} app */
function switchCommand(app) {
  return `hourmark otlp histograms --server ${shellWord(serverAddress())} --app${app.startsWith("-") ? "=" : " "}${shellWord(app)}`;
}

function serverAddress() {
  return serverUrl().href.replace(/\/$/, "");
}

/** Any sender can choose a name, so a pasted command must neither run a part of it nor hide one. @param {string} text */
function shellWord(text) {
  if (/^[\w./:@-]+$/.test(text)) return text;
  if (visibleName(text) === text) return `'${text.replaceAll("'", "'\\''")}'`;
  const encoded = Array.from(new TextEncoder().encode(text), byte => String.fromCharCode(byte)).join("");
  return `$'${encoded.replace(/[^\w./:@-]/g, byte => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`)}'`;
}

function dropzone() {
  return h(
    "label.dropzone",
    { for: "files" },
    icon("upload"),
    h("span", {}, h("b", {}, "Drop a file here, or ", h("u", {}, "choose one"))),
    h("span", {}, "JMeter, k6 or Gatling results, access logs, NDJSON or CSV, up to 16 MiB"),
  );
}

/** @param {string} title @param {string} text @param {string} command */
function recipe(title, text, command) {
  return h("section", {}, h("h3", {}, title), h("p", {}, text), h("pre", {}, command));
}

function gettingStarted() {
  const address = serverAddress();
  const timestamp = `${iso(Date.now()).slice(0, 16)}:00Z`;
  const event = JSON.stringify({ app_id: "checkout", timestamp, response_time_ms: 12.75, status: 200 });
  const authorization = session.key ? ['-H "Authorization: Bearer $HOURMARK_KEY"'] : [];
  const headers = ["-H 'Content-Type: application/x-ndjson'", `-H 'Idempotency-Key: example-${timestamp}'`, ...authorization];
  const curl = [`curl -sS '${address}/v1/events'`, ...headers, `-d '${event}'`];
  const exporter = [`export OTEL_EXPORTER_OTLP_ENDPOINT=${address} OTEL_SERVICE_NAME=checkout`];
  if (session.key) exporter.push('export OTEL_EXPORTER_OTLP_HEADERS="authorization=Bearer%20$HOURMARK_KEY"');
  const keyHint = session.key ? " First set HOURMARK_KEY to an API key that can write to the app “checkout”." : "";
  const state = rejectionsText()
    ? "Senders reach the cluster, but their writes are rejected. The banner above has the cause."
    : [
        session.key && "The apps that this API key can read have no events. ",
        "New events appear here within seconds.",
        session.key && " If a sender is running, “hourmark status” with a key for all apps shows whether its writes are rejected.",
      ];
  return message(
    "pulse",
    "No events yet",
    h("p", {}, state),
    dropzone(),
    h(
      "div.recipes",
      {},
      recipe("Explore a demo", "Start a cluster with a week of generated data and an incident.", "hourmark dev --demo"),
      recipe("Import a file of any size", "The format is detected automatically.", `hourmark send --server ${address} FILE`),
      recipe("Connect OpenTelemetry", `Restart an instrumented service with these variables.${keyHint}`, exporter.join("\n")),
      recipe("Send an event over HTTP", `Post one JSON object per line. ${RETRY_HINT}${keyHint}`, curl.join(" \\\n  ")),
    ),
  );
}

/** @param {State} state @param {Extent} extent */
export function emptyRange(state, { span, isComplete }) {
  if (session.isDemoLoading) return message("clock", "Loading the demo", h("p", {}, "This page opens when a week of history has arrived."));
  const showAll = h("a.button", { href: link(ALL_APPS) }, "Show all apps");
  const scope = state.label ? "for this filter " : state.route && "for this route ";
  if (!span) {
    const showApp = h("a.button", { href: link({ route: "", label: "" }) }, "Show the whole app");
    if (scope) return message("search", `No events ${scope}${state.label ? "were found" : "at any time"}`, showApp);
    if (state.app) return message("search", "App not found", h("p", {}, "This app has no events, or its data was deleted."), showAll);
    if (!state.search && state.env) return message("search", `No apps in “${visibleName(state.env)}”`, showAll);
    if (!state.search) return gettingStarted();
    return message("search", `No apps ${isComplete ? "" : "in this time range "}match “${visibleName(state.search)}”`, showAll);
  }
  return message(
    "clock",
    `No events ${scope}in ${state.from ? "this time range" : `the last ${RANGES[rangeName(state)].words}`}`,
    h("p", {}, `Data is available ${scope}from ${moment(span.from)} to ${moment(span.to)}.`),
    h("a.button", { href: link(rangeShowing(span)) }, "Go to the latest data"),
    !state.app && !state.search && dropzone(),
  );
}
