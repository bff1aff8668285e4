//! Decides which apps a source counts, so that no request counts both as a span and from a histogram.
//!
//! A source counts an app only within a [`HistogramPeriod`] that names the source. In such a period, the app's spans and its histograms
//! from OTLP do not count. A source claims only an app that has no events from anything but sources, so spans win by default.
//!
//! Several sources can count an app, because the table of points tells a second replica from a second region. The table forgets after a
//! day. So the periods also say which scrapes each source has read, and a later source leaves out the older ones of these.

use crate::error::Error;
use crate::position::{HISTORY, LIVE, offset_at, time_of};
use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hourmark_model::domain::{EventTime, HistogramPeriod, MS_PER_MINUTE, Minute, PeriodSource, SourcePoints};
use hourmark_model::format::{POINTS_HOURS, PrometheusSource, SourceId, TopicOffsets};
use hourmark_otlp::Rules;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The longest range that a source reads before it stores its position.
pub const RANGE_MS_MAX: u64 = 30 * MS_PER_MINUTE;

/// Each lookup of an app is a request to a leader.
const LOOKUPS_AT_ONCE: usize = 16;

const NEVER: Minute = Minute(u32::MAX);

/// The periods of all apps, the oldest first.
pub type Periods = Vec<HistogramPeriod>;

/// What a source needs of its node. `hourmark-node` implements it.
#[async_trait]
pub trait Host: Send + Sync + 'static {
    /// Returns the node's rules for OTLP, with its copy of the cluster's settings.
    fn rules(&self) -> Rules;

    /// Returns whether an app may have events in some minutes, which may reach far into the future.
    async fn has_events(&self, app: &str, minutes: Range<Minute>) -> Result<bool, String>;

    /// Edits the cluster's newest periods, and returns the result.
    async fn change_periods(&self, edit: &(dyn for<'p> Fn(&'p mut Periods) + Sync)) -> Result<Periods, String>;

    /// Makes the stored periods hold for these bounds too.
    async fn widen(&self, periods: &[HistogramPeriod]) -> Result<(), String>;
}

/// From when a source can count an app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vacancy {
    from: Minute,
    /// The periods of earlier sources, if these have ended and all their events are erased.
    erased: Vec<HistogramPeriod>,
}

/// A source that wants to count some apps.
#[derive(Clone, Copy)]
pub struct Claimant<'a> {
    pub name: &'a str,
    pub source: &'a PrometheusSource,
    /// The first minute of the scrapes that it will still read.
    pub read_from: Minute,
    pub now: Minute,
}

impl Vacancy {
    /// Returns whether nothing is left of what earlier sources have counted.
    pub fn is_erased(&self) -> bool {
        !self.erased.is_empty()
    }
}

/// Gives up the apps of a paused source, apart from the `kept` ones, so that spans can count them. `positions` are those of its tracks.
pub async fn release(
    host: &dyn Host,
    source: &PrometheusSource,
    (positions, now): (&TopicOffsets, EventTime),
    kept: &[&str],
) -> Result<(), Error> {
    let [live, history] = [LIVE, HISTORY].map(|track| positions.get(&track).copied().unwrap_or(0));
    // The source may have counted a part of its next range.
    let end = Minute(Minute::at(now.clamp(time_of(live), EventTime(time_of(live).0 + RANGE_MS_MAX))).0 + 1);
    let stores_points = host.rules().stores_points;
    let edit = |periods: &mut Periods| {
        // Until all nodes are upgraded, they must be able to read the settings.
        if stores_points {
            adopt_points(periods, source.id, end);
        }
        for period in
            periods.iter_mut().filter(|period| period.is_of(Some(source.id)) && !kept.contains(&&*period.apps))
        {
            if let (None, Some(owner)) = (period.to, &mut period.source) {
                owner.released_at = Some(live);
                owner
                    .points
                    .iter_mut()
                    .for_each(|points| points.unread = [history, offset_at(source.live_from.start())]);
            }
            period.to = Some(period.minutes().end.min(end));
        }
        periods.retain(|period| !period.minutes().is_empty());
    };
    host.change_periods(&edit).await.map(drop).map_err(Error::Cluster)
}

