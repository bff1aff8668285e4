// The banners below the header, and the result of the last action, which floats above the page.

import { byId, fill, h } from "./components/dom.js";
import { icon } from "./components/widgets.js";

const NOTICE_ICONS = /** @type {const} */ ({ good: "check", plain: "pulse", warn: "alert", bad: "alert" });

/** @type {Map<string, {tone: Tone, text: string, button: Child}>} */
const notices = new Map();

/**
 * @param {"outage" | "action" | "rejections" | "quarantine" | "insecure"} topic each topic has one banner
 * @param {string} text an empty text removes it
 * @param {Tone} tone
 * @param {Child} button
 */
export function setNotice(topic, text, tone = "plain", button = null) {
  if (text) notices.set(topic, { tone, text, button: topic === "action" ? dismissButton() : button });
  else notices.delete(topic);
  fill(
    byId("notices"),
    [...notices].map(([name, notice]) =>
      h(`p.notice.${name}.${notice.tone}`, {}, icon(NOTICE_ICONS[notice.tone]), h("span", {}, notice.text), notice.button),
    ),
  );
}

function dismissButton() {
  return h("button.tool", { "aria-label": "Dismiss", onclick: () => setNotice("action", "") }, icon("close"));
}
