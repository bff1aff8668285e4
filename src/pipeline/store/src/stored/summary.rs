//! The layouts of a [`StateSummary`].
//!
//! A sealed layout (version 2, CRC32C) of:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | consumed | 1, then varints | 0 = nothing; 1 = term, leader, offset follow |
//! | checkpoint | varint | 0 = none; else the offset of the checkpoint that reached `consumed`, plus one |
//! | membership | 1, then length and bytes | 0 = none; 1 = the newest at or before `consumed` |
//! | watermark | varint | event time reached, ms since the epoch |
//! | events | varint | in the log's entries up to `consumed` |
//! | counted, duplicate, quarantined | varints | the events by result; their sum is `events` |
//! | quarantined entries | varint | how many |
//! | clock | varint | largest stamp of any entry up to `consumed`, ms since the epoch |
//! | rollups | varint | how many rows |
//! | digest of the rows | 8 | XOR of the hashes of all rollups and of the rows of quarantined entries |
//! | digest of the identities | 8 | XOR of the hashes of the deduplication records of producers and ingest nodes |
//!
//! Version 3 appends [`Erasures`] in postcard to these fields, and is written only once a command has been executed.
//! Version 5 has [`Erasures`], optional [`RowTotals`] and [`RestoreProgress`], and is written without totals once a restore has begun.
//! Version 6 has [`Erasures`], [`BreakdownTotals`] and [`RestoreProgress`], and is written once a checkpoint had routes or minutes.
//! Version 7 has [`Erasures`], optional [`BreakdownTotals`], [`RestoreProgress`] and [`Retained`], and is written after a retention mark.
//! Version 8 has the fields of version 7, `MarkedTime` and [`Arrivals::limits`], and is written after a clock mark.
//! Version 9 has the fields of version 8, an optional `Lead` and the other fields of [`Arrivals`], and is written while any is set.
//! Version 4 has [`Erasures`] and [`RowTotals`]. A state with these totals has to be [converted](crate::stored::series_rows).
//! Version 1 has the same fields as version 2, but the digest of the rows uses a different hash of rollups.

