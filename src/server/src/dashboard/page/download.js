// Downloads the data of a view as CSV.

import { ApiError, request, session } from "./api.js";
import { h } from "./components/dom.js";
import { sentence } from "./components/format.js";
import { icon } from "./components/widgets.js";
import { setNotice } from "./notices.js";

/** A plain link could not send the API key. @param {string} path @param {Params} params */
export async function fetchCsv(path, params) {
  const consistency = session.isLocal ? "local" : "";
  return (await request(path, { ...params, consistency }, { headers: { Accept: "text/csv" } })).blob();
}

/** @param {string} name @param {() => Promise<Blob>} load */
async function saveCsv(name, load) {
  try {
    const href = URL.createObjectURL(await load());
    Object.assign(document.createElement("a"), { href, download: `hourmark-${name.replace(/[^\w-]+/g, "-").slice(0, 80)}.csv` }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  } catch (error) {
    setNotice("action", `The download failed. ${error instanceof ApiError ? sentence(error.message) : "Try again."}`, "bad");
  }
}

/**
 * @param {string} label
 * @param {string} name for the file
 * @param {(() => Promise<Blob>) | undefined} load absent while the view is loading
 */
export function csvButton(label, name, load) {
  const attributes = { "aria-label": label, title: label, disabled: !load, onclick: load && (() => saveCsv(name, load)) };
  return h("button.control", attributes, icon("download"), h("span.wide", {}, "CSV"));
}
