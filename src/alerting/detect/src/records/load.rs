//! More requests or calls than usual. More load is not a problem by itself, but can explain a problem.

use crate::tuning::REVISED_PART;
use hourmark_model::domain::{AppId, Route};

/// The load that has grown while an app has a problem.
#[derive(Debug, Clone, PartialEq)]
pub struct Load {
    /// The app's target that gets the load, or `None` if the app itself gets it.
    pub target: Option<Route>,
    /// The only app behind that target.
    pub callee: Option<AppId>,
    /// The rate, divided by the rate before the problem. It is 0 for a target that had no calls then.
    pub factor: f64,
    /// The app that sends most of the increase.
    pub sender: Option<AppId>,
    /// Present if the sender makes more calls for each of its own requests, as with retries or an N+1 query.
    pub repetition: Option<Repetition>,
    /// The operation of most of the further calls. It is known only if the app with the problem is the sender.
    pub operation: Option<Route>,
}

/// How many calls an app makes for each of its requests.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Repetition {
    /// During the problem.
    pub now: f64,
    /// Before the problem.
    pub usual: f64,
}

impl Load {
    /// Returns whether this load differs enough from `recorded` to justify a write.
    pub(crate) fn has_news_for(&self, recorded: &Load) -> bool {
        (&self.target, &self.sender, self.repetition.is_some())
            != (&recorded.target, &recorded.sender, recorded.repetition.is_some())
            || (self.factor - recorded.factor).abs() > REVISED_PART * self.factor.max(recorded.factor)
    }

    /// Returns the load without any information about hidden apps, or `None` if nothing can be shown.
    pub(crate) fn without(mut self, is_hidden: impl Fn(&AppId) -> bool) -> Option<Load> {
        self.callee.take_if(|callee| is_hidden(callee));
        match &self.sender {
            // A hidden app's calls to a target must not be revealed, so the load on a target is dropped entirely.
            Some(sender) if is_hidden(sender) => {
                self.target.is_none().then_some(Load { sender: None, repetition: None, ..self })
            }
            _ => Some(self),
        }
    }
}
