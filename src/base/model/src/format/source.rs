//! The definitions of all sources, and that of a source that reads a Kafka topic.
//!
//! The definitions are a sealed layout (version 3, CRC32C) of [`SourceDefinitions`] in postcard. Version 2 has only the field `kafka`,
//! whose sources also lack the field `counted` in version 1. The oldest version that can hold the definitions is written.

use super::codec::{self, Error};
use super::prometheus_source::PrometheusSource;
use super::source_fields::SourceFields;
use super::source_id::SourceId;
use super::source_state::{CountedOffsets, SourceMode, revealed};
use super::topic_positions::TopicOffsets;
use bytes::Bytes;
use cluster_base::Secret;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const LAYOUT: &str = "source definitions";
const VERSION: u8 = 1;
const VERSION_WITH_COUNTED: u8 = 2;
const VERSION_WITH_PROMETHEUS: u8 = 3;

/// The fields of a [`SourceDefinition`] in version 1.
type DefinitionV1 = (SourceId, Brokers, Option<String>, String, SourceFields, Vec<String>, TopicOffsets, SourceMode);

/// All sources of a cluster, by name. No name is in both maps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceDefinitions {
    /// Those that read Kafka topics.
    pub kafka: BTreeMap<String, SourceDefinition>,
    /// Those that read Prometheus.
    pub prometheus: BTreeMap<String, PrometheusSource>,
}

/// What a source reads from Kafka, and whether it should run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceDefinition {
    /// The ID under which partitions store its offsets.
    pub id: SourceId,
    /// How to reach Kafka.
    pub brokers: Brokers,
    /// The ID of the Kafka cluster, if its brokers report one. Offsets mean nothing in another cluster.
    pub kafka_cluster: Option<String>,
    /// The topic.
    pub topic: String,
    /// The field mapping and the credentials. The mapping selects each record's partition, so it changes only while all partitions have
    /// the same offsets.
    pub fields: SourceFields,
    /// The patterns of the routes that are left out.
    pub exclude: Vec<String>,
    /// Records before these offsets are not read. A topic partition that is not listed starts at 0.
    pub start: TopicOffsets,
    /// Whether it should run.
    pub mode: SourceMode,
    /// The events after `start` that a restored backup already has.
    pub counted: Vec<CountedOffsets>,
}

/// How to connect to a Kafka cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Brokers {
    /// The bootstrap brokers, each as `host:port`.
    pub addresses: Vec<String>,
    /// Whether connections use TLS.
    pub tls: bool,
    /// The CA certificates in PEM; `None` for those of the node's operating system.
    pub ca: Option<String>,
    /// The login, if the brokers require one.
    pub sasl: Option<Sasl>,
}

/// A SASL login.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sasl {
    /// The mechanism.
    pub mechanism: SaslMechanism,
    /// The user name.
    #[serde(with = "revealed")]
    pub username: Secret,
    /// The password.
    #[serde(with = "revealed")]
    pub password: Secret,
}

/// A SASL mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub enum SaslMechanism {
    /// Sends the password itself.
    #[serde(rename = "PLAIN")]
    Plain,
    /// SCRAM with SHA-256.
    #[serde(rename = "SCRAM-SHA-256")]
    ScramSha256,
    /// SCRAM with SHA-512.
    #[serde(rename = "SCRAM-SHA-512")]
    ScramSha512,
}

impl SourceDefinition {
    fn into_v1(self) -> DefinitionV1 {
        (self.id, self.brokers, self.kafka_cluster, self.topic, self.fields, self.exclude, self.start, self.mode)
    }

    fn from_v1((id, brokers, kafka_cluster, topic, fields, exclude, start, mode): DefinitionV1) -> SourceDefinition {
        SourceDefinition { id, brokers, kafka_cluster, topic, fields, exclude, start, mode, counted: Vec::new() }
    }
}

impl SourceDefinitions {
    /// Returns the name and the ID of each source.
    pub fn ids(&self) -> impl Iterator<Item = (&String, SourceId)> {
        let of_kafka = self.kafka.iter().map(|(name, source)| (name, source.id));
        of_kafka.chain(self.prometheus.iter().map(|(name, source)| (name, source.id)))
    }

    /// Returns the mode of a source; `None` unless the name still belongs to this ID.
    pub fn mode_mut(&mut self, name: &str, id: SourceId) -> Option<&mut SourceMode> {
        let of_kafka = self.kafka.get_mut(name).map(|source| (source.id, &mut source.mode));
        let found = of_kafka.or(self.prometheus.get_mut(name).map(|source| (source.id, &mut source.mode)));
        found.filter(|(own, _)| *own == id).map(|(_, mode)| mode)
    }

    /// Writes them, including their credentials.
    pub fn encode(&self) -> Bytes {
        if !self.prometheus.is_empty() {
            return codec::seal_value(VERSION_WITH_PROMETHEUS, self);
        }
        if self.kafka.values().any(|source| !source.counted.is_empty()) {
            return codec::seal_value(VERSION_WITH_COUNTED, &self.kafka);
        }
        let sources: BTreeMap<&String, DefinitionV1> =
            self.kafka.iter().map(|(name, source)| (name, source.clone().into_v1())).collect();
        codec::seal_value(VERSION, &sources)
    }

    /// Reads them. A cluster that never had a source has no bytes.
    pub fn decode(bytes: &[u8]) -> Result<SourceDefinitions, Error> {
        let kafka = match bytes.first() {
            None => BTreeMap::new(),
            Some(&VERSION_WITH_PROMETHEUS) => return codec::open(LAYOUT, VERSION_WITH_PROMETHEUS, bytes)?.last_value(),
            Some(&VERSION_WITH_COUNTED) => codec::open(LAYOUT, VERSION_WITH_COUNTED, bytes)?.last_value()?,
            Some(_) => {
                let sources: BTreeMap<String, DefinitionV1> = codec::open(LAYOUT, VERSION, bytes)?.last_value()?;
                sources.into_iter().map(|(name, fields)| (name, SourceDefinition::from_v1(fields))).collect()
            }
        };
        Ok(SourceDefinitions { kafka, prometheus: BTreeMap::new() })
    }
}

