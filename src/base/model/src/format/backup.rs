//! What a backup has of a partition: a [`PartitionHead`] and [`Record`]s. Neither depends on the replica that they were read from.
//!
//! Records are in postcard, in a backup's chunks and in [restore steps](super::RestoreStep). The body of a [`RollupsRecord`] has for each
//! window, ascending:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | window | varint | the hour minus the first hour of the period, or the minute of the hour |
//! | scale | 1 | as in a [block](super::block) |
//! | revision | varint | |
//! | rollup | | as in a block |
//!
//! A client that requests it gets routes and minutes as [chunks](crate::segment::chunk_record) instead, which [`RollupsRecord::decode`]
//! rejects.

use super::codec::{Error, Reader, put_varint};
use super::points::PointsRecord;
use super::rollup::{self, StoredRollup};
use super::source::SourceDefinitions;
use super::source_id::SourceId;
use super::source_state::continue_at;
use super::topic_positions::TopicOffsets;
use crate::domain::{AppId, Coverage, Hour, MINUTES, ProducerId, Route, TimeLimits};
use bytes::Bytes;
use cluster_base::{Offset, PartitionId, Secret};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::AddAssign;

const LAYOUT: &str = "backup record";

/// The hours in a period of an app's hours. A new hour changes one period, which is about 0.5% of a year.
const PERIOD_HOURS: u32 = 48;

/// A record of rollups ends once its body has this many bytes, so that it fits into the entries of a small log.
const BODY_BYTES_TARGET: usize = 8 << 10;

/// The most requests in a [`RequestsRecord`], for the same reason.
pub const RECORD_REQUESTS_MAX: usize = 128;

/// The state of a partition at one `consumed`, without its rollups and requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionHead {
    /// The partition.
    pub partition: PartitionId,
    /// The last entry of the log that the copy includes.
    pub consumed: Option<Offset>,
    /// What a restored partition takes over.
    pub baseline: Baseline,
    /// The next offset of each topic partition that a source has committed here.
    pub sources: BTreeMap<SourceId, TopicOffsets>,
}

/// The clocks of a partition, and the counters of events that are in no rollup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// The event time reached, in ms since the epoch.
    pub watermark_ms: u64,
    /// The largest stamp of any entry, in ms since the epoch.
    pub clock_ms: u64,
    /// The minutes of earlier hours have expired.
    pub minutes_from: Hour,
    /// Above the revisions of all erased rollups.
    pub revision_floor: u64,
    /// Events that were duplicates, or were rejected.
    pub duplicate: u64,
    /// Events in quarantined entries. A backup does not have these entries.
    pub quarantined: u64,
    /// Counted events that were erased or have expired.
    pub erased: u64,
}

/// What a set of records holds. A restore must arrive at the totals of its backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordTotals {
    /// Rollups of all series.
    pub rollups: u64,
    /// Events in the hours of apps.
    pub events: u64,
}

/// The unit in which a backup is divided among the partitions of a new cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Requests that the partition remembers.
    Requests(RequestsRecord),
    /// Rollups.
    Rollups(RollupsRecord),
    /// The last counted points of cumulative histograms.
    Points(PointsRecord),
}

/// Some of the requests that a partition remembers of one producer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestsRecord {
    /// The producer; [`ProducerId::of_bodies`] for requests that are identified by their body. Never a source.
    pub producer: ProducerId,
    /// Sequences below it are forgotten.
    pub floor: u64,
    /// The hour in which the producer was last seen.
    pub seen_hour: u32,
    /// Up to [`RECORD_REQUESTS_MAX`] requests, ascending by sequence.
    pub requests: Vec<RememberedRequest>,
}

/// A request that a partition has accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RememberedRequest {
    /// Its sequence as the partition remembers it, which for a Kafka producer is extended to 64 bits.
    pub sequence: u64,
    /// The hash of its body.
    pub body_hash: u64,
    /// The limits of event time of its first attempt.
    pub limits: TimeLimits,
    /// The partition that was copied, or what an earlier restore has left there. All bits are set in the marker of a Kafka producer,
    /// which says that the batches from this sequence up to the record's next one have counted and are forgotten.
    pub coverage: Coverage,
}

