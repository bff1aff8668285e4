//! `/v1/receivers` and `/v1/notifications`. Errors and audit records have no secret, and only the host of a URL.

use super::input::{Invalid, check_page_url, receiver_apps};
use super::{Shared, UNDECIDED, failure};
use axum::Json;
use axum::http::StatusCode;
use hourmark_admin_api::{CreatedReceiver, NewReceiver, NotificationHealth, ReceiverKind, ReceiverList, ReceiverTest};
use hourmark_auth::{Permission, check_name};
use hourmark_incidents::{Policy, Recipient};
use hourmark_model::domain::parse_duration;
use hourmark_notify::{Destination, Mail, PAGERDUTY_URL};
use hourmark_server::api::{
    Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, PathValues, Payload, Purpose, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::{Problem, read_json};
use std::ops::RangeInclusive;
use std::time::Duration;

/// Reminders are added by the rounds, which are 20 seconds apart.
const REMINDER_INTERVALS: RangeInclusive<Duration> = Duration::from_mins(1)..=Duration::from_hours(7 * 24);

const NAME: Parameter = Parameter::text("name", "The receiver's name").in_path();

pub(super) const ROUTES: &[Endpoint<Shared>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/notifications",
        access: Access::all_apps(Permission::Read).with(Purpose::Status),
        tag: Tag::Incidents,
        id: "notification_health",
        summary: "Returns whether notifications are being delivered.",
        description: "Unlike the routes for receivers, this one needs no admin key.",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<NotificationHealth>(200, "The number of open incidents, and the failing receivers")],
        handler: |state, _| boxed(notification_health(state)),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/receivers",
        access: Access::ADMIN,
        tag: Tag::Incidents,
        id: "list_receivers",
        summary: "Lists the receivers and the mutes, without URLs and secrets.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<ReceiverList>(200, "The receivers, sorted by name")],
        handler: |state, _| boxed(list_receivers(state)),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/receivers",
        access: Access::ADMIN,
        tag: Tag::Incidents,
        id: "add_receiver",
        summary: "Adds a receiver.",
        description: "It is also notified of the incidents that are already open. A receiver of the same name that \
                      comes from a backup is replaced.",
        parameters: &[],
        payload: Some(Payload::json::<NewReceiver>()),
        replies: &[
            Reply::json::<CreatedReceiver>(201, "The receiver was added"),
            BAD_PARAMETER,
            Reply::problem(409, "`receiver_exists`, `too_many_items`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(add_receiver(state, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/receivers/{name}",
        access: Access::ADMIN,
        tag: Tag::Incidents,
        id: "remove_receiver",
        summary: "Removes a receiver and its pending notifications.",
        description: "The open alerts of a PagerDuty receiver are resolved.",
        parameters: &[NAME],
        payload: None,
        replies: &[
            Reply::json::<ReceiverList>(200, "The remaining receivers"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_item`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(remove_receiver(state, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/receivers/{name}/test",
        access: Access::ADMIN,
        tag: Tag::Incidents,
        id: "test_receiver",
        summary: "Sends a test notification from this node, regardless of mutes.",
        description: "",
        parameters: &[NAME],
        payload: None,
        replies: &[
            Reply::json::<ReceiverTest>(200, "Whether the receiver accepted the notification"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_item`"),
            Reply::problem(503, "`unavailable`: there is no majority"),
        ],
        handler: |state, request| boxed(test_receiver(state, request.into())),
    },
];

async fn notification_health(Shared { incidents, .. }: Shared) -> Json<NotificationHealth> {
    Json(incidents.state().health(incidents.now()))
}

async fn list_receivers(Shared { incidents, .. }: Shared) -> Json<ReceiverList> {
    Json(incidents.state().receivers(incidents.now()))
}

async fn add_receiver(
    Shared { incidents, .. }: Shared,
    Incoming { audit, headers, body, .. }: Incoming,
) -> Result<(StatusCode, Json<CreatedReceiver>), Problem> {
    let mut given: NewReceiver = read_json(&headers, body).await?;
    let generated = (given.kind == ReceiverKind::Webhook && given.secret.is_none()).then(|| incidents.new_secret());
    given.secret = given.secret.or(generated.clone());
    let (name, recipient) = checked(given)?;
    let quoting = if recipient.wants_exemplars { ", with error messages" } else { "" };
    audit.begin(&format!("add receiver {name}: {} at {}{quoting}", recipient.kind, recipient.host), false).await?;
    let receiver = incidents.add_receiver(&name, recipient).await.map_err(failure)?;
    Ok((StatusCode::CREATED, Json(CreatedReceiver { receiver, secret: generated })))
}

async fn remove_receiver(
    Shared { incidents, .. }: Shared,
    Incoming { audit, path, .. }: Incoming,
) -> Result<Json<ReceiverList>, Problem> {
    let name = checked_name(path)?;
    audit.begin(&format!("remove receiver {name}"), false).await?;
    let unresolved_alerts =
        Some(incidents.remove_receiver(&name).await.map_err(failure)? as u64).filter(|count| *count > 0);
    Ok(Json(ReceiverList { unresolved_alerts, ..incidents.state().receivers(incidents.now()) }))
}

async fn test_receiver(
    Shared { incidents, .. }: Shared,
    Incoming { audit, path, .. }: Incoming,
) -> Result<Json<ReceiverTest>, Problem> {
    let name = checked_name(path)?;
    audit.begin(&format!("test receiver {name}"), false).await?;
    Ok(Json(incidents.test_receiver(&name).await.map_err(failure)?))
}

fn checked_name(path: PathValues) -> Result<String, Problem> {
    let name = path.get(&NAME)?;
    check_name(&name).map_err(|why| Problem::bad_parameter("name", why))?;
    Ok(name)
}

/// Checks a new receiver, and returns it with its name.
pub fn checked(given: NewReceiver) -> Result<(String, Recipient), Invalid> {
    let NewReceiver { name, kind, prefix, apps, dashboard_url, exemplars, min_severity, remind_every, .. } =
        given.clone();
    check_name(&name).map_err(|why| Invalid::field("name", why))?;
    let apps = receiver_apps(prefix, apps)?;
    if let Some(url) = &dashboard_url {
        check_page_url("dashboard_url", url)?;
    }
    let reminder_ms = remind_every.map(|text| reminder_ms(kind, &text)).transpose()?;
    let policy = Policy { severity_min: min_severity, reminder_ms };
    let destination = destination(given)?;
    let host = destination.host();
    Ok((
        name,
        Recipient {
            kind,
            host,
            destination: Some(destination),
            apps,
            dashboard_url,
            wants_exemplars: exemplars,
            policy,
        },
    ))
}

fn reminder_ms(kind: ReceiverKind, text: &str) -> Result<u64, Invalid> {
    if matches!(kind, ReceiverKind::PagerDuty | ReceiverKind::Alertmanager | ReceiverKind::Heartbeat) {
        return Err(Invalid::field(
            "remind_every",
            format!("is not used by the kind {kind}; set up reminders in that service"),
        ));
    }
    let interval = parse_duration(text).filter(|interval| REMINDER_INTERVALS.contains(interval));
    interval
        .map(|interval| interval.as_millis() as u64)
        .ok_or_else(|| Invalid::field("remind_every", "must be a duration from 1m to 7d"))
}

fn destination(given: NewReceiver) -> Result<Destination, Invalid> {
    let NewReceiver { kind, url, secret, from, to, .. } = given;
    for (parameter, is_given) in [("from", from.is_some()), ("to", !to.is_empty())] {
        if is_given != (kind == ReceiverKind::Email) {
            return Err(Invalid::field(parameter, "is required for the kind email, and not used by the others"));
        }
    }
    let url = url.or_else(|| (kind == ReceiverKind::PagerDuty).then(|| PAGERDUTY_URL.to_owned()));
    let url = url.ok_or_else(|| Invalid::field("url", format!("is required for the kind {kind}")))?;
    let destination = match (kind, secret) {
        (ReceiverKind::Webhook, Some(secret)) => Destination::Webhook { url, secret },
        (ReceiverKind::PagerDuty, Some(routing_key)) => Destination::PagerDuty { url, routing_key },
        (ReceiverKind::Slack, None) => Destination::Slack { url },
        (ReceiverKind::Alertmanager, None) => Destination::Alertmanager { url },
        (ReceiverKind::Heartbeat, None) => Destination::Heartbeat { url },
        (ReceiverKind::Teams, None) => Destination::Teams { url },
        (ReceiverKind::Discord, None) => Destination::Discord { url },
        (ReceiverKind::GoogleChat, None) => Destination::GoogleChat { url },
        (ReceiverKind::Email, password) => {
            Destination::Email(Mail { url, password, from: from.unwrap_or_default(), to })
        }
        (_, Some(_)) => return Err(Invalid::field("secret", format!("is not used by the kind {kind}"))),
        (_, None) => return Err(Invalid::field("secret", format!("is required for the kind {kind}"))),
    };
    destination.validate().map_err(|why| Invalid::Item { why })?;
    Ok(destination)
}
