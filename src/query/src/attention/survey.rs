//! Reduces the pages of scans to the few apps that matter, so that memory does not grow with the number of apps. Pure.

use super::detect::{Check, Finding, Symptom};
use super::response::AttentionProblem;
use super::silence::Suspect;
use super::windows::{LONG, NEWEST, REFERENCES, Windows};
use hourmark_model::domain::{AppId, Route, SketchConfig};
use hourmark_scan::SeriesRollups;
use std::cmp::Ordering;

/// The most apps in a response.
pub const APPS_MAX: usize = 1000;
/// The routes of this many of the busiest apps are checked, and those of as many flagged apps.
pub const ROUTED_APPS_MAX: usize = 100;
/// The minutes of this many of the busiest apps without recent events are checked. Each takes a request to a leader.
const SUSPECTS_MAX: usize = 200;

/// The result of checking each app as a whole.
#[derive(Default)]
pub struct Survey {
    pub app_count: u64,
    /// Whether any app has events in the newest period.
    pub has_events: bool,
    /// The most severe first.
    pub findings: Vec<(AppId, Finding)>,
    /// The findings that did not fit.
    pub omitted_count: u64,
    /// The busiest first.
    pub suspects: Vec<(AppId, Suspect)>,
    /// The busiest first.
    pub busiest: Vec<BusyApp>,
}

/// An app whose routes are worth checking.
pub struct BusyApp {
    pub app: AppId,
    /// Whether it has no reference in whole hours.
    pub is_new: bool,
    count: u64,
}

/// The result of checking an app with its routes.
#[derive(Default)]
pub struct Breakdown {
    whole: Option<Finding>,
    /// The route with the most severe finding.
    worst: Option<(Route, Finding)>,
    flagged_count: usize,
    /// The route with the most requests that `whole` counts as bad.
    most_bad: Option<(Route, u64)>,
    /// The route with the most events in all periods.
    busiest: Option<(Route, u64)>,
}

/// A finding, and the route that explains most of it.
pub struct Explained {
    pub finding: Finding,
    pub route: Option<Route>,
    /// Whether the finding is that of the route.
    pub of_route: bool,
}

impl Survey {
    /// Checks a page of apps.
    pub fn add(&mut self, page: &[SeriesRollups], windows: &Windows, sketch: &SketchConfig) {
        for series in page {
            let check = Check { series, windows, sketch };
            self.app_count += 1;
            self.has_events |= series.of(NEWEST).is_some();
            self.findings.extend(check.finding().map(|finding| (series.app.clone(), finding)));
            self.suspects.extend(Suspect::of(check).map(|suspect| (series.app.clone(), suspect)));
            let count = check.count(LONG);
            if count > 0 {
                self.busiest.push(BusyApp { app: series.app.clone(), is_new: !check.has_reference(), count });
            }
        }
        // Pages arrive in any order, so names break ties.
        self.findings.sort_by(|one, other| by_severity(&one.1, &other.1).then_with(|| one.0.cmp(&other.0)));
        self.omitted_count += self.findings.len().saturating_sub(APPS_MAX) as u64;
        self.findings.truncate(APPS_MAX);
        self.suspects.sort_by(|one, other| other.1.rate.total_cmp(&one.1.rate).then_with(|| one.0.cmp(&other.0)));
        self.suspects.truncate(SUSPECTS_MAX);
        self.busiest.sort_by(|one, other| other.count.cmp(&one.count).then_with(|| one.app.cmp(&other.app)));
        self.busiest.truncate(ROUTED_APPS_MAX);
    }
}

impl Breakdown {
    /// Checks the app as a whole, which must come first, or one of its routes.
    pub fn add(&mut self, check: Check<'_>) {
        let Some(route) = &check.series.route else {
            self.whole = check.finding();
            return;
        };
        let keep_highest = |kept: &mut Option<(Route, u64)>, count: u64| {
            if count > kept.as_ref().map_or(0, |(_, highest)| *highest) {
                *kept = Some((route.clone(), count));
            }
        };
        keep_highest(&mut self.busiest, check.count(REFERENCES.start..LONG.end));
        keep_highest(&mut self.most_bad, self.whole.as_ref().map_or(0, |whole| check.bad_count(whole.symptom)));
        let Some(finding) = check.finding() else { return };
        self.flagged_count += 1;
        if self.worst.as_ref().is_none_or(|(_, worst)| by_severity(&finding, worst).is_lt()) {
            self.worst = Some((route.clone(), finding));
        }
    }

    /// Returns the route that is usually the busiest.
    pub fn busiest_route(self) -> Option<Route> {
        self.busiest.map(|(route, _)| route)
    }

    /// Returns the worst problem of the app or of its routes.
    pub fn explained(self) -> Option<Explained> {
        let of_app = |finding, route| Explained { finding, route, of_route: false };
        let of_route = |(route, finding)| Explained { finding, route: Some(route), of_route: true };
        let Some(whole) = self.whole else { return self.worst.map(of_route) };
        let Some(worst) = self.worst.filter(|(_, worst)| worst.problem() <= whole.problem()) else {
            return Some(of_app(whole, self.most_bad.map(|(route, _)| route)));
        };
        // The app's percentiles understate a single slow route.
        let is_only_slow_route = self.flagged_count == 1 && worst.1.symptom != Symptom::Failed;
        let is_about_route = is_only_slow_route || worst.1.problem() < whole.problem();
        Some(if is_about_route { of_route(worst) } else { of_app(whole, Some(worst.0)) })
    }
}

/// Orders by the kind of problem, and then by the affected requests per minute, the most severe first.
pub fn compare_severity(one: (AttentionProblem, f64), other: (AttentionProblem, f64)) -> Ordering {
    one.0.cmp(&other.0).then(other.1.total_cmp(&one.1))
}

fn by_severity(one: &Finding, other: &Finding) -> Ordering {
    compare_severity((one.problem(), one.excess), (other.problem(), other.excess))
}
