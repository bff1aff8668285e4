//! The handle that joins a node's queries with the cluster's incidents.

use bytes::Bytes;
use futures::future::BoxFuture;
use hourmark_detect::{Finding, Known};
use hourmark_query::Query;
use std::sync::Arc;

/// Sends a request to the node that runs the evaluator, which responds with [`Attention::serve_latest`].
pub type AskEvaluator = Arc<dyn Fn(Bytes) -> BoxFuture<'static, Option<Bytes>> + Send + Sync>;

/// Returns why no app may be checked for problems at the moment.
pub type DetectionPause = Arc<dyn Fn() -> Option<String> + Send + Sync>;

/// Returns whether a mute covers a problem at the moment.
type IsMuted = Arc<dyn Fn(&Finding) -> bool + Send + Sync>;

/// Lists problems at this node. Cheap to clone.
#[derive(Clone)]
pub struct Attention {
    pub(crate) query: Query,
    /// Returns the incidents and objectives of the cluster.
    pub(crate) known: Arc<dyn Fn() -> Arc<Known> + Send + Sync>,
    pub(crate) evaluator: Option<AskEvaluator>,
    pub(crate) is_muted: IsMuted,
    detection_pause: Option<DetectionPause>,
}

impl Attention {
    /// Returns a handle that reads through `query`, and knows no incidents.
    pub fn new(query: Query) -> Attention {
        Attention {
            query,
            known: Arc::new(Arc::default),
            evaluator: None,
            is_muted: Arc::new(|_| false),
            detection_pause: None,
        }
    }

    /// Returns a handle whose lists include the cluster's incidents and objectives, and can come from the evaluator.
    #[must_use]
    pub fn with_incidents(
        self,
        known: Arc<dyn Fn() -> Arc<Known> + Send + Sync>,
        evaluator: AskEvaluator,
    ) -> Attention {
        Attention { known, evaluator: Some(evaluator), ..self }
    }

    /// Returns a handle whose lists say which incidents are muted.
    #[must_use]
    pub fn with_mutes(self, is_muted: impl Fn(&Finding) -> bool + Send + Sync + 'static) -> Attention {
        Attention { is_muted: Arc::new(is_muted), ..self }
    }

    /// Returns a handle that checks no app for problems while `reason` returns a sentence.
    #[must_use]
    pub fn with_detection_pause(self, reason: DetectionPause) -> Attention {
        Attention { detection_pause: Some(reason), ..self }
    }

    /// Returns a handle that reads through the query of one request, so that the limits of that request apply.
    #[must_use]
    pub fn with_query(self, query: Query) -> Attention {
        Attention { query, ..self }
    }

    /// Returns why no app may be checked for problems at the moment.
    pub fn detection_pause(&self) -> Option<String> {
        self.detection_pause.as_ref()?()
    }
}
