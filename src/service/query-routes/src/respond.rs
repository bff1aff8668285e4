//! Turns the result of a query into a response, and records metrics for it.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Version, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::future::BoxFuture;
use hourmark_admin_api::{LACKS_QUARANTINED, LACKS_QUARANTINED_HEADER};
use hourmark_model::domain::{AppId, EventTime, Minute, OutcomeKind, Resolution, Route};
use hourmark_query::Query;
use hourmark_query::cache::responses::{HourKey, SerializedResponse};
use hourmark_query::error::Error;
use hourmark_query::gaps::LeftOut;
use hourmark_query::lacks::{Lacks, Within};
use hourmark_query::promql::PromqlError;
use hourmark_query::request::{Consistency, parse_quantiles};
use hourmark_query::response::body::{Body, Csv, Encoding};
use hourmark_query::response::{AsOf, HourResponse};
use hourmark_query::scan::EventFilter;
use hourmark_result_rows::{Coverage, Cut, SelectedTime, Times, UnknownOutcomes};
use hourmark_scan::{AppFilter, TimeFilter};
use hourmark_server::http::parameters::pairs;
use hourmark_server::http::{Problem, weight};
use serde::Serialize;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// The `Retry-After` of a `503`.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Says that a result includes events that were generated from histograms.
pub const FROM_BUCKETS_HEADER: &str = "hourmark-from-buckets";

/// Has the field `coverage` of a result that is no JSON object.
pub const COVERAGE_HEADER: &str = "hourmark-coverage";

/// Turns the parameter `format=csv` into the header `Accept`, because spreadsheets and `pandas.read_csv` are only given a URL.
pub fn accept_format(request: &mut Request) {
    if !request.uri().query().is_some_and(|query| query.contains("format=csv")) {
        return;
    }
    // The handler reports a query string that cannot be decoded.
    let mut others = pairs(request.uri()).unwrap_or_default();
    let count = others.extract_if(.., |(name, value)| name == "format" && value.as_deref() == Some("csv")).count();
    let others = others.into_iter().map(|(name, value)| (name, value.unwrap_or_default()));
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(others).finish();
    if count > 0
        && let Ok(uri) = format!("{}?{query}", request.uri().path()).parse()
    {
        *request.uri_mut() = uri;
        request.headers_mut().insert(header::ACCEPT, HeaderValue::from_static("text/csv"));
    }
}

/// A request in flight.
pub struct Exchange<'a> {
    query: &'a Query,
    begin: Instant,
    /// The tags in its `If-None-Match`: responses that the client has already.
    if_none_match: Vec<&'a str>,
    /// The format that its `Accept` prefers.
    pub encoding: Encoding,
}

