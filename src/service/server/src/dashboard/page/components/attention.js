// Shows the problems of apps, with their causes.

import { h } from "./dom.js";
import { DAY, MINUTE, counted, elapsed, moment, recentTime, sentence, shortName, timeOfDay, visibleName, whole } from "./format.js";
import { bucketsTag, icon, nameText } from "./widgets.js";

const AFFECTED_SHOWN = 8;
/** A list that is older says its time. */
const NOW_MS = 10_000;

/** @type {Record<string, {label: string, tone: Tone, sign: Parameters<typeof icon>[0]}>} */
const PROBLEMS = {
  failing: { label: "Failing", tone: "bad", sign: "alert" },
  silent: { label: "Silent", tone: "warn", sign: "silent" },
  rejecting: { label: "Rejecting", tone: "warn", sign: "lock" },
  slower: { label: "Slower", tone: "warn", sign: "clock" },
  quieter: { label: "Quieter", tone: "warn", sign: "down" },
  burning: { label: "Burning budget", tone: "warn", sign: "pulse" },
};

/** @type {Record<string, Tone>} */
const SEVERITY_TONES = { critical: "bad", warning: "warn" };

const UNCHECKED_NOTICES = ["interrupted", "partitions_unchecked", "apps_unchecked", "checks_failing", "minutes_off"];

/** A newer node may report a problem that this page does not know. @param {Finding} finding */
export function problemOf({ problem, notice, severity }) {
  const look = PROBLEMS[problem] ?? { label: problem, tone: "warn", sign: "alert" };
  const tone = SEVERITY_TONES[severity ?? ""] ?? look.tone;
  if (!notice) return { ...look, tone };
  const label = UNCHECKED_NOTICES.includes(notice) ? "Not checked" : "Cluster";
  return { ...look, tone, label: notice === "no_telemetry" ? "No telemetry" : label };
}

/** A waiting state takes the place of the problem. @param {Finding} finding @returns {(typeof PROBLEMS)[string]} */
export function phaseOf(finding) {
  if (finding.isWatched) return { label: "Watching", tone: "warn", sign: "search" };
  return finding.recovering_since ? { label: "Recovering", tone: "plain", sign: "pulse" } : problemOf(finding);
}

/** @param {Finding} finding */
function isCritical({ severity, recovering_since: recovering }) {
  return severity === "critical" && !recovering;
}

/** Returns a low number for what must be read first. @param {Finding[]} group */
function urgency(group) {
  return Math.min(...group.map(one => (isCritical(one) ? 0 : one.isWatched ? 3 : one.recovering_since ? 2 : 1)));
}

/** @param {Finding[]} group */
function urgentFirst(group) {
  return group.toSorted((one, other) => urgency([one]) - urgency([other]));
}

/** Returns the problems and the unconfirmed changes, most urgent first. @param {AttentionResponse | undefined} attention */
export function findingsOf(attention) {
  const watched = attention?.watching?.map(finding => ({ ...finding, isWatched: true, measured_at: attention.at }));
  return byOrigin([...(attention?.apps ?? []), ...(watched ?? [])])
    .toSorted((one, other) => urgency(one) - urgency(other))
    .flat();
}

/** @param {Finding} finding */
export function problemChip(finding) {
  const { label, tone, sign } = phaseOf(finding);
  return h(`span.chip.problem.${tone}`, {}, icon(sign), label);
}

/** Returns the most severe finding of each app or route. @param {"app_id" | "route"} field @param {Finding[]} findings the worst first */
export function findingsBy(field, findings = []) {
  return new Map(findings.toReversed().map(finding => [finding[field] ?? "", finding]));
}