use crate::events::arrival::Arrivals;
use crate::state::breakdowns::BreakdownTotals;
use crate::state::summary::{Erasures, RestoreProgress, Retained, StateSummary};
use bytes::Bytes;
use cluster_base::{LogPosition, NodeId, Offset, Term};
use hourmark_model::domain::Hour;
use hourmark_model::format::codec::{Reader, put_bytes, put_varint};
use hourmark_model::format::{Error, Tally, codec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const LAYOUT: &str = "partition state";
const VERSION: u8 = 2;
const VERSION_WITH_ERASURES: u8 = 3;
const VERSION_WITH_ROW_TOTALS: u8 = 4;
const VERSION_WITH_RESTORE: u8 = 5;
const VERSION_WITH_SEGMENTS: u8 = 6;
const VERSION_WITH_EVENTS: u8 = 7;
const VERSION_WITH_TIME: u8 = 8;
const VERSION_WITH_LEAD: u8 = 9;
/// The version whose digest uses another hash of rollups.
const VERSION_OTHER_HASH: u8 = 1;

/// The totals in versions 4 and 5 of a partition's state: rollups, bytes and digest of the routes and of each hour's minutes, and
/// `minutes_from`.
#[derive(Debug, Serialize, Deserialize)]
struct RowTotals([u64; 3], BTreeMap<Hour, [u64; 3]>, Hour);

impl RowTotals {
    /// Returns totals that have no cells yet, and the XOR of the hashes of the rows that have to be converted.
    fn split(self) -> (BreakdownTotals, u64) {
        let RowTotals([.., routes], minutes, minutes_from) = self;
        let mut totals = BreakdownTotals::default();
        totals.minutes_from = minutes_from;
        (totals, minutes.values().fold(routes, |digest, [.., hour]| digest ^ hour))
    }
}

impl StateSummary {
    /// Encodes the summary. The state must have been converted (asserted).
    pub fn encode(&self) -> Vec<u8> {
        assert_eq!(self.unconverted, None, "a state is converted before it is used");
        // Replicas compare a hash of these bytes, so all releases must choose the same version: the lowest that can hold the state.
        let has_erasures = self.erasures != Erasures::default();
        let has_restore = self.restore != RestoreProgress::default();
        let mut out = codec::begin(match self.breakdowns {
            _ if self.has_shifts() => VERSION_WITH_LEAD,
            _ if self.marked_time.is_some() => VERSION_WITH_TIME,
            _ if self.has_marks() => VERSION_WITH_EVENTS,
            Some(_) => VERSION_WITH_SEGMENTS,
            None if has_restore => VERSION_WITH_RESTORE,
            None if has_erasures => VERSION_WITH_ERASURES,
            None => VERSION,
        });

        // Write the fields that all versions have.
        out.push(u8::from(self.consumed.is_some()));
        if let Some(consumed) = self.consumed {
            for number in [consumed.term.0, consumed.leader.0, consumed.offset.0] {
                put_varint(&mut out, u128::from(number));
            }
        }
        put_varint(&mut out, self.checkpoint.map_or(0, |offset| u128::from(offset) + 1));
        out.push(u8::from(self.membership.is_some()));
        if let Some(membership) = &self.membership {
            put_bytes(&mut out, membership);
        }
        let Tally { counted, duplicate, quarantined } = self.tally;
        for number in [
            self.watermark_ms,
            self.events,
            counted,
            duplicate,
            quarantined,
            self.quarantined_entries,
            self.clock_ms,
            self.rollups,
        ] {
            put_varint(&mut out, u128::from(number));
        }
        out.extend_from_slice(&self.rows_digest.to_le_bytes());
        out.extend_from_slice(&self.identities_digest.to_le_bytes());

        // Append the fields of the chosen version. These cases must match the choice above.
        let with_events = (&self.erasures, &self.breakdowns, self.restore, self.retained);
        let out = match (self.marked_time, &self.breakdowns) {
            (Some(time), _) if self.has_shifts() => {
                let Arrivals { limits, corrections, raised_to_ms } = &self.arrivals;
                codec::with_value(out, &(with_events, time, limits, self.lead, corrections, raised_to_ms))
            }
            (Some(time), _) => codec::with_value(out, &(with_events, time, &self.arrivals.limits)),
            _ if self.has_marks() => codec::with_value(out, &with_events),
            (_, Some(breakdowns)) => codec::with_value(out, &(&self.erasures, breakdowns, self.restore)),
            _ if has_restore => codec::with_value(out, &(&self.erasures, None::<RowTotals>, self.restore)),
            _ if has_erasures => codec::with_value(out, &self.erasures),
            _ => out,
        };
        codec::seal(out).into()
    }

    /// Decodes a summary of version 2 or later.
    pub fn decode(bytes: &[u8]) -> Result<StateSummary, Error> {
        let Some(&version @ VERSION_WITH_ERASURES..=VERSION_WITH_LEAD) = bytes.first() else {
            return StateSummary::take_all(codec::open(LAYOUT, VERSION, bytes)?);
        };
        let mut reader = codec::open(LAYOUT, version, bytes)?;
        let mut summary = StateSummary::take(&mut reader)?;
        let mut in_rows: Option<RowTotals> = None;
        match version {
            VERSION_WITH_ERASURES => summary.erasures = reader.last_value()?,
            VERSION_WITH_ROW_TOTALS => {
                (summary.erasures, in_rows) = reader.last_value().map(|(own, rows)| (own, Some(rows)))?
            }
            VERSION_WITH_RESTORE => (summary.erasures, in_rows, summary.restore) = reader.last_value()?,
            VERSION_WITH_EVENTS => {
                (summary.erasures, summary.breakdowns, summary.restore, summary.retained) = reader.last_value()?
            }
            VERSION_WITH_TIME | VERSION_WITH_LEAD => {
                let (with_events, time);
                let Arrivals { limits, corrections, raised_to_ms } = &mut summary.arrivals;
                match version {
                    VERSION_WITH_TIME => (with_events, time, *limits) = reader.last_value()?,
                    _ => {
                        (with_events, time, *limits, summary.lead, *corrections, *raised_to_ms) = reader.last_value()?
                    }
                }
                (summary.erasures, summary.breakdowns, summary.restore, summary.retained) = with_events;
                summary.marked_time = Some(time);
            }
            _ => {
                let breakdowns;
                (summary.erasures, breakdowns, summary.restore) = reader.last_value()?;
                summary.breakdowns = Some(breakdowns);
            }
        }
        if let Some(in_rows) = in_rows {
            (summary.breakdowns, summary.unconverted) = Some(in_rows.split()).unzip();
        }
        Ok(summary)
    }

    /// Decodes a summary of any version. Also returns whether the digest of the rows uses the current hash. If not, the digest has to be
    /// computed again.
    pub fn decode_any(bytes: &[u8]) -> Result<(StateSummary, bool), Error> {
        match codec::open(LAYOUT, VERSION_OTHER_HASH, bytes) {
            Ok(reader) => Ok((StateSummary::take_all(reader)?, false)),
            Err(Error::Version(..)) => Ok((StateSummary::decode(bytes)?, true)),
            Err(error) => Err(error),
        }
    }

    /// Returns whether the partition's log has had a retention mark.
    fn has_marks(&self) -> bool {
        self.retained != Retained::default()
    }

    /// Returns whether the summary has the effects of a revocable clock mark.
    fn has_shifts(&self) -> bool {
        self.lead.is_some() || !self.arrivals.corrections.is_empty() || self.arrivals.raised_to_ms > 0
    }

    fn take_all(mut reader: Reader<'_>) -> Result<StateSummary, Error> {
        let summary = StateSummary::take(&mut reader)?;
        reader.end().map(|()| summary)
    }

    fn take(reader: &mut Reader<'_>) -> Result<StateSummary, Error> {
        let consumed = match flag(reader)? {
            true => Some(take_consumed(reader)?),
            false => None,
        };
        let checkpoint = reader.varint()?.checked_sub(1);
        let membership = match flag(reader)? {
            true => Some(Bytes::copy_from_slice(reader.bytes()?)),
            false => None,
        };
        Ok(StateSummary {
            consumed,
            checkpoint,
            membership,
            watermark_ms: reader.varint()?,
            events: reader.varint()?,
            tally: Tally { counted: reader.varint()?, duplicate: reader.varint()?, quarantined: reader.varint()? },
            quarantined_entries: reader.varint()?,
            clock_ms: reader.varint()?,
            rollups: reader.varint()?,
            rows_digest: reader.u64()?,
            identities_digest: reader.u64()?,
            erasures: Erasures::default(),
            breakdowns: None,
            unconverted: None,
            restore: RestoreProgress::default(),
            retained: Retained::default(),
            marked_time: None,
            lead: None,
            arrivals: Arrivals::default(),
        })
    }
}

fn flag(reader: &mut Reader<'_>) -> Result<bool, Error> {
    match reader.byte()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(reader.invalid("flag")),
    }
}

