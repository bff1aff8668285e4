//! `GET /metrics`: the inside of this node, and the busiest apps for who asks for them.

use super::state::Admin;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use hourmark_auth::Permission;
use hourmark_metrics::{Exposition, Metrics};
use hourmark_model::domain::AppId;
use hourmark_server::api::{
    Access, BAD_PARAMETER, Content, Endpoint, Incoming, Parameter, Purpose, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::Problem;

/// Each app has 15 series. The description of the parameter names this number.
const APPS_MAX: usize = 1000;

const APPS: Parameter = Parameter::int32(
    "apps",
    "Add the statistics of this many apps, starting with the app that has the most events in the current window.\n\
     Every node returns the same apps.",
)
.between(1, APPS_MAX);
const PREFIX: Parameter = Parameter::text("prefix", "Filter the apps that `apps` adds by name prefix.");

pub(super) const ROUTES: &[Endpoint<Admin>] = &[Endpoint {
    verb: Verb::Get,
    path: "/metrics",
    access: Access::all_apps(Permission::Read).with(Purpose::Status),
    tag: Tag::Operation,
    id: "metrics_text",
    summary: "Returns this node's metrics.",
    description: "The format is Prometheus text, or OpenMetrics if the `Accept` header prefers it.",
    parameters: &[APPS, PREFIX],
    payload: None,
    replies: &[
        Reply::new(
            200,
            "Prometheus text 0.0.4 or OpenMetrics 1.0",
            &[Content::text("text/plain"), Content::text("application/openmetrics-text")],
        ),
        BAD_PARAMETER,
    ],
    handler: |admin, request| boxed(metrics_text(admin, request.into())),
}];

async fn metrics_text(admin: Admin, Incoming { parameters, headers, .. }: Incoming) -> Result<Response, Problem> {
    // Scrapers and proxies add their own parameters.
    let given = parameters.read_known()?;
    let prefix = given.get(&PREFIX);
    prefix.map(AppId::check).transpose().map_err(|error| Problem::bad_parameter("prefix", error))?;
    let apps = match given.get(&APPS).map(str::parse) {
        None => String::new(),
        Some(Ok(count @ 1..=APPS_MAX)) => admin.source.busiest_apps(prefix.unwrap_or_default(), count).await,
        Some(_) => return Err(Problem::bad_parameter("apps", format!("must be a whole number from 1 to {APPS_MAX}"))),
    };
    let (gauges, health) = admin.source.gauges().await;
    admin.metrics.board.show(gauges);
    admin.metrics.board.show_health(health);
    admin.metrics.board.show_minutes(admin.source.stored_minutes());
    admin.metrics.board.show_events(admin.source.retained_events());
    admin.metrics.board.show_body_horizon(admin.source.body_horizon_seconds());
    admin.metrics.board.show_points(admin.source.points_bytes());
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
