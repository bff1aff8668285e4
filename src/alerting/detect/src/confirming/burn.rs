//! Finds the apps that spend the error budget of an objective too quickly.
//!
//! The *burn rate* is the share of bad requests, divided by the share that the objective allows. At a rate of 1, the budget lasts
//! exactly for its period. A check takes three steps:
//!
//! 1. [`Reader::burns`] counts the bad requests of each app and objective in a few windows.
//! 2. [`Reader::follow_burn`] updates or ends the open incidents.
//! 3. [`Reader::examine_burn`] turns the other burns into findings. A *fast* burn meets one of the [`FAST_RULES`]. A *slow* burn has
//!    had a rate of at least 1 for days.
//!
//! With service hours, the windows have only the requests in those hours, and no burn is open outside them. An objective without an
//! environment [leaves out staging](super::spending).
//!
//! Source: Beyer et al., "The Site Reliability Workbook", chapter 5, "Multiwindow, Multi-Burn-Rate Alerts".
//!
//! A fast burn supersedes a slow one, and no slow burn opens in the 7 hours after it.

use super::spending::{Requests, Spending, selections};
use crate::input::history::{DAY_MINUTES, Now, hour_of};
use crate::input::reader::{Reader, select, spans};
use crate::input::source::{Error, Selection};
use crate::measures::statistics::{Tally, highest, suffixes};
use crate::records::incident::{Criterion, Ending, Finding, FindingKind, Group, Problem, Reading};
use crate::records::objective::Objective;
use crate::severity::harm::Toll;
use crate::tuning::{FAST_END_PART, HISTORY_MINUTES, HITS_MIN, MISSED_PART_MAX, SLOW_END_RATE};
use futures::StreamExt as _;
use hourmark_model::domain::{AppId, MINUTES, Minute, OutcomeKind, Rollup, Route, SketchConfig};
use hourmark_scan::{AppFilter, TimeFilter};
use std::collections::BTreeMap;
use std::ops::Range;

/// The first rule spends 2% of a 30-day budget, and the second 5%.
const FAST_RULES: [FastRule; 2] = [
    FastRule { rate_min: 14.4, long: Window::OneHour, short: Window::FiveMinutes },
    FastRule { rate_min: 6.0, long: Window::SixHours, short: Window::HalfHour },
];

/// A burn rate of 1 for this long spends 10% of a 30-day budget.
const SLOW_WINDOW_MINUTES: u32 = 3 * DAY_MINUTES;

/// The rate at which a budget lasts exactly for its period.
const SUSTAINABLE_RATE: f64 = 1.0;

// A burn must end at a lower rate than it begins, or its incident would flap.
const _: () = assert!(SLOW_END_RATE < SUSTAINABLE_RATE && FAST_END_PART < 1.0);

/// How fast an app spends the budget of one objective.
#[derive(Debug, Clone)]
pub struct Burn {
    objective: Objective,
    /// The stored name of the objective's route.
    route: Option<Route>,
    /// For each [`Window`], the requests that are not in the next shorter window.
    parts: [Tally; Window::ALL.len()],
}

/// By app and [`Objective::key`].
pub type Burns = BTreeMap<(AppId, u32), Burn>;

/// A period that ends now. The longest comes first.
#[derive(Clone, Copy)]
enum Window {
    /// This window is extended back to the beginning of an hour.
    SixHours,
    OneHour,
    HalfHour,
    FiveMinutes,
}

/// A burn rate that two windows must both reach. The long window shows that much of the budget is spent, and the short window shows that
/// the burn continues.
struct FastRule {
    rate_min: f64,
    long: Window,
    short: Window,
}

