//! `GET /v1/cluster/warnings`.

use async_trait::async_trait;
use axum::Json;
use hourmark_admin_api::{NodeWarning, NodeWarnings};
use hourmark_auth::Permission;
use hourmark_server::api::{
    Access, BAD_PARAMETER, Endpoint, Endpoints, Incoming, Parameter, Purpose, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::Problem;
use std::sync::Arc;

/// Where the warnings come from.
#[async_trait]
pub trait WarningSource: Send + Sync {
    /// Returns those that this node has.
    fn own(&self) -> Vec<NodeWarning>;

    /// Also asks the other running nodes.
    async fn all(&self) -> Vec<NodeWarning>;
}

const ALL: Parameter = Parameter::flag("all", "Also ask the other running nodes");

pub(super) const ROUTES: &[Endpoint<Arc<dyn WarningSource>>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/cluster/warnings",
    access: Access::all_apps(Permission::Read).with(Purpose::Status),
    tag: Tag::Operation,
    id: "warnings",
    summary: "Returns what needs an operator's attention on this node.",
    description: "",
    parameters: &[ALL],
    payload: None,
    replies: &[Reply::json::<NodeWarnings>(200, "The warnings"), BAD_PARAMETER],
    handler: |source, request| boxed(warnings(source, request.into())),
}];

/// Returns the routes of this module.
pub fn warning_endpoints(source: Arc<dyn WarningSource>) -> Endpoints {
    Endpoints::new(&[ROUTES], source)
}

async fn warnings(
    source: Arc<dyn WarningSource>,
    Incoming { parameters, .. }: Incoming,
) -> Result<Json<NodeWarnings>, Problem> {
    let warnings = if parameters.read()?.flag(&ALL)? { source.all().await } else { source.own() };
    Ok(Json(NodeWarnings { warnings }))
}
