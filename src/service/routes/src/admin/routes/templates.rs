//! The routes that list and change the route templates.

use async_trait::async_trait;
use axum::Json;
use hourmark_admin_api::{TemplatesChange, TemplatesResponse};
use hourmark_auth::Permission;
use hourmark_model::domain::RouteTemplates;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Endpoints, Incoming, Payload, Reply, Tag, Verb, boxed};
use hourmark_server::http::{Problem, read_json};
use std::sync::Arc;

/// Stores the cluster's templates. `src/service/node` implements it.
#[async_trait]
pub trait TemplateStore: Send + Sync + 'static {
    /// Returns the templates as far as this node knows them.
    fn get(&self) -> RouteTemplates;

    /// Changes them, and waits a little for all nodes to use the result.
    async fn change(&self, change: &TemplatesChange) -> Result<TemplatesResponse, Problem>;
}

pub(super) const ROUTES: &[Endpoint<Arc<dyn TemplateStore>>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/templates",
        access: Access::all_apps(Permission::Read),
        tag: Tag::Templates,
        id: "list_templates",
        summary: "Lists the route templates.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<TemplatesResponse>(200, "The templates that this node knows")],
        handler: |store, _| boxed(list_templates(store)),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/templates",
        access: Access::ADMIN,
        tag: Tag::Templates,
        id: "change_templates",
        summary: "Adds and removes route templates.",
        description: "They apply to the new events of all apps. Stored routes keep their names.",
        parameters: &[],
        payload: Some(Payload::json::<TemplatesChange>()),
        replies: &[
            Reply::json::<TemplatesResponse>(200, "The templates after the change"),
            BAD_PARAMETER,
            Reply::problem(409, "`settings_changed`"),
            Reply::problem(503, "`unavailable`: the templates may or may not have changed"),
        ],
        handler: |store, request| boxed(change_templates(store, request.into())),
    },
];

/// The routes for templates.
pub fn template_endpoints(store: Arc<dyn TemplateStore>) -> Endpoints {
    Endpoints::new(&[ROUTES], store)
}

async fn list_templates(store: Arc<dyn TemplateStore>) -> Json<TemplatesResponse> {
    Json(TemplatesResponse { templates: store.get().into(), pending_nodes: Vec::new() })
}

async fn change_templates(
    store: Arc<dyn TemplateStore>,
    Incoming { audit, headers, body, .. }: Incoming,
) -> Result<Json<TemplatesResponse>, Problem> {
    let change: TemplatesChange = read_json(&headers, body).await?;
    audit.begin(&format!("add {} and remove {} route templates", change.add.len(), change.remove.len()), false).await?;
    store.change(&change).await.map(Json)
}