/// A span of time of one kind of series. A backup groups records by it, so that old periods keep their chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Period {
    /// 48 hours of apps, beginning with this hour.
    Hours(Hour),
    /// The hours of routes on the UTC day that begins with this hour.
    RouteHours(Hour),
    /// The minutes of this hour, of apps and of routes.
    Minutes(Hour),
}

/// Consecutive rollups of one series in one period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollupsRecord {
    /// The period.
    pub period: Period,
    /// The app.
    pub app: AppId,
    /// The route; `None` for the app as a whole.
    pub route: Option<Route>,
    pub(crate) body: Bytes,
}

impl AddAssign for RecordTotals {
    fn add_assign(&mut self, other: RecordTotals) {
        self.rollups = self.rollups.saturating_add(other.rollups);
        self.events = self.events.saturating_add(other.events);
    }
}

impl Record {
    /// Returns the slot whose partition restores it; `None` if every partition does.
    ///
    /// Requests go to their producer's home partition. Commands have no home, and are recognized by having their hash as their sequence.
    /// The bodies of the shared home do not say which home their retries will have.
    pub fn slot(&self) -> Option<u16> {
        match self {
            Record::Rollups(record) => Some(record.app.slot()),
            Record::Points(record) => Some(record.address.slot),
            Record::Requests(record) => {
                let has_commands = record.requests.iter().any(|request| request.sequence == request.body_hash);
                (!has_commands && record.producer != ProducerId::of_bodies()).then(|| record.producer.slot())
            }
        }
    }

    /// Returns an upper bound of its encoded size.
    pub fn bytes(&self) -> usize {
        32 + match self {
            Record::Requests(record) => record.producer.as_str().len() + 50 * record.requests.len(),
            Record::Points(record) => 16 + record.bytes.len(),
            Record::Rollups(RollupsRecord { app, route, body, .. }) => {
                app.as_str().len() + route.as_ref().map_or(0, |route| route.as_str().len()) + body.len()
            }
        }
    }
}

impl Period {
    /// Returns the period of an app's hour.
    pub fn of_hour(hour: Hour) -> Period {
        Period::Hours(Hour(hour.0 - hour.0 % PERIOD_HOURS))
    }

    /// Returns the hours that it covers.
    pub fn hours(self) -> std::ops::Range<Hour> {
        let (first, count) = if let Period::Minutes(hour) = self { (hour.0, 1) } else { self.windows() };
        Hour(first)..Hour(first.saturating_add(count))
    }

    /// Returns the number of its first window, and how many windows it has.
    pub(crate) fn windows(self) -> (u32, u32) {
        match self {
            Period::Hours(first) => (first.0, PERIOD_HOURS),
            Period::RouteHours(day) => (day.0, 24),
            Period::Minutes(_) => (0, MINUTES),
        }
    }
}

impl RollupsRecord {
    /// Encodes all rollups of a series in a period, so that equal rollups always give equal records.
    ///
    /// `rollups`: ascending by hour since the epoch, or by minute of the hour, and within the period (asserted).
    pub fn encode_all(
        period: Period,
        app: &AppId,
        route: Option<&Route>,
        rollups: &[(Hour, StoredRollup)],
    ) -> Vec<RollupsRecord> {
        let (first, count) = period.windows();
        let mut records = Vec::new();
        let mut body = Vec::new();
        for (index, (window, stored)) in rollups.iter().enumerate() {
            let place = window.0.wrapping_sub(first);
            assert!(place < count, "window {} is outside {period:?}", window.0);
            let scale = rollup::scale_of(stored.rollup.values());
            put_varint(&mut body, u128::from(place));
            body.push(scale);
            put_varint(&mut body, u128::from(stored.revision));
            rollup::put_in(&mut body, &stored.rollup, scale);
            if body.len() >= BODY_BYTES_TARGET || index + 1 == rollups.len() {
                let body = std::mem::take(&mut body).into();
                records.push(RollupsRecord { period, app: app.clone(), route: route.cloned(), body });
            }
        }
        records
    }

