//! What a check needs from the rest of the system.

use async_trait::async_trait;
use futures::stream::BoxStream;
use hourmark_analysis::topology::Edge;
use hourmark_model::domain::{AppId, EventTime, Hour, Minute, SketchConfig};
use hourmark_scan::{AppFilter, Forgotten, LabelFilter, RouteFilter, SeriesRollups, Spans, TimeFilter};
use std::collections::BTreeSet;
use std::ops::Range;

/// Runs scans and computations.
#[async_trait]
pub trait RollupSource: Send + Sync {
    /// Returns all partitions. Each can fail by itself.
    fn partitions(&self) -> Vec<u16>;

    /// Returns the partition of an app.
    fn partition_of(&self, app: &str) -> u16;

    /// Returns the series of a partition that have events. The series that match one filter are in ascending order of their apps.
    async fn scan(&self, partition: u16, selection: Selection) -> Result<RollupPages, Error>;

    /// Returns whether the cluster stores calls.
    fn has_calls(&self) -> bool;

    /// Returns whether an app is counted from histograms in any of these minutes.
    fn has_histograms(&self, _app: &AppId, _minutes: Range<Minute>) -> bool {
        false
    }

    /// Returns the time before which all requests of an app have arrived, if a source reads them from Prometheus.
    fn read_until(&self, _app: &AppId) -> Option<EventTime> {
        None
    }

    /// Returns the targets that any app has called in these hours, the busiest first.
    async fn edges(&self, hours: Range<Hour>) -> Result<Vec<Edge>, Error>;

    /// Returns the first hour that the retention of minutes covers.
    fn retained_from(&self) -> Hour;

    /// Returns which minutes a partition has lost, if the loss includes `hour`.
    async fn forgotten(&self, partition: u16, hour: Hour) -> Result<Option<Forgotten>, Error>;

    /// Runs work that takes too long for an async thread.
    async fn compute(&self, work: Box<dyn FnOnce() + Send>);

    /// Returns the configuration of all sketches.
    fn sketch(&self) -> &SketchConfig;
}

/// The result of a scan.
pub type RollupPages = BoxStream<'static, Result<RollupPage, Error>>;

/// A part of the result of a scan.
#[derive(Debug)]
pub struct RollupPage {
    /// The total of an app comes before its groups, whose names are in `route`.
    pub series: Vec<SeriesRollups>,
    /// The latest hour that a period covers only in part, and for which some app has no minutes. That app's events of the hour are missing
    /// from the result.
    pub undivided: Option<Hour>,
}

/// What a scan reads. Either `routes` or `labels` is `Merged`, except for the operations of one target.
#[derive(Debug, Clone, PartialEq)]
pub struct Selection {
    /// The apps. No app matches more than one filter.
    pub apps: Vec<AppFilter>,
    /// If set, only the apps that sort after this app are read.
    pub after: Option<AppId>,
    /// Their routes.
    pub routes: RouteFilter,
    /// Their labels.
    pub labels: LabelFilter,
    /// The periods, which do not overlap.
    pub periods: Spans,
    /// The minutes of the periods that count.
    pub times: TimeFilter,
}

/// Why a scan failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A period begins or ends within this hour, which has no minutes.
    #[error("the hour {0} has no minutes")]
    NoMinutes(Hour),
    /// The same scan may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// A replica is damaged.
    #[error("{0}")]
    Failed(String),
}

impl Selection {
    /// Selects each app as a whole.
    pub(crate) fn new(apps: Vec<AppFilter>, periods: Spans) -> Selection {
        Selection {
            apps,
            after: None,
            routes: RouteFilter::Merged,
            labels: LabelFilter::Merged,
            periods,
            times: TimeFilter::default(),
        }
    }
}

/// Returns the partitions that can have any of these apps.
pub(crate) fn partitions_of(source: &dyn RollupSource, apps: &[AppFilter]) -> BTreeSet<u16> {
    if apps.iter().any(|apps| apps.is_prefix) {
        return source.partitions().into_iter().collect();
    }
    apps.iter().map(|app| source.partition_of(&app.text)).collect()
}
