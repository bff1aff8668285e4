//! The definitions of the sources in the cluster's metadata.

use cluster::environment::Environment;
use cluster::{Cluster, PartitionId};
use hourmark_model::format::{SourceDefinitions, SourceId};
use hourmark_routes::admin::SourceError;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the metadata group may take: longer than an election.
const DECISION_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause in which this node learns of newer definitions.
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

/// Reads and changes the definitions. Cheap to clone.
#[derive(Clone)]
pub struct Definitions {
    pub cluster: Cluster,
    pub environment: Environment,
}

impl Definitions {
    /// Returns the revision and the definitions, as far as this node knows them.
    pub fn get(&self) -> (u64, SourceDefinitions) {
        let (revision, bytes) = self.cluster.sources();
        let definitions = SourceDefinitions::decode(&bytes).unwrap_or_else(|error| {
            self.environment.tasks.fail(error.to_string());
            SourceDefinitions::default()
        });
        (revision, definitions)
    }

    /// Applies `edit` to the newest definitions, and stores the result.
    pub async fn change<T: Send>(
        &self,
        edit: impl Fn(&mut SourceDefinitions) -> Result<T, SourceError> + Send + Sync,
    ) -> Result<T, SourceError> {
        Ok(self.revise(edit).await?.1)
    }

    /// Like [`Definitions::change`], and also returns the revision that has the result.
    pub async fn revise<T: Send>(
        &self,
        edit: impl Fn(&mut SourceDefinitions) -> Result<T, SourceError> + Send + Sync,
    ) -> Result<(u64, T), SourceError> {
        let deadline = Instant::now() + DECISION_TIMEOUT;
        while Instant::now() < deadline {
            let (revision, mut definitions) = self.get();
            let outcome = edit(&mut definitions)?;
            let changed = self.cluster.change_sources(revision, definitions.encode(), deadline).await;
            if let Some(revision) = changed.map_err(|error| SourceError::Unavailable(error.to_string()))? {
                return Ok((revision, outcome));
            }
            sleep(CONFLICT_PAUSE).await;
        }
        Err(SourceError::Unavailable("this node does not have the newest sources yet".to_owned()))
    }

    /// Returns the partition whose leader runs the reader of a source.
    pub fn home(&self, source: SourceId) -> PartitionId {
        self.cluster.slots()[source.slot()]
    }
}
