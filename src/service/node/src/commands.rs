//! Appends commands to the logs of partitions, and waits for their outcome.

use super::erased_periods;
use super::outcomes::{self, OutcomeRequest};
use super::rehearsal::{self, Query, REHEARSAL_MAX, Verdict};
use async_trait::async_trait;
use cluster::environment::Environment;
use cluster::{AppendError, Cluster, NodeId, Offset, PartitionId, Target};
use futures::future::{join, join_all, try_join_all};
use hourmark_cluster_settings::{CurrentSettings, feature_level};
use hourmark_incidents::Incidents;
use hourmark_model::domain::{Coverage, DedupResults, ErasedDetails, ErasedSeries, ProducerId, SLOTS, Selection};
use hourmark_model::format::{
    Command, CommandEntry, ENTRY_BYTES_MAX, Envelope, Parsing, RESTORING_MESSAGE, RESTORING_RESPONSE, RequestId,
    RequestKey, Token, WriteId, WriteResult,
};
use hourmark_routes::admin::{CommandError, CommandSender, Outcome};
use hourmark_server::http;
use hourmark_store::Store;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, timeout};
use xxhash_rust::xxh3::xxh3_64;

/// How long an append may take: longer than an election.
pub const APPEND_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a leader may take to carry a command out.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(90);
/// How much longer the other replicas are waited for.
pub const REPLICAS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long erasing incidents may take, before and again after the command.
const INCIDENTS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long erasing the periods of histograms may take.
const PERIODS_TIMEOUT: Duration = Duration::from_secs(4);
// The client must get the outcome, or an error that says what is known about it, before the server's request timeout.
const _: () = assert!(
    APPEND_TIMEOUT.as_secs()
        + OUTCOME_TIMEOUT.as_secs()
        + REPLICAS_TIMEOUT.as_secs()
        + 2 * INCIDENTS_TIMEOUT.as_secs()
        + PERIODS_TIMEOUT.as_secs()
        < http::REQUEST_TIMEOUT.as_secs()
);
// A dry run erases no incidents, and counts the details in that time.
const _: () = assert!(REHEARSAL_MAX.as_secs() <= 2 * INCIDENTS_TIMEOUT.as_secs());

/// Sends this node's commands to the partitions.
pub struct Commands {
    cluster: Cluster,
    environment: Environment,
    store: Store,
    incidents: Incidents,
    settings: CurrentSettings,
    /// Identifies this process in its commands, which are numbered apart from its entries of events.
    ingest_node: u128,
    sequences: BTreeMap<PartitionId, AtomicU64>,
    rehearsals: AtomicU64,
}

impl Commands {
    /// Sends commands to the partitions of `cluster`.
    pub fn new(cluster: &Cluster, environment: &Environment, store: &Store, incidents: Incidents) -> Commands {
        let sequences = cluster.partitions().into_iter().map(|partition| (partition, AtomicU64::new(0))).collect();
        let ingest_node = environment.entropy.next_u128();
        Commands {
            cluster: cluster.clone(),
            environment: environment.clone(),
            store: store.clone(),
            incidents,
            settings: CurrentSettings::new(cluster, environment),
            ingest_node,
            rehearsals: AtomicU64::new(0),
            sequences,
        }
    }

    /// Runs a command on one partition, for some series or for whole apps. The feature level must allow the command.
    pub async fn give_to(
        &self,
        partition: PartitionId,
        command: Command,
        series: Option<&ErasedSeries>,
        identity: Option<RequestId>,
    ) -> Result<Outcome, CommandError> {
        let erases = matches!(command, Command::Erase(_));
        let is_expiry = matches!(command.selection(), Selection::Expired(_));
        let deadline = Instant::now() + APPEND_TIMEOUT + OUTCOME_TIMEOUT;
        // Counting whole apps reads no segment.
        if erases || series.is_some() {
            self.rehearse(partition, Query::Damage(command.clone(), series.cloned())).await?;
        }
        let Some((offset, is_repeat)) = self.append_unless_restored(partition, command, series, identity).await? else {
            return Ok(Outcome { is_repeat: true, ..Outcome::default() });
        };
        let request = OutcomeRequest { offset, is_durable: false };
        let erased = outcomes::fetch(&self.cluster, partition, Target::Leader, request, deadline).await;
        let erased = erased.ok_or_else(|| {
            CommandError::Unavailable(format!("partition {partition} has not finished the operation yet"))
        })?;
        let mut outcome = Outcome { erased, is_repeat, ..Outcome::default() };
        outcome.token.add(partition, offset);
        if erases && erased.hours > 0 {
            tracing::info!(%partition, %offset, erased.apps, erased.hours, erased.events, is_repeat, "erased rollups");
        }
        // Also if nothing was left to erase: a replica may still have what an earlier erasure took. Expiry comes every hour, and nobody
        // waits.
        if erases && (erased.hours > 0 || !is_expiry) {
            outcome.pending_nodes.extend(self.pending_nodes(partition, offset).await);
        }
        Ok(outcome)
    }

