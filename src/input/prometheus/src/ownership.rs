//! Decides which apps a source counts, so that no request counts twice.
//!
//! A source counts an app only within a [`HistogramPeriod`] that names the source. In such a period, the app's spans, the points of a
//! Collector and other sources do not count. A source claims only an app that nothing else counts, so spans win by default.

use crate::point::time_of;
use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hourmark_model::domain::{BucketBounds, HistogramPeriod, Minute, PeriodSource};
use hourmark_model::format::SourceId;
use hourmark_otlp::Rules;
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
}

/// Why nothing else counts an app.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vacancy {
    /// It has no events since the source's start.
    Empty,
    /// It has none after its last period, which ends at this minute.
    After(Minute),
}

/// Gives up the apps of a source at an offset, apart from the `kept` ones, so that spans or another source can count them.
pub async fn release(host: &dyn Host, source: SourceId, offset: u64, kept: &[&str]) -> Result<(), String> {
    host.change_periods(&|periods| end_periods(periods, source, offset, kept)).await.map(drop)
}

/// Returns whether a source counts an app, or has done so until it was switched away. Such an app is not claimed again.
pub fn has_claimed(periods: &[HistogramPeriod], source: SourceId, app: &str) -> bool {
    periods.iter().any(|period| period.is_of(Some(source)) && period.apps == app && released_at(period).is_none())
}

/// Returns those of the apps that a source which starts at `since` could count.
pub async fn free_apps(host: &dyn Host, apps: Vec<String>, since: Minute) -> Result<BTreeMap<String, Vacancy>, String> {
    let settings = host.rules().cluster;
    let candidates =
        apps.into_iter().filter_map(|app| free_from(&settings.histograms, &app, since).map(|from| (app, from)));
    let if_free = |(app, from): (String, Minute)| async move {
        if !host.has_events(&app, since).await? {
            return Ok::<_, String>(Some((app, Vacancy::Empty)));
        }
        Ok((from > since && !host.has_events(&app, from).await?).then_some((app, Vacancy::After(from))))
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
    let edit =
        |periods: &mut Periods| free.iter().for_each(|(app, vacancy)| occupy(periods, source, app, since, *vacancy));
    let periods = host.change_periods(&edit).await?;
    let (claimed, left_out): (BTreeSet<_>, _) = apps.into_iter().partition(|app| has_claimed(&periods, source.id, app));
    let own_copy = host.rules().cluster;
    if !claimed.iter().all(|app| has_claimed(&own_copy.histograms, source.id, app)) {
        return Err("this node does not have the newest settings yet".to_owned());
    }
    Ok(left_out)
}

fn end_periods(periods: &mut Periods, source: SourceId, offset: u64, kept: &[&str]) {
    let end = Minute(Minute::at(time_of(offset)).0 + 1);
    for period in periods.iter_mut().filter(|period| period.is_of(Some(source)) && !kept.contains(&&*period.apps)) {
        if period.to.is_none() {
            period.source.iter_mut().for_each(|owner| owner.released_at = Some(offset));
        }
        period.to = Some(period.minutes().end.min(end));
    }
    periods.retain(|period| !period.minutes().is_empty());
}

/// Gives a source a period for an app, unless the periods have changed since the vacancy was found.
fn occupy(periods: &mut Periods, source: &PeriodSource, app: &str, since: Minute, vacancy: Vacancy) {
    let Some(from) = free_from(periods, app, since) else { return };
    if has_claimed(periods, source.id, app) || ![Vacancy::Empty, Vacancy::After(from)].contains(&vacancy) {
        return;
    }
    // A new period could begin only at a whole minute, and would lose the scrapes before it.
    let is_continued = |period: &&mut HistogramPeriod| period.apps == app && period.to == Some(from);
    if let Some(period) = periods.iter_mut().rfind(is_continued)
        && let Some(PeriodSource { id, first_offset, released_at: Some(released_at), .. }) = period.source
    {
        let first_offset = match vacancy {
            // Its events were erased.
            Vacancy::Empty => {
                period.from = period.from.min(since);
                0
            }
            Vacancy::After(_) if id == source.id => first_offset,
            Vacancy::After(_) => released_at,
        };
        period.to = None;
        period.source = Some(PeriodSource { first_offset, ..source.clone() });
    } else if periods.len() < HistogramPeriod::COUNT_MAX {
        let (apps, source, bounds) = (app.to_owned(), Some(source.clone()), BucketBounds::NARROWEST);
        periods.push(HistogramPeriod { apps, from, to: None, metric: None, bounds, source });
    }
}

fn released_at(period: &HistogramPeriod) -> Option<u64> {
    period.source.as_ref()?.released_at
}

/// Returns the first minute after all periods of an app; `None` if one has no end. A name that ends with `*` would be a prefix.
fn free_from(periods: &[HistogramPeriod], app: &str, since: Minute) -> Option<Minute> {
    let mut own = periods.iter().filter(|period| period.has_app(app));
    own.try_fold(since, |from, period| Some(from.max(period.to?))).filter(|_| !app.ends_with('*'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::point::offset_at;

    #[test]
    fn a_source_continues_exactly_where_another_has_given_an_app_up() {
        let [first, second] = [1, 2].map(|id| PeriodSource::new(SourceId(id), ""));
        let offset = offset_at(Minute(20).start()) + 7;
        let mut released = Periods::new();
        occupy(&mut released, &first, "shop", Minute(10), Vacancy::Empty);
        occupy(&mut released, &second, "shop", Minute(10), Vacancy::Empty);
        end_periods(&mut released, first.id, offset, &[]);
        let after = Vacancy::After(Minute(21));
        for (source, vacancy, from, first_offset) in
            [(&second, after, 10, offset), (&first, after, 10, 0), (&second, Vacancy::Empty, 5, 0)]
        {
            let mut periods = released.clone();
            occupy(&mut periods, source, "shop", Minute(5), vacancy);
            let owners = Vec::from_iter(periods.into_iter().map(|period| (period.from.0, period.to, period.source)));
            assert_eq!(owners, [(from, None, Some(PeriodSource { first_offset, ..source.clone() }))]);
        }
    }
}
