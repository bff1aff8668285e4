//! Where a problem comes from.

use crate::tuning::REVISED_PART;
use hourmark_analysis::place::{Place, is_generic};
use hourmark_model::domain::{AppId, Route};

/// The end of the chain of calls that explains a problem.
#[derive(Debug, Clone, PartialEq)]
pub struct Origin {
    /// The faulty app, or the app that calls `target`.
    pub app: AppId,
    /// A database or an outside API, or a service that only `app` has trouble with.
    pub target: Option<Route>,
    /// The apps between the affected app and `app`, in that order.
    pub via: Vec<AppId>,
    /// What the last calls of that chain have shown.
    pub sign: Option<Sign>,
    /// The operation of the calls to `target` that explains the problem.
    pub operation: Option<Operation>,
    /// Identifies `target` across all its callers. Without a target, identifies the cycle of calls that contains `app`, if the problem
    /// travels around that cycle.
    pub place: Option<Place>,
    /// Whether other callers of `target` have been seen to suffer from it too.
    pub is_shared: bool,
}

/// A part of the calls to a target, such as one query.
#[derive(Debug, Clone, PartialEq)]
pub struct Operation {
    /// Its name.
    pub name: Route,
    /// What its calls have shown.
    pub sign: Sign,
}

/// How the calls to an origin have changed. A usual value is `None` if the calls have no history.
#[derive(Debug, Clone, Copy, PartialEq)]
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
    /// The app no longer makes them, although it has requests.
    Stopped,
}

impl Origin {
    /// Returns an origin in an app, of which nothing else is known.
    pub fn new(app: AppId) -> Origin {
        Origin { app, target: None, via: Vec::new(), sign: None, operation: None, place: None, is_shared: false }
    }

    /// Returns the origin's place, if other origins at that place are the same fault. For a generic name, this holds only if other callers
    /// suffer too.
    pub(crate) fn common_place(&self) -> Option<Place> {
        self.place.filter(|_| self.is_shared || !self.target.as_ref().is_some_and(is_generic))
    }

    /// Returns whether this origin adds information to `recorded`, which has the same app and target.
    pub(crate) fn adds_to(&self, recorded: &Origin) -> bool {
        (self.is_shared && !recorded.is_shared) || (self.operation.is_some() && recorded.operation.is_none())
    }

    /// Returns whether the chain of calls leads to `app` or through it.
    pub fn involves(&self, app: &AppId) -> bool {
        self.app == *app || self.via.contains(app)
    }

    /// Returns whether this origin differs enough from `recorded`, which has the same app and target, to justify a write.
    pub(crate) fn has_news_for(&self, recorded: &Origin) -> bool {
        let [name, recorded_name] =
            [self, recorded].map(|origin| origin.operation.as_ref().map(|operation| &operation.name));
        self.adds_to(recorded)
            || name != recorded_name
            || match (self.sign, recorded.sign) {
                (Some(Sign::Failing { share: new, .. }), Some(Sign::Failing { share: old, .. }))
                | (Some(Sign::Slow { ms: new, .. }), Some(Sign::Slow { ms: old, .. })) => {
                    (new - old).abs() >= REVISED_PART * new.max(old)
                }
                (new, old) => new != old,
            }
    }

    /// Removes hidden apps from the chain of calls. Returns `None` if the origin's own app is hidden.
    pub fn without(mut self, is_hidden: impl Fn(&AppId) -> bool) -> Option<Origin> {
        self.via.retain(|app| !is_hidden(app));
        (!is_hidden(&self.app)).then_some(self)
    }
}
