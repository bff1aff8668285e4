//! Says whose requests a switched app has recently lost, and what to change. Exporters rarely log that.
//!
//! It reads the stored losses, so every node has the same answer, also after a restart.

use super::{LOOKUP_INTERVAL, Otlp, STEP_TIMEOUT, first_few};
use cluster::environment::lock;
use futures::future::{join, try_join};
use hourmark_admin_api::RejectedPoints;
use hourmark_auth::{RequestQuota, Scope};
use hourmark_model::domain::{CAUSE_LABEL, CLOCK_AHEAD_MAX_MS, EventTime, Hour, LabelName, LabelValue, Loss, Minute};
use hourmark_query::Conditions as _;
use hourmark_query::error::Error;
use hourmark_query::request::Consistency;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{Scan, filters};
use hourmark_scan::{AppFilter, LabelFilter, Spans};
use hourmark_server::ingest::otlp::{Flaw, Host as _};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// As long as nodes remember their senders. The description of the response names this number.
const RECENT_MINUTES: u32 = 10;

/// The pause after a lookup that had to scan all apps, because many of them have losses.
const SCAN_INTERVAL: Duration = Duration::from_mins(1);

/// The lost requests for each value of a label, by app and by the first minute of their period.
type Breakdown = BTreeMap<String, BTreeMap<Minute, Vec<(u64, LabelValue)>>>;

impl Otlp {
    /// Keeps [`Otlp::rejected`] current.
    pub async fn watch_rejected(self: Arc<Self>) {
        let mut pause = LOOKUP_INTERVAL;
        loop {
            sleep(pause).await;
            pause = self.update_rejected().await.unwrap_or_else(|error| {
                tracing::debug!(%error, "cannot look for lost requests at the moment");
                pause
            });
        }
    }

    /// Returns the latest loss of each switched app of a key, or else the delay of its source.
    pub(super) async fn rejected_points(&self, key: &RequestQuota) -> BTreeMap<String, RejectedPoints> {
        let losses = async { self.latest_losses(self.lossy_apps(key.scope()).await?).await };
        let (losses, delays) = join(timeout(STEP_TIMEOUT, losses), self.lags.delays()).await;
        let (settings, time) = (self.rules().cluster, self.settings.now().to_string());
        let current = settings.histograms.iter().filter(|period| period.to.is_none());
        let delayed = current.filter(|period| key.check_app(&period.apps).is_ok()).filter_map(|period| {
            let advice = delays.get(&period.source.as_ref()?.id)?.clone();
            Some((period.apps.clone(), RejectedPoints { time: time.clone(), instance: None, advice, delayed: true }))
        });
        delayed.chain(losses.ok().and_then(Result::ok).unwrap_or_default()).collect()
    }

    /// Returns how long to pause before the next update.
    async fn update_rejected(&self) -> Result<Duration, Error> {
        let lossy = if self.cluster.leads_metadata() { self.lossy_apps(None).await? } else { Vec::new() };
        let pause = if lossy.iter().any(|apps| apps.is_prefix) { SCAN_INTERVAL } else { LOOKUP_INTERVAL };
        let losses = self.latest_losses(lossy).await?;
        *lock(&self.rejected) = first_few(losses.iter().map(|(app, points)| points.warning(app)));
        Ok(pause)
    }

    /// Selects at least the switched apps of a scope that have recent losses.
    async fn lossy_apps(&self, scope: Option<&Scope>) -> Result<Vec<AppFilter>, Error> {
        let settings = self.rules().cluster;
        if settings.histograms.is_empty() {
            return Ok(Vec::new());
        }
        let mut lossy = self.query.lossy_apps(&filters(scope, "", ""), hours_of(&self.recent_minutes())).await?;
        lossy.retain(|apps| apps.is_prefix || settings.histograms_of(&apps.text).next().is_some());
        Ok(lossy)
    }

