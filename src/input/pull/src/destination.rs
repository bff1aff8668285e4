//! Checks the events of a source as the cluster's settings say, and divides them among the partitions.

use crate::writer::RangeWriter;
use cluster_base::PartitionId;
use hourmark_model::domain::{EventTime, Expiry, RouteTemplates, TimeLimits, slot_of};
use hourmark_model::format::{BatchBuilder, CountedOffsets};
use hourmark_readers::{Batches, Expired, KeptFields, Rejections, Sink};
use std::sync::Arc;

/// Takes the place of the partition for events that a restored backup already has.
const COUNTED: u16 = u16::MAX;

/// Says whose losses are kept, among the apps without an accepted event.
type AdmitsLoser = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// The settings for events at one moment.
pub struct Destination {
    /// The event times that are accepted.
    pub limits: TimeLimits,
    expiry: Option<Arc<Expiry>>,
    templates: RouteTemplates,
    kept: KeptFields,
    now: EventTime,
    /// `None` until all nodes can store losses.
    admits_loser: Option<AdmitsLoser>,
    /// The Hourmark partition of each slot.
    slots: Arc<[PartitionId]>,
    counted: Vec<CountedOffsets>,
}

impl Destination {
    /// Returns the settings that apply now. The events of `counted` are left out, and none of its offsets may lie inside a range.
    pub fn new(writer: &RangeWriter, counted: Vec<CountedOffsets>) -> Destination {
        let RangeWriter { environment, intake, log, .. } = writer;
        let admitting = intake.clone();
        let admits_loser: AdmitsLoser = Box::new(move |app| admitting.admits_loser(app));
        Destination {
            limits: intake.time_limits(),
            expiry: log.expiry(),
            templates: log.route_templates(),
            kept: log.kept_fields(),
            now: EventTime(environment.clock.now_ms()),
            admits_loser: log.is_upgraded().then_some(admits_loser),
            slots: log.slots(),
            counted,
        }
    }

    /// Makes its sinks keep no losses, so that a preview admits no apps.
    pub fn drop_losses(&mut self) {
        self.admits_loser = None;
    }

    /// Returns where the events of each app go, for a range of a topic partition that ends at `end`.
    pub fn partition_of(&self, topic_partition: i32, end: u64) -> impl Fn(&str) -> u16 {
        let is_ahead = |counted: &&CountedOffsets| counted.offsets.get(&topic_partition) >= Some(&end);
        let ahead: Vec<&CountedOffsets> = self.counted.iter().filter(is_ahead).collect();
        move |app| {
            let slot = slot_of(app);
            if ahead.iter().any(|counted| counted.has_slot(slot)) { COUNTED } else { self.slots[usize::from(slot)].0 }
        }
    }

    /// Returns a sink for the events within `limits`, and for losses. `partition_of` comes from [`Destination::partition_of`].
    pub fn sink<'s>(
        &'s self,
        builder: &'s mut BatchBuilder,
        limits: TimeLimits,
        partition_of: &'s dyn Fn(&str) -> u16,
    ) -> Sink<'s> {
        let mut sink = Sink::new(builder, limits, Expired::by(self.expiry.as_deref()), partition_of);
        sink.use_templates(self.templates.clone());
        sink.keep_only(self.kept);
        if let Some(admits) = &self.admits_loser {
            sink.keep_losses(self.now, admits.as_ref());
        }
        sink
    }

    /// Encodes the events and the losses of such a sink, apart from those that a restored backup already has.
    pub fn finish(sink: Sink<'_>) -> (Batches, Rejections) {
        let (mut batches, rejections) = sink.finish();
        batches.retain(|(partition, ..)| *partition != COUNTED);
        (batches, rejections)
    }
}
