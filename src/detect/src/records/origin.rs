//! Where a problem comes from.

use crate::records::place::{Place, is_generic};
use crate::tuning::REVISED_PART;
use hourmark_model::domain::{AppId, Route};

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
    /// The operation of the calls to `target` that explains the problem.
    pub operation: Option<Operation>,
    /// What `target` is for all its callers. Without a target, the cycle of calls that `app` is in, if the problem goes around that.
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

    /// Returns its place, if other origins there are the same fault. A generic name needs the agreement of the other callers.
    pub(crate) fn common_place(&self) -> Option<Place> {
        self.place.filter(|_| self.is_shared || !self.target.as_ref().is_some_and(is_generic))
    }

    /// Returns whether it says more about the same app and target than a recorded one.
    pub(crate) fn adds_to(&self, recorded: &Origin) -> bool {
        (self.is_shared && !recorded.is_shared) || (self.operation.is_some() && recorded.operation.is_none())
    }

    /// Returns whether the chain leads to an app or through it.
    pub fn involves(&self, app: &AppId) -> bool {
        self.app == *app || self.via.contains(app)
    }

    /// Returns whether it differs enough from a recorded one with the same app and target to be written.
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

    /// Returns it without some apps; `None` if it is one of them.
    pub fn without(mut self, is_hidden: impl Fn(&AppId) -> bool) -> Option<Origin> {
        self.via.retain(|app| !is_hidden(app));
        (!is_hidden(&self.app)).then_some(self)
    }
}
