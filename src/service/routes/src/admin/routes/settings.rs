//! The routes of the settings that can change while a cluster runs.

use super::commands::{self, DryRun, command, key, response};
use crate::admin::commands::CommandSender;
use crate::admin::settings::{EventChange, LabelChange, MinuteChange, SettingsEdit, SettingsStore, SettingsView};
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use hourmark_admin_api::{FOREVER, OFF, Settings, SettingsChange, parse_retention};
use hourmark_model::domain::{
    AppId, Environments, EventRetention, EventSettings, LabelValue, MinuteRetention, Retention, Selection,
    format_bytes, format_duration, parse_bytes, parse_duration,
};
use hourmark_model::format::Command;
use hourmark_server::access::Audit;
use hourmark_server::http::{Problem, flag, read_json, read_parameters};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// An old event may have to be compared with each of them.
const PREFIXES_MAX: usize = 256;

/// All settings are one record of the metadata. Previews need no entries, because their names usually show what they are.
const ENVIRONMENTS_MAX: usize = 256;

/// What these routes use. A change of the retention is followed by a command that erases what has expired.
#[derive(Clone)]
pub(super) struct Parts {
    pub store: Arc<dyn SettingsStore>,
    pub sender: Arc<dyn CommandSender>,
}

/// The parameters of `GET /v1/settings`. Unknown parameters are ignored, as they always were.
#[derive(Debug, Deserialize)]
struct Parameters {
    minutes: Option<String>,
    labels: Option<String>,
    exemplars: Option<String>,
    incidents: Option<String>,
    environments: Option<String>,
}

