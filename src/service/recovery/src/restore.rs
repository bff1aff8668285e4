//! A running cluster as the destination of a restore.
//!
//! Invariants:
//! - Metadata is installed, and statuses are returned, only once all partitions are restoring this backup.
//! - No partition finishes before all together have the backup's totals.
//! - All progress is in the partitions, so any node can continue a restore.

use super::messages::{self, Request, Status, TIMEOUT};
use super::metadata::Changes;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::{AppendError, Cluster, PartitionId, Target};
use futures::future::try_join_all;
use hourmark_backup::cluster::{ClusterError, Destination, PartitionStatus, Plan};
use hourmark_cluster_settings::ClusterSettings;
use hourmark_model::domain::{SLOTS, format_duration};
use hourmark_model::format::{
    Baseline, PartitionHead, Record, RecordTotals, RestoreAction, RestoreId, RestorePhase, RestoreStep, STEP_BYTES_MAX,
};
use hourmark_server::access::KeyGate;
use std::time::Duration;
use tokio::time::Instant;

/// More than the bytes of an encoded step besides its records.
const STEP_OVERHEAD_BYTES: usize = 256;

/// Appends the steps of a restore to the partitions' logs.
pub struct ClusterDestination {
    pub cluster: Cluster,
    pub settings: ClusterSettings,
    pub gate: KeyGate,
}

#[async_trait]
impl Destination for ClusterDestination {
    async fn begin(&self, plan: &Plan, incidents: &Bytes) -> Result<Vec<PartitionStatus>, ClusterError> {
        self.check_plan(plan)?;
        let id = plan.id;
        let statuses = self.statuses().await?;
        let phases: Vec<RestorePhase> = statuses.iter().map(|status| status.phase).collect();
        let found = statuses.iter().filter(|status| status.phase != RestorePhase::None || !status.is_unused);
        let conflict = found.map(|status| status.phase).find_map(|phase| conflict_with(phase, id));
        self.cancel_on_conflict(id, &phases, conflict).await?;

        // Once a partition serves, users may have changed the metadata.
        let has_finished = phases.contains(&RestorePhase::Restored(id));
        let changes = if has_finished { None } else { Some(Changes::prepare(&self.cluster, plan, incidents)?) };
        let begun = numbered(phases).map(|(partition, phase)| async move {
            match phase {
                RestorePhase::None => self.append(partition, RestoreStep { id, action: RestoreAction::Begin }).await,
                phase => Ok(phase),
            }
        });
        let phases = try_join_all(begun).await?;
        let conflict = phases.iter().find_map(|phase| conflict_with(*phase, id));
        self.cancel_on_conflict(id, &phases, conflict).await?;
        if let Some(changes) = changes {
            changes.install(&self.cluster).await?;
        }

        let statuses = phases.into_iter().zip(statuses).map(|(phase, status)| PartitionStatus {
            phase,
            step_bytes_max: STEP_BYTES_MAX.min(status.entry_bytes_max.saturating_sub(STEP_OVERHEAD_BYTES)),
        });
        Ok(statuses.collect())
    }

    async fn add(&self, partition: PartitionId, step: RestoreStep) -> Result<RestorePhase, ClusterError> {
        messages::check_restore_level(&self.cluster)?;
        messages::check_partition(&self.cluster, partition)?;
        check_addition(&step.action, partition, &self.cluster.slots())?;
        self.append(partition, step).await
    }

    async fn finish(&self, plan: &Plan) -> Result<(), ClusterError> {
        self.check_plan(plan)?;
        let (id, records) = (plan.id, plan.records);
        let statuses = self.statuses().await?;
        check_complete(plan, &statuses)?;

        let partitions = statuses.len();
        let unfinished = numbered(statuses).filter(|(_, status)| status.phase.is_restoring());
        let steps: Vec<_> = unfinished
            .map(|(partition, _)| {
                let baseline = baseline(&plan.partitions, usize::from(partition.0), partitions);
                self.append(partition, RestoreStep { id, action: RestoreAction::Finish { records, baseline } })
            })
            .collect();
        if try_join_all(steps).await?.into_iter().all(|phase| phase == RestorePhase::Restored(id)) {
            return Ok(());
        }
        Err(ClusterError::Rejected("another restore has interfered; stop it, and run the command again".to_owned()))
    }
}