/** Says which requests and which time `detail` covers. @param {Finding} finding @returns {Child} */
export function measurement(finding) {
  const { app_id: app, problem, route, of_route: isOfRoute, cause, contrast, target, until, notice, measured_at: at } = finding;
  if (notice || problem === "burning") return null;
  // A record keeps the contrast of its peak, also while it is open.
  const recorded = until || contrast ? "in the worst minutes" : "when the incident was last updated";
  const recent = at ? `in at most 5 minutes before ${recentTime(Date.parse(at))}` : recorded;
  const time = problem === "silent" && !until ? "since the silence began" : recent;
  if (cause && cause.label !== "route" && (contrast || problem === "silent")) {
    return ["Measured on all routes of ", nameText(`${cause.label} ${cause.value}`), `, ${time}.`];
  }
  const subject = target ? ["the calls to ", nameText(target)] : isOfRoute && route ? nameText(route) : ["all routes of ", nameText(app)];
  const breadth = cause && cause.label !== "route" && [", with every ", nameText(cause.label)];
  const basis = problem === "slower" && finding.from_buckets && !target ? "Estimated from histogram buckets for " : "Measured on ";
  return [basis, subject, breadth, `, ${time}.`];
}

/** @param {string} words @param {string} address @param {string} name */
function culprit(words, address, name) {
  return h("span.culprit", {}, words, h("a.route", { href: address }, nameText(name)));
}

/** The dot between two parts. On a phone, it would often begin a line. */
function separator() {
  return h("span.wide", {}, " ·");
}

/** Says where a problem is, and which deploy came before it. @param {Finding} finding @param {SubjectHref} href */
export function explanation({ app_id: app, route, cause, contrast, deploy, on_all_routes: isOnAllRoutes }, href) {
  const label = cause?.label === "route" ? undefined : cause;
  const isDeployNamed = label?.label === "version" && label.value === deploy?.version;
  const how = deploy?.rollback ? "returned in a rollback" : "deployed";
  const version = deploy && !isDeployNamed && ["version ", h("bdi", {}, shortName(deploy.version)), " "];
  const labelPart = (/** @type {string} */ words) =>
    label && [separator(), culprit(words, href(app, "", { label: `${label.label}:${label.value}` }), `${label.label} ${label.value}`)];
  const routePart = route !== null && culprit(cause && !label ? " only on " : " on ", href(app, route, { label: "" }), route);
  const deployPart = deploy && h("span", {}, separator(), " ", version, `${how} at ${timeOfDay(Date.parse(deploy.first_seen))}`);
  // The sentence before these words has already blamed the label's value.
  if (contrast) return [labelPart(" "), routePart, deployPart];
  return [
    routePart,
    route === null && !cause && isOnAllRoutes && h("span", {}, " on all routes"),
    // The numbers before these words cover all values of the label, which "only on" would contradict.
    labelPart(" caused by "),
    deployPart,
  ];
}

/** @param {string} app @param {SubjectHref} href */
export function appAnchor(app, href) {
  return h("a", { href: href(app, "", { label: "" }) }, nameText(app));
}

/** @param {string[]} apps @param {SubjectHref} href @returns {Child} */
export function appAnchors(apps, href) {
  const names = apps.slice(0, AFFECTED_SHOWN).map((app, index) => [index > 0 && ", ", appAnchor(app, href)]);
  return [names, apps.length > names.length && ` and ${whole(apps.length - names.length)} more`];
}

/** Says which incidents of a row are acknowledged or muted. The others still notify. @param {Finding[]} group */
function handling(group) {
  const total = group.filter(one => one.id).length;
  const phrase = (/** @type {unknown[]} */ some, /** @type {string} */ words) =>
    some.length > 0 && `${sentence(some.length < total ? `${some.length} of ${total} ${words}` : words)} `;
  const takers = group.flatMap(one => one.acknowledged?.by ?? []);
  const names = [...new Set(takers)].filter(name => name !== "anybody").map(visibleName);
  const taken = phrase(takers, names.length ? `acknowledged by ${names.join(", ")}` : "acknowledged");
  return [taken, phrase(group.filter(one => one.muted), "muted")].filter(Boolean).join("");
}

/** @param {Finding[]} group @param {SubjectHref} href */
function alsoAffected(group, href) {
  const [, ...others] = new Set(group.map(one => one.app_id));
  return others.length > 0 && ["Also affected: ", appAnchors(others, href)];
}

