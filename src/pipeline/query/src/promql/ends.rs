//! Decides where the ranges of a selector end if sources read some of its apps. A source is always a few minutes behind.
//!
//! The series of an app end where that app's data ends. A sum over apps covers the same minutes for all of them, because the leaders add
//! them up. It therefore ends with its earliest source, but a lagging source never holds back the other apps.

use hourmark_model::domain::{EventTime, Minute};
use hourmark_model::format::PrometheusSource;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Where the data of a source ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DataEnd {
    /// The first minute that is not complete.
    pub minute: Minute,
    /// Whether that is too long ago to stand for the present.
    pub is_lagging: bool,
}

/// The ends of the series of a selector. By default, no source limits them.
#[derive(Debug, Clone)]
pub struct Ends {
    /// Each end once. `None` is the present.
    distinct: Vec<Option<DataEnd>>,
    /// The places of the ends of some apps. All other series have the first end.
    of_apps: Arc<BTreeMap<String, usize>>,
}

impl DataEnd {
    /// Returns the end of a source that has read the requests before `read_until`.
    pub fn new(read_until: EventTime, now: EventTime) -> DataEnd {
        let usual_delay_ms = PrometheusSource::LAG_MS_MAX + PrometheusSource::SCRAPE_INTERVAL_MS;
        DataEnd { minute: Minute::at(read_until), is_lagging: now.0 > read_until.0 + usual_delay_ms }
    }
}

impl Default for Ends {
    fn default() -> Ends {
        Ends::common(None)
    }
}

impl Ends {
    /// Gives each of these apps its own end.
    pub fn of_each(apps: BTreeMap<String, DataEnd>) -> Ends {
        let mut distinct = Vec::from_iter(apps.values().copied().map(Some).chain([None]));
        distinct.sort_unstable();
        distinct.dedup();
        let place = |end: DataEnd| distinct.partition_point(|other| *other < Some(end));
        let of_apps = Arc::new(apps.into_iter().map(|(app, end)| (app, place(end))).collect());
        Ends { distinct, of_apps }
    }

    /// Returns the end of a sum. `apps` has the end of each of its parts, with `None` for those that no source reads.
    pub fn of_sum(apps: &[Option<DataEnd>]) -> Ends {
        let earliest = apps.iter().flatten().filter(|end| !end.is_lagging).min().copied();
        let latest = || apps.iter().copied().max().flatten().filter(|_| !apps.contains(&None));
        Ends::common(earliest.or_else(latest))
    }

    /// Returns each end once.
    pub fn iter(&self) -> impl Iterator<Item = Option<DataEnd>> {
        self.distinct.iter().copied()
    }

    /// Returns the place of an app's end in [`Ends::iter`].
    pub fn place_of(&self, app: &str) -> usize {
        self.of_apps.get(app).copied().unwrap_or(0)
    }

    fn common(end: Option<DataEnd>) -> Ends {
        Ends { distinct: vec![end], of_apps: Arc::default() }
    }
}
