//! Which groups this node leads and may serve.

use cluster_base::history::{self, Observation};
use cluster_base::{GroupId, PartitionId, Term};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// The leaderships of a node. Cheap to clone, and all clones share the same state.
#[derive(Clone)]
pub struct Leaderships {
    metadata: Arc<watch::Sender<Option<Term>>>,
    partitions: Arc<watch::Sender<BTreeMap<PartitionId, Term>>>,
}

impl Default for Leaderships {
    fn default() -> Self {
        Leaderships { metadata: Arc::new(watch::Sender::default()), partitions: Arc::new(watch::Sender::default()) }
    }
}

impl Leaderships {
    /// Returns the term in which this node leads the group, or `None` if this node does not lead.
    pub fn of(&self, group: GroupId) -> Option<Term> {
        match group.partition() {
            Some(partition) => self.partitions.borrow().get(&partition).copied(),
            None => *self.metadata.borrow(),
        }
    }

    /// Returns a watch of the partitions that this node leads, with their terms.
    pub fn partitions(&self) -> watch::Receiver<BTreeMap<PartitionId, Term>> {
        self.partitions.subscribe()
    }

    /// Notes that this node leads the group in that term, or does not lead it.
    pub fn publish(&self, group: GroupId, term: Option<Term>) {
        let is_news = match group.partition() {
            None => self.metadata.send_if_modified(|known| std::mem::replace(known, term) != term),
            Some(partition) => self.partitions.send_if_modified(|known| match term {
                Some(term) => known.insert(partition, term) != Some(term),
                None => known.remove(&partition).is_some(),
            }),
        };
        match term {
            Some(term) if is_news => {
                tracing::debug!(group = group.0, term = term.0, "leads");
                history::record(Observation::LeadershipGained { group, term });
            }
            None if is_news => {
                tracing::debug!(group = group.0, "no longer the leader");
                history::record(Observation::LeadershipLost { group });
            }
            _ => {}
        }
    }
}
