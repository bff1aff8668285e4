//! `GET /metrics`: the inside of this node, and the busiest apps for who asks for them.

use super::state::Admin;
use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::{IntoResponse, Response};
use hourmark_metrics::{Exposition, Metrics};
use hourmark_model::domain::AppId;
use hourmark_server::http::{Problem, read_parameters};
use serde::Deserialize;
use utoipa::IntoParams;

/// Each app has 15 series. The description of the parameter names this number.
const APPS_MAX: usize = 1000;

/// The parameters of a scrape. Unknown parameters are ignored, because scrapers and proxies add their own.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct Parameters {
    /// Add the statistics of this many apps, starting with the app that has the most events in the current window.
    /// Every node returns the same apps.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000)]
    apps: Option<String>,
    /// Filter the apps that `apps` adds by name prefix.
    prefix: Option<String>,
}

/// Returns this node's metrics.
///
/// The format is Prometheus text, or OpenMetrics if the `Accept` header prefers it.
#[utoipa::path(get, path = "/metrics", tag = "operation", params(Parameters), responses(
    (status = 200, description = "Prometheus text 0.0.4 or OpenMetrics 1.0", content(
        (String = "text/plain"),
        (String = "application/openmetrics-text")
    )),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json")
))]
pub async fn metrics_text(State(admin): State<Admin>, uri: Uri, headers: HeaderMap) -> Result<Response, Problem> {
    let Parameters { apps, prefix } = read_parameters(&uri)?;
    prefix.as_deref().map(AppId::check).transpose().map_err(|error| Problem::bad_parameter("prefix", error))?;
    let apps = match apps.map(|text| text.parse()) {
        None => String::new(),
        Some(Ok(count @ 1..=APPS_MAX)) => admin.source.busiest_apps(&prefix.unwrap_or_default(), count).await,
        Some(_) => return Err(Problem::bad_parameter("apps", format!("must be a whole number from 1 to {APPS_MAX}"))),
    };
    let (gauges, health) = admin.source.gauges().await;
    admin.metrics.board.show(gauges);
    admin.metrics.board.show_health(health);
    admin.metrics.board.show_minutes(admin.source.stored_minutes());
    admin.metrics.board.show_events(admin.source.retained_events());
    admin.metrics.board.show_body_horizon(admin.source.body_horizon_seconds());
    admin.metrics.board.show_damaged_files(admin.source.damaged_files() as u64);
    admin.metrics.board.show_last_backup(admin.source.last_backup_ms() / 1000);
    Ok(metrics_answer(&headers, &admin.metrics, &apps))
}

/// The metrics of this node, and those in the text `apps`, in the format that the request wants.
pub fn metrics_answer(headers: &HeaderMap, metrics: &Metrics, apps: &str) -> Response {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let exposition = Exposition::wanted(accept);
    let mut text = metrics.text(exposition);
    exposition.extend(&mut text, apps);
    ([(header::CONTENT_TYPE, exposition.media_type()), (header::VARY, "accept")], text).into_response()
}
