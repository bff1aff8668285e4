// Shows the apps that are failing, slower than usual or silent.

import { h } from "./dom.js";
import { DAY, MINUTE, counted, durationText, elapsed, growth, moment, percent, sentence, timeOfDay, whole } from "./format.js";
import { icon, nameText } from "./widgets.js";

/** @type {Record<Finding["problem"], {label: string, tone: Tone, sign: "alert" | "clock" | "silent"}>} */
const PROBLEMS = {
  failing: { label: "Failing", tone: "bad", sign: "alert" },
  slower: { label: "Slower", tone: "warn", sign: "clock" },
  silent: { label: "Silent", tone: "warn", sign: "silent" },
};

/** @param {Finding} finding */
export function problemChip(finding) {
  const { label, tone, sign } = PROBLEMS[finding.problem];
  return h(`span.chip.problem.${tone}`, {}, icon(sign), label);
}

/** @param {Finding} finding @param {number} lastedMs @returns {[string, string]} what is wrong, and what is usual */
function evidence({ problem, current, usual }, lastedMs) {
  if (problem === "silent") return [`No events for ${elapsed(lastedMs)}`, usual ? `expected about ${whole(usual.count)}` : ""];
  if (problem === "failing") {
    return [`${percent(current.error_rate ?? 0)} errors`, usual?.error_rate == null ? "" : `usually ${percent(usual.error_rate)}`];
  }
  const p95 = current.p95_ms ?? 0;
  if (!usual?.p95_ms) return [`p95 ${durationText(p95)}`, ""];
  return [
    `p95 ${durationText(p95)}`,
    `${p95 > usual.p95_ms ? `up ${growth(p95 / usual.p95_ms)}, ` : ""}usually ${durationText(usual.p95_ms)}`,
  ];
}

/** @param {Finding} finding @param {number} at @param {(app: string, route: string) => string} href */
function findingRow(finding, at, href) {
  const { app_id: app, route } = finding;
  const since = Math.floor(Date.parse(finding.since) / MINUTE) * MINUTE;
  const lastedMs = Math.max(at - since, MINUTE);
  const [wrong, usual] = evidence(finding, lastedMs);
  const start = lastedMs < DAY / 2 ? timeOfDay(since) : moment(since);
  const usualNote = usual && h("span", {}, ` (${usual})`);
  const routeLink = route !== null && h("a.route", { href: href(app, route) }, nameText(route));
  const culprit = routeLink && h("span.culprit", {}, finding.of_route ? " on " : " mostly on ", routeLink);
  return h(
    `li.${PROBLEMS[finding.problem].tone}`,
    {},
    problemChip(finding),
    h("a.app", { href: href(app, "") }, nameText(app)),
    h("p.evidence", {}, h("b", {}, wrong), finding.of_route ? [culprit, usualNote] : [usualNote, culprit]),
    h(
      "p.since",
      {},
      finding.began_earlier ? `since ${start} or earlier` : [`since ${start}`, h("span.wide", {}, ` · ${elapsed(lastedMs)}`)],
    ),
  );
}

/** @param {Finding[]} findings @param {string} at @param {(app: string, route: string) => string} href */
export function findingList(findings, at, href) {
  return h(
    "ul.findings",
    {},
    findings.map(finding => findingRow(finding, Date.parse(at), href)),
  );
}

/** An empty section is hidden, and keeps the elements after it in place when a problem appears. @param {Child[]} body */
export function attentionSection(...body) {
  return h("section.card.attention", { "aria-label": "Needs attention", hidden: !body.some(Boolean) }, body);
}

/**
 * @param {AttentionResponse | undefined} attention absent while it is loading
 * @param {{href: (app: string, route: string) => string, rows: number, moreHref: string, isLive: boolean}} options
 */
export function attentionCard(attention, { href, rows, moreHref, isLive }) {
  if (!attention) return attentionSection(h("p.calm", {}, icon("pulse"), "Checking for problems…"));
  if (attention.unavailable) return attentionSection(h("p.calm", {}, icon("pulse"), sentence(attention.unavailable)));
  const when = isLive ? "now" : `at ${moment(Math.floor(Date.parse(attention.at) / MINUTE) * MINUTE)}`;
  if (!attention.apps.length) {
    if (!attention.app_count) return attentionSection(h("p.calm", {}, icon("pulse"), `No app has recent events to check ${when}.`));
    const detail = `No app is failing, slower than usual or silent. ${counted(attention.app_count, "app")} checked.`;
    return attentionSection(
      h("p.calm.good", {}, icon("check"), h("span", {}, h("b", {}, `Nothing needs attention ${when}. `), h("span.wide", {}, detail))),
    );
  }
  const shown = attention.apps.slice(0, rows);
  const hidden = attention.flagged_count - shown.length;
  return attentionSection(
    h(
      "header",
      {},
      h("h2", {}, "Needs attention"),
      h("p.unit", {}, `${whole(attention.flagged_count)} of ${counted(attention.app_count, "app")} ${when}`),
    ),
    findingList(shown, attention.at, href),
    attention.all_silent && h("footer", {}, "No app is sending events. Check the senders, their API key and the network."),
    hidden > 0 &&
      h("footer", {}, `${whole(hidden)} more`, shown.length < attention.apps.length && h("a", { href: moreHref }, "Show more problems")),
  );
}
