//! `/v1/alerting`: sets receivers, objectives and links together. The node compares them, because no client can read the secrets.

use super::failure;
use super::input::Invalid;
use super::{links, objectives, receivers};
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use hourmark_admin_api::{AlertingRequest, AlertingResponse};
use hourmark_incidents::{Declaration, Incidents};
use hourmark_server::access::Audit;
use hourmark_server::http::{Problem, read_json};
use std::collections::BTreeMap;

/// Keeps the record of a declaration short.
const AUDITED_RECEIVERS_MAX: usize = 20;

/// Sets receivers, objectives and links together.
///
/// If any item is invalid, nothing changes, and the error's `parameter` is a path such as `receivers.0.prefix`.
#[utoipa::path(post, path = "/v1/alerting", tag = "incidents", request_body = AlertingRequest,
    responses(
        (status = 200, description = "The differences", body = AlertingResponse),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`too_many_items`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the change may or may not have been applied",
            body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn apply_alerting(
    State(incidents): State<Incidents>,
    audit: Audit,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<AlertingResponse>, Problem> {
    let given: AlertingRequest = read_json(&headers, body).await?;
    let by_target = |given| objectives::checked(given).map(|(_, objective)| (objective.target.clone(), objective));
    let wanted = Declaration {
        receivers: checked("receivers", given.receivers, receivers::checked)?,
        objectives: checked("objectives", given.objectives, by_target)?.into_values().collect(),
        links: checked("links", given.links, |link| links::check(&link).map(|()| (link.name, link.url)))?,
        prunes: given.prune,
    };
    audit.begin(&described(&wanted), given.dry_run).await?;
    let differences = incidents.state().differences(&wanted, incidents.now()).map_err(failure)?;
    let unresolved_alerts = if given.dry_run { 0 } else { incidents.declare(&wanted).await.map_err(failure)? as u64 };
    Ok(Json(AlertingResponse { differences, unresolved_alerts }))
}

/// Checks each item of a list, and that no two have the same key.
fn checked<T, K: Ord, V>(
    list: &str,
    items: Vec<T>,
    check: impl Fn(T) -> Result<(K, V), Invalid>,
) -> Result<BTreeMap<K, V>, Problem> {
    let mut all = BTreeMap::new();
    for (index, item) in items.into_iter().enumerate() {
        let place = format!("{list}.{index}");
        let (key, value) = check(item).map_err(|invalid| invalid.at(&place))?;
        if all.insert(key, value).is_some() {
            return Err(Problem::bad_parameter(&place, format!("one of the {list} is defined twice")));
        }
    }
    Ok(all)
}

fn described(wanted: &Declaration) -> String {
    let named =
        wanted.receivers.iter().take(AUDITED_RECEIVERS_MAX).map(|(name, one)| format!("{name} at {}", one.host));
    let more = wanted.receivers.len().saturating_sub(AUDITED_RECEIVERS_MAX);
    let receivers: Vec<String> = named.chain((more > 0).then(|| format!("and {more} more"))).collect();
    let verb = if wanted.prunes { "keep only" } else { "set" };
    format!(
        "{verb} {} objectives, {} links and the receivers [{}]",
        wanted.objectives.len(),
        wanted.links.len(),
        receivers.join(", ")
    )
}
