//! Finds what a result lacks: lost requests, time that a source has not read yet, and hours without its labels.
//!
//! Each read of a partition names the apps that may have losses, so a complete result costs no further read. A loss has no route and no
//! label, so it counts against every part of its app.

use crate::apart::LabelsApart;
use crate::buckets::periods_of;
use crate::error::Error;
use crate::execute::Query;
use crate::read::extent::NAMED_APPS_MAX;
use crate::request::Consistency;
use crate::scan::accumulator::Reduction;
use crate::scan::{Scan, named};
use crate::staging::Staging;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use hourmark_model::domain::{AppId, EventTime, Hour, Loss, Minute, Rollup};
use hourmark_result_rows::{Coverage, Missing};
use hourmark_scan::{AppFilter, RouteFilter, Spans, TimeFilter};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

/// The apps in [`Coverage::lost_by_app`]. A note names them all.
const LISTED_APPS_MAX: usize = 5;

/// Bounds the memory for a long series of many apps with losses at about 10 MB.
const PLACED_MAX: usize = 100_000;

/// A source is always behind by its scrapes and polls, as a sender is by its batches. A verdict about the present is not undecided by that.
const USUAL_DELAY_MINUTES: u32 = 3;

/// What some apps lack in some periods. By default, nothing.
#[derive(Debug, Clone, Default)]
pub struct Lacks {
    apps: BTreeMap<AppId, AppLacks>,
    /// The selected minutes of each period, up to the present.
    periods: Vec<Vec<Range<Minute>>>,
    now: Minute,
    /// Whether the query names a single app.
    is_of_one_app: bool,
    apart: LabelsApart,
    /// What the parameter `slo` leaves out.
    pub(crate) staging: Staging,
}

/// Selects a part of [`Lacks`]. By default, all of it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Within<'a> {
    /// Only this app.
    pub app: Option<&'a AppId>,
    /// Only the period at this place.
    pub place: Option<usize>,
}

#[derive(Debug, Clone, Default)]
struct AppLacks {
    /// The requests by the place of their period and their reason. A loss without a place may be in any period.
    lost: BTreeMap<(Option<usize>, String), u64>,
    /// The time before which its source has read all requests.
    read_until: Option<EventTime>,
}

