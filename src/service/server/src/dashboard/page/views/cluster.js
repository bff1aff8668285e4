// The view of the cluster: warnings, nodes, partitions, sources, notifications, lag, disk and quarantine.

import { get, optionalSource, unless } from "../api.js";
import { appLinks } from "../calls.js";
import { h } from "../components/dom.js";
import { MINUTE, bytes, compact, counted, moment, sentence, visibleName, whole } from "../components/format.js";
import { amount, card, head, message, nameText, pageHeading, statusText, table, tile, withCode } from "../components/widgets.js";
import { csvButton } from "../download.js";
import { clusterVerdict, health } from "../health.js";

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

/**
 * Only a leader reports all replicas of its partition. Without one, the others are known only if every node has a replica.
 * @param {ClusterResponse} cluster @param {ReplicaPositions | undefined} all @returns {ReplicaGroup[]} one for each partition
 */
function replicaGroups({ nodes, partitions, settings }, all) {
  const isEverywhere = nodes.length <= settings.replication_factor && nodes.every(node => node.standing === "active");
  return partitions.map(({ id, leader, replicas, voters, learners }) => {
    const positions = all?.replicas.filter(one => one.partition === id) ?? [];
    const implied = leader === null && isEverywhere ? nodes.map(node => node.id) : [];
    const holders = [...replicas, ...voters, ...learners, ...positions.map(one => one.node), ...implied];
    return { leader, replicas, holders, positions, isComplete: leader !== null || isEverywhere };
  });
}

/** @param {ReplicaGroup[]} groups @param {NodeResponse} node */
function replicaCount(groups, { id }) {
  const count = groups.filter(({ holders }) => holders.includes(id)).length;
  if (groups.every(({ holders, isComplete }) => isComplete || holders.includes(id))) return whole(count);
  return count ? `≥ ${whole(count)}` : "–";
}

/** @param {ClusterResponse} cluster @param {ReplicaGroup[]} groups */
function nodesCard({ nodes, node_id, partitions }, groups) {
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
          h("td.number.wide", {}, replicaCount(groups, node)),
        );
      }),
    ),
  );
}

/** @param {ReplicaGroup} group @param {NodeResponse} node */
function replica({ leader, replicas, positions }, { id, name, alive }) {
  const position = positions.find(one => one.node === id);
  const offset = alive && typeof position?.applied_offset === "number" && ` at ${whole(position.applied_offset)}`;
  const chip = (/** @type {string} */ tone, /** @type {string} */ role) =>
    h(`span.chip.${tone}`, {}, h("bdi", {}, name), role && ` ${role}`, offset);
  if (!alive) return chip("bad", "down");
  if (id === leader) return chip("leader", "leader");
  return replicas.includes(id) || leader === null ? chip("plain", "") : chip("warn", "behind");
}

/** @param {ReplicaGroup} group @param {NodeResponse[]} nodes */
function replicasCell(group, nodes) {
  const chips = nodes.filter(node => group.holders.includes(node.id)).map(node => replica(group, node));
  const unknown = !group.isComplete && h("span.chip.plain", {}, "others unknown");
  return h("td", {}, h("div.chips", {}, group.leader === null && h("span.chip.bad", {}, "no leader"), chips, unknown));
}

/** @param {NodeResponse[]} nodes @param {ReplicaPositions} all */
function metadataRow(nodes, { metadata_leader: leader, replicas }) {
  const positions = replicas.filter(one => one.partition === null);
  const holders = nodes.map(node => node.id);
  return h(
    "tr",
    {},
    h("th", { scope: "row" }, "metadata"),
    replicasCell({ leader, replicas: holders, holders, positions, isComplete: true }, nodes),
    h("td.number", {}, whole(Math.max(0, ...positions.map(one => one.term)))),
    [0, 1].map(() => h("td.number.wide", {}, "–")),
  );
}

