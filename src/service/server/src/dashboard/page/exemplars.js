// Examples of an app's failed and slowest requests. They are samples, so nothing here shows how many there are.

import { optionalSource, query } from "./api.js";
import { h } from "./components/dom.js";
import { MINUTE } from "./components/format.js";
import { errorText, requestLine, requestList } from "./components/requests.js";
import { card, gapsRemark, nameText } from "./components/widgets.js";
import { traceLink } from "./links.js";
import { rangeParams } from "./sources.js";

const SLOWEST_SHOWN = 5;
const MESSAGES_SHOWN = 6;
const EXAMPLES_OF_MESSAGE = 2;

/** @param {State} state @param {"failed" | "slowest"} kind @returns {Source<ExemplarList | undefined>} */
export function exemplarsSource(state, kind) {
  const limit = kind === "slowest" ? SLOWEST_SHOWN : undefined;
  const params = { app_id: state.app, route: state.route, label: state.label, kind, limit, ...rangeParams(state, MINUTE) };
  return optionalSource("v1/exemplars", params, { read: query });
}

/** Groups the messages of the same error. Failures without a message come last. @param {Exemplar[]} failures */
export function similarGroups(failures) {
  const groups = Map.groupBy(failures, failure => failure.error_group ?? "");
  return [...groups.values()].toSorted(([one], [other]) => Number(!one.error_message) - Number(!other.error_message));
}

/** @param {ExemplarList} list @param {(request: Exemplar) => Child} line @param {Child} scope */
function failuresCard(list, line, scope) {
  const groups = similarGroups(list.exemplars);
  const items = groups.slice(0, MESSAGES_SHOWN).map(all => [errorText(all[0].error_message), all.slice(0, EXAMPLES_OF_MESSAGE).map(line)]);
  const remark = list.error_messages
    ? groups.length > items.length && ["For more messages, select a route or a shorter range, or run ", h("code", {}, "hourmark exemplars")]
    : ["To store error messages, run ", h("code", {}, "hourmark settings --error-messages on")];
  const aside = h("span.unit", {}, scope ?? "Samples, newest first");
  return card("Example failures", aside, requestList("Example failures", items), remark && h("p.remark", {}, remark, "."), gapsRemark(list.gaps));
}

/** @param {State} state @param {Partial<DetailData>} data @param {Child} [scope] says whose requests these are */
export function exemplarCards(state, { failed, slowest, links }, scope) {
  const line = (/** @type {Exemplar} */ request) => {
    const names = [request.route, request.labels.instance].map(name => name && nameText(name));
    return requestLine(request, names, traceLink(state, links, request));
  };
  const slow = slowest?.exemplars ?? [];
  const isUnlinked = links && slow.some(request => request.trace_id && !traceLink(state, links, request));
  const advice = isUnlinked && h("p.remark", {}, "To open traces, run ", h("code", {}, "hourmark link set Trace 'URL/{trace_id}'"), ".");
  const aside = h("span.unit", {}, scope ?? "With a trace or a message");
  return [
    failed && failed.exemplars.length > 0 && failuresCard(failed, line, scope),
    slow.length > 0
      ? card("Slowest requests", aside, requestList("Slowest requests", slow.map(line)), advice, gapsRemark(slowest?.gaps))
      : slowest?.gaps && card("Slowest requests", null, gapsRemark(slowest.gaps)),
  ];
}
