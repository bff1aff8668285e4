//! Follows how far each source has read Prometheus, on every node. A source that lags then causes warnings, and no incidents about
//! silent apps.

use crate::definitions::Definitions;
use crate::messages;
use cluster::Cluster;
use cluster::environment::{Environment, lock};
use futures::future::join_all;
use hourmark_model::domain::{EventTime, MS_PER_MINUTE, Minute};
use hourmark_model::format::{PrometheusSource, SourceId, SourceMode};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// After an outage of Prometheus, the requests of that time arrive only with the next scrape of each target.
const GRACE_MS: u64 = 2 * MS_PER_MINUTE;

/// The lags of all sources that read Prometheus. Cheap to clone.
#[derive(Clone)]
pub struct Lags {
    definitions: Definitions,
    known: Arc<Mutex<BTreeMap<SourceId, Lag>>>,
}

/// What this node has learned about one source.
#[derive(Debug, Default)]
struct Lag {
    name: String,
    is_active: bool,
    /// The history that it has not imported yet.
    unread_history: Range<Minute>,
    first_seen_ms: u64,
    read_until: Option<EventTime>,
    /// When it was last seen lagging.
    lagged_ms: Option<u64>,
    /// Follows `read_until`, except during the grace period after a lag.
    trusted_until_ms: u64,
}

impl Lags {
    /// Starts to follow the sources of a cluster.
    pub fn start(environment: &Environment, cluster: &Cluster) -> Lags {
        let definitions = Definitions { cluster: cluster.clone(), environment: environment.clone() };
        let lags = Lags { definitions, known: Arc::default() };
        let polling = lags.clone();
        environment.tasks.spawn("source lags", async move {
            loop {
                polling.refresh().await;
                sleep(POLL_INTERVAL).await;
            }
        });
        lags
    }

    /// Polls at once if a source is new to this node, so that its apps do not look complete until the next poll.
    pub async fn learn(&self) {
        let sources = self.definitions.get().1.prometheus;
        if sources.values().any(|source| !lock(&self.known).contains_key(&source.id)) {
            self.refresh().await;
        }
    }

    /// Returns the time before which all live requests of a source have arrived; `None` if there is no such source.
    pub fn read_until(&self, source: SourceId) -> Option<EventTime> {
        lock(&self.known).get(&source).map(Lag::requests_until)
    }

    /// Returns whether a source was still importing its history at the last poll.
    pub fn is_importing(&self, source: SourceId) -> bool {
        lock(&self.known).get(&source).is_some_and(|lag| !lag.unread_history.is_empty())
    }

    /// Returns the history that each importing source has not read yet.
    pub async fn unread_histories(&self) -> BTreeMap<SourceId, Range<Minute>> {
        let known = || {
            let all = lock(&self.known);
            let importing = all.iter().filter(|(_, lag)| !lag.unread_history.is_empty());
            BTreeMap::from_iter(importing.map(|(id, lag)| (*id, lag.unread_history.clone())))
        };
        // `source add` returns as soon as its import has ended, and the next query must know that.
        if !known().is_empty() {
            self.refresh().await;
        }
        known()
    }

    /// Says why the results for the apps of each source may lack requests, if they may.
    pub async fn delays(&self) -> BTreeMap<SourceId, String> {
        if !self.known_delays().is_empty() {
            self.refresh().await;
        }
        self.known_delays()
    }

    /// Returns a warning for each source that should run on this node, and lags.
    pub fn warnings(&self) -> Vec<String> {
        let led = self.definitions.cluster.leaderships().borrow().clone();
        let now_ms = self.definitions.environment.clock.now_ms();
        let known = lock(&self.known);
        let own = known.iter().filter(|(id, lag)| lag.is_active && led.contains_key(&self.definitions.home(**id)));
        let texts = own.filter_map(|(_, lag)| lag.lagging(now_ms));
        texts.map(|text| format!("{text}. Until it has caught up, its apps lack requests and cannot page")).collect()
    }

