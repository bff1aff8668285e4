// What the page knows about the cluster. The header, the banners and all views take their verdicts from this one state.

import { ApiError, getNow, serverNow, session, unless } from "./api.js";
import { counted, recentTime, visibleName } from "./components/format.js";

/** With the pause between two checks, a node that hangs is noticed within ten seconds. */
const CHECK_MS_MAX = 5000;
/** The request goes to every node. */
const WARNINGS_KEEP_MS = 15_000;
/** The banner must leave room for the view. */
const REJECTIONS_SHOWN = 2;

/** @type {Health} */
export const health = { at: 0 };
/** On the clock of `performance.now`. It is infinite while a request is in flight. */
let warningsDueAt = 0;

/** Returns whether the API key was accepted. After an error, the last response stays, because it names the other nodes. */
export async function checkCluster() {
  try {
    const read = (/** @type {string} */ path) => getNow(path, {}, AbortSignal.timeout(CHECK_MS_MAX));
    // Behind a load balancer, a node of 0.8.0 may respond.
    const [availability, cluster] = await Promise.all([unless(404, read("v1/availability")), unless(403, read("v1/cluster"))]);
    session.outage = availability?.outage;
    health.cluster = cluster;
    health.cluster?.nodes.sort((one, other) => one.name.localeCompare(other.name, "en", { numeric: true }));
    health.at = serverNow();
    health.error = undefined;
  } catch (error) {
    if (error instanceof ApiError && error.needsKey) return false;
    health.error = error instanceof ApiError ? error : new ApiError(0);
  }
  return true;
}

/** Loads the warnings if they are due, and returns whether it did. */
export async function checkWarnings() {
  if (performance.now() < warningsDueAt) return false;
  warningsDueAt = Infinity;
  const response = await getNow("v1/cluster/warnings", { all: "true" }).catch(() => undefined);
  health.warnings = response?.warnings;
  warningsDueAt = performance.now() + (response ? WARNINGS_KEEP_MS : 0);
  return true;
}

/** An API key that may not view the cluster gets a verdict only for an outage. @returns {{tone: Tone, text: string} | undefined} */
export function clusterVerdict() {
  const { cluster, warnings, error, at } = health;
  const since = at ? ` since ${recentTime(at)}` : "";
  if (error) return error.isUnreached ? { tone: "bad", text: `No connection${since}` } : { tone: "plain", text: `Not checked${since}` };
  if (session.outage) return { tone: "bad", text: session.outage.cause };
  if (!cluster) return undefined;
  const { nodes, partitions } = cluster;
  const dead = nodes.filter(node => !node.alive);
  const behind = partitions.filter(partition => partition.replicas.length < partition.voters.length + partition.learners.length).length;
  const down = dead.length === 1 ? `${dead[0].name} is down` : `${dead.length} of ${nodes.length} nodes are down`;
  if (dead.length) return { tone: "warn", text: down };
  if (behind) return { tone: "warn", text: `${counted(behind, "partition")} catching up` };
  if (session.isLocal) return { tone: "warn", text: "Queries use local data" };
  if (rejectionsText()) return { tone: "warn", text: "Writes are rejected" };
  if (!warnings) return { tone: "plain", text: "Warnings not checked" };
  if (warnings.length) return { tone: "warn", text: counted(warnings.length, "cluster warning") };
  return { tone: "good", text: "Cluster healthy" };
}

/** Joins the warnings about rejected writes. The text is empty if there are none. */
export function rejectionsText() {
  const warnings = health.warnings?.filter(({ code }) => code === "senders_rejected") ?? [];
  const texts = warnings.slice(0, REJECTIONS_SHOWN).map(({ node, detail }) => visibleName(node ? `${node}: ${detail}.` : `${detail}.`));
  if (warnings.length > texts.length) texts.push(`The Cluster view has ${counted(warnings.length - texts.length, "more warning")}.`);
  return texts.join(" ");
}

/** The flag exposes nothing while the node has keys and certificates, or listens only on loopback. */
export function insecurityText() {
  const { insecure, warnings = [] } = health.cluster?.security ?? {};
  if (!insecure) return "";
  return `This node runs with --insecure${warnings.length ? ", and is open to other hosts. The Cluster view says how to close it" : ""}.`;
}

/** @param {AttentionResponse | undefined} attention @returns {Outlook} */
export function outlookOf(attention) {
  return { now: serverNow(), doubt: attention && !attention.isPast ? doubtAbout(attention) : "" };
}

/** @param {AttentionResponse} attention */
function doubtAbout({ at }) {
  if (health.error || health.viewError) return `Problems have not been checked since ${recentTime(Date.parse(at))}.`;
  if (session.outage || session.isLocal) return "Problems cannot be checked, because the latest events are unavailable.";
  return rejectionsText() && "Some writes are rejected, so problems may be missing. See the Cluster view.";
}