    /// Checks the record, and returns its rollups as [`RollupsRecord::encode_all`] takes them.
    pub fn decode(&self) -> Result<Vec<(Hour, StoredRollup)>, Error> {
        let mut reader = Reader::new(LAYOUT, &self.body);
        let is_valid = match self.period {
            Period::Hours(first) => self.route.is_none() && Period::of_hour(first) == self.period,
            Period::RouteHours(day) => self.route.is_some() && day.day() == day,
            Period::Minutes(_) => true,
        };
        if !is_valid {
            return Err(reader.invalid("period"));
        }
        let (first, count) = self.period.windows();
        let mut rollups: Vec<(Hour, StoredRollup)> = Vec::new();
        while reader.remaining() > 0 {
            let place = u32::try_from(reader.varint()?).ok().filter(|place| *place < count);
            let window = place.and_then(|place| first.checked_add(place)).map(Hour);
            let window = window.filter(|window| rollups.last().is_none_or(|(last, _)| last < window));
            let window = window.ok_or(reader.invalid("window"))?;
            let scale = rollup::take_scale(&mut reader)?;
            let revision = reader.varint()?;
            rollups.push((window, StoredRollup { revision, rollup: rollup::take_in(&mut reader, scale)? }));
        }
        Ok(rollups)
    }
}

impl RecordTotals {
    /// Returns the totals of rollups of a period.
    pub fn of(period: Period, rollups: &[(Hour, StoredRollup)]) -> RecordTotals {
        let events = match period {
            Period::Hours(_) => {
                rollups.iter().fold(0u64, |sum, (_, stored)| sum.saturating_add(stored.rollup.events()))
            }
            Period::RouteHours(_) | Period::Minutes(_) => 0,
        };
        RecordTotals { rollups: rollups.len() as u64, events }
    }
}

impl SourceDefinitions {
    /// Returns the definitions as a backup has them.
    pub fn without_passwords(mut self) -> SourceDefinitions {
        for sasl in self.kafka.values_mut().filter_map(|source| source.brokers.sasl.as_mut()) {
            sasl.password = Secret::new("");
        }
        for source in self.kafka.values_mut() {
            source.fields.credentials = std::mem::take(&mut source.fields.credentials).without_secrets();
        }
        self.prometheus.values_mut().for_each(|source| source.server.remove_secrets());
        self
    }

