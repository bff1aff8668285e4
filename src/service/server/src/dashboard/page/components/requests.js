// Lists of single requests, with their error messages and traces.

import { h } from "./dom.js";
import { durationText, moment } from "./format.js";
import { bucketsTag, nameText } from "./widgets.js";

/** @param {Exemplar} request @param {Child} subject @param {string} [traceHref] */
export function requestLine(request, subject, traceHref) {
  const { timestamp, response_time_ms: ms, status, trace_id: id } = request;
  const trace = id && h("code", { title: "Trace ID" }, traceHref ? h("a", { href: traceHref, target: "_blank", rel: "noreferrer" }, id) : id);
  const time = h("time", { datetime: timestamp, title: timestamp }, moment(Date.parse(timestamp)));
  const duration = request.untimed ? "no duration" : durationText(ms);
  const took = request.labels?.from_buckets ? [h("b", {}, `≈${duration}`), bucketsTag()] : h("b", {}, duration);
  return h("div.request", {}, took, subject, status !== null && h("span", {}, `status ${status}`), time, trace);
}

/** @param {string | null} text @param {Child} [aside] */
export function errorText(text, aside) {
  return h("p.error-text", {}, text ? h("code", {}, nameText(text)) : h("span.unit", {}, "No message"), aside);
}

/** @param {string} name @param {Child[]} items */
export function requestList(name, items) {
  return h("ul.requests", { "aria-label": name }, items.map(item => h("li", {}, item)));
}
