//! The routes that make and revoke join tokens.

use super::audit::Audit;
use super::gate::{DECISION_TIMEOUT, KeyGate, RETRY_AFTER, written};
use super::keys::expiry;
use crate::http::{Problem, read_json};
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use cluster::{AppendError, JoinToken, Secret};
use hourmark_admin_api::{JoinTokenRequest, JoinTokenResponse, TokensRevoked};
use tokio::time::Instant;

/// What a join token begins with.
const TOKEN_PREFIX: &str = "hm_join_";

/// Creates a join token.
///
/// A join token lets new nodes join a cluster that uses TLS between nodes.
#[utoipa::path(post, path = "/v1/join-tokens", tag = "access", request_body = JoinTokenRequest, responses(
    (status = 200, description = "The token", body = JoinTokenResponse),
    (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
    (status = 409, description = "`not_encrypted`, `too_many_tokens`", body = Problem, content_type = "application/problem+json"),
    (status = 503, description = "`unavailable`: the cluster has no majority", body = Problem, content_type = "application/problem+json")
))]
pub(super) async fn create_join_token(
    State(gate): State<KeyGate>,
    audit: Audit,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<JoinTokenResponse>, Problem> {
    let JoinTokenRequest { expires, uses } = read_json(&headers, body).await?;
    let token = JoinToken { expires_ms: expiry(&expires, gate.environment().clock.now_ms())?, uses };
    if uses == 0 {
        return Err(Problem::bad_parameter("uses", "must be at least 1"));
    }
    let access = gate.cluster()?.access();
    if !access.is_encrypted() {
        let detail = "join tokens require TLS between nodes: first start all nodes with --cluster-ca and a certificate";
        return Err(Problem::new(StatusCode::CONFLICT, "not_encrypted", detail));
    }
    let secret = Secret::draw(TOKEN_PREFIX, &*gate.environment().entropy);
    let (id, expires) = (secret.hash().short(), written(token.expires_ms));
    audit.begin(&format!("create join token {id}: {uses} uses until {expires}"), false).await?;
    if !access.add_token(secret.hash(), token, Instant::now() + DECISION_TIMEOUT).await.map_err(undecided)? {
        let detail = "the cluster has reached its limit of join tokens: revoke them, or wait until some expire";
        return Err(Problem::new(StatusCode::CONFLICT, "too_many_tokens", detail));
    }
    Ok(Json(JoinTokenResponse { token: secret.reveal().to_owned(), id, expires }))
}

/// Revokes all join tokens.
///
/// Nodes that have already joined stay in the cluster.
#[utoipa::path(delete, path = "/v1/join-tokens", tag = "access", responses(
    (status = 200, description = "All join tokens were revoked", body = TokensRevoked),
    (status = 503, description = "`unavailable`: the cluster has no majority", body = Problem, content_type = "application/problem+json")
))]
pub(super) async fn revoke_join_tokens(
    State(gate): State<KeyGate>,
    audit: Audit,
) -> Result<Json<TokensRevoked>, Problem> {
    let access = gate.cluster()?.access();
    audit.begin("revoke all join tokens", false).await?;
    let revoked = access.revoke_tokens(Instant::now() + DECISION_TIMEOUT).await.map_err(undecided)?;
    Ok(Json(TokensRevoked { revoked: revoked as u64 }))
}

fn undecided(error: AppendError) -> Problem {
    Problem::unavailable(error.to_string(), RETRY_AFTER)
}
