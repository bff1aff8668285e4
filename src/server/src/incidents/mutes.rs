//! `/v1/mutes`: suspends the notifications about some apps.

use super::input::{apps, audited, check_scope, keep_empty};
use crate::access::{Audit, Caller};
use crate::http::{Problem, read_json, read_parameters};
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use hourmark_api::{MuteList, NewMute};
use hourmark_incidents::Incidents;
use hourmark_model::domain::{EventTime, parse_duration};
use serde::Deserialize;
use utoipa::IntoParams;

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Removal {
    /// The mute's app.
    app_id: Option<String>,
    /// The mute's prefix, which is empty for the mute of all apps. Use it instead of `app_id`.
    #[serde(default, deserialize_with = "keep_empty")]
    prefix: Option<String>,
}

/// Lists the active mutes that cover any app of the key.
#[utoipa::path(get, path = "/v1/mutes", tag = "incidents", responses(
    (status = 200, description = "The mutes", body = MuteList)
))]
pub async fn list_mutes(State(incidents): State<Incidents>, caller: Caller) -> Json<MuteList> {
    let mut mutes = incidents.state().mutes(incidents.now());
    if let Some(scope) = caller.0.scope() {
        mutes.retain(|mute| match &mute.prefix {
            Some(prefix) => !scope.within(prefix).is_empty(),
            None => mute.app_id.as_ref().is_some_and(|app| scope.has(app)),
        });
    }
    Json(MuteList { mutes })
}

/// Mutes apps.
///
/// Their incidents are still recorded. A receiver that was notified of an incident is still notified of its end.
#[utoipa::path(put, path = "/v1/mutes", tag = "incidents", request_body = NewMute, responses(
    (status = 200, description = "All mutes", body = MuteList),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "`too_many_items`, `feature_level`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: the change may or may not have been applied", body = Problem, content_type = "application/problem+json")
))]
pub async fn set_mute(
    State(incidents): State<Incidents>,
    caller: Caller,
    audit: Audit,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<MuteList>, Problem> {
    let given: NewMute = read_json(&headers, body).await?;
    let apps = apps(given.app_id, given.prefix)?;
    check_scope(&caller, &apps)?;
    let until = given.duration.map(|duration| end(&duration, incidents.now())).transpose()?;
    let limit = until.map(|until| format!(" until {until}")).unwrap_or_default();
    audit.begin(&format!("mute {}{limit}", audited(&apps)), false).await?;
    incidents.mute(&apps, until).await?;
    Ok(list_mutes(State(incidents), caller).await)
}

/// Removes a mute.
///
/// The receivers are notified of the incidents that are still open, unless another mute covers them.
#[utoipa::path(delete, path = "/v1/mutes", tag = "incidents", params(Removal), responses(
    (status = 200, description = "The remaining mutes", body = MuteList),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 404, description = "`no_such_item`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: the change may or may not have been applied", body = Problem, content_type = "application/problem+json")
))]
pub async fn remove_mute(
    State(incidents): State<Incidents>,
    caller: Caller,
    audit: Audit,
    uri: Uri,
) -> Result<Json<MuteList>, Problem> {
    let given: Removal = read_parameters(&uri)?;
    let apps = apps(given.app_id, given.prefix)?;
    check_scope(&caller, &apps)?;
    audit.begin(&format!("unmute {}", audited(&apps)), false).await?;
    incidents.unmute(&apps).await?;
    Ok(list_mutes(State(incidents), caller).await)
}

fn end(duration: &str, now: EventTime) -> Result<EventTime, Problem> {
    let end = parse_duration(duration).map(|duration| EventTime(now.0 + duration.as_secs() * 1000));
    end.filter(|end| now < *end && *end < EventTime::end())
        .ok_or_else(|| Problem::bad_parameter("duration", "must be a duration such as 30m, 2h or 7d"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_prefix_selects_all_apps_and_a_missing_one_is_an_error() {
        let read = |uri: &'static str| {
            let given: Removal = read_parameters(&Uri::from_static(uri)).unwrap();
            apps(given.app_id, given.prefix)
        };
        assert_eq!(read("/?prefix=").unwrap().to_string(), "all apps");
        assert!(["/", "/?app_id=", "/?app_id=cart&prefix=c"].into_iter().all(|uri| read(uri).is_err()));
    }
}
