//! Reads the error budgets: one for each objective and each app that it applies to. The scans of an objective cover all of its apps.

use super::spending::InService;
use futures::TryStreamExt as _;
use hourmark_admin_api::{AppBudget, ErrorBudget};
use hourmark_auth::Scope;
use hourmark_detect::Objective;
use hourmark_model::domain::{AppId, Environments, LabelName, LabelValue, MINUTES, Minute, Resolution};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::lacks::{Lacks, Within};
use hourmark_query::request::Consistency;
use hourmark_query::request::grid::Grid;
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{EventFilter, SCAN_TIME_MAX, Scan, filters};
use hourmark_query::spending::{AppCounts, Counts, Spending};
use hourmark_result_rows::Coverage;
use hourmark_scan::{AppFilter, LabelFilter, SeriesRollups, Spans, TimeFilter};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The memory of one budget, as a value and as JSON, with the longest name of an app.
const BUDGET_BYTES: usize = 1024;

/// The apps whose budgets are wanted.
#[derive(Clone, Copy)]
pub enum Wanted<'a> {
    /// One app, which the key may read.
    App(&'a AppId),
    /// The apps of a key; `None` for all apps.
    Within(Option<&'a Scope>),
}

/// Returns the budgets of each listed objective, the worst first. `all` also has the objectives that can override these.
///
/// The listed objectives must concern the wanted apps. An app that neither has nor lacks requests has a budget only if it is
/// wanted or named by itself.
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
            let reading = Reading::begin(query, objective, all, wanted, &period).await?;
            let read = |grid| reading.budgets(&range, grid);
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

/// What the scans of one objective share.
struct Reading<'a> {
    query: &'a Query,
    objective: &'a Objective,
    all: &'a Arc<[Objective]>,
    apps: Vec<AppFilter>,
    /// The app that has a budget even without requests.
    only_app: Option<&'a str>,
    period: &'a Range<Minute>,
    environments: Environments,
    /// Whether the apps must be read by environment.
    has_staging: bool,
}

