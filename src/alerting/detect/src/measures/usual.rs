//! Derives from reference periods which share of bad requests is usual for a series, and which is still tolerated. Pure.
//!
//! An examination takes the median over its references, so a past incident in one of them changes nothing.

use crate::measures::statistics::{Tally, excess_deviation, median};
use crate::measures::symptom::{Symptom, quantile_ms};
use crate::records::incident::Problem;
use crate::tuning::{
    ASSUMED_SAMPLES, DEVIATIONS, ERROR_MARGIN, FIRST_DAY_SHARES, OUTAGE_SHARES, PART_ERROR_FACTOR, PART_FACTOR,
    REJECTION_MARGIN, SHARE_FACTOR, SLOW_STEPS, SLOWDOWN, SLOWDOWN_MS, SWING_FACTOR_MAX, SWING_FACTOR_MIN, SWING_MAX,
    SlowStep, UNSEEN_HITS,
};
use hourmark_model::domain::{NS_PER_MS, ResponseTime, Rollup, SketchConfig};

/// The problems that are a rise in bad requests.
pub const RISES: [Problem; 3] = [Problem::Failing, Problem::Rejecting, Problem::Slower];

/// What the errors of an app are compared with if it has an outage.
pub const OUTAGE: Level = Level::assumed(OUTAGE_SHARES);

/// What the errors of an app are compared with on its first day.
pub const FIRST_DAY: Level = Level::assumed(FIRST_DAY_SHARES);

/// The usual and the tolerated share of a symptom.
#[derive(Debug, Clone, Copy)]
pub struct Level {
    pub symptom: Symptom,
    pub usual: f64,
    pub tolerated: f64,
    /// How many samples the two shares are based on.
    trials: f64,
}

/// A period that shows what is usual.
pub struct Reference<'a> {
    pub whole: &'a Rollup,
    /// The same events in blocks of a few minutes, which show how much the series varies. May be empty.
    pub blocks: &'a [Rollup],
}

/// Which of the references decides what is usual.
#[derive(Debug, Clone, Copy)]
pub enum Standard {
    Median,
    /// The one with the fewest bad requests. It still shows a fault that most references had too.
    Best,
}

impl Standard {
    fn of(self, values: impl Iterator<Item = f64>) -> Option<f64> {
        match self {
            Standard::Median => median(values),
            Standard::Best => values.min_by(f64::total_cmp),
        }
    }
}

impl Level {
    const fn assumed([usual, tolerated]: [f64; 2]) -> Level {
        Level { symptom: Symptom::Failed, usual, tolerated, trials: ASSUMED_SAMPLES }
    }

    /// Returns the problem of a series that exceeds this level.
    pub fn problem(&self) -> Problem {
        match self.symptom {
            Symptom::Failed => Problem::Failing,
            Symptom::Rejected => Problem::Rejecting,
            Symptom::SlowerThan(_) => Problem::Slower,
        }
    }

    /// Returns the level for a route or a label.
    pub fn for_part(self) -> Level {
        let factor = if self.symptom == Symptom::Failed { PART_ERROR_FACTOR } else { PART_FACTOR };
        Level { tolerated: (self.tolerated * factor).min(self.tolerated.midpoint(1.0)), ..self }
    }

    /// Returns the level of a series in which `share` more of the requests are usually bad.
    pub fn raised_by(self, share: f64) -> Level {
        let usual = (self.usual + share).min(1.0);
        Level { usual, tolerated: (self.tolerated + share).max(grown(usual)).min(1.0), ..self }
    }

    /// Returns the evidence that a share is above the usual one.
    pub fn above_usual(&self, tally: Tally) -> f64 {
        tally.evidence_above(Tally { hits: self.usual * self.trials, trials: self.trials })
    }

    /// Returns the evidence that a share is above the tolerated one.
    pub fn above_tolerated(&self, tally: Tally) -> f64 {
        tally.evidence_above(Tally { hits: self.tolerated * self.trials, trials: self.trials })
    }
}

impl SlowStep {
    /// Returns the symptom for a series that hardly varies. `usual` must not be empty.
    pub fn symptom(&self, usual: &Rollup, sketch: &SketchConfig) -> Symptom {
        Symptom::SlowerThan(self.limit(usual, sketch))
    }

    /// Returns the response time from which a request has [that symptom](SlowStep::symptom).
    pub fn limit(&self, usual: &Rollup, sketch: &SketchConfig) -> ResponseTime {
        slow_limit(self.base_ms(usual, sketch), SLOWDOWN)
    }

    fn base_ms(&self, usual: &Rollup, sketch: &SketchConfig) -> f64 {
        (self.factor * quantile_ms(usual, self.q, sketch)).max(self.medians * quantile_ms(usual, 0.5, sketch))
    }
}