/** Names the origin, and the other apps that suffer from it. @param {Finding} finding @param {Finding[]} others @param {SubjectHref} href */
function spread(finding, others, href) {
  const { app_id: app, origin, origin_detail: detail, load_detail: load, target } = finding;
  const isElsewhere = origin && origin.app_id !== app;
  const unnamedTarget = !detail && !target && origin?.target;
  const parts = [
    handling([finding, ...others]),
    target && ["In its calls to ", nameText(target), ". "],
    load && `${visibleName(load)} `,
    origin?.shared && ["Origin: ", nameText(origin.target ?? ""), ", which several apps share. "],
    unnamedTarget && !origin.shared && ["Origin: ", nameText(unnamedTarget), ", which ", appAnchor(origin.app_id, href), " calls. "],
    isElsewhere && !origin.shared && !unnamedTarget && ["Origin: ", appAnchor(origin.app_id, href), ". "],
    detail && !target && (isElsewhere || origin?.target) && `${sentence(visibleName(detail))} `,
    alsoAffected([finding, ...others], href),
  ];
  return parts.some(Boolean) && h("span.spread", {}, parts);
}

/**
 * Groups the findings that have one origin. The server has put the origin's own first, and those of a shared target next to each other.
 * A row has one problem of each app, so a further one gets a row of its own.
 * @param {Finding[]} findings
 */
function byOrigin(findings) {
  /** @type {Map<unknown, Finding[]>} */
  const groups = new Map();
  /** @type {unknown} */
  let key;
  for (const [index, finding] of findings.entries()) {
    const { origin } = finding;
    const before = findings[index - 1]?.origin;
    if (!origin?.shared) key = origin?.app_id ?? finding;
    else if (!before?.shared || before.target !== origin.target) key = finding;
    const group = groups.get(key) ?? [];
    if (group.some(one => one.app_id === finding.app_id)) groups.set(finding, [finding]);
    else groups.set(key, [...group, finding]);
  }
  return [...groups.values()];
}

/** @param {Finding[]} group @param {Child} when @param {SubjectHref} href @param {Child} subject @param {Child[]} evidence */
function problemRow(group, when, href, subject, ...evidence) {
  const id = group.find(one => one.id)?.id;
  const isRed = group.some(isCritical);
  // The node does not store when an incident became critical.
  const mark = isRed && h("span.chip.bad.critical", {}, group[0].isPast ? "Critical at worst" : "Critical");
  return h(
    `li.${isRed ? "bad" : phaseOf(urgentFirst(group)[0]).tone}`,
    {},
    problemChip(group[0]),
    subject,
    h("p.evidence", {}, mark, evidence),
    h("p.since", {}, when, id && h("a", { href: href("", "", { incident: id, from: "", to: "" }) }, "Details")),
  );
}

/** @param {Finding} finding @param {Child} when @param {SubjectHref} href @param {Finding[]} others with the same origin */
export function findingRow(finding, when, href, others = []) {
  const { app_id: app, detail = "" } = finding;
  // The page of the cause shows a higher rate. If the cause is a label, the detail already says so.
  const isDiluted = finding.cause?.label === "route" && !finding.of_route && ["failing", "rejecting"].includes(finding.problem);
  return problemRow(
    [finding, ...others],
    when,
    href,
    h("a.app", { href: href(finding.notice ? "" : app, "", { label: "" }) }, nameText(app)),
    h("b", {}, visibleName(detail)),
    isDiluted && h("span", {}, " (whole app)"),
    explanation(finding, href),
    finding.from_buckets && bucketsTag(),
    spread(finding, others, href),
  );
}

/** The row of a target that several apps have trouble with. @param {Finding[]} group @param {Child} when @param {SubjectHref} href */
function sharedRow(group, when, href) {
  const [first] = group;
  const { origin, origin_detail: calls, detail = "" } = first;
  const basis = first.target ? " (only these calls)" : first.from_buckets && " (from buckets)";
  const own = [appAnchor(first.app_id, href), basis, `: ${visibleName(detail)}. `];
  return problemRow(
    group,
    when,
    href,
    h("a.app", { href: href("", "", { view: "map", search: "" }) }, nameText(origin?.target ?? "")),
    h("b", {}, calls ? visibleName(calls) : `several apps ${first.recovering_since || first.until ? "had" : "have"} trouble with it`),
    calls && origin && h("span", {}, " (from ", nameText(origin.app_id), ")"),
    h("span.spread", {}, handling(group), own, alsoAffected(group, href)),
  );
}