    async fn latest_losses(&self, apps: Vec<AppFilter>) -> Result<BTreeMap<String, RejectedPoints>, Error> {
        if apps.is_empty() {
            return Ok(BTreeMap::new());
        }
        let apps = Vec::from_iter(apps.into_iter().map(AppFilter::losses));
        let recent = self.recent_minutes();
        let minutes = Spans((recent.start.0..recent.end.0).map(|minute| Minute(minute)..Minute(minute + 1)).collect());
        let (causes, instances) = match self.breakdowns(&apps, &minutes).await {
            // A cluster need not keep minutes.
            Err(Error::Undivided(_)) => {
                let Range { start, end } = hours_of(&recent);
                self.breakdowns(&apps, &Spans((start.0..end.0).map(Hour).map(Minute::all_of).collect())).await?
            }
            found => found?,
        };
        let latest = causes.into_iter().filter_map(|(app, causes)| {
            let (minute, causes) = causes.last_key_value()?;
            let instances = instances.get(&app).and_then(|instances| instances.get(minute));
            Some((app, describe(*minute, causes, instances.map_or(&[], Vec::as_slice))?))
        });
        Ok(latest.collect())
    }

    /// Returns the losses by cause, and by instance.
    async fn breakdowns(&self, apps: &[AppFilter], periods: &Spans) -> Result<(Breakdown, Breakdown), Error> {
        try_join(self.breakdown(apps, periods, CAUSE_LABEL), self.breakdown(apps, periods, LabelName::INSTANCE)).await
    }

    async fn breakdown(&self, apps: &[AppFilter], periods: &Spans, label: &str) -> Result<Breakdown, Error> {
        let labels = LabelFilter::Each(label.parse().expect("the labels of losses have valid names"));
        let scan = Scan { labels, ..Scan::new(apps.to_vec(), periods.clone(), Reduction::Apps) };
        let mut breakdown = Breakdown::new();
        for series in self.query.run_scan(scan, &Consistency::Linearizable).await?.0.series {
            let Some(value) = series.route else { continue };
            let of_app = breakdown.entry(series.app.owner().to_string()).or_default();
            for (place, rollup) in series.rollups {
                of_app.entry(periods.0[place].start).or_default().push((Loss::requests_in(&rollup), value.clone()));
            }
        }
        Ok(breakdown)
    }

    /// The clock of a sender can be ahead.
    fn recent_minutes(&self) -> Range<Minute> {
        let now = self.settings.now();
        let last = Minute::at(EventTime(now.0 + CLOCK_AHEAD_MAX_MS));
        Minute(Minute::at(now).0.saturating_sub(RECENT_MINUTES))..Minute(last.0 + 1)
    }
}

fn hours_of(minutes: &Range<Minute>) -> Range<Hour> {
    minutes.start.hour()..minutes.end.next_hour()
}

/// Describes the largest cause of an app's losses in one period.
fn describe(minute: Minute, causes: &[(u64, LabelValue)], instances: &[(u64, LabelValue)]) -> Option<RejectedPoints> {
    let (_, cause) = causes.iter().max()?;
    // The labels of losses are stored apart. An instance certainly has this cause if the other causes cannot explain all of its losses.
    let others = causes.iter().filter(|(_, other)| other != cause);
    let of_others = others.fold(0u64, |sum, (requests, _)| sum.saturating_add(*requests));
    let named = instances.iter().filter(|(requests, name)| *requests > of_others && name.as_str() != LabelValue::OTHER);
    Some(RejectedPoints {
        time: minute.start().to_string(),
        instance: named.max().map(|(_, name)| name.to_string()),
        advice: Flaw::of_code(cause.as_str()).map_or_else(|| cause.to_string(), |flaw| flaw.to_string()),
        delayed: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_is_named_only_with_a_cause_that_it_certainly_has() {
        let values = |all: &[(u64, &str)]| {
            Vec::from_iter(all.iter().map(|(requests, value)| (*requests, LabelValue::new(value).unwrap())))
        };
        let causes = values(&[(60, "cumulative"), (40, "no_buckets")]);
        let named = |instances: &[(u64, &str)]| {
            let points = describe(Minute(10), &causes, &values(instances)).unwrap();
            assert_eq!(points.advice, Flaw::Cumulative.to_string());
            points.instance
        };
        assert_eq!(named(&[(60, "pod-1"), (40, "pod-2")]).as_deref(), Some("pod-1"));
        assert_eq!(named(&[(30, "pod-1"), (40, "pod-2"), (30, "pod-3")]), None);
        assert_eq!(named(&[(100, LabelValue::OTHER)]), None);
    }
}
