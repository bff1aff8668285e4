//! Admits a new node to the cluster, or responds with the reason for the rejection.

use crate::config::FIRST_LEVEL;
use crate::control::level;
use crate::envelope;
use crate::membership::command::{Command, NodeAddress};
use crate::membership::join::{JoinRequest, JoinResponse};
use crate::membership::machine;
use crate::membership::protection::{AuditRecord, JoinToken, invitation};
use crate::membership::state::State;
use crate::node::Node;
use crate::tls::Certificate;
use cluster_base::{GroupId, SecretHash};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long this node waits for the metadata group to decide on a request to join.
pub const DECISION_TIMEOUT: Duration = Duration::from_secs(4);

/// How long the token of a successor is valid. The token never leaves this node, and is used immediately.
const SUCCESSOR_TOKEN_MS: u64 = 60_000;

/// Responds to a [`JoinRequest::Enter`]. `header` has the request, followed by the new node's feature level and join token. `certificate`
/// is the certificate that the new node has presented.
pub async fn answer(
    node: &Arc<Node>,
    header: &[u8],
    entry: u128,
    new: NodeAddress,
    certificate: Option<Certificate>,
) -> JoinResponse {
    let own = envelope::decode::<(JoinRequest, u16)>(header).map_or(FIRST_LEVEL, |(_, level)| level);
    let token = envelope::decode::<(JoinRequest, u16, Option<String>)>(header).ok().and_then(|(.., token)| token);
    let (state, now_ms) = (node.state(), node.environment().clock.now_ms());
    let level = state.features.level;
    if own < level {
        tracing::warn!(
            name = bounded(&new.name),
            address = new.cluster,
            node_level = own,
            cluster_level = level,
            "rejected a new node whose version is too old for the cluster's feature level; upgrade that node"
        );
        // A build of the first level understands no other rejection.
        return if own == FIRST_LEVEL { JoinResponse::Refused } else { JoinResponse::TooOld(level) };
    }
    let token = token.map(|token| SecretHash::of(token.as_bytes()));
    let name = certificate.and_then(|certificate| certificate.name);
    // A node that has lost its directory returns under its old certificate name. So the name counts as taken only by a live member.
    let is_taken = |name: &String| {
        let others = state.nodes.iter().filter(|(id, other)| other.entry != entry && node.is_alive(**id));
        others.filter_map(|(id, _)| state.protection.certified.get(id)).any(|other| other == name)
    };
    let deadline = Instant::now() + DECISION_TIMEOUT;
    let command = match name.clone() {
        // The first node is still creating the cluster, or older nodes cannot read the commands below.
        _ if state.cluster.is_none() || !level::is_sufficient(node) => return JoinResponse::NotNow,
        Some(_) if !state.protection.is_encrypted() => return JoinResponse::NotEncrypted,
        Some(name) if is_taken(&name) => return JoinResponse::NameTaken,
        // The holder of this certificate could act as the old member anyway, so requiring a token would protect nothing.
        Some(name) if has_member(&state, &name, &new.cluster) => {
            let hash = SecretHash::of(&node.environment().entropy.next_u128().to_le_bytes());
            let token = JoinToken { expires_ms: now_ms + SUCCESSOR_TOKEN_MS, uses: 1 };
            if decide(node, &Command::AddToken { hash, token, now_ms }, deadline).await != JoinResponse::Noted {
                return JoinResponse::NotNow;
            }
            Command::AddCertifiedNode { entry, node: new.clone(), name, tokens: vec![hash], now_ms }
        }
        Some(name) => {
            let tokens = token.into_iter().chain([invitation(&new.cluster)]).collect();
            Command::AddCertifiedNode { entry, node: new.clone(), name, tokens, now_ms }
        }
        None => Command::AddNode { entry, node: new.clone() },
    };
    let id = match decide(node, &command, deadline).await {
        JoinResponse::Entered(id) => id,
        JoinResponse::Refused if name.is_some() => return JoinResponse::NeedsToken,
        answer => return answer,
    };

    // Audit which credentials have admitted the node, before the node learns its id.
    let who = match (name, token) {
        (Some(name), Some(token)) => format!("certificate {name}, join token {}", token.short()),
        (Some(name), None) => format!("certificate {name}"),
        (None, _) => "anybody".to_owned(),
    };
    let what = format!("enter as node {id} ({})", bounded(&new.name));
    let (from, outcome) = (bounded(&new.cluster), Some("done".to_owned()));
    tracing::info!(who, from, what, outcome, "audit");
    let record = AuditRecord { id: entry, at_ms: now_ms, who, from, node: node.id(), what, outcome };
    // If the audit record is not committed, the new node has to ask again. The retry is harmless.
    match decide(node, &Command::Audit(record), deadline).await {
        JoinResponse::Noted => JoinResponse::Entered(id),
        _ => JoinResponse::NotNow,
    }
}

/// Returns whether a member has this certificate name and this cluster address.
fn has_member(state: &State, name: &String, address: &str) -> bool {
    state
        .members()
        .iter()
        .any(|id| state.protection.certified.get(id) == Some(name) && state.nodes[id].address.cluster == address)
}

/// Proposes a command to the metadata group, and converts the outcome into a response.
pub async fn decide(node: &Arc<Node>, command: &Command, deadline: Instant) -> JoinResponse {
    match node.append(GroupId::METADATA, machine::encode_command(command), deadline).await {
        Ok(appended) => machine::decode_outcome(&appended.answer).map_or(JoinResponse::NotNow, JoinResponse::of),
        Err(_) => JoinResponse::NotNow,
    }
}

/// Makes the text of an unknown peer safe for the audit log, by dropping control characters and limiting the length.
fn bounded(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_control()).take(100).collect()
}
