//! Decides which apps a source counts, so that no request counts twice.
//!
//! A source counts an app only within a [`HistogramPeriod`] that names the source. In such a period, the app's spans, the points of a
//! Collector and other sources do not count. A source claims only an app that nothing else counts, so spans win by default.

use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hourmark_model::domain::{BucketBounds, HistogramPeriod, Minute, PeriodSource};
use hourmark_model::format::SourceId;
use hourmark_otlp::{RejectedSender, Rules};
use std::collections::{BTreeMap, BTreeSet};

/// Each lookup of an app is a request to a leader.
const LOOKUPS_AT_ONCE: usize = 16;

/// The periods of all apps, the oldest first.
pub type Periods = Vec<HistogramPeriod>;

/// What a source needs of its node. `hourmark-node` implements it.
#[async_trait]
pub trait Host: Send + Sync + 'static {
    /// Returns the node's rules for OTLP, with its copy of the cluster's settings.
    fn rules(&self) -> Rules;

    /// Returns whether an app may have events from a minute on.
    async fn has_events(&self, app: &str, from: Minute) -> Result<bool, String>;

    /// Edits the cluster's newest periods, and returns the result.
    async fn change_periods(&self, edit: &(dyn for<'p> Fn(&'p mut Periods) + Sync)) -> Result<Periods, String>;

    /// Makes the stored periods hold for these bounds too.
    async fn widen(&self, periods: &[HistogramPeriod]) -> Result<(), String>;

    /// Lets the results of some apps warn that requests are missing.
    fn note_skipped(&self, apps: BTreeMap<String, RejectedSender>);
}

/// Ends the periods of a source at a minute, so that spans or another source can count its apps.
pub async fn release(host: &dyn Host, source: SourceId, at: Minute) -> Result<(), String> {
    let edit = |periods: &mut Periods| {
        for period in periods.iter_mut().filter(|period| period.is_of(Some(source))) {
            period.to = Some(period.to.map_or(at, |to| to.min(at)));
        }
        periods.retain(|period| !period.minutes().is_empty());
    };
    host.change_periods(&edit).await.map(drop)
}

/// Returns whether a source counts an app, or has done so. An app that was switched away is not claimed again.
pub fn has_claimed(periods: &[HistogramPeriod], source: SourceId, app: &str) -> bool {
    periods.iter().any(|period| period.is_of(Some(source)) && period.apps == app)
}

/// Returns those of the apps that nothing counts from `since` on, each with the minute from which a source could count it.
pub async fn free_apps(host: &dyn Host, apps: Vec<String>, since: Minute) -> Result<BTreeMap<String, Minute>, String> {
    let settings = host.rules().cluster;
    let candidates =
        apps.into_iter().filter_map(|app| free_from(&settings.histograms, &app, since).map(|from| (app, from)));
    let if_free = |(app, from): (String, Minute)| async move {
        Ok::<_, String>((!host.has_events(&app, from).await?).then_some((app, from)))
    };
    let looked_up: Vec<_> =
        stream::iter(Vec::from_iter(candidates)).map(if_free).buffered(LOOKUPS_AT_ONCE).try_collect().await?;
    Ok(looked_up.into_iter().flatten().collect())
}

/// Claims the apps that are free, and returns the others. On return, this node's settings have the source's periods for these apps.
pub async fn claim(
    host: &dyn Host,
    source: &PeriodSource,
    apps: Vec<String>,
    since: Minute,
) -> Result<BTreeSet<String>, String> {
    let free = free_apps(host, apps.clone(), since).await?;
    // Also without a free app, only a change reveals the newest periods. An app's events may come from another reader of this source.
    let edit = |periods: &mut Periods| {
        for (app, from) in &free {
            if free_from(periods, app, since) == Some(*from) && periods.len() < HistogramPeriod::COUNT_MAX {
                let (apps, source, bounds) = (app.clone(), Some(source.clone()), BucketBounds::NARROWEST);
                periods.push(HistogramPeriod { apps, from: *from, to: None, metric: None, bounds, source });
            }
        }
    };
    let periods = host.change_periods(&edit).await?;
    let (claimed, left_out): (BTreeSet<_>, _) = apps.into_iter().partition(|app| has_claimed(&periods, source.id, app));
    let own_copy = host.rules().cluster;
    if !claimed.iter().all(|app| has_claimed(&own_copy.histograms, source.id, app)) {
        return Err("this node does not have the newest settings yet".to_owned());
    }
    Ok(left_out)
}

/// Returns the first minute after all periods of an app; `None` if one has no end. A name that ends with `*` would be a prefix.
fn free_from(periods: &[HistogramPeriod], app: &str, since: Minute) -> Option<Minute> {
    let mut own = periods.iter().filter(|period| period.has_app(app));
    own.try_fold(since, |from, period| Some(from.max(period.to?))).filter(|_| !app.ends_with('*'))
}
