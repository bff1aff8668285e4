//! `GET /v1/export`: a row for each app, or for each app and step, as a file of any size.
//!
//! A page of the scan is read when the client has taken the one before. What can be refused is refused before the `200`. A failure after
//! it breaks the body off, which HTTP tells from its end.

mod columnar;
mod file;
mod row;
#[cfg(test)]
mod tests;

use super::consistency;
use super::range::WithRange;
use super::respond::{Exchange, to_problem};
use super::series::apps;
use crate::access::Caller;
use crate::http::description::Binary;
use crate::http::{Problem, read_parameters};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, Version};
use axum::response::Response;
use axum::routing::get;
use bytes::Bytes;
use file::{File, Format};
use futures::stream::{self, TryStreamExt as _};
use hourmark_auth::{Reservation, SharedLimit};
use hourmark_metrics::Resource;
use hourmark_model::domain::{Hour, QuarterHour, Window};
use hourmark_model::format::{AppFilter, Periods};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::request::measures::{Measures, MeasuresText};
use hourmark_query::request::time_range::{Cut, Step, TimeRange, Times};
use hourmark_query::request::{Consistency, ConsistencyName};
use hourmark_query::response::AsOf;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{PERIODS_MAX, Scan};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use utoipa::{IntoParams, OpenApi};

/// Exports that a node sends at a time, four for each API key. Each holds a slot for large queries for as long as its client takes,
/// so this must stay well below the number of those slots.
const EXPORTS_MAX: u32 = 8;

/// The parameters of an export.
#[derive(Debug, Default, Clone, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ExportParameters {
    /// The file format: `csv` (default), `ndjson` or `parquet`.
    #[param(pattern = "^(csv|ndjson|parquet)$")]
    format: Option<String>,
    /// Export only this app.
    app_id: Option<String>,
    /// Filter apps by name prefix.
    prefix: Option<String>,
    /// Filter apps by a substring of the name, ignoring the case of ASCII letters.
    contains: Option<String>,
    /// With `total` (default), the export has one row per app. Otherwise, it has one row per app and `hour`, `day`,
    /// `week` (starting on Monday), `month`, or `15m` if 15-minute resolution is enabled. A range can have up to 2500
    /// steps.
    #[param(pattern = "^(total|15m|hour|day|week|month)$")]
    step: Option<String>,
    /// Up to 32 quantiles from 0 to 1, separated by commas. Default: `0.5,0.9,0.95,0.99`.
    #[param(example = "0.5,0.99")]
    q: Option<String>,
    /// Count the events that took less than this number of milliseconds.
    #[param(example = "300")]
    below: Option<String>,
    /// Compute the Apdex score for this target, in milliseconds.
    #[param(example = "300")]
    apdex: Option<String>,
    /// Compute the error budget for this objective, such as `0.999` or `99.9`: the fraction of events that should be
    /// faster than `below`.
    slo: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    after: Option<String>,
}

/// An export that was asked for.
struct Export {
    format: Format,
    apps: Vec<AppFilter>,
    range: TimeRange,
    /// `None`: the whole range is one.
    step: Option<Step>,
    measures: Measures,
    consistency: Consistency,
}

/// The periods that an export has rows for.
struct Plan {
    periods: Periods,
    times: Times,
    cut: Option<Cut>,
}

/// Its description, apart from that of the other questions: it has no `ETag`.
#[derive(OpenApi)]
#[openapi(paths(export))]
pub struct Api;

/// Its route.
pub fn routes(query: Query) -> Router {
    Router::new().route("/v1/export", get(export)).with_state((query, Arc::new(SharedLimit::new(EXPORTS_MAX))))
}

/// Exports a file with one row per app, or one row per app and step.
///
/// The rows of an app are consecutive, oldest first. Apps are unordered, and apps without events in the time range are
/// omitted. The rows are streamed, so an aborted response is incomplete.
#[utoipa::path(
    get,
    path = "/v1/export",
    tag = "query",
    params(ExportParameters),
    responses(
        (
            status = 200,
            description = "The rows. In NDJSON, each line is a `Point` with an `app_id`. The header `Hourmark-Range` \
                           contains the time range as JSON, `Hourmark-Cut` contains the `Cut` if the range was \
                           rounded, and `Hourmark-As-Of` contains the `as_of` of a local query",
            content((String = "text/csv"), (String = "application/x-ndjson"), (Binary = "application/vnd.apache.parquet"))
        ),
        (status = 400, description = "`bad_parameter` or `http_version`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, the query timed out, too many exports are running, or some nodes need an upgrade", body = Problem, content_type = "application/problem+json")
    )
)]
async fn export(
    State((query, places)): State<(Query, Arc<SharedLimit>)>,
    caller: Caller,
    version: Version,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let key = caller.0.key_name();
    let query = query.for_request(key);
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let export = Export::parse(&query, &caller, read_parameters(&uri)?)?;
        if version == Version::HTTP_10 {
            let why = "exports require HTTP/1.1 or later, because HTTP/1.0 cannot signal an incomplete response (for \
                       nginx, set proxy_http_version 1.1)";
            return Err(Problem::new(StatusCode::BAD_REQUEST, "http_version", why));
        }
        let Some(place) = places.try_reserve(key, 1) else {
            query.metrics().overload.report(Resource::Exports, key);
            let why = "too many exports are running on this node: retry later, or use another node";
            return Err(to_problem(&Error::Unavailable(why.to_owned())));
        };
        export.begin(&query, place).await.map_err(|error| to_problem(&error))
    };
    exchange.finish(response.await)
}

