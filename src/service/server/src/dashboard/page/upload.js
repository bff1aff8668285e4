// Imports a file that the user dropped or chose, and goes to the time of its events.

import { ApiError, request } from "./api.js";
import { DAY, MINUTE, counted, sentence } from "./components/format.js";
import { rangeShowing } from "./extent.js";
import { setNotice } from "./notices.js";
import { ALL_APPS, link, widen } from "./state.js";

/** The default of `body_bytes_max`. */
const UPLOAD_BYTES_MAX = 16 * 1024 * 1024;
const USE_SEND = "For options or a larger file, use “hourmark send FILE”.";
const ADD_CORRECTED = "To add corrected lines, use “hourmark send FILE --lines NUMBERS”.";

/** @param {File} file @returns {Promise<{receipt: IngestResponse, times: number[]}>} */
async function postFile(file) {
  const body = await file.arrayBuffer();
  // With `file`, the node recognizes what was imported before, as `hourmark send` does.
  const headers = { "Content-Type": "application/octet-stream" };
  const response = await request("v1/events", { file: "true" }, { method: "POST", headers, body });
  return { receipt: await response.json(), times: response.headers.get("Hourmark-Event-Times")?.split("/").map(Date.parse) ?? [] };
}

/** @param {File} file @param {IngestResponse} response */
function importReport(file, { accepted, duplicate, rejected, errors, warnings = [] }) {
  const result =
    duplicate && !accepted
      ? `${file.name} was imported before, so nothing was counted twice.`
      : `Imported ${counted(accepted, "event")} from ${file.name}.`;
  const example = errors.length ? `, such as line ${errors[0].line}: ${errors[0].message}` : "";
  const skipped = `Skipped ${counted(rejected, "invalid line")}${example}. ${ADD_CORRECTED}`;
  const remarks = [...(rejected ? [skipped] : []), ...warnings.map(sentence)];
  return [result, ...remarks, ...(remarks.length ? [USE_SEND] : [])].join(" ");
}

/** @param {File} file @returns {Promise<{text: string, tone: Tone, times?: number[]}>} */
async function importFile(file) {
  if (file.size > UPLOAD_BYTES_MAX) {
    return { text: `${file.name} is larger than the 16 MiB that the dashboard can send. ${USE_SEND}`, tone: "bad" };
  }
  setNotice("action", `Importing ${file.name}…`);
  try {
    const { receipt, times } = await postFile(file);
    if (!receipt.accepted && !receipt.duplicate) return { text: `${file.name} has no events.`, tone: "warn" };
    return { text: importReport(file, receipt), tone: receipt.rejected || receipt.warnings ? "warn" : "good", times };
  } catch (error) {
    const reason = error instanceof ApiError ? sentence(error.message) : "The browser cannot read it.";
    // The node says what it has recognized, and how to go on.
    if (error instanceof ApiError && error.code.startsWith("sequence_")) return { text: `${file.name}: ${reason}`, tone: "warn" };
    const advice = error instanceof ApiError && error.isTransient ? "Drop it again. No event will be counted twice." : USE_SEND;
    return { text: `Cannot import ${file.name}. ${reason} ${advice}`, tone: "bad" };
  }
}

/** @param {number[]} times of the first and the last event of each file */
function showImported(times) {
  const span = widen({ from: Math.min(...times), to: Math.max(...times) + 1 }, MINUTE);
  history.pushState(null, "", link({ ...rangeShowing(span, 365 * DAY), ...ALL_APPS, view: "" }));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/** @param {File[]} files */
async function importFiles(files) {
  const outcomes = [];
  for (const file of files) outcomes.push(await importFile(file));
  const tones = new Set(outcomes.map(({ tone }) => tone));
  const times = outcomes.flatMap(outcome => outcome.times ?? []);
  if (times.length) showImported(times);
  setNotice("action", outcomes.map(({ text }) => text).join(" "), tones.has("bad") ? "bad" : tones.has("warn") ? "warn" : "good");
}

/** @param {{target: HTMLInputElement}} event */
export function importChosenFiles({ target }) {
  importFiles([...(target.files ?? [])]);
  target.value = "";
}

/**
 * Accepts a drop anywhere. A view that does not offer it asks first, so that a slip cannot write to a cluster that is in use.
 * @param {DragEvent} event
 */
export function handleDrag(event) {
  if (!event.dataTransfer?.types.includes("Files")) return;
  event.preventDefault();
  const zone = document.querySelector(".dropzone");
  zone?.classList.toggle("active", event.type === "dragover");
  const files = [...event.dataTransfer.files];
  if (event.type !== "drop" || !files.length) return;
  if (zone || confirm(`Import ${files.map(file => file.name).join(", ")} into this cluster?`)) importFiles(files);
}
