//! Finds the addresses at which the nodes accept Kafka producers. They are not in the cluster's metadata, so each node requests them from
//! the others.
//!
//! The request and the response are sealed layouts (version 130, CRC32C) of nothing and of an `Option` of `host:port` in postcard. The
//! first byte tells them from other requests between nodes.

use bytes::Bytes;
use cluster::environment::{Environment, lock};
use cluster::{Cluster, NodeId, Target};
use futures::future::join_all;
use hourmark_kafka::broker::Directory;
use hourmark_kafka::codec::Broker;
use hourmark_model::format::NodeRequest;
use hourmark_model::format::codec::{self, Reader};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LAYOUT: &str = "Kafka address";
const VERSION: u8 = NodeRequest::KafkaAddress as u8;
const _: () = assert!(VERSION != hourmark_query::MESSAGE_VERSION);

/// The pause between two rounds of requests, and the deadline of each.
const INTERVAL: Duration = Duration::from_secs(1);

/// The nodes that accept Kafka producers.
pub struct Brokers {
    cluster: Cluster,
    own: Broker,
    /// The last response of each node that has a replica, including this one, so that all nodes list the same brokers.
    known: Mutex<BTreeMap<NodeId, Broker>>,
}

/// Returns the response of a node with this advertised address.
pub fn serve(address: Option<&String>) -> Bytes {
    codec::seal_value(VERSION, &address)
}

impl Brokers {
    /// Follows the addresses of the other nodes from now on.
    pub fn start(environment: &Environment, cluster: &Cluster, address: &str) -> Arc<Brokers> {
        let own = broker(cluster.node_id(), address);
        let brokers = Arc::new(Brokers { cluster: cluster.clone(), own, known: Mutex::default() });
        environment.tasks.spawn("kafka brokers", brokers.clone().follow());
        brokers
    }

    async fn follow(self: Arc<Self>) {
        loop {
            let nodes: Vec<NodeId> = self.cluster.status().nodes.iter().map(|node| node.id).collect();
            lock(&self.known).retain(|node, _| nodes.contains(node));
            let requests: Vec<_> = nodes.into_iter().map(|node| self.request_address(node)).collect();
            join_all(requests).await;
            sleep(INTERVAL).await;
        }
    }

    async fn request_address(&self, node: NodeId) {
        let mut partitions = self.cluster.partitions().into_iter();
        let held = partitions.find(|partition| self.cluster.holders(*partition).contains(&node));
        let Some(partition) = held.filter(|_| self.is_alive(node)) else {
            lock(&self.known).remove(&node);
            return;
        };
        let request = codec::seal_value(VERSION, &());
        let response = self.cluster.call(partition, Target::Node(node), request, Instant::now() + INTERVAL).await;
        // One slow response must not move all producers of a node.
        let Ok(response) = response else { return };
        match codec::open(LAYOUT, VERSION, &response).and_then(Reader::last_value::<Option<String>>) {
            Ok(Some(address)) => lock(&self.known).insert(node, broker(node, &address)),
            Ok(None) | Err(_) => lock(&self.known).remove(&node),
        };
    }

    fn is_alive(&self, node: NodeId) -> bool {
        node == self.cluster.node_id() || self.cluster.is_alive(node)
    }
}

impl Directory for Brokers {
    fn cluster_id(&self) -> String {
        self.cluster.cluster_id().to_string()
    }

    fn own(&self) -> Broker {
        self.own.clone()
    }

    fn brokers(&self) -> Vec<Broker> {
        let known = lock(&self.known);
        let alive = known.iter().filter(|(node, _)| self.is_alive(**node));
        let brokers: Vec<Broker> = alive.map(|(_, broker)| broker.clone()).collect();
        if brokers.is_empty() { vec![self.own()] } else { brokers }
    }
}

fn broker(node: NodeId, address: &str) -> Broker {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    let id = (node.0 % i32::MAX as u64) as i32;
    Broker { id, host: host.trim_matches(['[', ']']).to_owned(), port: port.parse().unwrap_or(0) }
}
