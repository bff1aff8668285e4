//! `GET /v1/top`: ranks the apps, routes or label values of a time range.

use super::parameters::{
    AFTER, APDEX, APP_ID, BELOW, COMPARE, CONSISTENCY, CONTAINS, DATE, DAYS, FROM, HISTOGRAM, HOUR, HOURS,
    IF_NONE_MATCH, LABEL, LAST, OUTCOME, PREFIX, QUANTILES, ROUTE, SLO, TO, TZ, consistency, event_filter, measures,
    read_breakdown, schedule, time_range,
};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use super::series::{self, apps};
use axum::response::Response;
use futures::TryStreamExt as _;
use hourmark_auth::Permission;
use hourmark_model::domain::{AppId, Resolution, Rollup, Route, Statistic};
use hourmark_query::Query;
use hourmark_query::changes::Changes;
use hourmark_query::error::{Error, InvalidParameter};
use hourmark_query::gaps::OutOfScope;
use hourmark_query::lacks::{Lacks, Within};
use hourmark_query::request::grid::Grid;
use hourmark_query::request::measures::Measures;
use hourmark_query::request::time_range::{Step, TimeRange};
use hourmark_query::request::{Consistency, GroupBy};
use hourmark_query::response::AsOf;
use hourmark_query::response::body::{Body, Encoding};
use hourmark_query::response::overview::{TopApp, TopGroup, TopResponse, TopRoute};
use hourmark_query::scan::accumulator::{Accumulator, Criterion, Ranking, Reduction, SmallSeries};
use hourmark_query::scan::{EventFilter, Scan, named};
use hourmark_result_rows::{Caveats, Gap, Measured, Times};
use hourmark_scan::{AppFilter, SeriesRollups, Spans};
use hourmark_server::access::Caller;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Given, Incoming, Parameter, Tag, Verb, boxed};
use hourmark_server::http::Problem;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const APPS_DEFAULT: usize = 10;
const APPS_MAX: usize = 1000;

// The descriptions of the parameters name these numbers.
/// The curve of each app takes a request to a leader, and its histograms take up to 30 kB.
const DETAILED_APPS_MAX: usize = 200;
const CURVE_STEPS_MAX: usize = 400;

/// The changes and the curves may take as long as the ranking itself.
const DETAILS_TIME_MAX: Duration = Duration::from_secs(30);

/// The curves of the ranked series.
#[derive(Default)]
struct Curves {
    /// What they cover; `None` if the query has no `curve`.
    times: Option<Times>,
    /// A statistic for each step, by app and group.
    values: BTreeMap<(AppId, Option<Route>), Vec<Option<f64>>>,
}

/// A requested ranking.
struct Top {
    apps: Vec<AppFilter>,
    /// Present if the API key keeps apps out of the ranking.
    out_of_scope: Option<Gap>,
    group_by: GroupBy,
    /// The app, if only its routes or label values are ranked.
    groups_of: Option<String>,
    filter: EventFilter,
    before: Option<TimeRange>,
    range: TimeRange,
    ranking: Ranking,
    measures: Measures,
    curve: Option<Criterion>,
    curve_step: Option<Step>,
    consistency: Consistency,
}

