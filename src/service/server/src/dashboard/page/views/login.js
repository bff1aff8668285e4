// Signing in: with an API key, or at the proxy in front of the node.

import { KEY_ITEM, storeKey } from "../api.js";
import { h } from "../components/dom.js";
import { message } from "../components/widgets.js";

/** Only the proxy knows where its login form is. It redirects a reload there, and the browser keeps the URL's fragment. */
export function signInButton() {
  return h("button.button", { onclick: () => location.reload() }, "Sign in");
}

/** Tells all tabs of this cluster, including this one. */
export function signOut() {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- Only a window takes an origin.
  new BroadcastChannel(KEY_ITEM).postMessage("sign out");
}

/**
 * Forgets the API key, and reloads the page, so that nothing that the key has read or is still reading remains.
 * @param {string} reason for the form that the new page shows
 */
export function endSession(reason) {
  storeKey("");
  history.replaceState({ signedOut: reason }, "");
  location.reload();
}

/** @param {string} reason why the last key was rejected, or empty @param {() => void} retry */
export function loginForm(reason, retry) {
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const given = new FormData(/** @type {HTMLFormElement} */ (event.target));
    storeKey(String(given.get("key")).trim(), given.has("remember") ? "device" : "tab");
    retry();
  };
  // The pattern allows what an HTTP header can carry.
  const field = { id: "key", name: "key", type: "password", required: true, pattern: "[ -~]+", autocomplete: "current-password" };
  return h(
    "div.login",
    {},
    message(
      "lock",
      "This cluster requires an API key",
      h(
        "form",
        { onsubmit: submit },
        h("label", { for: "key" }, "API key"),
        h("input.control", field),
        h("p.rejection", { role: "alert" }, reason),
        h("label.check", {}, h("input", { type: "checkbox", name: "remember" }), "Remember the key on this device"),
        h("button.button", {}, "Sign in"),
      ),
      h("p", {}, "An administrator can create a key with ", h("code", {}, "hourmark key create NAME --can read")),
    ),
  );
}
