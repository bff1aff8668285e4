//! `hourmark verify`: checks that all replicas are whole and identical, and that every event is accounted for. Digests and counters
//! are compared between replicas at the same offset. With a target, it checks a backup instead.

mod files;

use crate::backups::{self, Storage, Summary};
use crate::cluster_view;
use crate::cluster_view::{ClusterView, NodeNames, NodeView, PartitionView};
use futures::future::join_all;
use hourmark_admin_api::{Digest, DigestResponse};
use hourmark_client::{Client, Error, ErrorCause};
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::format::RESTORING_MESSAGE;
use serde::Serialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

/// How often to poll while replicas are at different offsets.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Check the replicas of a cluster, or a backup
///
/// Every node reads the stored data of its replicas, and compares it with its checksums. The command waits for that, however
/// long it takes. A node repairs damaged files by itself if a whole copy exists. The hours of apps are read through
/// a cache, so damage inside rollups/db may show only after a restart.
///
/// The command then requests a digest of each replica. Replicas at the same `consumed_offset` must have the same digest.
/// Every event in the log must be counted, a duplicate, quarantined or pending. Pending events come after
/// `consumed_offset` and are counted at the next checkpoint. JSON output also shows how many counted events were erased
/// or have expired. A sampled event counts once here, whatever its weight.
///
/// While events are arriving, replicas can be at different offsets. The command retries until the offsets match.
///
/// The exit code is 1 if a check fails, if a replica is not open, if the offsets do not match before the timeout, or if a node
/// does not respond. In the last case, the other nodes are still compared.
///
/// With TARGET, the command needs no cluster. It reads every file of a backup, and checks the checksums and the totals.
/// The exit code is 1 if the backup is damaged, and 3 if there is no backup.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Compare all replicas
  hourmark verify

  # Allow more time on a busy cluster, and print the result as JSON
  hourmark verify -o json --timeout 60s

  # Check the newest backup in a directory
  hourmark verify /mnt/backups/hourmark")]
#[command(mut_arg("instance_credentials", |flag| flag.requires("target")))]
pub struct Arguments {
    /// Directory or bucket with the backup to check, as for `hourmark backup`
    #[arg(value_hint = clap::ValueHint::DirPath)]
    target: Option<PathBuf>,
    /// Name of the backup to check [default: the newest]
    #[arg(long, value_name = "NAME", requires = "target")]
    backup: Option<String>,
    #[command(flatten)]
    storage: Storage,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    /// Maximum time to wait for all replicas to respond and reach the same offset, or to retry a request to TARGET
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    timeout: Timeout,
}

/// The digests and counters of all replicas, and the result of comparing them.
#[derive(Debug, Serialize)]
struct Comparison {
    verdict: Finding,
    replicas: Vec<Replica>,
    /// Names of nodes that did not respond.
    not_compared: Vec<String>,
    /// Replicas that are damaged, are not open, or could not be read.
    problems: Vec<files::Problem>,
}

#[derive(Debug, Serialize)]
struct Replica {
    node: u64,
    #[serde(flatten)]
    digest: Digest,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Finding {
    /// All replicas are at the same offset with the same digest, and every event is accounted for.
    Identical,
    /// On some replica, counted, duplicate, quarantined and pending events do not add up to the events of the log.
    Unbalanced,
    /// Two replicas at the same offset have different digests.
    Different,
    /// Some replica is not known to be whole.
    Damaged,
    /// Not known yet, because replicas are at different offsets.
    Moving,
}

/// Polls every node until all replicas of each partition are at the same offset, and prints the results. With a
/// target, checks a backup instead.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    if let Some(target) = &arguments.target {
        return verify_backup(arguments, target).await;
    }
    let client = arguments.connection.client_with(arguments.timeout)?;
    let view = cluster_view::fetch(&client, arguments.timeout.duration).await?;
    let findings = files::check(&client, &view, arguments.timeout.duration / 2).await?;
    let give_up = Instant::now() + arguments.timeout.duration;
    loop {
        let view = cluster_view::fetch(&client, time_left(give_up)).await?;
        let (replicas, mut not_compared) = fetch_digests(&client, &view, give_up).await?;
        // A node that has found damaged rows stops, and may be back by now.
        let is_unchecked = |node: &&NodeView| findings.silent.contains(&node.id) && !not_compared.contains(&node.name);
        let unchecked: Vec<String> = holders(&view).filter(is_unchecked).map(|node| node.name.clone()).collect();
        not_compared.extend(unchecked);
        let mut comparison = Comparison { not_compared, ..compare(replicas) };
        if !findings.problems.is_empty() {
            comparison.verdict = Finding::Damaged;
        }
        if comparison.verdict == Finding::Moving && Instant::now() + POLL_INTERVAL < give_up {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        if is_restoring(&client).await {
            return Err(Failure::new(Exit::Failed, RESTORING_MESSAGE));
        }
        comparison.problems = findings.problems;
        return show(&comparison, &NodeNames::of(&view), arguments.output.format());
    }
}

