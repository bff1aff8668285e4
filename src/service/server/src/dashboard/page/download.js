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

/** @param {string} name @param {string} extension @param {() => Promise<Blob>} load */
async function saveFile(name, extension, load) {
  try {
    const href = URL.createObjectURL(await load());
    const words = Array.from(`hourmark ${name}`.replace(/[^\p{L}\p{M}\p{N}_-]+/gu, "-"));
    Object.assign(document.createElement("a"), { href, download: `${words.slice(0, 80).join("")}.${extension}` }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  } catch (error) {
    setNotice("action", `The download failed. ${error instanceof ApiError ? sentence(error.message) : "Try again."}`, "bad");
  }
}

/** Downloads the target of a link to the API, for which the browser would ask for the key again. @param {MouseEvent} event */
export function downloadWithKey(event) {
  const path = event.target instanceof HTMLAnchorElement && event.target.getAttribute("href");
  if (!path || !session.key) return;
  event.preventDefault();
  saveFile(path.replace(".json", ""), path === "metrics" ? "txt" : "json", async () => (await request(path, {}, {})).blob());
}

/**
 * @param {string} label
 * @param {string} name for the file
 * @param {(() => Promise<Blob>) | undefined} load absent while the view is loading
 */
export function csvButton(label, name, load) {
  const attributes = { "aria-label": label, title: label, disabled: !load, onclick: load && (() => saveFile(name, "csv", load)) };
  return h("button.control", attributes, icon("download"), h("span.wide", {}, "CSV"));
}
