//! What of a node is open to the network.

use cluster::Cluster;
use hourmark_api::SecurityResponse;
use hourmark_config::NodeConfig;
use hourmark_metrics::AccessMetrics;
use hourmark_server::access::KeyGate;

/// Judges a node's settings together with the cluster's keys and certificates.
pub struct Exposure {
    /// The addresses that are beyond loopback.
    http: Option<String>,
    otlp: Option<String>,
    kafka: Option<String>,
    nodes: Option<String>,
    has_https: bool,
    gate: KeyGate,
    cluster: Cluster,
    metrics: AccessMetrics,
}

impl Exposure {
    /// That of the node with these settings. Logs what is open.
    pub fn announce(config: &NodeConfig, gate: &KeyGate, cluster: &Cluster, metrics: &AccessMetrics) -> Exposure {
        let (http, nodes) = (beyond_loopback(&config.base.http_addr), beyond_loopback(&config.base.cluster_addr));
        let otlp = config.otlp.addresses.iter().map(String::as_str).find_map(beyond_loopback);
        let kafka = Some(&config.kafka.address).filter(|address| !address.is_empty());
        let kafka = kafka.and_then(|address| beyond_loopback(address));
        let (gate, cluster, metrics) = (gate.clone(), cluster.clone(), metrics.clone());
        let exposure =
            Exposure { http, otlp, kafka, nodes, has_https: !config.base.tls_cert.is_empty(), gate, cluster, metrics };
        exposure.warnings().into_iter().flatten().for_each(|warning| tracing::warn!("{warning}"));
        exposure
    }

    /// What is wrong with the ports for clients, and with the port for nodes.
    fn warnings(&self) -> [Option<String>; 2] {
        let open = match (&self.http, &self.otlp) {
            (Some(address), _) => Some((address, "read, write and erase data")),
            (None, Some(address)) => Some((address, "send spans")),
            (None, None) => self.kafka.as_ref().map(|address| (address, "send Kafka records")),
        };
        let http = open.filter(|_| !self.gate.is_closed()).map(|(address, actions)| {
            format!(
                "authentication is disabled, so anyone who can reach {address} can {actions}; enable it with \
                 `hourmark key create NAME --can admin`"
            )
        });
        let nodes = self.nodes.as_ref().filter(|_| self.cluster.access().allows_plain()).map(|address| {
            format!(
                "anyone who can reach {address} can act as a node until all nodes use --cluster-ca; see `hourmark \
                 certs --help`"
            )
        });
        [http, nodes]
    }

    /// Brings the metrics up to date.
    pub fn measure(&self) {
        for (gauge, warning) in self.metrics.exposed.iter().zip(self.warnings()) {
            gauge.set(warning.is_some().into());
        }
    }

    /// What `/v1/cluster` says.
    pub fn response(&self) -> SecurityResponse {
        SecurityResponse {
            needs_key: self.gate.is_closed(),
            https: self.has_https,
            nodes_encrypted: self.cluster.access().is_encrypted(),
            warnings: self.warnings().into_iter().flatten().collect(),
        }
    }
}

fn beyond_loopback(address: &str) -> Option<String> {
    let is_loopback = cluster::ip_of(address).map_or(address.starts_with("localhost:"), |ip| ip.is_loopback());
    (!is_loopback).then(|| address.to_owned())
}
