//! The first two frames of a connection, in which the caller and the server identify themselves.
//!
//! The caller sends a hello with its cluster, its node id, the node that it wants to reach, and the lane. The server responds with its own
//! identity and a verdict. Each side checks both identities. Otherwise a node of another cluster, or the wrong node, could vote and
//! acknowledge entries in another node's name, for example after an address was reused or a data directory was copied. The ids are only
//! claims, unless a certificate proves them (see `gate`).
//!
//! Hello, the header of a frame of type 1 (its body is empty):
//!
//! | offset | size | field | meaning |
//! |---|---|---|---|
//! | 0 | 1 | version | the newest version that the caller supports |
//! | 1 | 1 | role | 0 node, 1 unknown peer |
//! | 2 | 1 | lane | 0 control, 1 bulk |
//! | 3 | 5 | reserved | 0 |
//! | 8 | 8 | from | the caller's node id; 0 from an unknown peer |
//! | 16 | 8 | to | the node that the caller wants to reach; 0 from an unknown peer: any node |
//! | 24 | 16 | cluster | the caller's cluster id; 0 from an unknown peer |
//!
//! Welcome, the header of a frame of type 2 (its body is empty):
//!
//! | offset | size | field | meaning |
//! |---|---|---|---|
//! | 0 | 1 | version | the version that both sides use from here on |
//! | 1 | 1 | verdict | 0 welcome, 1 other cluster, 2 other node, 3 same node, 4 too many connections, 5 needs TLS, 6 wrong certificate |
//! | 2 | 6 | reserved | 0 |
//! | 8 | 8 | node | the server's node id |
//! | 16 | 16 | cluster | the server's cluster id |
//!
//! In version 2, three more frames follow. Each has an [`IncarnationFrame`] in postcard as its header:
//!
//! 1. The caller sends its [`Incarnation`], in a frame of type 1.
//! 2. The server sends its incarnation and its verdict, in a frame of type 2.
//! 3. The caller sends its incarnation again with its own verdict, in a frame of type 1.
//!
//! All other frames are the same in both versions.

use super::frame::{Frame, FrameError, FrameLimits, FrameType, Payload, VERSION};
use super::limits::Limits;
use super::message::{EARLIER_INCARNATIONS_MAX, Identity, Incarnation, IncarnationRefusal, Lane, Peer};
use super::reader::{FrameReader, ReadError, Received};
use super::stats::Counters;
use super::writer::write_frames;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use cluster_base::{ClusterId, GroupId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

const HELLO_BYTES: usize = 40;
const WELCOME_BYTES: usize = 32;

/// The size limits of a frame with an incarnation. Each number in such a frame takes up to ten bytes.
const INCARNATION_LIMITS: FrameLimits =
    FrameLimits { header_bytes_max: 64 + 20 * EARLIER_INCARNATIONS_MAX, body_bytes_max: 0 };

/// From this version on, nodes exchange their incarnations.
const INCARNATIONS_VERSION: u8 = 2;

/// The size limits of the hello and the welcome.
pub(super) const LIMITS: FrameLimits = FrameLimits { header_bytes_max: 64, body_bytes_max: 0 };
const _: () = assert!(HELLO_BYTES <= LIMITS.header_bytes_max && WELCOME_BYTES <= LIMITS.header_bytes_max);

/// The caller's first message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hello {
    Node { version: u8, identity: Identity, to: NodeId, lane: Lane },
    UnknownPeer { version: u8 },
}

/// The server's response to a hello.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Welcome {
    pub version: u8,
    pub verdict: Acceptance,
    pub identity: Identity,
}

/// Whether the server accepts the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(super) enum Acceptance {
    #[error("the peer is accepted")]
    Welcome,
    #[error("the peer belongs to another cluster")]
    OtherCluster,
    #[error("the peer expected a different node at this address")]
    OtherNode,
    #[error("the peer has the same node number as this node")]
    SameNode,
    #[error("this node has too many connections")]
    TooManyConnections,
    #[error("the cluster requires TLS, but the peer does not use it")]
    NeedsTls,
    #[error("the peer did not present the expected node certificate")]
    WrongCertificate,
}

/// The handshake frame with the sender's incarnation, and the sender's verdict on the receiver's incarnation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IncarnationFrame {
    pub incarnation: Incarnation,
    pub refusal: Option<IncarnationRefusal>,
}

