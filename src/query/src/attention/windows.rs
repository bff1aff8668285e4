//! Chooses the periods that are compared. Pure.

use hourmark_model::domain::{EventTime, Hour, MINUTES, Minute, Resolution};
use hourmark_scan::Spans;
use std::ops::Range;

/// The complete minutes of the long window.
pub const LONG_MINUTES: u32 = 15;
/// The complete minutes of the short window.
pub const SHORT_MINUTES: u32 = 3;
/// The complete minutes without events before an app can be silent. Senders may hold events back for one of them.
pub const SILENT_MINUTES: u32 = 2;
/// How far back the start of a problem is searched, in minutes.
pub const HISTORY_MINUTES: u32 = 120;

/// How many hours ago the same time was last week and yesterday.
const DAYS_AGO_HOURS: [u32; 2] = [7 * 24, 24];

/// The places of the references in [`Windows::spans`]: last week, yesterday and the previous hour.
pub const REFERENCES: Range<usize> = 0..3;
/// The places that make up the long window.
pub const LONG: Range<usize> = 3..6;
/// The places that make up the short window.
pub const SHORT: Range<usize> = 4..6;
/// The place of the last [`SILENT_MINUTES`] and the running minute.
pub const NEWEST: usize = 5;

/// The periods of a check at one time.
#[derive(Debug, Clone)]
pub struct Windows {
    /// The time of the check.
    pub at: EventTime,
    /// The periods, which do not overlap.
    pub spans: Spans,
}

impl Windows {
    /// Returns the periods for a time; `None` if it has no week before it.
    pub fn new(at: EventTime) -> Option<Windows> {
        let running = Minute::at(at).0;
        if running < 8 * 24 * MINUTES {
            return None;
        }
        let ago = |minutes: u32| Minute(running - minutes);
        let mut spans: Vec<_> = DAYS_AGO_HOURS.into_iter().map(|hours| hours_around(ago(hours * MINUTES))).collect();
        spans.extend([
            Minute::all_of(Hour(ago(LONG_MINUTES).hour().0 - 1)),
            ago(LONG_MINUTES)..ago(SHORT_MINUTES),
            ago(SHORT_MINUTES)..ago(SILENT_MINUTES),
            ago(SILENT_MINUTES)..Resolution::Minute.ceil(at),
        ]);
        Some(Windows { at, spans: Spans(spans) })
    }

    /// Returns the periods for new apps: the previous hour goes on until the long window begins, which takes more rows to read.
    pub fn for_new_apps(&self) -> Windows {
        let mut windows = self.clone();
        windows.spans.0[REFERENCES.end - 1].end = self.start();
        windows
    }

    /// Returns the first minute of the long window.
    pub fn start(&self) -> Minute {
        self.spans.0[LONG.start].start
    }

    /// Returns the end of both windows.
    pub fn end(&self) -> Minute {
        self.spans.0[NEWEST].end
    }

    /// Returns how many minutes of these periods have passed.
    pub fn minutes(&self, places: Range<usize>) -> f64 {
        let end = self.spans.0[places.end - 1].end.start().min(self.at);
        (end.0 - self.spans.0[places.start].start.start().0) as f64 / 60_000.0
    }

    /// Returns the periods directly before and after this time, last week and then yesterday: 15 minutes each, or whole hours.
    pub fn same_times(&self, resolution: Resolution) -> Vec<Range<Minute>> {
        let around = |hours: u32| {
            let time = Minute(Minute::at(self.at).0 - hours * MINUTES);
            let (middle, length) = match resolution {
                Resolution::Hour => (hours_around(time).start.0 + MINUTES, MINUTES),
                _ => (time.0, LONG_MINUTES),
            };
            [Minute(middle - length)..Minute(middle), Minute(middle)..Minute(middle + length)]
        };
        DAYS_AGO_HOURS.into_iter().flat_map(around).collect()
    }
}

/// Returns the two whole hours that reach at least 30 minutes to either side of a time.
fn hours_around(time: Minute) -> Range<Minute> {
    let start = Minute::of(Minute(time.0 - MINUTES / 2).hour());
    start..Minute(start.0 + 2 * MINUTES)
}
