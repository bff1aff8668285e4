//! The routes of the settings that can change while a cluster runs.

use super::commands::{self, DryRun, give, key};
use crate::access::Audit;
use crate::admin::eraser::Eraser;
use crate::http::{Problem, flag, read_json};
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use hourmark_api::{FOREVER, Settings, SettingsChange};
use hourmark_model::domain::{AppId, Expiry, Retention, Selection, Window, format_duration, parse_duration};
use std::sync::Arc;
use std::time::Duration;

/// An old event may have to be compared with each of them.
const PREFIXES_MAX: usize = 256;

/// Returns the retention and time resolution settings.
#[utoipa::path(get, path = "/v1/settings", tag = "erase", responses(
    (status = 200, description = "The settings that this node knows", body = Settings)
))]
pub(super) async fn settings(State(eraser): State<Arc<dyn Eraser>>) -> Json<Settings> {
    Json(written(&eraser.expiry(), eraser.window()))
}

/// Replaces the settings, and erases the data that is older than the new retention.
#[utoipa::path(put, path = "/v1/settings", tag = "erase", request_body = Settings,
    params(
        ("dry_run" = Option<bool>, Query, description = "Count what would expire, without changing anything"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes the request safe to retry: a retry with the same key returns the same counts. Requires `revision`")
    ),
    responses(
        (status = 200, description = "All partitions have applied the settings", body = SettingsChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`feature_level`, `settings_changed`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the settings may or may not have changed", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn change_settings(
    State(eraser): State<Arc<dyn Eraser>>,
    audit: Audit,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<SettingsChange>, Problem> {
    let DryRun { dry_run } = commands::parameters(&uri)?;
    let (dry_run, key) = (flag("dry_run", dry_run.as_deref())?, key(&headers)?);
    let wanted: Settings = read_json(&headers, body).await?;
    if key.is_some() && wanted.revision.is_none() && !dry_run {
        // Only partitions remember keys. A late repeat would put its retention back, and so erase what has come since.
        let why = "is required with an Idempotency-Key, so that a retry cannot undo a later change: read it from GET \
                   /v1/settings";
        return Err(Problem::bad_parameter("revision", why));
    }
    let mut expiry = Expiry { retention: retention(&wanted)?, ..eraser.expiry() };
    let mut window = wanted.window.unwrap_or_else(|| eraser.window());
    let by_prefix: String = wanted
        .retention_by_prefix
        .iter()
        .map(|(prefix, retention)| format!(", {retention} for prefix {prefix:?}"))
        .collect();
    let what = format!("set retention {}{by_prefix}, window {window}", wanted.retention);
    audit.begin(&what, dry_run).await?;
    if !dry_run {
        (expiry.revision, window) = eraser.set(&expiry.retention, wanted.window, wanted.revision).await?;
    }
    let settings = written(&expiry, window);
    let expired = give(&*eraser, Selection::Expired(expiry), dry_run, key).await?;
    Ok(Json(SettingsChange { settings, expired }))
}

fn retention(settings: &Settings) -> Result<Retention, Problem> {
    let name = "retention_by_prefix";
    if settings.retention_by_prefix.len() > PREFIXES_MAX {
        return Err(Problem::bad_parameter(name, format!("must have at most {PREFIXES_MAX} prefixes")));
    }
    let mut retention = Retention([(String::new(), hours("retention", &settings.retention)?)].into());
    for (prefix, kept) in &settings.retention_by_prefix {
        AppId::check(prefix).map_err(|error| Problem::bad_parameter(name, format!("{prefix:?}: {error}")))?;
        retention.0.insert(prefix.clone(), hours(name, kept)?);
    }
    Ok(retention)
}

/// Parses a retention, which must be a whole number of hours: rounding it down would delete data early.
///
/// Minutes are rejected even if they add up to whole hours, because someone who writes `60m` may mean months.
fn hours(name: &str, text: &str) -> Result<Option<u32>, Problem> {
    if text == FOREVER {
        return Ok(None);
    }
    let mut units = text.split(|letter: char| !letter.is_alphabetic()).filter(|unit| !unit.is_empty());
    let has_only_large_units = units.all(|unit| unit.starts_with(['h', 'd', 'w']));
    let hours = parse_duration(text).filter(|_| has_only_large_units).and_then(whole_hours).filter(|hours| *hours > 0);
    let refusal = || {
        Problem::bad_parameter(
            name,
            format!("{text:?} is not a valid retention: use whole hours or days, such as 36h or 90d, or {FOREVER}"),
        )
    };
    hours.map(Some).ok_or_else(refusal)
}

fn whole_hours(duration: Duration) -> Option<u32> {
    let hours = u32::try_from(duration.as_secs() / 3600).ok()?;
    (Duration::from_hours(hours.into()) == duration).then_some(hours)
}

fn written(expiry: &Expiry, window: Window) -> Settings {
    let text = |hours: Option<u32>| {
        hours.map_or(FOREVER.to_owned(), |hours| format_duration(Duration::from_hours(hours.into())))
    };
    let mut rules = expiry.retention.0.clone();
    Settings {
        retention: text(rules.remove("").flatten()),
        retention_by_prefix: rules.into_iter().map(|(prefix, hours)| (prefix, text(hours))).collect(),
        window: Some(window),
        revision: Some(expiry.revision),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retention_is_whole_hours_and_is_never_rounded() {
        for (text, expected) in [("36h", 36), ("90d", 2160), ("2w", 336), ("1.5d", 36), ("2days", 48), ("1d 12h", 36)] {
            assert_eq!(hours("retention", text), Ok(Some(expected)), "{text}");
        }
        for text in ["1.5h", "0.5h", "1.01d", "0", "0h", "60m", "3600s", "1h60m", "3M", "1y"] {
            assert!(hours("retention", text).is_err(), "{text}");
        }
    }
}
