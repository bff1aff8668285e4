//! `/v1/objectives`: stores service level objectives, and reports their error budgets.

use super::input::{apps, audited, check_scope, keep_empty};
use crate::access::{Audit, Caller};
use crate::http::{Problem, read_json, read_parameters};
use crate::query::limited::Limited;
use crate::query::respond::to_problem;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use hourmark_api::{ErrorBudget, ObjectiveDefinition, ObjectiveList, ObjectiveStatus};
use hourmark_detect::{Objective, ObjectiveTarget};
use hourmark_incidents::{Apps, Incidents};
use hourmark_model::domain::{AppId, Hour, Label, LabelName, Minute, NS_PER_MS, ResponseTime, Route};
use hourmark_query::Query;
use hourmark_query::request::Consistency;
use hourmark_query::scan::EventFilter;
use serde::Deserialize;
use utoipa::IntoParams;

/// The usual period of an error budget.
const BUDGET_DAYS: u32 = 30;

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Listing {
    /// List only the objectives that apply to this app, with their error budgets of the last 30 days.
    app_id: Option<String>,
}

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Removal {
    /// The objective's app.
    app_id: Option<String>,
    /// The objective's prefix, which may be empty. Use it instead of `app_id`.
    #[serde(default, deserialize_with = "keep_empty")]
    prefix: Option<String>,
    /// The objective's route, if it has one.
    #[serde(default, deserialize_with = "keep_empty")]
    route: Option<String>,
    /// The objective's environment, if it has one.
    #[serde(default, deserialize_with = "keep_empty")]
    environment: Option<String>,
}

/// Lists the objectives.
#[utoipa::path(get, path = "/v1/objectives", tag = "incidents", params(Listing), responses(
    (status = 200, description = "The objectives of the key's apps", body = ObjectiveList),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
))]
pub async fn list_objectives(
    State(incidents): State<Incidents>,
    Limited(query): Limited,
    caller: Caller,
    uri: Uri,
) -> Result<Json<ObjectiveList>, Problem> {
    let Some(app) = read_parameters::<Listing>(&uri)?.app_id else { return Ok(list(&incidents, &caller)) };
    let app = AppId::new(&app).map_err(|error| Problem::bad_parameter("app_id", error))?;
    caller.0.check_app(app.as_str())?;
    let all = incidents.state().objectives();
    let mut objectives = Vec::new();
    for objective in &all {
        if objective.applies_to(app.as_str(), &all) {
            let budget = budget(&query, &app, objective, incidents.now().hour()).await?;
            objectives.push(status(objective, Some(budget)));
        }
    }
    Ok(Json(ObjectiveList { objectives }))
}

/// Rejects a misspelled field, which would silently change the objective. Responses add fields to the same type.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Strict {
    #[serde(flatten)]
    given: ObjectiveDefinition,
}

/// Sets an objective.
///
/// It replaces the objective with the same app or prefix and the same route or environment.
#[utoipa::path(put, path = "/v1/objectives", tag = "incidents", request_body = ObjectiveDefinition, responses(
    (status = 200, description = "All objectives", body = ObjectiveList),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "`too_many_items`, `feature_level`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: the change may or may not have been applied", body = Problem, content_type = "application/problem+json")
))]
pub async fn set_objective(
    State(incidents): State<Incidents>,
    caller: Caller,
    audit: Audit,
    headers: HeaderMap,
    body: Body,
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
        incidents.set_scoped_objective(&objective, &is_in_scope).await?;
    } else {
        incidents.set_objective(&objective).await?;
    }
    Ok(list(&incidents, &caller))
}

/// Removes an objective.
#[utoipa::path(delete, path = "/v1/objectives", tag = "incidents", params(Removal), responses(
    (status = 200, description = "The remaining objectives", body = ObjectiveList),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 404, description = "`no_such_item`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: the change may or may not have been applied", body = Problem, content_type = "application/problem+json")
))]
pub async fn remove_objective(
    State(incidents): State<Incidents>,
    caller: Caller,
    audit: Audit,
    uri: Uri,
) -> Result<Json<ObjectiveList>, Problem> {
    let given: Removal = read_parameters(&uri)?;
    let apps = apps(given.app_id, given.prefix)?;
    let target = target(&apps, given.route.as_deref(), given.environment.as_deref())?;
    audit.begin(&format!("remove an objective of {}", audited(&apps)), false).await?;
    incidents.remove_objective(&target).await?;
    Ok(list(&incidents, &caller))
}