/// Returns whether a source counts an app, or has done so until it was switched away. Such an app is not claimed again.
pub fn has_claimed(periods: &[HistogramPeriod], source: SourceId, app: &str) -> bool {
    let mut owners = periods.iter().filter(|period| period.apps == app).filter_map(|period| period.source.as_ref());
    owners.any(|owner| owner.id == source && owner.released_at.is_none())
}

/// Returns whether a source has periods that 0.8.0 has made, and that must be [claimed](claim) again.
pub fn lacks_points(periods: &[HistogramPeriod], source: SourceId) -> bool {
    periods.iter().filter_map(|period| period.source.as_ref()).any(|owner| owner.id == source && owner.points.is_none())
}

/// Returns the time from which the table certainly has the points that were stored.
pub fn remembered_from(now: Minute) -> Minute {
    Minute(now.0.saturating_sub(60 * (POINTS_HOURS - 1)))
}

/// Returns the offsets that other sources have counted, and whose points the table may lack. `periods` are those of one app, up to that of
/// the source which asks, or else all of them.
pub fn counted_without_points(periods: &[&HistogramPeriod], source: SourceId, now: Minute) -> Vec<Range<u64>> {
    let at = |minute: Minute| offset_at(minute.start());
    let owners = || periods.iter().filter_map(|period| Some((*period, period.source.as_ref()?)));
    let own = owners().rfind(|(_, owner)| owner.id == source).map(|(_, owner)| owner);
    let mut ranges = Vec::from_iter(own.map(|own| 0..own.first_offset));
    for (period, other) in owners().filter(|(_, owner)| owner.id != source) {
        let added = own.and_then(|own| own.points).map_or(now, |points| points.added);
        let points = other.points.unwrap_or(of_old_release(period, 0, added));
        let forgotten_before = Some(remembered_from(now)).filter(|from| points.added < *from).unwrap_or(Minute(0));
        let read_until = other.released_at.unwrap_or(u64::MAX).min(at(period.minutes().end));
        let [first, end] = [at(points.read_from), read_until.min(at(points.stored_from.max(forgotten_before)))];
        match points.unread {
            [from, to] if from < to => ranges.extend([first..end.min(from), first.max(to)..end]),
            _ => ranges.push(first..end),
        }
    }
    ranges.retain(|range| !range.is_empty());
    ranges
}

/// Returns those of the apps that a source which starts at `since` could count.
pub async fn free_apps(host: &dyn Host, apps: Vec<String>, since: Minute) -> Result<BTreeMap<String, Vacancy>, Error> {
    let if_free =
        |app: String| async move { Ok::<_, String>(vacancy(host, &app, since).await?.map(|vacancy| (app, vacancy))) };
    let looked_up: Vec<_> =
        stream::iter(apps).map(if_free).buffered(LOOKUPS_AT_ONCE).try_collect().await.map_err(Error::Cluster)?;
    Ok(looked_up.into_iter().flatten().collect())
}

/// Claims the apps that are free, and returns the others. On return, this node's settings have the source's periods for these apps.
pub async fn claim(host: &dyn Host, claimant: Claimant<'_>, apps: Vec<String>) -> Result<BTreeSet<String>, Error> {
    let id = claimant.source.id;
    let free = free_apps(host, apps.clone(), claimant.source.since).await?;
    // Also without a free app, only a change reveals the newest periods. An app's events may come from another reader of this source.
    let edit = |periods: &mut Periods| {
        adopt_points(periods, id, claimant.now);
        free.iter().for_each(|(app, vacancy)| occupy(periods, claimant, app, vacancy));
    };
    let periods = host.change_periods(&edit).await.map_err(Error::Cluster)?;
    let (claimed, left_out): (BTreeSet<_>, _) = apps.into_iter().partition(|app| has_claimed(&periods, id, app));
    let own_copy = host.rules().cluster;
    if lacks_points(&own_copy.histograms, id) || !claimed.iter().all(|app| has_claimed(&own_copy.histograms, id, app)) {
        return Err(Error::Cluster("this node does not have the newest settings yet".to_owned()));
    }
    Ok(left_out)
}