const BY: Parameter = Parameter::text(
    "by",
    "The statistic to rank by: `count`, `sum`, `average`, `min`, `max`, `median`, a percentile such as `p99`\n\
     (default), `below`, `apdex`, `error_rate`, `error_count` or `name`. With `compare`, append `_change` to rank \
     by\n\
     the ratio to the earlier value, as in `p95_change`. A new route or label value is compared with the earlier \
     value of its whole app. Entries without the statistic come last.",
)
.example("p95");
const ORDER: Parameter = Parameter::text(
    "order",
    "The sort order: `desc` or `asc`. By default, the worst app comes first, and names are in ascending order.",
)
.matching("^(asc|desc)$");
const LIMIT: Parameter = Parameter::int32(
    "limit",
    "The number of apps or routes to return, at most 200 with `curve` or `histogram`. Use `/v1/export` to get all\n\
     of them.",
)
.between(1, APPS_MAX)
.by_default(APPS_DEFAULT);
const COUNT_MIN: Parameter = Parameter::int32(
    "count_min",
    "Exclude apps or routes with fewer events in the time range from the ranking. Without it or `app_id`, a ranking\n\
     by change discounts the changes of rows with few events.",
)
.between(1, 1_000_000_000);
const CURVE: Parameter = Parameter::text(
    "curve",
    "Add this statistic to each app or route, for each of the 24 hours up to the end of the time range, or\n\
     for each `curve_step`.",
)
.example("p95");
const GROUP_BY: Parameter = Parameter::text(
    "group_by",
    "With `route`, rank the routes of the selected apps instead of apps. With the name of a label, such as \
     `version`,\n\
     rank its values in each selected app.",
);
const CURVE_STEP: Parameter = Parameter::text(
    "curve_step",
    "Make `curve` cover the time range itself, in up to 400 steps of this length. See `step` of `/v1/series`.",
)
.matching("^(1m|5m|15m|hour|1h|day|1d|week|month)$");

pub(super) const ROUTES: &[Endpoint<Query>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/top",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "top",
    summary: "Ranks apps, routes or label values by a statistic.",
    description: "The ranking covers the apps or routes that have events in the time range. The response also \
                  has the merged total of\n\
                  the selected apps.",
    parameters: &[
        FROM.noting("Default: an hour before `to`."),
        TO.noting("Default: now, or no limit if `from` is set."),
        LAST,
        TZ,
        PREFIX,
        CONTAINS,
        BY,
        ORDER,
        LIMIT,
        COUNT_MIN,
        QUANTILES,
        BELOW,
        APDEX,
        SLO,
        COMPARE,
        CURVE,
        CONSISTENCY,
        AFTER,
        IF_NONE_MATCH,
        APP_ID,
        GROUP_BY,
        CURVE_STEP,
        HISTOGRAM,
        ROUTE,
        OUTCOME,
        LABEL,
        DATE,
        HOUR,
        HOURS,
        DAYS,
    ],
    payload: None,
    replies: &[
        cacheable::<TopResponse>("The top apps, routes or label values"),
        NOT_MODIFIED,
        BAD_PARAMETER,
        TIMED_OUT,
    ],
    handler: |query, request| boxed(top(query, request.into())),
}];

