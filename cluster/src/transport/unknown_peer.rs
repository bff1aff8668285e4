//! Requests without an identity, from a node that belongs to no cluster yet.

use super::connection::outcome_of;
use super::dial::{DialError, Dialled, Dialler};
use super::frame::{Frame, FrameType, Payload, bytes_of};
use super::gate::Gate;
use super::handshake::Hello;
use super::limits::Limits;
use super::message::{CallError, Identity, Request, Response};
use super::reader::Buffers;
use super::shared::with_sources;
use super::stats::Counters;
use super::writer::write_frames;
use crate::listener::Encryption;
use crate::tls::Certificate;
use cluster_base::environment::Environment;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Sends a request to the node at `address`, on a new connection. Returns that node's identity and response.
///
/// The header and the body may each have at most [`Limits::stranger_bytes_max`] bytes. The errors are those of [`super::Transport::send`].
pub async fn call_as_unknown_peer(
    environment: &Environment,
    gate: &Gate,
    address: &str,
    request: Request,
    deadline: Instant,
) -> Result<(Identity, Response), CallError> {
    let (limits, buffers, counters) = (&Limits::default(), &Buffers::new(0), &Counters::default());
    let (header_bytes, body_bytes) = (request.header.len(), bytes_of(&request.body));
    if header_bytes > limits.stranger_bytes_max || body_bytes > limits.stranger_bytes_max {
        return Err(CallError::TooLarge { header_bytes, body_bytes });
    }
    let asked = ask(Dialler { environment, gate, limits, buffers, counters }, address, request);
    timeout_at(deadline, asked).await.unwrap_or(Err(CallError::Deadline))
}

/// Tests whether this node and the node at `address` accept each other's certificates. Returns the other node's identity and certificate.
pub async fn try_certificates(
    environment: &Environment,
    gate: &Gate,
    address: &str,
) -> Result<(Identity, Certificate), String> {
    let (limits, buffers, counters) = (&Limits::default(), &Buffers::new(0), &Counters::default());
    let dialler = Dialler { environment, gate, limits, buffers, counters };
    match dialler.dial_once(address, &Hello::unknown_peer(), gate.tls()).await.map_err(|error| with_sources(&error))? {
        Dialled { welcome, encryption: Encryption::Tls(Some(certificate)), .. } => Ok((welcome.identity, certificate)),
        _ => Err("this node has no certificate".to_owned()),
    }
}

async fn ask(dialler: Dialler<'_>, address: &str, request: Request) -> Result<(Identity, Response), CallError> {
    let (peer, limits): (Arc<str>, _) = (address.into(), dialler.limits);
    let Dialled { mut reader, mut writer, welcome, .. } = match dialler.dial(address, &Hello::unknown_peer()).await {
        Ok(dialled) => dialled,
        Err(DialError::Refused(reason)) => return Err(CallError::Refused { peer, reason: reason.into() }),
        Err(DialError::Connect(error)) => return Err(unreachable(peer, &error)),
        Err(error) => return Err(unreachable(peer, &error)),
    };
    let payload = Payload::new(request.header, request.body);
    let frame = Frame::new(FrameType::Request(request.kind), request.group, 1, payload);
    let written = write_frames(&mut writer, vec![frame], limits.stall_timeout, dialler.counters).await;
    written.map_err(|error| lost(&peer, &error))?;
    let received = reader.next(limits.of_nodes(), Duration::MAX).await.map_err(|error| lost(&peer, &error))?;
    let response = outcome_of(received, || peer.clone()).map_err(|error| lost(&peer, &error))??;
    Ok((welcome.identity, response))
}

fn unreachable(peer: Arc<str>, error: &dyn Error) -> CallError {
    CallError::Unreachable { peer, reason: with_sources(error).into() }
}

fn lost(peer: &Arc<str>, error: &dyn Error) -> CallError {
    CallError::Lost { peer: peer.clone(), reason: with_sources(error).into() }
}
