//! Where a problem comes from. A [`Sign`] is stored with postcard, so its variants and fields keep their order.

use crate::tuning::NOTICEABLE_PART;
use hourmark_model::domain::{AppId, Route};
use serde::{Deserialize, Serialize};

/// The end of the calls that explain a problem.
#[derive(Debug, Clone, PartialEq)]
pub struct Origin {
    /// The faulty app, or the app that calls `target`.
    pub app: AppId,
    /// A database or an outside API, or a service that only `app` has trouble with.
    pub target: Option<Route>,
    /// The apps between the affected one and `app`, in that order.
    pub via: Vec<AppId>,
    /// What the last calls of that chain have shown.
    pub sign: Option<Sign>,
}

/// How the calls to an origin have changed. A usual value is `None` if the calls have no history.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Sign {
    /// They fail.
    Failing {
        /// The share of the failed calls.
        share: f64,
        /// The share before the problem.
        usual: Option<f64>,
    },
    /// They are slow.
    Slow {
        /// Their average duration.
        ms: f64,
        /// The average before the problem.
        usual: Option<f64>,
    },
    /// They no longer finish.
    Hanging,
}

impl Origin {
    /// Returns whether the chain leads to an app or through it.
    pub fn involves(&self, app: &AppId) -> bool {
        self.app == *app || self.via.contains(app)
    }

    /// Returns whether its sign differs enough from a recorded one to be written.
    pub(crate) fn has_news_for(&self, recorded: &Origin) -> bool {
        match (self.sign, recorded.sign) {
            (Some(Sign::Failing { share: new, .. }), Some(Sign::Failing { share: old, .. }))
            | (Some(Sign::Slow { ms: new, .. }), Some(Sign::Slow { ms: old, .. })) => {
                (new - old).abs() >= NOTICEABLE_PART * new.max(old)
            }
            (new, old) => new != old,
        }
    }

    /// Returns it without some apps; `None` if it is one of them.
    pub fn without(mut self, is_hidden: impl Fn(&AppId) -> bool) -> Option<Origin> {
        self.via.retain(|app| !is_hidden(app));
        (!is_hidden(&self.app)).then_some(self)
    }
}
