//! `/v1/incidents`: lists open and past incidents, and acknowledges or closes one.

use super::{Shared, UNDECIDED, failure};
use axum::Json;
use hourmark_attention::IncidentList;
use hourmark_auth::Permission;
use hourmark_detect::{Ending, Incident, IncidentId, IncidentView, KeyScope};
use hourmark_incidents::{Error, Incidents};
use hourmark_model::domain::{EventTime, Minute, Resolution};
use hourmark_query::gaps::OutOfScope;
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use hourmark_query_routes::parameters::{APP_ID, CONTAINS, PREFIX};
use hourmark_query_routes::series::apps;
use hourmark_result_rows::Caveats;
use hourmark_server::access::{Caller, who};
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, PathValues, Reply, Tag, Verb, boxed};
use hourmark_server::http::Problem;
use std::cmp::Reverse;
use std::time::Duration;

const INCIDENTS_DEFAULT: usize = 100;
const INCIDENTS_MAX: usize = 1000;
/// The description of `from` names this range.
const RANGE_DEFAULT: Duration = Duration::from_hours(7 * 24);

const FROM: Parameter =
    Parameter::text("from", "The start of the time range, written as for `/v1/series`. Default: 7 days before `to`.");
const TO: Parameter = Parameter::text("to", "The end of the time range. Default: now.");
const LAST: Parameter =
    Parameter::text("last", "A time range that ends now. Use it instead of `from` and `to`.").example("24h");
const TZ: Parameter = Parameter::text("tz", "The time zone for dates and for times without an offset. Default: `UTC`.");
const PAGE: Parameter = Parameter::text("page", "List only the incidents with this `page`.");
const OPEN: Parameter = Parameter::flag("open", "List only open incidents.");
const LIMIT: Parameter = Parameter::int32("limit", "The number of incidents to return.")
    .between(1, INCIDENTS_MAX)
    .by_default(INCIDENTS_DEFAULT);
const ID: Parameter = Parameter::text("id", "The incident's ID").in_path();

