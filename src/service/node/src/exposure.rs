//! What of a node is open to the network.

use cluster::Cluster;
use hourmark_admin_api::SecurityResponse;
use hourmark_metrics::AccessMetrics;
use hourmark_node_config::Config;
use hourmark_server::access::KeyGate;

/// Judges a node's settings together with the cluster's keys and certificates.
pub struct Exposure {
    /// The addresses that are beyond loopback.
    http: Option<String>,
    otlp: Option<String>,
    kafka: Option<String>,
    nodes: Option<String>,
    has_https: bool,
    is_insecure: bool,
    gate: KeyGate,
    cluster: Cluster,
    metrics: AccessMetrics,
}

impl Exposure {
    /// That of the node with these settings. Logs what is open.
    pub fn announce(config: &Config, gate: &KeyGate, cluster: &Cluster, metrics: &AccessMetrics) -> Exposure {
        let (http, nodes) = (beyond_loopback(&config.http_addr), beyond_loopback(&config.cluster_addr));
        let otlp = config.otlp.addresses.iter().map(String::as_str).find_map(beyond_loopback);
        let kafka = Some(&config.kafka.address).filter(|address| !address.is_empty());
        let kafka = kafka.and_then(|address| beyond_loopback(address));
        let (gate, cluster, metrics) = (gate.clone(), cluster.clone(), metrics.clone());
        let exposure = Exposure {
            http,
            otlp,
            kafka,
            nodes,
            has_https: !config.tls_cert.is_empty(),
            is_insecure: config.is_insecure,
            gate,
            cluster,
            metrics,
        };
        exposure.response().warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        exposure
    }

    /// Returns a port for clients that is beyond loopback, and what clients can do there.
    fn open_port(&self) -> Option<(&String, &'static str)> {
        match (&self.http, &self.otlp) {
            (Some(address), _) => Some((address, "read, write and erase data")),
            (None, Some(address)) => Some((address, "send spans")),
            (None, None) => self.kafka.as_ref().map(|address| (address, "send Kafka records")),
        }
    }

    /// What is wrong with the ports for clients, and with the port for nodes.
    fn warnings(&self) -> [Option<String>; 2] {
        let http = self.open_port().filter(|_| self.is_insecure && !self.gate.is_closed()).map(|(address, actions)| {
            format!(
                "--insecure is set and authentication is disabled, so anyone who can reach {address} can {actions}; \
                 enable it with `hourmark key create NAME --can admin`"
            )
        });
        let nodes = self.nodes.as_ref().filter(|_| self.cluster.access().allows_plain()).map(|address| {
            let cause = if self.is_insecure { "--insecure is set, so " } else { "" };
            format!(
                "{cause}anyone who can reach {address} can act as a node until all nodes use --cluster-ca; see `hourmark \
                 certs --help`"
            )
        });
        [http, nodes]
    }

    /// Says that a port beyond loopback is of no use to other machines yet. Such a port is not exposed.
    fn missing_key(&self) -> Option<String> {
        let (address, _) = self.open_port().filter(|_| !self.is_insecure && !self.gate.is_closed())?;
        Some(format!(
            "{address} rejects other machines until the cluster has an admin key; run `hourmark key create ops --can \
             admin` on the machine of a node"
        ))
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
            insecure: self.is_insecure,
            warnings: self.warnings().into_iter().chain([self.missing_key()]).flatten().collect(),
        }
    }
}

fn beyond_loopback(address: &str) -> Option<String> {
    (!cluster::is_loopback(address)).then(|| address.to_owned())
}
