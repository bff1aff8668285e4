// The view of the cluster: warnings, nodes, partitions, sources, notifications, lag, disk and quarantine.

import { get, getOptional, session, unless } from "../api.js";
import { h } from "../components/dom.js";
import { MINUTE, bytes, compact, counted, moment, sentence, visibleName, whole } from "../components/format.js";
import { amount, card, head, message, nameText, pageHeading, statusText, table, tile, withCode } from "../components/widgets.js";
import { csvButton } from "../download.js";
import { areWritesRejected, setNotice } from "../notices.js";
import { subjectLink } from "../state.js";

/** The request goes to every node. */
const WARNINGS_KEEP_MS = 15_000;
/** The banner must leave room for the view. */
const REJECTIONS_SHOWN = 2;

/** The header and the view show the same list. @type {ClusterWarning[]} */
let clusterWarnings = [];
/** On the clock of `performance.now`. It is infinite while a request is in flight. */
let warningsDueAt = 0;

/** Loads the warnings if they are due, and returns whether it did. After any error, there are no warnings to show. */
export async function refreshWarnings() {
  if (performance.now() < warningsDueAt) return false;
  warningsDueAt = Infinity;
  const response = await get("v1/cluster/warnings", { all: "true" }).catch(() => undefined);
  clusterWarnings = response?.warnings ?? [];
  warningsDueAt = performance.now() + WARNINGS_KEEP_MS;
  showRejections(clusterWarnings.filter(({ code }) => code === "senders_rejected"));
  return true;
}

/** Lost events make every view misleading, so these warnings get a banner. @param {ClusterWarning[]} warnings */
function showRejections(warnings) {
  const texts = warnings.slice(0, REJECTIONS_SHOWN).map(({ node, detail }) => visibleName(`${node}: ${detail}.`));
  if (warnings.length > texts.length) texts.push(`The Cluster view has ${counted(warnings.length - texts.length, "more warning")}.`);
  setNotice("rejections", texts.join(" "), "warn");
}

/** Returns nothing if the API key is limited to some apps. @param {AbortSignal} signal */
export async function fetchCluster(signal) {
  /** @type {ClusterResponse | undefined} */
  const cluster = await unless(403, get("v1/cluster", {}, signal));
  cluster?.nodes.sort((one, other) => one.name.localeCompare(other.name, "en", { numeric: true }));
  return cluster;
}

/** What is known about the cluster while this node does not respond. @type {{tone: Tone, text: string}} */
export const NO_CONNECTION = { tone: "bad", text: "No connection" };

/** @param {ClusterResponse} cluster @returns {{tone: Tone, text: string}} */
export function healthOf({ nodes, partitions }) {
  if (session.isUnreachable) return NO_CONNECTION;
  const dead = nodes.filter(node => !node.alive);
  const leaderless = partitions.filter(partition => partition.leader === null).length;
  const behind = partitions.filter(partition => partition.replicas.length < partition.voters.length + partition.learners.length).length;
  const down = dead.length === 1 ? `${dead[0].name} is down` : `${dead.length} of ${nodes.length} nodes are down`;
  if (leaderless) return { tone: "bad", text: dead.length ? down : `${counted(leaderless, "partition")} without a leader` };
  if (dead.length) return { tone: "warn", text: down };
  if (behind) return { tone: "warn", text: `${counted(behind, "partition")} catching up` };
  if (areWritesRejected()) return { tone: "warn", text: "Writes are rejected" };
  if (clusterWarnings.length) return { tone: "warn", text: counted(clusterWarnings.length, "cluster warning") };
  return { tone: "good", text: "Cluster healthy" };
}

/** @param {ClusterWarning} warning */
function warningRemark({ node, detail }) {
  // The text may begin with a name, so its first letter stays as it is.
  return h("p.remark.warn", {}, h("b", {}, node ? nameText(node) : "Cluster"), ": ", withCode(detail));
}

/** @param {number} count @param {number} all */
function outOf(count, all) {
  return amount([whole(count), `of ${whole(all)}`]);
}

