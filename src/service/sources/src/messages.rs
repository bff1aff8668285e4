//! What nodes request from a partition's leader about a source.
//!
//! A [`Request`] and its response are sealed layouts (version 129, CRC32C) in postcard. The first byte tells them from other requests.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::{Cluster, NodeId, PartitionId, Target};
use futures::future::try_join_all;
use hourmark_kafka::consumer::Progress;
use hourmark_model::format::codec::{self, Reader};
use hourmark_model::format::{
    NodeRequest, PrometheusSource, RecordCounts, SourceId, SourceMode, TopicOffsets, next_offsets,
};
use hourmark_pull::StoredOffsets;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, timeout};

const LAYOUT: &str = "message about a source";
const VERSION: u8 = NodeRequest::Sources as u8;
const _: () = assert!(VERSION != hourmark_query::MESSAGE_VERSION);

/// Longer than an election.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(10);
/// A status must be quick also without a majority.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);

/// A request. The response is `None` if the node cannot serve it now.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum Request {
    /// For the partition's [`TopicOffsets`].
    Offsets(SourceId),
    /// For the node's ID and the [`Progress`] of its reader.
    Progress(SourceId),
    /// For the [`RecordCounts`] of its reader.
    Counts(SourceId),
    /// Like [`Request::Progress`], for a source that reads Prometheus.
    PrometheusProgress(SourceId),
}

pub fn encode(message: &impl Serialize) -> Bytes {
    codec::seal_value(VERSION, message)
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    codec::open(LAYOUT, VERSION, bytes).and_then(Reader::last_value).ok()
}

/// Returns where the reader of a source runs and how far it is; `None` if the leader of `home` does not report one soon.
pub async fn progress(cluster: &Cluster, home: PartitionId, source: SourceId) -> Option<(NodeId, Progress)> {
    call_reader(cluster, home, Request::Progress(source)).await
}

/// Returns where the reader of a source for Prometheus runs, and how far the source is. Without a reader, its stored offsets say that.
/// What is not reported soon is missing.
pub async fn prometheus_progress(
    cluster: &Cluster,
    home: PartitionId,
    source: &PrometheusSource,
) -> (Option<NodeId>, hourmark_prometheus::Progress) {
    if source.mode == SourceMode::Active {
        let (node, progress) = call_reader(cluster, home, Request::PrometheusProgress(source.id)).await.unzip();
        return (node, progress.unwrap_or_default());
    }
    let offsets = stored_offsets(cluster, source.id).await;
    let offsets = offsets.map(|stored| hourmark_prometheus::positions(&next_offsets(&source.start, &stored)));
    (None, hourmark_prometheus::Progress { offsets: offsets.unwrap_or_default(), ..Default::default() })
}

/// Like [`progress`] for the reader's counts.
pub async fn counts(cluster: &Cluster, home: PartitionId, source: SourceId) -> Option<RecordCounts> {
    call_reader(cluster, home, Request::Counts(source)).await
}

async fn call_reader<T: DeserializeOwned>(cluster: &Cluster, home: PartitionId, request: Request) -> Option<T> {
    let request = encode(&request);
    let response = cluster.call(home, Target::Leader, request, Instant::now() + PROGRESS_TIMEOUT).await.ok()?;
    decode::<Option<T>>(&response).flatten()
}

/// Returns the stored offsets of a source in each partition; `None` if a leader does not report them soon.
pub async fn stored_offsets(cluster: &Cluster, source: SourceId) -> Option<Vec<TopicOffsets>> {
    let leaders = LeaderOffsets(cluster.clone());
    let requests: Vec<_> =
        cluster.partitions().into_iter().map(|partition| leaders.offsets(partition, source)).collect();
    let stored = timeout(PROGRESS_TIMEOUT, try_join_all(requests)).await;
    stored.ok()?.ok()
}

/// Requests stored offsets from the leaders.
pub struct LeaderOffsets(pub Cluster);

#[async_trait]
impl StoredOffsets for LeaderOffsets {
    async fn offsets(&self, partition: PartitionId, source: SourceId) -> Result<TopicOffsets, String> {
        let request = encode(&Request::Offsets(source));
        let response = self.0.call(partition, Target::Leader, request, Instant::now() + OFFSETS_TIMEOUT).await;
        let failed = |why: String| format!("cannot load the offsets from Hourmark partition {partition}: {why}");
        let response = response.map_err(|error| failed(error.to_string()))?;
        decode::<Option<TopicOffsets>>(&response).flatten().ok_or_else(|| failed("its leader is changing".to_owned()))
    }
}
