//! Tells imported history from late events. Pure.
//!
//! A late event corrects an hour that readers took for complete. History corrects nothing: it fills hours that had no events. So
//! when an app gets events that are more than a day late, the *gap* around them is looked up, which is the run of its hours that
//! have no events yet. What the import then puts into that gap is not late.
//!
//! Only the leader knows this, and only in memory. Its checkpoints carry the result, so replicas agree. A new leader finds the
//! hours that were half imported filled, and calls the rest of their events late.

use crate::domain::{AppId, Hour, ProducerId};
use crate::format::Part;
use std::collections::BTreeMap;
use std::ops::Range;

/// Events of hours that were sealed less long ago begin no import: their sender was held up, and readers should notice.
const HISTORY_AFTER_HOURS: u64 = 24;
/// An app's import is over when it has had no old event for this long, by the stamps in the log.
const IDLE_MS: u64 = 60_000;
/// A request with this many events for the partition continues an import, whoever sends it. A smaller one does so only if it is of
/// the producer that began the import.
const BULK_EVENTS: u32 = 64;
/// An import of an app looks nothing more up once it has found this many gaps, or runs of filled hours. A lookup may read the disk,
/// so events that are strewn among filled hours must not each cause one.
const RANGES_MAX: usize = 4;
/// Most apps whose import is remembered, in some 25 MB. Old events of further ones are late.
const APPS_MAX: usize = 1 << 17;

/// The imports that are under way.
#[derive(Debug, Default)]
pub struct Imports {
    apps: BTreeMap<AppId, Import>,
    /// When those that are over were last forgotten.
    swept_ms: u64,
}

#[derive(Debug, Default)]
struct Import {
    producer: Option<ProducerId>,
    last_ms: u64,
    /// What each lookup has found: a gap, or hours that had events.
    gaps: HourRanges,
    filled: HourRanges,
}

/// A few ranges of hours.
#[derive(Debug, Clone, Default)]
pub struct HourRanges([Range<u32>; RANGES_MAX]);

impl HourRanges {
    /// Whether the hour is in one of them.
    pub fn contains(&self, hour: Hour) -> bool {
        self.0.iter().any(|gap| gap.contains(&hour.0))
    }

    fn is_full(&self) -> bool {
        !self.0[RANGES_MAX - 1].is_empty()
    }

    fn add(&mut self, hours: Range<u32>) {
        self.0.rotate_right(1);
        self.0[0] = hours;
    }
}

/// The request that events came with.
#[derive(Clone, Copy)]
pub struct Arrival<'a> {
    /// Its part of the entry.
    pub part: &'a Part,
    /// The entry's stamp.
    pub stamp_ms: u64,
    /// Hours before this one were sealed when the entry came.
    pub sealed_hours: u64,
}

impl Imports {
    /// The hours in which a request's events of one app are not late, although they are sealed. `hours`: those of the events.
    /// `filled` returns hours of the app that have events: at least the nearest ones before an hour and from it on.
    pub fn gaps(
        &mut self,
        name: &str,
        hours: impl Iterator<Item = Hour>,
        arrival: Arrival<'_>,
        filled: impl Fn(&AppId, Hour) -> Vec<Hour>,
    ) -> Option<HourRanges> {
        let Arrival { part, stamp_ms, sealed_hours } = arrival;
        let mut old = hours.filter(|hour| u64::from(hour.0) + HISTORY_AFTER_HOURS < sealed_hours).peekable();
        let has_old = old.peek().is_some();
        if !has_old && self.apps.is_empty() {
            return None;
        }
        self.sweep(stamp_ms);
        let producer = part.identity.as_ref().map(|identity| &identity.producer);
        let app = || AppId::new(name).expect("a checked batch holds app ids only");
        let has_room = self.apps.len() < APPS_MAX;
        let mut alone = Import::default();
        let import = match self.apps.get_mut(name) {
            Some(import) if part.events >= BULK_EVENTS => import,
            Some(import) if producer.is_some() && import.producer.as_ref() == producer => import,
            Some(_) => &mut alone,
            None if has_old && has_room => {
                self.apps.entry(app()).or_insert(Import { producer: producer.cloned(), ..Import::default() })
            }
            None => return None,
        };
        for hour in old {
            import.last_ms = stamp_ms;
            if [&import.gaps, &import.filled].iter().all(|found| !found.contains(hour) && !found.is_full()) {
                import.note(hour, filled(&app(), hour), sealed_hours);
            }
        }
        Some(import.gaps.clone())
    }

    /// Forgets the imports that are over, once a second at most.
    fn sweep(&mut self, stamp_ms: u64) {
        if stamp_ms >= self.swept_ms.saturating_add(1000) {
            self.apps.retain(|_, import| stamp_ms.saturating_sub(import.last_ms) < IDLE_MS);
            self.swept_ms = stamp_ms;
        }
    }
}

impl Import {
    /// Notes the gap around `hour`, or the run of filled hours around it.
    fn note(&mut self, hour: Hour, mut filled: Vec<Hour>, sealed_hours: u64) {
        filled.sort_unstable();
        match filled.chunk_by(|one, next| next.0 - one.0 <= 1).find(|run| run.contains(&hour)) {
            Some(run) => self.filled.add(run[0].0..run[run.len() - 1].0.saturating_add(1)),
            None => {
                let (before, after) = filled.split_at(filled.partition_point(|other| *other < hour));
                // Hours that are still open get their events in time, and what comes after that is late.
                let open = u32::try_from(sealed_hours).unwrap_or(u32::MAX);
                let end = after.first().map_or(open, |after| after.0.min(open));
                self.gaps.add(before.last().map_or(0, |before| before.0 + 1)..end);
            }
        }
    }
}
