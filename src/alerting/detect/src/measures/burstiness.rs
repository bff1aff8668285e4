//! Learns from the past of a series how unevenly it behaves when nothing is wrong. Pure.
//!
//! Real requests are not independent. They come in sessions, and a network or a dependency often falters for a few minutes. So two
//! things are learned: by how much the evidence of a count must be discounted, and how long the usual dips and spikes last. Neither is
//! affected by a single past incident.
//!
//! If requests arrive in bursts of ten, for example, about ten times as many must be missing for a drop in traffic.
//!
//! Discounting the evidence would not be enough by itself, because real dips are far deeper than their variance suggests.

use crate::input::history::{History, Timeline};
use crate::measures::statistics::{dispersion, evidence_below, median};
use crate::tuning::{
    BEFORE_MINUTES, DISPERSION_MINUTES_MAX, EPISODE_FACTOR, EPISODE_MINUTES_MAX, LASTING_MINUTES, LIKELY,
    TOLERATED_FRACTION,
};
use std::ops::Range;

/// How the traffic of a series varies.
#[derive(Debug, Clone, Copy)]
pub struct Burstiness {
    /// The [`dispersion`] of blocks of 1, 2, 3 and more minutes. The dispersion grows with the length of the blocks if the traffic drifts.
    dispersions: [f64; DISPERSION_MINUTES_MAX],
    /// How long its usual dips last; 0 if it has none.
    pub dip_minutes: u32,
}

impl Burstiness {
    /// The burstiness of independent requests.
    pub const NONE: Burstiness = Burstiness { dispersions: [1.0; DISPERSION_MINUTES_MAX], dip_minutes: 0 };

    /// Learns from the earlier days, and from today's minutes before `end`.
    pub fn of(history: &History, end: u32) -> Burstiness {
        let samples = |timeline: &Timeline, minutes: Range<u32>| -> Vec<f64> {
            timeline.within(minutes).iter().map(|minute| minute.events() as f64).collect()
        };
        let days = history.days.iter().map(|day| samples(day, day.start..day.end()));
        let periods: Vec<Vec<f64>> = days.chain([samples(&history.today, history.today.start..end)]).collect();
        Burstiness {
            dispersions: std::array::from_fn(|index| dispersion(&periods, index + 1).max(1.0)),
            dip_minutes: usual_episode_minutes(periods.iter().map(|counts| dips(counts))),
        }
    }

    /// Returns how many samples in a window of this length carry as much evidence as one independent sample.
    pub fn dispersion(&self, minutes: u32) -> f64 {
        self.dispersions[(minutes as usize).clamp(1, DISPERSION_MINUTES_MAX) - 1]
    }
}

/// Returns how long the usual runs of abnormal minutes last. `periods` says for each minute of each period whether it was abnormal.
///
/// This is the second longest run, because the longest may have been an incident. Single minutes do not count, because chance
/// causes them in any series.
pub fn usual_episode_minutes(periods: impl Iterator<Item = Vec<bool>>) -> u32 {
    let mut lengths = Vec::new();
    for minutes in periods {
        let abnormal: Vec<usize> = (0..minutes.len()).filter(|minute| minutes[*minute]).collect();
        // An incident can have a few normal minutes, and still counts once.
        for episode in abnormal.chunk_by(|one, next| next - one <= LASTING_MINUTES as usize) {
            lengths.extend(
                episode.chunk_by(|one, next| next - one == 1).map(<[usize]>::len).max().filter(|length| *length > 1),
            );
        }
    }
    lengths.sort_unstable();
    lengths.into_iter().nth_back(1).map_or(0, |length| EPISODE_MINUTES_MAX.min(length as u32))
}

/// Returns how long a change must last in a series whose usual episodes have this length.
pub fn lasting_minutes(episode_minutes: u32) -> u32 {
    LASTING_MINUTES + EPISODE_FACTOR * episode_minutes
}

/// Returns whether each count is clearly below those around it.
fn dips(counts: &[f64]) -> Vec<bool> {
    let radius = BEFORE_MINUTES as usize / 2;
    let is_dip = |(index, &count): (usize, &f64)| {
        let around = counts.iter().take(index + radius).skip(index.saturating_sub(radius));
        median(around.copied())
            .is_some_and(|usual| count < TOLERATED_FRACTION * usual && evidence_below(count, usual) >= LIKELY)
    };
    counts.iter().enumerate().map(is_dip).collect()
}