impl Query {
    /// Returns what these apps lack in the selected `times` of some periods.
    ///
    /// This handle must have read these apps in these hours, because only that tells it whether there are losses.
    pub fn lacks<'a>(
        &'a self,
        apps: &'a [AppFilter],
        periods: &'a Spans,
        times: &'a TimeFilter,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<Lacks, Error>> {
        Box::pin(async move {
            let is_of_one_app = matches!(apps, [apps] if !apps.is_prefix);
            let mut lacks = Lacks { now: Minute::at(self.conditions().now()), is_of_one_app, ..Lacks::default() };
            lacks.apart = LabelsApart::new(&self.marks(), apps, periods);
            lacks.apart.apps().for_each(|app| drop(lacks.apps.insert(app.clone(), AppLacks::default())));
            let lossy = self.marked_lossy(apps);
            if !lossy.is_empty() && !periods.0.is_empty() {
                self.read_losses(lossy, periods, times, consistency, &mut lacks).await?;
            }
            self.find_unread(apps, periods, times, &mut lacks).await;
            Ok(lacks)
        })
    }

    /// Like [`Query::lacks`], for one period, which may be empty.
    pub async fn lacks_in(
        &self,
        apps: &[AppFilter],
        period: Range<Minute>,
        times: &TimeFilter,
        consistency: &Consistency,
    ) -> Result<Lacks, Error> {
        let periods = Spans(Vec::from_iter(Some(period).filter(|period| !period.is_empty())));
        self.lacks(apps, &periods, times, consistency).await
    }

    /// Returns whether [`Query::lacks`] can find anything for an app. Unlike that, it allocates nothing for a complete result.
    pub fn may_lack(&self, app: &AppId) -> bool {
        !self.marks().lossy_apps.is_empty() || self.app_read_until(app).is_some()
    }

    /// Narrows `apps` to those that may have lost requests in some hours, unless there are many. It reads no rollups.
    pub async fn lossy_apps(&self, apps: &[AppFilter], hours: Range<Hour>) -> Result<Vec<AppFilter>, Error> {
        let query = self.unmarked();
        // Like every read, this one names the apps with losses.
        query.check_quarantine(apps.to_vec(), hours, &Consistency::Linearizable).await?;
        Ok(query.marked_lossy(apps))
    }

    fn marked_lossy(&self, apps: &[AppFilter]) -> Vec<AppFilter> {
        let lossy = self.marks().lossy_apps;
        match lossy.len() > NAMED_APPS_MAX {
            true => apps.to_vec(),
            false => named(lossy.iter().filter(|app| apps.iter().any(|filter| filter.has(app.as_str())))),
        }
    }

    async fn read_losses(
        &self,
        apps: Vec<AppFilter>,
        periods: &Spans,
        times: &TimeFilter,
        consistency: &Consistency,
        lacks: &mut Lacks,
    ) -> Result<(), Error> {
        let apps = apps.into_iter().map(AppFilter::losses).collect();
        let scan = Scan { routes: RouteFilter::Each, ..Scan::new(apps, periods.clone(), Reduction::Apps) };
        match self.add_losses(Scan { times: times.clone(), ..scan.clone() }, PLACED_MAX, consistency, lacks).await {
            // The requests can have finer windows than the losses, because an hour without requests needs none.
            Err(Error::Undivided(_)) => {
                lacks.apps.values_mut().for_each(|app| app.lost.clear());
                let hours = periods.hours();
                let whole = Spans(vec![Minute::of(hours.start)..Minute::of(hours.end)]);
                self.add_losses(Scan { periods: whole, ..scan }, 0, consistency, lacks).await
            }
            result => result,
        }
    }

    /// Adds the losses that a scan finds. Only the first `placed_max` keep the place of their period.
    async fn add_losses(
        &self,
        scan: Scan,
        placed_max: usize,
        consistency: &Consistency,
        lacks: &mut Lacks,
    ) -> Result<(), Error> {
        let mut pages = self.pages(scan, consistency).await?;
        let mut found = 0;
        while let Some((page, _)) = pages.try_next().await? {
            for series in page.series {
                let Some(reason) = series.route else { continue };
                let lost = &mut lacks.apps.entry(series.app.owner()).or_default().lost;
                for (place, rollup) in series.rollups {
                    found += 1;
                    let requests =
                        lost.entry(((found <= placed_max).then_some(place), reason.to_string())).or_default();
                    *requests = requests.saturating_add(Loss::requests_in(&rollup));
                }
            }
        }
        Ok(())
    }

    async fn find_unread(&self, apps: &[AppFilter], periods: &Spans, times: &TimeFilter, lacks: &mut Lacks) {
        let (Some(settings), Some(sources)) = (self.histogram_settings(), &self.sources) else { return };
        let current = apps.iter().flat_map(|apps| periods_of(&settings, apps)).filter(|period| period.to.is_none());
        let read = Vec::from_iter(current.filter_map(|period| Some((period, period.source.as_ref()?.id))));
        if read.is_empty() {
            return;
        }
        sources.learn().await;
        let mut histories = sources.unread_histories().await;
        histories.retain(|_, unread| periods.0.iter().any(|one| one.start < unread.end && unread.start < one.end));
        for (period, source) in read {
            let until =
                histories.get(&source).map(|unread| unread.start.start()).or_else(|| sources.read_until(source));
            if let (Ok(app), Some(until)) = (AppId::new(&period.apps), until) {
                let of_app = &mut lacks.apps.entry(app).or_default().read_until;
                *of_app = of_app.iter().copied().chain([until.max(period.from.start())]).min();
            }
        }
        if lacks.apps.values().any(|app| app.read_until.is_some()) {
            let end = Minute(lacks.now.0 + 1);
            let selected =
                |period: &Range<Minute>| times.parts_of(period.start.min(end)..period.end.min(end)).collect();
            lacks.periods = periods.0.iter().map(selected).collect();
        }
    }
}

impl Lacks {
    /// Returns the apps that have lost requests or a label apart, or that a source reads, by name.
    pub fn apps(&self) -> impl Iterator<Item = &AppId> {
        self.apps.keys()
    }

