// The banners below the header.

import { byId, fill, h } from "./components/dom.js";
import { icon } from "./components/widgets.js";

const NOTICE_ICONS = /** @type {const} */ ({ good: "check", plain: "pulse", warn: "alert", bad: "alert" });

/** @type {Map<string, {tone: Tone, text: string, button: Child}>} */
const notices = new Map();

/**
 * @param {"outage" | "action" | "rejections"} topic each topic has one banner
 * @param {string} text an empty text removes it
 * @param {Tone} tone
 * @param {Child} button
 */
export function setNotice(topic, text, tone = "plain", button = null) {
  if (text) notices.set(topic, { tone, text, button });
  else notices.delete(topic);
  fill(
    byId("notices"),
    [...notices].map(([name, notice]) =>
      h(`p.notice.${name}.${notice.tone}`, {}, icon(NOTICE_ICONS[notice.tone]), h("span", {}, notice.text), notice.button),
    ),
  );
}

/** Returns whether the banner about rejected writes is shown. Nothing else may then say that all is well. */
export function areWritesRejected() {
  return notices.has("rejections");
}