/** @param {ClusterResponse} cluster */
function clusterTiles({ nodes, node_id, partitions, disk_used_bytes: disk, settings }) {
  const lags = partitions.flatMap(partition => partition.lag_events ?? []);
  return h(
    "dl.tiles.four",
    {},
    tile(
      "Nodes up",
      outOf(nodes.filter(node => node.alive).length, nodes.length),
      `${counted(Math.min(settings.replication_factor, nodes.length), "replica")} per partition`,
    ),
    tile(
      "Partitions with a leader",
      outOf(partitions.filter(partition => partition.leader !== null).length, partitions.length),
      "required to accept events",
    ),
    tile("Aggregation backlog", lags.length ? amount([compact(lags.reduce((sum, lag) => sum + lag)), "events"]) : "–", "not yet flushed to rollups"),
    tile("Disk usage", disk === null ? "–" : amount(bytes(disk)), `on ${nodes.find(node => node.id === node_id)?.name ?? "this node"}`),
  );
}

/** @param {ClusterResponse} cluster */
function nodesCard({ nodes, node_id, partitions }) {
  const heads = [
    head("Node", "name"),
    head("State", "text"),
    head("Address", "text.wide"),
    head("Version", "text.wide"),
    head("Leaders"),
    head("Replicas", "number.wide"),
  ];
  return card(
    "Nodes",
    null,
    table(
      "Nodes",
      heads,
      nodes.map(node => {
        const isActive = node.standing === "active";
        const state = `${node.alive ? "up" : "down"}${isActive ? "" : `, ${node.standing}`}`;
        return h(
          "tr",
          {},
          h("th.name", { scope: "row" }, h("bdi", {}, node.name), node.id === node_id && h("span.tag", {}, "this node")),
          h("td", {}, statusText(node.alive ? (isActive ? "good" : "warn") : "bad", state)),
          h("td.wide", {}, node.http_addr),
          h("td.wide", {}, node.version ?? "–"),
          h("td.number", {}, whole(partitions.filter(partition => partition.leader === node.id).length)),
          h("td.number.wide", {}, whole(partitions.filter(partition => partition.replicas.includes(node.id)).length)),
        );
      }),
    ),
  );
}

/**
 * @param {Pick<PartitionResponse, "leader" | "replicas" | "voters" | "learners">} group
 * @param {NodeResponse} node
 * @param {ReplicaPosition[]} positions those of the group
 */
function replica({ leader, replicas, voters, learners }, { id, name, alive }, positions) {
  const position = positions.find(one => one.node === id);
  if (!position && ![...replicas, ...voters, ...learners].includes(id)) return null;
  const offset = alive && typeof position?.applied_offset === "number" && ` at ${whole(position.applied_offset)}`;
  const chip = (/** @type {string} */ tone, /** @type {string} */ role) =>
    h(`span.chip.${tone}`, {}, h("bdi", {}, name), role && ` ${role}`, offset);
  if (!alive) return chip("bad", "down");
  if (id === leader) return chip("leader", "leader");
  return replicas.includes(id) || leader === null ? chip("plain", "") : chip("warn", "behind");
}

/** @param {Parameters<typeof replica>[0]} group @param {NodeResponse[]} nodes @param {ReplicaPosition[]} positions */
function replicasCell(group, nodes, positions) {
  const chips = nodes.map(node => replica(group, node, positions));
  return h("td", {}, h("div.chips", {}, group.leader === null && h("span.chip.bad", {}, "no leader"), chips));
}

/** @param {NodeResponse[]} nodes @param {ReplicaPositions} all */
function metadataRow(nodes, { metadata_leader: leader, replicas }) {
  const positions = replicas.filter(one => one.partition === null);
  const group = { leader, replicas: nodes.map(node => node.id), voters: [], learners: [] };
  return h(
    "tr",
    {},
    h("th", { scope: "row" }, "metadata"),
    replicasCell(group, nodes, positions),
    h("td.number", {}, whole(Math.max(0, ...positions.map(one => one.term)))),
    [0, 1].map(() => h("td.number.wide", {}, "–")),
  );
}

/** @param {ClusterResponse} cluster @param {ReplicaPositions | undefined} all absent on an older node */
function partitionsCard({ nodes, partitions }, all) {
  const heads = [head("Partition", "text"), head("Replicas", "text"), head("Term")];
  heads.push(head("Aggregation backlog", "number.wide"), head("Log size", "number.wide"));
  const rows = partitions.map(partition =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, String(partition.id)),
      replicasCell(partition, nodes, all?.replicas.filter(one => one.partition === partition.id) ?? []),
      h("td.number", {}, whole(partition.term)),
      h("td.number.wide", {}, partition.lag_events === null ? "–" : whole(partition.lag_events)),
      h("td.number.wide", {}, amount(bytes(partition.log_bytes))),
    ),
  );
  const legend = "Each replica shows the offset of the last log entry that it has applied. The term grows with each election.";
  return card("Partitions", null, table("Partitions", heads, all ? [...rows, metadataRow(nodes, all)] : rows), h("footer", {}, legend));
}

