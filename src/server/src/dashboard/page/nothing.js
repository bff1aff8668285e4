// What to show for a range without events: the way to the latest ones, or how to send the first.

import { ask, server, session } from "./api.js";
import { h } from "./dom.js";
import { moment } from "./format.js";
import { message } from "./parts.js";
import { HOUR, RANGES, iso, link, rangeOf } from "./place.js";

/** Of more apps than these pages hold, the first ones have to tell where events are. */
const PAGES_MAX = 10;

/**
 * From the first to the last hour of the apps that a place is about; `to` is 0 without any.
 * @param {Place} place
 * @param {AbortSignal} signal
 */
async function extent(place, signal) {
  const isMeant = (/** @type {string} */ app) => (place.app ? app === place.app : app.toLowerCase().includes(place.search.toLowerCase()));
  let [from, to, cursor] = [Infinity, 0, ""];
  for (let page = 0; page < PAGES_MAX; page++) {
    /** @type {AppsAnswer} */
    const { apps, next } = await ask("v1/apps", place.app ? { prefix: place.app, limit: 1 } : { cursor }, signal);
    for (const app of apps.filter(app => isMeant(app.app_id))) {
      [from, to] = [Math.min(from, Date.parse(app.first_hour)), Math.max(to, Date.parse(app.last_hour) + HOUR)];
    }
    if (!next || place.app) return { from, to, isComplete: true };
    cursor = next;
  }
  return { from, to, isComplete: false };
}

function firstSteps() {
  const address = server().href.replace(/\/$/, "");
  const event = JSON.stringify({ app_id: "checkout", timestamp: `${iso(Date.now()).slice(0, 13)}:00:00Z`, response_time_ms: 12.75 });
  const authorization = session.key ? ['-H "Authorization: Bearer $HOURMARK_KEY"'] : [];
  const command = [`curl -sS '${address}/v1/events'`, "-H 'Content-Type: application/x-ndjson'", ...authorization, `-d '${event}'`];
  return message(
    "pulse",
    "No events yet",
    h("p", {}, session.key && "The apps that this API key can read have no events. ", "New events appear here within seconds."),
    h("h3", {}, "Send a test event", session.key && " (first set HOURMARK_KEY to an API key that can write to the app “checkout”)"),
    h("pre", {}, command.join(" \\\n  ")),
    h("p", {}, "To import an NDJSON, CSV, Parquet or access log file, pass it to ", h("code", {}, `hourmark send --server ${address}`)),
  );
}

/** @param {Place} place @param {AbortSignal} signal */
export async function nothingHere(place, signal) {
  const found = await extent(place, signal);
  const everything = h("a.button", { href: link({ app: "", search: "" }) }, "Show all apps");
  if (!found.to) {
    if (place.app) return message("search", "App not found", h("p", {}, "This app has no events, or its data was deleted."), everything);
    if (!place.search) return firstSteps();
    return message("search", `No apps ${found.isComplete ? "" : "in this time range "}match “${place.search}”`, everything);
  }
  const isRunning = Math.ceil(Date.now() / HOUR) * HOUR === found.to;
  const isChanges = place.view === "changes" && !place.app;
  const range = isChanges ? rangeOf(place) : (["1h", "24h"].find(name => RANGES[name].ms >= found.to - found.from) ?? "7d");
  return message(
    "clock",
    `No events in ${place.until ? "this time range" : `the last ${RANGES[rangeOf(place)].words}`}`,
    h("p", {}, `Data is available from ${moment(found.from)} to ${moment(found.to)}.`),
    h(
      "a.button",
      { href: link({ range, until: isRunning ? "" : iso(found.to) }) },
      `Go to the latest data (${moment(found.to - HOUR)})`,
    ),
  );
}