    /// Returns the details if the leader has counted any. Fails if it needs a damaged file; a retry succeeds once that is repaired.
    async fn rehearse(&self, partition: PartitionId, query: Query) -> Result<Option<ErasedDetails>, CommandError> {
        let id = (self.ingest_node, self.rehearsals.fetch_add(1, Ordering::Relaxed));
        match rehearsal::ask_leader(&self.cluster, partition, id, query).await {
            Verdict::Counted(details) => Ok(Some(details)),
            Verdict::Running | Verdict::Unknown => Ok(None),
            Verdict::Damaged(damage) => Err(CommandError::Unavailable(format!(
                "the operation needs a damaged file, and has to wait for its repair: {damage}; see \"A file is damaged\" in the \
                 runbook"
            ))),
        }
    }

    async fn give_to_all(
        &self,
        command: Command,
        series: Option<&ErasedSeries>,
        key: Option<ProducerId>,
    ) -> Result<Outcome, CommandError> {
        if command.selection().names_losses() {
            feature_level::check(&self.cluster)?;
        }
        if matches!(command, Command::Count(_)) && self.has_stalled_backlog() {
            return Err(CommandError::CannotCount);
        }
        // The scrub that the command starts must not find the names in incidents, or it would keep them.
        self.erase_incidents(&command, series).await?;
        let identity = key.map(|key| identity(key, &command, series));
        let parts = self.split(command.selection()).into_iter().map(|(partition, selection)| {
            let part = match command {
                Command::Count(_) => Command::Count(selection),
                Command::Erase(_) => Command::Erase(selection),
            };
            self.give_to(partition, part, series, identity.clone())
        });
        let (outcomes, behind) = join(join_all(parts), self.pending_for_settings(&command)).await;
        let mut all = Outcome::default();
        all.pending_nodes.extend(behind);
        for outcome in outcomes {
            let outcome = outcome?;
            all.erased += outcome.erased;
            all.is_repeat |= outcome.is_repeat;
            outcome.token.offsets().for_each(|(partition, offset)| all.token.add(partition, offset));
            all.pending_nodes.extend(outcome.pending_nodes);
        }
        // Until the events are gone, results need the periods to say that they are from buckets.
        if let (Command::Erase(selection), None) = (&command, series) {
            erased_periods::drop_ended(&self.cluster, &self.settings, selection, Instant::now() + PERIODS_TIMEOUT)
                .await?;
        }
        // The evaluator may have read the names again in the meantime.
        self.erase_incidents(&command, series).await?;
        Ok(all)
    }

    /// Returns whether this node's disk has no room for the checkpoints that a count would wait for.
    fn has_stalled_backlog(&self) -> bool {
        // A checkpoint of the largest size has to leave as much room again for deletions.
        let mut large = self.store.partitions().into_iter().filter(|state| state.has_large_backlog());
        large.any(|state| {
            self.cluster.replica(state.id()).is_some_and(|replica| replica.lacks_room_for(2 * ENTRY_BYTES_MAX))
        })
    }

    /// Removes the incidents that name what a command erases. Expiry leaves them, because they have their own retention.
    async fn erase_incidents(&self, command: &Command, series: Option<&ErasedSeries>) -> Result<(), CommandError> {
        let Command::Erase(selection @ (Selection::Named(_) | Selection::Prefix(..))) = command else { return Ok(()) };
        let erased = timeout(INCIDENTS_TIMEOUT, self.incidents.erase(selection, series)).await;
        let erased = erased.map_err(|_| CommandError::Unavailable("timed out erasing incidents".to_owned()))?;
        erased.map_err(|error| CommandError::Unavailable(error.to_string()))
    }

