//! Compares a series of requests or calls during a problem with the time before. Pure.

use crate::measures::statistics::{Tally, evidence_below};
use crate::measures::symptom::{Symptom, weight};
use crate::measures::usual::grown;
use crate::records::load::Repetition;
use crate::records::origin::Sign;
use crate::tuning::{
    CLEAR, HITS_MIN, LIKELY, LOAD_FACTOR, MOST, NOTICEABLE_PART, SLOW_STEPS, SLOWDOWN, SLOWDOWN_MS, STOPPED_FRACTION,
};
use hourmark_model::domain::{OutcomeKind, Rollup, SketchConfig, ms_from_ns};

/// What a problem adds to a series. Unlike quantiles, these quantities can be summed along a chain of calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Harm {
    Failures,
    /// Failures count too, because OpenTelemetry marks a call with a 4xx status as failed.
    Rejections,
    Time,
}

/// A series before and during a problem. Any rollup can be empty.
#[derive(Debug, Clone, Default)]
pub struct Shift {
    pub before: Rollup,
    /// The last minutes of `before`.
    pub shortly_before: Rollup,
    pub during: Rollup,
    /// The length of the second period, divided by that of the first.
    pub scale: f64,
    /// The factor by which the counts have grown only because their weights have changed. `None` stands for 1.
    pub recount: Option<f64>,
}

impl Harm {
    /// Returns the share of bad events, or their average duration in ms.
    pub fn mean(self, rollup: &Rollup, sketch: &SketchConfig) -> Option<f64> {
        (rollup.count() > 0).then(|| match self {
            Harm::Time => ms_from_ns(rollup.sum_ns()) / rollup.count() as f64,
            Harm::Failures | Harm::Rejections => self.errors(rollup, sketch).share(),
        })
    }

    fn errors(self, rollup: &Rollup, sketch: &SketchConfig) -> Tally {
        let mut tally = Symptom::Failed.tally(rollup, sketch);
        if self == Harm::Rejections {
            tally.hits += Symptom::Rejected.tally(rollup, sketch).share() * (tally.trials - tally.hits);
        }
        tally
    }
}

