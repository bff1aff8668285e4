//! `/v1/objectives`: stores service level objectives, and reports their error budgets.

use super::budgets::{Wanted, budgets};
use super::input::{Invalid, apps, audited, check_scope, conceal};
use super::{Shared, UNDECIDED, failure};
use axum::Json;
use axum::response::{IntoResponse as _, Response};
use hourmark_admin_api::{AppBudget, ObjectiveDefinition, ObjectiveList, ObjectiveStatus, ServiceHours};
use hourmark_auth::Permission;
use hourmark_detect::{Objective, ObjectiveTarget};
use hourmark_incidents::{Apps, Incidents};
use hourmark_model::domain::{AppId, Hour, Label, LabelName, Minute, NS_PER_MS, ResponseTime, Route};
use hourmark_model::schedule::Schedule;
use hourmark_model::zone::Zone;
use hourmark_query::gaps::OutOfScope;
use hourmark_query_routes::parameters::{DATE, FROM, HOUR, LAST, TO, TZ, time_range};
use hourmark_query_routes::replies::{TIMED_OUT, with_quarantine};
use hourmark_query_routes::respond::{json_response, to_problem};
use hourmark_result_rows::{Caveats, Cut, Times};
use hourmark_server::access::Caller;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Payload, Reply, Tag, Verb, boxed};
use hourmark_server::http::{Problem, read_json};
use serde::Deserialize;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// The usual period of an error budget.
const BUDGET_HOURS: u32 = 30 * 24;

const APP_ID: Parameter = Parameter::text(
    "app_id",
    "List only the objectives that apply to this app, with their error budgets. The default range is the last 30 \
     days.",
);
const MONTH: Parameter = Parameter::text(
    "month",
    "A calendar month in the time zone `tz`: `YYYY-MM`, `this` or `last`. Use it instead of `from` and `to`.",
)
.example("2026-11");
const REMOVED_APP: Parameter = Parameter::text("app_id", "The objective's app.");
const PREFIX: Parameter =
    Parameter::text("prefix", "The objective's prefix, which may be empty. Use it instead of `app_id`.");
const ROUTE: Parameter = Parameter::text("route", "The objective's route, if it has one.");
const ENVIRONMENT: Parameter = Parameter::text("environment", "The objective's environment, if it has one.");