/** @param {Finding} finding @param {number} at */
function sinceText(finding, at) {
  if (finding.recovering_since) return `normal since ${timeOfDay(Date.parse(finding.recovering_since))}`;
  const since = Math.floor(Date.parse(finding.since) / MINUTE) * MINUTE;
  const lastedMs = Math.max(at - since, MINUTE);
  const start = lastedMs < DAY / 2 ? timeOfDay(since) : moment(since);
  return finding.began_earlier ? `since ${start} or earlier` : [`since ${start}`, h("span.wide", {}, ` · ${elapsed(lastedMs)}`)];
}

/** @param {Finding[]} group of one fault, the origin first @param {(first: Finding) => Child} whenOf @param {SubjectHref} href */
export function faultRow(group, whenOf, href) {
  const [first, ...others] = group;
  if (!first.origin?.shared || !others.length) return findingRow(first, whenOf(first), href, others);
  return sharedRow(urgentFirst(group), whenOf(urgentFirst(group)[0]), href);
}

/** @param {Finding[]} findings @param {string} at @param {SubjectHref} href */
export function findingList(findings, at, href) {
  return h("ul.findings", {}, byOrigin(findings).map(group => faultRow(group, first => sinceText(first, Date.parse(at)), href)));
}

/** An empty section is hidden, and keeps the elements after it in place when a problem appears. @param {Child[]} body */
export function attentionSection(...body) {
  return h("section.card.attention", { "aria-label": "Needs attention", hidden: !body.some(Boolean) }, body);
}

/** Says what could not be checked. @param {AttentionResponse | undefined} attention @param {Outlook} outlook */
export function uncheckedNote(attention, { doubt }) {
  // A time that is too long ago for a check gets no verdict, and needs no warning.
  if (!attention || (attention.isPast && attention.unavailable && !attention.hasFailed)) return null;
  const detail = attention.unavailable ?? attention.unchecked?.detail;
  const text = [doubt, detail && sentence(visibleName(detail))].filter(Boolean).join(" ");
  return text && h("p.calm", {}, icon("alert"), h("b", {}, text));
}

/** @param {Child} text */
function neutralNote(text) {
  return h("p.calm", {}, icon("pulse"), text);
}

/** Says which time the list describes. @param {AttentionResponse} attention @param {number} now */
function checkedWhen(attention, now) {
  const at = Date.parse(attention.at);
  if (attention.isPast) return `at ${moment(Math.floor(at / MINUTE) * MINUTE)}`;
  return attention.latest_round || now - at > NOW_MS ? `at ${recentTime(at)}` : "now";
}

/** Says who has closed an incident, and when. @param {Incident} incident @returns {Child} */
function closingText(incident) {
  const { route, until, actions } = incident;
  const { by = "anybody", at = until } = actions?.find(one => one.action === "closed") ?? {};
  const subject = [`The incident “${problemOf(incident).label}”`, route && [" of ", nameText(route)]];
  const when = moment(Math.floor(Date.parse(at ?? "") / MINUTE) * MINUTE);
  return [subject, " was closed", by !== "anybody" && [" by ", nameText(by)], ` on ${when}.`];
}

/** The node does not report the problem of a closed incident, and does not say whether it has ended. @param {Incident} incident */
function closedNote(incident) {
  const advice = " It stays closed while its problem lasts, so check the numbers below.";
  return neutralNote(h("span", {}, h("b", {}, closingText(incident)), advice));
}

/** Lists the closed incidents of several apps. @param {Incident[]} closed @param {ListOptions} options */
function closedList(closed, { href, rows, moreHref }) {
  const items = closed.slice(0, rows).map(incident => {
    const { app_id: app, notice } = incident;
    return h("li", {}, h("b", {}, notice ? nameText(app) : appAnchor(app, href)), ": ", closingText(incident));
  });
  const hidden = closed.length - items.length;
  return [
    h("ul.closed", {}, items),
    hidden > 0 && h("footer", {}, `${whole(hidden)} more`, h("a", { href: moreHref }, "Show more incidents")),
  ];
}