impl<'a> Reading<'a> {
    async fn begin(
        query: &'a Query,
        objective: &'a Objective,
        all: &'a Arc<[Objective]>,
        wanted: Wanted<'a>,
        period: &'a Range<Minute>,
    ) -> Result<Reading<'a>, Error> {
        let target = &objective.target;
        let (apps, only_app) = match wanted {
            Wanted::App(app) => (vec![AppFilter::named(app)], Some(app.as_str())),
            Wanted::Within(scope) if target.is_prefix => (filters(scope, &target.app, ""), None),
            Wanted::Within(_) => (vec![AppFilter::new(target.app.clone(), false)], Some(target.app.as_str())),
        };
        let environments = query.conditions().environments();
        let reading = Reading { query, objective, all, apps, only_app, period, environments, has_staging: false };
        Ok(Reading { has_staging: reading.may_have_staging().await?, ..reading })
    }

    /// Returns whether the hours of the period may have requests that the objective leaves out. Only whole apps have 15-minute windows,
    /// so reading by environment without need would round the period and the service hours further.
    async fn may_have_staging(&self) -> Result<bool, Error> {
        if self.objective.target.environment.is_some() {
            return Ok(false);
        }
        let hours = spans(Minute::of(self.period.start.hour())..Minute::of(self.period.end.next_hour()));
        let labels = LabelFilter::Each(LabelName::environment());
        let scan = Scan { labels, ..Scan::new(self.apps.clone(), hours, Reduction::Groups) };
        let may_be_staging = |series: &SeriesRollups| {
            let is_doubtful = |name: &LabelValue| is_other(name) || self.leaves_out(&series.app, name);
            series.route.as_ref().is_some_and(is_doubtful) && self.applies_to(&series.app)
        };
        let mut pages = self.query.pages(scan, &Consistency::Linearizable).await?;
        while let Some((page, _)) = pages.try_next().await? {
            if page.series.iter().any(may_be_staging) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// `range` is the period with the objective's service hours, which are exact as far as `grid` allows.
    async fn budgets(&self, range: &TimeRange, grid: Grid) -> Result<Vec<AppBudget>, Error> {
        let hours_rounded = range.selected(grid).is_some_and(|selected| selected.rounding.is_some());
        let outer_times = range.outer_times_in(self.period, grid);
        let outer = self.spending(outer_times.clone()).await?;
        let (inner, rounded) = match hours_rounded {
            true => (
                &self.spending(range.inner_times_in(self.period, grid)).await?,
                &self.spending(range.times_in(self.period, grid)).await?,
            ),
            false => (&outer, &outer),
        };
        let periods = spans(self.period.clone());
        let lacks = self.query.lacks(&self.apps, &periods, &outer_times, &Consistency::Linearizable).await?;

        // Rounded, because a month with a change of clocks is an hour longer or shorter.
        let days = (self.period.end.0 - self.period.start.0 + 12 * MINUTES) / (24 * MINUTES);
        let empty = ErrorBudget { days, hours_rounded, ..ErrorBudget::default() };
        let apps: BTreeSet<&AppId> = outer.keys().chain(lacks.apps().filter(|app| self.applies_to(app))).collect();
        let mut budgets = Vec::new();
        for app in apps {
            let [inner, rounded, outer] = [inner, rounded, &outer].map(|all| all.get(app).copied().unwrap_or_default());
            let budget = self.budget(app, &InService { inner, rounded, outer }, &lacks);
            if budget.state.is_some() || budget.staging_count.is_some() {
                budgets
                    .push(AppBudget { app_id: app.to_string(), budget: ErrorBudget { days, hours_rounded, ..budget } });
            }
        }
        if let Some(app) = self.only_app.filter(|_| budgets.is_empty()) {
            budgets.push(AppBudget { app_id: app.to_owned(), budget: empty });
        }
        // The sort is stable, so equal budgets stay in the order of their names.
        budgets.sort_by(|one, other| one.budget.worst_first(&other.budget));
        Ok(budgets)
    }

    fn budget(&self, app: &AppId, spending: &InService, lacks: &Lacks) -> ErrorBudget {
        let within = Within { app: Some(app), place: None };
        // A source that has read nothing of the period has not shown that the app was idle.
        let uncounted = lacks.missing(within, spending.rounded.count().max(1));
        let budget = spending.budget(self.objective.percent, uncounted);
        let without_outcome = budget.without_outcome.unwrap_or(0);
        let coverage = Coverage { without_outcome, ..lacks.coverage(within, []).unwrap_or_default() };
        ErrorBudget { coverage: coverage.unless_complete(), ..budget }
    }

    /// Returns the spending of each app that has requests for the objective in these times.
    async fn spending(&self, times: TimeFilter) -> Result<BTreeMap<AppId, Spending>, Error> {
        let target = &self.objective.target;
        let whole = Scan { times, ..Scan::new(self.apps.clone(), spans(self.period.clone()), Reduction::Apps) };
        let own = whole.clone().filtered(&EventFilter {
            route: target.route.clone(),
            labels: Vec::from_iter(target.label()),
            outcome: None,
        });
        let by_environment = Scan { labels: LabelFilter::Each(LabelName::environment()), ..whole };
        if !self.has_staging {
            return Ok(self.counts(own).await?.into_iter().map(|(app, own)| (app, Spending::of(own.total))).collect());
        }
        if target.route.is_none() {
            let apps = self.counts(by_environment).await?;
            return Ok(apps.into_iter().map(|(app, counts)| (app, Spending::of_app(counts))).collect());
        }
        // The apps are read last, so that they have every request of their routes.
        let routes = self.counts(own).await?;
        let apps = self.counts(by_environment).await?;
        let of_route = |(app, route): (AppId, AppCounts)| {
            let spending = Spending::of_route(route.total, apps.get(&app).copied().unwrap_or_default());
            (app, spending)
        };
        Ok(routes.into_iter().map(of_route).collect())
    }

    /// Runs a scan, and judges the requests of the apps that the objective applies to.
    async fn counts(&self, scan: Scan) -> Result<BTreeMap<AppId, AppCounts>, Error> {
        let mut pages = self.query.pages(scan, &Consistency::Linearizable).await?;
        let mut apps: BTreeMap<AppId, AppCounts> = BTreeMap::new();
        while let Some((page, _)) = pages.try_next().await? {
            let objective = self.objective.clone();
            let all = self.all.clone();
            let sketch = self.query.settings().sketch.clone();
            let judge_page = move || {
                let judge = |series: SeriesRollups| {
                    let rollup = series.of(0).filter(|_| objective.applies_to(series.app.as_str(), &all))?;
                    let counts = Counts::new(objective.count_good(rollup, &sketch), rollup);
                    Some((series.app, series.route, counts))
                };
                page.series.into_iter().filter_map(judge).collect::<Vec<_>>()
            };
            for (app, environment, counts) in self.query.compute(judge_page).await {
                let sums = apps.entry(app.clone()).or_default();
                let sum = match &environment {
                    None => &mut sums.total,
                    Some(name) if is_other(name) => &mut sums.other,
                    Some(name) if self.leaves_out(&app, name) => &mut sums.staging,
                    Some(_) => &mut sums.production,
                };
                *sum = sum.plus(counts);
            }
        }
        Ok(apps)
    }

    fn applies_to(&self, app: &AppId) -> bool {
        self.objective.applies_to(app.as_str(), self.all)
    }

    fn leaves_out(&self, app: &AppId, environment: &LabelValue) -> bool {
        self.objective.leaves_out(app.as_str(), environment.as_str(), &self.environments)
    }
}

fn is_other(environment: &LabelValue) -> bool {
    environment.as_str() == LabelValue::OTHER
}

fn spans(period: Range<Minute>) -> Spans {
    Spans(Vec::from_iter(Some(period).filter(|period| !period.is_empty())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_detect::ObjectiveTarget;
    use hourmark_model::domain::{Details, Event, Hour, Outcome, ResponseTime, Route};
    use hourmark_model::schedule::Schedule;
    use hourmark_query_testing::{Fake, app};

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
            let why = budget.undecided_reason.map(|why| format!(" {}", why.name())).unwrap_or_default();
            format!("{app_id} {}/{} {:?}{rounded}{why}", budget.bad_count, budget.count, budget.remaining)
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
            // The success is in the hour from 19:00 in UTC, and the failure in the next one. Neither hour has minutes.
            ("1-2", "Asia/Kolkata", "shop-a 1/1 None rounded cut_hours"),
            ("2-4", "Asia/Kolkata", "shop-a 0/0 None rounded cut_hours"),
            ("22-1", "Asia/Kolkata", "shop-a 0/1 Some(1.0) rounded"),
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

    #[tokio::test]
    async fn an_empty_range_has_no_requests() {
        let period = Minute::of(HOUR)..Minute::of(HOUR);
        assert_eq!(listed(&[objective("shop-a", "")], Wanted::Within(None), period).await, [["shop-a 0/0 None"]]);
    }
}