async fn top(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let top = Arc::new(Top::parse(&query, &caller, &read_breakdown(&parameters)?)?);
        let execute = |grid| top.execute(&query, grid, exchange.encoding);
        let found = query.in_finest(&top.range, top.before.as_ref(), execute).await;
        let (body, as_of) = found.map_err(|error| to_problem(&error))?;
        let as_of = matches!(top.consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}

impl Top {
    fn parse(query: &Query, caller: &Caller, given: &Given) -> Result<Top, Problem> {
        let range = time_range(query, given)?;
        let range = range.or_last(Duration::from_hours(1)).with_selected(&schedule(given))?;
        let (before, range) = range.with_earlier(given.get(&COMPARE))?;
        let measures = measures(query, given)?;
        let mut measures = measures.with_histogram(given.get(&HISTOGRAM))?;
        let ranking = ranking(given, &measures)?;
        // What the apps are ordered by is to be seen.
        if let Some(Criterion::Latency(Statistic::Quantile(quantile))) = ranking.criterion
            && given.get(&BY).is_none_or(|by| by.starts_with('p'))
            && !measures.quantiles.contains(&quantile)
        {
            measures.quantiles.push(quantile);
        }
        let curve = given.get(&CURVE).map(|name| measures.parse_criterion("curve", name)).transpose()?;
        let curve_step = curve_step(query, given, &range)?;
        let consistency = consistency(query, given)?;
        let filter = event_filter(given)?;
        let group_by = GroupBy::parse(given.get(&GROUP_BY), &filter)?;
        let groups_of = given.owned(&APP_ID).filter(|_| group_by != GroupBy::App);
        let out_of_scope = OutOfScope::Requests.gap(caller.0.scope()).filter(|_| !given.has(&APP_ID));
        let apps = apps(caller, given.owned(&APP_ID), given.owned(&PREFIX), given.owned(&CONTAINS))?;
        Ok(Top {
            apps,
            out_of_scope,
            group_by,
            groups_of,
            filter,
            before,
            range,
            ranking,
            measures,
            curve,
            curve_step,
            consistency,
        })
    }

    async fn execute(
        self: &Arc<Self>,
        query: &Query,
        grid: Grid,
        encoding: Encoding,
    ) -> Result<(Body, Vec<AsOf>), Error> {
        let periods = Spans(self.before.iter().chain([&self.range]).map(|range| range.period(grid)).collect());
        let scan = self.scan(self.apps.clone(), periods, Reduction::TopK(self.ranking.clone()), grid);
        let (found, as_of) = query.run_scan(scan.clone(), &self.consistency).await?;
        let found = Arc::new(self.place_new_groups(query, found, &scan.periods, grid).await?);
        if found.has_overflow {
            query.find_overflowed(&self.apps, &self.filter.labels, scan.periods.hours(), &self.consistency).await?;
        }
        let lacks = query.lacks(&self.apps, &scan.periods, &scan.times, &self.consistency).await?;
        let lacks = self.measures.read_staging(query, &scan, lacks, &self.consistency).await?;
        let changes = async {
            let Some(before) = &self.before else { return Ok(Changes::default()) };
            let span_ratio = self.range.span_ratio(before, grid);
            query.changes(scan, &found, &lacks, &self.measures, span_ratio, &self.consistency).await
        };
        let incomplete = async {
            let Some(before) = &self.before else { return Ok(None) };
            query.incomplete(&self.apps, before.period(grid).start, &self.consistency).await
        };
        let details = Box::pin(futures::future::try_join3(changes, self.curves(query, &found.series), incomplete));
        let Ok(details) = tokio::time::timeout(DETAILS_TIME_MAX, details).await else {
            return Err(Error::Unavailable("the query timed out: use a lower `limit`, or omit `curve`".to_owned()));
        };
        let (changes, curves, incomplete) = details?;
        let mut gaps = Vec::from_iter(self.out_of_scope.clone());
        if found.total(self.ranking.period).is_none() {
            gaps.extend(query.data_gap(&self.apps, self.range.period(grid).start, &self.consistency).await?);
            let left_out = query.left_out(&self.apps, &self.filter, &self.range, grid, &self.consistency).await?;
            gaps.extend(left_out.map(|left_out| left_out.gap()));
        }
        let coverage = |place| lacks.coverage(Within { app: None, place: Some(place) }, found.total(place));
        let caveats = Caveats {
            gaps,
            compared: self.before.as_ref().map(|before| Times::from(&before.period(grid))),
            compared_incomplete: incomplete,
            selected: self.range.selected_with(self.before.as_ref(), grid),
            cut: self.range.cut_with(self.before.as_ref(), grid),
            coverage: coverage(self.ranking.period),
            compared_coverage: self.before.as_ref().and_then(|_| coverage(0)),
        };
        let top = self.clone();
        let serialize = move || encoding.write(&top.response(&found, &lacks, changes, curves, caveats, grid));
        Ok((query.compute(serialize).await, as_of))
    }

    /// Ranks the groups that have no earlier events, which takes a scan of their apps.
    async fn place_new_groups(
        &self,
        query: &Query,
        mut found: Accumulator,
        periods: &Spans,
        grid: Grid,
    ) -> Result<Accumulator, Error> {
        let apps = named(found.series.iter().filter(|series| self.ranking.is_new_group(series)).map(|new| &new.app));
        if apps.is_empty() {
            return Ok(found);
        }
        let scan = self.range.restrict(Scan::new(apps, periods.clone(), Reduction::Apps).filtered(&self.filter), grid);
        let mut apps = query.run_scan(scan, &self.consistency).await?.0.series;
        apps.sort_by(|one, other| one.app.cmp(&other.app));
        let ranking = self.ranking.clone();
        let sketch = query.settings().sketch.clone();
        let place = move || {
            found.series = ranking.with_new_groups(found.series, &apps, &sketch);
            found
        };
        Ok(query.compute(place).await)
    }

    fn scan(&self, apps: Vec<AppFilter>, periods: Spans, reduction: Reduction, grid: Grid) -> Scan {
        self.range.restrict(self.group_by.apply(Scan::new(apps, periods, reduction)).filtered(&self.filter), grid)
    }

    fn response(
        &self,
        found: &Accumulator,
        lacks: &Lacks,
        changes: Changes,
        mut curves: Curves,
        caveats: Caveats,
        grid: Grid,
    ) -> TopResponse {
        let now = self.ranking.period;
        let measure = |rollup: &Rollup, within: Within<'_>| self.measures.of_row(rollup, lacks, within);
        let mut series_changes = changes.series.into_iter();
        let mut apps = Vec::new();
        let mut routes = Vec::new();
        let mut groups = Vec::new();
        let is_by_route = self.group_by == GroupBy::Route;
        let is_by_label = self.group_by.label().is_some();
        for series in &found.series {
            let change = series_changes.next().flatten();
            let Some(rollup) = series.of(now) else { continue };
            let within = Within { app: Some(&series.app), place: Some(now) };
            let measured = measure(rollup, within);
            let curve = curves.values.remove(&curve_key(series));
            let app_id = self.groups_of.is_none().then(|| series.app.to_string());
            match &series.route {
                Some(value) if is_by_label => {
                    groups.push(TopGroup { app_id, value: value.to_string(), measured, change, curve })
                }
                Some(route) => routes.push(TopRoute { app_id, route: route.to_string(), measured, change, curve }),
                None => {
                    let coverage = lacks.coverage(within, [rollup]);
                    apps.push(TopApp { app_id: series.app.to_string(), measured, change, curve, coverage });
                }
            }
        }
        let has_groups = is_by_route || is_by_label;
        // The groups on later pages of the scan may have events that arrived after the total was read.
        let count_ungrouped = found.total(now).map_or(0, |total| total.count().saturating_sub(found.group_events));
        let total = found.total(now).map(|total| measure(total, Within { app: None, place: Some(now) }));
        TopResponse {
            notices: total.as_ref().and_then(|total| self.notices(total, &routes)),
            times: Times::from(&self.range.period(grid)),
            app_count: if has_groups { 0 } else { found.series_count },
            apps,
            app_id: self.groups_of.clone(),
            route_count: is_by_route.then_some(found.series_count),
            routes: is_by_route.then_some(routes),
            count_without_route: is_by_route.then_some(count_ungrouped),
            group_by: self.group_by.label().map(ToString::to_string),
            group_count: is_by_label.then_some(found.series_count),
            groups: is_by_label.then_some(groups),
            count_without_label: is_by_label.then_some(count_ungrouped),
            overflowed: (has_groups || self.filter.has_series()).then_some(found.has_overflow),
            total,
            change: changes.total,
            curves: curves.times,
            caveats,
            as_of: None,
        }
    }

    /// Returns `None` unless the ranking covers all requests of one app by route, and these look wrong.
    fn notices(&self, total: &Measured, routes: &[TopRoute]) -> Option<Vec<String>> {
        let app = self.groups_of.as_ref().filter(|_| self.group_by == GroupBy::Route && !self.filter.has_series())?;
        let routes = Vec::from_iter(routes.iter().map(|route| (route.route.as_str(), &route.measured.numbers)));
        Some(hourmark_result_rows::notices(app, &total.numbers, &routes)).filter(|notices| !notices.is_empty())
    }

    /// Returns a curve for each ranked series, or none at all.
    async fn curves(&self, query: &Query, ranked: &[SeriesRollups]) -> Result<Curves, Error> {
        let Some(criterion) = self.curve else { return Ok(Curves::default()) };
        let Some(step) = self.curve_step else {
            let periods = self.range.last_day();
            let day = periods.hours();
            let times = Times { from: day.start.to_string(), to: day.end.to_string() };
            return self.read_curves(query, ranked, criterion, periods, times, Resolution::Hour.into()).await;
        };
        let read = |covered: TimeRange, grid: Grid| async move {
            let (periods, _) = covered.steps(step, grid)?;
            self.read_curves(query, ranked, criterion, periods, Times::from(&covered.period(grid)), grid).await
        };
        let range = self.range.clone().or_until_now();
        query.in_curve(&range, step, read).await.map_err(|error| match error {
            Error::InvalidParameter(invalid) => Error::InvalidParameter(as_curve_step(invalid)),
            other => other,
        })
    }

    /// The rollups of all steps would not fit into the memory of a query, so each page is reduced to its values as it arrives.
    async fn read_curves(
        &self,
        query: &Query,
        ranked: &[SeriesRollups],
        criterion: Criterion,
        periods: Spans,
        times: Times,
        grid: Grid,
    ) -> Result<Curves, Error> {
        let values = ranked.iter().map(|series| (curve_key(series), vec![None; periods.0.len()])).collect();
        let mut curves = Curves { times: Some(times), values };
        let scan = self.scan(named(ranked.iter().map(|series| &series.app)), periods, Reduction::Apps, grid);
        let wanted: Vec<_> = ranked.iter().map(curve_key).collect();
        let mut pages = query.pages_of(scan, &wanted, &self.consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            let sketch = query.settings().sketch.clone();
            let add = move || {
                for series in &page.series {
                    let Some(curve) = curves.values.get_mut(&curve_key(series)) else { continue };
                    for (place, value) in curve.iter_mut().enumerate() {
                        *value = series.of(place).and_then(|rollup| criterion.of(rollup, &sketch));
                    }
                }
                curves
            };
            curves = query.compute(add).await;
        }
        Ok(curves)
    }
}

fn curve_key(series: &SeriesRollups) -> (AppId, Option<Route>) {
    (series.app.clone(), series.route.clone())
}

fn curve_step(query: &Query, given: &Given, range: &TimeRange) -> Result<Option<Step>, InvalidParameter> {
    let Some(text) = given.get(&CURVE_STEP) else { return Ok(None) };
    if !given.has(&CURVE) {
        return Err(InvalidParameter::new("curve_step", "requires `curve`, such as curve=p95"));
    }
    let step = series::step(query, text).map_err(as_curve_step)?;
    series::check_step_count(query, &range.clone().or_until_now(), step, "curve_step", CURVE_STEPS_MAX)?;
    Ok(Some(step))
}

/// Adapts an error about the parameter `step` of a series.
fn as_curve_step(invalid: InvalidParameter) -> InvalidParameter {
    InvalidParameter::new("curve_step", invalid.reason.replace("step=", "curve_step="))
}

fn ranking(given: &Given, measures: &Measures) -> Result<Ranking, Problem> {
    let by = given.get(&BY).unwrap_or("p99");
    let changed = by.strip_suffix("_change");
    if changed.is_some() && !given.has(&COMPARE) {
        return Err(Problem::bad_parameter("by", "ranking by change requires `compare`: previous, hour, day or week"));
    }
    let criterion = (by != "name").then(|| measures.parse_criterion("by", changed.unwrap_or(by))).transpose()?;
    let is_ascending = match given.get(&ORDER) {
        None => matches!(criterion, None | Some(Criterion::Latency(Statistic::Below(_) | Statistic::Apdex(_)))),
        Some(order @ ("asc" | "desc")) => order == "asc",
        Some(other) => return Err(Problem::bad_parameter("order", format!("must be asc or desc, not {other:?}"))),
    };
    let small_series = match given.get(&COUNT_MIN) {
        Some(text) => {
            text.parse().ok().filter(|count| (1..=1_000_000_000).contains(count)).map(SmallSeries::LeftOutBelow)
        }
        None if !given.has(&APP_ID) => Some(SmallSeries::Discounted),
        None => Some(SmallSeries::KEPT),
    };
    let apps_max = if given.has(&CURVE) || measures.has_histogram { DETAILED_APPS_MAX } else { APPS_MAX };
    Ok(Ranking {
        period: usize::from(given.has(&COMPARE)),
        criterion,
        is_change: changed.is_some(),
        is_ascending,
        small_series: small_series
            .ok_or_else(|| Problem::bad_parameter("count_min", "must be a whole number from 1 to 1000000000"))?,
        apps_max: given.count(&LIMIT.between(1, apps_max))?,
    })
}