/// The replicas of a partly restored cluster are identical, and only a query shows that data is missing.
async fn is_restoring(client: &Client) -> bool {
    let Err(error) = client.ask::<IgnoredAny>("/v1/apps?limit=1", POLL_INTERVAL).await else { return false };
    error.response().is_some_and(|response| response.cause == Some(ErrorCause::Restoring))
}

async fn verify_backup(arguments: &Arguments, target: &Path) -> Outcome {
    let context = backups::context(arguments.storage.open(target)?, arguments.timeout.duration);
    let verified = hourmark_backup::verify(&context, arguments.backup.as_deref()).await;
    drop(context);
    let manifest = verified.map_err(backups::failure)?.intact;
    Summary::of(&manifest).print(arguments.output.format())?;
    tell(format_args!("backup {} is complete and undamaged", manifest.name));
    Ok(())
}

/// Returns how many counted events of a cluster were erased or have expired.
pub(super) async fn erased_events(client: &Client, timeout: Duration) -> Result<u64, Failure> {
    let view = cluster_view::fetch(client, timeout).await?;
    let (replicas, _) = fetch_digests(client, &view, Instant::now() + timeout).await?;
    let of_partition = |partition: &PartitionView| {
        let digests = replicas.iter().map(|replica| &replica.digest).filter(|digest| digest.partition == partition.id);
        let silent = || Failure::new(Exit::Unavailable, format!("no replica of partition {} responded", partition.id));
        digests.map(|digest| digest.erased).max().ok_or_else(silent)
    };
    view.partitions.iter().map(of_partition).sum()
}

fn time_left(give_up: Instant) -> Duration {
    give_up.saturating_duration_since(Instant::now()).max(POLL_INTERVAL)
}

