//! The settings that say where a node keeps its data, and how it finds its cluster.

use crate::limits::{HOUR, SECOND};
use crate::setting::{Kind, Setting};

pub const SETTINGS: &[Setting] = &[
    Setting {
        name: "data_dir",
        what: "Directory for the node's identity, log and rollups. It is created if it does not exist. Each node needs \
               its own directory.",
        why: "The default is relative to the working directory, so it needs no special permissions and is easy to \
              find. For a service, set a persistent location.",
        empty_default: "",
        is_basic: true,
        kind: Kind::Text(|config| &mut config.data_dir),
    },
    Setting {
        name: "http_addr",
        what: "Address to listen on for clients: events, queries, metrics and the dashboard. With 0.0.0.0, the node \
               listens on all interfaces and advertises the host of its cluster address.",
        why: "The default serves only this machine. On any address, other machines need an API key. \
              Port 3600 is the number of seconds in an hour.",
        empty_default: "",
        is_basic: true,
        kind: Kind::Address(|config| &mut config.http_addr),
    },
    Setting {
        name: "cluster_addr",
        what: "Address to listen on for other nodes. They connect to exactly this address, unless \
               `advertise_cluster_addr` is set.",
        why: "The default works for nodes on one machine. Across machines, use an address that the other nodes can \
              reach, and set `cluster_ca`. 0.0.0.0 is rejected unless `advertise_cluster_addr` is set.",
        empty_default: "",
        is_basic: true,
        kind: Kind::Address(|config| &mut config.cluster_addr),
    },
    Setting {
        name: "join",
        what: "Cluster addresses of existing nodes to join. One reachable node is enough. To create a cluster, give \
               all new nodes the same list of all their addresses. A node that already belongs to a cluster rejoins \
               that cluster.",
        why: "Without this setting, a node with an empty data directory creates a single-node cluster. If its cluster \
              address is not a loopback address, the node first waits until you have run `hourmark init`, because its \
              disk may only be unmounted.",
        empty_default: "none; a new node creates its own cluster",
        is_basic: true,
        kind: Kind::Addresses(|config| &mut config.join),
    },
    Setting {
        name: "node_name",
        what: "Name of this node in status output and logs.",
        why: "The default name includes the port so that nodes on the same machine have different names.",
        empty_default: "the previous name, or `node-` plus the HTTP port for a new node",
        is_basic: true,
        kind: Kind::Text(|config| &mut config.node_name),
    },
    Setting {
        name: "zone",
        what: "Availability zone or rack of this node. The replicas of each partition are spread over the zones.",
        why: "With three or more zones, the cluster keeps working when all nodes of one zone fail.",
        empty_default: "none",
        is_basic: false,
        kind: Kind::Text(|config| &mut config.zone),
    },
    Setting {
        name: "advertise_http_addr",
        what: "Address at which clients reach this node. Set it if that differs from the listen address, for example \
               in a container. `hourmark status` and `hourmark verify` connect to this address.",
        why: "Most nodes are reachable at their listen address and do not need this setting.",
        empty_default: "derived from `http_addr`",
        is_basic: false,
        kind: Kind::Dialled(|config| &mut config.advertise_http_addr),
    },
    Setting {
        name: "advertise_cluster_addr",
        what: "Address at which other nodes reach this node. Set it if that differs from the listen address, and use \
               it in the `join` lists of other nodes. When it is set, `cluster_addr` can be 0.0.0.0.",
        why: "Most nodes are reachable at their listen address and do not need this setting.",
        empty_default: "`cluster_addr`",
        is_basic: false,
        kind: Kind::Dialled(|config| &mut config.advertise_cluster_addr),
    },
    Setting {
        name: "founding_wait",
        what: "How long a node with an empty data directory and no `join` list waits before it creates a cluster. If \
               nodes of an existing cluster connect during this time, the node assumes that it has lost its data, and \
               stops. If they connect later, while its cluster has at most one other node, the node rejects \
               requests and new nodes, also after a restart. Set to `off` to skip both checks, and to confirm the cluster \
               of such a node.",
        why: "The default is long enough because nodes try to connect to a missing member at least once per second.",
        empty_default: "",
        is_basic: false,
        kind: Kind::DurationOr("off", |config| &mut config.founding_wait, SECOND..=HOUR),
    },
];