impl Export {
    fn parse(query: &Query, caller: &Caller, parameters: WithRange<ExportParameters>) -> Result<Export, Problem> {
        let WithRange { range, others: given } = parameters;
        let range = TimeRange::parse(&range, query.conditions().now())?;
        let step = given.step.as_deref().filter(|step| *step != "total");
        let requested = MeasuresText {
            q: given.q.as_deref(),
            below: given.below.as_deref(),
            apdex: given.apdex.as_deref(),
            slo: given.slo.as_deref(),
        };
        let mut measures = Measures::parse(requested, &query.settings().sketch)?;
        // Readers of Parquet refuse two columns of one name.
        let mut seen = BTreeSet::new();
        measures.quantiles.retain(|quantile| seen.insert(quantile.value().to_bits()));
        Ok(Export {
            format: Format::parse(given.format.as_deref())?,
            range: range.or_last(Duration::from_hours(24)).or_until_now(),
            step: step.map(|step| Step::parse(step, query.conditions().window())).transpose()?,
            measures,
            consistency: consistency(query, given.consistency.as_deref(), given.after.as_deref())?,
            apps: apps(caller, given.app_id, given.prefix, given.contains)?,
        })
    }

    /// The response, of whose body nothing is read yet.
    async fn begin(self, query: &Query, place: Reservation) -> Result<Response, Error> {
        let as_of = self.reach(query).await?;
        let Plan { periods, times, cut } = query.in_windows(|window| self.plan(query, window)).await?;
        let file = File::new(self.format, periods.clone(), self.measures, &query.settings().sketch)?;
        let scan = Scan { apps: self.apps, periods, keep: Reduction::Apps };
        // One at a time: a second page would lie half read, and run into its deadline, while a slow client takes the first.
        let pages = query.pages_at_once(scan, &self.consistency, 1).await?;
        let query = query.clone();
        let parts = stream::try_unfold((pages, Some(file), place), move |(mut pages, file, place)| {
            let query = query.clone();
            async move {
                let Some(mut file) = file else { return Ok(None) };
                let page = pages.try_next().await?;
                let write = move || match page {
                    Some((page, _)) => file.add(&page.apps).map(|bytes| (bytes, Some(file))),
                    None => file.finish().map(|bytes| (bytes, None)),
                };
                let (bytes, file) = query.compute(write).await?;
                Ok::<_, Error>(Some((Bytes::from(bytes), (pages, file, place))))
            }
        });
        let parts = parts.inspect_err(|error| tracing::warn!(%error, "export aborted"));
        let is_local = matches!(self.consistency, Consistency::Local(_));
        let headers = [
            ("content-type", Some(self.format.media_type().to_owned())),
            ("content-disposition", Some(format!("attachment; filename=\"hourmark.{}\"", self.format.name()))),
            ("cache-control", Some("no-store".to_owned())),
            ("hourmark-range", Some(json(&times))),
            ("hourmark-cut", cut.as_ref().map(json)),
            ("hourmark-as-of", is_local.then(|| json(&as_of))),
        ];
        let mut response = Response::new(Body::from_stream(parts));
        for (name, value) in headers.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            response.headers_mut().insert(name, value.try_into().expect("names, times and numbers are ASCII"));
        }
        Ok(response)
    }

    /// Asks each partition that will be read for next to nothing, so that one that cannot answer is a refusal.
    async fn reach(&self, query: &Query) -> Result<Vec<AsOf>, Error> {
        let apps = match self.apps.iter().any(|apps| apps.is_prefix) {
            true => vec![AppFilter { text: char::MAX.to_string(), is_prefix: true, part: String::new() }],
            false => self.apps.clone(),
        };
        let periods = Periods(vec![QuarterHour(0)..QuarterHour::of(Hour(1))]);
        Ok(query.run_scan(Scan { apps, periods, keep: Reduction::Totals }, &self.consistency).await?.1)
    }

    /// Fails with [`Error::Undivided`] if the scan would: it reads the hours that periods begin or end within.
    async fn plan(&self, query: &Query, window: Window) -> Result<Plan, Error> {
        let whole = self.range.period(window);
        let (periods, cut) = match self.step {
            Some(step) => self.range.steps(step, window)?,
            None if whole.is_empty() => (Periods(Vec::new()), self.range.cut(window)),
            None => (Periods(vec![whole.clone()]), self.range.cut(window)),
        };
        let borders = periods.0.iter().flat_map(|period| [period.start, period.end]);
        let mut firsts: Vec<_> =
            borders.filter(|border| border.place() != 0).map(|border| QuarterHour::of(border.hour())).collect();
        firsts.dedup();
        for firsts in firsts.chunks(PERIODS_MAX) {
            let periods = Periods(firsts.iter().map(|first| *first..QuarterHour(first.0 + 1)).collect());
            query
                .run_scan(Scan { apps: self.apps.clone(), periods, keep: Reduction::Totals }, &self.consistency)
                .await?;
        }
        Ok(Plan { periods, times: Times::from(&whole), cut })
    }
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers always serialize")
}
