//! Distinguishes imported history from late events. Pure.
//!
//! A late event corrects an hour that readers considered complete. Imported history only fills hours that had no
//! events. So when an app receives events that are more than a day late, the aggregator looks up the surrounding hours.
//! The hours without events are the import's *gaps*. Events that the import adds to its gaps are not late.
//!
//! A partition without live events has a second problem: the import itself advances the watermark, and its parallel requests overtake
//! each other. Such an import is a *backfill*. For its requests, the hours that were open when it began stay open.
//!
//! Only the leader tracks imports, and only in memory. Its checkpoints contain the result, so replicas agree. A new
//! leader sees that partly imported hours already have events, and marks their remaining events as late.

use super::hour_set::HourSet;
use super::watermark::Watermark;
use hourmark_model::domain::{AppId, Hour, MS_PER_HOUR};
use hourmark_model::format::{Part, WriteId};
use hourmark_scan::FilledHours;
use std::collections::BTreeMap;

/// Events for hours that were sealed more recently do not begin an import. Their sender was delayed, and readers should
/// notice that.
const HISTORY_AFTER_HOURS: u64 = 24;
/// An app's import is over when it has had no old event for this long, by the stamps in the log.
const IDLE_MS: u64 = 60_000;
/// A request with this many events for the partition continues an import, regardless of its producer. A smaller request
/// continues the import only if it comes from the producer that began it.
const BULK_EVENTS: u32 = 64;
/// A watermark that is further behind the clock shows that the partition has no live events. That of an idle partition moves once
/// an hour, so it is never this far behind.
const BEHIND_MS: u64 = 2 * MS_PER_HOUR;
/// The most runs of hours that all imports together remember, in about 32 MB. At this limit no further hours are looked
/// up, and old events in those hours are late.
const RUNS_MAX: usize = 1 << 21;
/// The most apps whose imports are remembered, in about 25 MB. Old events of further apps are late.
const APPS_MAX: usize = 1 << 17;

/// The imports in progress.
#[derive(Debug, Default)]
pub struct Imports {
    apps: BTreeMap<AppId, Import>,
    /// The import that consists of the last request alone, if that came beside another one of its app.
    alone: Import,
    /// The runs of hours that `apps` remember.
    runs: usize,
    /// When finished imports were last removed.
    swept_ms: u64,
    /// The latest backfill, which may be over.
    backfill: Option<Backfill>,
}

#[derive(Debug)]
struct Backfill {
    /// The write that began it.
    first: WriteId,
    /// The hours before this one were sealed when it began.
    sealed_hours: u64,
    began_ms: u64,
    last_ms: u64,
}

#[derive(Debug, Default)]
struct Import {
    /// The write that began it.
    first: Option<WriteId>,
    last_ms: u64,
    /// The hours that were looked up. Each is looked up once, before the import itself fills it.
    known: HourSet,
    /// The hours that had no events when they were looked up.
    gaps: HourSet,
}

/// The request that events came with.
#[derive(Clone, Copy)]
pub struct Arrival<'a> {
    /// Its part of the entry.
    pub part: &'a Part,
    /// The entry's stamp.
    pub stamp_ms: u64,
    /// Hours before this one are sealed for it, see [`Imports::arrive`].
    pub sealed_hours: u64,
}