fn take_consumed(reader: &mut Reader<'_>) -> Result<LogPosition, Error> {
    let (term, leader) = (Term(reader.varint()?), NodeId(reader.varint()?));
    Ok(LogPosition { term, leader, offset: Offset(reader.varint()?) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dedup::{Lead, MarkedTime};
    use crate::events::arrival::Correction;
    use crate::state::recent_row::rollup_hash;
    use hourmark_model::domain::{Erased, Outcome, ResponseTime, Rollup, SketchConfig};
    use hourmark_model::format::{RecordTotals, RestoreId, RestorePhase, StoredRollup, golden};
    use hourmark_model::segment::{Bucket, Checksum};
    use proptest::prelude::*;

    fn summary() -> StateSummary {
        StateSummary {
            retained: Retained::default(),
            marked_time: None,
            lead: None,
            arrivals: Arrivals::default(),
            consumed: Some(LogPosition { term: Term(3), leader: NodeId(2), offset: Offset(900) }),
            checkpoint: Some(907),
            membership: Some(Bytes::from_static(b"members")),
            watermark_ms: 1_795_464_903_123,
            events: 1000,
            tally: Tally { counted: 900, duplicate: 70, quarantined: 30 },
            quarantined_entries: 1,
            clock_ms: 1_795_464_905_000,
            rollups: 12,
            rows_digest: 0x0123_4567_89ab_cdef,
            identities_digest: 7,
            erasures: Erasures::default(),
            breakdowns: None,
            unconverted: None,
            restore: RestoreProgress::default(),
        }
    }

    #[test]
    fn layout_with_a_restore_never_changes() {
        let phase = RestorePhase::Restoring { id: RestoreId(300), next: 9 };
        let restore = RestoreProgress { phase, totals: RecordTotals { rollups: 12, events: 900 } };
        let released =
            StateSummary { restore, breakdowns: Some(BreakdownTotals::default()), unconverted: Some(0), ..summary() };
        assert_eq!(StateSummary::decode_any(&golden::read("partition-state-v5")), Ok((released, true)));
        let summary = StateSummary { restore, ..summary() };
        assert_eq!(summary.encode()[0], VERSION_WITH_RESTORE);
        assert_eq!(StateSummary::decode_any(&summary.encode()), Ok((summary, true)));
    }

    #[test]
    fn layout_with_a_clock_mark_never_changes() {
        let marked_time = Some(MarkedTime { reached_ms: 1_795_464_900_000, latest_ms: 1_795_464_906_000 });
        let mut summary = StateSummary { marked_time, ..with_minutes(26..28) };
        summary.arrivals.limit(800, 1_795_464_000_000);
        golden::check("partition-state-v8", &summary.encode());
        assert_eq!(StateSummary::decode_any(&summary.encode()), Ok((summary.clone(), true)));

        summary.lead = Some(Lead { total_ms: 9_000_000, least_ms: 7_200_000 });
        summary.arrivals.raised_to_ms = 1_795_457_000_001;
        summary.arrivals.corrections = vec![
            Correction::Undone { offset: 810, to_ms: 1_795_464_100_000, start: 805 },
            Correction::Skipped { offset: 810, to_ms: 1_795_464_100_000, by_ms: 5000 },
            Correction::Back { offset: 820, to_ms: 1_795_457_000_000, lead_ms: 7_200_000, first_ms: 300 },
        ];
        golden::check("partition-state-v9", &summary.encode());
        assert_eq!(StateSummary::decode_any(&summary.encode()), Ok((summary, true)));
    }

    #[test]
    fn layout_with_erasures_never_changes() {
        let outcomes = [(800, Erased { apps: 1, hours: 2, events: 300 })].into();
        let erasures = Erasures { events: 300, revision_floor: 5, outcomes, ..Erasures::default() };
        let summary = StateSummary { erasures, ..summary() };
        golden::check("partition-state-v3", &summary.encode());
        assert_eq!(StateSummary::decode_any(&summary.encode()), Ok((summary, true)));
    }

    #[test]
    fn the_totals_of_rows_are_read_as_the_digest_of_what_has_to_be_converted() {
        let (mut digest, mut rollup) = (0, Rollup::default());
        for count in 1..100 {
            let outcome = Outcome::new(Some(if count % 10 == 0 { 500 } else { 200 }), None);
            rollup.record_with(outcome, [ResponseTime(count * 1000)].into_iter(), 0, &SketchConfig::default());
            // Also pins the hash of rollups with outcomes.
            digest ^= rollup_hash(b"a", &StoredRollup { revision: 1, rollup: rollup.clone() });
        }
        let mut breakdowns = BreakdownTotals::default();
        breakdowns.minutes_from = Hour(25);
        let summary = StateSummary { breakdowns: Some(breakdowns), unconverted: Some(digest), ..summary() };
        assert_eq!(StateSummary::decode_any(&golden::read("partition-state-v4")), Ok((summary, true)));
    }

    fn with_minutes(hours: std::ops::Range<u32>) -> StateSummary {
        let mut breakdowns = BreakdownTotals::default();
        breakdowns.add(Bucket::Day(Hour(24)), Checksum { count: 3, hash: 300 });
        hours
            .clone()
            .for_each(|hour| breakdowns.add(Bucket::Minutes(Hour(hour)), Checksum { count: 1, hash: hour.into() }));
        breakdowns.minutes_from = Hour(hours.start);
        breakdowns.begin_comparing(Hour(27));
        StateSummary { breakdowns: Some(breakdowns), ..summary() }
    }

    #[test]
    fn layout_with_segments_never_changes() {
        golden::check("partition-state-v6", &with_minutes(25..29).encode());
        assert_eq!(StateSummary::decode_any(&golden::read("partition-state-v6")), Ok((with_minutes(25..29), true)));
    }

    #[test]
    fn replicas_agree_although_an_older_version_has_expired_more_minutes() {
        assert_eq!(with_minutes(25..29).digest(), with_minutes(27..29).digest());
        assert_ne!(with_minutes(25..29).digest(), with_minutes(28..29).digest());
    }

    #[test]
    fn layout_never_changes() {
        golden::check("partition-state-v2", &summary().encode());
        assert_eq!(StateSummary::decode(&golden::read("partition-state-v2")), Ok(summary()));
        assert_eq!(StateSummary::decode_any(&golden::read("partition-state-v2")), Ok((summary(), true)));
        assert_eq!(StateSummary::decode_any(&golden::read("partition-state-v1")), Ok((summary(), false)));
        assert!(StateSummary::decode(&golden::read("partition-state-v1")).is_err());
        assert_eq!(StateSummary::decode(&StateSummary::default().encode()), Ok(StateSummary::default()));
    }

    #[test]
    fn any_flipped_bit_is_rejected() {
        let good = summary().encode();
        for bit in 0..good.len() * 8 {
            let mut bytes = good.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(StateSummary::decode(&bytes).is_err(), "bit {bit}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_behind_a_good_checksum_are_read_without_panic(bytes: Vec<u8>) {
            let mut sealed = codec::begin(VERSION);
            sealed.extend_from_slice(&bytes);
            let _ = StateSummary::decode(&codec::seal(sealed));
        }
    }
}
