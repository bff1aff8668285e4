//! The routes that erase hours of apps.

use super::commands::{self, command, key, response};
use super::settings;
use crate::admin::commands::CommandSender;
use crate::admin::settings::SettingsStore;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::routing::{delete, get, post};
use axum::{Json, Router};
use hourmark_admin_api::{EraseRequest, EraseResponse, RANGES_MAX};
use hourmark_model::domain::{APP_ID_BYTES_MAX, AppId, ErasedSeries, EventTime, Hour, ProducerId, Route, Selection};
use hourmark_query::request::time_range::TimeRange;
use hourmark_server::access::{Audit, Caller, hashed_name};
use hourmark_server::http::{Endpoints, Problem, flag, read_json};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use utoipa::OpenApi;

/// The audit names the first so many ranges of a request.
const AUDITED_RANGES_MAX: usize = 20;

/// Returns the routes that erase, and those of the settings, which erase what has expired.
pub fn command_endpoints(sender: Arc<dyn CommandSender>, store: Arc<dyn SettingsStore>) -> Endpoints {
    let parts = settings::Parts { store, sender: sender.clone() };
    let settings = get(settings::settings).put(settings::change_settings).with_state(parts);
    let routes = Router::new()
        .route("/v1/apps", delete(erase_apps))
        .route("/v1/apps/{app_id}", delete(erase_app))
        .route("/v1/erase", post(erase_ranges))
        .route("/v1/settings", settings)
        .with_state(sender);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(
    paths(erase_app, erase_apps, erase_ranges, settings::settings, settings::change_settings),
    tags((name = "erase", description = "Erasing data, retention and time resolution"))
)]
struct Api;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RangesParameters {
    route: Option<String>,
    label: Option<String>,
    dry_run: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AppParameters {
    route: Option<String>,
    label: Option<String>,
    from: Option<String>,
    to: Option<String>,
    dry_run: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AppsParameters {
    route: Option<String>,
    label: Option<String>,
    prefix: Option<String>,
    all: Option<String>,
    from: Option<String>,
    to: Option<String>,
    dry_run: Option<String>,
}

/// Erases an app, or a time range of an app.
///
/// All events that were acknowledged before the request are erased. Events that are sent after the response are kept.
#[utoipa::path(delete, path = "/v1/apps/{app_id}", tag = "erase",
    params(
        ("app_id" = String, Path, description = "The app, percent-encoded", example = "checkout"),
        ("from" = Option<String>, Query, description = "The start of the first hour to erase"),
        ("to" = Option<String>, Query, description = "The end of the last hour to erase"),
        ("route" = Option<String>, Query, description = "Erase only the route with exactly this name. Its events move to `(other)`, and the totals stay"),
        ("label" = Option<String>, Query, description = "Erase only one value of a label (`NAME:VALUE`), or all its values (`NAME`). Their events move to `(other)`, and the totals stay"),
        ("dry_run" = Option<bool>, Query, description = "Count what would be erased, without erasing it"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes the request safe to retry: identical requests with the same key erase only once")
    ),
    responses(
        (status = 200, description = "The counts of erased data, which may be zero", body = EraseResponse),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`cannot_count`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the data may or may not have been erased", body = Problem, content_type = "application/problem+json")
    )
)]
async fn erase_app(
    State(sender): State<Arc<dyn CommandSender>>,
    Caller(allowance): Caller,
    audit: Audit,
    path: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<EraseResponse>, Problem> {
    let Path(name) = path.map_err(|_| Problem::unreadable_path("app_id"))?;
    let AppParameters { from, to, route, label, dry_run } = commands::parameters(&uri)?;
    let series = parse_series(route.as_deref(), label.as_deref())?;
    let (app, hours) = (app(&name)?, hours(from, to)?);
    let (dry_run, key) = (flag("dry_run", dry_run.as_deref())?, key(&headers)?);
    allowance.check_app(&name)?;
    let action = action(series.as_ref());
    audit.begin(&format!("{action} app {}", described(&name, &hours)), dry_run).await?;
    erase(&*sender, Selection::Named([(app, vec![hours])].into()), series, dry_run, key).await.map(Json)
}

/// Erases all apps with a name prefix, or a time range of all apps.
#[utoipa::path(delete, path = "/v1/apps", tag = "erase",
    params(
        ("prefix" = Option<String>, Query, description = "Select the apps whose names start with this prefix"),
        ("all" = Option<bool>, Query, description = "Select all apps. Use this instead of `prefix`"),
        ("from" = Option<String>, Query, description = "The start of the first hour to erase"),
        ("to" = Option<String>, Query, description = "The end of the last hour to erase"),
        ("route" = Option<String>, Query, description = "Erase only the route with exactly this name. Its events move to `(other)`, and the totals stay"),
        ("label" = Option<String>, Query, description = "Erase only one value of a label (`NAME:VALUE`), or all its values (`NAME`). Their events move to `(other)`, and the totals stay"),
        ("dry_run" = Option<bool>, Query, description = "Count what would be erased, without erasing it"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes the request safe to retry: identical requests with the same key erase only once")
    ),
    responses(
        (status = 200, description = "The counts of erased data, which may be zero", body = EraseResponse),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`cannot_count`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the data may or may not have been erased", body = Problem, content_type = "application/problem+json")
    )
)]
async fn erase_apps(
    State(sender): State<Arc<dyn CommandSender>>,
    Caller(allowance): Caller,
    audit: Audit,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<EraseResponse>, Problem> {
    let AppsParameters { prefix, all, from, to, route, label, dry_run } = commands::parameters(&uri)?;
    let series = parse_series(route.as_deref(), label.as_deref())?;
    if prefix.is_some() == flag("all", all.as_deref())? {
        return Err(Problem::bad_parameter("prefix", "set either a prefix or all=true"));
    }
    let prefix = prefix.unwrap_or_default();
    if prefix.len() > APP_ID_BYTES_MAX {
        return Err(Problem::bad_parameter("prefix", "is longer than the maximum length of an app ID"));
    }
    let (hours, dry_run, key) = (hours(from, to)?, flag("dry_run", dry_run.as_deref())?, key(&headers)?);
    allowance.check_prefix(&prefix)?;
    let action = action(series.as_ref());
    audit.begin(&format!("{action} apps with prefix {}", described(&prefix, &hours)), dry_run).await?;
    erase(&*sender, Selection::Prefix(prefix, hours), series, dry_run, key).await.map(Json)
}

/// Erases a list of time ranges of any apps.
#[utoipa::path(post, path = "/v1/erase", tag = "erase", request_body = EraseRequest,
    params(
        ("route" = Option<String>, Query, description = "Erase only the route with exactly this name. Its events move to `(other)`, and the totals stay"),
        ("label" = Option<String>, Query, description = "Erase only one value of a label (`NAME:VALUE`), or all its values (`NAME`). Their events move to `(other)`, and the totals stay"),
        ("dry_run" = Option<bool>, Query, description = "Count what would be erased, without erasing it"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes the request safe to retry: identical requests with the same key erase only once")
    ),
    responses(
        (status = 200, description = "The counts of erased data, which may be zero", body = EraseResponse),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`cannot_count`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the data may or may not have been erased", body = Problem, content_type = "application/problem+json")
    )
)]
async fn erase_ranges(
    State(sender): State<Arc<dyn CommandSender>>,
    Caller(allowance): Caller,
    audit: Audit,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<EraseResponse>, Problem> {
    let RangesParameters { route, label, dry_run } = commands::parameters(&uri)?;
    let series = parse_series(route.as_deref(), label.as_deref())?;
    let EraseRequest { ranges } = read_json(&headers, body).await?;
    if ranges.len() > RANGES_MAX {
        return Err(Problem::bad_parameter(
            "ranges",
            format!("must have at most {RANGES_MAX} entries: split them into several requests"),
        ));
    }
    let mut apps: BTreeMap<AppId, Vec<Range<Hour>>> = BTreeMap::new();
    for range in ranges {
        apps.entry(app(&range.app_id)?).or_default().push(hours(range.from, range.to)?);
    }
    apps.values_mut().for_each(|ranges| ranges.sort_by_key(|range| range.start));
    let (dry_run, key) = (flag("dry_run", dry_run.as_deref())?, key(&headers)?);
    apps.keys().try_for_each(|app| allowance.check_app(app.as_str()))?;
    let named = apps.iter().flat_map(|(app, ranges)| ranges.iter().map(|hours| described(app.as_str(), hours)));
    let named: Vec<String> = named.take(AUDITED_RANGES_MAX).collect();
    let count: usize = apps.values().map(Vec::len).sum();
    let action = action(series.as_ref());
    audit.begin(&format!("{action} {count} ranges of {} apps: {}", apps.len(), named.join(", ")), dry_run).await?;
    erase(&*sender, Selection::Named(apps), series, dry_run, key).await.map(Json)
}

async fn erase(
    sender: &dyn CommandSender,
    selection: Selection,
    series: Option<ErasedSeries>,
    dry_run: bool,
    key: Option<ProducerId>,
) -> Result<EraseResponse, Problem> {
    let incidents = sender.count_incidents(&selection, series.as_ref());
    let outcome = sender.give(command(selection.clone(), dry_run), series.clone(), key).await?;
    let details =
        if dry_run { Some(sender.count_details(&selection, series.as_ref(), &outcome.token).await?) } else { None };
    Ok(EraseResponse { incidents: Some(incidents), details, ..response(outcome, dry_run) })
}

/// A name and its hours, for the audit. No file may keep the name of what is erased whole, so that is given by its hash.
fn described(name: &str, hours: &Range<Hour>) -> String {
    let from = (hours.start > Hour(0)).then(|| format!(" from {}", hours.start));
    let range: String =
        from.into_iter().chain((hours.end < Hour(u32::MAX)).then(|| format!(" to {}", hours.end))).collect();
    match range.is_empty() && !name.is_empty() {
        true => hashed_name(name),
        false => format!("{name:?}{range}"),
    }
}

/// A route or a value is erased because of its text, so the audit has only a hash of that.
fn action(series: Option<&ErasedSeries>) -> String {
    let Some(series) = series else { return "erase".to_owned() };
    let hashed = |text: &Route| hashed_name(text.as_str());
    let name = series.label_name().unwrap_or_default();
    match series {
        ErasedSeries::Route(route) => format!("erase route {} of", hashed(route)),
        ErasedSeries::Value(label) => format!("erase value {} of label {name:?} of", hashed(&label.value)),
        _ => format!("erase all values of label {name:?} of"),
    }
}

fn parse_series(route: Option<&str>, label: Option<&str>) -> Result<Option<ErasedSeries>, Problem> {
    match (route, label) {
        (Some(_), Some(_)) => Err(Problem::bad_parameter("label", "cannot be combined with `route`")),
        (Some(route), None) => Ok(Some(ErasedSeries::Route(parse_route(route)?))),
        (None, label) => label.map(parse_label).transpose(),
    }
}

/// `NAME:` is an error, so that a variable that a script has not set does not erase all values.
fn parse_label(text: &str) -> Result<ErasedSeries, Problem> {
    let parsed = if text.contains(':') {
        text.parse().map(ErasedSeries::Value)
    } else {
        text.parse().map(ErasedSeries::AllValues)
    };
    match parsed.map_err(|error| Problem::bad_parameter("label", error))? {
        ErasedSeries::Value(label) if label.value.as_str() == Route::OTHER => {
            Err(Problem::bad_parameter("label", "the value `(other)` cannot be erased"))
        }
        series => Ok(series),
    }
}

/// The name is not normalized, because earlier releases have stored names that today's rules would change.
fn parse_route(name: &str) -> Result<Route, Problem> {
    Route::new(name).filter(|_| name != Route::OTHER).ok_or_else(|| {
        Problem::bad_parameter(
            "route",
            "must be the exact name of a route, such as `GET /cart/{id}`, and not `(other)`",
        )
    })
}

fn app(name: &str) -> Result<AppId, Problem> {
    AppId::new(name).map_err(|error| Problem::bad_parameter("app_id", error))
}

fn hours(from: Option<String>, to: Option<String>) -> Result<Range<Hour>, Problem> {
    let start = from.map_or(Ok(Hour(0)), |from| border("from", &from))?;
    let end = to.map_or(Ok(Hour(u32::MAX)), |to| border("to", &to))?;
    if start < end { Ok(start..end) } else { Err(Problem::bad_parameter("to", "must be after `from`")) }
}

/// A time within an hour is refused: rounding it either way would erase or keep what was not meant.
fn border(name: &'static str, text: &str) -> Result<Hour, Problem> {
    // With the epoch as the present, relative times are rejected. They would mean other hours when the request is retried.
    let printed = || TimeRange::parse_time(name, text, None, EventTime(0)).ok().filter(|time| time.0 > 0);
    let why = match Hour::parse_border(text).or_else(printed) {
        Some(time) if time.hour().start() == time => return Ok(time.hour()),
        Some(time) => format!("only whole hours can be erased: use {} or {}", time.hour(), time.hour().end().hour()),
        None => format!("{text:?} is not a time such as 2026-11-22, 2026-11-22T20 or 2026-11-22T20:00:00Z"),
    };
    Err(Problem::bad_parameter(name, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_label_erases_nothing_and_the_audit_has_no_value() {
        for label in ["tenant:", ":acme", "tenant:(other)", "route", ""] {
            assert!(parse_series(None, Some(label)).is_err(), "{label}");
        }
        assert!(parse_series(Some("/"), Some("version:1")).is_err());
        let [all, one] = ["tenant", "tenant:acme"].map(|label| action(parse_label(label).ok().as_ref()));
        assert_eq!(all, r#"erase all values of label "tenant" of"#);
        assert!(one.starts_with("erase value sha256:") && !one.contains("acme"), "{one}");
    }
}
