//! What the handlers of this module share.

use crate::admin::source::Source;
use hourmark_metrics::Metrics;
use std::sync::Arc;
use std::time::Duration;

/// How soon to ask again whether a node is ready.
pub const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The state of all handlers.
#[derive(Clone)]
pub struct Admin {
    /// Knows the answers.
    pub source: Arc<dyn Source>,
    /// Counts and shows what happens on this node.
    pub metrics: Metrics,
}
