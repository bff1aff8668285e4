//! The reasons to discard a change that the statistics have found. The scoreboard turns off each veto in turn, to show that some case needs
//! it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// A reason why a statistically certain change is not an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Veto {
    /// Earlier days had the same rise at about this time, and it is not critical.
    DailyRise,
    /// The series often has spikes of this length, and this spike is not critical.
    UsualSpike,
    /// The newest minutes are healthy again.
    RiseIsOver,
    /// The app is slower only because its slow routes are called more often.
    ChangeOfMix,
    /// A new instance or version is only as bad as the one that it replaces.
    ReplacedLabel,
    /// The bad instance or version has no requests any more.
    RemovedLabel,
    /// A label's value has no history, and differs only a little from its app.
    NewLabel,
    /// The worst value of a label is no worse than the others.
    LabelLikeOthers,
    /// Earlier days had the same gap at about this time, and it does not look like a crash.
    DailyGap,
    /// The series often pauses for this long.
    UsualPause,
    /// The series often has dips of this size.
    UsualDip,
    /// The traffic has only returned to normal after a spike.
    EndOfSpike,
    /// A route has lost its traffic together with the rest of its app, or has lost only a part of its traffic.
    RouteWithApp,
    /// New routes, or other values of a label, have taken over the missing traffic.
    RenamedRoute,
    /// The traffic counts for another name of the app, because `split_environments` has changed.
    RenamedApp,
    /// The hours of earlier days, whose minutes are gone, show the same pattern.
    ForgottenPattern,
    /// The app's events often arrive this late.
    LateSender,
    /// The cluster itself could not accept the missing events.
    OwnOutage,
    /// The finding is only a side effect of a more severe problem.
    SideEffect,
}

/// Applies the vetoes of a check, and remembers which have discarded something. Clones share that memory.
#[derive(Debug, Clone, Default)]
pub struct Vetoes {
    disabled: Option<Veto>,
    used: Arc<AtomicU32>,
}

impl Veto {
    /// All vetoes.
    pub const ALL: &[Veto] = &[
        Veto::DailyRise,
        Veto::UsualSpike,
        Veto::RiseIsOver,
        Veto::ChangeOfMix,
        Veto::ReplacedLabel,
        Veto::RemovedLabel,
        Veto::NewLabel,
        Veto::LabelLikeOthers,
        Veto::DailyGap,
        Veto::UsualPause,
        Veto::UsualDip,
        Veto::EndOfSpike,
        Veto::RouteWithApp,
        Veto::RenamedRoute,
        Veto::RenamedApp,
        Veto::ForgottenPattern,
        Veto::LateSender,
        Veto::OwnOutage,
        Veto::SideEffect,
    ];
}

impl Vetoes {
    /// Returns a set in which every veto except `veto` applies.
    pub fn without(veto: Veto) -> Vetoes {
        Vetoes { disabled: Some(veto), ..Vetoes::default() }
    }

    /// Returns whether a veto has applied so far. If not, turning it off would have changed nothing.
    pub fn was_used(&self, veto: Veto) -> bool {
        self.used.load(Ordering::Relaxed) & (1 << veto as u32) != 0
    }

    /// Returns whether a veto applies, given whether its condition holds.
    pub(crate) fn apply(&self, veto: Veto, holds: bool) -> bool {
        let applies = holds && self.disabled != Some(veto);
        if applies {
            self.used.fetch_or(1 << veto as u32, Ordering::Relaxed);
        }
        applies
    }
}
