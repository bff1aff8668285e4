//! The definition of a source that reads Prometheus. It is stored with postcard, as a part of
//! [`SourceDefinitions`](super::SourceDefinitions).

use super::source_id::SourceId;
use super::source_state::{CountedOffsets, SourceMode, revealed};
use super::topic_positions::TopicOffsets;
use crate::domain::{MS_PER_MINUTE, Minute};
use cluster_base::Secret;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What a source reads from Prometheus, and whether it should run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrometheusSource {
    /// The ID under which partitions store its offsets.
    pub id: SourceId,
    /// How to reach Prometheus.
    pub server: PrometheusServer,
    /// It selects the partition of each request, so it changes only while all partitions have the same offsets.
    pub selection: PrometheusSelection,
    /// The first minute of its history.
    pub since: Minute,
    /// The first minute after its history.
    pub live_from: Minute,
    /// Scrapes before these offsets are not read.
    pub start: TopicOffsets,
    /// Whether it should run.
    pub mode: SourceMode,
    /// The events after `start` that a restored backup already has.
    pub counted: Vec<CountedOffsets>,
}

/// How to connect to a server with the API of Prometheus.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrometheusServer {
    /// What precedes `/api/v1/`. It has no login and no query.
    pub url: String,
    /// The headers of each request, such as the login and the tenant.
    pub headers: Vec<Header>,
    /// The CA certificates in PEM; `None` for those of the node's operating system.
    pub ca: Option<String>,
    /// What the node shows if the server asks for a certificate.
    pub client: Option<ClientCertificate>,
}

/// An HTTP header. Any of them may be a credential.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Its name, in lower case.
    pub name: String,
    /// Empty only in a backup.
    #[serde(with = "revealed")]
    pub value: Secret,
}

/// A certificate chain and its private key, in PEM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientCertificate {
    /// Only certificates.
    pub chain: String,
    /// Empty only in a backup.
    #[serde(with = "revealed")]
    pub key: Secret,
}

/// Which histograms a source reads, and how it names their apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrometheusSelection {
    /// The only histogram to read, without `_bucket`; `None` for the usual ones.
    pub metric: Option<String>,
    /// The label that names the app in preference to the usual ones.
    pub app_label: Option<String>,
    /// PromQL's matchers for the labels of targets, without braces.
    pub matchers: Option<String>,
    /// The jobs that only scraped the processes of other jobs when the source was added.
    pub ignored_jobs: BTreeSet<String>,
    /// Whether it names apps `ENVIRONMENT/APP`.
    pub splits_environments: bool,
}

impl PrometheusSource {
    /// A source lags if it has not read the scrapes up to this age. With a scrape a minute, it is up to two minutes behind.
    pub const LAG_MS_MAX: u64 = 3 * MS_PER_MINUTE;

    /// A request is in the next scrape after it, so the requests end up to this long before the scrapes that have been read. It is
    /// Prometheus's default interval, and most servers scrape more often.
    pub const SCRAPE_INTERVAL_MS: u64 = MS_PER_MINUTE;
}

impl PrometheusServer {
    /// Removes what a backup must not have.
    pub fn remove_secrets(&mut self) {
        let values = self.headers.iter_mut().map(|header| &mut header.value);
        values.chain(self.client.as_mut().map(|client| &mut client.key)).for_each(|secret| *secret = Secret::new(""));
    }

    /// Returns whether it comes from a backup, and has had secrets. Without a tenant's header, it could read other data.
    pub fn lacks_secrets(&self) -> bool {
        let values = self.headers.iter().map(|header| &header.value);
        values.chain(self.client.as_ref().map(|client| &client.key)).any(|secret| secret.reveal().is_empty())
    }
}