impl Imports {
    /// Decides which hours are sealed for a request, and begins a backfill if the request is the first of one. `watermark`: as it was
    /// before the entry.
    pub fn arrive<'a>(&mut self, part: &'a Part, stamp_ms: u64, watermark: Watermark) -> Arrival<'a> {
        let sealed_hours = watermark.sealed_hours();
        self.backfill.take_if(|backfill| backfill.is_over(stamp_ms));
        if self.backfill.is_none()
            && part.events >= BULK_EVENTS
            && stamp_ms.saturating_sub(watermark.reached_ms()) > BEHIND_MS
            && let Some(identity) = &part.identity
        {
            self.backfill =
                Some(Backfill { first: identity.clone(), sealed_hours, began_ms: stamp_ms, last_ms: stamp_ms });
        }
        let backfill = self.backfill.as_ref().filter(|backfill| backfill.includes(part));
        Arrival { part, stamp_ms, sealed_hours: backfill.map_or(sealed_hours, |backfill| backfill.sealed_hours) }
    }

    /// Extends the backfill if a request has nothing but history. Live traffic must not extend it, or none of it would ever be late.
    pub fn extend_backfill(&mut self, arrival: Arrival<'_>, newest_ms: u64) {
        if let Some(backfill) = &mut self.backfill
            && backfill.includes(arrival.part)
            && backfill.began_ms.saturating_sub(newest_ms) > BEHIND_MS
        {
            backfill.last_ms = arrival.stamp_ms;
        }
    }

    /// Returns whether a backfill is in progress.
    pub fn is_backfilling(&self, now_ms: u64) -> bool {
        self.backfill.as_ref().is_some_and(|backfill| !backfill.is_over(now_ms))
    }

    /// The hours in which a request's events of one app are not late, although they are sealed. `hours`: those of the events.
    /// `filled` says which hours of the app have events, around an hour.
    pub fn gaps(
        &mut self,
        name: &str,
        hours: impl Iterator<Item = Hour>,
        arrival: Arrival<'_>,
        filled: impl Fn(&AppId, Hour) -> FilledHours,
    ) -> Option<&HourSet> {
        let Arrival { part, stamp_ms, sealed_hours } = arrival;
        let mut old = hours.filter(|hour| u64::from(hour.0) + HISTORY_AFTER_HOURS < sealed_hours).peekable();
        let has_old = old.peek().is_some();
        if !has_old && self.apps.is_empty() {
            return None;
        }
        self.sweep(stamp_ms);
        let app = || AppId::stored(name).expect("a checked batch holds app ids only");
        let has_room = self.apps.len() < APPS_MAX;
        let is_continued = |import: &Import| {
            part.events >= BULK_EVENTS
                || import
                    .first
                    .as_ref()
                    .zip(part.identity.as_ref())
                    .is_some_and(|(first, next)| first.has_sender_of(next))
        };
        let is_alone = match self.apps.get(name) {
            Some(import) => !is_continued(import),
            None if has_old && has_room => {
                self.apps.insert(app(), Import { first: part.identity.clone(), ..Import::default() });
                false
            }
            None => return None,
        };
        self.alone = Import::default();
        let import = if is_alone { &mut self.alone } else { self.apps.get_mut(name)? };
        let others = if is_alone { 0 } else { self.runs - import.runs() };
        for hour in old {
            import.last_ms = stamp_ms;
            if !import.known.contains(hour) && others + import.runs() < RUNS_MAX {
                import.note(filled(&app(), hour), sealed_hours);
            }
        }
        if !is_alone {
            self.runs = others + import.runs();
        }
        Some(&import.gaps)
    }

    /// Forgets the imports that are over, once a second at most.
    fn sweep(&mut self, stamp_ms: u64) {
        if stamp_ms >= self.swept_ms.saturating_add(1000) {
            self.apps.retain(|_, import| stamp_ms.saturating_sub(import.last_ms) < IDLE_MS);
            self.runs = self.apps.values().map(Import::runs).sum();
            self.swept_ms = stamp_ms;
        }
    }
}

impl Backfill {
    fn includes(&self, part: &Part) -> bool {
        part.events >= BULK_EVENTS || part.identity.as_ref().is_some_and(|identity| identity.has_sender_of(&self.first))
    }

    fn is_over(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.last_ms) >= IDLE_MS
    }
}

impl Import {
    fn runs(&self) -> usize {
        self.known.runs() + self.gaps.runs()
    }

    /// Notes what a lookup has found about hours that were not known yet.
    fn note(&mut self, FilledHours { span, mut hours }: FilledHours, sealed_hours: u64) {
        // Hours that are still open get their events in time, and what comes after that is late.
        let span = span.start..span.end.min(Hour(u32::try_from(sealed_hours).unwrap_or(u32::MAX)));
        hours.retain(|hour| span.contains(hour));
        hours.sort_unstable();
        let mut filled = HourSet::default();
        hours.into_iter().for_each(|hour| filled.add(hour..Hour(hour.0 + 1)));
        for unknown in self.known.missing(span.clone()) {
            filled.missing(unknown).into_iter().for_each(|gap| self.gaps.add(gap));
        }
        self.known.add(span);
    }
}