impl ClusterDestination {
    /// Checks that the backup fits this cluster.
    fn check_plan(&self, plan: &Plan) -> Result<(), ClusterError> {
        messages::check_restore_level(&self.cluster)?;
        let is_in_order =
            plan.partitions.iter().enumerate().all(|(index, head)| usize::from(head.partition.0) == index);
        if !is_in_order || !(1..=usize::from(SLOTS)).contains(&plan.partitions.len()) {
            return Err(ClusterError::Rejected("the backup's list of partitions is invalid".to_owned()));
        }
        let metadata = &plan.metadata;
        let original =
            ClusterSettings { relative_accuracy: metadata.relative_accuracy, lateness_ms: metadata.lateness_ms };
        if original != self.settings {
            return Err(ClusterError::Rejected(format!(
                "the backup needs a cluster that was created with `{}`, but this one has `{}`; create a new cluster \
                 with the backup's settings",
                flags(original),
                flags(self.settings)
            )));
        }
        if metadata.requires_key && !self.gate.is_closed() {
            return Err(ClusterError::Rejected(
                "the original cluster required API keys, but this one is open to everyone; set `admin_key` or create \
                 an admin key with `hourmark key create`, and restore with that key"
                    .to_owned(),
            ));
        }
        Ok(())
    }

    /// If there is a conflict, reopens the partitions that this restore has closed, and returns it as an error.
    async fn cancel_on_conflict(
        &self,
        id: RestoreId,
        phases: &[RestorePhase],
        conflict: Option<&'static str>,
    ) -> Result<(), ClusterError> {
        let Some(reason) = conflict else { return Ok(()) };
        let begun = RestorePhase::Restoring { id, next: 0 };
        // Once any partition has records, reopening the others would serve partial numbers.
        if !phases.iter().any(|phase| *phase != begun && conflict_with(*phase, id).is_none()) {
            let closed = numbered(phases.to_vec()).filter(|(_, phase)| *phase == begun);
            let steps: Vec<_> = closed
                .map(|(partition, _)| self.append(partition, RestoreStep { id, action: RestoreAction::Cancel }))
                .collect();
            try_join_all(steps).await?;
        }
        Err(ClusterError::Rejected(reason.to_owned()))
    }

    /// Appends a step, waits until the leader has merged it, and returns the phase after the step.
    async fn append(&self, partition: PartitionId, step: RestoreStep) -> Result<RestorePhase, ClusterError> {
        let appended = self.cluster.append(partition, step.encode(), Instant::now() + TIMEOUT).await;
        let appended = appended.map_err(|error| {
            let reason = format!("cannot restore partition {partition}: {error}");
            if error == AppendError::TooLarge {
                ClusterError::Rejected(reason)
            } else {
                ClusterError::Unavailable(reason)
            }
        })?;
        // This also limits the steps that wait in the memory of the replicas.
        self.status(partition).await?;
        postcard::from_bytes(&appended.answer)
            .map_err(|_| ClusterError::Unavailable(format!("the response of partition {partition} is invalid")))
    }

    async fn statuses(&self) -> Result<Vec<Status>, ClusterError> {
        try_join_all(self.cluster.partitions().into_iter().map(|partition| self.status(partition))).await
    }

    async fn status(&self, partition: PartitionId) -> Result<Status, ClusterError> {
        messages::call(&self.cluster, partition, Target::Leader, Request::Status).await
    }
}

/// Pairs one value for each partition with its partition.
fn numbered<T>(values: Vec<T>) -> impl Iterator<Item = (PartitionId, T)> {
    (0..SLOTS).map(PartitionId).zip(values)
}

fn flags(settings: ClusterSettings) -> String {
    let lateness = format_duration(Duration::from_millis(settings.lateness_ms));
    format!("--relative-accuracy {} --lateness {lateness}", settings.relative_accuracy)
}

/// Returns why backup `id` cannot be restored into a partition that stays in this phase after `Begin`.
fn conflict_with(phase: RestorePhase, id: RestoreId) -> Option<&'static str> {
    match phase {
        RestorePhase::Restoring { id: own, .. } | RestorePhase::Restored(own) if own == id => None,
        RestorePhase::Restoring { .. } => Some(
            "another backup is being restored into this cluster; continue that restore with --backup, or start over \
             with empty data directories",
        ),
        RestorePhase::None | RestorePhase::Restored(_) => Some(
            "the cluster is not empty: it has received events, another backup, an erasure or a change of settings \
             (even as a dry run); restore into a new cluster with empty data directories",
        ),
    }
}

/// Checks a step that a client has sent. `owners`: the partition of each slot.
fn check_addition(action: &RestoreAction, partition: PartitionId, owners: &[PartitionId]) -> Result<(), ClusterError> {
    let RestoreAction::Add { records, .. } = action else {
        return Err(ClusterError::Rejected("the step must add records".to_owned()));
    };
    if records.iter().filter_map(Record::slot).any(|slot| owners[usize::from(slot)] != partition) {
        return Err(ClusterError::Rejected(format!(
            "the step has a record that is not for partition {partition}; run the command again with the `hourmark` of \
             the cluster's version"
        )));
    }
    if records.len() > 1 && records.iter().map(Record::bytes).sum::<usize>() > STEP_BYTES_MAX {
        return Err(ClusterError::Rejected(format!("the step has more than {STEP_BYTES_MAX} bytes of records")));
    }
    Ok(())
}