impl<'a> Exchange<'a> {
    /// Begins to measure a request.
    pub fn begin(query: &'a Query, headers: &'a HeaderMap) -> Exchange<'a> {
        query.metrics().requests.inc();
        let tags = headers.get_all(header::IF_NONE_MATCH).into_iter().filter_map(|value| value.to_str().ok());
        let prefers_csv = headers.contains_key(header::ACCEPT) && {
            let [csv, json, any] =
                ["text/csv", "application/json", "*/*"].map(|name| weight(headers, &header::ACCEPT, name));
            csv > json && csv >= any
        };
        Exchange {
            query,
            begin: Instant::now(),
            if_none_match: tags.flat_map(|tags| tags.split(',')).map(str::trim).collect(),
            encoding: if prefers_csv { Encoding::Csv } else { Encoding::Json },
        }
    }

    /// Returns `200` with the body, or `304` if the client has it already. The tag does not cover `as_of`.
    pub fn respond(&self, body: Body, as_of: Option<&impl Serialize>) -> Result<Response, Problem> {
        match body {
            Body::Csv(csv) => self.respond_csv(*csv, as_of),
            Body::Json(json) => {
                let json = if self.query.lacks_quarantined() { json.lacking_quarantined() } else { json };
                self.tagged(json, as_of.is_some(), "application/json", |json| match as_of {
                    Some(as_of) => json.body_with(as_of),
                    None => json.body(),
                })
            }
        }
    }

    fn respond_csv(&self, csv: Csv, as_of: Option<&impl Serialize>) -> Result<Response, Problem> {
        let Csv { mut table, next, overflowed, coverage, compared_coverage } = csv;
        let coverages = [(COVERAGE_HEADER, coverage), ("hourmark-compared-coverage", compared_coverage)]
            .map(|(name, coverage)| (name, coverage.as_ref().map(Coverage::to_header)));
        for (name, value) in &coverages {
            if let Some(value) = value {
                table = table.with_tag_of(name, value);
            }
        }
        let mut response = self.tagged(table, false, "text/csv; charset=utf-8", |table| table.body())?;
        let as_of = as_of.map(|as_of| serde_json::to_string(as_of).expect("numbers always serialize"));
        let headers = [
            ("vary", Some("accept".to_owned())),
            ("hourmark-next", next),
            ("hourmark-as-of", as_of),
            ("hourmark-overflowed", overflowed.map(|overflowed| overflowed.to_string())),
        ];
        for (name, value) in headers.into_iter().chain(coverages) {
            if let Some(value) = value {
                response.headers_mut().insert(name, value.try_into().expect("cursors and numbers are ASCII"));
            }
        }
        Ok(response)
    }

    /// A response with its `ETag`, and with a body unless the client has that tag.
    fn tagged(
        &self,
        serialized: SerializedResponse,
        is_weak: bool,
        media_type: &'static str,
        body: impl FnOnce(SerializedResponse) -> Bytes,
    ) -> Result<Response, Problem> {
        let is_same = |tag: &&str| *tag == "*" || tag.strip_prefix("W/").unwrap_or(tag).as_bytes() == serialized.tag();
        let is_known = self.if_none_match.iter().any(is_same);
        let tag = if is_weak { serialized.weak_tag() } else { serialized.tag() }.clone();
        let mut response = Response::new(match is_known {
            true => axum::body::Body::empty(),
            false => self.query.count_response(body(serialized)).map_err(|error| to_problem(&error))?.into(),
        });
        let headers = response.headers_mut();
        // Three here, and `Date`, which the server adds.
        headers.reserve(4);
        headers.insert(header::ETAG, HeaderValue::from_maybe_shared(tag).expect("hexadecimal digits in quotes"));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        if is_known {
            self.query.metrics().not_modified.inc();
            *response.status_mut() = StatusCode::NOT_MODIFIED;
        } else {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
        }
        Ok(response)
    }

    /// Records the metrics of the response and returns it.
    pub fn finish(&self, result: Result<Response, Problem>) -> Response {
        self.query.metrics().answer_seconds.observe(self.begin.elapsed().as_secs_f64());
        let mut response = result.unwrap_or_else(Problem::into_response);
        if self.query.has_read_buckets() {
            mark_buckets(&mut response);
        }
        if self.query.lacks_quarantined() {
            mark_quarantined(&mut response);
        }
        if response.status() == StatusCode::SERVICE_UNAVAILABLE {
            self.query.metrics().unavailable.inc();
        }
        response
    }
}

/// Responds to a query for one hour. The quantiles of `key` must be valid.
pub async fn respond_with_hour(
    query: &Query,
    headers: &HeaderMap,
    key: HourKey,
    consistency: &Consistency,
) -> Response {
    let exchange = Exchange::begin(query, headers);
    let response = async {
        let period = Minute::all_of(key.hour);
        let (row, as_of) = match query.hour(&key.app, key.hour, consistency).await {
            Ok(found) => found,
            Err(error) => {
                let searched = Searched { period, ..Searched::default() };
                return Ok(app_error_response(query, error, &key.app, searched, consistency).await);
            }
        };
        let mut lacks = Lacks::default();
        if query.may_lack(&key.app) {
            let (apps, times) = ([AppFilter::named(&key.app)], TimeFilter::default());
            let found = Box::pin(query.lacks_in(&apps, period.clone(), &times, consistency)).await;
            lacks = found.map_err(|error| to_problem(&error))?;
        }
        let has_buckets = row.stored.rollup.buckets().is_some();
        // The cache follows only the version of the hour. Losses do not change that, nor do the settings with the bounds of buckets.
        let is_cacheable = !has_buckets && lacks.apps().next().is_none();
        if exchange.encoding == Encoding::Json
            && is_cacheable
            && let Some(json) = query.response_cache().get(&key, row.version)
        {
            return exchange.respond(Body::Json(json), as_of.as_ref());
        }
        let only = key.outcome.map(|kind| row.stored.rollup.only(kind).unwrap_or_default());
        let rollup = only.as_ref().unwrap_or(&row.stored.rollup);
        if rollup.count() == 0 {
            let filter = EventFilter { outcome: key.outcome, ..EventFilter::default() };
            let unknown_outcomes = UnknownOutcomes::of_rollup(&row.stored.rollup);
            let searched = Searched { period, filter, unknown_outcomes, ..Searched::default() };
            let error = Error::NoEvents { is_known: true, as_of };
            return Ok(app_error_response(query, error, &key.app, searched, consistency).await);
        }
        let quantiles = parse_quantiles(key.quantiles.as_deref())?;
        let coverage = lacks.coverage(Within::default(), [rollup]);
        let sketch = &query.settings().sketch;
        let hour = HourResponse::new(&key.app, key.hour, row.version, rollup, coverage, &quantiles, sketch);
        let body = exchange.encoding.write(&hour);
        if let (Body::Json(json), true) = (&body, is_cacheable) {
            query.response_cache().put(key, row.version, json);
        }
        let mut response = exchange.respond(body, as_of.as_ref())?;
        if has_buckets {
            mark_buckets(&mut response);
        }
        Ok(response)
    };
    exchange.finish(response.await)
}