/** @type {Record<SourceStatus["state"], Tone>} */
const SOURCE_TONES = { starting: "plain", running: "good", retrying: "warn", paused: "plain", stopped: "bad" };

/** @param {SourceStatus} source */
function sourceWarnings({ name, error, accepted, rejected, last_rejection: code }) {
  const warnings = error ? [`${name}: ${error}`] : [];
  if (rejected) {
    const share = `${whole(rejected)} of ${whole(rejected + (accepted ?? 0))} records`;
    warnings.push(`${name} has rejected ${share}, most recently with ${code}. Run “hourmark bad-records” to see examples.`);
  }
  return warnings;
}

/** @param {SourceStatus[]} sources @param {ClusterResponse} cluster */
function sourcesCard(sources, { nodes }) {
  if (!sources.length) return null;
  const heads = [head("Source", "name"), head("Topic", "text.wide"), head("State", "text"), head("Node", "text.wide"), head("Lag")];
  heads.push(head("Accepted", "number.wide"), head("Rejected", "number.wide"));
  const rows = sources.map(source =>
    h(
      "tr",
      {},
      h("th.name", { scope: "row" }, source.name),
      h("td.wide", {}, source.topic),
      h("td", {}, statusText(SOURCE_TONES[source.state], source.state)),
      h("td.wide", {}, h("bdi", {}, nodes.find(node => node.id === source.node)?.name ?? "–")),
      h("td.number", {}, source.lag_records === null ? "–" : whole(source.lag_records)),
      [source.accepted, source.rejected].map(count => h("td.number.wide", {}, count === null ? "–" : whole(count))),
    ),
  );
  const errors = sources.flatMap(sourceWarnings).map(text => h("p.remark.warn", {}, text));
  return card("Kafka sources", null, table("Kafka sources", heads, rows), errors);
}

/** @param {UncoveredApps} uncovered */
function uncoveredRemark({ apps, count, receivers }) {
  if (!receivers) return h("p.remark.warn", {}, "There are no receivers for incidents.");
  if (!count) return h("p.remark", {}, "Every app with recent traffic has a receiver.");
  return h(
    "p.remark.warn.uncovered",
    {},
    `No receiver covers ${counted(count, "app")} with recent traffic: `,
    apps.map((app, index) => [index > 0 && ", ", h("a", { href: subjectLink(app) }, nameText(app))]),
    count > apps.length && ` and ${whole(count - apps.length)} more`,
    ".",
  );
}

/** @param {NotificationHealth} health @param {UncoveredApps | undefined} uncovered */
function notificationsCard({ receivers, failing, muted, detection = [], open_incidents: open }, uncovered) {
  const heads = [head("Receiver", "name"), head("Failing since", "text"), head("Pending"), head("Error", "text")];
  const rows = failing.map(({ name, since, pending, error }) =>
    h(
      "tr",
      {},
      h("th.name", { scope: "row" }, nameText(name)),
      h("td", {}, moment(Date.parse(since))),
      h("td.number", {}, whole(pending)),
      h("td.wraps", {}, error),
    ),
  );
  const advice = !receivers && [" To be notified of incidents, run ", h("code", {}, "hourmark notify add"), "."];
  return card(
    "Notifications",
    failing.length > 0 && statusText("bad", `${counted(failing.length, "receiver")} failing`),
    h("p.remark", {}, `${counted(receivers, "receiver")}, ${counted(open, "open incident")}.`, advice),
    muted && h("p.remark.warn", {}, "All notifications are muted. To resume, run ", h("code", {}, "hourmark notify unmute --all"), "."),
    detection.map(({ detail }) => h("p.remark.warn", {}, sentence(visibleName(detail)))),
    receivers > 0 && uncovered && uncoveredRemark(uncovered),
    failing.length > 0 && table("Failing receivers", heads, rows),
  );
}

