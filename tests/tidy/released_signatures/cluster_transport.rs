//! The released signatures of `cluster::transport`.

use super::Implementor;
use bytes::Bytes;
use cluster::environment::{Environment, Listener};
use cluster::tls::{Certificate, Tls};
use cluster::transport::{
    CallError, Directory, Gate, Handler, Identity, Incarnation, IncarnationRefusal, IncarnationWatch, Lane, Limits,
    Peer, Pending, Reply, Request, Response, Roster, Transport, TransportStats,
};
use cluster::{ClusterId, GroupId, NodeId, transport};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;

const _: usize = transport::BODY_BYTES_MAX;
const _: usize = transport::EARLIER_INCARNATIONS_MAX;
const _: usize = transport::HEADER_BYTES_MAX;
const _: Option<&IncarnationWatch> = None::<&Receiver<()>>;
async fn call_as_unknown_peer(
    a: &Environment,
    b: &Gate,
    c: &str,
    d: Request,
    e: Instant,
) -> Result<(Identity, Response), CallError> {
    transport::call_as_unknown_peer(a, b, c, d, e).await
}
async fn try_certificates(a: &Environment, b: &Gate, c: &str) -> Result<(Identity, Certificate), String> {
    transport::try_certificates(a, b, c).await
}

const _: fn(&CallError) -> bool = CallError::may_have_arrived;

impl Directory for Implementor {
    fn address(&self, _: NodeId) -> Option<String> {
        unreachable!()
    }
}
const _: fn(&Implementor, NodeId) -> Option<String> = <Implementor as Directory>::name;
const _: fn(&Implementor, NodeId, &str) = <Implementor as Directory>::note_unreachable;

const _: fn(Tls, Arc<dyn Roster>) -> Gate = Gate::new;

impl Handler for Implementor {
    fn accept(&self, _: Peer, _: Request, _: Reply) {}
}
const _: fn(&Implementor, Option<&Certificate>, Request, Reply) = <Implementor as Handler>::accept_stranger;
const _: fn(&Implementor, NodeId) -> bool = <Implementor as Handler>::may_connect;
const _: fn(&Implementor) -> Option<Incarnation> = <Implementor as Handler>::incarnation;
const _: fn(
    &Implementor,
    NodeId,
    Incarnation,
    Option<Duration>,
    Option<Lane>,
) -> Result<Option<IncarnationWatch>, IncarnationRefusal> = <Implementor as Handler>::admit_incarnation;
const _: fn(&Implementor, NodeId) -> bool = <Implementor as Handler>::expects_incarnation;
const _: fn(&Implementor, NodeId, IncarnationRefusal) = <Implementor as Handler>::on_refused;
const _: fn(&Implementor, ClusterId) = <Implementor as Handler>::refused;
const _: fn(&Implementor) = <Implementor as Handler>::turned_away;
const _: fn(&Implementor, u8) -> bool = <Implementor as Handler>::serves_strangers;

const _: fn() -> (Reply, Pending) = Reply::local;
const _: fn(Reply, Response) = Reply::send;

impl Roster for Implementor {
    fn allows_plain(&self) -> bool {
        unreachable!()
    }
    fn may_speak_as(&self, _: Identity, _: &Certificate) -> bool {
        unreachable!()
    }
}

const _: fn(
    &Environment,
    Identity,
    Arc<dyn Listener>,
    Gate,
    Arc<dyn Directory>,
    Arc<dyn Handler>,
    Limits,
) -> Transport = Transport::start;
const _: fn(&Transport) -> Identity = Transport::identity;
const _: fn(&Transport) -> &Gate = Transport::gate;
const _: fn(&Transport, NodeId, Lane, Request, Instant) -> Pending = Transport::send;
const _: fn(&Transport, NodeId) -> Option<Instant> = Transport::last_heard;
const _: fn(&Transport, NodeId) -> Option<Instant> = Transport::last_answered;
const _: fn(&Transport) -> TransportStats = Transport::stats;
const _: fn(&Transport) = Transport::shutdown;
async fn transport_call(a: &Transport, b: NodeId, c: Lane, d: Request, e: Instant) -> Result<Response, CallError> {
    Transport::call(a, b, c, d, e).await
}

fields! {
    Identity { cluster: ClusterId, node: NodeId }
    Incarnation { number: u64, key: u64, log: u64, earlier: Vec<(u64, u64)> }
    Limits {
        header_bytes_max: usize, body_bytes_max: usize, stranger_bytes_max: usize, calls_max: usize,
        queue_bytes_max: usize, write_bytes_max: usize, unanswered_max: usize, unanswered_bytes_max: usize,
        receive_buffers_bytes_max: usize, connections_max: usize, strangers_max: usize, connect_timeout: Duration,
        handshake_timeout: Duration, stall_timeout: Duration, idle_timeout: Duration, backoff_min: Duration,
        backoff_max: Duration,
    }
    Request { kind: u8, group: GroupId, header: Bytes, body: Vec<Bytes> }
    Response { header: Bytes, body: Vec<Bytes> }
    TransportStats {
        bytes_in: u64, bytes_out: u64, calls: u64, calls_failed: u64, calls_overloaded: u64, calls_late: u64,
        requests: u64, connections_made: u64, connections_failed: u64, connections_stalled: u64,
        connections_accepted: u64, connections_refused: u64, frames_malformed: u64,
    }
}

variant_fields! {
    CallError => Unreachable { peer: Arc<str>, reason: Arc<str> }
    CallError => Lost { peer: Arc<str>, reason: Arc<str> }
    CallError => TooLarge { header_bytes: usize, body_bytes: usize }
    CallError => Refused { peer: Arc<str>, reason: Arc<str> }
    Peer => Node { 0: NodeId }
}