/// Adds the header that stands for the field `from_buckets`, which a table has no place for.
fn mark_buckets(response: &mut Response) {
    response.headers_mut().insert(FROM_BUCKETS_HEADER, HeaderValue::from_static("true"));
}

fn mark_quarantined(response: &mut Response) {
    response.headers_mut().insert(LACKS_QUARANTINED_HEADER, HeaderValue::from_static("true"));
}

/// Returns the JSON response of a route that runs queries without an [`Exchange`].
pub fn json_response(query: &Query, body: &impl Serialize) -> Response {
    if !query.lacks_quarantined() {
        return axum::Json(body).into_response();
    }
    let body = SerializedResponse::of(body).lacking_quarantined().body();
    let mut response = ([(header::CONTENT_TYPE, "application/json")], body).into_response();
    mark_quarantined(&mut response);
    response
}

/// What a query about one app has read, to explain why it found no events.
#[derive(Default)]
pub struct Searched {
    /// Its time range.
    pub period: Range<Minute>,
    /// The minutes that it selected in that range.
    pub times: TimeFilter,
    /// The events that it selected.
    pub filter: EventFilter,
    /// The events that its `outcome` has left out only because they have none.
    pub unknown_outcomes: UnknownOutcomes,
    /// Set if the time range was rounded.
    pub cut: Option<Cut>,
    /// Set if it selected hours or days.
    pub selected: Option<SelectedTime>,
    /// Set if the rounding has left out selected events.
    pub left_out: Option<LeftOut>,
    /// Whether events of the selected route or label may count in [`Route::OTHER`].
    pub has_overflow: bool,
}

/// Returns the error response to a query about one app.
pub fn app_error_response<'a>(
    query: &'a Query,
    error: Error,
    app: &'a AppId,
    searched: Searched,
    consistency: &'a Consistency,
) -> BoxFuture<'a, Response> {
    Box::pin(async move {
        let Error::NoEvents { is_known, as_of } = error else { return to_problem(&error).into_response() };
        // To call an app unknown is a statement about all time.
        let (period, times) = match is_known {
            true => (searched.period.clone(), searched.times.clone()),
            false => (Minute(0)..Minute::at(EventTime::end()), TimeFilter::default()),
        };
        let coverage = match query.lacks_in(&[AppFilter::named(app)], period, &times, consistency).await {
            Ok(lacks) => lacks.added_to(searched.unknown_outcomes, Within::default()),
            Err(error) => return to_problem(&error).into_response(),
        };
        let mut detail = explain_no_events(app, searched, is_known, as_of.as_ref());
        if Coverage::leaves_out_hours(coverage.as_ref()) {
            detail = format!("not all hours are stored with these labels, and the others have {detail}");
        }
        let lacks_quarantined = query.lacks_quarantined();
        if lacks_quarantined {
            detail += &format!("; {LACKS_QUARANTINED}");
        }
        if let Some(coverage) = &coverage {
            detail += &format!(". {}", coverage.sentences().join(" ").trim_end_matches('.'));
        }
        let problem = Problem::new(StatusCode::NOT_FOUND, if is_known { "no_events" } else { "unknown_app" }, detail);
        Problem::with_more(StatusCode::NOT_FOUND, &NotFound { problem, as_of, lacks_quarantined, coverage })
    })
}