/// Returns the levels that a series must not exceed for one of [`RISES`]. The references must not be empty rollups.
pub fn levels(problem: Problem, references: &[Reference<'_>], standard: Standard, sketch: &SketchConfig) -> Vec<Level> {
    match problem {
        Problem::Failing => Vec::from_iter(level(Symptom::Failed, ERROR_MARGIN, references, standard, sketch)),
        Problem::Rejecting => Vec::from_iter(level(Symptom::Rejected, REJECTION_MARGIN, references, standard, sketch)),
        _ => slow_levels(references, standard, sketch),
    }
}

/// Returns how far a usual share may grow without counting as a change. For example, 1% may grow to 2.5%. A high share has no room for that
/// factor, and may grow halfway to 100%: from 60% to 80%.
pub fn grown(usual: f64) -> f64 {
    (usual * SHARE_FACTOR).min(f64::midpoint(usual, 1.0))
}

fn slow_levels(references: &[Reference<'_>], standard: Standard, sketch: &SketchConfig) -> Vec<Level> {
    let deviation = median(references.iter().map(|reference| speed_deviation(reference, sketch))).unwrap_or(0.0);
    let slowdown = SLOWDOWN.max((DEVIATIONS * deviation).exp());
    let of_step = |step: &SlowStep| {
        let base_ms = standard.of(references.iter().map(|reference| step.base_ms(reference.whole, sketch)))?;
        let level = level(Symptom::SlowerThan(slow_limit(base_ms, slowdown)), 0.0, references, standard, sketch)?;
        Some(Level { tolerated: level.tolerated.max(step.share), ..level })
    };
    SLOW_STEPS.iter().filter_map(of_step).collect()
}

fn level(
    symptom: Symptom,
    margin: f64,
    references: &[Reference<'_>],
    standard: Standard,
    sketch: &SketchConfig,
) -> Option<Level> {
    let tallies: Vec<Tally> = references
        .iter()
        .map(|reference| symptom.tally(reference.whole, sketch))
        .filter(|tally| tally.trials > 0.0)
        .collect();
    let trials: f64 = tallies.iter().map(|tally| tally.trials).sum();
    let usual = standard.of(tallies.iter().map(|tally| tally.share()))?.max(UNSEEN_HITS / trials);
    let deviation = median(references.iter().map(|reference| share_deviation(symptom, reference, sketch)))?;
    let mut tolerated = grown(usual).max(usual + margin).max(usual + DEVIATIONS * deviation);
    if symptom == Symptom::Failed {
        let blocks: usize = references.iter().map(|reference| reference.blocks.len()).sum();
        tolerated = tolerated.max(error_swing(usual, deviation, blocks as f64 / trials));
    }
    Some(Level { symptom, usual, tolerated, trials })
}

/// Returns the highest error rate that still counts as a normal swing. Rare errors vary by large factors, and a few errors cannot show that
/// a series is steady, so a part of their sampling variance counts too.
fn error_swing(usual: f64, deviation: f64, blocks_per_trial: f64) -> f64 {
    let relative_deviation = (deviation.powi(2) + usual * blocks_per_trial * UNSEEN_HITS).sqrt() / usual;
    (usual * (DEVIATIONS * relative_deviation).exp().clamp(SWING_FACTOR_MIN, SWING_FACTOR_MAX))
        .min(usual + SWING_MAX * usual.sqrt())
}

fn slow_limit(base_ms: f64, slowdown: f64) -> ResponseTime {
    let limit_ms = (base_ms * slowdown).max(base_ms + SLOWDOWN_MS);
    ResponseTime((limit_ms * NS_PER_MS as f64) as u64)
}

fn share_deviation(symptom: Symptom, reference: &Reference<'_>, sketch: &SketchConfig) -> f64 {
    let tallies = symptom.tallies(reference.blocks, sketch);
    let share = tallies.iter().copied().sum::<Tally>().share();
    let measured = tallies.iter().filter(|tally| tally.trials > 0.0);
    excess_deviation(measured.map(|tally| (tally.share(), share * (1.0 - share) / tally.trials)))
}

/// Returns how much the logarithm of the response times varies between blocks, by the mean of their quartiles.
fn speed_deviation(reference: &Reference<'_>, sketch: &SketchConfig) -> f64 {
    let log_quantile = |rollup: &Rollup, q: f64| (1.0 + quantile_ms(rollup, q, sketch)).ln();
    let measure = |block: &Rollup| {
        let center = [0.25, 0.5, 0.75].map(|q| log_quantile(block, q)).iter().sum::<f64>() / 3.0;
        // For a normal distribution, `spread` squared and divided by the number of events is slightly more than the variance of `center`.
        let spread = (log_quantile(reference.whole, 0.9) - log_quantile(reference.whole, 0.1)) / 2.0;
        (center, spread.powi(2) / block.events() as f64)
    };
    excess_deviation(reference.blocks.iter().filter(|block| block.count() > 0).map(measure))
}
