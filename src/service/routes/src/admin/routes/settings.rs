//! The routes of the settings that can change while a cluster runs.

use super::commands::{self, command, key, response};
use crate::admin::commands::CommandSender;
use crate::admin::settings::SettingsStore;
use axum::Json;
use hourmark_auth::Permission;
use hourmark_cluster_settings::table::{EVENT_RETENTION, EXEMPLAR_DISK_MAX, SECTIONS, SECTIONS_DESCRIPTION};
use hourmark_cluster_settings::{Document, Edit, Request, Revision, Section, Settings, SettingsChange};
use hourmark_model::domain::{Expiry, Selection};
use hourmark_model::format::Command;
use hourmark_server::api::{
    Access, BAD_PARAMETER, Endpoint, Given, Incoming, Parameter, Payload, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::{Problem, read_json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What these routes use. A change of the retention is followed by a command that erases what has expired.
#[derive(Clone)]
pub(super) struct Parts {
    pub store: Arc<dyn SettingsStore>,
    pub sender: Arc<dyn CommandSender>,
}

const SECTION_FLAGS: Parameter = Parameter::table(section_flags);
const DRY_RUN: Parameter = Parameter::flag("dry_run", "Count what would expire, without changing anything");
const IDEMPOTENCY_KEY: Parameter = Parameter::text(
    "Idempotency-Key",
    "Makes the request safe to retry: a retry with the same key returns the same counts. Requires `revision`",
)
.in_header();

pub(super) const ROUTES: &[Endpoint<Parts>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/settings",
        access: Access::all_apps(Permission::Read),
        tag: Tag::Erase,
        id: "settings",
        summary: "Returns the retention and time resolution settings.",
        description: SECTIONS_DESCRIPTION,
        parameters: &[SECTION_FLAGS],
        payload: None,
        replies: &[Reply::json::<Document>(200, "The settings that this node knows"), BAD_PARAMETER],
        handler: |parts, request| boxed(settings(parts, request.into())),
    },
    Endpoint {
        verb: Verb::Put,
        path: "/v1/settings",
        access: Access::ADMIN,
        tag: Tag::Erase,
        id: "change_settings",
        summary: "Replaces the settings, and erases the data that is older than the new retention.",
        description: "A lower `minute_retention` or `minute_disk_max` also deletes minutes, which `expired` does not \
                      count. Their events stay in\n\
                      the hours. It does not count the instances that a lower `instance_retention` merges either.",
        parameters: &[DRY_RUN, IDEMPOTENCY_KEY],
        payload: Some(Payload::json::<Document>()),
        replies: &[
            Reply::json::<SettingsChange>(200, "All partitions have applied the settings"),
            BAD_PARAMETER,
            Reply::problem(409, "`settings_changed`, `cannot_count`"),
            Reply::problem(503, "`unavailable`: the settings may or may not have changed"),
        ],
        handler: |parts, request| boxed(change_settings(parts, request.into())),
    },
];

async fn settings(parts: Parts, Incoming { parameters, .. }: Incoming) -> Result<Json<Document>, Problem> {
    let Revision { expiry, settings } = parts.store.current();
    Ok(Json(Document::new(&settings, expiry.revision, &requested_sections(&parameters.read_known()?)?)))
}

async fn change_settings(
    parts: Parts,
    Incoming { audit, parameters, headers, body, .. }: Incoming,
) -> Result<Json<SettingsChange>, Problem> {
    let given = commands::read(&parameters)?;
    let (dry_run, key) = (given.flag(&DRY_RUN)?, key(&headers)?);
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

fn section_flags() -> Vec<Parameter> {
    SECTIONS.iter().copied().map(section_flag).collect()
}

fn section_flag(section: &Section) -> Parameter {
    Parameter::flag(section.parameter, section.description)
}

fn requested_sections(given: &Given) -> Result<Vec<&'static Section>, Problem> {
    let mut requested = Vec::new();
    for &section in SECTIONS {
        if given.flag(&section_flag(section))? {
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
