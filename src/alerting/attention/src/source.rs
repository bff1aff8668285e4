//! Lets the detector read through scans.

use crate::handle::Attention;
use async_trait::async_trait;
use cluster_base::PartitionId;
use cluster_base::environment::lock;
use futures::{StreamExt as _, TryStreamExt as _};
use hourmark_detect::{Edge, RollupPage, RollupPages, RollupSource, Selection};
use hourmark_model::domain::{AppId, EventTime, Hour, Minute, SketchConfig, slot_of};
use hourmark_model::format::PrometheusSource;
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::request::Consistency;
use hourmark_query::response::AsOf;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{PartialPage, Scan};
use hourmark_scan::Forgotten;
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// The scans of one check.
pub struct Scans {
    query: Query,
    consistency: Consistency,
    /// The oldest state of each partition that was read at this node, ascending by partition.
    as_of: Arc<Mutex<Vec<AsOf>>>,
}

impl Attention {
    /// Returns linearizable scans for the evaluator; `None` while the cluster keeps no minutes.
    pub fn detection_source(&self) -> Option<impl RollupSource + use<>> {
        self.query.conditions().minutes_from().map(|_| Scans::new(&self.query, Consistency::Linearizable))
    }
}

impl Scans {
    pub fn new(query: &Query, consistency: Consistency) -> Scans {
        Scans { query: query.clone(), consistency, as_of: Arc::default() }
    }

    pub fn as_of(&self) -> Vec<AsOf> {
        lock(&self.as_of).clone()
    }
}

#[async_trait]
impl RollupSource for Scans {
    fn partitions(&self) -> Vec<u16> {
        self.query.all_partitions().into_iter().map(|partition| partition.0).collect()
    }

    fn partition_of(&self, app: &str) -> u16 {
        self.query.partition_of(slot_of(app)).0
    }

    fn has_histograms(&self, app: &AppId, minutes: Range<Minute>) -> bool {
        self.query.has_histograms(app, &minutes)
    }

    fn read_until(&self, app: &AppId) -> Option<EventTime> {
        // The detector allows for the interval of the scrapes itself.
        self.query.app_read_until(app).map(|until| EventTime(until.0 + PrometheusSource::SCRAPE_INTERVAL_MS))
    }

    async fn scan(&self, partition: u16, selection: Selection) -> Result<RollupPages, hourmark_detect::Error> {
        let Selection { apps, after, routes, labels, periods, times } = selection;
        if periods.0.is_empty() {
            return Ok(futures::stream::empty().boxed());
        }
        let scan = Scan { routes, labels, times, ..Scan::new(apps, periods, Reduction::Apps) };
        let pages =
            self.query.partial_pages(PartitionId(partition), scan, after, &self.consistency).await.map_err(convert)?;
        let as_of = self.as_of.clone();
        let series = move |PartialPage { page: (page, at), undivided }| {
            let mut as_of = lock(&as_of);
            if let Some(at) = at
                && let Err(index) = as_of.binary_search_by_key(&at.partition, |known| known.partition)
            {
                as_of.insert(index, at);
            }
            RollupPage { series: page.series, undivided }
        };
        Ok(pages.map_ok(series).map_err(convert).boxed())
    }

    fn has_calls(&self) -> bool {
        self.query.conditions().event_settings().calls == Some(true)
    }

    async fn edges(&self, hours: Range<Hour>) -> Result<Vec<Edge>, hourmark_detect::Error> {
        self.query.edges(hours, &self.consistency).await.map_err(convert)
    }

    fn retained_from(&self) -> Hour {
        let conditions = self.query.conditions();
        conditions.minutes_from().unwrap_or_else(|| conditions.now().hour())
    }

    async fn forgotten(&self, partition: u16, hour: Hour) -> Result<Option<Forgotten>, hourmark_detect::Error> {
        self.query.forgotten(PartitionId(partition), hour).await.map_err(convert)
    }

    async fn compute(&self, work: Box<dyn FnOnce() + Send>) {
        self.query.compute(work).await;
    }

    fn sketch(&self) -> &SketchConfig {
        &self.query.settings().sketch
    }
}

fn convert(error: Error) -> hourmark_detect::Error {
    match error {
        Error::Failed(reason) => hourmark_detect::Error::Failed(reason),
        other => hourmark_detect::Error::Unavailable(other.to_string()),
    }
}
