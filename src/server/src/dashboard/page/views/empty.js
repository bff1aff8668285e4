// What a range without events shows: the way to the latest data, or how to get data in.

import { serverUrl, session } from "../api.js";
import { h } from "../components/dom.js";
import { iso, moment, visibleName } from "../components/format.js";
import { icon, message } from "../components/widgets.js";
import { rangeShowing } from "../extent.js";
import { areWritesRejected } from "../notices.js";
import { RANGES, link, rangeName } from "../state.js";
import { importFile } from "../upload.js";

/** @param {{target: HTMLInputElement}} event */
function importChosenFile({ target }) {
  if (target.files?.length) importFile(target.files[0]);
  target.value = "";
}

function dropzone() {
  return h(
    "label.dropzone",
    {},
    icon("upload"),
    h("span", {}, h("b", {}, "Drop a file here, or ", h("u", {}, "choose one"))),
    h("span", {}, "JMeter, k6 or Gatling results, access logs, NDJSON or CSV, up to 16 MiB"),
    h("input.spoken", { type: "file", onchange: importChosenFile }),
  );
}

/** @param {string} title @param {string} text @param {string} command */
function recipe(title, text, command) {
  return h("section", {}, h("h3", {}, title), h("p", {}, text), h("pre", {}, command));
}

function gettingStarted() {
  const address = serverUrl().href.replace(/\/$/, "");
  const event = JSON.stringify({
    app_id: "checkout",
    timestamp: `${iso(Date.now()).slice(0, 16)}:00Z`,
    response_time_ms: 12.75,
    status: 200,
  });
  const authorization = session.key ? ['-H "Authorization: Bearer $HOURMARK_KEY"'] : [];
  const curl = [`curl -sS '${address}/v1/events'`, "-H 'Content-Type: application/x-ndjson'", ...authorization, `-d '${event}'`];
  const exporter = [`export OTEL_EXPORTER_OTLP_ENDPOINT=${address} OTEL_SERVICE_NAME=checkout`];
  if (session.key) exporter.push('export OTEL_EXPORTER_OTLP_HEADERS="authorization=Bearer%20$HOURMARK_KEY"');
  const keyHint = session.key ? " First set HOURMARK_KEY to an API key that can write to the app “checkout”." : "";
  const state = areWritesRejected()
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
      recipe("Send an event over HTTP", `Post one JSON object per line.${keyHint}`, curl.join(" \\\n  ")),
    ),
  );
}

/** @param {State} state @param {Extent} extent */
export function emptyRange(state, { span, isComplete }) {
  const showAll = h("a.button", { href: link({ app: "", route: "", search: "", env: "" }) }, "Show all apps");
  if (!span) {
    if (state.app) return message("search", "App not found", h("p", {}, "This app has no events, or its data was deleted."), showAll);
    if (!state.search && state.env) return message("search", `No apps in “${visibleName(state.env)}”`, showAll);
    if (!state.search) return gettingStarted();
    return message("search", `No apps ${isComplete ? "" : "in this time range "}match “${visibleName(state.search)}”`, showAll);
  }
  const scope = state.label ? "for this filter " : state.route && "for this route ";
  return message(
    "clock",
    `No events ${scope}in ${state.from ? "this time range" : `the last ${RANGES[rangeName(state)].words}`}`,
    h("p", {}, `${state.app ? "The app has data" : "Data is available"} from ${moment(span.from)} to ${moment(span.to)}.`),
    h("a.button", { href: link(rangeShowing(span)) }, "Go to the latest data"),
    !state.app && !state.search && dropzone(),
  );
}