/// Sends the hello on a new connection, and waits for the welcome.
pub(super) async fn greet<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
    reader: &mut FrameReader<R>,
    writer: &mut W,
    hello: &Hello,
    limits: &Limits,
    counters: &Counters,
) -> Result<Welcome, ReadError> {
    let time_limit = limits.handshake_timeout;
    let greeting = async {
        write_frames(writer, vec![hello.frame()], time_limit, counters).await?;
        let received = reader.next(LIMITS, time_limit).await?;
        counters.bytes_in.add(received.len());
        Ok(Welcome::read(&received)?)
    };
    timeout(time_limit, greeting).await.unwrap_or(Err(ReadError::Idle(time_limit)))
}

/// Sends this node's incarnation, and waits for the peer's incarnation and verdict.
pub(super) async fn tell_incarnation<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
    reader: &mut FrameReader<R>,
    writer: &mut W,
    own: Incarnation,
    limits: &Limits,
    counters: &Counters,
) -> Result<IncarnationFrame, ReadError> {
    let said = IncarnationFrame { incarnation: own, refusal: None };
    write_frames(writer, vec![said.frame(FrameType::Hello)], limits.handshake_timeout, counters).await?;
    expect_incarnation(reader, FrameType::Welcome, limits, counters).await
}

/// Waits for the peer's incarnation, which must arrive in a frame of the type `frame`.
pub(super) async fn expect_incarnation<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<R>,
    frame: FrameType,
    limits: &Limits,
    counters: &Counters,
) -> Result<IncarnationFrame, ReadError> {
    Ok(IncarnationFrame::read(&next_frame(reader, INCARNATION_LIMITS, limits, counters).await?, frame)?)
}

/// Waits for the hello on a new connection.
pub(super) async fn expect_hello<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<R>,
    limits: &Limits,
    counters: &Counters,
) -> Result<Hello, ReadError> {
    Ok(Hello::read(&next_frame(reader, LIMITS, limits, counters).await?)?)
}

async fn next_frame<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<R>,
    sizes: FrameLimits,
    limits: &Limits,
    counters: &Counters,
) -> Result<Received, ReadError> {
    let time_limit = limits.handshake_timeout;
    let received = timeout(time_limit, reader.next(sizes, time_limit)).await;
    let received = received.unwrap_or(Err(ReadError::Idle(time_limit)))?;
    counters.bytes_in.add(received.len());
    Ok(received)
}

impl Hello {
    /// Creates the hello of a node. `has_incarnation` says whether this node has an incarnation to send.
    pub(super) fn node(identity: Identity, to: NodeId, lane: Lane, has_incarnation: bool) -> Hello {
        let version = if has_incarnation { INCARNATIONS_VERSION } else { VERSION };
        Hello::Node { version, identity, to, lane }
    }

    pub(super) fn unknown_peer() -> Hello {
        Hello::UnknownPeer { version: VERSION }
    }

    /// Returns whether the caller offers to exchange incarnations.
    pub(super) fn tells_incarnation(&self) -> bool {
        matches!(*self, Hello::Node { version, .. } if version >= INCARNATIONS_VERSION)
    }

    /// Returns the version that both sides will use. `has_incarnation` says whether this node has an incarnation to send.
    pub(super) fn common_version(&self, has_incarnation: bool) -> u8 {
        match *self {
            Hello::Node { version, .. } if has_incarnation => version.min(INCARNATIONS_VERSION),
            _ => VERSION,
        }
    }

    /// Returns the sender of this hello.
    pub(super) fn peer(&self) -> Peer {
        match self {
            Hello::Node { identity, .. } => Peer::Node(identity.node),
            Hello::UnknownPeer { .. } => Peer::Stranger,
        }
    }

    /// Returns the identity that the sender claims, or `None` for an unknown peer.
    pub(super) fn claim(&self) -> Option<Identity> {
        match self {
            Hello::Node { identity, .. } => Some(*identity),
            Hello::UnknownPeer { .. } => None,
        }
    }

