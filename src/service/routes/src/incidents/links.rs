//! `/v1/links`: the dashboard's links to other tools. The node never requests their URLs.

use super::failure;
use super::input::{Invalid, check_page_url};
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use hourmark_admin_api::{Link, LinkList};
use hourmark_incidents::Incidents;
use hourmark_server::access::Audit;
use hourmark_server::http::{Problem, read_json, read_parameters};
use serde::Deserialize;

/// As for the names of keys.
const NAME_BYTES_MAX: usize = 64;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Removal {
    name: Option<String>,
}

/// Lists the dashboard's links to other tools.
#[utoipa::path(get, path = "/v1/links", tag = "incidents", responses(
    (status = 200, description = "The links, sorted by name", body = LinkList)
))]
pub async fn list_links(State(incidents): State<Incidents>) -> Json<LinkList> {
    Json(incidents.state().links())
}

/// Adds or replaces a link.
///
/// Every key that can read sees the URL.
#[utoipa::path(put, path = "/v1/links", tag = "incidents", request_body = Link, responses(
    (status = 200, description = "All links", body = LinkList),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "`too_many_items`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: the change may or may not have been applied", body = Problem, content_type = "application/problem+json")
))]
pub async fn set_link(
    State(incidents): State<Incidents>,
    audit: Audit,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<LinkList>, Problem> {
    let link: Link = read_json(&headers, body).await?;
    check(&link)?;
    audit.begin(&format!("set link {:?}", link.name), false).await?;
    incidents.set_link(&link).await.map_err(failure)?;
    Ok(Json(incidents.state().links()))
}

/// Removes a link.
#[utoipa::path(delete, path = "/v1/links", tag = "incidents",
    params(("name" = String, Query, description = "The link's name")),
    responses(
        (status = 200, description = "The remaining links", body = LinkList),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`no_such_item`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: the change may or may not have been applied", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn remove_link(
    State(incidents): State<Incidents>,
    audit: Audit,
    uri: Uri,
) -> Result<Json<LinkList>, Problem> {
    let name = read_parameters::<Removal>(&uri)?.name.unwrap_or_default();
    check_name(&name)?;
    audit.begin(&format!("remove link {name:?}"), false).await?;
    incidents.remove_link(&name).await.map_err(failure)?;
    Ok(Json(incidents.state().links()))
}

/// Checks a new link.
pub fn check(link: &Link) -> Result<(), Invalid> {
    check_name(&link.name)?;
    check_page_url("url", &link.url)
}

fn check_name(name: &str) -> Result<(), Invalid> {
    if name.trim().is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(Invalid::field(
            "name",
            format!("must have 1 to {NAME_BYTES_MAX} bytes, and no control characters"),
        ));
    }
    Ok(())
}
