//! Decides whether a problem does enough harm to wake someone. Pure. `docs/guides/alerting.md` has these rules as one table.
//!
//! The rules count only the requests of production. An incident never becomes less severe while it is open.

/// Failing this share of an app's requests is critical immediately.
const CRITICAL_SHARE: f64 = 0.5;

/// Errors are critical once they add up to this many minutes of traffic within an hour: 0.864 minutes, or 52 seconds of a total outage.
/// That is the fast burn of a 99.9% objective.
const ERROR_MINUTES: f64 = 14.4 * 0.001 * 60.0;

/// A shorter silence ends before anyone can react.
pub const HARMFUL_SILENT_MINUTES: f64 = 3.0;

/// The harm of an incident.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Harm {
    /// Why the incident is critical or not.
    pub reason: Reason,
    /// For lost traffic, the requests per minute that the app dependably has at this time. `None` if the app's traffic is not dependable.
    pub floor: Option<f64>,
    /// Whether the problem has returned soon after a recovery. The incident then stays open between its episodes.
    pub is_relapse: bool,
}

/// Why an incident is critical or not, the least severe first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The demand has changed. Only webhooks are told.
    Demand,
    /// Production is not affected.
    Staging,
    /// No limit is reached so far.
    Minor,
    /// Half of the app's requests fail.
    Outage,
    /// A smaller share of errors has lasted long enough to add up to the limit.
    Errors,
    /// The app or a part of it has lost most of its good requests, because they are several times slower.
    Slowdown,
    /// A dependable app, or a route with an objective, has stopped.
    Silence,
    /// The app or a part of it has lost most of its good requests in another way.
    LostTraffic,
    /// The budget of an objective burns quickly.
    Budget,
}

/// One minute of an incident, in production.
#[derive(Debug, Clone, Copy)]
pub struct Toll {
    /// The requests of the whole app.
    pub requests: f64,
    /// The bad requests of this incident.
    pub bad: f64,
    /// How many bad requests would be usual.
    pub usual: f64,
}

impl Reason {
    /// Returns whether someone should be woken.
    pub fn is_critical(self) -> bool {
        self > Reason::Minor
    }

    /// Returns the reason of an open incident after another judgment.
    pub(crate) fn followed_by(self, next: Reason) -> Reason {
        if self.is_critical() { self } else { self.max(next) }
    }
}

/// Judges the failures of at most an hour, which span `minutes`. `newest` are the minutes of the current reading.
pub fn of_errors(tolls: &[Toll], newest: &[Toll], minutes: f64) -> Reason {
    let added: f64 = tolls.iter().map(|toll| toll.bad - toll.usual).sum();
    let rate = tolls.iter().map(|toll| toll.requests).sum::<f64>() / minutes;
    if is_mostly_bad(newest) {
        Reason::Outage
    } else if added > ERROR_MINUTES * rate {
        Reason::Errors
    } else {
        Reason::Minor
    }
}

fn is_mostly_bad(tolls: &[Toll]) -> bool {
    let bad: f64 = tolls.iter().map(|toll| toll.bad).sum();
    bad > 0.0 && bad >= CRITICAL_SHARE * tolls.iter().map(|toll| toll.requests).sum::<f64>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tolls(minutes: usize, bad: f64) -> Vec<Toll> {
        vec![Toll { requests: 100.0, bad, usual: 1.0 }; minutes]
    }

    #[test]
    fn errors_need_a_size_or_a_duration() {
        let errors = |(minutes, bad)| of_errors(&tolls(minutes, bad), &tolls(1, bad), minutes as f64);
        assert_eq!(
            [(1, 50.0), (9, 11.0), (8, 11.0), (60, 2.0)].map(errors),
            [Reason::Outage, Reason::Errors, Reason::Minor, Reason::Minor]
        );
    }
}