impl SaslMechanism {
    /// Returns its name in the SASL registry.
    pub fn name(self) -> &'static str {
        match self {
            SaslMechanism::Plain => "PLAIN",
            SaslMechanism::ScramSha256 => "SCRAM-SHA-256",
            SaslMechanism::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::domain::Minute;
    use crate::format::next_offsets;
    use crate::format::{
        ClientCertificate, Entry, EventsEntry, Header, Part, PrometheusSelection, PrometheusServer, RecordOrigin,
        WriteId, golden,
    };

    pub fn definitions() -> SourceDefinitions {
        let (username, password) = (Secret::new("alice"), Secret::new("hunter2"));
        let sasl = Some(Sasl { mechanism: SaslMechanism::ScramSha512, username, password });
        let definition = SourceDefinition {
            id: SourceId(7),
            brokers: Brokers { addresses: vec!["kafka:9092".to_owned()], tls: true, ca: Some("pem".to_owned()), sasl },
            kafka_cluster: Some("c".to_owned()),
            topic: "events".to_owned(),
            fields: BTreeMap::from([("unit".to_owned(), "s".to_owned())]).into(),
            exclude: vec!["/ping".to_owned()],
            start: [(0, 5), (1, 300)].into(),
            mode: SourceMode::Stopped("why".to_owned()),
            counted: Vec::new(),
        };
        SourceDefinitions { kafka: [("shop".to_owned(), definition)].into(), prometheus: BTreeMap::new() }
    }

    #[test]
    fn layouts_never_change() {
        golden::check("source-definitions-v1", &definitions().encode());
        assert_eq!(SourceDefinitions::decode(&golden::read("source-definitions-v1")), Ok(definitions()));
        assert_eq!(SourceDefinitions::decode(&[]), Ok(SourceDefinitions::default()));

        let (source, origin) = (SourceId(7), RecordOrigin::default());
        let identity = WriteId::SourceRange { source, topic_partition: 12, offsets: 5..300, revision: 0, origin };
        let parts = vec![Part { identity: Some(identity), events: 0, batch: Bytes::new() }];
        let entry = Entry::Events(EventsEntry { edge: 1, edge_sequence: 2, stamp_ms: 3, parts });
        golden::check("source-range-v1", &entry.encode());
    }

    #[test]
    fn layout_with_counted_offsets_never_changes() {
        let mut definitions = definitions();
        let counted = CountedOffsets { partition: 1, partitions: 3, offsets: [(1, 320)].into() };
        definitions.kafka.get_mut("shop").unwrap().counted.push(counted);
        golden::check("source-definitions-v2", &definitions.encode());
        assert_eq!(SourceDefinitions::decode(&golden::read("source-definitions-v2")), Ok(definitions));
    }

    fn with_prometheus() -> SourceDefinitions {
        let server = PrometheusServer {
            url: "https://prometheus:9090".to_owned(),
            headers: vec![Header { name: "authorization".to_owned(), value: Secret::new("hunter2") }],
            ca: Some("pem".to_owned()),
            client: Some(ClientCertificate { chain: "chain".to_owned(), key: Secret::new("hunter2") }),
        };
        let selection = PrometheusSelection {
            metric: Some("request_seconds".to_owned()),
            app_label: Some("team".to_owned()),
            matchers: Some(r#"cluster="eu""#.to_owned()),
            ignored_jobs: ["pods".to_owned()].into(),
            splits_environments: true,
        };
        let source = PrometheusSource {
            id: SourceId(8),
            server,
            selection,
            since: Minute(29_984_880),
            live_from: Minute(29_984_940),
            start: [(0, 300), (1, 5)].into(),
            mode: SourceMode::Paused,
            counted: vec![CountedOffsets { partition: 1, partitions: 3, offsets: [(1, 20)].into() }],
        };
        SourceDefinitions { prometheus: [("metrics".to_owned(), source)].into(), ..definitions() }
    }

    #[test]
    fn layout_with_prometheus_never_changes() {
        golden::check("source-definitions-v3", &with_prometheus().encode());
        assert_eq!(SourceDefinitions::decode(&golden::read("source-definitions-v3")), Ok(with_prometheus()));
    }

    #[test]
    fn a_source_continues_at_its_lowest_stored_offset_but_not_before_its_start() {
        let source = &definitions().kafka["shop"];
        assert_eq!(next_offsets(&source.start, &[TopicOffsets::new()]), source.start);
        let stored: [TopicOffsets; 2] = [[(0, 20), (1, 100), (2, 9)].into(), [(0, 10), (1, 100)].into()];
        assert_eq!(next_offsets(&source.start, &stored), TopicOffsets::from([(0, 10), (1, 300), (2, 0)]));
    }

    #[test]
    fn neither_debug_output_nor_a_backup_has_secrets() {
        let mut definitions = with_prometheus();
        let secrets = ["schema_registry_password", "kafka_cert_key"].map(|key| (key.to_owned(), "hunter2".to_owned()));
        definitions.kafka.get_mut("shop").unwrap().fields = BTreeMap::from(secrets).into();
        assert!(!String::from_utf8_lossy(&definitions.clone().without_passwords().encode()).contains("hunter2"));
        let text = format!("{definitions:?}");
        assert!(!text.contains("alice") && !text.contains("hunter2"), "{text}");
    }
}