    /// Like [`Commands::append`], but `None` if the backup that this cluster was restored from has the command's whole effect.
    async fn append_unless_restored(
        &self,
        partition: PartitionId,
        mut command: Command,
        series: Option<&ErasedSeries>,
        mut identity: Option<RequestId>,
    ) -> Result<Option<(Offset, bool)>, CommandError> {
        let owners = self.cluster.slots();
        let mut slots: BTreeSet<u16> = (0..SLOTS).filter(|slot| owners[usize::from(*slot)] == partition).collect();
        // Each restore since the first attempt can add one round.
        loop {
            let coverage = match self.append(partition, command.clone(), series, identity.clone()).await? {
                Appended::InLog { offset, is_repeat } => return Ok(Some((offset, is_repeat))),
                Appended::InBackup(coverage) => coverage,
            };
            // In doubt the command runs again, because data that was meant to be erased must not stay.
            slots.retain(|slot| coverage.covers(*slot) != Some(true));
            let Some(remainder) = restrict(command, &slots) else { return Ok(None) };
            command = remainder;
            identity = identity.as_ref().map(RequestId::remainder);
        }
    }

    /// Appends a command to one partition, and returns where it counts.
    async fn append(
        &self,
        partition: PartitionId,
        command: Command,
        series: Option<&ErasedSeries>,
        identity: Option<RequestId>,
    ) -> Result<Appended, CommandError> {
        let envelope = Envelope {
            edge: self.ingest_node,
            edge_sequence: self.sequences[&partition].fetch_add(1, Ordering::Relaxed),
            stamp_ms: self.environment.clock.entry_ms(),
            identities: vec![identity.map(WriteId::Request)],
        };
        let entry = CommandEntry { envelope, command }.encode(series);
        let deadline = Instant::now() + APPEND_TIMEOUT;
        let appended = match cluster::planted::has("commands-need-room") {
            true => self.cluster.append(partition, entry, deadline).await,
            false => self.cluster.append_maintenance(partition, entry, deadline).await,
        };
        let appended = appended.map_err(not_appended)?;
        if appended.answer == RESTORING_RESPONSE {
            return Err(CommandError::Unavailable(RESTORING_MESSAGE.to_owned()));
        }
        let results: Option<DedupResults> = postcard::from_bytes(&appended.answer).ok();
        match results.and_then(|results| Some((results.offset, WriteResult::from(*results.parts.first()?)))) {
            Some((offset, WriteResult::Accepted)) => Ok(Appended::InLog { offset: Offset(offset), is_repeat: false }),
            Some((_, WriteResult::Duplicate { offset, .. })) => {
                Ok(Appended::InLog { offset: Offset(offset), is_repeat: true })
            }
            Some((_, WriteResult::Restored { coverage, .. })) => Ok(Appended::InBackup(coverage)),
            Some((_, WriteResult::TableFull)) => {
                Err(CommandError::Unavailable(format!("partition {partition} has reached its limit of producers")))
            }
            _ => Err(CommandError::Unavailable(format!(
                "partition {partition} cannot determine whether the request is a duplicate"
            ))),
        }
    }

    /// Waits a little for all replicas, and returns the nodes that have not stored the command's effect by then.
    async fn pending_nodes(&self, partition: PartitionId, offset: Offset) -> Vec<NodeId> {
        let (request, deadline) = (OutcomeRequest { offset, is_durable: true }, Instant::now() + REPLICAS_TIMEOUT);
        let checks = self.cluster.holders(partition).into_iter().map(|node| async move {
            let is_done = self.cluster.is_alive(node)
                && outcomes::fetch(&self.cluster, partition, Target::Node(node), request, deadline).await.is_some();
            (!is_done).then_some(node)
        });
        join_all(checks).await.into_iter().flatten().collect()
    }

    /// If a command applies new settings, waits a little for all nodes, which check events against their own copy. Returns those that lack
    /// it.
    async fn pending_for_settings(&self, command: &Command) -> Vec<NodeId> {
        let Command::Erase(Selection::Expired(expiry)) = command else { return Vec::new() };
        self.cluster.pending_for_settings(expiry.revision, Instant::now() + REPLICAS_TIMEOUT).await
    }

    /// The part of a selection that each partition has.
    fn split(&self, selection: &Selection) -> Vec<(PartitionId, Selection)> {
        let Selection::Named(apps) = selection else {
            return self.sequences.keys().map(|partition| (*partition, selection.clone())).collect();
        };
        let (slots, mut parts) = (self.cluster.slots(), BTreeMap::<_, BTreeMap<_, _>>::new());
        for (app, hours) in apps {
            parts.entry(slots[usize::from(app.slot())]).or_default().insert(app.clone(), hours.clone());
        }
        parts.into_iter().map(|(partition, apps)| (partition, Selection::Named(apps))).collect()
    }
}