/// Returns the retention and time resolution settings.
///
/// `minute_retention` and `minute_disk_max` are included only with `minutes=true`, `instance_retention` and `split_environments`
/// only with `labels=true`, and `error_messages`, `exemplar_disk_max`, `calls`, `event_retention` and `event_disk_max` only with
/// `exemplars=true`, because older clients reject unknown fields. Likewise, `severity_by_harm` needs `incidents=true`, and
/// `environments` needs `environments=true`.
#[utoipa::path(get, path = "/v1/settings", tag = "erase",
    params(
        ("minutes" = Option<bool>, Query, description = "Include the settings for minutes"),
        ("labels" = Option<bool>, Query, description = "Include the settings for labels"),
        ("exemplars" = Option<bool>, Query, description = "Include the settings for exemplars, calls and retained events"),
        ("incidents" = Option<bool>, Query, description = "Include the setting for incidents"),
        ("environments" = Option<bool>, Query, description = "Include the tiers of environments")
    ),
    responses(
        (status = 200, description = "The settings that this node knows", body = Settings),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn settings(State(parts): State<Parts>, uri: Uri) -> Result<Json<Settings>, Problem> {
    let Parameters { minutes, labels, exemplars, incidents, environments } = read_parameters(&uri)?;
    let has_environments = flag("environments", environments.as_deref())?;
    let has_incidents = flag("incidents", incidents.as_deref())?;
    let has_minutes = flag("minutes", minutes.as_deref())?;
    let has_labels = flag("labels", labels.as_deref())?;
    let has_exemplars = flag("exemplars", exemplars.as_deref())?;
    let SettingsView { expiry, window, minutes, labels, events, severity_by_harm, environments } =
        parts.store.current();
    Ok(Json(written(&SettingsView {
        expiry,
        window,
        minutes: minutes.filter(|_| has_minutes),
        labels: labels.filter(|_| has_labels),
        events: events.filter(|_| has_exemplars),
        severity_by_harm: severity_by_harm.filter(|_| has_incidents),
        environments: environments.filter(|_| has_environments),
    })))
}

/// Replaces the settings, and erases the data that is older than the new retention.
///
/// A lower `minute_retention` or `minute_disk_max` also deletes minutes, which `expired` does not count. Their events stay in
/// the hours. It does not count the instances that a lower `instance_retention` merges either.
#[utoipa::path(put, path = "/v1/settings", tag = "erase", request_body = Settings,
    params(
        ("dry_run" = Option<bool>, Query, description = "Count what would expire, without changing anything"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes the request safe to retry: a retry with the same key returns the same counts. Requires `revision`")
    ),
    responses(
        (status = 200, description = "All partitions have applied the settings", body = SettingsChange),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`settings_changed`, `cannot_count`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the settings may or may not have changed", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn change_settings(
    State(parts): State<Parts>,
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
    let edit = SettingsEdit {
        retention: retention(&wanted)?,
        window: wanted.window,
        minutes: minute_change(&wanted)?,
        labels: label_change(&wanted)?,
        events: event_change(&wanted)?,
        severity_by_harm: wanted.severity_by_harm,
        environments: environments(&wanted)?,
    };
    let current = parts.store.current();
    let must_scrub = !dry_run && turns_off_details(&edit.events, &current, wanted.revision);
    let mut edited = edit.applied_to(current);
    audit.begin(&described(&wanted, &edited), dry_run).await?;
    if !dry_run {
        // Applying the edit again changes no value, but leaves out the parts that the client did not ask for.
        edited = edit.applied_to(parts.store.change(&edit, wanted.revision).await?);
    }
    let settings = written(&edited);
    let outcome = parts.sender.give(command(Selection::Expired(edited.expiry), dry_run), None, key).await?;
    if must_scrub {
        // Every erasure makes all nodes replace their log files, which still have the messages and trace IDs. This one selects nothing.
        parts.sender.give(Command::Erase(Selection::Named(BTreeMap::new())), None, None).await?;
    }
    Ok(Json(SettingsChange { settings, expired: response(outcome, dry_run) }))
}

/// Returns whether a change turns off exemplars or retained events, or may be the retry of a request that did.
fn turns_off_details(change: &EventChange, current: &SettingsView, base: Option<u64>) -> bool {
    let Some(events) = current.events else { return false };
    let is_retry = base.is_some_and(|base| base < current.expiry.revision);
    let ends_exemplars = change.exemplar_bytes_max == Some(0) && (events.exemplar_bytes_max > 0 || is_retry);
    let ends_retention = change.period == Some(Duration::ZERO) && (events.retains_events() || is_retry);
    ends_exemplars || ends_retention
}

/// Describes a change for the audit log.
fn described(wanted: &Settings, edited: &SettingsView) -> String {
    let SettingsView { expiry: _, window, minutes, labels, events, severity_by_harm, ref environments } = *edited;
    let by_prefix: String = wanted
        .retention_by_prefix
        .iter()
        .map(|(prefix, retention)| format!(", {retention} for prefix {prefix:?}"))
        .collect();
    let mut what = format!("set retention {}{by_prefix}, window {window}", wanted.retention);
    if let Some(minutes) = minutes {
        what += &format!(", minute retention {} within {}", minute_retention(minutes), minute_disk_max(minutes));
    }
    if let Some(labels) = labels {
        what += &format!(", instance retention {}", retention_text(labels.instance_hours));
        what += if labels.split_environments { ", environments split" } else { "" };
    }
    if let Some(events) = events {
        what += &format!(", exemplars {}", exemplar_disk_max(events));
        what += if events.error_messages == Some(true) { " with messages" } else { " without messages" };
        what += if events.calls == Some(true) { ", calls on" } else { ", calls off" };
        if let Some(kept) = events.retention {
            what += &format!(", event retention {} within {}", event_retention(kept), size_text(kept.bytes_max));
        }
    }
    for (name, tier) in environments.iter().flat_map(|environments| &environments.0) {
        what += &format!(", environment {name:?} as {tier}");
    }
    what + severity_by_harm.map_or("", |is_on| if is_on { ", severity by harm" } else { ", severity by kind" })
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

fn environments(settings: &Settings) -> Result<Option<Environments>, Problem> {
    let name = "environments";
    let Some(tiers) = &settings.environments else { return Ok(None) };
    if tiers.len() > ENVIRONMENTS_MAX {
        return Err(Problem::bad_parameter(name, format!("must have at most {ENVIRONMENTS_MAX} environments")));
    }
    match tiers.keys().find(|value| LabelValue::new(value).is_none_or(|valid| valid.as_str() != *value)) {
        Some(value) => Err(Problem::bad_parameter(name, format!("{value:?} is not a valid value of a label"))),
        None => Ok(Some(Environments(tiers.clone()))),
    }
}

fn minute_change(settings: &Settings) -> Result<MinuteChange, Problem> {
    Ok(MinuteChange {
        hours: settings.minute_retention.as_deref().map(minute_hours).transpose()?,
        bytes_max: settings.minute_disk_max.as_deref().map(|text| size("minute_disk_max", text)).transpose()?,
    })
}

fn label_change(settings: &Settings) -> Result<LabelChange, Problem> {
    let instance_hours = settings.instance_retention.as_deref().map(|text| hours("instance_retention", text));
    Ok(LabelChange { instance_hours: instance_hours.transpose()?, split_environments: settings.split_environments })
}

fn event_change(settings: &Settings) -> Result<EventChange, Problem> {
    let bytes = settings
        .exemplar_disk_max
        .as_deref()
        .map(|text| if text == OFF { Ok(0) } else { size("exemplar_disk_max", text) });
    Ok(EventChange {
        error_messages: settings.error_messages,
        exemplar_bytes_max: bytes.transpose()?,
        calls: settings.calls,
        period: settings.event_retention.as_deref().map(event_period).transpose()?,
        bytes_max: settings.event_disk_max.as_deref().map(|text| size("event_disk_max", text)).transpose()?,
    })
}

fn event_period(text: &str) -> Result<Duration, Problem> {
    if text == OFF {
        return Ok(Duration::ZERO);
    }
    parse_duration(text)
        .filter(|period| (Duration::from_secs(1)..=EventRetention::PERIOD_MAX).contains(period))
        .ok_or_else(|| {
            let advice = format!("use a duration from 1s to {}, or {OFF}", format_duration(EventRetention::PERIOD_MAX));
            Problem::bad_parameter("event_retention", format!("{text:?} is not a valid retention for events: {advice}"))
        })
}

fn minute_hours(text: &str) -> Result<u32, Problem> {
    if text == OFF {
        return Ok(0);
    }
    let name = "minute_retention";
    hours(name, text).ok().flatten().filter(|hours| *hours <= MinuteRetention::HOURS_MAX).ok_or_else(|| {
        let advice = format!("use whole hours or days up to {}, or {OFF}", hours_text(MinuteRetention::HOURS_MAX));
        Problem::bad_parameter(name, format!("{text:?} is not a valid retention for minutes: {advice}"))
    })
}

fn size(name: &str, text: &str) -> Result<u64, Problem> {
    parse_bytes(text).filter(|bytes| *bytes > 0).map(|bytes| bytes as u64).ok_or_else(|| {
        let why = format!("{text:?} is not a valid size: use a size above zero, such as 500MiB or 2GiB");
        Problem::bad_parameter(name, why)
    })
}

/// Parses a retention, which must be a whole number of hours: rounding it down would delete data early.
fn hours(name: &str, text: &str) -> Result<Option<u32>, Problem> {
    parse_retention(text).map_err(|why| Problem::bad_parameter(name, why))
}

fn written(view: &SettingsView) -> Settings {
    let SettingsView { ref expiry, window, minutes, labels, events, severity_by_harm, ref environments } = *view;
    let kept = events.and_then(|events| events.retention);
    let mut rules = expiry.retention.0.clone();
    Settings {
        retention: retention_text(rules.remove("").flatten()),
        retention_by_prefix: rules.into_iter().map(|(prefix, hours)| (prefix, retention_text(hours))).collect(),
        window: Some(window),
        minute_retention: minutes.map(minute_retention),
        minute_disk_max: minutes.map(minute_disk_max),
        instance_retention: labels.map(|labels| retention_text(labels.instance_hours)),
        split_environments: labels.map(|labels| labels.split_environments),
        error_messages: events.and_then(|events| events.error_messages),
        exemplar_disk_max: events.map(exemplar_disk_max),
        calls: events.and_then(|events| events.calls),
        event_retention: kept.map(event_retention),
        event_disk_max: kept.map(|kept| size_text(kept.bytes_max)),
        severity_by_harm,
        environments: environments.clone().map(|environments| environments.0),
        revision: Some(expiry.revision),
    }
}

fn minute_retention(minutes: MinuteRetention) -> String {
    if minutes.hours == 0 { OFF.to_owned() } else { hours_text(minutes.hours) }
}

fn minute_disk_max(minutes: MinuteRetention) -> String {
    size_text(minutes.bytes_max)
}

fn exemplar_disk_max(events: EventSettings) -> String {
    match events.exemplar_bytes_max {
        0 => OFF.to_owned(),
        bytes => size_text(bytes),
    }
}

fn event_retention(kept: EventRetention) -> String {
    if kept.is_on() { format_duration(kept.period) } else { OFF.to_owned() }
}

fn size_text(bytes: u64) -> String {
    format_bytes(usize::try_from(bytes).unwrap_or(usize::MAX))
}

fn retention_text(hours: Option<u32>) -> String {
    hours.map_or(FOREVER.to_owned(), hours_text)
}

fn hours_text(hours: u32) -> String {
    format_duration(Duration::from_hours(hours.into()))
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

    #[test]
    fn minutes_are_off_or_kept_within_bounds() {
        assert_eq!(["off", "1h", "31d"].map(minute_hours), [Ok(0), Ok(1), Ok(744)]);
        for text in ["0h", "90m", "745h", "forever", ""] {
            assert!(minute_hours(text).is_err(), "{text}");
        }
        assert_eq!(["2GiB", "0", "much"].map(|text| size("size", text).ok()), [Some(2 << 30), None, None]);
    }
}
