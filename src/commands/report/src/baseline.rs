//! The runs that a run is compared with. Their sum gives the earlier values, and their differences give the margin.

use super::run::{App, Row, Run, merged};
use super::timeline::Steps;
use hourmark_model::domain::SketchConfig;
use hourmark_query::noise::{Noise, Observed};
use hourmark_query::significance::Threshold;
use hourmark_result_rows::Missing;
use std::collections::BTreeMap;

/// One or more runs of the unchanged system.
pub struct Baseline {
    /// In the order of the flags.
    pub runs: Vec<Run>,
    /// `None` for a single run.
    sum: Option<Run>,
    /// The events of a version in the periods of the run, if the two ran side by side.
    pub concurrent: Option<Run>,
    /// See [`Noise::stretch_periods`].
    pub stretch_periods: Option<usize>,
    sketch: SketchConfig,
}

impl Baseline {
    pub fn new(runs: Vec<Run>, sketch: &SketchConfig) -> Baseline {
        assert!(!runs.is_empty(), "a baseline has a run");
        Baseline {
            sum: (runs.len() > 1).then(|| sum(&runs, sketch)),
            runs,
            concurrent: None,
            stretch_periods: None,
            sketch: sketch.clone(),
        }
    }

    /// Returns the events of all runs.
    pub fn sum(&self) -> &Run {
        self.sum.as_ref().unwrap_or(&self.runs[0])
    }

    /// Returns the noise of a row that is one of `rows` compared ones; `None` unless the run and the baseline have the row.
    pub fn noise<'a>(&'a self, run: &'a Run, row: Row<'_>, rows: usize) -> Option<Noise<'a>> {
        let observed = |run: &'a Run| {
            let (whole, periods) = run.row(row)?;
            Some(Observed { whole, periods, divisor: run.active_ms.max(1) as f64 })
        };
        let baselines =
            Some(Vec::from_iter(self.runs.iter().filter_map(observed))).filter(|found| !found.is_empty())?;
        Some(Noise {
            now: observed(run)?,
            baselines,
            is_paired: false,
            stretch_periods: self.stretch_periods,
            threshold: Threshold::among(rows),
            sketch: &self.sketch,
        })
    }

    /// Like [`Baseline::noise`] for the concurrent events.
    pub fn paired_noise<'a>(&'a self, run: &'a Run, row: Row<'_>, rows: usize) -> Option<Noise<'a>> {
        let before = self.concurrent.as_ref()?.row(row)?;
        Some(Noise { is_paired: true, ..Noise::between(before, run.row(row)?, Threshold::among(rows), &self.sketch) })
    }

    /// Says so if the margin lacks the variation between runs.
    pub fn caveat(&self) -> Option<&'static str> {
        (self.runs.len() == 1 && !self.sum().is_version).then_some(
            "With one baseline, the variation between runs is unknown, and can look like a change. Repeat --baseline for three or more runs.",
        )
    }
}

fn sum(runs: &[Run], sketch: &SketchConfig) -> Run {
    let mut apps = BTreeMap::<String, App>::new();
    for (name, app) in runs.iter().flat_map(|run| &run.apps) {
        apps.entry(name.clone()).or_default().add(app, sketch);
    }
    Run {
        files: runs.iter().flat_map(|run| run.files.clone()).collect(),
        first: runs.iter().map(|run| run.first).min().unwrap_or_default(),
        last: runs.iter().map(|run| run.last).max().unwrap_or_default(),
        zone: runs.first().and_then(|run| run.zone.clone()),
        active_ms: runs.iter().map(|run| run.active_ms).sum(),
        total: merged(runs.iter().map(|run| &run.total), sketch),
        periods: Vec::new(),
        apps,
        steps: Steps::default(),
        examples: None,
        missing: Missing {
            lost: runs.iter().map(|run| run.missing.lost).sum(),
            has_labels_apart: runs.iter().any(|run| run.missing.has_labels_apart),
            ..Missing::default()
        },
        ..runs[0]
    }
}