impl Reader<'_> {
    /// Returns the burns of all objectives of these apps that have had requests in the last hours.
    pub async fn burns(&self, apps: &[AppFilter]) -> Burns {
        let mut burns = Burns::new();
        for objective in self.known.objectives.iter().filter(|objective| objective.is_in_service(self.now.ago(0))) {
            let written = objective.target.route.clone();
            let replaced = written.as_ref().and_then(Route::without_ids);
            if replaced.is_some() {
                burns.extend(self.burns_of(apps, objective, replaced).await);
            }
            // As in queries, the written name wins if it has events.
            burns.extend(self.burns_of(apps, objective, written).await);
        }
        burns
    }

    /// Updates the rate of an open incident, and returns why it has ended, if it has.
    ///
    /// `burn` belongs to the finding's objective. It is `None` if the objective is gone, is outside its service hours, or has had no
    /// requests for hours.
    pub fn follow_burn(&self, finding: &mut Finding, burn: Option<&Burn>) -> Option<Ending> {
        assert_eq!(finding.problem, Problem::Burning, "only a burn is followed by its objective");
        let Some(burn) = burn else {
            // The end of the service hours says nothing about a recovery.
            let is_judged =
                self.objective_of(finding).is_some_and(|objective| objective.is_in_service(self.now.ago(0)));
            return Some(if is_judged { Ending::Recovered } else { Ending::Expired });
        };
        assert_eq!(burn.objective.key(), finding.objective_key(), "the burn belongs to another objective");

        // A fast burn needs its own incident, because its subject and its start differ from those of the slow burn.
        if finding.is_slow_burn() && burn.is_fast() {
            return Some(Ending::Superseded);
        }
        let rate = if finding.is_slow_burn() { burn.slow_rate() } else { burn.fast_rate() };
        let Some(burn_rate) = rate else { return Some(Ending::Recovered) };

        // A rate is a multiple of what one objective allows, so it cannot be compared with the rates of another.
        if matches!(finding.criterion, Criterion::Budget { percent, .. } if percent != burn.objective.percent) {
            finding.peak = None;
        }
        let reading = Reading { degree: burn_rate, ..finding.reading() };
        finding.criterion = Criterion::Budget { percent: burn.objective.percent, burn_rate };
        finding.show(reading);
        finding.keep_peak(reading);
        None
    }

    /// Returns the finding for a burn that should open an incident.
    pub async fn examine_burn(&self, app: &AppId, burn: &Burn) -> Result<Option<Finding>, Error> {
        let is_slow = !burn.is_fast();
        if is_slow && !self.has_burned_for_days(app, burn).await? {
            return Ok(None);
        }
        let rate = if is_slow { burn.slow_rate() } else { burn.fast_rate() };
        let Some(burn_rate) = rate else { return Ok(None) };

        // The windows are too coarse to show when the burn began, so this reads single minutes.
        let scope = burn.scope();
        let today = self.today(app, scope.as_ref(), HISTORY_MINUTES).await?;
        let minutes = Vec::from_iter((today.start..today.end()).map(|minute| minute..minute + 1));
        let times = burn.objective.service_times(today.start..today.end());
        let requests = self.requests_of(app, burn, &minutes, times).await?;
        let tallies: Vec<Tally> = requests.iter().map(|minute| minute.tally()).collect();
        let beginning = if is_slow { first_bad_minute(&tallies) } else { burn.likeliest_start(&tallies, burn_rate) };
        let (index, since_start) = beginning.unwrap_or_default();
        let start = today.start + index as u32;
        assert!(start < today.end(), "the burn begins at {start}, but its minutes end at {}", today.end());
        let rate =
            requests[index..].iter().map(|minute| minute.count).sum::<u64>() as f64 / f64::from(today.end() - start);

        let criterion = Criterion::Budget { percent: burn.objective.percent, burn_rate };
        Ok(Some(Finding {
            kind: FindingKind::Burn { objective: Some(burn.objective.key()), is_slow },
            scope,
            began_earlier: is_slow || index == 0,
            excess: since_start.share() * rate,
            ..Finding::new(app.clone(), Problem::Burning, Minute(start), criterion)
        }))
    }

    /// Returns whether `requests`, taken alone, have the rate of a fast burn.
    pub fn burns_fast_in(&self, finding: &Finding, requests: &Rollup) -> bool {
        self.objective_of(finding).is_some_and(|objective| {
            Burn::of(objective, Requests::of(objective, requests, self.sketch()).tally()).is_fast()
        })
    }

    /// Returns whether at least half of the bad requests in `requests` are failures, as opposed to slow requests.
    pub fn burns_by_failures(&self, finding: &Finding, requests: &Rollup) -> bool {
        let failures = requests.count_of(OutcomeKind::Error);
        self.objective_of(finding).is_none_or(|objective| 2 * failures >= objective.bad_count(requests, self.sketch()))
    }

    /// Returns the burns of one objective, whose route is stored under the name `route`.
    async fn burns_of(&self, apps: &[AppFilter], objective: &Objective, route: Option<Route>) -> Burns {
        let apps = apps.iter().filter_map(|apps| narrowed(apps, objective)).collect();
        let parts = Window::parts(self.now);
        let times = objective.service_times(parts[0].start..self.now.end());
        let empty = Burn::empty(objective, route);

        let mut spending = Spending::new(objective, &self.known.environments);
        for selection in selections(empty.scope(), Selection { times, ..Selection::new(apps, spans(&parts)) }) {
            let mut pages = self.survey(selection.clone());
            while let Some((_, mut page)) = pages.next().await {
                // An app with the objective's prefix may have a more specific objective.
                page.series.retain(|series| objective.applies_to(series.app.as_str(), &self.known.objectives));
                let labels = selection.labels.clone();
                let add = move |sketch: &SketchConfig| {
                    spending.add(&labels, &page.series, sketch);
                    spending
                };
                spending = self.compute(add).await;
            }
        }
        let burn_of =
            |app| Burn { parts: std::array::from_fn(|place| spending.requests(app, place).tally()), ..empty.clone() };
        spending.apps().map(|app| ((app.clone(), objective.key()), burn_of(app))).collect()
    }

    /// Returns the requests that count for a burn, in the selected `times` of each period.
    async fn requests_of(
        &self,
        app: &AppId,
        burn: &Burn,
        periods: &[Range<u32>],
        times: TimeFilter,
    ) -> Result<Vec<Requests>, Error> {
        let mut spending = Spending::new(&burn.objective, &self.known.environments);
        for selection in selections(burn.scope(), Selection { times, ..select(app, None, periods) }) {
            let series = self.series(selection.clone()).await?;
            spending.add(&selection.labels, &series, self.sketch());
        }
        Ok((0..periods.len()).map(|place| spending.requests(app, place)).collect())
    }

    /// Returns whether any run of `tolls` that ends with the newest minute has the rate of a fast burn. For example, with three minutes,
    /// this tests the last minute, the last two minutes, and all three.
    pub fn burns_fast_by(&self, finding: &Finding, tolls: &[Toll]) -> bool {
        let tallies: Vec<_> = tolls.iter().map(|toll| Tally { hits: toll.bad, trials: toll.requests }).collect();
        self.objective_of(finding)
            .is_some_and(|objective| suffixes(&tallies).any(|(_, sum)| Burn::of(objective, sum).is_fast()))
    }

    pub fn objective_of(&self, finding: &Finding) -> Option<&Objective> {
        let all = &self.known.objectives;
        all.iter().find(|one| one.key() == finding.objective_key() && one.applies_to(finding.app.as_str(), all))
    }

    /// Returns whether a burn is a slow burn. The last days are read only if the last hours look suspicious.
    async fn has_burned_for_days(&self, app: &AppId, burn: &Burn) -> Result<bool, Error> {
        // The last hour and the hours before it must both burn. Otherwise an outage would be reported as a slow burn before it counts as a
        // fast burn.
        let earlier_hours = burn.parts[Window::SixHours as usize];
        let last_hour = burn.window(Window::OneHour);
        if burn.rate(earlier_hours).min(burn.rate(last_hour)) < SUSTAINABLE_RATE {
            return Ok(false);
        }

        // The bad requests of an incident that has just ended are still in these hours.
        if self.known.last_burn(app, burn.objective.key()) > self.now.ago(Window::SixHours.minutes() + MINUTES) {
            return Ok(false);
        }

        let days = hour_of(self.now.ago(SLOW_WINDOW_MINUTES)).start..self.now.end();
        let times = in_whole_hours(burn.objective.service_times(days.clone()), &days);
        let sum = self.requests_of(app, burn, &[days], times).await?[0].tally();
        Ok(burn.rate(sum) >= SUSTAINABLE_RATE && burn.window(Window::SixHours).hits >= HITS_MIN)
    }
}