/** @param {ClusterResponse} cluster @param {ReplicaGroup[]} groups @param {ReplicaPositions | undefined} all */
function partitionsCard({ nodes, partitions }, groups, all) {
  const heads = [head("Partition", "text"), head("Replicas", "text"), head("Term")];
  heads.push(head("Aggregation backlog", "number.wide"), head("Log size", "number.wide"));
  const rows = partitions.map((partition, index) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, String(partition.id)),
      replicasCell(groups[index], nodes),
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
function sourceWarnings({ name, error, accepted, rejected, last_rejection: code, prometheus }) {
  const warnings = error ? [`${name}: ${error}`] : [];
  if (prometheus) {
    const { history_percent: percent, skipped, left_out: leftOut, advice } = prometheus;
    if (percent !== null && percent < 100) warnings.push(`${name} has imported ${percent}% of its history.`);
    if (skipped.length) warnings.push(`${name} has skipped up to ${whole(rejected ?? 0)} requests. “hourmark source list” says why.`);
    if (leftOut.length) warnings.push(`${name} leaves out ${whole(leftOut.length)} of its apps, which are counted in another way.`);
    warnings.push(...advice.map(text => `${name}: ${text}.`));
  } else if (rejected) {
    const share = `${whole(rejected)} of ${whole(rejected + (accepted ?? 0))} records`;
    warnings.push(`${name} has rejected ${share}, most recently with ${code}. Run “hourmark bad-records” to see examples.`);
  }
  return warnings;
}

/** @param {SourceStatus} source */
function lagText({ lag_records: records, prometheus }) {
  if (prometheus) return prometheus.lag_seconds === null ? "–" : `${whole(prometheus.lag_seconds)} s`;
  return records === null ? "–" : whole(records);
}

/** @param {SourceStatus[]} sources @param {ClusterResponse} cluster */
function sourcesCard(sources, { nodes }) {
  if (!sources.length) return null;
  const hasTopics = sources.some(source => !source.prometheus);
  const heads = [head("Source", "name"), hasTopics && head("Topic", "text.wide"), head("State", "text"), head("Node", "text.wide")];
  heads.push(head("Lag"), head("Accepted", "number.wide"), head("Rejected", "number.wide"));
  const rows = sources.map(source =>
    h(
      "tr",
      {},
      h("th.name", { scope: "row" }, source.name),
      hasTopics && h("td.wide", {}, source.prometheus ? "(Prometheus)" : source.topic),
      h("td", {}, statusText(SOURCE_TONES[source.state], source.state)),
      h("td.wide", {}, h("bdi", {}, nodes.find(node => node.id === source.node)?.name ?? "–")),
      h("td.number", {}, lagText(source)),
      [source.accepted, source.rejected].map(count => h("td.number.wide", {}, count === null ? "–" : whole(count))),
    ),
  );
  const errors = sources.flatMap(sourceWarnings).map(text => h("p.remark.warn", {}, text));
  return card("Sources", null, table("Sources", heads, rows), errors);
}

/** @param {UncoveredApps} uncovered */
function uncoveredRemark({ apps, count, receivers }) {
  if (!receivers) return h("p.remark.warn", {}, "There are no receivers for incidents.");
  if (!count) return h("p.remark", {}, "Every app with recent traffic has a receiver.");
  return h(
    "p.remark.warn.uncovered",
    {},
    `No receiver covers ${counted(count, "app")} with recent traffic: `,
    appLinks(apps),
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
    security.insecure && statusText("warn", "insecure"),
    h(
      "p.remark.states",
      {},
      featureStatus(security.needs_key, "Authentication"),
      featureStatus(security.https, "HTTPS"),
      featureStatus(security.nodes_encrypted, "TLS between nodes"),
    ),
    security.warnings.map(warning => h("p.remark.warn", {}, withCode(warning))),
  );
}

/** @param {ClusterResponse} cluster */
async function partitionsCsv({ nodes, partitions }) {
  const names = (/** @type {(number | null)[]} */ ids) =>
    `"${nodes.flatMap(node => (ids.includes(node.id) ? node.name.replaceAll('"', '""') : [])).join(" ")}"`;
  const rows = partitions.map(one => [one.id, names([one.leader]), names(one.replicas), one.lag_events, one.log_bytes]);
  return new Blob(["partition,leader,replicas,lag_events,log_bytes\n", ...rows.map(row => `${row.join(",")}\n`)], { type: "text/csv" });
}

/** @type {View<ClusterData>} */
export const clusterView = {
  sources: () => ({
    positions: optionalSource("v1/cluster/replicas"),
    quarantined: { key: "quarantine", load: async signal => ({ quarantine: await unless(403, get("v1/quarantine", {}, signal)) }) },
    kafka: { key: "kafka", load: async signal => ({ statuses: await unless(403, get("v1/cluster/sources", {}, signal)) }) },
    notifications: optionalSource("v1/notifications"),
    // This query reads the last hour of all apps.
    uncovered: optionalSource("v1/notifications/uncovered", {}, { keepMs: MINUTE }),
  }),

  heading() {
    const { cluster } = health;
    const verdict = clusterVerdict();
    const download = csvButton("Download CSV", "partitions", cluster && (() => partitionsCsv(cluster)));
    return pageHeading("Cluster", verdict && statusText(verdict.tone, verdict.text), download);
  },

  content(_state, { positions, quarantined, kafka, notifications, uncovered }) {
    const { cluster, warnings = [], at } = health;
    if (!at) return null;
    if (!cluster) {
      return [
        message("lock", "This API key cannot view the cluster", h("p", {}, "Sign in with a key that has read permission for all apps.")),
        h("div.stack", {}, uncovered && card("Notifications", null, uncoveredRemark(uncovered))),
      ];
    }
    const groups = replicaGroups(cluster, positions);
    return [
      clusterTiles(cluster),
      h("div.stack", {}, warnings.length > 0 && card("Warnings", null, warnings.map(warningRemark))),
      nodesCard(cluster, groups),
      partitionsCard(cluster, groups, positions),
      h("div.stack", {}, notifications && notificationsCard(notifications, uncovered)),
      sourcesCard(kafka?.statuses?.sources ?? [], cluster),
      h("div.halves", {}, quarantined && quarantineCard(quarantined.quarantine), securityCard(cluster)),
    ];
  },
};