#[async_trait]
impl CommandSender for Commands {
    async fn give(
        &self,
        command: Command,
        series: Option<ErasedSeries>,
        key: Option<ProducerId>,
    ) -> Result<Outcome, CommandError> {
        self.give_to_all(command, series.as_ref(), key).await
    }

    async fn count_details(
        &self,
        selection: &Selection,
        series: Option<&ErasedSeries>,
        counted: &Token,
    ) -> Result<ErasedDetails, CommandError> {
        let parts = self.split(selection).into_iter().map(|(partition, selection)| async move {
            let query = Query::Details(selection, series.cloned(), counted.offset(partition).unwrap_or(Offset(0)));
            let unknown = || CommandError::Unavailable(format!("partition {partition} has not finished counting yet"));
            self.rehearse(partition, query).await?.ok_or_else(unknown)
        });
        let mut all = ErasedDetails::default();
        try_join_all(parts).await?.into_iter().for_each(|details| all += details);
        Ok(all)
    }

    fn count_incidents(&self, selection: &Selection, series: Option<&ErasedSeries>) -> u64 {
        self.incidents.state().count_erased(selection, series, self.incidents.now())
    }
}

/// Where a command has its effect.
enum Appended {
    /// At this offset, which is that of an earlier attempt if `is_repeat` is set.
    InLog { offset: Offset, is_repeat: bool },
    /// In these slots of the backup that the cluster was restored from.
    InBackup(Coverage),
}

/// The identity by which partitions recognise a retry. A different request with the same key counts as a new request, because only some
/// partitions could reject it.
fn identity(producer: ProducerId, command: &Command, series: Option<&ErasedSeries>) -> RequestId {
    let request = match (command.selection(), series) {
        // A repeat may come in another hour.
        (Selection::Expired(expiry), _) => postcard::to_vec(&(matches!(command, Command::Count(_)), &expiry.retention)),
        (_, None) => postcard::to_vec(command),
        // The number keeps the two apart. Routes have had this hash since feature level 8.
        (_, Some(ErasedSeries::Route(route))) => postcard::to_vec(&(command, 1u8, route)),
        (_, Some(series)) => postcard::to_vec(&(command, 2u8, series)),
    };
    let body_hash = xxh3_64(&request.expect("encoding into memory cannot fail"));
    RequestId { key: RequestKey::Numbered { producer, sequence: body_hash }, body_hash, parsing: Parsing::PLAIN }
}

/// Drops the named apps of other slots from a command; `None` if it selects nothing in `slots`. Other selections cannot be narrowed.
fn restrict(mut command: Command, slots: &BTreeSet<u16>) -> Option<Command> {
    let (Command::Count(selection) | Command::Erase(selection)) = &mut command;
    let is_empty = match selection {
        Selection::Named(apps) => {
            apps.retain(|app, _| slots.contains(&app.slot()));
            apps.is_empty()
        }
        Selection::Prefix(..) | Selection::Expired(_) => slots.is_empty(),
    };
    (!is_empty).then_some(command)
}

pub fn not_appended(error: AppendError) -> CommandError {
    match error {
        AppendError::TooLarge => CommandError::TooLarge,
        error => CommandError::Unavailable(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{AppId, Hour, slot_of};

    #[test]
    fn a_retry_after_a_restore_erases_only_in_the_slots_that_the_first_attempt_missed() {
        let named = |names: &[&str]| {
            let apps = names.iter().map(|name| (AppId::new(name).unwrap(), Vec::new()));
            Command::Erase(Selection::Named(apps.collect()))
        };
        let prefix = Command::Erase(Selection::Prefix("c".to_owned(), Hour(0)..Hour(1)));
        let missed = BTreeSet::from([slot_of("cart")]);
        assert_eq!(restrict(named(&["cart", "checkout"]), &missed), Some(named(&["cart"])));
        assert_eq!(restrict(named(&["checkout"]), &missed), None);
        assert_eq!(restrict(prefix.clone(), &missed), Some(prefix.clone()));
        assert_eq!(restrict(prefix, &BTreeSet::new()), None);
    }
}
