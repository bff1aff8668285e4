//! Prometheus' query API below `/api/v1`, which Grafana, promtool and evaluators of alerts speak.
//!
//! Prometheus defines these routes, and their errors use its format instead of [`Problem`], so `/openapi.json` omits them.

mod form;
mod labels;
mod lacks;
mod lists;
mod run;
#[cfg(test)]
mod tests;

use super::respond::{Exchange, to_problem};
use axum::Json;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use form::Form;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use hourmark_auth::{Permission, Scope};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::gaps::OutOfScope;
use hourmark_query::promql::{DISTRIBUTION, METRICS, REQUEST_METRICS};
use hourmark_query::request::Consistency;
use hourmark_server::access::Caller;
use hourmark_server::api::{Access, Endpoint, Endpoints, Parameter, PathValues, Responding, Verb, boxed};
use hourmark_server::http::Problem;
use serde_json::{Value, json};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// A request is given up after this long.
const TIME_MAX: Duration = Duration::from_secs(30);

/// A dashboard sends dozens of queries at the same time and does not retry them, so they may wait for most of their time.
const ADMISSION_WAIT_MAX: Duration = Duration::from_secs(25);

/// The version of Prometheus whose API this is. Clients choose by it what they send.
const API_VERSION: &str = "2.42.0";

/// A request that is admitted.
struct ApiRequest {
    query: Query,
    form: Form,
    scope: Option<Scope>,
    consistency: Consistency,
    /// Dropped with the request, see [`ApiRequest::check_alive`].
    alive: Arc<()>,
}

impl ApiRequest {
    /// Returns the warning for an empty result, if the key has a scope. On other results, it would mark every panel of a dashboard.
    fn scope_warning(&self) -> Option<String> {
        OutOfScope::Requests.gap(self.scope.as_ref()).map(|gap| gap.detail)
    }

    /// Returns a check for loops off the async threads, which fails once the request has timed out or its client is gone. Nothing else
    /// would stop a slow regular expression.
    fn check_alive(&self) -> impl Fn() -> Result<(), Error> + Send + use<> {
        let alive = Arc::downgrade(&self.alive);
        move || if alive.strong_count() > 0 { Ok(()) } else { Err(too_long()) }
    }
}

const fn route(path: &'static str, handler: fn(Query, Request) -> Responding) -> Endpoint<Query> {
    Endpoint::omitted(Verb::GetOrPost, path, Access::its_apps(Permission::Read), handler)
}

const LABEL_NAME: Parameter = Parameter::hidden("name");

pub(super) const ROUTES: &[Endpoint<Query>] = &[
    route("/api/v1/query", |query, request| boxed(serve(query, request, |asked| run::instant(asked).boxed()))),
    route("/api/v1/query_range", |query, request| boxed(serve(query, request, |asked| run::range(asked).boxed()))),
    route("/api/v1/labels", |query, request| boxed(serve(query, request, |asked| lists::labels(asked).boxed()))),
    route("/api/v1/label/{name}/values", |query, request| boxed(label_values(query, request))),
    route("/api/v1/series", |query, request| boxed(serve(query, request, |asked| lists::series(asked).boxed()))),
    route("/api/v1/metadata", |query, request| {
        boxed(serve(query, request, |asked| ready(metadata(&asked.form)).boxed()))
    }),
    route("/api/v1/status/buildinfo", |_, _| {
        always(json!({"version": API_VERSION, "revision": concat!("hourmark-", env!("CARGO_PKG_VERSION"))}))
    }),
    route("/api/v1/query_exemplars", |_, _| always(json!([]))),
    route("/api/v1/rules", |_, _| always(json!({"groups": []}))),
    route("/api/v1/alerts", |_, _| always(json!({"alerts": []}))),
];

/// The routes.
pub fn endpoints(query: Query) -> Endpoints {
    Endpoints::prepared(&[ROUTES], Arc::new(move |request| super::limited(&query, request)))
}

fn always(data: Value) -> Responding {
    boxed(ready(Json(json!({"status": "success", "data": data}))))
}

async fn label_values(query: Query, request: Request) -> Response {
    let name = PathValues::of(&request).get(&LABEL_NAME).unwrap_or_default();
    serve(query, request, move |asked| lists::values(asked, name).boxed()).await
}

fn metadata(form: &Form) -> Result<String, Error> {
    let distribution =
        (DISTRIBUTION, "gaugehistogram", "Distribution of the response times in the window, for histogram_quantile.");
    let all = METRICS.iter().map(|metric| (metric.name, metric.type_name(), metric.help)).chain([distribution]);
    let all = all.chain(REQUEST_METRICS.iter().map(|metric| (metric.name, metric.type_name(), metric.help)));
    let wanted = all.filter(|(name, ..)| form.get("metric").is_none_or(|wanted| wanted == *name));
    let described =
        wanted.map(|(name, kind, help)| (name.to_owned(), json!([{"type": kind, "help": help, "unit": ""}])));
    let data: serde_json::Map<_, _> = described.take(form.limit()?.unwrap_or(usize::MAX)).collect();
    Ok(json!({"status": "success", "data": data}).to_string())
}

async fn serve(
    query: Query,
    request: Request,
    handler: impl FnOnce(ApiRequest) -> BoxFuture<'static, Result<String, Error>>,
) -> Response {
    let no_headers = HeaderMap::new();
    let exchange = Exchange::begin(&query, &no_headers);
    let start = Instant::now();
    let body = async {
        let scope = Caller::of(request.extensions()).0.scope().cloned();
        let form = Form::read(request).await?;
        let consistency = super::parse_consistency(&query, form.get("consistency"), form.get("after"))?;
        query.admit(&consistency, start + ADMISSION_WAIT_MAX).await?;
        let alive = Arc::new(());
        let body = handler(ApiRequest { query: query.clone(), form, scope, consistency, alive }).await?;
        query.count_response(body.into())
    };
    let response = match timeout_at(start + TIME_MAX, body).await.unwrap_or_else(|_| Err(too_long())) {
        Ok(body) => ([(header::CONTENT_TYPE, "application/json")], body).into_response(),
        Err(error) => failure(&to_problem(&error)),
    };
    exchange.finish(Ok(response))
}

fn too_long() -> Error {
    Error::TimedOut(TIME_MAX)
}

/// An error in the format of Prometheus.
fn failure(problem: &Problem) -> Response {
    let status = StatusCode::from_u16(problem.status).expect("it was made of a status");
    let kind = if status == StatusCode::BAD_REQUEST { "bad_data" } else { &problem.code };
    let body = Json(json!({"status": "error", "errorType": kind, "error": problem.detail}));
    (status, problem.retry_after.map(|seconds| [(header::RETRY_AFTER, seconds)]), body).into_response()
}