/** @param {QuarantineResponse | undefined} quarantine absent if the API key may not read it */
function quarantineCard(quarantine) {
  if (!quarantine) return card("Quarantine", null, h("p.remark", {}, "Viewing quarantined entries requires an admin key for all apps."));
  if (!quarantine.entries.length)
    return card("Quarantine", statusText("plain", "empty"), h("p.remark", {}, "This node has no quarantined log entries."));
  const heads = [head("Partition", "text"), head("Offset"), head("Events"), head("Reason", "text")];
  const rows = quarantine.entries.map(entry =>
    h(
      "tr",
      {},
      h("td", {}, String(entry.partition)),
      h("td.number", {}, String(entry.offset)),
      h("td.number", {}, whole(entry.events)),
      h("td.wraps", {}, entry.reason),
    ),
  );
  const events = quarantine.entries.reduce((sum, entry) => sum + entry.events, 0);
  return card("Quarantine", statusText("bad", `${counted(events, "event")} not counted`), table("Quarantine", heads, rows));
}

/** @param {boolean} isOn @param {string} feature */
function featureStatus(isOn, feature) {
  return statusText(isOn ? "good" : "plain", `${feature} ${isOn ? "enabled" : "disabled"}`);
}

/** @param {ClusterResponse} cluster */
function securityCard({ security }) {
  return card(
    "Security",
    null,
    h(
      "p.remark.states",
      {},
      featureStatus(security.needs_key, "Authentication"),
      featureStatus(security.https, "HTTPS"),
      featureStatus(security.nodes_encrypted, "TLS between nodes"),
    ),
    security.warnings.map(warning => h("p.remark.warn", {}, warning)),
  );
}

/** The table has only numbers, so nothing needs quoting. @param {ClusterResponse} cluster */
async function partitionsCsv({ partitions }) {
  const rows = partitions.map(({ id, leader, replicas, lag_events, log_bytes }) => [id, leader, replicas.join(" "), lag_events, log_bytes]);
  return new Blob(["partition,leader,replicas,lag_events,log_bytes\n", ...rows.map(row => `${row.join(",")}\n`)], { type: "text/csv" });
}

/** @type {View<ClusterData>} */
export const clusterView = {
  sources: () => ({
    status: { key: "cluster", load: async signal => ({ cluster: await fetchCluster(signal) }) },
    positions: { key: "positions", isOptional: true, load: signal => getOptional("v1/cluster/replicas", {}, signal) },
    quarantined: { key: "quarantine", load: async signal => ({ quarantine: await unless(403, get("v1/quarantine", {}, signal)) }) },
    kafka: { key: "kafka", load: async signal => ({ statuses: await unless(403, get("v1/cluster/sources", {}, signal)) }) },
    notifications: { key: "notifications", isOptional: true, load: signal => getOptional("v1/notifications", {}, signal) },
    // This query reads the last hour of all apps.
    uncovered: {
      key: "uncovered",
      isOptional: true,
      keepMs: MINUTE,
      load: signal => getOptional("v1/notifications/uncovered", {}, signal),
    },
  }),

  heading(_state, { status }) {
    const cluster = status?.cluster;
    const health = cluster && healthOf(cluster);
    const download = csvButton("Download CSV", "partitions", cluster && (() => partitionsCsv(cluster)));
    return pageHeading("Cluster", health && statusText(health.tone, health.text), download);
  },

  content(_state, { status, positions, quarantined, kafka, notifications, uncovered }) {
    if (!status) return null;
    const { cluster } = status;
    if (!cluster) {
      return [
        message("lock", "This API key cannot view the cluster", h("p", {}, "Sign in with a key that has read permission for all apps.")),
        h("div.stack", {}, uncovered && card("Notifications", null, uncoveredRemark(uncovered))),
      ];
    }
    return [
      clusterTiles(cluster),
      h("div.stack", {}, clusterWarnings.length > 0 && card("Warnings", null, clusterWarnings.map(warningRemark))),
      nodesCard(cluster),
      partitionsCard(cluster, positions),
      h("div.stack", {}, notifications && notificationsCard(notifications, uncovered)),
      sourcesCard(kafka?.statuses?.sources ?? [], cluster),
      h("div.halves", {}, quarantined && quarantineCard(quarantined.quarantine), securityCard(cluster)),
    ];
  },
};