impl Burn {
    fn empty(objective: &Objective, route: Option<Route>) -> Burn {
        Burn { objective: objective.clone(), route, parts: Default::default() }
    }

    /// Returns a burn with the same requests in all windows.
    fn of(objective: &Objective, requests: Tally) -> Burn {
        let mut burn = Burn::empty(objective, None);
        // Every window includes the shortest one.
        burn.parts[Window::FiveMinutes as usize] = requests;
        burn
    }

    fn scope(&self) -> Option<Group> {
        self.route.clone().map(Group::Route).or(self.objective.target.label().map(Group::Label))
    }

    /// Returns whether both windows of any rule reach the rule's rate. Such a burn opens an incident.
    fn is_fast(&self) -> bool {
        FAST_RULES.iter().any(|rule| {
            let long = self.window(rule.long);
            let short = self.window(rule.short);
            self.rate(long).min(self.rate(short)) >= self.opening_rate(rule) && long.hits >= HITS_MIN
        })
    }

    /// Returns the rate of a short window that keeps a fast burn open, if there is one. Half of the rule's rate is enough: usually 7.2 in
    /// the last five minutes, or 3 in the last half hour.
    fn fast_rate(&self) -> Option<f64> {
        FAST_RULES.iter().find_map(|rule| {
            let rate = self.rate(self.window(rule.short));
            let lasting_rate = (self.opening_rate(rule) * FAST_END_PART).max(SUSTAINABLE_RATE);
            (rate >= lasting_rate).then_some(rate)
        })
    }