async fn vacancy(host: &dyn Host, app: &str, since: Minute) -> Result<Option<Vacancy>, String> {
    let settings = host.rules().cluster;
    let Some(mut from) = free_from(&settings.histograms, app, since) else { return Ok(None) };
    let mut of_sources = Vec::from_iter(settings.histograms_of(app).filter(|period| period.source.is_some()).cloned());
    of_sources.sort_by_key(|period| period.from);
    if has_other_events(host, app, from..NEVER, &of_sources).await? {
        return Ok(None);
    }
    // The first scrape has requests from just before it.
    let before = Minute(from.0.saturating_sub(1));
    if from == since && !has_other_events(host, app, before..from, &of_sources).await? {
        from = before;
    }
    let ended = of_sources.first().filter(|_| of_sources.iter().all(|period| period.to.is_some()));
    let is_erased = match ended {
        Some(first) => !host.has_events(app, first.from..NEVER).await?,
        None => false,
    };
    Ok(Some(Vacancy { from, erased: if is_erased { of_sources } else { Vec::new() } }))
}

/// Returns whether an app has events in some minutes, outside of some periods that are ordered by their start.
async fn has_other_events(
    host: &dyn Host,
    app: &str,
    minutes: Range<Minute>,
    periods: &[HistogramPeriod],
) -> Result<bool, String> {
    let mut start = minutes.start;
    for taken in Vec::from_iter(periods.iter().map(HistogramPeriod::minutes).chain([NEVER..NEVER])) {
        let gap = start..taken.start.min(minutes.end);
        if !gap.is_empty() && host.has_events(app, gap).await? {
            return Ok(true);
        }
        start = start.max(taken.end);
    }
    Ok(false)
}

/// Gives a source a period for an app, unless a switch has come since the vacancy was found.
fn occupy(periods: &mut Periods, claimant: Claimant<'_>, app: &str, vacancy: &Vacancy) {
    let Claimant { name, source, read_from, now } = claimant;
    let is_free = free_from(periods, app, vacancy.from).is_some_and(|from| from <= source.since.max(vacancy.from));
    if !is_free || has_claimed(periods, source.id, app) || periods.len() >= HistogramPeriod::COUNT_MAX {
        return;
    }
    // The new period then begins a new generation of points, so the erased requests can be imported again.
    periods.retain(|period| !vacancy.erased.contains(period));
    let mut owner = PeriodSource::new(source.id, name, read_from, periods.iter().filter(|period| period.apps == app));
    owner.points.iter_mut().for_each(|points| points.added = now);
    periods.push(HistogramPeriod { source: Some(owner), ..HistogramPeriod::new(app, vacancy.from) });
}

/// Notes in the periods that 0.8.0 has made for a source that its points are stored from now on.
fn adopt_points(periods: &mut Periods, source: SourceId, now: Minute) {
    for place in 0..periods.len() {
        let period = &periods[place];
        if period.source.as_ref().is_some_and(|owner| owner.id == source && owner.points.is_none()) {
            let generation = PeriodSource::generation_of(periods.iter().filter(|other| other.apps == period.apps));
            let points = of_old_release(period, generation.unwrap_or(source.0), now);
            periods[place].source.iter_mut().for_each(|owner| owner.points = Some(points));
        }
    }
}

fn of_old_release(period: &HistogramPeriod, generation: u64, stored_from: Minute) -> SourcePoints {
    SourcePoints { read_from: period.from, unread: [0; 2], added: Minute(0), stored_from, generation }
}

/// Returns the first minute after an app's periods for OTLP; `None` if one has no end. A name that ends with `*` would be a prefix.
fn free_from(periods: &[HistogramPeriod], app: &str, since: Minute) -> Option<Minute> {
    let mut own = periods.iter().filter(|period| period.has_app(app) && period.is_of(None));
    own.try_fold(since, |from, period| Some(from.max(period.to?))).filter(|_| !app.ends_with('*'))
}
