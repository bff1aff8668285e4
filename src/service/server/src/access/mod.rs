//! Authentication, authorization and the audit log, and the routes that manage API keys and join tokens.
//!
//! ```text
//!  request ─▶ middleware: which key? may it use this route? ─▶ handler: is the app in its scope? is its quota used up?
//!               └─ if the request changes anything: an audit record before and after
//! ```
//!
//! A route that `rules.rs` does not list requires an admin key for all apps, so a new route is protected by default.

mod audit;
mod caller;
mod gate;
mod kafka;
mod keys;
mod middleware;
mod policy;
mod remote;
mod rules;
mod tokens;

pub use audit::Audit;
pub use audit::{hashed_name, who};
pub use caller::{Caller, presented_secret};
pub use gate::KeyGate;
pub use policy::Policy;

use crate::http::Endpoints;
use axum::Router;
use axum::routing::{delete, get, post};
use utoipa::OpenApi;

/// The routes of this module.
pub fn endpoints(gate: KeyGate) -> Endpoints {
    let routes = Router::new()
        .route("/v1/keys", get(keys::list_keys).post(keys::create_key))
        .route("/v1/keys/{name}", delete(keys::remove_key))
        .route("/v1/join-tokens", post(tokens::create_join_token).delete(tokens::revoke_join_tokens))
        .route("/v1/audit", get(audit::read_audit))
        .with_state(gate);
    Endpoints { routes, openapi: Api::openapi(), shortcut: None }
}

#[derive(OpenApi)]
#[openapi(
    paths(keys::list_keys, keys::create_key, keys::remove_key, tokens::create_join_token, tokens::revoke_join_tokens,
        audit::read_audit),
    tags((name = "access", description = "API keys, join tokens and the audit log"))
)]
struct Api;