pub(super) const ROUTES: &[Endpoint<Shared>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/incidents",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Incidents,
        id: "list_incidents",
        summary: "Lists the incidents that overlap a time range.",
        description: "Incidents that were withdrawn as false alarms are left out.",
        parameters: &[APP_ID, PREFIX, CONTAINS, FROM, TO, LAST, TZ, PAGE, OPEN, LIMIT],
        payload: None,
        replies: &[Reply::json::<IncidentList>(200, "The incidents, newest first"), BAD_PARAMETER],
        handler: |state, request| boxed(list_incidents(state, request.into())),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/incidents/{id}",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Incidents,
        id: "get_incident",
        summary: "Returns an incident.",
        description: "",
        parameters: &[ID],
        payload: None,
        replies: &[
            Reply::json::<IncidentView>(200, "The incident"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_item`"),
        ],
        handler: |state, request| boxed(get_incident(state, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/incidents/{id}/close",
        access: Access::its_apps(Permission::Respond),
        tag: Tag::Incidents,
        id: "close_incident",
        summary: "Closes an incident, to accept an intended change.",
        description: "An incident that is already closed stays as it is. The header `Hourmark-User` can name the \
                      person.",
        parameters: &[ID],
        payload: None,
        replies: &[
            Reply::json::<IncidentView>(200, "The closed incident"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_item`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(close_incident(state, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/incidents/{id}/acknowledge",
        access: Access::its_apps(Permission::Respond),
        tag: Tag::Incidents,
        id: "acknowledge_incident",
        summary: "Acknowledges an incident, and the other open incidents of its page that the key may read.",
        description: "They stay open, and their reminders stop. An earlier acknowledgement stays until the incident \
                      escalates. The header `Hourmark-User` can name the person.",
        parameters: &[ID],
        payload: None,
        replies: &[
            Reply::json::<IncidentView>(200, "The incident"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_item`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(acknowledge_incident(state, request.into())),
    },
];

async fn list_incidents(
    Shared { incidents, attention, .. }: Shared,
    Incoming { caller, parameters, .. }: Incoming,
) -> Result<Json<IncidentList>, Problem> {
    let given = parameters.read()?;
    let is_of_one_app = given.has(&APP_ID);
    let filters = apps(&caller, given.owned(&APP_ID), given.owned(&PREFIX), given.owned(&CONTAINS))?;
    let [from, to, last, tz] = [&FROM, &TO, &LAST, &TZ].map(|parameter| given.owned(parameter));
    let range = TimeRange::parse(&RangeParameters { from, to, last, tz, date: None, hour: None }, incidents.now())?;
    range.check_fits(Resolution::Minute)?;
    let period = range.or_last(RANGE_DEFAULT).or_until_now().period(Resolution::Minute);
    let page = given.get(&PAGE).map(|page| checked_id("page", page)).transpose()?;
    let is_only_open = given.flag(&OPEN)?;
    let limit = given.count(&LIMIT)?;
    let is_selected = |incident: &&Incident| {
        incident.finding.start < period.end
            && incident.closure.is_none_or(|closure| {
                !is_only_open && closure.ending != Ending::Withdrawn && closure.end > period.start
            })
            && page.is_none_or(|page| incident.page_id() == page)
            && is_visible(incident, &caller)
            && filters.iter().any(|filter| filter.has(incident.finding.app.as_str()))
    };
    let state = incidents.state();
    let mut found: Vec<&Incident> = state.incidents().filter(is_selected).collect();
    found.sort_by_key(|incident| Reverse((incident.finding.start, incident.opened)));
    let truncated = found.len() > limit;
    let now = Minute::at(incidents.now());
    let mut gaps = attention.incident_gaps(&filters, &if is_only_open { now..Minute(now.0 + 1) } else { period });
    gaps.extend(OutOfScope::Problems.gap(caller.0.scope()).filter(|_| !is_of_one_app || !found.is_empty()));
    Ok(Json(IncidentList {
        incidents: found
            .into_iter()
            .take(limit)
            .map(|incident| view(&state, incident, &caller, incidents.now()))
            .collect(),
        truncated,
        caveats: Caveats::of_gaps(gaps),
    }))
}

async fn get_incident(
    Shared { incidents, .. }: Shared,
    Incoming { caller, path, .. }: Incoming,
) -> Result<Json<IncidentView>, Problem> {
    find(&incidents, &caller, parse_id(path)?)
}

async fn close_incident(
    Shared { incidents, .. }: Shared,
    Incoming { caller, audit, headers, path, .. }: Incoming,
) -> Result<Json<IncidentView>, Problem> {
    let id = parse_id(path)?;
    audit.begin(&format!("close incident {id}"), false).await?;
    visible(&incidents.state(), &caller, id).map_err(failure)?;
    incidents.dismiss(id, &who(&headers, caller.0.key_name())).await.map_err(failure)?;
    find(&incidents, &caller, id)
}

async fn acknowledge_incident(
    Shared { incidents, .. }: Shared,
    Incoming { caller, audit, headers, path, .. }: Incoming,
) -> Result<Json<IncidentView>, Problem> {
    let id = parse_id(path)?;
    audit.begin(&format!("acknowledge incident {id}"), false).await?;
    let state = incidents.state();
    let page = visible(&state, &caller, id).map_err(failure)?.page_id();
    let members = state.incidents().filter(|incident| incident.page_id() == page && is_visible(incident, &caller));
    let ids: Vec<IncidentId> = members.map(|incident| incident.id).collect();
    let scope = caller.0.scope().map(|scope| KeyScope::of(&scope.texts())).unwrap_or_default();
    incidents.acknowledge(&ids, who(&headers, caller.0.key_name()), scope).await.map_err(failure)?;
    find(&incidents, &caller, id)
}

fn parse_id(path: PathValues) -> Result<IncidentId, Problem> {
    checked_id("id", &path.get(&ID)?)
}

fn checked_id(parameter: &str, text: &str) -> Result<IncidentId, Problem> {
    IncidentId::parse(text).ok_or_else(|| Problem::bad_parameter(parameter, "must be 16 lowercase hexadecimal digits"))
}

fn find(incidents: &Incidents, caller: &Caller, id: IncidentId) -> Result<Json<IncidentView>, Problem> {
    let state = incidents.state();
    Ok(Json(view(&state, visible(&state, caller, id).map_err(failure)?, caller, incidents.now())))
}

/// An incident outside the key's scope is not found, because `app_not_allowed` would name its app.
fn visible<'a>(state: &'a hourmark_incidents::State, caller: &Caller, id: IncidentId) -> Result<&'a Incident, Error> {
    state
        .incident(id)
        .filter(|incident| is_visible(incident, caller))
        .ok_or_else(|| Error::NotFound(format!("incident {id}")))
}

fn view(state: &hourmark_incidents::State, incident: &Incident, caller: &Caller, now: EventTime) -> IncidentView {
    let mut shown = incident.clone();
    shown.finding.conceal(|app| caller.0.scope().is_some_and(|scope| !scope.has(app.as_str())));
    let muted = incident.closure.is_none() && state.is_muted(&incident.finding, now);
    let (notified, actions) = (state.notified(incident.id), state.actions(incident.id));
    IncidentView { muted, notified, actions, ..IncidentView::from(&shown) }
}

/// A notice can name any app, so it needs a key for all apps.
fn is_visible(incident: &Incident, caller: &Caller) -> bool {
    caller.0.scope().is_none_or(|scope| incident.finding.notice().is_none() && scope.has(incident.finding.app.as_str()))
}
