//! Accepts connections for every protocol of a node: within a limit of their number, through TLS where the port has a certificate,
//! until the node stops. A peer that stalls in the handshake, or reads nothing of what is written to it, is cut off.
//!
//! A handshake runs in its connection's own task, so a slow one holds nobody else up.

mod port;
mod stream;

pub use port::{Connection, Dropped, Encryption, Port, Protocol};
pub use stream::WatchedStream;