    /// Returns the definitions for a restored cluster: paused, and continuing where the copies of the partitions end.
    ///
    /// `heads`: those of all partitions of the backup.
    pub fn restored(mut self, heads: &[PartitionHead]) -> SourceDefinitions {
        let of_kafka = self.kafka.values_mut().map(|one| (one.id, &mut one.start, &mut one.counted, &mut one.mode));
        let others = self.prometheus.values_mut().map(|one| (one.id, &mut one.start, &mut one.counted, &mut one.mode));
        for (id, start, counted, mode) in of_kafka.chain(others) {
            let stored = |head: &PartitionHead| (head.partition, head.sources.get(&id).cloned().unwrap_or_default());
            continue_at(start, counted, heads.iter().map(stored).collect());
            mode.pause();
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::EventTime;
    use crate::format::rollup::tests::{rollup_of, with_outcomes};
    use crate::format::source::tests::definitions;
    use crate::format::{CountedOffsets, RestoreAction, RestoreId, RestoreStep, SourceMode, golden};

    fn encode(period: Period, route: &str, rollups: &[(Hour, StoredRollup)]) -> Vec<RollupsRecord> {
        RollupsRecord::encode_all(period, &AppId::new("shop").unwrap(), Route::new(route).as_ref(), rollups)
    }

    fn records() -> Vec<Record> {
        let rollups = |first: u32| {
            let exact = StoredRollup { revision: 1, rollup: rollup_of(&[3_000_000, 7_000_000]) };
            [(Hour(first), exact), (Hour(first + 23), StoredRollup { revision: 300, rollup: with_outcomes(90) })]
        };
        let limits = TimeLimits { earliest: EventTime(0), latest: EventTime(300) };
        let requests = vec![RememberedRequest { sequence: 9, body_hash: 7, limits, coverage: Coverage::of(1, 3) }];
        let requests = RequestsRecord { producer: ProducerId::new("p").unwrap(), floor: 5, seen_hour: 100, requests };
        let series = [
            encode(Period::Hours(Hour(96)), "", &rollups(100)),
            encode(Period::RouteHours(Hour(96)), "GET /", &rollups(96)),
            encode(Period::Minutes(Hour(100)), "", &rollups(36)),
        ];
        [Record::Requests(requests)].into_iter().chain(series.into_iter().flatten().map(Record::Rollups)).collect()
    }

    #[test]
    fn layouts_never_change() {
        golden::check("backup-records-v1", &postcard::to_vec(&records()).unwrap());
        for record in records() {
            assert!(postcard::to_vec(&record).unwrap().len() <= record.bytes());
        }
        let baseline = Baseline {
            watermark_ms: 1,
            clock_ms: 2,
            minutes_from: Hour(3),
            revision_floor: 4,
            duplicate: 5,
            quarantined: 6,
            erased: 7,
        };
        for (name, action) in [
            ("begin", RestoreAction::Begin),
            ("cancel", RestoreAction::Cancel),
            ("add", RestoreAction::Add { range: 2..9, records: records() }),
            ("finish", RestoreAction::Finish { records: 9, baseline }),
        ] {
            let step = RestoreStep { id: RestoreId(300), action };
            golden::check(&format!("restore-{name}-v1"), &step.encode());
            assert_eq!(RestoreStep::decode(&step.encode()), Ok(step));
        }
    }

    #[test]
    fn a_large_period_takes_several_records_and_comes_back() {
        let values: Vec<u64> = (0..60).map(|value| value * value * 1_000_000_007).collect();
        let stored = StoredRollup { revision: 2, rollup: rollup_of(&values) };
        let rollups: Vec<_> = (48..96).map(|hour| (Hour(hour), stored.clone())).collect();
        let records = encode(Period::of_hour(Hour(50)), "", &rollups);
        assert!(records.len() > 1);
        assert_eq!(records.iter().flat_map(|record| record.decode().unwrap()).collect::<Vec<_>>(), rollups);
        for period in [Period::Hours(Hour(49)), Period::RouteHours(Hour(48))] {
            assert!(RollupsRecord { period, ..records[0].clone() }.decode().is_err(), "{period:?}");
        }
    }

    #[test]
    fn a_restored_source_starts_at_the_lowest_copy_and_keeps_what_is_ahead() {
        let head = |partition: u16, offsets: &[(i32, u64)]| PartitionHead {
            partition: PartitionId(partition),
            consumed: None,
            baseline: Baseline::default(),
            sources: [(SourceId(7), offsets.iter().copied().collect())].into(),
        };
        let counted = |partition: u16, partitions: u16, offsets: &[(i32, u64)]| CountedOffsets {
            partition,
            partitions,
            offsets: offsets.iter().copied().collect(),
        };
        let heads = [head(0, &[(0, 20), (1, 100)]), head(1, &[(0, 10), (1, 100), (2, 8)])];
        let once = definitions().without_passwords().restored(&heads);
        let source = &once.kafka["shop"];
        assert_eq!(source.start, [(0, 10), (1, 300)].into());
        assert_eq!(source.counted, [counted(0, 2, &[(0, 20)]), counted(1, 2, &[(2, 8)])]);
        assert_eq!(source.mode, SourceMode::Paused);
        assert_eq!(source.brokers.sasl.as_ref().unwrap().password.reveal(), "");

        let twice = once.restored(&[head(0, &[(0, 15), (2, 8)])]);
        assert_eq!(twice.kafka["shop"].start, [(0, 15), (1, 300), (2, 8)].into());
        assert_eq!(twice.kafka["shop"].counted, [counted(0, 2, &[(0, 20)])]);
    }

    #[test]
    fn a_restored_source_keeps_its_divergence() {
        let mut sources = definitions();
        let diverged = SourceMode::Stopped(format!("{}: it was recreated", SourceMode::DIVERGED));
        sources.kafka.get_mut("shop").unwrap().mode = diverged.clone();
        assert_eq!(sources.restored(&[]).kafka["shop"].mode, diverged);
    }
}
