//! Computes error budgets: one for each objective and each app that it applies to, with one scan for each objective.

use futures::TryStreamExt as _;
use hourmark_admin_api::{AppBudget, ErrorBudget};
use hourmark_auth::Scope;
use hourmark_detect::Objective;
use hourmark_model::domain::{AppId, MINUTES, Minute, Resolution, Rollup, SketchConfig};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::request::Consistency;
use hourmark_query::request::grid::Grid;
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{EventFilter, SCAN_TIME_MAX, Scan, filters};
use hourmark_result_rows::SloResponse;
use hourmark_scan::{AppFilter, SeriesRollups, Spans};
use std::ops::Range;
use std::sync::Arc;

/// The memory of one budget, as a value and as JSON, with the longest name of an app.
const BUDGET_BYTES: usize = 768;

/// The apps whose budgets are wanted.
#[derive(Clone, Copy)]
pub enum Wanted<'a> {
    /// One app, which the key may read.
    App(&'a AppId),
    /// The apps of a key; `None` for all apps.
    Within(Option<&'a Scope>),
}

/// Returns the budgets of each listed objective, the least remaining first. `all` also has the objectives that can override these.
///
/// The listed objectives must concern the wanted apps. An app without requests has a budget only if it is wanted or named by itself.
pub async fn budgets(
    query: &Query,
    listed: &[Objective],
    all: &Arc<[Objective]>,
    wanted: Wanted<'_>,
    period: Range<Minute>,
) -> Result<Vec<Vec<AppBudget>>, Error> {
    let read_all = async {
        let mut found = Vec::new();
        let mut count = 0;
        for objective in listed {
            let range =
                TimeRange::of(&period, query.conditions().now()).with_schedule(objective.service_hours.clone())?;
            let read = |grid| budgets_of(query, objective, all, wanted, &period, &range, grid);
            // Service hours are exact wherever minutes are stored, even if the ends of the range had to be rounded.
            let budgets = match objective.service_hours {
                Some(_) => query.on_finest_grid(read).await?,
                None => read(Resolution::Minute.into()).await?,
            };
            count += budgets.len();
            query.reserve(count * BUDGET_BYTES)?;
            found.push(budgets);
        }
        Ok(found)
    };
    let too_long =
        |_| Error::Unavailable("the query timed out: use a shorter time range, or select one app".to_owned());
    tokio::time::timeout(SCAN_TIME_MAX, Box::pin(read_all)).await.map_err(too_long)?
}

/// `range` is `period` with the objective's service hours, which are rounded to `grid`.
async fn budgets_of(
    query: &Query,
    objective: &Objective,
    all: &Arc<[Objective]>,
    wanted: Wanted<'_>,
    period: &Range<Minute>,
    range: &TimeRange,
    grid: Grid,
) -> Result<Vec<AppBudget>, Error> {
    let target = &objective.target;
    let (apps, only_app) = match wanted {
        Wanted::App(app) => (vec![AppFilter::named(app)], Some(app.as_str())),
        Wanted::Within(scope) if target.is_prefix => (filters(scope, &target.app, ""), None),
        Wanted::Within(_) => {
            let named = AppFilter::new(target.app.clone(), false);
            (vec![named], Some(target.app.as_str()))
        }
    };
    // Rounded, because a month with a change of clocks is an hour longer or shorter.
    let days = (period.end.0 - period.start.0 + 12 * MINUTES) / (24 * MINUTES);
    let filter = EventFilter { route: target.route.clone(), label: target.label(), outcome: None };
    let periods = Spans(Vec::from_iter(Some(period.clone()).filter(|period| !period.is_empty())));
    let scan = range.restrict(Scan::new(apps, periods, Reduction::Apps).filtered(&filter), grid);
    let mut pages = query.pages(scan, &Consistency::Linearizable).await?;
    let mut budgets = Vec::new();
    while let Some((page, _)) = pages.try_next().await? {
        let objective = objective.clone();
        let all = all.clone();
        let sketch = query.settings().sketch.clone();
        let of_page = move || {
            let of_app = |series: &SeriesRollups| {
                let rollup = series.of(0).filter(|_| objective.applies_to(series.app.as_str(), &all))?;
                Some(AppBudget { app_id: series.app.to_string(), budget: budget(&objective, rollup, days, &sketch) })
            };
            page.series.iter().filter_map(of_app).collect::<Vec<_>>()
        };
        budgets.extend(query.compute(of_page).await);
    }
    if let Some(app) = only_app.filter(|_| budgets.is_empty()) {
        budgets.push(AppBudget { app_id: app.to_owned(), budget: ErrorBudget { days, ..ErrorBudget::default() } });
    }
    let is_rounded = range.selected(grid).is_some_and(|selected| selected.rounding.is_some());
    budgets.iter_mut().for_each(|app| app.budget.hours_rounded = is_rounded);
    let remaining = |app: &AppBudget| app.budget.remaining.unwrap_or(1.0);
    budgets
        .sort_by(|one, other| remaining(one).total_cmp(&remaining(other)).then_with(|| one.app_id.cmp(&other.app_id)));
    Ok(budgets)
}

fn budget(objective: &Objective, rollup: &Rollup, days: u32, sketch: &SketchConfig) -> ErrorBudget {
    let count = rollup.count();
    let unjudged = ErrorBudget {
        days,
        count,
        without_outcome: Some(count - rollup.outcome_count()).filter(|count| *count > 0),
        from_buckets: rollup.buckets().is_some(),
        ..ErrorBudget::default()
    };
    let Some(good) = objective.count_good(rollup, sketch) else { return unjudged };
    let SloResponse { state, spent, .. } = SloResponse::new(objective.percent / 100.0, good, count);
    ErrorBudget {
        bad_count: count - good.count,
        bad_count_low: (good.high > good.count).then(|| count - good.high),
        bad_count_high: (good.low < good.count).then(|| count - good.low),
        remaining: Some(1.0 - spent),
        state: Some(state),
        ..unjudged
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_detect::ObjectiveTarget;
    use hourmark_model::domain::{Details, Event, Hour, Outcome, ResponseTime, Route};
    use hourmark_model::schedule::Schedule;
    use hourmark_query_testing::{Fake, app};
    use hourmark_result_rows::SloState;

    const HOUR: Hour = Hour(498_715);

    fn objective(pattern: &str, route: &str) -> Objective {
        let app = pattern.trim_end_matches('*').to_owned();
        let target = ObjectiveTarget { is_prefix: app != pattern, app, route: Route::new(route), environment: None };
        Objective { target, percent: 50.0, below: None, service_hours: None }
    }

    /// Returns each budget as `APP BAD/COUNT REMAINING`.
    async fn listed(objectives: &[Objective], wanted: Wanted<'_>, period: Range<Minute>) -> Vec<Vec<String>> {
        let fake = Fake::new(3);
        for (app_id, hour, route, status) in [
            ("shop-a", 0, "/cart", 200),
            ("shop-a", 1, "/cart", 500),
            ("shop-b", 0, "/cart", 200),
            ("shop-b", 0, "/pay", 500),
            ("shop-own", 0, "/pay", 500),
            ("other", 0, "/pay", 500),
        ] {
            let details = Details { route, outcome: Outcome::new(Some(status), None), ..Details::default() };
            let time = Hour(HOUR.0 + hour).start();
            fake.record_event(&Event::new(app_id, time, ResponseTime(1), details));
        }
        let found = budgets(&fake.query(), objectives, &objectives.into(), wanted, period).await.unwrap();
        let text = |AppBudget { app_id, budget }: &AppBudget| {
            let rounded = if budget.hours_rounded { " rounded" } else { "" };
            format!("{app_id} {}/{} {:?}{rounded}", budget.bad_count, budget.count, budget.remaining)
        };
        found.iter().map(|budgets| budgets.iter().map(text).collect()).collect()
    }

    #[tokio::test]
    async fn each_app_spends_the_budget_of_its_most_specific_objective_within_the_range() {
        let objectives =
            [objective("shop-*", ""), objective("shop-own", ""), objective("shop-*", "/pay"), objective("idle", "")];
        assert_eq!(
            listed(&objectives, Wanted::Within(None), Minute::all_of(HOUR)).await,
            [
                vec!["shop-b 1/2 Some(0.0)", "shop-a 0/1 Some(1.0)"],
                vec!["shop-own 1/1 Some(-1.0)"],
                vec!["shop-b 1/1 Some(-1.0)", "shop-own 1/1 Some(-1.0)"],
                vec!["idle 0/0 None"],
            ]
        );
    }

    #[tokio::test]
    async fn requests_outside_the_service_hours_spend_no_budget() {
        let period = Minute::of(HOUR)..Minute::of(Hour(HOUR.0 + 2));
        for (hours, zone, expected) in [
            ("20-21", "Europe/Berlin", "shop-a 0/1 Some(1.0)"),
            ("21-6", "Europe/Berlin", "shop-a 1/1 Some(-1.0)"),
            ("9-17", "UTC", "shop-a 0/0 None"),
            // Without minutes, 19:30 to 20:30 in UTC becomes the next whole hour.
            ("1-2", "Asia/Kolkata", "shop-a 1/1 Some(-1.0) rounded"),
        ] {
            let service_hours = Schedule::new(hours.parse().ok(), None, zone.parse().unwrap());
            let objectives = [Objective { service_hours, ..objective("shop-a", "") }];
            assert_eq!(listed(&objectives, Wanted::Within(None), period.clone()).await, [[expected]]);
        }
    }

    #[tokio::test]
    async fn a_key_or_a_selected_app_limits_the_budgets_of_a_prefix() {
        let objectives = [objective("*", "")];
        let scope = Scope::parse(&["shop-a".to_owned()]).unwrap();
        for wanted in [Wanted::Within(Some(&scope)), Wanted::App(&app("shop-a"))] {
            assert_eq!(listed(&objectives, wanted, Minute::all_of(HOUR)).await, [["shop-a 0/1 Some(1.0)"]]);
        }
    }

    /// `requests`: how many, their time in ms, and their status.
    fn budget_of(percent: f64, below_ms: Option<u64>, requests: &[(usize, u64, Option<u64>)]) -> ErrorBudget {
        let (mut rollup, sketch) = (Rollup::default(), SketchConfig::default());
        let time = |ms| ResponseTime(ms * 1_000_000);
        for (count, ms, status) in requests {
            rollup.record_with(Outcome::new(*status, None), std::iter::repeat_n(time(*ms), *count), 0, &sketch);
        }
        budget(&Objective { percent, below: below_ms.map(time), ..objective("shop", "") }, &rollup, 30, &sketch)
    }

    #[test]
    fn requests_near_the_limit_leave_the_objective_undecided() {
        let near = budget_of(99.0, Some(300), &[(949, 50, Some(200)), (50, 301, Some(200)), (1, 900, Some(200))]);
        assert_eq!(
            (near.state, near.bad_count_low, near.bad_count_high),
            (Some(SloState::WithinBounds), Some(1), Some(51))
        );
        let beyond = budget_of(99.0, Some(300), &[(950, 50, Some(200)), (50, 320, Some(200))]);
        assert_eq!((beyond.state, beyond.remaining, beyond.bad_count_high), (Some(SloState::Missed), Some(-4.0), None));
    }

    #[test]
    fn an_objective_that_is_met_exactly_is_met() {
        let exact = budget_of(99.9, None, &[(999, 50, Some(200)), (1, 50, Some(500))]);
        assert_eq!((exact.state, exact.remaining), (Some(SloState::Met), Some(0.0)));
    }

    #[test]
    fn requests_without_an_outcome_are_judged_only_by_a_limit() {
        let unjudged = budget_of(99.9, None, &[(4, 50, None)]);
        assert_eq!((unjudged.state, unjudged.remaining, unjudged.without_outcome), (None, None, Some(4)));
        let mostly_unknown = budget_of(99.9, None, &[(990, 50, None), (10, 50, Some(200))]);
        assert_eq!((mostly_unknown.state, mostly_unknown.bad_count_high), (Some(SloState::WithinBounds), Some(990)));
        let timed = budget_of(99.9, Some(300), &[(4, 50, None)]);
        assert_eq!((timed.state, timed.without_outcome), (Some(SloState::Met), Some(4)));
    }

    #[tokio::test]
    async fn an_empty_range_has_no_requests() {
        let period = Minute::of(HOUR)..Minute::of(HOUR);
        assert_eq!(listed(&[objective("shop-a", "")], Wanted::Within(None), period).await, [["shop-a 0/0 None"]]);
    }
}
