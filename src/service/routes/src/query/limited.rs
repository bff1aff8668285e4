//! Gives each request its own handle for queries, which counts what the request uses against the limits of its API key.

use axum::extract::{FromRef, FromRequestParts};
use axum::http::request::Parts;
use hourmark_query::Query;
use hourmark_server::access::Caller;
use std::convert::Infallible;

/// Handlers take this instead of the router's `State<Query>`, which has no limits.
pub struct Limited(pub Query);

impl<S: Sync> FromRequestParts<S> for Limited
where
    Query: FromRef<S>,
{
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Limited, Infallible> {
        let Caller(caller) = Caller::of(&parts.extensions);
        Ok(Limited(Query::from_ref(state).for_request(caller.key_name())))
    }
}
