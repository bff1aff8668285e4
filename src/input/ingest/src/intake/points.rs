//! Stores the requests that cumulative histograms have gained, together with the points that they end at.
//!
//! Such a write needs no identity and no home partition. Each partition accepts its part only if it still has the points that were
//! subtracted, and after any doubt the writer subtracts again from what is stored now.

use super::delivery::Delivery;
use super::source::Hashing;
use super::{Content, Error, Intake, Source};
use crate::admission::Permit;
use crate::log::{AppendError, Replica};
use bytes::Bytes;
use cluster_base::PartitionId;
use futures::future::try_join_all;
use hourmark_model::domain::{DedupResult, EventTime};
use hourmark_model::format::{Address, Naming, Parsing, PointsChange, PointsWrite, SourceId, WriteId};
use hourmark_readers::Rejections;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

const FULL: &str = "the table with the last points of cumulative histograms is full; send delta histograms";

/// Events, and the changes of the points that they follow from.
pub struct Subtracted {
    /// Only requests and losses, under the names with which their apps are stored.
    pub events: Arc<dyn Source>,
    /// At most one for each address.
    pub changes: Vec<PointsChange>,
    /// See [`PointsWrite::source`].
    pub source: Option<(SourceId, u64)>,
}

/// What has become of a [`Subtracted`].
#[derive(Debug, Default)]
pub struct PointsReceipt {
    /// The partitions that have stored nothing, because they have other points, or because the source is paused.
    pub outdated: BTreeSet<PartitionId>,
    /// The events that the other partitions have added.
    pub accepted: u64,
    /// The events that were rejected.
    pub rejections: Rejections,
}

impl Intake {
    /// Returns whether all nodes can store points.
    pub fn stores_points(&self) -> bool {
        self.shared.log.is_upgraded()
    }

    /// Returns the partition that stores the points of an address.
    pub fn partition_of(&self, address: Address) -> PartitionId {
        self.shared.log.slots()[usize::from(address.slot)]
    }

    /// Returns the stored points of the first addresses of each partition, see [`EventLog::points`](crate::EventLog::points).
    pub async fn load_points(
        &self,
        addresses: Vec<Address>,
        replica: Replica,
    ) -> Result<BTreeMap<Address, Option<Bytes>>, Error> {
        let deadline = Instant::now() + self.shared.settings.deadline;
        let mut by_partition: BTreeMap<PartitionId, Vec<Address>> = BTreeMap::new();
        addresses
            .into_iter()
            .for_each(|address| by_partition.entry(self.partition_of(address)).or_default().push(address));
        let mut loads = Vec::new();
        for (partition, addresses) in &by_partition {
            loads.push(self.shared.log.points(*partition, replica, addresses, deadline));
        }
        let values = try_join_all(loads).await?;
        Ok(by_partition
            .into_values()
            .zip(values)
            .flat_map(|(addresses, values)| addresses.into_iter().zip(values))
            .collect())
    }

    /// Returns the time by which points are dated, and so by which they are forgotten. A clock that is wrong or unconfirmed does not move it.
    pub fn points_time(&self) -> EventTime {
        EventTime(self.shared.environment.clock.entry_ms())
    }

    /// Stores events and points, and returns when they are durable. After an error, any partition may have stored its part.
    pub async fn submit_points(&self, write: Subtracted, permit: Arc<Permit>) -> Result<PointsReceipt, Error> {
        let Subtracted { events, changes, source } = write;
        let deadline = Instant::now() + self.shared.settings.deadline;
        // The addresses were derived from the names of the apps, so these must not change any more.
        let parsing = Parsing { naming: Naming::AsSent, ..self.parsing() };
        let (mut request, ..) =
            self.read(events, Hashing::Skipped, parsing, self.shared.log.slots(), &permit, deadline).await?;
        let (content, tick) = (Content::Requests, Mutex::default());
        let events = content.count(&request.partitions);
        let delivery =
            Delivery { intake: self, content, is_strict: false, is_prepaid: false, deadline, events, tick, permit };
        self.confirm_time(request.partitions.iter().map(|part| &part.batch), deadline).await?;
        delivery.authorize(&request).await?;

        let mut writes: BTreeMap<PartitionId, Vec<PointsChange>> = BTreeMap::new();
        changes
            .into_iter()
            .for_each(|change| writes.entry(self.partition_of(change.address)).or_default().push(change));
        request.include(writes.keys().copied().collect());
        let mut sends = Vec::new();
        let mut counts = Vec::new();
        for part in request.partitions {
            counts.push((part.partition, content.count_in(&part)));
            let write = PointsWrite { source, changes: writes.remove(&part.partition).unwrap_or_default() };
            sends.push(delivery.send_as(part, Some(WriteId::Points(Arc::new(write)))));
        }
        let mut receipt = PointsReceipt { rejections: request.rejections, ..PointsReceipt::default() };
        for ((partition, events), outcome) in counts.into_iter().zip(try_join_all(sends).await?) {
            match outcome.result {
                DedupResult::Accepted => receipt.accepted += u64::from(events),
                DedupResult::TableFull => return Err(AppendError::Unavailable(FULL.to_owned()).into()),
                _ => _ = receipt.outdated.insert(partition),
            }
        }
        self.shared.metrics.accepted.inc_by(receipt.accepted);
        self.count(&receipt.rejections);
        Ok(receipt)
    }
}
