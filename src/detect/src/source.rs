//! What a check needs from the rest of the system.

use async_trait::async_trait;
use futures::stream::BoxStream;
use hourmark_model::domain::{Hour, SketchConfig};
use hourmark_scan::{AppFilter, LabelFilter, RouteFilter, SeriesRollups, Spans};

/// Runs scans and computations.
#[async_trait]
pub trait Source: Send + Sync {
    /// Returns the series that have events. The total of an app comes before its groups, whose names are in `route`.
    async fn scan(&self, selection: Selection) -> Result<Pages, Error>;

    /// Runs work that takes too long for an async thread.
    async fn compute(&self, work: Box<dyn FnOnce() + Send>);

    /// Returns the configuration of all sketches.
    fn sketch(&self) -> &SketchConfig;
}

/// The result of a scan.
pub type Pages = BoxStream<'static, Result<Vec<SeriesRollups>, Error>>;

/// What a scan reads. Either `routes` or `labels` is `Merged`.
#[derive(Debug, Clone)]
pub struct Selection {
    /// The apps. None fits two of the filters.
    pub apps: Vec<AppFilter>,
    /// Their routes.
    pub routes: RouteFilter,
    /// Their labels.
    pub labels: LabelFilter,
    /// The periods, which do not overlap.
    pub periods: Spans,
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
        Selection { apps, routes: RouteFilter::Merged, labels: LabelFilter::Merged, periods }
    }
}