    /// Whether a node with the identity `own` accepts the sender.
    pub(super) fn verdict(&self, own: Identity) -> Acceptance {
        match *self {
            Hello::UnknownPeer { .. } => Acceptance::Welcome,
            Hello::Node { identity, .. } if identity.cluster != own.cluster => Acceptance::OtherCluster,
            Hello::Node { to, .. } if to != own.node => Acceptance::OtherNode,
            Hello::Node { identity, .. } if identity.node == own.node => Acceptance::SameNode,
            Hello::Node { .. } => Acceptance::Welcome,
        }
    }

    pub(super) fn frame(&self) -> Frame {
        let mut header = BytesMut::with_capacity(HELLO_BYTES);
        let (version, role, lane, from, to, cluster) = match *self {
            Hello::Node { version, identity, to, lane } => {
                (version, 0, lane_code(lane), identity.node.0, to.0, identity.cluster.0)
            }
            Hello::UnknownPeer { version } => (version, 1, 0, 0, 0, 0),
        };
        header.put_slice(&[version, role, lane, 0, 0, 0, 0, 0]);
        header.put_u64_le(from);
        header.put_u64_le(to);
        header.put_u128_le(cluster);
        control_frame(FrameType::Hello, header.freeze())
    }

    pub(super) fn read(received: &Received) -> Result<Hello, FrameError> {
        let mut header = control_header(received, FrameType::Hello, HELLO_BYTES)?;
        let (version, role, lane) = (header.get_u8(), header.get_u8(), header.get_u8());
        let reserved = header.get_uint_le(5);
        let (from, to, cluster) = (header.get_u64_le(), header.get_u64_le(), header.get_u128_le());
        if reserved != 0 || version < VERSION {
            return Err(FrameError::Handshake);
        }
        match (role, lane_of(lane)) {
            (0, Some(lane)) if from != 0 => {
                let identity = Identity { cluster: ClusterId(cluster), node: NodeId(from) };
                Ok(Hello::Node { version, identity, to: NodeId(to), lane })
            }
            (1, Some(Lane::Control)) if (from, to, cluster) == (0, 0, 0) => Ok(Hello::UnknownPeer { version }),
            _ => Err(FrameError::Handshake),
        }
    }
}

impl Welcome {
    pub(super) fn new(version: u8, verdict: Acceptance, identity: Identity) -> Welcome {
        Welcome { version, verdict, identity }
    }

    /// Returns whether the two nodes exchange their incarnations.
    pub(super) fn has_incarnations(&self) -> bool {
        self.version >= INCARNATIONS_VERSION
    }

    /// Returns why the sender of `hello` must not use this connection, or `None` if the connection is usable.
    pub(super) fn refusal(&self, hello: &Hello) -> Option<String> {
        let Identity { cluster, node } = self.identity;
        let (meant, to) = match *hello {
            Hello::Node { identity, to, .. } => (identity, to),
            Hello::UnknownPeer { .. } => (self.identity, node),
        };
        match self.verdict {
            // With these two verdicts, the server hides its identity, so the identity cannot be checked.
            Acceptance::NeedsTls => {
                Some("the peer requires TLS; start this node with --cluster-ca and a certificate".to_owned())
            }
            Acceptance::WrongCertificate => Some("the peer expects a different certificate from this node".to_owned()),
            _ if cluster != meant.cluster => Some(format!(
                "the peer belongs to cluster {cluster}, but this node belongs to cluster {}",
                meant.cluster
            )),
            _ if node != to => Some(format!("expected node {to} at this address, but found node {node}")),
            Acceptance::Welcome => None,
            Acceptance::OtherCluster => Some("the peer considers this node a member of another cluster".to_owned()),
            Acceptance::OtherNode => Some(format!("the peer does not identify as node {to}")),
            Acceptance::SameNode => Some(format!("the peer and this node both identify as node {node}")),
            Acceptance::TooManyConnections => Some("the peer has too many connections".to_owned()),
        }
    }

    pub(super) fn frame(&self) -> Frame {
        let mut header = BytesMut::with_capacity(WELCOME_BYTES);
        header.put_slice(&[self.version, self.verdict.code(), 0, 0, 0, 0, 0, 0]);
        header.put_u64_le(self.identity.node.0);
        header.put_u128_le(self.identity.cluster.0);
        control_frame(FrameType::Welcome, header.freeze())
    }

