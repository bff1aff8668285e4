// Says what the results of a view lack, from their `coverage`.

import { serverNow } from "./api.js";
import { h } from "./components/dom.js";
import { MINUTE, counted, moment, spanOf, spanText, visibleName, whole } from "./components/format.js";
import { icon, withCode } from "./components/widgets.js";

/** A source is always this far behind, so that is not worth a notice. */
const SOURCE_DELAY_MS = 3 * MINUTE;

/** @type {Record<string, string>} */
const LOSS_CAUSES = {
  invalid: "because of invalid events. The responses to the sender name the errors.",
  time: "because of times that are too old or too far ahead. Check the sender’s clock.",
  histogram: "because of rejected telemetry. If it is recent, `hourmark status` names the cause.",
  skipped: "that a source has skipped. See `hourmark source list`.",
  sampled: "or more, because no root span confirms their sampling rate.",
};

/** @param {Coverage} coverage */
function lossText({ lost = 0, lost_by_reason: reasons = {}, lost_by_app: apps = {} }) {
  const causes = Object.entries(reasons).map(([reason, count]) =>
    withCode(`Hourmark could not count ${counted(count, "request")} ${LOSS_CAUSES[reason] ?? `(${reason}).`} `),
  );
  const names = Object.entries(apps).map(([app, count]) => `“${visibleName(app)}” (${whole(count)})`);
  const others = Object.values(apps).reduce((rest, count) => rest - count, lost);
  const rest = others > 0 ? `, other apps (${whole(others)})` : "";
  return [causes, names.length > 0 && `The uncounted requests belong to ${names.join(", ")}${rest}.`];
}

/** Names the hours that the selected labels lack. @param {Covered | undefined} response */
export function apartText(response) {
  const sentences = response?.coverage?.labels_apart?.map(({ label, dropped, hours: [first, ...later] }) => {
    const time = spanText(spanOf(first)) + (later.length ? ` and ${counted(later.length, "later period")}` : "");
    const how = dropped ? "for all requests" : "together with other labels";
    return `Left out: ${time}, when “${visibleName(label)}” was not stored ${how}.`;
  });
  return sentences?.join(" ");
}

/** @param {Covered | undefined} response @returns {Child} */
export function lacksNotices(response) {
  const { coverage = {}, compared_coverage: earlier } = response ?? {};
  const readUntil = Date.parse(coverage.read_until ?? "");
  const warnings = [
    Boolean(coverage.lost) && lossText(coverage),
    apartText(response),
    readUntil < serverNow() - SOURCE_DELAY_MS && `A source has read the requests only until ${moment(readUntil)}.`,
  ];
  const remarks = [
    coverage.without_outcome && `The outcome of ${counted(coverage.without_outcome, "request")} is unknown, so errors may be missing.`,
    earlier?.lost && `Hourmark could not count ${counted(earlier.lost, "request")} in the earlier period.`,
    earlier?.labels_apart && "The earlier period lacks some hours for these labels.",
  ].filter(Boolean);
  return [
    warnings.map(text => text && h("p.notice.warn.lacks", {}, icon("alert"), h("span", {}, text))),
    remarks.length > 0 && h("p.remark.lacks", {}, remarks.join(" ")),
  ];
}
