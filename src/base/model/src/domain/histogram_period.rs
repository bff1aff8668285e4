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
    /// The source whose histograms count; `None` for those that arrive over OTLP. A period with a source has the name of one app, and wins
    /// over those without. Each source of an app has a period of its own. The layout of the settings has it in a place of its own.
    #[serde(skip)]
    pub source: Option<PeriodSource>,
    /// Whether it has begun without a command, because its app had no spans. It then ends when spans arrive. The layout of the settings
    /// has it in a place of its own.
    #[serde(skip)]
    pub is_automatic: bool,
}

/// The source of a period, and which scrapes of the period's app it has read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeriodSource {
    /// Its ID.
    pub id: SourceId,
    /// Its name, for people.
    pub name: String,
    /// The scrapes before this offset were counted by an earlier source. Only 0.8.0 has set it.
    pub first_offset: u64,
    /// The offset at which it has stopped to read the app.
    pub released_at: Option<u64>,
    /// `None` while only 0.8.0 has read the app, which stored no points. The layout of the settings has it in a place of its own.
    #[serde(skip)]
    pub points: Option<SourcePoints>,
}

/// What the table of points has of the scrapes that a source has read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourcePoints {
    /// The first minute of the scrapes. The requests of the first scrape are earlier, so the period can be too.
    pub read_from: Minute,
    /// The offsets of the history that the source had not read when it stopped to read the app.
    pub unread: [u64; 2],
    /// When the source began to read the app. Until a day later, the table has all its points, however old the scrapes are.
    pub added: Minute,
    /// The earlier scrapes were read by 0.8.0, so the table lacks their points.
    pub stored_from: Minute,
    /// A part of each address. The sources of an app share it. An app that was erased gets a new one, so that it can be imported again.
    pub generation: u64,
}

impl PeriodSource {
    /// Returns the source of a new period, which reads the scrapes from `read_from` on. `others` are the app's periods so far.
    pub fn new<'a>(
        id: SourceId,
        name: &str,
        read_from: Minute,
        others: impl IntoIterator<Item = &'a HistogramPeriod>,
    ) -> PeriodSource {
        let generation = PeriodSource::generation_of(others).unwrap_or(id.0);
        let points =
            Some(SourcePoints { read_from, unread: [0; 2], added: read_from, stored_from: Minute(0), generation });
        PeriodSource { id, name: name.to_owned(), first_offset: 0, released_at: None, points }
    }

    /// Returns the [generation](SourcePoints::generation) that the periods of an app have, if any.
    pub fn generation_of<'a>(periods: impl IntoIterator<Item = &'a HistogramPeriod>) -> Option<u64> {
        periods.into_iter().find_map(|period| Some(period.source.as_ref()?.points?.generation))
    }
}

impl HistogramPeriod {
    /// The most periods of a cluster. Each resource of an export, and each query, is compared with each of them.
    pub const COUNT_MAX: usize = 5000;

    /// Returns a period for the histograms that arrive over OTLP, without an end and without events so far.
    pub fn new(apps: &str, from: Minute) -> HistogramPeriod {
        let (apps, bounds) = (apps.to_owned(), BucketBounds::NARROWEST);
        HistogramPeriod { apps, from, to: None, metric: None, bounds, source: None, is_automatic: false }
    }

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