/** @param {string} when */
function unknownClosingsNote(when) {
  return neutralNote(`No new problem is detected ${when}, but the incidents cannot be loaded in full.`);
}

/**
 * Says what is known about an app or a route that has no problem. It is not green, because the numbers beneath it may still be bad.
 * @param {AttentionResponse | undefined} attention absent while it is loading
 * @param {"app" | "route"} subject
 * @param {Incident[]} closed the subject's part of `attention.closed`
 * @param {Outlook} outlook
 */
export function noProblemNote(attention, subject, closed, { now, doubt }) {
  if (!attention) return neutralNote("Checking for problems…");
  if (attention.unavailable || attention.unchecked || doubt) return null;
  if (closed.length) return closed.map(closedNote);
  const when = checkedWhen(attention, now);
  if (!attention.app_count) return neutralNote(`This app has no recent events to check ${when}.`);
  // Of the problems that have no incident, the node reports only an app's worst one.
  if (findingsOf(attention).length) return neutralNote(`No incident is open for this route ${when}, but another route has a problem.`);
  if (!attention.closed) return unknownClosingsNote(when);
  return neutralNote(h("b", {}, `No problem is detected for this ${subject} ${when}.`));
}

/**
 * Says what an empty list means. It is green only if nothing can hide a problem.
 * @param {AttentionResponse} attention @param {ListOptions} options @param {Outlook} outlook @returns {Child}
 */
function emptyListNote(attention, options, { now, doubt }) {
  const { closed, app_count: count } = attention;
  const when = checkedWhen(attention, now);
  if (attention.unavailable || doubt) return null;
  if (closed?.length) {
    const verdict = h("b", {}, count ? `No new problem is detected ${when}.` : `No app has recent events to check ${when}.`);
    const caveat = " A closed incident stays closed while its problem lasts, so check the following:";
    return [neutralNote(h("span", {}, verdict, caveat)), closedList(closed, options)];
  }
  if (!count && !attention.unchecked) return neutralNote(`No app has recent events to check ${when}.`);
  if (!closed) return unknownClosingsNote(when);
  if (attention.unchecked) return h("footer", {}, `No other app needs attention ${when}.`);
  const detail = h("span.wide", {}, `${counted(count, "app")} checked.`);
  return h("p.calm.good", {}, icon("check"), h("span", {}, h("b", {}, `Nothing needs attention ${when}. `), detail));
}

/**
 * @param {AttentionResponse | undefined} attention absent while it is loading
 * @param {ListOptions} options
 * @param {Outlook} outlook
 */
export function attentionCard(attention, options, outlook) {
  if (!attention) return attentionSection(neutralNote("Checking for problems…"));
  const findings = findingsOf(attention);
  if (!findings.length) return attentionSection(uncheckedNote(attention, outlook), emptyListNote(attention, options, outlook));
  const { href, rows, moreHref } = options;
  const when = checkedWhen(attention, outlook.now);
  const groups = byOrigin(findings);
  const cut = groups.slice(rows).flat();
  const unlisted = Math.max(0, attention.flagged_count - new Set(attention.apps.map(one => one.app_id)).size);
  const critical = cut.filter(isCritical).length;
  const rest = `${whole(cut.length + unlisted)} more${critical ? `, including ${whole(critical)} critical` : ""}`;
  const { flagged_count: count } = attention;
  const uncounted = attention.apps.length ? "open incidents" : "unconfirmed changes";
  const flagged = count ? `${whole(count)} of ${counted(attention.app_count, "app")}` : uncounted;
  return attentionSection(
    h(
      "header",
      {},
      h("h2", {}, attention.apps.length ? "Needs attention" : "Watching"),
      h("p.unit", {}, outlook.doubt ? "as far as is known" : `${flagged} ${when} · numbers of the last minutes`),
    ),
    uncheckedNote(attention, outlook),
    attention.all_silent &&
      h("p.calm", {}, icon("silent"), h("b", {}, "No app is sending events. Check the senders, their API key and the network.")),
    findingList(groups.slice(0, rows).flat(), attention.at, href),
    cut.length + unlisted > 0 && h("footer", {}, rest, cut.length > 0 && h("a", { href: moreHref }, "Show more problems")),
  );
}