pub(super) const ROUTES: &[Endpoint<Shared>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/objectives",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Incidents,
        id: "list_objectives",
        summary: "Lists the objectives.",
        description: "With a time range, such as `last=30d` or `month=last`, each objective has the error budgets of \
                      its apps in that range.\n\n\
                      If an objective also covers apps outside the key, its route or environment is shown as \
                      `(hidden)`, unless one of the returned budgets\n\
                      has requests.",
        parameters: &[
            APP_ID,
            FROM.noting("Default: 30 days before `to`."),
            TO.noting("Default: now."),
            LAST,
            TZ,
            MONTH,
            DATE,
            HOUR,
        ],
        payload: None,
        replies: &[
            with_quarantine(Reply::json::<ObjectiveList>(200, "The objectives of the key's apps")),
            BAD_PARAMETER,
            TIMED_OUT,
        ],
        handler: |state, request| boxed(list_objectives(state, request.into())),
    },
    Endpoint {
        verb: Verb::Put,
        path: "/v1/objectives",
        access: Access::its_apps(Permission::Respond),
        tag: Tag::Incidents,
        id: "set_objective",
        summary: "Sets an objective.",
        description: "It replaces the objective with the same app or prefix and the same route or environment.",
        parameters: &[],
        payload: Some(Payload::json::<ObjectiveDefinition>()),
        replies: &[
            Reply::json::<ObjectiveList>(200, "All objectives"),
            BAD_PARAMETER,
            Reply::problem(409, "`too_many_items`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(set_objective(state, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/objectives",
        access: Access::ADMIN,
        tag: Tag::Incidents,
        id: "remove_objective",
        summary: "Removes an objective.",
        description: "",
        parameters: &[REMOVED_APP, PREFIX, ROUTE, ENVIRONMENT],
        payload: None,
        replies: &[
            Reply::json::<ObjectiveList>(200, "The remaining objectives"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_item`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(remove_objective(state, request.into())),
    },
];

async fn list_objectives(
    Shared { incidents, query, .. }: Shared,
    Incoming { caller, parameters, .. }: Incoming,
) -> Result<Response, Problem> {
    let given = parameters.read()?;
    let mut range = time_range(&query, &given)?;
    if let Some(month) = given.get(&MONTH) {
        range = range.in_month(month)?;
    }
    let app = given.get(&APP_ID).map(AppId::new).transpose();
    let app = app.map_err(|error| Problem::bad_parameter("app_id", error))?;
    let all: Arc<[Objective]> = incidents.state().objectives().into();
    let mut listed = all.to_vec();
    let wanted = match &app {
        Some(app) => {
            caller.0.check_app(app.as_str())?;
            listed.retain(|objective| objective.applies_to(app.as_str(), &all));
            Wanted::App(app)
        }
        None if range.has_an_end() => {
            listed.retain(|objective| is_visible(objective, &caller));
            Wanted::Within(caller.0.scope())
        }
        None => return Ok(list(&incidents, &caller).into_response()),
    };
    let read = |period: Range<Minute>, cut: Option<Cut>| async {
        Ok((Times::from(&period), cut, budgets(&query, &listed, &all, wanted, period).await?))
    };
    let has_range = range.has_an_end();
    let found = if has_range {
        let range = range.or_last(Duration::from_hours(BUDGET_HOURS.into())).or_until_now();
        query.in_finest(&range, None, |window| read(range.period(window), range.cut(window))).await
    } else {
        let now = incidents.now().hour();
        read(Minute::of(Hour(now.0.saturating_sub(BUDGET_HOURS)))..Minute::all_of(now).end, None).await
    };
    let (Times { from, to }, cut, found) = found.map_err(|error| to_problem(&error))?;
    let gaps = Vec::from_iter(OutOfScope::Requests.gap(caller.0.scope()).filter(|_| app.is_none()));
    let objectives = listed.iter().zip(found).map(|(objective, budgets)| ObjectiveStatus {
        definition: definition(objective, &budgets, &caller),
        budget: budgets.first().filter(|_| app.is_some()).map(|first| first.budget.clone()),
        budgets: has_range.then_some(budgets),
    });
    let list = ObjectiveList {
        objectives: objectives.collect(),
        from: has_range.then_some(from),
        to: has_range.then_some(to),
        caveats: Caveats { gaps, cut, ..Caveats::default() },
    };
    Ok(json_response(&query, &list))
}

/// Rejects a misspelled field, which would silently change the objective. Responses add fields to the same type.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Strict {
    #[serde(flatten)]
    given: ObjectiveDefinition,
}

async fn set_objective(
    Shared { incidents, .. }: Shared,
    Incoming { caller, audit, headers, body, .. }: Incoming,
) -> Result<Json<ObjectiveList>, Problem> {
    let Strict { given } = read_json(&headers, body).await?;
    let (apps, objective) = checked(given)?;
    check_scope(&caller, &apps)?;
    let percent = objective.percent;
    audit.begin(&format!("set an objective of {} to {percent}%", audited(&apps)), false).await?;
    if let Some(scope) = caller.0.scope() {
        let is_in_scope = |target: &ObjectiveTarget| match target.is_prefix {
            true => scope.has_all_with(&target.app),
            false => scope.has(&target.app),
        };
        incidents.set_scoped_objective(&objective, &is_in_scope).await.map_err(failure)?;
    } else {
        incidents.set_objective(&objective).await.map_err(failure)?;
    }
    Ok(list(&incidents, &caller))
}

async fn remove_objective(
    Shared { incidents, .. }: Shared,
    Incoming { caller, audit, parameters, .. }: Incoming,
) -> Result<Json<ObjectiveList>, Problem> {
    let given = parameters.read()?;
    let apps = apps(given.owned(&REMOVED_APP), given.owned_or_empty(&PREFIX))?;
    let target = target(&apps, given.owned_or_empty(&ROUTE).as_deref(), given.owned_or_empty(&ENVIRONMENT).as_deref())?;
    audit.begin(&format!("remove an objective of {}", audited(&apps)), false).await?;
    incidents.remove_objective(&target).await.map_err(failure)?;
    Ok(list(&incidents, &caller))
}

/// Checks a definition.
pub fn checked(given: ObjectiveDefinition) -> Result<(Apps, Objective), Invalid> {
    let apps = apps(given.app_id, given.prefix)?;
    let percent = given.objective;
    if percent <= 0.0 || percent >= 100.0 {
        return Err(Invalid::field("objective", "must be a percentage above 0 and below 100, such as 99.9"));
    }
    let below = given.below_ms.map(|ms| ResponseTime((ms * NS_PER_MS as f64).round() as u64));
    if below.is_some_and(|below| below.0 == 0 || below > ResponseTime::MAX) {
        return Err(Invalid::field("below_ms", "must be a response time above 0"));
    }
    let service_hours =
        given.service_hours.map(schedule).transpose().map_err(|why| Invalid::field("service_hours", why))?;
    let target = target(&apps, given.route.as_deref(), given.environment.as_deref())?;
    Ok((apps, Objective { target, percent, below, service_hours }))
}

fn schedule(ServiceHours { hours, days, tz }: ServiceHours) -> Result<Schedule, String> {
    let zone: Zone = tz.as_deref().unwrap_or("UTC").parse()?;
    if !zone.is_portable() {
        return Err("other nodes may not know this time zone: use a name such as Europe/Berlin".to_owned());
    }
    let hours = hours.as_deref().map(str::parse).transpose()?;
    let days = days.as_deref().map(str::parse).transpose()?;
    Schedule::new(hours, days, zone).ok_or_else(|| "needs `hours`, `days` or both".to_owned())
}

fn target(apps: &Apps, route: Option<&str>, environment: Option<&str>) -> Result<ObjectiveTarget, Invalid> {
    if route.is_some() && environment.is_some() {
        let why = "cannot be combined with a route, because routes are not stored by environment; \
                   `hourmark settings --split-environments on` makes each environment an app of its own";
        return Err(Invalid::field("environment", why));
    }
    let label = environment.map(|value| Label::new(LabelName::ENVIRONMENT, value)).transpose();
    let environment = label.map_err(|error| Invalid::field("environment", error))?.map(|label| label.value);
    let invalid = || Invalid::field("route", "must be the name of a route, such as GET /cart");
    let route = route.map(|name| Route::new(name).ok_or_else(invalid)).transpose()?;
    Ok(ObjectiveTarget { app: apps.text.clone(), is_prefix: apps.is_prefix, route, environment })
}

/// Lists the objectives of the key, without budgets.
fn list(incidents: &Incidents, caller: &Caller) -> Json<ObjectiveList> {
    let all = incidents.state().objectives();
    let visible = all.iter().filter(|objective| is_visible(objective, caller));
    let status =
        |objective| ObjectiveStatus { definition: definition(objective, &[], caller), budget: None, budgets: None };
    let gaps = Vec::from_iter(OutOfScope::Requests.gap(caller.0.scope()));
    Json(ObjectiveList {
        objectives: visible.map(status).collect(),
        caveats: Caveats::of_gaps(gaps),
        ..ObjectiveList::default()
    })
}

/// Returns whether an objective can apply to an app of the key.
fn is_visible(Objective { target, .. }: &Objective, caller: &Caller) -> bool {
    caller.0.scope().is_none_or(|scope| match target.is_prefix {
        true => !scope.within(&target.app).is_empty(),
        false => scope.has(&target.app),
    })
}

/// Returns what the key may see of an objective. `budgets` are those of the key's apps.
fn definition(objective: &Objective, budgets: &[AppBudget], caller: &Caller) -> ObjectiveDefinition {
    let target = &objective.target;
    let mut shown = ObjectiveDefinition {
        app_id: (!target.is_prefix).then(|| target.app.clone()),
        prefix: target.is_prefix.then(|| target.app.clone()),
        route: target.route.as_ref().map(ToString::to_string),
        environment: target.environment.as_ref().map(ToString::to_string),
        objective: objective.percent,
        below_ms: objective.below.map(ResponseTime::as_ms),
        service_hours: objective.service_hours.as_ref().map(|Schedule { hours, days, zone }| ServiceHours {
            hours: Some(hours.to_string()),
            days: Some(days.to_string()),
            tz: Some(zone.to_string()),
        }),
    };
    // Requests in a budget prove that an app of the key has the route or the environment.
    if budgets.iter().all(|app| app.budget.count == 0) {
        conceal(&mut shown.route, shown.prefix.as_deref(), caller);
        conceal(&mut shown.environment, shown.prefix.as_deref(), caller);
    }
    shown
}