fn explain_no_events(app: &AppId, searched: Searched, is_known: bool, as_of: Option<&AsOf>) -> String {
    let mut events = format!("events for app {:?}", app.as_str());
    if is_known {
        events.insert_str(
            0,
            match searched.filter.outcome {
                None => "",
                Some(OutcomeKind::Ok) => "successful ",
                Some(OutcomeKind::Error) => "failed ",
            },
        );
        if let Some(route) = &searched.filter.route {
            events += &format!(" and route {:?}", route.as_str());
        }
        for label in &searched.filter.labels {
            events += &format!(" and label {:?}", label.to_string());
        }
    }
    let within = match (is_known, &searched.selected) {
        (false, _) => "",
        (true, None) => " in this time range",
        (true, Some(_)) => " in the selected hours of this time range",
    };
    let mut detail = match (&searched.left_out, as_of) {
        (Some(left_out), _) => left_out.explain(&events),
        (None, None) => format!("no {events}{within}"),
        (None, Some(_)) => format!(
            "this node has not stored any {events}{within} yet: use the default consistency, or pass the token of a \
             write as `after` to wait for that write"
        ),
    };
    if searched.has_overflow {
        let (many, one) = match (&searched.filter.route, &searched.filter.labels[..]) {
            (_, []) => ("routes", "route"),
            (None, [_]) => ("values of this label", "value"),
            (None, _) => ("values of one of these labels", "value"),
            (Some(_), _) => ("routes or versions", "route or version"),
        };
        detail += &format!("; the app had too many {many}, so the events may count in the {one} {:?}", Route::OTHER);
    }
    let cut = searched.cut.filter(|_| is_known && searched.left_out.is_none());
    if let Some(Cut { answered: Times { from, to }, window, .. }) = cut {
        let window = if window == Resolution::Hour { "1h".to_owned() } else { format!("{}m", window.minutes()) };
        detail += &format!("; the range was rounded to {window} windows, from {from} to {to}");
    }
    if is_known && searched.selected.is_some_and(|selected| selected.rounding.is_some()) {
        detail += "; the selected hours were rounded to whole hours of UTC";
    }
    detail
}

/// Rejects a request for a streamed response if the client could not tell whether that is complete.
pub fn check_can_stream(version: Version) -> Result<(), Problem> {
    let why = "exports require HTTP/1.1 or later, because HTTP/1.0 cannot signal an incomplete response (for \
               nginx, set proxy_http_version 1.1)";
    if version == Version::HTTP_10 { Err(Problem::new(StatusCode::BAD_REQUEST, "http_version", why)) } else { Ok(()) }
}

/// The error response for a failed query.
pub fn to_problem(error: &Error) -> Problem {
    match error {
        Error::TooManyHours(_) => Problem::bad_parameter("to", format!("{error}: use a shorter range")),
        Error::InvalidParameter(invalid) => invalid.clone().into(),
        Error::Promql(PromqlError::BadData(why)) => Problem::new(StatusCode::BAD_REQUEST, "bad_data", why),
        Error::Promql(PromqlError::Execution(why)) => Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "execution", why),
        Error::TimedOut(_) => Problem::new(StatusCode::SERVICE_UNAVAILABLE, "timeout", error.to_string()),
        Error::Unavailable(reason) => Problem::unavailable(reason.clone(), RETRY_AFTER),
        other => {
            tracing::error!(error = %other, "query failed with an internal error");
            Problem::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "internal",
                "the query failed with an internal error: see the node's log for the cause",
            )
        }
    }
}

/// The error response to a query that finds no events.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, utoipa::ToSchema)]
pub struct NotFound {
    /// The error, with the code `unknown_app` or `no_events`.
    #[serde(flatten)]
    pub problem: Problem,
    /// How current this node's replica is. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
    /// Present and true if the app may have such events in the quarantine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_quarantined: bool,
    /// Present if such requests may be missing: in the time range, or with `unknown_app` at any time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub coverage: Option<Coverage>,
}