impl Shift {
    /// Returns the share of bad series among those that can be compared; `None` if there are none.
    pub fn bad_share<'s>(all: impl Iterator<Item = &'s Shift>, harm: Harm, sketch: &SketchConfig) -> Option<f64> {
        let known: Vec<&Shift> = all.filter(|calls| calls.before.count() > 0 && calls.during.count() > 0).collect();
        let bad = known.iter().filter(|calls| calls.is_bad(harm, sketch)).count();
        (!known.is_empty()).then(|| bad as f64 / known.len() as f64)
    }

    /// Returns the errors or the total time that the current number of events would have had before the problem.
    pub fn expected_harm(&self, harm: Harm, sketch: &SketchConfig) -> f64 {
        harm.mean(&self.before, sketch).unwrap_or(0.0) * self.during.count() as f64
    }

    /// Returns the errors or the total time in excess of [`Shift::expected_harm`].
    pub fn added(&self, harm: Harm, sketch: &SketchConfig) -> f64 {
        harm.mean(&self.during, sketch).unwrap_or(0.0) * self.during.count() as f64 - self.expected_harm(harm, sketch)
    }

    /// Returns whether the series has more bad events than chance explains, however small the rise is.
    pub fn has_risen(&self, harm: Harm, sketch: &SketchConfig) -> bool {
        if self.before.count() == 0 || self.during.count() == 0 {
            return false;
        }
        if harm != Harm::Time {
            return harm.errors(&self.during, sketch).evidence_above(harm.errors(&self.before, sketch)) >= LIKELY;
        }
        SLOW_STEPS.iter().any(|step| {
            let limit = step.limit(&self.before, sketch);
            // Unlike the symptom of a slowdown, this includes timeouts.
            let slow = |rollup: &Rollup| Tally {
                hits: (rollup.count() - rollup.stored_below(limit, sketch).high) as f64 / weight(rollup),
                trials: rollup.events() as f64,
            };
            slow(&self.during).evidence_above(slow(&self.before)) >= LIKELY
        })
    }

    /// Returns whether the series has risen beyond chance, and by as much as an incident requires.
    pub fn is_bad(&self, harm: Harm, sketch: &SketchConfig) -> bool {
        self.has_risen(harm, sketch) && !self.is_tolerable(harm, sketch)
    }

    /// Returns whether the series clearly fails or is slow.
    pub fn is_harmed(&self, sketch: &SketchConfig) -> bool {
        [Harm::Failures, Harm::Time].into_iter().any(|harm| self.is_bad(harm, sketch))
    }

    /// Returns whether the series has enough events to show that it is as healthy as before.
    pub fn is_fine(&self, sketch: &SketchConfig) -> bool {
        self.during.events() as f64 >= HITS_MIN
            && self.is_tolerable(Harm::Time, sketch)
            && !self.is_bad(Harm::Failures, sketch)
            && self.added(Harm::Failures, sketch) < NOTICEABLE_PART * self.during.count() as f64
    }

    /// Returns whether the series was already failing or slow before the problem began, and has not become worse since.
    pub fn was_harmed_before(&self, sketch: &SketchConfig) -> bool {
        let earlier = Shift { before: self.before.clone(), during: self.shortly_before.clone(), ..Shift::default() };
        let since = Shift { before: self.shortly_before.clone(), during: self.during.clone(), ..Shift::default() };
        earlier.is_harmed(sketch) && !since.is_harmed(sketch)
    }

    fn is_tolerable(&self, harm: Harm, sketch: &SketchConfig) -> bool {
        let tolerated = |usual: f64| match harm {
            Harm::Time => (usual * SLOWDOWN).max(usual + SLOWDOWN_MS),
            Harm::Failures | Harm::Rejections => grown(usual),
        };
        harm.mean(&self.during, sketch) < harm.mean(&self.before, sketch).map(tolerated)
    }

    /// Returns whether a series that was already bad has clearly become worse.
    pub fn has_grown(&self, harm: Harm, sketch: &SketchConfig) -> bool {
        let is_clear = match harm {
            Harm::Time => self.has_risen(harm, sketch),
            _ => harm.errors(&self.during, sketch).evidence_above(harm.errors(&self.before, sketch)) >= CLEAR,
        };
        is_clear && self.before.count() > 0 && self.added(harm, sketch) >= MOST * self.expected_harm(harm, sketch)
    }

    /// Returns whether the errors take much longer than all events did just before the problem. Comparing with that recent time rules out
    /// an earlier slowdown as the cause.
    pub fn has_slow_errors(&self, harm: Harm, sketch: &SketchConfig) -> bool {
        let failures = self.during.part(OutcomeKind::Error).filter(|_| harm == Harm::Failures);
        let during = failures.unwrap_or(&self.during).clone();
        Shift { before: self.shortly_before.clone(), during, ..Shift::default() }.is_bad(Harm::Time, sketch)
    }

    /// Returns the fraction of the harm to `calls` that also shows in this series, which holds the callee's own requests.
    pub fn confirms(&self, calls: &Shift, harm: Harm, sketch: &SketchConfig) -> f64 {
        let part = |own: Harm, theirs: Harm| self.added(own, sketch) / calls.added(theirs, sketch).max(1.0);
        match harm {
            _ if self.has_fallen_to(STOPPED_FRACTION) => 1.0,
            Harm::Time => part(harm, harm),
            // The callee does not know that its caller has stopped waiting.
            _ if calls.has_slow_errors(harm, sketch) => part(Harm::Rejections, harm).max(part(Harm::Time, Harm::Time)),
            _ => part(Harm::Rejections, harm),
        }
    }

    /// Returns how many events the series would have at its usual rate.
    pub fn expected(&self) -> f64 {
        self.before.count() as f64 * self.scale * self.recount.unwrap_or(1.0)
    }

    /// Returns how many events the series lacks.
    pub fn missing(&self) -> f64 {
        self.expected() - self.during.count() as f64
    }

    /// Returns whether the series clearly has many more events than `expected`.
    pub fn exceeds(&self, expected: f64) -> bool {
        let (count, weight) = (self.during.count() as f64, weight(&self.during));
        count >= LOAD_FACTOR * expected && evidence_below(expected / weight, count / weight) >= CLEAR
    }

    /// Returns the calls per request, now and before the problem, if that number has clearly grown. `requests` are those of the calling
    /// app.
    pub fn repetition(&self, requests: &Shift) -> Option<Repetition> {
        (requests.before.count() > 0 && requests.during.count() > 0 && self.exceeds(self.expected() * requests.left()))
            .then(|| Repetition {
                now: self.during.count() as f64 / requests.during.count() as f64,
                usual: self.expected() / requests.expected(),
            })
    }

    /// Returns whether the app still makes a substantial part of the calls that are usual for its `requests`.
    pub fn goes_on(&self, requests: &Shift) -> bool {
        self.before.count() > 0 && self.left() > STOPPED_FRACTION * requests.left()
    }

    /// Returns whether these calls have almost ceased, although their app still has `requests`.
    pub fn has_stopped(&self, requests: &Shift) -> bool {
        requests.during.count() > 0 && self.has_fallen_to(STOPPED_FRACTION * requests.left().min(1.0))
    }

    /// Returns the current rate as a fraction of the usual rate, or 1 if the usual rate is unknown.
    pub fn left(&self) -> f64 {
        if self.before.count() == 0 { 1.0 } else { self.during.count() as f64 / self.expected() }
    }

    /// Returns whether the rate has clearly fallen to this fraction of the usual rate, or lower.
    pub fn has_fallen_to(&self, fraction: f64) -> bool {
        let expected = self.before.events() as f64 * self.scale;
        self.left() <= fraction && evidence_below(self.left() * expected, expected) >= CLEAR
    }

    pub fn sign(&self, harm: Harm, sketch: &SketchConfig) -> Option<Sign> {
        let now = harm.mean(&self.during, sketch)?;
        let usual = harm.mean(&self.before, sketch);
        Some(if harm == Harm::Time { Sign::Slow { ms: now, usual } } else { Sign::Failing { share: now, usual } })
    }
}
