//! When the requests of some apps are counted from their histograms instead of their spans.
//!
//! Stored events do not say where they come from. A period is therefore kept after its end, and queries look it up to mark their results.

use super::{BucketBounds, Minute};
use crate::format::SourceId;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A range of event times in which histograms count for some apps. It is stored with postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistogramPeriod {
    /// The name of an app, or a prefix that is followed by `*`.
    pub apps: String,
    /// Its first minute.
    pub from: Minute,
    /// The first minute after it; `None` until the apps are switched back.
    pub to: Option<Minute>,
    /// The metric to read in preference to the usual ones.
    pub metric: Option<String>,
    /// Holds for all its events. A node widens it before it stores coarser ones.
    pub bounds: BucketBounds,
    /// The only source whose histograms count; `None` for those that arrive over OTLP. A period with a source has the name of one app,
    /// and wins over any other. The layout of the settings has it in a place of its own.
    #[serde(skip)]
    pub source: Option<PeriodSource>,
}

/// The source that owns a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeriodSource {
    /// Its ID.
    pub id: SourceId,
    /// Its name, for people.
    pub name: String,
    /// The scrapes before this offset do not count, because an earlier source has read them.
    pub first_offset: u64,
    /// The offset at which it has given the app up, so that another source can continue the period there.
    pub released_at: Option<u64>,
}

impl PeriodSource {
    /// Returns the owner of a new period.
    pub fn new(id: SourceId, name: &str) -> PeriodSource {
        PeriodSource { id, name: name.to_owned(), first_offset: 0, released_at: None }
    }
}

impl HistogramPeriod {
    /// The most periods of a cluster. Each resource of an export, and each query, is compared with each of them.
    pub const COUNT_MAX: usize = 5000;

    /// Returns whether it counts the histograms of this source, or with `None` those that arrive over OTLP.
    pub fn is_of(&self, source: Option<SourceId>) -> bool {
        self.source.as_ref().map(|source| source.id) == source
    }

    /// Returns whether it applies to an app.
    pub fn has_app(&self, app: &str) -> bool {
        self.apps.strip_suffix('*').map_or(self.apps == app, |prefix| app.starts_with(prefix))
    }

    /// Returns whether it applies to any name that begins with `prefix`.
    pub fn has_app_with(&self, prefix: &str) -> bool {
        self.has_app(prefix) || self.apps.trim_end_matches('*').starts_with(prefix)
    }

    /// Returns its minutes.
    pub fn minutes(&self) -> Range<Minute> {
        self.from..self.to.unwrap_or(Minute(u32::MAX))
    }

    /// Returns whether it has any of these minutes.
    pub fn overlaps(&self, minutes: &Range<Minute>) -> bool {
        self.from < minutes.end && self.to.is_none_or(|to| minutes.start < to)
    }

    /// Returns the bounds that hold in some minutes; `None` if none of the periods overlaps them.
    pub fn bounds_in<'a>(
        periods: impl IntoIterator<Item = &'a HistogramPeriod>,
        minutes: &Range<Minute>,
    ) -> Option<BucketBounds> {
        let overlapping = periods.into_iter().filter(|period| period.overlaps(minutes));
        overlapping.map(|period| period.bounds.clone()).reduce(|all, next| all.union(&next))
    }
}