/// Checks that the partitions together have everything in the backup.
fn check_complete(plan: &Plan, statuses: &[Status]) -> Result<(), ClusterError> {
    let complete = [RestorePhase::Restoring { id: plan.id, next: plan.records }, RestorePhase::Restored(plan.id)];
    if let Some(partition) = statuses.iter().position(|status| !complete.contains(&status.phase)) {
        return Err(ClusterError::Rejected(format!(
            "partition {partition} has not received all records of the backup; run the command again"
        )));
    }
    let mut totals = RecordTotals::default();
    for status in statuses {
        totals += status.totals;
    }
    if totals == plan.totals {
        return Ok(());
    }
    Err(ClusterError::Rejected(format!(
        "the cluster has {} rollups with {} events, but the backup should have {} with {}; the cluster keeps \
         rejecting writes and queries, so restore another backup into a new cluster",
        totals.rollups, totals.events, plan.totals.rollups, plan.totals.events
    )))
}

/// Returns the baseline of partition `new` of `partitions`.
///
/// It takes the clocks and floors of the original partitions with which it shares a slot. The counters of an original partition cannot
/// be divided by slot, so they all go to one new partition.
fn baseline(heads: &[PartitionHead], new: usize, partitions: usize) -> Baseline {
    let divisor = greatest_common_divisor(heads.len(), partitions);
    let mut merged = Baseline::default();
    for (original, head) in heads.iter().enumerate() {
        let baseline = head.baseline;
        if original % divisor == new % divisor {
            merged.watermark_ms = merged.watermark_ms.max(baseline.watermark_ms);
            merged.clock_ms = merged.clock_ms.max(baseline.clock_ms);
            merged.minutes_from = merged.minutes_from.max(baseline.minutes_from);
            merged.revision_floor = merged.revision_floor.max(baseline.revision_floor);
        }
        if original % partitions == new {
            merged.duplicate = merged.duplicate.saturating_add(baseline.duplicate);
            merged.quarantined = merged.quarantined.saturating_add(baseline.quarantined);
            merged.erased = merged.erased.saturating_add(baseline.erased);
        }
    }
    merged
}

fn greatest_common_divisor(one: usize, other: usize) -> usize {
    if other == 0 { one } else { greatest_common_divisor(other, one % other) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::ProducerId;
    use hourmark_model::format::RequestsRecord;

    #[test]
    fn a_new_partition_has_the_clocks_of_its_slots_and_no_counter_is_lost_or_doubled() {
        for (originals, partitions) in [(1u16, 1usize), (3, 8), (8, 3), (4, 6), (6, 6), (6, 2)] {
            let head = |partition: u16| PartitionHead {
                partition: PartitionId(partition),
                consumed: None,
                baseline: Baseline { watermark_ms: partition.into(), erased: 1 << partition, ..Baseline::default() },
                sources: Default::default(),
            };
            let heads: Vec<_> = (0..originals).map(head).collect();
            let mut erased = 0u64;
            for new in 0..partitions {
                let slots = (0..SLOTS).filter(|slot| usize::from(*slot) % partitions == new);
                let latest = slots.map(|slot| slot % originals).max().unwrap();
                let merged = baseline(&heads, new, partitions);
                assert_eq!(merged.watermark_ms, u64::from(latest), "{originals} to {partitions}");
                erased += merged.erased;
            }
            assert_eq!(erased, (1u64 << originals) - 1, "{originals} to {partitions}");
        }
    }

    #[test]
    fn a_client_can_only_add_a_limited_amount_of_a_partitions_own_records() {
        let producer = ProducerId::new("p").unwrap();
        let owners: Vec<_> = (0..SLOTS).map(|slot| PartitionId(slot % 2)).collect();
        let own = PartitionId(producer.slot() % 2);
        let record = Record::Requests(RequestsRecord { producer, floor: 0, seen_hour: 0, requests: Vec::new() });
        let add = |count: usize| RestoreAction::Add { range: 0..1, records: vec![record.clone(); count] };
        let fitting = STEP_BYTES_MAX / record.bytes();
        assert_eq!(check_addition(&add(fitting), own, &owners), Ok(()));
        assert!(check_addition(&add(fitting + 1), own, &owners).is_err());
        assert!(check_addition(&add(1), PartitionId(1 - own.0), &owners).is_err());
        let finish = RestoreAction::Finish { records: 0, baseline: Baseline::default() };
        for action in [RestoreAction::Begin, RestoreAction::Cancel, finish] {
            assert!(check_addition(&action, own, &owners).is_err());
        }
    }
}
