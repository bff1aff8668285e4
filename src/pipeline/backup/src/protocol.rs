//! The HTTP routes of [`Source`] and [`Destination`], and the client that implements both traits with them.
//!
//! Each route is a `POST`. Its request is the arguments of the method and its response the result, both as a sealed layout (version 1,
//! CRC32C) in postcard. An error is a problem document with status 503, 410 or 409, in the order of [`ClusterError`]'s variants.

use crate::cluster::{
    Checksums, ClusterError, Destination, Export, ExportPage, Metadata, PartitionStatus, Plan, Source,
};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use hourmark_model::format::{RestorePhase, RestoreStep, codec};
use hourmark_model::segment::PeriodSummary;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The route of [`Source::open`].
pub const OPEN: &str = "/v1/backup/exports";
/// The same route as a client requests it. The parameter says that the client can read the chunks of segments.
pub const OPEN_CHUNKS: &str = "/v1/backup/exports?chunks=true";
/// The route of [`Source::skip_unchanged`].
pub const UNCHANGED: &str = "/v1/backup/unchanged";
/// The route of [`Source::page`].
pub const PAGE: &str = "/v1/backup/pages";
/// The route of [`Source::metadata`].
pub const METADATA: &str = "/v1/backup/metadata";
/// The same route for [`Source::metadata_and_incidents`].
pub const METADATA_AND_INCIDENTS: &str = "/v1/backup/metadata?incidents=true";
/// The route of [`Source::complete`].
pub const COMPLETE: &str = "/v1/backup/complete";
/// The route of [`Destination::begin`].
pub const BEGIN: &str = "/v1/restore/begin";
/// The route of [`Destination::add`].
pub const ADD: &str = "/v1/restore/records";
/// The route of [`Destination::finish`].
pub const FINISH: &str = "/v1/restore/finish";

/// The content type of requests and responses.
pub const MEDIA_TYPE: &str = "application/octet-stream";

const LAYOUT: &str = "backup message";
const VERSION: u8 = 1;

/// Sends requests to the nodes of one cluster.
#[async_trait]
pub trait Http: Send + Sync {
    /// Posts a body to any node, and returns the body of a successful response. No response is [`ClusterError::Unavailable`].
    async fn post(&self, path: &'static str, body: Bytes) -> Result<Bytes, ClusterError>;
}

/// A cluster that is reached over HTTP.
pub struct Remote(pub Box<dyn Http>);

/// Returns the error for a client that cannot read the chunks of segments.
pub fn outdated_command() -> ClusterError {
    ClusterError::Rejected("this `hourmark backup` is too old for the cluster; use the cluster's version".to_owned())
}

/// Writes a request or a response.
pub fn encode(message: &impl Serialize) -> Bytes {
    codec::seal_value(VERSION, message)
}

/// Reads a request or a response.
pub fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, ClusterError> {
    codec::open(LAYOUT, VERSION, body).and_then(codec::Reader::last_value).map_err(|error| {
        ClusterError::Rejected(format!("{error}; use the same version of Hourmark for the command and the cluster"))
    })
}

/// Like [`encode`], and appends the incidents if there are any. Without them, older versions can read the message.
pub fn encode_with_incidents(message: &impl Serialize, incidents: &Bytes) -> Bytes {
    if incidents.is_empty() { encode(message) } else { encode(&(message, incidents)) }
}

/// Reads a message, and the incidents that may follow it.
pub fn decode_with_incidents<T: DeserializeOwned>(body: &[u8]) -> Result<(T, Bytes), ClusterError> {
    decode::<(T, Bytes)>(body).or_else(|_| decode::<T>(body).map(|message| (message, Bytes::new())))
}

#[async_trait]
impl Source for Remote {
    async fn open(&self, partition: Option<PartitionId>) -> Result<Vec<Export>, ClusterError> {
        decode(&self.0.post(OPEN_CHUNKS, encode(&partition)).await?)
    }

    async fn skip_unchanged(
        &self,
        export: Export,
        earlier: &[PeriodSummary],
    ) -> Result<Option<Checksums>, ClusterError> {
        decode(&self.0.post(UNCHANGED, encode(&(export, earlier))).await?)
    }

    async fn page(&self, export: Export, number: u64) -> Result<ExportPage, ClusterError> {
        decode(&self.0.post(PAGE, encode(&(export, number))).await?)
    }

    async fn metadata(&self) -> Result<Metadata, ClusterError> {
        decode(&self.0.post(METADATA, encode(&())).await?)
    }

    async fn metadata_and_incidents(&self) -> Result<(Metadata, Bytes), ClusterError> {
        decode_with_incidents(&self.0.post(METADATA_AND_INCIDENTS, encode(&())).await?)
    }

    async fn complete(&self, began_ms: u64) -> Result<(), ClusterError> {
        decode(&self.0.post(COMPLETE, encode(&began_ms)).await?)
    }
}

#[async_trait]
impl Destination for Remote {
    async fn begin(&self, plan: &Plan, incidents: &Bytes) -> Result<Vec<PartitionStatus>, ClusterError> {
        decode(&self.0.post(BEGIN, encode_with_incidents(plan, incidents)).await?)
    }

    async fn add(&self, partition: PartitionId, step: RestoreStep) -> Result<RestorePhase, ClusterError> {
        decode(&self.0.post(ADD, encode(&(partition, step))).await?)
    }

    async fn finish(&self, plan: &Plan) -> Result<(), ClusterError> {
        decode(&self.0.post(FINISH, encode(plan)).await?)
    }
}
