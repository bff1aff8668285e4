//! Joins the routes of all modules, and adds what belongs to none: `/openapi.json`, and the errors for unknown paths and methods.

use super::access::{Access, Requirement};
use super::description::describe;
use super::endpoint::{Endpoint, Verb, boxed};
use super::endpoints::Endpoints;
use super::rules::Rules;
use crate::http::{Problem, Routes, not_found};
use axum::http::{Method, StatusCode, Uri, header};
use bytes::Bytes;
use std::future::ready;
use std::sync::Arc;

/// The route of the description, whose state is its JSON.
pub const ROUTES: &[Endpoint<Bytes>] =
    &[Endpoint::omitted(Verb::Get, "/openapi.json", Access::new(Requirement::AnyKey), |json, _| {
        boxed(ready(([(header::CONTENT_TYPE, "application/json")], json)))
    })];

/// Joins the endpoints of all modules. The gate searches them in this order.
pub fn assemble(all: impl IntoIterator<Item = Endpoints>) -> Routes {
    complete(all.into_iter().fold(Endpoints::default(), Endpoints::and))
}

fn complete(all: Endpoints) -> Routes {
    let mut api = describe(&all.rows);
    all.amendments.iter().for_each(|amend| amend(&mut api));
    let json = Bytes::from(api.to_json().expect("a description of strings always serializes"));
    let Endpoints { routes, rows, shortcuts, .. } = all.and(Endpoints::new(&[ROUTES], json));
    let paths: Arc<[String]> = api.paths.paths.into_keys().collect();
    let no_such_path = move |uri: Uri| ready(not_found::problem(uri.path(), &paths));
    let router = routes.fallback(no_such_path).method_not_allowed_fallback(no_such_method);
    Routes::new(router, shortcuts).with_rules(Rules::new(&rows))
}

async fn no_such_method(method: Method, uri: Uri) -> Problem {
    let detail = format!("{} does not support {method}: see the Allow header for the supported methods", uri.path());
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", detail)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{Incoming, Parameter, Reply, Tag};
    use crate::http::PROBLEM_MEDIA_TYPE;
    use crate::http::testing::{ask, send};
    use axum::body::Body;
    use axum::http::Request;
    use serde_json::json;

    const NAME: Parameter = Parameter::text("name", "The name").in_path();
    const LIMIT: Parameter = Parameter::int32("limit", "How many").between(1, 9).by_default(3);

    const THERE: Endpoint<()> = Endpoint {
        verb: Verb::Get,
        path: "/there/{name}",
        access: Access::ADMIN,
        tag: Tag::Query,
        id: "there",
        summary: "Returns its parameters.",
        description: "",
        parameters: &[NAME, LIMIT],
        payload: None,
        replies: &[Reply::problem(503, "later")],
        handler: |(), request| boxed(there(request.into())),
    };

    const ROUTES: &[Endpoint<()>] =
        &[THERE, Endpoint { verb: Verb::Delete, path: "/gone/{name}", id: "gone", ..THERE }];

    async fn there(Incoming { path, parameters, .. }: Incoming) -> Result<String, Problem> {
        Ok(format!("{} {}", path.get(&NAME)?, parameters.read()?.count(&LIMIT)?))
    }

    fn router() -> Routes {
        assemble([Endpoints::new(&[ROUTES], ())])
    }

    #[tokio::test]
    async fn an_unknown_path_and_an_unknown_method_are_problems() {
        assert_eq!(ask(&router(), "/nowhere").await.refusal(), (404, "not_found".to_owned()));
        let seen = send(&router(), Request::delete("/there/a").body(Body::empty()).unwrap()).await;
        assert_eq!(seen.refusal(), (405, "method_not_allowed".to_owned()));
        assert_eq!(seen.headers[header::ALLOW], "GET,HEAD");
    }

    #[tokio::test]
    async fn a_handler_gets_the_parameters_of_its_row() {
        assert_eq!(ask(&router(), "/there/a%2Fb+c").await.body, "a/b+c 3");
        assert_eq!(ask(&router(), "/there/a?limit=9").await.body, "a 9");
        for (path, name) in [("/there/%E4", "name"), ("/there/a?limit=10", "limit"), ("/there/a?name=b", "name")] {
            assert_eq!(ask(&router(), path).await.json()["parameter"], name, "{path}");
        }
    }

    #[tokio::test]
    async fn the_description_has_each_row_with_what_any_route_may_return() {
        let api = ask(&router(), "/openapi.json").await.json();
        assert_eq!(api["openapi"], "3.1.0");
        assert_eq!(api["info"]["title"], "Hourmark");
        assert!(api["components"]["schemas"]["Problem"]["properties"]["code"].is_object());
        let operation = &api["paths"]["/there/{name}"]["get"];
        let schema = json!({"type": "integer", "format": "int32", "default": 3, "maximum": 9, "minimum": 1});
        let limit =
            json!({"name": "limit", "in": "query", "description": "How many", "required": false, "schema": schema});
        assert_eq!(operation["parameters"][1], limit);
        for operation in [operation, &api["paths"]["/gone/{name}"]["delete"]] {
            assert!(operation["responses"]["503"]["headers"]["Retry-After"]["schema"].is_object(), "{operation}");
            assert!(operation["responses"]["default"]["content"][PROBLEM_MEDIA_TYPE].is_object(), "{operation}");
        }
    }
}
