// The form that asks for a key.

import { keepKey, session } from "./api.js";
import { h } from "./dom.js";
import { message } from "./parts.js";

/** @param {string} refusal why the last key was refused @param {() => void} retry */
export function loginForm(refusal, retry) {
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const given = new FormData(/** @type {HTMLFormElement} */ (event.target));
    keepKey(String(given.get("key")).trim(), given.has("remember"));
    retry();
  };
  // The pattern is what a header can carry.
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
        h("p.refusal", { role: "alert" }, session.key && refusal),
        h("label.check", {}, h("input", { type: "checkbox", name: "remember" }), "Remember the key on this device"),
        h("button.button", {}, "Sign in"),
      ),
      h("p", {}, "An administrator can create a key with ", h("code", {}, "hourmark key create NAME --can read")),
    ),
  );
}
