//! The routes that make and revoke join tokens.

use super::gate::{DECISION_TIMEOUT, KeyGate, RETRY_AFTER, written};
use super::keys::expiry;
use crate::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Payload, Reply, Tag, Verb, boxed};
use crate::http::{Problem, read_json};
use axum::Json;
use axum::http::StatusCode;
use cluster::{AppendError, JoinToken, Secret};
use hourmark_admin_api::{JoinTokenRequest, JoinTokenResponse, TokensRevoked};
use tokio::time::Instant;

/// What a join token begins with.
const TOKEN_PREFIX: &str = "hm_join_";

pub(super) const ROUTES: &[Endpoint<KeyGate>] = &[
    Endpoint {
        verb: Verb::Post,
        path: "/v1/join-tokens",
        access: Access::ADMIN,
        tag: Tag::Access,
        id: "create_join_token",
        summary: "Creates a join token.",
        description: "A join token lets new nodes join a cluster that uses TLS between nodes.",
        parameters: &[],
        payload: Some(Payload::json::<JoinTokenRequest>()),
        replies: &[
            Reply::json::<JoinTokenResponse>(200, "The token"),
            BAD_PARAMETER,
            Reply::problem(409, "`not_encrypted`, `too_many_tokens`"),
            Reply::problem(503, "`unavailable`: the cluster has no majority"),
        ],
        handler: |gate, request| boxed(create_join_token(gate, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/join-tokens",
        access: Access::ADMIN,
        tag: Tag::Access,
        id: "revoke_join_tokens",
        summary: "Revokes all join tokens.",
        description: "Nodes that have already joined stay in the cluster.",
        parameters: &[],
        payload: None,
        replies: &[
            Reply::json::<TokensRevoked>(200, "All join tokens were revoked"),
            Reply::problem(503, "`unavailable`: the cluster has no majority"),
        ],
        handler: |gate, request| boxed(revoke_join_tokens(gate, request.into())),
    },
];

async fn create_join_token(
    gate: KeyGate,
    Incoming { audit, headers, body, .. }: Incoming,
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

async fn revoke_join_tokens(gate: KeyGate, Incoming { audit, .. }: Incoming) -> Result<Json<TokensRevoked>, Problem> {
    let access = gate.cluster()?.access();
    audit.begin("revoke all join tokens", false).await?;
    let revoked = access.revoke_tokens(Instant::now() + DECISION_TIMEOUT).await.map_err(undecided)?;
    Ok(Json(TokensRevoked { revoked: revoked as u64 }))
}

fn undecided(error: AppendError) -> Problem {
    Problem::unavailable(error.to_string(), RETRY_AFTER)
}
