//! `GET /v1/labels` and `GET /v1/labels/values`: list the names of labels, and the values of one label.

use super::parameters::{
    AFTER, CONSISTENCY, CONTAINS, DATE, FROM, HOUR, IF_NONE_MATCH, LAST, PREFIX, TO, TZ, consistency, time_range,
};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use super::series::apps;
use axum::response::Response;
use futures::TryStreamExt as _;
use hourmark_auth::Permission;
use hourmark_model::domain::{LabelName, LabelValue};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::lacks::Within;
use hourmark_query::request::Consistency;
use hourmark_query::request::grid::Grid;
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::response::AsOf;
use hourmark_query::response::labels::{LabelCount, LabelValuesResponse, LabelsResponse, ValueCount};
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{SCAN_TIME_MAX, Scan};
use hourmark_result_rows::{Caveats, Times};
use hourmark_scan::{AppFilter, LabelFilter, SeriesRollups, Spans, TimeFilter};
use hourmark_server::access::Caller;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Given, Incoming, Parameter, Tag, Verb, boxed};
use hourmark_server::http::Problem;
use std::collections::BTreeMap;
use std::time::Duration;

// The longest list takes about 3 MB, which the base memory of a query holds.
const ENTRIES_DEFAULT: usize = 1000;
const ENTRIES_MAX: usize = 10_000;

const APP_ID: Parameter =
    Parameter::text("app_id", "The app. If omitted, the list covers all apps that match `prefix` and `contains`.")
        .example("checkout");
const LIMIT: Parameter = Parameter::int32("limit", "The maximum number of entries to return.")
    .between(1, ENTRIES_MAX)
    .by_default(ENTRIES_DEFAULT);
/// Accepted so that its error can name the other route.
const NAME: Parameter = Parameter::hidden("name");
const LABEL_NAME: Parameter = Parameter::text("name", "The label").required().example("version");

pub(super) const ROUTES: &[Endpoint<Query>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/labels",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Query,
        id: "labels",
        summary: "Lists the labels that events have in a time range.",
        description: "",
        parameters: &[
            APP_ID,
            PREFIX,
            CONTAINS,
            LIMIT,
            FROM.noting("Default: a day before `to`."),
            TO.noting("Default: now."),
            LAST,
            TZ,
            CONSISTENCY,
            AFTER,
            IF_NONE_MATCH,
            DATE,
            HOUR,
            NAME,
        ],
        payload: None,
        replies: &[cacheable::<LabelsResponse>("The labels, sorted by name"), NOT_MODIFIED, BAD_PARAMETER, TIMED_OUT],
        handler: |query, request| boxed(labels(query, request.into())),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/labels/values",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Query,
        id: "label_values",
        summary: "Lists the values that a label has in a time range.",
        description: "To rank the values of one app by a statistic, use `group_by` of `/v1/top`.",
        parameters: &[
            LABEL_NAME,
            APP_ID,
            PREFIX,
            CONTAINS,
            LIMIT,
            FROM.noting("Default: a day before `to`."),
            TO.noting("Default: now."),
            LAST,
            TZ,
            CONSISTENCY,
            AFTER,
            IF_NONE_MATCH,
            DATE,
            HOUR,
        ],
        payload: None,
        replies: &[
            cacheable::<LabelValuesResponse>("The values, in ascending order"),
            NOT_MODIFIED,
            BAD_PARAMETER,
            TIMED_OUT,
        ],
        handler: |query, request| boxed(label_values(query, request.into())),
    },
];

async fn labels(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        if given.has(&NAME) {
            return Err(Problem::bad_parameter("name", "use /v1/labels/values to list the values of a label"));
        }
        let listing = Listing::parse(&query, &caller, &given, LabelFilter::Names)?;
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

async fn label_values(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        let name = given.owned(&LABEL_NAME).ok_or_else(|| Problem::bad_parameter("name", "is missing"))?;
        let label = name.parse::<LabelName>().map_err(|error| Problem::bad_parameter("name", error))?;
        let listing = Listing::parse(&query, &caller, &given, LabelFilter::Each(label))?;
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
    fn parse(query: &Query, caller: &Caller, given: &Given, groups: LabelFilter) -> Result<Listing, Problem> {
        let range = time_range(query, given)?;
        Ok(Listing {
            groups,
            range: range.or_last(Duration::from_hours(24)).or_until_now(),
            limit: given.count(&LIMIT)?,
            consistency: consistency(query, given)?,
            apps: apps(caller, given.owned(&APP_ID), given.owned(&PREFIX), given.owned(&CONTAINS))?,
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
        let scan = Scan::new(self.apps.clone(), Spans(vec![period.clone()]), Reduction::Groups);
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
        let lacks = query.lacks_in(&self.apps, period, &TimeFilter::default(), &self.consistency).await?;
        let coverage = lacks.coverage(Within::default(), []);
        let caveats = Caveats { cut: self.range.cut(grid), coverage, ..Caveats::default() };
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