    fn known_delays(&self) -> BTreeMap<SourceId, String> {
        let now_ms = self.definitions.environment.clock.now_ms();
        let importing = |lag: &Lag| {
            (!lag.unread_history.is_empty()).then(|| format!("source {} is still importing its history", lag.name))
        };
        lock(&self.known)
            .iter()
            .filter_map(|(id, lag)| Some((*id, lag.lagging(now_ms).or_else(|| importing(lag))?)))
            .collect()
    }

    async fn refresh(&self) {
        let definitions = &self.definitions;
        let sources = definitions.get().1.prometheus;
        let mut requests = Vec::new();
        for source in sources.values() {
            requests.push(messages::prometheus_progress(&definitions.cluster, definitions.home(source.id), source));
        }
        let reports = join_all(requests).await;
        let now_ms = definitions.environment.clock.now_ms();
        let mut known = lock(&self.known);
        known.retain(|id, _| sources.values().any(|source| source.id == *id));
        for ((name, source), (_, progress)) in sources.into_iter().zip(reports) {
            let lag = known.entry(source.id).or_insert_with(|| Lag { name, first_seen_ms: now_ms, ..Lag::default() });
            lag.is_active = source.mode == SourceMode::Active;
            lag.unread_history = progress.unread_history(&source).unwrap_or(lag.unread_history.clone());
            lag.observe(progress.read_until(), now_ms);
        }
    }
}

impl Lag {
    /// `reported` is `None` if no reader has answered, as during a failover.
    fn observe(&mut self, reported: Option<EventTime>, now_ms: u64) {
        self.read_until = self.read_until.max(reported);
        let is_behind = self.is_behind(now_ms);
        if is_behind {
            self.lagged_ms = Some(now_ms);
        }
        if is_behind || self.lagged_ms.is_none_or(|lagged_ms| now_ms >= lagged_ms + GRACE_MS) {
            self.trusted_until_ms = self.read_until.map_or(0, |time| time.0);
        }
    }

    /// Returns the time before which all requests have arrived; 0 if no reader has reported yet.
    fn requests_until(&self) -> EventTime {
        EventTime(self.trusted_until_ms.saturating_sub(PrometheusSource::SCRAPE_INTERVAL_MS))
    }

    fn is_behind(&self, now_ms: u64) -> bool {
        now_ms > self.read_until.map_or(self.first_seen_ms, |time| time.0) + PrometheusSource::LAG_MS_MAX
    }

    fn lagging(&self, now_ms: u64) -> Option<String> {
        let state = match self.read_until {
            _ if !self.is_active => "is paused or has stopped".to_owned(),
            _ if !self.is_behind(now_ms) => return None,
            Some(time) => format!("is behind, and has read Prometheus only until {time}"),
            None => "does not report how far it has read Prometheus".to_owned(),
        };
        Some(format!("source {} {state}; run `hourmark source list`", self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_trusted_again_only_some_time_after_it_has_caught_up() {
        let mut lag = Lag { is_active: true, ..Lag::default() };
        let mut observe = |read_second: Option<u64>, second: u64| {
            lag.observe(read_second.map(|second| EventTime(second * 1000)), second * 1000);
            (lag.trusted_until_ms / 1000, lag.lagging(second * 1000).is_some())
        };
        assert_eq!(observe(None, 10), (0, false));
        assert_eq!(observe(Some(60), 100), (60, false));
        assert_eq!(observe(None, 200), (60, false));
        assert_eq!(observe(Some(60), 500), (60, true));
        assert_eq!(observe(Some(490), 510), (60, false));
        assert_eq!(observe(Some(590), 620), (590, false));
    }

    #[test]
    fn the_requests_of_a_source_that_stays_behind_end_a_scrape_before_its_position() {
        let mut lag = Lag::default();
        for read_ms in [600_000, 900_000] {
            lag.observe(Some(EventTime(read_ms)), read_ms + 2 * PrometheusSource::LAG_MS_MAX);
            assert_eq!(lag.requests_until(), EventTime(read_ms - 60_000));
        }
    }
}