    /// Returns the rate of the longest window, if it keeps a slow burn open.
    fn slow_rate(&self) -> Option<f64> {
        let rate = self.rate(self.window(Window::SixHours));
        (rate >= SLOW_END_RATE).then_some(rate)
    }

    /// Returns the rate that meets a rule. The rate is lowered for an objective that could hardly reach it. For example, an objective of
    /// 80% burns at a rate of 5 if all requests are bad, so its rules are met at a rate of 4.
    fn opening_rate(&self, rule: &FastRule) -> f64 {
        let allowed = allowed_share(&self.objective);
        let reachable = 1.0 + MISSED_PART_MAX * (1.0 - allowed) / allowed;
        rule.rate_min.min(reachable)
    }

    /// Returns the position in `tallies` at which a burn with `burn_rate` most likely began, and the sum of the tallies from there on.
    fn likeliest_start(&self, tallies: &[Tally], burn_rate: f64) -> Option<(usize, Tally)> {
        let allowed = allowed_share(&self.objective);
        highest(bad_minutes(tallies), |(_, sum)| sum.evidence_for(burn_rate * allowed, allowed))
    }

    fn window(&self, window: Window) -> Tally {
        self.parts[window as usize..].iter().copied().sum()
    }

    fn rate(&self, tally: Tally) -> f64 {
        tally.share() / allowed_share(&self.objective)
    }
}

impl Window {
    const ALL: [Window; 4] = [Window::SixHours, Window::OneHour, Window::HalfHour, Window::FiveMinutes];

    fn minutes(self) -> u32 {
        match self {
            Window::SixHours => 360,
            Window::OneHour => 60,
            Window::HalfHour => 30,
            Window::FiveMinutes => 5,
        }
    }

    /// Returns the minutes of each window that are not in the next shorter window, because the periods of a scan must not overlap.
    fn parts(now: Now) -> Vec<Range<u32>> {
        let mut borders: Vec<u32> = Window::ALL.iter().map(|window| now.ago(window.minutes())).collect();
        // Whole hours can be read without their minutes.
        borders[0] = hour_of(borders[0]).start;
        borders.push(now.end());
        assert!(borders.is_sorted(), "the windows do not become shorter: {borders:?}");
        borders.windows(2).map(|pair| pair[0]..pair[1]).collect()
    }
}

/// Returns the position of each minute with bad requests, and the sum of the tallies from there on. The newest comes first.
fn bad_minutes(tallies: &[Tally]) -> impl Iterator<Item = (usize, Tally)> {
    suffixes(tallies).filter(|(index, _)| tallies[*index].hits > 0.0)
}

/// Returns the oldest of the [`bad_minutes`]. A slow burn began days ago, so no minute that was read shows its real start.
fn first_bad_minute(tallies: &[Tally]) -> Option<(usize, Tally)> {
    bad_minutes(tallies).last()
}

/// Leaves out the hours that `times` cuts within `minutes`, because their minutes may have expired.
fn in_whole_hours(times: TimeFilter, minutes: &Range<u32>) -> TimeFilter {
    if times.is_all() {
        return times;
    }
    let parts = times.parts_of(Minute(minutes.start)..Minute(minutes.end));
    TimeFilter::new(parts.map(|part| Minute::of(part.start.next_hour())..Minute::of(part.end.hour())))
}

fn allowed_share(objective: &Objective) -> f64 {
    1.0 - objective.percent / 100.0
}

/// Narrows a filter to the apps that an objective names. Returns `None` if no app can match both.
fn narrowed(apps: &AppFilter, objective: &Objective) -> Option<AppFilter> {
    let named = AppFilter { text: objective.target.app.clone(), is_prefix: objective.target.is_prefix, ..apps.clone() };
    if apps.is_prefix && apps.spans(&named.text) { Some(named) } else { named.spans(&apps.text).then(|| apps.clone()) }
}
