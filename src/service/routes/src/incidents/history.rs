//! `/v1/incidents`: lists open and past incidents, and acknowledges or closes one.

use super::failure;
use crate::query::series::apps;
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use hourmark_attention::{Attention, IncidentList};
use hourmark_detect::{Ending, Incident, IncidentId, IncidentView, KeyScope};
use hourmark_incidents::{Error, Incidents};
use hourmark_model::domain::{EventTime, Minute, Resolution};
use hourmark_query::gaps::OutOfScope;
use hourmark_query::request::parse_limit;
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use hourmark_result_rows::Caveats;
use hourmark_server::access::{Audit, Caller, who};
use hourmark_server::http::{Problem, flag, read_parameters};
use serde::Deserialize;
use std::cmp::Reverse;
use std::time::Duration;
use utoipa::IntoParams;

// The descriptions of the parameters name these numbers.
const INCIDENTS_DEFAULT: usize = 100;
const INCIDENTS_MAX: usize = 1000;
const RANGE_DEFAULT: Duration = Duration::from_hours(7 * 24);

type Id = Result<Path<String>, PathRejection>;

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Parameters {
    /// Select only this app.
    app_id: Option<String>,
    /// Filter apps by name prefix.
    prefix: Option<String>,
    /// Filter apps by a substring of the name, ignoring the case of ASCII letters.
    contains: Option<String>,
    /// The start of the time range, written as for `/v1/series`. Default: 7 days before `to`.
    from: Option<String>,
    /// The end of the time range. Default: now.
    to: Option<String>,
    /// A time range that ends now. Use it instead of `from` and `to`.
    #[param(example = "24h")]
    last: Option<String>,
    /// The time zone for dates and for times without an offset. Default: `UTC`.
    tz: Option<String>,
    /// List only the incidents with this `page`.
    page: Option<String>,
    /// List only open incidents.
    #[param(value_type = Option<bool>)]
    open: Option<String>,
    /// The number of incidents to return.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000, default = 100)]
    limit: Option<String>,
}

/// Lists the incidents that overlap a time range.
///
/// Incidents that were withdrawn as false alarms are left out.
#[utoipa::path(get, path = "/v1/incidents", tag = "incidents", params(Parameters), responses(
    (status = 200, description = "The incidents, newest first", body = IncidentList),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json")
))]
pub async fn list_incidents(
    State(incidents): State<Incidents>,
    State(attention): State<Attention>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<IncidentList>, Problem> {
    let Parameters { app_id, prefix, contains, from, to, last, tz, page, open, limit } = read_parameters(&uri)?;
    let is_of_one_app = app_id.is_some();
    let filters = apps(&caller, app_id, prefix, contains)?;
    let range = TimeRange::parse(&RangeParameters { from, to, last, tz, date: None, hour: None }, incidents.now())?;
    range.check_fits(Resolution::Minute)?;
    let period = range.or_last(RANGE_DEFAULT).or_until_now().period(Resolution::Minute);
    let page = page.map(|page| checked_id("page", &page)).transpose()?;
    let is_only_open = flag("open", open.as_deref())?;
    let limit = parse_limit(limit.as_deref(), INCIDENTS_DEFAULT, INCIDENTS_MAX)?;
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

/// Returns an incident.
#[utoipa::path(get, path = "/v1/incidents/{id}", tag = "incidents",
    params(("id" = String, Path, description = "The incident's ID")),
    responses(
        (status = 200, description = "The incident", body = IncidentView),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_item`", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn get_incident(
    State(incidents): State<Incidents>,
    caller: Caller,
    path: Id,
) -> Result<Json<IncidentView>, Problem> {
    find(&incidents, &caller, parse_id(path)?)
}

/// Closes an incident, to accept an intended change.
///
/// An incident that is already closed stays as it is. The header `Hourmark-User` can name the person.
#[utoipa::path(post, path = "/v1/incidents/{id}/close", tag = "incidents",
    params(("id" = String, Path, description = "The incident's ID")),
    responses(
        (status = 200, description = "The closed incident", body = IncidentView),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_item`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the change may or may not have been applied", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn close_incident(
    State(incidents): State<Incidents>,
    caller: Caller,
    audit: Audit,
    headers: HeaderMap,
    path: Id,
) -> Result<Json<IncidentView>, Problem> {
    let id = parse_id(path)?;
    audit.begin(&format!("close incident {id}"), false).await?;
    visible(&incidents.state(), &caller, id).map_err(failure)?;
    incidents.dismiss(id, &who(&headers, caller.0.key_name())).await.map_err(failure)?;
    find(&incidents, &caller, id)
}

/// Acknowledges an incident, and the other open incidents of its page that the key may read.
///
/// They stay open, and their reminders stop. An earlier acknowledgement stays until the incident escalates. The header `Hourmark-User` can name the person.
#[utoipa::path(post, path = "/v1/incidents/{id}/acknowledge", tag = "incidents",
    params(("id" = String, Path, description = "The incident's ID")),
    responses(
        (status = 200, description = "The incident", body = IncidentView),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_item`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the change may or may not have been applied",
            body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn acknowledge_incident(
    State(incidents): State<Incidents>,
    caller: Caller,
    audit: Audit,
    headers: HeaderMap,
    path: Id,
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

fn parse_id(path: Id) -> Result<IncidentId, Problem> {
    let Path(text) = path.map_err(|_| Problem::unreadable_path("id"))?;
    checked_id("id", &text)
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
