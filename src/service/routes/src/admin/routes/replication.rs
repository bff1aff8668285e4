//! The routes for the replication factor and the zones.

use super::nodes::label;
use super::state::{Admin, RETRY_AFTER};
use axum::Json;
use axum::http::StatusCode;
use cluster::{FactorChange, REPLICATION_FACTOR_MAX};
use hourmark_admin_api::{Replication, ZoneStatus};
use hourmark_auth::Permission;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Purpose, Reply, Tag, Verb, boxed};
use hourmark_server::http::Problem;

const FACTOR: Parameter = Parameter::int32("factor", "The number of replicas per partition").required().between(1, 7);
const FORCE: Parameter = Parameter::flag("force", "Allow a lower factor, which deletes replicas");

pub(super) const ROUTES: &[Endpoint<Admin>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/replication",
        access: Access::all_apps(Permission::Read).with(Purpose::Status),
        tag: Tag::Operation,
        id: "replication",
        summary: "Returns the replication factor, the progress of moves, and whether the cluster would survive the \
                  loss of each zone.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<Replication>(200, "The replicas and the zones")],
        handler: |admin, _| boxed(replication(admin)),
    },
    Endpoint {
        verb: Verb::Put,
        path: "/v1/replication",
        access: Access::ADMIN,
        tag: Tag::Operation,
        id: "change_replication",
        summary: "Changes the replication factor.",
        description: "Replicas are added or deleted in the background, until `settled_partitions` equals \
                      `partitions`.",
        parameters: &[FACTOR, FORCE],
        payload: None,
        replies: &[
            Reply::json::<Replication>(200, "The factor has changed"),
            BAD_PARAMETER,
            Reply::problem(
                409,
                "`fewer_replicas`: a lower factor needs `force`; `nodes_down`: it also needs all nodes that have \
                 replicas",
            ),
            Reply::problem(503, "`unavailable`: the cluster has no majority, or another change came first"),
        ],
        handler: |admin, request| boxed(change_replication(admin, request.into())),
    },
];

async fn replication(admin: Admin) -> Json<Replication> {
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

async fn change_replication(
    admin: Admin,
    Incoming { audit, parameters, .. }: Incoming,
) -> Result<Json<Replication>, Problem> {
    let given = parameters.read_known()?;
    let force = given.flag(&FORCE)?;
    let to = given
        .get(&FACTOR)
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
        Ok(FactorChange::Decided) => Ok(replication(admin).await),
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
