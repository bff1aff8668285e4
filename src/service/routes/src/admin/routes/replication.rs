//! The routes for the replication factor and the zones.

use super::nodes::label;
use super::state::{Admin, RETRY_AFTER};
use axum::Json;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use cluster::{FactorChange, REPLICATION_FACTOR_MAX};
use hourmark_admin_api::{Replication, ZoneStatus};
use hourmark_server::access::Audit;
use hourmark_server::http::{Problem, flag, read_parameters};
use serde::Deserialize;

#[derive(Debug, Deserialize)]
struct Change {
    factor: Option<String>,
    force: Option<String>,
}

/// Returns the replication factor, the progress of moves, and whether the cluster would survive the loss of each zone.
#[utoipa::path(get, path = "/v1/replication", tag = "operation", responses(
    (status = 200, description = "The replicas and the zones", body = Replication)
))]
pub(super) async fn replication(State(admin): State<Admin>) -> Json<Replication> {
    let (settings, replication) = (admin.source.settings(), admin.source.replication());
    let zones = replication.zones.into_iter().map(|(name, zone)| ZoneStatus {
        name,
        nodes: zone.nodes.iter().map(|id| id.0).collect(),
        survives_loss: zone.survives_loss,
    });
    Json(Replication {
        factor: settings.replication_factor,
        partitions: settings.partitions,
        settled_partitions: replication.settled,
        zones: zones.collect(),
    })
}

/// Changes the replication factor.
///
/// Replicas are added or deleted in the background, until `settled_partitions` equals `partitions`.
#[utoipa::path(put, path = "/v1/replication", tag = "operation",
    params(
        ("factor" = u8, Query, description = "The number of replicas per partition", minimum = 1, maximum = 7),
        ("force" = Option<bool>, Query, description = "Allow a lower factor, which deletes replicas")
    ),
    responses(
        (status = 200, description = "The factor has changed", body = Replication),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "`fewer_replicas`: a lower factor needs `force`; `nodes_down`: it also needs all nodes that have replicas", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the cluster has no majority, or another change came first", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn change_replication(
    State(admin): State<Admin>,
    audit: Audit,
    uri: Uri,
) -> Result<Json<Replication>, Problem> {
    let change: Change = read_parameters(&uri)?;
    let force = flag("force", change.force.as_deref())?;
    let to = change
        .factor
        .and_then(|factor| factor.parse().ok())
        .filter(|factor| (1..=REPLICATION_FACTOR_MAX).contains(factor));
    let to = to.ok_or_else(|| {
        Problem::new(
            StatusCode::BAD_REQUEST,
            "bad_parameter",
            format!("factor must be a number from 1 to {REPLICATION_FACTOR_MAX}"),
        )
    })?;
    let (status, from) = (admin.source.status(), admin.source.settings().replication_factor);
    if to < from && !force {
        let detail = format!("lowering the factor from {from} to {to} deletes replicas; add force=true to confirm");
        return Err(Problem::new(StatusCode::CONFLICT, "fewer_replicas", detail));
    }
    audit.begin(&format!("change the replication factor from {from} to {to}"), false).await?;
    match admin.source.change_replication_factor(from, to).await {
        Ok(FactorChange::Decided) => Ok(replication(State(admin)).await),
        Ok(FactorChange::Missing(nodes)) => {
            let names = Vec::from_iter(nodes.iter().map(|id| label(&status, *id).to_string())).join(", ");
            let detail = format!(
                "the factor was not lowered, because these nodes are not responding: {names}. Start or remove them first"
            );
            Err(Problem::new(StatusCode::CONFLICT, "nodes_down", detail))
        }
        Ok(FactorChange::Outdated) => {
            Err(Problem::unavailable("another change of the factor came first".to_owned(), RETRY_AFTER))
        }
        Err(reason) => Err(Problem::unavailable(reason, RETRY_AFTER)),
    }
}
