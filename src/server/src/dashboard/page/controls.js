// The controls that choose a range of time and search for apps.

import { byId, h } from "./dom.js";
import { endOfDay, isoDate } from "./format.js";
import { icon, segments } from "./parts.js";
import { HOUR, RANGES, go, here, link, rangeOf, until } from "./place.js";

/** So long after a letter the search waits for the next. */
const TYPING_MS = 150;

let typing = 0;

// The field is left alone while it has the focus, but the back button has to reach it.
addEventListener("hashchange", () => {
  const field = /** @type {HTMLInputElement} */ (byId("search"));
  if (!typing && field.value.trim() !== here().search) field.value = here().search;
});

/** @param {Place} place @param {string[]} ranges */
export function rangeControls(place, ranges = Object.keys(RANGES)) {
  const chosen = rangeOf(place);
  const end = place.until ? Date.parse(place.until) : Math.ceil(Date.now() / HOUR) * HOUR;
  const step = (/** @type {number} */ steps) => link({ until: until(end + steps * RANGES[chosen].ms) });
  const pick = (/** @type {{target: HTMLInputElement}} */ { target }) => {
    if (target.validity.valid) go({ until: target.value && until(endOfDay(target.value)) });
  };
  return [
    segments(
      "Time range",
      ranges.map(range => [range, { range }, range === chosen]),
    ),
    h(
      "div.segments.steps",
      { role: "group", "aria-label": "End of the time range" },
      h("a", { href: step(-1), "aria-label": "Earlier", title: "Earlier" }, icon("earlier")),
      h("input", { type: "date", "aria-label": "End date", min: "1970-01-02", max: "2261-12-31", value: isoDate(end - 1), onchange: pick }),
      h(
        "a",
        {
          href: Boolean(place.until) && step(1),
          role: "link",
          "aria-disabled": !place.until && "true",
          "aria-label": "Later",
          title: "Later",
        },
        icon("later"),
      ),
      h("a.now", { href: link({ until: "" }), "aria-current": !place.until && "true" }, place.until ? "Now" : "Live"),
    ),
  ];
}

/** @param {Place} place */
export function searchField(place) {
  const search = (/** @type {{target: HTMLInputElement}} */ { target }) => {
    clearTimeout(typing);
    typing = setTimeout(() => {
      typing = 0;
      const { app, view, search } = here();
      const address = link({ search: target.value.trim(), app: "", view: view === "changes" ? view : "" });
      // One step back leaves the search, not its last letter.
      if (search && !app && view !== "cluster") location.replace(address);
      else location.assign(address);
    }, TYPING_MS);
  };
  return h(
    "label.search",
    {},
    icon("search"),
    h("input", {
      id: "search",
      type: "search",
      placeholder: "Search apps",
      "aria-label": "Search apps",
      autocomplete: "off",
      spellcheck: "false",
      maxlength: 200,
      value: place.search,
      oninput: search,
    }),
    h("kbd", { "aria-hidden": "true" }, "/"),
  );
}
