//! The routes of the settings that can change while a cluster runs.

use super::commands::{self, DryRun, command, key, response};
use crate::admin::commands::CommandSender;
use crate::admin::settings::SettingsStore;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use hourmark_cluster_settings::table::{EVENT_RETENTION, EXEMPLAR_DISK_MAX, SECTIONS, SECTIONS_DESCRIPTION};
use hourmark_cluster_settings::{Document, Edit, Request, Revision, Section, Settings, SettingsChange};
use hourmark_model::domain::{Expiry, Selection};
use hourmark_model::format::Command;
use hourmark_server::access::Audit;
use hourmark_server::http::parameters::{pairs, repeated};
use hourmark_server::http::{Problem, flag, read_json};
use std::collections::BTreeMap;
use std::sync::Arc;
use utoipa::openapi::Required;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::{IntoParams, PartialSchema as _};

/// What these routes use. A change of the retention is followed by a command that erases what has expired.
#[derive(Clone)]
pub(super) struct Parts {
    pub store: Arc<dyn SettingsStore>,
    pub sender: Arc<dyn CommandSender>,
}

/// The parameters of `GET /v1/settings`.
struct Sections;

impl IntoParams for Sections {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let parameter = |section: &&Section| {
            ParameterBuilder::from(Parameter::new(section.parameter))
                .parameter_in(ParameterIn::Query)
                .description(Some(section.description))
                .schema(Some(bool::schema()))
                .required(Required::False)
                .build()
        };
        SECTIONS.iter().map(parameter).collect()
    }
}

/// Returns the retention and time resolution settings.
#[utoipa::path(get, path = "/v1/settings", tag = "erase", description = SECTIONS_DESCRIPTION, params(Sections),
    responses(
        (status = 200, description = "The settings that this node knows", body = Document),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn settings(State(parts): State<Parts>, uri: Uri) -> Result<Json<Document>, Problem> {
    let Revision { expiry, settings } = parts.store.current();
    Ok(Json(Document::new(&settings, expiry.revision, &requested_sections(&uri)?)))
}

/// Replaces the settings, and erases the data that is older than the new retention.
///
/// A lower `minute_retention` or `minute_disk_max` also deletes minutes, which `expired` does not count. Their events stay in
/// the hours. It does not count the instances that a lower `instance_retention` merges either.
#[utoipa::path(put, path = "/v1/settings", tag = "erase", request_body = Document,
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
    let Request(wanted) = read_json(&headers, body).await?;
    if key.is_some() && wanted.revision.is_none() && !dry_run {
        // Only partitions remember keys. A late repeat would put its retention back, and so erase what has come since.
        let why = "is required with an Idempotency-Key, so that a retry cannot undo a later change: read it from GET \
                   /v1/settings";
        return Err(Problem::bad_parameter("revision", why));
    }
    let edit = Edit::new(&wanted)?;
    let current = parts.store.current();
    let must_scrub = !dry_run && turns_off_details(&wanted, &current);
    let preview = edit.applied_to(Settings::clone(&current.settings));
    audit.begin(&edit.audited(&preview), dry_run).await?;
    let Revision { expiry, settings } = if dry_run {
        let expiry = Expiry { retention: preview.retention.clone(), ..*current.expiry };
        Revision { expiry: Arc::new(expiry), settings: Arc::new(preview) }
    } else {
        parts.store.change(&edit, wanted.revision).await?
    };
    let settings = Document::new(&settings, expiry.revision, &edit.sections());
    let expired = Selection::Expired(Arc::unwrap_or_clone(expiry));
    let outcome = parts.sender.give(command(expired, dry_run), None, key).await?;
    if must_scrub {
        // Every erasure makes all nodes replace their log files, which still have the messages and trace IDs. This one selects nothing.
        parts.sender.give(Command::Erase(Selection::Named(BTreeMap::new())), None, None).await?;
    }
    Ok(Json(SettingsChange { settings, expired: response(outcome, dry_run) }))
}

/// Returns the sections that the parameters request. Unknown parameters are ignored.
fn requested_sections(uri: &Uri) -> Result<Vec<&'static Section>, Problem> {
    let pairs = pairs(uri)?;
    let mut requested = Vec::new();
    for &section in SECTIONS {
        let mut values = pairs.iter().filter(|(name, _)| name == section.parameter).map(|(_, value)| value.as_deref());
        let value = values.next().flatten();
        if values.next().is_some() {
            return Err(repeated(section.parameter));
        }
        if flag(section.parameter, value)? {
            requested.push(section);
        }
    }
    Ok(requested)
}

/// Returns whether a change turns off exemplars or retained events, or may be the retry of a request that did.
fn turns_off_details(wanted: &Document, current: &Revision) -> bool {
    let is_retry = wanted.revision.is_some_and(|base| base < current.expiry.revision);
    let events = current.settings.events;
    let ends_exemplars = wanted.values.is_off(&EXEMPLAR_DISK_MAX) && (events.exemplar_bytes_max > 0 || is_retry);
    let ends_retention = wanted.values.is_off(&EVENT_RETENTION) && (events.retains_events() || is_retry);
    ends_exemplars || ends_retention
}
