//! `GET /v1/labels` and `GET /v1/labels/values`: list the names of labels, and the values of one label.

use super::consistency;
use super::limited::Limited;
use super::respond::{Exchange, to_problem};
use super::series::apps;
use super::shared::With;
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use futures::TryStreamExt as _;
use hourmark_model::domain::{LabelName, LabelValue};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::request::grid::Grid;
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use hourmark_query::request::{self, Consistency, ConsistencyName};
use hourmark_query::response::AsOf;
use hourmark_query::response::labels::{LabelCount, LabelValuesResponse, LabelsResponse, ValueCount};
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{SCAN_TIME_MAX, Scan};
use hourmark_result_rows::{Caveats, Times};
use hourmark_scan::{AppFilter, LabelFilter, SeriesRollups, Spans};
use hourmark_server::access::Caller;
use hourmark_server::http::Problem;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use utoipa::IntoParams;

// The description of `limit` names these numbers. The longest list takes about 3 MB, which the base memory of a query holds.
const ENTRIES_DEFAULT: usize = 1000;
const ENTRIES_MAX: usize = 10_000;

/// The parameters of both lists, apart from the time range.
#[derive(Debug, Default, Clone, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct LabelsParameters {
    /// The label, in a list of values.
    #[param(ignore)]
    pub name: Option<String>,
    /// The app. If omitted, the list covers all apps that match `prefix` and `contains`.
    #[param(example = "checkout")]
    pub app_id: Option<String>,
    /// Filter apps by name prefix.
    pub prefix: Option<String>,
    /// Filter apps by a substring of the name, ignoring the case of ASCII letters.
    pub contains: Option<String>,
    /// The maximum number of entries to return.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 10_000, default = 1000)]
    pub limit: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
}

/// Lists the labels that events have in a time range.
#[utoipa::path(
    get,
    path = "/v1/labels",
    tag = "query",
    params(LabelsParameters),
    responses(
        (status = 200, description = "The labels, sorted by name", body = LabelsResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn labels(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given: With<RangeParameters, LabelsParameters> = With::read(&uri)?;
        if given.others.name.is_some() {
            return Err(Problem::bad_parameter("name", "use /v1/labels/values to list the values of a label"));
        }
        let listing = Listing::parse(&query, &caller, given, LabelFilter::Names)?;
        let List { times, counts, truncated, caveats, as_of } = listing.execute(&query).await?;
        let names = counts.into_iter().map(|(name, count)| LabelCount { name: name.to_string(), count });
        let split_environments = query.conditions().splits_environments();
        let encoding = exchange.encoding;
        let write = move || {
            encoding.write(&LabelsResponse {
                times,
                labels: names.collect(),
                truncated,
                split_environments,
                caveats,
                as_of: None,
            })
        };
        let body = query.compute(write).await;
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}

/// Lists the values that a label has in a time range.
///
/// To rank the values of one app by a statistic, use `group_by` of `/v1/top`.
#[utoipa::path(
    get,
    path = "/v1/labels/values",
    tag = "query",
    params(("name" = String, Query, description = "The label", example = "version"), LabelsParameters),
    responses(
        (status = 200, description = "The values, in ascending order", body = LabelValuesResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn label_values(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given: With<RangeParameters, LabelsParameters> = With::read(&uri)?;
        let name = given.others.name.clone().ok_or_else(|| Problem::bad_parameter("name", "is missing"))?;
        let label = name.parse::<LabelName>().map_err(|error| Problem::bad_parameter("name", error))?;
        let listing = Listing::parse(&query, &caller, given, LabelFilter::Each(label))?;
        let List { times, counts, truncated, caveats, as_of } = listing.execute(&query).await?;
        let values = counts.into_iter().map(|(value, count)| ValueCount { value: value.to_string(), count });
        let split_environments = query.conditions().splits_environments();
        let encoding = exchange.encoding;
        let write = move || {
            encoding.write(&LabelValuesResponse {
                times,
                name,
                values: values.collect(),
                truncated,
                split_environments,
                caveats,
                as_of: None,
            })
        };
        let body = query.compute(write).await;
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}

/// A requested list.
struct Listing {
    apps: Vec<AppFilter>,
    groups: LabelFilter,
    range: TimeRange,
    limit: usize,
    consistency: Consistency,
}

/// The first names or values, each with its events in all selected apps.
struct List {
    times: Times,
    counts: BTreeMap<LabelValue, u64>,
    truncated: bool,
    caveats: Caveats,
    as_of: Option<Vec<AsOf>>,
}

impl Listing {
    fn parse(
        query: &Query,
        caller: &Caller,
        parameters: With<RangeParameters, LabelsParameters>,
        groups: LabelFilter,
    ) -> Result<Listing, Problem> {
        let With { shared: range, others: given } = parameters;
        let range = TimeRange::parse(&range, query.conditions().now())?;
        Ok(Listing {
            groups,
            range: range.or_last(Duration::from_hours(24)).or_until_now(),
            limit: request::parse_limit(given.limit.as_deref(), ENTRIES_DEFAULT, ENTRIES_MAX)?,
            consistency: consistency(query, given.consistency.as_deref(), given.after.as_deref())?,
            apps: apps(caller, given.app_id, given.prefix, given.contains)?,
        })
    }

    async fn execute(&self, query: &Query) -> Result<List, Problem> {
        let read = query.in_finest(&self.range, None, |grid| self.read(query, grid));
        let list = tokio::time::timeout(SCAN_TIME_MAX, read).await;
        let too_long = |_| Err(Error::Unavailable(Error::TimedOut(SCAN_TIME_MAX).to_string()));
        list.unwrap_or_else(too_long).map_err(|error| to_problem(&error))
    }

    async fn read(&self, query: &Query, grid: Grid) -> Result<List, Error> {
        let period = self.range.period(grid);
        let times = Times::from(&period);
        let scan = Scan::new(self.apps.clone(), Spans(vec![period]), Reduction::Groups);
        let mut pages = query.pages(Scan { labels: self.groups.clone(), ..scan }, &self.consistency).await?;
        let mut counts = BTreeMap::new();
        let mut oldest = BTreeMap::new();
        // One more entry shows that the list is truncated.
        let entries_max = self.limit + 1;
        while let Some((page, as_of)) = pages.try_next().await? {
            counts = query.compute(move || add_page(counts, &page.series, entries_max)).await;
            if let Some(as_of) = as_of {
                oldest.entry(as_of.partition).or_insert(as_of);
            }
        }
        let truncated = counts.len() > self.limit;
        if truncated {
            counts.pop_last();
        }
        let as_of = matches!(self.consistency, Consistency::Local(_)).then(|| oldest.into_values().collect());
        let caveats = Caveats { cut: self.range.cut(grid), ..Caveats::default() };
        Ok(List { times, counts, truncated, caveats, as_of })
    }
}

/// Keeps the first groups by name. Their counts are exact, because a group that was dropped is never among the first again.
fn add_page(
    mut counts: BTreeMap<LabelValue, u64>,
    page: &[SeriesRollups],
    entries_max: usize,
) -> BTreeMap<LabelValue, u64> {
    for series in page {
        let (Some(group), Some(rollup)) = (&series.route, series.of(0)) else { continue };
        let count = counts.entry(group.clone()).or_default();
        *count = count.saturating_add(rollup.count());
        if counts.len() > entries_max {
            counts.pop_last();
        }
    }
    counts
}
