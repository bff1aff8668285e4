// Shows the problems of apps, with their causes.

import { h } from "./dom.js";
import { DAY, MINUTE, counted, elapsed, moment, sentence, shortName, timeOfDay, visibleName, whole } from "./format.js";
import { icon, nameText } from "./widgets.js";

const AFFECTED_SHOWN = 8;

/** @type {Record<string, {label: string, tone: Tone, sign: Parameters<typeof icon>[0]}>} */
const PROBLEMS = {
  failing: { label: "Failing", tone: "bad", sign: "alert" },
  silent: { label: "Silent", tone: "warn", sign: "silent" },
  rejecting: { label: "Rejecting", tone: "warn", sign: "lock" },
  slower: { label: "Slower", tone: "warn", sign: "clock" },
  quieter: { label: "Quieter", tone: "warn", sign: "down" },
  burning: { label: "Burning budget", tone: "warn", sign: "pulse" },
};

/** A newer node may report a problem that this page does not know. @param {Finding} finding */
export function problemOf({ problem, notice }) {
  if (notice) return { ...PROBLEMS.silent, label: notice === "no_telemetry" ? "No telemetry" : "Not checked" };
  return PROBLEMS[problem] ?? { label: problem, tone: "warn", sign: "alert" };
}

/** @param {Finding} finding */
export function problemChip(finding) {
  const { label, tone, sign } = problemOf(finding);
  return h(`span.chip.problem.${tone}`, {}, icon(sign), label);
}

/** Returns the most severe finding of each app or route. @param {"app_id" | "route"} field @param {Finding[]} findings the worst first */
export function findingsBy(field, findings = []) {
  return new Map(findings.toReversed().map(finding => [finding[field] ?? "", finding]));
}

/** @param {string} words @param {string} address @param {string} name */
function culprit(words, address, name) {
  return h("span.culprit", {}, words, h("a.route", { href: address }, nameText(name)));
}

/** Says where a problem is, and which deploy came before it. @param {Finding} finding @param {SubjectHref} href */
function explanation({ app_id: app, route, cause, deploy, on_all_routes: isOnAllRoutes }, href) {
  const label = cause?.label === "route" ? undefined : cause;
  const isDeployNamed = label?.label === "version" && label.value === deploy?.version;
  const how = deploy?.rollback ? "returned in a rollback" : "deployed";
  const version = deploy && !isDeployNamed && ["version ", h("bdi", {}, shortName(deploy.version)), " "];
  return [
    route !== null && culprit(cause && !label ? " only on " : " on ", href(app, route, { label: "" }), route),
    route === null && !cause && isOnAllRoutes && h("span", {}, " on all routes"),
    label && route !== null && h("span.wide", {}, " ·"),
    label && culprit(" only on ", href(app, "", { label: `${label.label}:${label.value}` }), `${label.label} ${label.value}`),
    deploy && h("span", {}, h("span.wide", {}, " ·"), " ", version, `${how} at ${timeOfDay(Date.parse(deploy.first_seen))}`),
  ];
}

/** Names the origin, and the other apps that suffer from it. @param {Finding} finding @param {Finding[]} others @param {SubjectHref} href */
function spread({ app_id: app, origin, origin_detail: detail, target, acknowledged }, others, href) {
  const anchor = (/** @type {string} */ name) => h("a", { href: href(name, "", { label: "" }) }, nameText(name));
  const isElsewhere = origin && origin.app_id !== app;
  const names = others.slice(0, AFFECTED_SHOWN).map((other, index) => [index > 0 && ", ", anchor(other.app_id)]);
  const parts = [
    acknowledged && ["Acknowledged by ", nameText(acknowledged.by), ". "],
    target && ["Only its calls to ", nameText(target), ". "],
    isElsewhere && ["Origin: ", anchor(origin.app_id), ". "],
    detail && !target && (isElsewhere || origin?.target) && `${sentence(visibleName(detail))} `,
    names.length > 0 && ["Also affected: ", names, others.length > names.length && ` and ${whole(others.length - names.length)} more`],
  ];
  return parts.some(Boolean) && h("span.spread", {}, parts);
}

/** Groups the findings that have one origin. The server has put the origin's own first. @param {Finding[]} findings */
function byOrigin(findings) {
  /** @type {Map<unknown, Finding[]>} */
  const groups = new Map();
  for (const finding of findings) {
    const key = finding.origin?.app_id ?? finding;
    groups.set(key, [...(groups.get(key) ?? []), finding]);
  }
  return [...groups.values()];
}