    pub(super) fn read(received: &Received) -> Result<Welcome, FrameError> {
        let mut header = control_header(received, FrameType::Welcome, WELCOME_BYTES)?;
        let (version, verdict) = (header.get_u8(), Acceptance::decode(header.get_u8()).ok_or(FrameError::Handshake)?);
        let reserved = header.get_uint_le(6);
        let identity = Identity { node: NodeId(header.get_u64_le()), cluster: ClusterId(header.get_u128_le()) };
        if reserved != 0 || !(VERSION..=INCARNATIONS_VERSION).contains(&version) {
            return Err(FrameError::Handshake);
        }
        Ok(Welcome { version, verdict, identity })
    }
}

impl IncarnationFrame {
    pub(super) fn frame(&self, frame: FrameType) -> Frame {
        control_frame(frame, postcard::to_vec(self).expect("plain data encodes into memory").into())
    }

    pub(super) fn read(received: &Received, frame: FrameType) -> Result<IncarnationFrame, FrameError> {
        postcard::from_bytes(&control_header(received, frame, received.header.len())?)
            .map_err(|_| FrameError::Handshake)
    }
}

impl Acceptance {
    const ALL: [Acceptance; 7] = [
        Acceptance::Welcome,
        Acceptance::OtherCluster,
        Acceptance::OtherNode,
        Acceptance::SameNode,
        Acceptance::TooManyConnections,
        Acceptance::NeedsTls,
        Acceptance::WrongCertificate,
    ];

    fn code(self) -> u8 {
        self as u8
    }

    fn decode(code: u8) -> Option<Acceptance> {
        Acceptance::ALL.into_iter().find(|verdict| verdict.code() == code)
    }
}

fn control_frame(frame: FrameType, header: Bytes) -> Frame {
    Frame::new(frame, GroupId::METADATA, 0, Payload::new(header, Vec::new()))
}

fn control_header(received: &Received, frame: FrameType, length: usize) -> Result<Bytes, FrameError> {
    if received.prelude.frame != frame {
        return Err(FrameError::Unexpected(received.prelude.frame));
    }
    if received.header.len() != length || !received.body.is_empty() {
        return Err(FrameError::Handshake);
    }
    Ok(received.header.clone())
}

fn lane_code(lane: Lane) -> u8 {
    match lane {
        Lane::Control => 0,
        Lane::Bulk => 1,
    }
}

