//! A summary of the earlier hours of a series, for the screening. The summary is much smaller than the rollups, and is kept between rounds.
//! Pure.

use crate::measures::usual::{Level, RISES, Reference, Standard, levels};
use crate::records::incident::Problem;
use crate::tuning::REFERENCE_SAMPLES_MIN;
use hourmark_model::domain::{Rollup, SketchConfig};
use hourmark_scan::SeriesRollups;

/// The number of hours with which the periods of a screening begin: three of earlier days, and one of today.
pub const HOURS: usize = 4;

/// The place of the running minute, which is the last of the six periods after the hours.
pub const RUNNING: usize = HOURS + 5;

/// The summary of a series' earlier hours. The default describes a series without events in these hours.
#[derive(Default)]
pub struct Baseline {
    pub yesterday: Volume,
    pub today: Volume,
    references: References,
}

/// The traffic of a period.
#[derive(Debug, Clone, Copy, Default)]
pub struct Volume {
    pub requests: f64,
    /// The received events, whatever their weights.
    pub samples: f64,
}

enum References {
    /// Today's hour has enough samples, so the levels do not depend on later periods.
    Levels(Box<[Level]>),
    /// A later period has to take the place of today's hour. These are the earlier days that have enough samples.
    Days(Vec<Rollup>),
}

impl Baseline {
    /// Derives the baseline from a series that was read with its hours.
    pub fn of(series: &SeriesRollups, sketch: &SketchConfig) -> Baseline {
        let days = (0..HOURS - 1).filter_map(|place| usable(series, place));
        let references = match usable(series, HOURS - 1) {
            Some(today) => {
                let references = whole(days.chain([today]));
                References::Levels(
                    RISES.iter().flat_map(|problem| levels(*problem, &references, Standard::Best, sketch)).collect(),
                )
            }
            None => References::Days(days.cloned().collect()),
        };
        Baseline { yesterday: Volume::of(series, HOURS - 2), today: Volume::of(series, HOURS - 1), references }
    }

    /// Returns the levels of one of [`RISES`]. Only the periods after the hours are taken from `series`.
    pub fn levels(&self, problem: Problem, series: &SeriesRollups, sketch: &SketchConfig) -> Vec<Level> {
        match &self.references {
            References::Levels(all) => all.iter().filter(|level| level.problem() == problem).copied().collect(),
            References::Days(days) => {
                // The running minute is too short to be a reference.
                let today = (HOURS..RUNNING).find_map(|place| usable(series, place));
                levels(problem, &whole(days.iter().chain(today)), Standard::Best, sketch)
            }
        }
    }

    /// Returns the approximate size of the baseline in memory.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Baseline>()
            + match &self.references {
                References::Levels(levels) => size_of_val(&**levels),
                References::Days(days) => days.iter().map(Rollup::memory_bytes).sum(),
            }
    }
}

impl Volume {
    pub fn of(series: &SeriesRollups, place: usize) -> Volume {
        let of_rollup = |rollup: &Rollup| Volume { requests: rollup.count() as f64, samples: rollup.events() as f64 };
        series.of(place).map(of_rollup).unwrap_or_default()
    }
}

impl Default for References {
    fn default() -> References {
        References::Days(Vec::new())
    }
}

fn usable(series: &SeriesRollups, place: usize) -> Option<&Rollup> {
    series.of(place).filter(|rollup| rollup.events() >= REFERENCE_SAMPLES_MIN)
}

fn whole<'a>(rollups: impl Iterator<Item = &'a Rollup>) -> Vec<Reference<'a>> {
    rollups.map(|whole| Reference { whole, blocks: &[] }).collect()
}