/// Digests of all nodes' replicas, and the names of nodes that did not respond. Leaves out what a node still has of
/// partitions that moved away.
async fn fetch_digests(
    client: &Client,
    view: &ClusterView,
    give_up: Instant,
) -> Result<(Vec<Replica>, Vec<String>), Failure> {
    let requests = holders(view).map(|node| async move { (node, fetch_digest(client, view, node, give_up).await) });
    let (mut replicas, mut silent) = (Vec::new(), Vec::new());
    for (node, result) in join_all(requests).await {
        let response = match result {
            Ok(response) => response,
            Err(error @ (Error::Unavailable { .. } | Error::Unreachable { .. })) => {
                // Waiting does not help with these, so the user has to know why.
                if matches!(error, Error::Unreachable { .. }) {
                    tell(format_args!("{}: {error}", node.name));
                }
                silent.push(node.name.clone());
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        if response.node_id != node.id {
            return Err(mistaken(&NodeNames::of(view), node, response.node_id));
        }
        let is_held = |digest: &Digest| {
            view.partitions.iter().any(|known| known.id == digest.partition && may_hold(known, node.id))
        };
        replicas
            .extend(response.partitions.into_iter().filter(is_held).map(|digest| Replica { node: node.id, digest }));
    }
    Ok((replicas, silent))
}

/// Fetches one node's digests. Uses at most half of the remaining time, so that a silent node does not prevent another round.
async fn fetch_digest(
    client: &Client,
    view: &ClusterView,
    node: &NodeView,
    give_up: Instant,
) -> Result<DigestResponse, Error> {
    let client = client.of_node(&node.http_addr, &view.security)?;
    let timeout = if node.alive { (time_left(give_up) / 2).max(POLL_INTERVAL) } else { POLL_INTERVAL };
    client.ask("/v1/digest", timeout).await
}

/// Returns the failure for a response from the wrong node. A loopback address or 0.0.0.0 leads to the client's own machine.
fn mistaken(names: &NodeNames, node: &NodeView, responder: u64) -> Failure {
    let message = format!(
        "nothing was compared: {} is the address of {}, but {} responded there; start each node with an --http-addr or \
         --advertise-http-addr that is reachable from this machine",
        node.http_addr,
        names.name_and_number(node.id),
        names.name_and_number(responder)
    );
    Failure::new(Exit::Failed, message)
}

fn holders(view: &ClusterView) -> impl Iterator<Item = &NodeView> {
    view.nodes.iter().filter(|node| view.partitions.iter().any(|known| may_hold(known, node.id)))
}

/// Whether a node has a replica of a partition. Without a leader the members are unknown, so it may.
fn may_hold(partition: &PartitionView, node: u64) -> bool {
    let PartitionView { leader, replicas, voters, learners, .. } = partition;
    leader.is_none() || [replicas, voters, learners].into_iter().any(|members| members.contains(&node))
}

fn compare(mut replicas: Vec<Replica>) -> Comparison {
    let mut at: BTreeMap<u16, BTreeMap<Option<u64>, BTreeSet<&str>>> = BTreeMap::new();
    for Replica { digest, .. } in &replicas {
        at.entry(digest.partition).or_default().entry(digest.consumed_offset).or_default().insert(&digest.digest);
    }
    let finding = if !replicas.iter().all(|replica| is_balanced(&replica.digest)) {
        Finding::Unbalanced
    } else if at.values().flat_map(BTreeMap::values).any(|digests| digests.len() > 1) {
        Finding::Different
    } else if at.values().any(|offsets| offsets.len() > 1) {
        Finding::Moving
    } else {
        Finding::Identical
    };
    replicas.sort_by_key(|replica| (replica.digest.partition, replica.node));
    Comparison { verdict: finding, replicas, not_compared: Vec::new(), problems: Vec::new() }
}

/// Whether every event of the log is accounted for.
fn is_balanced(digest: &Digest) -> bool {
    let parts = [digest.counted, digest.duplicate, digest.quarantined, digest.pending];
    parts.into_iter().try_fold(0u64, u64::checked_add) == Some(digest.events) && digest.erased <= digest.counted
}

fn show(comparison: &Comparison, names: &NodeNames, format: Format) -> Outcome {
    let mut table = Table::new([
        "partition",
        "node",
        "consumed_offset",
        "events",
        "counted",
        "duplicate",
        "quarantined",
        "pending",
        "digest",
    ]);
    table.rows.extend(comparison.replicas.iter().map(|Replica { node, digest }| {
        vec![
            digest.partition.to_string(),
            if format == Format::Table { names.name(*node) } else { node.to_string() },
            digest.consumed_offset.map_or_else(|| "none".to_owned(), |offset| offset.to_string()),
            digest.events.to_string(),
            digest.counted.to_string(),
            digest.duplicate.to_string(),
            digest.quarantined.to_string(),
            digest.pending.to_string(),
            digest.digest.clone(),
        ]
    }));
    output::print(&match format {
        Format::Table => table.fitted(2),
        Format::Csv => table.to_csv(),
        Format::Json => json(comparison),
    })?;
    let partitions = comparison.replicas.chunk_by(|one, next| one.digest.partition == next.digest.partition);
    if let erased @ 1.. = partitions.map(|replicas| replicas[0].digest.erased).sum::<u64>() {
        tell(format_args!("{erased} of the counted events were erased or have expired"));
    }
    let silent = comparison.not_compared.iter().map(|name| format!("{name} did not respond, so it was not compared"));
    let problems = comparison.problems.iter().map(|found| format!("{}: {}", names.name(found.node), found.problem));
    let details: Vec<_> = silent.chain(problems).collect();
    let message = match comparison.verdict {
        Finding::Identical if details.is_empty() => {
            tell("all replicas are identical, and every event is accounted for");
            return Ok(());
        }
        Finding::Identical if comparison.replicas.is_empty() => "nothing was compared",
        Finding::Identical => "the other replicas are identical, and every event is accounted for",
        Finding::Unbalanced => {
            "on at least one replica, the counted, duplicate, quarantined and pending events do not add up to the \
             events in the log"
        }
        Finding::Different => "the replicas differ: they have different digests at the same offset",
        Finding::Damaged => {
            "not all replicas are whole; nodes repair them if a whole copy exists, so retry in a few minutes, and otherwise \
             see \"A file is damaged\" in the runbook"
        }
        Finding::Moving => {
            "the replicas did not reach the same offset in time; retry with a longer --timeout, or when fewer events \
             are arriving"
        }
    };
    let lines: Vec<_> = details.iter().map(String::as_str).chain([message]).collect();
    Err(Failure::new(Exit::Failed, lines.join("\n")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica((node, partition, offset, digest): (u64, u16, u64, &str)) -> Replica {
        let digest = Digest {
            erased: 0,
            partition,
            consumed_offset: Some(offset),
            digest: digest.to_owned(),
            events: 12,
            counted: 6,
            duplicate: 2,
            quarantined: 1,
            pending: 3,
        };
        Replica { node, digest }
    }

    fn finding(replicas: &[(u64, u16, u64, &str)]) -> Finding {
        compare(replicas.iter().copied().map(replica).collect()).verdict
    }

    #[test]
    fn digests_are_compared_at_equal_offsets_only() {
        assert_eq!(finding(&[]), Finding::Identical);
        assert_eq!(finding(&[(1, 0, 5, "a"), (2, 0, 5, "a"), (1, 1, 9, "b"), (2, 1, 9, "b")]), Finding::Identical);
        assert_eq!(finding(&[(1, 0, 5, "a"), (2, 0, 6, "b")]), Finding::Moving);
        assert_eq!(finding(&[(1, 0, 5, "a"), (2, 0, 5, "b")]), Finding::Different);
        assert_eq!(finding(&[(1, 0, 5, "a"), (2, 0, 6, "c"), (3, 0, 5, "b")]), Finding::Different);
    }

    #[test]
    fn an_event_that_is_nowhere_or_twice_is_seen() {
        for (counted, expected) in [(5, Finding::Unbalanced), (6, Finding::Identical), (7, Finding::Unbalanced)] {
            let mut replica = replica((1, 0, 5, "a"));
            replica.digest.counted = counted;
            assert_eq!(compare(vec![replica]).verdict, expected);
        }
        let mut replica = replica((1, 0, 5, "a"));
        replica.digest.pending = 0;
        assert_eq!(compare(vec![replica]).verdict, Finding::Unbalanced, "what is not counted yet is not forgotten");
    }
}
