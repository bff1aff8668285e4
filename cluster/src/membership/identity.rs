//! The file `identity`, which says to which node and cluster a data directory belongs. The file is written before the node serves.

use super::file::{self, Kind};
use cluster_base::environment::Environment;
use cluster_base::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use std::io;

/// The name of the file in the data directory.
pub const IDENTITY_FILE: &str = "identity";

const KIND: Kind = Kind { path: IDENTITY_FILE, magic: *b"HMID", version: 1 };

/// How far the node of a data directory has come in joining or creating a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Enrollment {
    /// The node is about to join a cluster with this entry number. If the node asks again after a crash, it gets the same id.
    Entering {
        /// A random number.
        entry: u128,
    },
    /// The node is creating a cluster. Some groups may not have their first entry yet.
    Founding {
        /// The new cluster.
        cluster: ClusterId,
    },
    /// The node is a member that has taken part in its cluster, so the log must hold the node's votes and entries.
    Member {
        /// The cluster.
        cluster: ClusterId,
        /// The node.
        node: NodeId,
    },
    /// The node has joined the cluster, but the node's log may still be empty.
    Entered {
        /// The cluster.
        cluster: ClusterId,
        /// The node.
        node: NodeId,
    },
    /// Like `Member`, for the first node of a cluster whose other founders hold no replicas yet.
    Founder {
        /// The cluster.
        cluster: ClusterId,
    },
}

impl Enrollment {
    /// Returns the cluster and the node's number in it, once they are decided.
    pub fn member(self) -> Option<(ClusterId, NodeId)> {
        match self {
            Enrollment::Founding { cluster } | Enrollment::Founder { cluster } => Some((cluster, NodeId(1))),
            Enrollment::Entered { cluster, node } | Enrollment::Member { cluster, node } => Some((cluster, node)),
            Enrollment::Entering { .. } => None,
        }
    }
}

/// Reads the identity; `None` on a fresh directory.
pub async fn read(environment: &Environment) -> io::Result<Option<Enrollment>> {
    file::read(environment, KIND).await
}

/// Writes the identity, durably.
pub async fn write(environment: &Environment, identity: Enrollment) -> io::Result<()> {
    file::write(environment, KIND, &identity).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_the_golden_ones() {
        let identity = Enrollment::Member { cluster: ClusterId(0x0123_4567_89ab_cdef), node: NodeId(3) };
        let golden = include_bytes!("../../tests/golden/identity.v1");
        assert_eq!(file::encode(KIND, &identity), golden);
        assert_eq!(file::decode::<Enrollment>(KIND, golden).unwrap(), identity);
    }
}
