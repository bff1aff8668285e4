//! The routes that list and change the route templates.

use async_trait::async_trait;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::routing::get;
use axum::{Json, Router};
use hourmark_admin_api::{TemplatesChange, TemplatesResponse};
use hourmark_model::domain::RouteTemplates;
use hourmark_server::access::Audit;
use hourmark_server::http::{Endpoints, Problem, read_json};
use std::sync::Arc;
use utoipa::OpenApi;

/// Stores the cluster's templates. `src/service/node` implements it.
#[async_trait]
pub trait TemplateStore: Send + Sync + 'static {
    /// Returns the templates as far as this node knows them.
    fn get(&self) -> RouteTemplates;

    /// Changes them, and waits a little for all nodes to use the result.
    async fn change(&self, change: &TemplatesChange) -> Result<TemplatesResponse, Problem>;
}

/// The routes for templates.
pub fn template_endpoints(store: Arc<dyn TemplateStore>) -> Endpoints {
    let routes = Router::new().route("/v1/templates", get(list_templates).post(change_templates)).with_state(store);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(paths(list_templates, change_templates), tags((name = "templates", description = "Templates that name routes")))]
struct Api;

/// Lists the route templates.
#[utoipa::path(get, path = "/v1/templates", tag = "templates", responses(
    (status = 200, description = "The templates that this node knows", body = TemplatesResponse)
))]
async fn list_templates(State(store): State<Arc<dyn TemplateStore>>) -> Json<TemplatesResponse> {
    Json(TemplatesResponse { templates: store.get().into(), pending_nodes: Vec::new() })
}

/// Adds and removes route templates.
///
/// They apply to the new events of all apps. Stored routes keep their names.
#[utoipa::path(post, path = "/v1/templates", tag = "templates", request_body = TemplatesChange, responses(
    (status = 200, description = "The templates after the change", body = TemplatesResponse),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "`settings_changed`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: the templates may or may not have changed", body = Problem, content_type = "application/problem+json")
))]
async fn change_templates(
    State(store): State<Arc<dyn TemplateStore>>,
    audit: Audit,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<TemplatesResponse>, Problem> {
    let change: TemplatesChange = read_json(&headers, body).await?;
    audit.begin(&format!("add {} and remove {} route templates", change.add.len(), change.remove.len()), false).await?;
    store.change(&change).await.map(Json)
}