fn lane_of(code: u8) -> Option<Lane> {
    [Lane::Control, Lane::Bulk].into_iter().find(|lane| lane_code(*lane) == code)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::frame::{FailureReason, PRELUDE_BYTES, Prelude};
    use proptest::prelude::*;

    fn received(frame: Frame) -> Received {
        let prelude = Prelude::decode(&frame.prelude, LIMITS).unwrap();
        let header = frame.parts().next().unwrap();
        Received { prelude, header, body: Bytes::new() }
    }

    fn identities() -> impl Strategy<Value = Identity> {
        (any::<u128>(), 1..=u64::MAX)
            .prop_map(|(cluster, node)| Identity { cluster: ClusterId(cluster), node: NodeId(node) })
    }

    fn hellos() -> impl Strategy<Value = Hello> {
        let lanes = prop_oneof![Just(Lane::Control), Just(Lane::Bulk)];
        let node = (identities(), any::<u64>(), lanes, VERSION..)
            .prop_map(|(identity, to, lane, version)| Hello::Node { version, identity, to: NodeId(to), lane });
        prop_oneof![node, (VERSION..).prop_map(|version| Hello::UnknownPeer { version })]
    }

    proptest! {
        #[test]
        fn hello_survives_the_wire(hello in hellos()) {
            prop_assert_eq!(Hello::read(&received(hello.frame())), Ok(hello));
        }

        #[test]
        fn welcome_survives_the_wire(verdict in prop::sample::select(&Acceptance::ALL), identity in identities()) {
            for version in [VERSION, INCARNATIONS_VERSION] {
                let welcome = Welcome::new(version, verdict, identity);
                prop_assert_eq!(Welcome::read(&received(welcome.frame())), Ok(welcome));
            }
        }

        #[test]
        fn a_incarnation_survives_the_wire(number: u64, key: u64, log: u64, verdict in 0..3_usize) {
            let refusal = [None, Some(IncarnationRefusal::AlsoRuns), Some(IncarnationRefusal::Older)][verdict];
            let said = IncarnationFrame { incarnation: Incarnation { number, key, log, earlier: vec![(log, key)] }, refusal };
            let frame = received(said.frame(FrameType::Welcome));
            prop_assert_eq!(IncarnationFrame::read(&frame, FrameType::Welcome), Ok(said));
        }

        #[test]
        fn any_other_bytes_are_refused_or_have_one_meaning(header in prop::collection::vec(any::<u8>(), 30..42)) {
            let header = Bytes::from(header);
            let hello = received(control_frame(FrameType::Hello, header.clone()));
            if let Ok(hello) = Hello::read(&hello) {
                prop_assert_eq!(&received(hello.frame()).header, &header);
            }
            let welcome = received(control_frame(FrameType::Welcome, header.clone()));
            if let Ok(welcome) = Welcome::read(&welcome) {
                prop_assert_eq!(&received(welcome.frame()).header, &header);
            }
        }
    }

    #[test]
    fn reserved_bytes_and_unknown_codes_are_refused() {
        let node = Identity { cluster: ClusterId(1), node: NodeId(1) };
        let hello = received(Hello::node(node, NodeId(2), Lane::Bulk, false).frame());
        for (offset, value) in [(0, 0), (1, 1), (1, 2), (2, 2), (3, 1), (7, 1)] {
            let mut header = hello.header.to_vec();
            header[offset] = value;
            let changed = received(control_frame(FrameType::Hello, Bytes::from(header)));
            assert_eq!(Hello::read(&changed), Err(FrameError::Handshake), "byte {offset} = {value}");
        }
        let welcome = received(Welcome::new(VERSION, Acceptance::Welcome, node).frame());
        for (offset, value) in [(0, 3), (1, 7), (2, 1)] {
            let mut header = welcome.header.to_vec();
            header[offset] = value;
            let changed = received(control_frame(FrameType::Welcome, Bytes::from(header)));
            assert_eq!(Welcome::read(&changed), Err(FrameError::Handshake), "byte {offset} = {value}");
        }
    }

    fn golden_frames() -> Vec<(&'static str, Frame)> {
        let identity = Identity { cluster: ClusterId(0x0011_2233_4455_6677_8899_aabb_ccdd_eeff), node: NodeId(2) };
        let (header, body) =
            (Bytes::from_static(b"header"), vec![Bytes::from_static(b"bo"), Bytes::from_static(b"dy")]);
        let payload = || Payload::new(header.clone(), body.clone());
        let failure = |reason| Frame::new(FrameType::Failure(reason), GroupId::METADATA, 6, Payload::default());
        vec![
            ("hello", Hello::node(identity, NodeId(3), Lane::Bulk, false).frame()),
            ("hello-stranger", Hello::unknown_peer().frame()),
            ("welcome", Welcome::new(VERSION, Acceptance::Welcome, identity).frame()),
            ("welcome-other-node", Welcome::new(VERSION, Acceptance::OtherNode, identity).frame()),
            ("request", Frame::new(FrameType::Request(7), GroupId(0x0102), 0x0304_0506_0708_090a, payload())),
            ("response", Frame::new(FrameType::Response, GroupId::METADATA, 5, payload())),
            ("failure-unanswered", failure(FailureReason::Unanswered)),
            ("failure-not-for-strangers", failure(FailureReason::NotForUnknownPeers)),
        ]
    }

    /// The golden bytes were made from the table in `frame.rs` by other means than this program.
    #[test]
    fn version_1_is_written_and_read_as_ever() {
        let limits = Limits::default().of_nodes();
        let mut golden = include_str!("../../tests/golden/frames-v1.txt").lines();
        for (name, frame) in golden_frames() {
            let bytes = unhex(golden.next().unwrap().strip_prefix(name).unwrap().trim());
            let (prelude, payload) = bytes.split_first_chunk::<PRELUDE_BYTES>().unwrap();
            let read = Prelude::decode(prelude, limits).unwrap();
            assert_eq!(read.encode(), *prelude, "{name}");
            assert!(read.split(Bytes::copy_from_slice(payload)).is_ok(), "{name}");
            assert_eq!(frame.prelude, *prelude, "{name}");
            assert_eq!(frame.parts().flatten().collect::<Vec<u8>>(), payload, "{name}");
        }
        assert_eq!(golden.next(), None);
    }

    fn unhex(text: &str) -> Vec<u8> {
        text.as_bytes()
            .chunks(2)
            .map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap())
            .collect()
    }
}