/// Checks a definition.
pub fn checked(given: ObjectiveDefinition) -> Result<(Apps, Objective), Problem> {
    let apps = apps(given.app_id, given.prefix)?;
    let percent = given.objective;
    if percent <= 0.0 || percent >= 100.0 {
        return Err(Problem::bad_parameter("objective", "must be a percentage above 0 and below 100, such as 99.9"));
    }
    let below = given.below_ms.map(|ms| ResponseTime((ms * NS_PER_MS as f64).round() as u64));
    if below.is_some_and(|below| below.0 == 0 || below > ResponseTime::MAX) {
        return Err(Problem::bad_parameter("below_ms", "must be a response time above 0"));
    }
    let objective =
        Objective { target: target(&apps, given.route.as_deref(), given.environment.as_deref())?, percent, below };
    Ok((apps, objective))
}

fn target(apps: &Apps, route: Option<&str>, environment: Option<&str>) -> Result<ObjectiveTarget, Problem> {
    if route.is_some() && environment.is_some() {
        let why = "cannot be combined with a route, because routes are not stored by environment; \
                   `hourmark settings --split-environments on` makes each environment an app of its own";
        return Err(Problem::bad_parameter("environment", why));
    }
    let label = environment.map(|value| Label::new(LabelName::ENVIRONMENT, value)).transpose();
    let environment = label.map_err(|error| Problem::bad_parameter("environment", error))?.map(|label| label.value);
    let invalid = || Problem::bad_parameter("route", "must be the name of a route, such as GET /cart");
    let route = route.map(|name| Route::new(name).ok_or_else(invalid)).transpose()?;
    Ok(ObjectiveTarget { app: apps.text.clone(), is_prefix: apps.is_prefix, route, environment })
}

/// Lists the objectives that can apply to an app of the key.
fn list(incidents: &Incidents, caller: &Caller) -> Json<ObjectiveList> {
    let mut objectives = incidents.state().objectives();
    if let Some(scope) = caller.0.scope() {
        objectives.retain(|Objective { target, .. }| match target.is_prefix {
            true => !scope.within(&target.app).is_empty(),
            false => scope.has(&target.app),
        });
    }
    Json(ObjectiveList { objectives: objectives.iter().map(|objective| status(objective, None)).collect() })
}

fn status(objective: &Objective, budget: Option<ErrorBudget>) -> ObjectiveStatus {
    let target = &objective.target;
    let definition = ObjectiveDefinition {
        app_id: (!target.is_prefix).then(|| target.app.clone()),
        prefix: target.is_prefix.then(|| target.app.clone()),
        route: target.route.as_ref().map(ToString::to_string),
        environment: target.environment.as_ref().map(ToString::to_string),
        objective: objective.percent,
        below_ms: objective.below.map(ResponseTime::as_ms),
    };
    ObjectiveStatus { definition, budget }
}

async fn budget(query: &Query, app: &AppId, objective: &Objective, now: Hour) -> Result<ErrorBudget, Problem> {
    let period = Minute::of(Hour(now.0.saturating_sub(BUDGET_DAYS * 24)))..Minute::all_of(now).end;
    let filter = EventFilter { route: objective.target.route.clone(), label: objective.target.label(), outcome: None };
    let found = query.summary(app, period, &filter, &Consistency::Linearizable).await;
    let (summary, _) = found.map_err(|error| to_problem(&error))?;
    let count = summary.rollup.count();
    if count == 0 {
        return Ok(ErrorBudget { days: BUDGET_DAYS, count, bad_count: 0, remaining: None });
    }
    let bad_count = objective.bad_count(&summary.rollup, &query.settings().sketch);
    let allowed = count as f64 * (100.0 - objective.percent) / 100.0;
    Ok(ErrorBudget { days: BUDGET_DAYS, count, bad_count, remaining: Some(1.0 - bad_count as f64 / allowed) })
}
