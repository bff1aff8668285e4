//! `/v1/mutes`: suspends the notifications about some apps, or about one of their problems or routes.

use super::failure;
use super::input::{apps, audited, check_scope, conceal, keep_empty};
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use hourmark_admin_api::{MuteList, NewMute};
use hourmark_incidents::{Apps, Incidents, MuteTarget};
use hourmark_model::domain::{EventTime, Route, parse_duration};
use hourmark_server::access::{Audit, Caller, hashed_name};
use hourmark_server::http::{Problem, read_json, read_parameters};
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
    /// The mute's problem, if it has one.
    #[serde(default, deserialize_with = "keep_empty")]
    problem: Option<String>,
    /// The mute's route, if it has one.
    #[serde(default, deserialize_with = "keep_empty")]
    route: Option<String>,
}

/// Lists the active mutes that cover any app of the key.
///
/// If a mute of one route also covers apps outside the key, its route is shown as `(hidden)`.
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
    for mute in &mut mutes {
        conceal(&mut mute.route, mute.prefix.as_deref(), &caller);
    }
    Json(MuteList { mutes })
}

/// Mutes apps, or one of their problems or routes.
///
/// The incidents are still recorded. A receiver that was notified of an incident is still notified of its end.
#[utoipa::path(put, path = "/v1/mutes", tag = "incidents", request_body = NewMute, responses(
    (status = 200, description = "All mutes", body = MuteList),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "`too_many_items`", body = Problem, content_type = "application/problem+json"),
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
    let target = target(apps(given.app_id, given.prefix)?, given.problem, given.route)?;
    check_scope(&caller, &target.apps)?;
    let until = given.duration.map(|duration| end(&duration, incidents.now())).transpose()?;
    let limit = until.map(|until| format!(" until {until}")).unwrap_or_default();
    audit.begin(&format!("mute {}{limit}", audited_target(&target)), false).await?;
    incidents.mute(&target, until).await.map_err(failure)?;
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
    let target = target(apps(given.app_id, given.prefix)?, given.problem, given.route)?;
    check_scope(&caller, &target.apps)?;
    audit.begin(&format!("unmute {}", audited_target(&target)), false).await?;
    incidents.unmute(&target).await.map_err(failure)?;
    Ok(list_mutes(State(incidents), caller).await)
}

/// An empty problem or route is an error, because it would widen the mute to the whole app.
fn target(apps: Apps, problem: Option<String>, route: Option<String>) -> Result<MuteTarget, Problem> {
    let problems = hourmark_detect::Problem::ALL;
    let unknown = || {
        let names = problems.map(hourmark_detect::Problem::as_str).join(", ");
        Problem::bad_parameter("problem", format!("must be one of {names}"))
    };
    let invalid = || Problem::bad_parameter("route", "must be the name of a route, such as GET /cart");
    let problem = problem.map(|name| problems.into_iter().find(|known| known.as_str() == name).ok_or_else(unknown));
    let route = route.map(|name| Route::new(&name).filter(|_| !name.trim().is_empty()).ok_or_else(invalid));
    Ok(MuteTarget { apps, problem: problem.transpose()?, route: route.transpose()? })
}

fn audited_target(MuteTarget { apps, problem, route }: &MuteTarget) -> String {
    let problem = problem.map(|problem| format!(", problem {problem}")).unwrap_or_default();
    let route = route.as_ref().map(|route| format!(", route {}", hashed_name(route.as_str()))).unwrap_or_default();
    format!("{}{problem}{route}", audited(apps))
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
