//! `/v1/alerting`: sets receivers, objectives and links together. The node compares them, because no client can read the secrets.

use super::input::Invalid;
use super::{Shared, UNDECIDED, failure, links, objectives, receivers};
use axum::Json;
use hourmark_admin_api::{AlertingRequest, AlertingResponse};
use hourmark_incidents::Declaration;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Payload, Reply, Tag, Verb, boxed};
use hourmark_server::http::{Problem, read_json};
use std::collections::BTreeMap;

/// Keeps the record of a declaration short.
const AUDITED_RECEIVERS_MAX: usize = 20;

pub(super) const ROUTES: &[Endpoint<Shared>] = &[Endpoint {
    verb: Verb::Post,
    path: "/v1/alerting",
    access: Access::ADMIN,
    tag: Tag::Incidents,
    id: "apply_alerting",
    summary: "Sets receivers, objectives and links together.",
    description: "If any item is invalid, nothing changes, and the error's `parameter` is a path such as \
                  `receivers.0.prefix`.",
    parameters: &[],
    payload: Some(Payload::json::<AlertingRequest>()),
    replies: &[
        Reply::json::<AlertingResponse>(200, "The differences"),
        BAD_PARAMETER,
        Reply::problem(409, "`too_many_items`"),
        UNDECIDED,
    ],
    handler: |state, request| boxed(apply_alerting(state, request.into())),
}];

async fn apply_alerting(
    Shared { incidents, .. }: Shared,
    Incoming { audit, headers, body, .. }: Incoming,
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
