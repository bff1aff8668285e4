//! `GET /v1/deploys`: lists when the versions of an app appeared and took over.

use super::app;
use super::parameters::{
    AFTER, CONSISTENCY, DATE, FROM, HOUR, IF_NONE_MATCH, LAST, REQUIRED_APP, TO, TZ, consistency, time_range,
};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use axum::response::Response;
use hourmark_auth::Permission;
use hourmark_query::Query;
use hourmark_query::deploys::DeploysResponse;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Tag, Verb, boxed};
use std::time::Duration;

pub(super) const ROUTES: &[Endpoint<Query>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/deploys",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "deploys",
    summary: "Lists the deploys of an app.",
    description: "A deploy is a new value of the label `version`, or a rollback to an earlier value. A version \
                  is new if it has no\n\
                  events in the 8 days before the time range. This period is longer for a quiet app, and one day \
                  for an app with more\n\
                  than 24 versions a day.",
    parameters: &[
        REQUIRED_APP,
        FROM.noting("Default: a day before `to`."),
        TO.noting("Default: now."),
        LAST,
        TZ,
        CONSISTENCY,
        AFTER,
        IF_NONE_MATCH,
        DATE,
        HOUR,
    ],
    payload: None,
    replies: &[cacheable::<DeploysResponse>("The deploys, oldest first"), NOT_MODIFIED, BAD_PARAMETER, TIMED_OUT],
    handler: |query, request| boxed(deploys(query, request.into())),
}];

async fn deploys(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        let app = app(&caller, None, given.owned(&REQUIRED_APP))?;
        let range = time_range(&query, &given)?;
        let range = range.or_last(Duration::from_hours(24)).or_until_now();
        let consistency = consistency(&query, &given)?;
        let mut found = query.deploys(&app, &range, &consistency).await.map_err(|error| to_problem(&error))?;
        let as_of = found.as_of.take();
        let body = exchange.encoding.write(&found);
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}
