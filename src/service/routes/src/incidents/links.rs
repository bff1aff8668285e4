//! `/v1/links`: the dashboard's links to other tools. The node never requests their URLs.

use super::input::{Invalid, check_page_url};
use super::{Shared, UNDECIDED, failure};
use axum::Json;
use hourmark_admin_api::{Link, LinkList};
use hourmark_auth::Permission;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Payload, Reply, Tag, Verb, boxed};
use hourmark_server::http::{Problem, read_json};

/// As for the names of keys.
const NAME_BYTES_MAX: usize = 64;

const NAME: Parameter = Parameter::text("name", "The link's name").required();

pub(super) const ROUTES: &[Endpoint<Shared>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/links",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Incidents,
        id: "list_links",
        summary: "Lists the dashboard's links to other tools.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<LinkList>(200, "The links, sorted by name")],
        handler: |state, _| boxed(list_links(state)),
    },
    Endpoint {
        verb: Verb::Put,
        path: "/v1/links",
        access: Access::ADMIN,
        tag: Tag::Incidents,
        id: "set_link",
        summary: "Adds or replaces a link.",
        description: "Every key that can read sees the URL.",
        parameters: &[],
        payload: Some(Payload::json::<Link>()),
        replies: &[
            Reply::json::<LinkList>(200, "All links"),
            BAD_PARAMETER,
            Reply::problem(409, "`too_many_items`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(set_link(state, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/links",
        access: Access::ADMIN,
        tag: Tag::Incidents,
        id: "remove_link",
        summary: "Removes a link.",
        description: "",
        parameters: &[NAME],
        payload: None,
        replies: &[
            Reply::json::<LinkList>(200, "The remaining links"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_item`"),
            UNDECIDED,
        ],
        handler: |state, request| boxed(remove_link(state, request.into())),
    },
];

async fn list_links(Shared { incidents, .. }: Shared) -> Json<LinkList> {
    Json(incidents.state().links())
}

async fn set_link(
    Shared { incidents, .. }: Shared,
    Incoming { audit, headers, body, .. }: Incoming,
) -> Result<Json<LinkList>, Problem> {
    let link: Link = read_json(&headers, body).await?;
    check(&link)?;
    audit.begin(&format!("set link {:?}", link.name), false).await?;
    incidents.set_link(&link).await.map_err(failure)?;
    Ok(Json(incidents.state().links()))
}

async fn remove_link(
    Shared { incidents, .. }: Shared,
    Incoming { audit, parameters, .. }: Incoming,
) -> Result<Json<LinkList>, Problem> {
    let name = parameters.read()?.owned(&NAME).unwrap_or_default();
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
