//! `/v1/mutes`: suspends the notifications about some apps, or about one of their problems or routes.

use super::input::{Invalid, apps, audited, check_scope, conceal};
use super::{Shared, UNDECIDED, failure};
use axum::Json;
use hourmark_admin_api::{MuteList, NewMute};
use hourmark_auth::Permission;
use hourmark_incidents::{Apps, Incidents, MuteTarget};
use hourmark_model::domain::{EventTime, Route, parse_duration};
use hourmark_server::access::{Caller, hashed_name};
use hourmark_server::api::{
    Access, BAD_PARAMETER, Endpoint, Given, Incoming, Parameter, Payload, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::{Problem, read_json};

const APP_ID: Parameter = Parameter::text("app_id", "The mute's app.");
const PREFIX: Parameter = Parameter::text(
    "prefix",
    "The mute's prefix, which is empty for the mute of all apps. Use it instead of `app_id`.",
);
const PROBLEM: Parameter = Parameter::text("problem", "The mute's problem, if it has one.");
const ROUTE: Parameter = Parameter::text("route", "The mute's route, if it has one.");

pub(super) const ROUTES: &[Endpoint<Shared>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/mutes",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Incidents,
        id: "list_mutes",
        summary: "Lists the active mutes that cover any app of the key.",
        description: "If a mute of one route also covers apps outside the key, its route is shown as `(hidden)`.",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<MuteList>(200, "The mutes")],
        handler: |state, request| boxed(list_mutes(state, request.into())),
    },
    Endpoint {
        verb: Verb::Put,
        path: "/v1/mutes",
        access: Access::its_apps(Permission::Respond),
        tag: Tag::Incidents,
        id: "set_mute",
        summary: "Mutes apps, or one of their problems or routes.",
        description: "The incidents are still recorded. A receiver that was notified of an incident is still \
                      notified of its end.",
        parameters: &[],
        payload: Some(Payload::json::<NewMute>()),
        replies: &[
            Reply::json::<MuteList>(200, "All mutes"),
            BAD_PARAMETER,
            Reply::problem(409, "`too_many_items`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(set_mute(state, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/mutes",
        access: Access::its_apps(Permission::Respond),
        tag: Tag::Incidents,
        id: "remove_mute",
        summary: "Removes a mute.",
        description: "The receivers are notified of the incidents that are still open, unless another mute covers \
                      them.",
        parameters: &[APP_ID, PREFIX, PROBLEM, ROUTE],
        payload: None,
        replies: &[
            Reply::json::<MuteList>(200, "The remaining mutes"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_item`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(remove_mute(state, request.into())),
    },
];

async fn list_mutes(Shared { incidents, .. }: Shared, Incoming { caller, .. }: Incoming) -> Json<MuteList> {
    list(&incidents, &caller)
}

fn list(incidents: &Incidents, caller: &Caller) -> Json<MuteList> {
    let mut mutes = incidents.state().mutes(incidents.now());
    if let Some(scope) = caller.0.scope() {
        mutes.retain(|mute| match &mute.prefix {
            Some(prefix) => !scope.within(prefix).is_empty(),
            None => mute.app_id.as_ref().is_some_and(|app| scope.has(app)),
        });
    }
    for mute in &mut mutes {
        conceal(&mut mute.route, mute.prefix.as_deref(), caller);
    }
    Json(MuteList { mutes })
}

async fn set_mute(
    Shared { incidents, .. }: Shared,
    Incoming { caller, audit, headers, body, .. }: Incoming,
) -> Result<Json<MuteList>, Problem> {
    let given: NewMute = read_json(&headers, body).await?;
    let target = target(apps(given.app_id, given.prefix)?, given.problem, given.route)?;
    check_scope(&caller, &target.apps)?;
    let until = given.duration.map(|duration| end(&duration, incidents.now())).transpose()?;
    let limit = until.map(|until| format!(" until {until}")).unwrap_or_default();
    audit.begin(&format!("mute {}{limit}", audited_target(&target)), false).await?;
    incidents.mute(&target, until).await.map_err(failure)?;
    Ok(list(&incidents, &caller))
}

async fn remove_mute(
    Shared { incidents, .. }: Shared,
    Incoming { caller, audit, parameters, .. }: Incoming,
) -> Result<Json<MuteList>, Problem> {
    let given = parameters.read()?;
    let apps = selected_apps(&given)?;
    let target = target(apps, given.owned_or_empty(&PROBLEM), given.owned_or_empty(&ROUTE))?;
    check_scope(&caller, &target.apps)?;
    audit.begin(&format!("unmute {}", audited_target(&target)), false).await?;
    incidents.unmute(&target).await.map_err(failure)?;
    Ok(list(&incidents, &caller))
}

fn selected_apps(given: &Given) -> Result<Apps, Invalid> {
    apps(given.owned(&APP_ID), given.owned_or_empty(&PREFIX))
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
    use axum::http::Uri;
    use hourmark_server::api::QueryString;

    #[test]
    fn an_empty_prefix_selects_all_apps_and_a_missing_one_is_an_error() {
        let read = |uri: &'static str| {
            let given = QueryString { declared: &[APP_ID, PREFIX], uri: Uri::from_static(uri) }.read().unwrap();
            selected_apps(&given)
        };
        assert_eq!(read("/?prefix=").unwrap().to_string(), "all apps");
        assert!(["/", "/?app_id=", "/?app_id=cart&prefix=c"].into_iter().all(|uri| read(uri).is_err()));
    }
}
