//! Accepts connections for every protocol of a node, until the node stops. The number of connections is limited, and a port with a
//! certificate offers TLS. A peer that stalls in the handshake, or stops reading, is disconnected.
//!
//! A handshake runs in its connection's own task, so a slow handshake does not delay other connections.

mod port;
mod stream;

pub use port::{Connection, Dropped, Encryption, Port, Protocol};
pub use stream::WatchedStream;