/** @param {Finding} finding @param {Child} when @param {SubjectHref} href @param {Finding[]} others with the same origin */
export function findingRow(finding, when, href, others = []) {
  const recorded = [finding, ...others].find(one => one.id);
  const { app_id: app, detail = "" } = finding;
  // The page of the cause shows a higher rate. If the cause is a label, the detail already says "overall".
  const isDiluted = finding.cause?.label === "route" && !finding.of_route && ["failing", "rejecting"].includes(finding.problem);
  return h(
    `li.${problemOf(finding).tone}`,
    {},
    problemChip(finding),
    h("a.app", { href: href(finding.notice ? "" : app, "", { label: "" }) }, nameText(app)),
    h(
      "p.evidence",
      {},
      h("b", {}, visibleName(detail)),
      isDiluted && h("span", {}, " (whole app)"),
      explanation(finding, href),
      spread(finding, others, href),
    ),
    h("p.since", {}, when, recorded?.id && h("a", { href: href("", "", { incident: recorded.id, from: "", to: "" }) }, "Details")),
  );
}

/** @param {Finding} finding @param {number} at */
function sinceText(finding, at) {
  const since = Math.floor(Date.parse(finding.since) / MINUTE) * MINUTE;
  const lastedMs = Math.max(at - since, MINUTE);
  const start = lastedMs < DAY / 2 ? timeOfDay(since) : moment(since);
  return finding.began_earlier ? `since ${start} or earlier` : [`since ${start}`, h("span.wide", {}, ` · ${elapsed(lastedMs)}`)];
}

/** @param {Finding[]} findings @param {string} at @param {SubjectHref} href */
export function findingList(findings, at, href) {
  return h(
    "ul.findings",
    {},
    byOrigin(findings).map(([first, ...others]) => findingRow(first, sinceText(first, Date.parse(at)), href, others)),
  );
}

/** An empty section is hidden, and keeps the elements after it in place when a problem appears. @param {Child[]} body */
export function attentionSection(...body) {
  return h("section.card.attention", { "aria-label": "Needs attention", hidden: !body.some(Boolean) }, body);
}

/** Says which apps could not be checked. @param {AttentionResponse | undefined} attention */
export function uncheckedNote(attention) {
  const detail = attention?.unchecked?.detail;
  return detail ? h("p.calm", {}, icon("alert"), h("b", {}, sentence(visibleName(detail)))) : null;
}

/**
 * @param {AttentionResponse | undefined} attention absent while it is loading
 * @param {{href: SubjectHref, rows: number, moreHref: string, isLive: boolean}} options
 */
export function attentionCard(attention, { href, rows, moreHref, isLive }) {
  if (!attention) return attentionSection(h("p.calm", {}, icon("pulse"), "Checking for problems…"));
  if (attention.unavailable) return attentionSection(h("p.calm", {}, icon("pulse"), sentence(attention.unavailable)));
  const at = Date.parse(attention.at);
  const liveWhen = attention.latest_round ? `at ${timeOfDay(at)}` : "now";
  const when = isLive ? liveWhen : `at ${moment(Math.floor(at / MINUTE) * MINUTE)}`;
  if (!attention.apps.length) {
    if (attention.unchecked) return attentionSection(uncheckedNote(attention), h("footer", {}, `No other app needs attention ${when}.`));
    if (!attention.app_count) return attentionSection(h("p.calm", {}, icon("pulse"), `No app has recent events to check ${when}.`));
    const detail = `${counted(attention.app_count, "app")} checked.`;
    return attentionSection(
      h("p.calm.good", {}, icon("check"), h("span", {}, h("b", {}, `Nothing needs attention ${when}. `), h("span.wide", {}, detail))),
    );
  }
  const shown = byOrigin(attention.apps).slice(0, rows).flat();
  // An app may have several problems.
  const hidden = Math.max(attention.flagged_count, attention.apps.length) - shown.length;
  return attentionSection(
    h(
      "header",
      {},
      h("h2", {}, "Needs attention"),
      h("p.unit", {}, `${whole(attention.flagged_count)} of ${counted(attention.app_count, "app")} ${when}`),
    ),
    uncheckedNote(attention),
    attention.all_silent &&
      h("p.calm", {}, icon("silent"), h("b", {}, "No app is sending events. Check the senders, their API key and the network.")),
    findingList(shown, attention.at, href),
    hidden > 0 &&
      h("footer", {}, `${whole(hidden)} more`, shown.length < attention.apps.length && h("a", { href: moreHref }, "Show more problems")),
  );
}
