//! The retention in the cluster's changeable settings: a sealed layout (version 1, CRC32C) of a [`Retention`] in postcard.

use crate::domain::{EventTime, Expiry, Retention};
use crate::format::codec;
use bytes::Bytes;
use cluster::Cluster;
use cluster::environment::{Environment, lock};
use std::sync::{Arc, Mutex};

const VERSION: u8 = 1;

/// Says what has expired by this node's clock and its copy of the settings. Cheap to clone.
#[derive(Clone)]
pub struct CurrentExpiry {
    cluster: Cluster,
    environment: Environment,
    /// Each request asks, so it is decoded only when something has changed.
    last: Arc<Mutex<Arc<Expiry>>>,
}

impl CurrentExpiry {
    /// Follows the settings of `cluster`.
    pub fn new(cluster: &Cluster, environment: &Environment) -> CurrentExpiry {
        CurrentExpiry { cluster: cluster.clone(), environment: environment.clone(), last: Arc::default() }
    }

    /// The expiry now; `None` if no retention was ever set.
    pub fn get(&self) -> Option<Arc<Expiry>> {
        let (revision, settings) = Some(self.cluster.changeable_settings()).filter(|(revision, _)| *revision > 0)?;
        let (now, mut last) = (EventTime(self.environment.clock.stamp_ms()).hour(), lock(&self.last));
        if (last.revision, last.now) != (revision, now) {
            match codec::open("settings", VERSION, &settings).and_then(codec::Reader::last_value) {
                Ok(retention) => *last = Arc::new(Expiry { revision, retention, now }),
                Err(error) => self.environment.tasks.fail(error.to_string()),
            }
        }
        Some(Arc::clone(&last))
    }
}

/// The settings with this retention.
pub fn encode(retention: &Retention) -> Bytes {
    codec::seal_value(VERSION, retention)
}