    /// Returns the number of lost requests.
    pub fn lost(&self, within: Within<'_>) -> u64 {
        self.losses(within).fold(0, |sum, (_, requests)| sum.saturating_add(requests))
    }

    /// Returns the requests that a verdict about `counted` requests must allow for: the lost ones, and those that a lagging source has not
    /// read yet. Nobody knows their number, so it assumes that they have continued at the rate of the counted ones.
    pub fn missing(&self, within: Within<'_>, counted: u64) -> Missing {
        let due = Minute(self.now.0.saturating_sub(USUAL_DELAY_MINUTES));
        let unread = self.read_until(within).map(Minute::at).filter(|until| *until < due).map_or(0, |until| {
            let read = self.minutes(within, Minute(0)..until).max(1);
            counted.saturating_mul(self.minutes(within, until..due)).div_ceil(read)
        });
        let has_labels_apart = !self.apart.within(within.app, within.place).is_empty();
        Missing { lost: self.lost(within), unread, has_labels_apart, ..Missing::default() }
    }

    /// Returns the time before which sources have read all requests; `None` if they have read all of the selected time.
    pub fn read_until(&self, within: Within<'_>) -> Option<EventTime> {
        let until = self.of_apps(within).filter_map(|app| app.read_until).min()?;
        (self.minutes(within, Minute::at(until)..Minute(u32::MAX)) > 0).then_some(until)
    }

    /// Returns the field `coverage` of a result with these rollups; `None` if the result is complete.
    pub fn coverage<'r>(&self, within: Within<'_>, rollups: impl IntoIterator<Item = &'r Rollup>) -> Option<Coverage> {
        self.added_to(Coverage::of(rollups), within)
    }

    /// Like [`Lacks::coverage`], given what the rollups show by themselves.
    pub fn added_to(&self, coverage: impl Into<Coverage>, within: Within<'_>) -> Option<Coverage> {
        let mut coverage = coverage.into();
        self.losses(within).for_each(|(reason, requests)| coverage.add_lost(reason, requests));
        coverage.read_until = self.read_until(within).map(|until| until.to_string());
        coverage.labels_apart = self.apart.within(within.app, within.place);
        if coverage.lost > 0 && within.app.is_none() && !self.is_of_one_app {
            let of_each = self.apps().map(|app| (Reverse(self.lost(Within { app: Some(app), ..within })), app));
            let mut lossy = Vec::from_iter(of_each.filter(|(Reverse(lost), _)| *lost > 0));
            lossy.sort_unstable();
            lossy.truncate(LISTED_APPS_MAX);
            coverage.lost_by_app = lossy.into_iter().map(|(Reverse(lost), app)| (app.to_string(), lost)).collect();
        }
        coverage.unless_complete()
    }

    fn of_apps<'a>(&'a self, within: Within<'_>) -> impl Iterator<Item = &'a AppLacks> + use<'a> {
        let all = within.app.is_none().then(|| self.apps.values());
        within.app.and_then(|app| self.apps.get(app)).into_iter().chain(all.into_iter().flatten())
    }

    fn losses<'a>(&'a self, within: Within<'_>) -> impl Iterator<Item = (&'a str, u64)> + use<'a> {
        // A series asks for each of its steps, so this must not walk through the other periods.
        let first = |place: Option<usize>| (place, String::new());
        let (start, end) = within.place.map_or((0, usize::MAX), |place| (place, place + 1));
        let selected = self.of_apps(within).flat_map(move |app| {
            app.lost.range(..first(Some(0))).chain(app.lost.range(first(Some(start))..first(Some(end))))
        });
        selected.map(|((_, reason), requests)| (reason.as_str(), *requests))
    }

    /// Returns how many of these minutes are selected.
    fn minutes(&self, within: Within<'_>, minutes: Range<Minute>) -> u64 {
        let periods = within.place.map_or(Some(&self.periods[..]), |place| self.periods.get(place..=place));
        let common = |span: &Range<Minute>| span.end.min(minutes.end).0.saturating_sub(span.start.max(minutes.start).0);
        periods.into_iter().flatten().flatten().map(|span| u64::from(common(span))).sum()
    }
}
