//! Gives the readers of all kinds of sources one form, so that the supervisor need not tell them apart.

use crate::messages::LeaderOffsets;
use crate::transport;
use cluster::Cluster;
use hourmark_kafka::consumer::{self, Writer};
use hourmark_metrics::SourceGauges;
use hourmark_model::format::SourceDefinitions;
use hourmark_prometheus::{Host, Memory};
use hourmark_pull::Cursor;
use std::sync::Arc;

/// What this node's readers are made of.
pub struct Readers {
    pub cluster: Cluster,
    pub writer: Arc<Writer>,
    pub host: Arc<dyn Host>,
    pub memory: Memory,
}

/// The reader of one source. Cheap to clone.
#[derive(Clone)]
pub enum Reader {
    Kafka(Arc<consumer::Reader>),
    Prometheus(Arc<hourmark_prometheus::Reader>),
}

impl Readers {
    /// Creates the reader of a source that `sources` has.
    pub fn create(&self, name: &str, sources: &SourceDefinitions) -> Reader {
        let stored = Arc::new(LeaderOffsets(self.cluster.clone()));
        let Some(source) = sources.prometheus.get(name) else {
            return Reader::Kafka(Arc::new(consumer::Reader::new(
                name,
                sources.kafka[name].clone(),
                self.writer.clone(),
                stored,
            )));
        };
        let ranges = self.writer.ranges.clone();
        let api = transport::api(&ranges.environment, &self.memory, source);
        Reader::Prometheus(Arc::new(hourmark_prometheus::Reader::new(
            name,
            source.clone(),
            api,
            self.host.clone(),
            ranges,
            stored,
        )))
    }
}

impl Reader {
    /// Returns whether the source with this name still has the definition that it reads.
    pub fn is_current(&self, name: &str, sources: &SourceDefinitions) -> bool {
        match self {
            Reader::Kafka(reader) => sources.kafka.get(name) == Some(reader.definition()),
            Reader::Prometheus(reader) => sources.prometheus.get(name) == Some(reader.definition()),
        }
    }

    pub fn cursor(&self) -> &Cursor {
        match self {
            Reader::Kafka(reader) => reader.cursor(),
            Reader::Prometheus(reader) => reader.cursor(),
        }
    }

    /// Returns only if the source must stop, with the reason.
    pub async fn run(&self) -> String {
        match self {
            Reader::Kafka(reader) => reader.run().await,
            Reader::Prometheus(reader) => reader.run().await,
        }
    }

    pub fn gauges(&self, now_ms: u64) -> SourceGauges {
        match self {
            Reader::Kafka(reader) => {
                let progress = reader.progress();
                SourceGauges { is_running: progress.is_running, lag_records: progress.lag(), ..SourceGauges::default() }
            }
            Reader::Prometheus(reader) => {
                let progress = reader.progress();
                let lag_seconds = progress.read_until().map(|time| now_ms.saturating_sub(time.0) / 1000);
                SourceGauges { is_running: progress.is_running, lag_seconds, ..SourceGauges::default() }
            }
        }
    }
}
