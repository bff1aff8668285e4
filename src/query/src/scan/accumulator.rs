//! What is kept of the pages of a scan. A leader keeps it of each page, so that little is sent, and the node that was asked of all. Pure.

use hourmark_model::domain::{Rollup, SketchConfig, Statistic};
use hourmark_model::format::{AppRollups, Scanned, add_to};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// What a question wants of a scan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Reduction {
    /// Each app, and no totals.
    Apps,
    /// All apps merged.
    Totals,
    /// The totals, and the first apps in an order.
    TopK(Ranking),
}

/// An order of the apps that have events in a period. Equal ones go by their names.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Ranking {
    /// The place of the period.
    pub period: usize,
    /// What they are ordered by; `None` for their names.
    pub figure: Option<Statistic>,
    /// Whether by the ratio of the figure to that of the first period. Apps without such a ratio come last.
    pub is_change: bool,
    /// Whether the smallest comes first.
    pub is_ascending: bool,
    /// Apps with fewer events in the period are left out.
    pub count_min: u64,
    /// How many are kept.
    pub apps_max: usize,
}

/// What was kept.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Accumulator {
    /// In the order of the ranking, if there is one.
    pub apps: Vec<AppRollups>,
    /// How many apps there were to keep.
    pub app_count: u64,
    /// All apps merged, as in [`AppRollups::rollups`].
    pub totals: Vec<(usize, Rollup)>,
}

impl Accumulator {
    /// What to keep of a page.
    pub fn of(Scanned { mut apps, .. }: Scanned, keep: &Reduction, sketch: &SketchConfig) -> Accumulator {
        let mut totals = Vec::new();
        if *keep != Reduction::Apps {
            apps.iter()
                .flat_map(|app| &app.rollups)
                .for_each(|(place, rollup)| add_to(&mut totals, *place, rollup, sketch));
        }
        if let Reduction::TopK(ranking) = keep {
            apps.retain(|app| app.of(ranking.period).is_some_and(|rollup| rollup.count() >= ranking.count_min));
        }
        Accumulator { app_count: apps.len() as u64, apps: keep.of(apps, sketch), totals }
    }

    /// Adds what was kept of other apps.
    pub fn add(&mut self, other: Accumulator, keep: &Reduction, sketch: &SketchConfig) {
        other.totals.iter().for_each(|(place, rollup)| add_to(&mut self.totals, *place, rollup, sketch));
        self.app_count += other.app_count;
        self.apps.extend(other.apps);
        self.apps = keep.of(std::mem::take(&mut self.apps), sketch);
    }

    /// The total of the period at `place`, if that has events.
    pub fn total(&self, place: usize) -> Option<&Rollup> {
        self.totals.iter().find(|total| total.0 == place).map(|(_, rollup)| rollup)
    }
}

impl Reduction {
    fn of(&self, apps: Vec<AppRollups>, sketch: &SketchConfig) -> Vec<AppRollups> {
        match self {
            Reduction::Apps => apps,
            Reduction::Totals => Vec::new(),
            Reduction::TopK(ranking) => ranking.first(apps, sketch),
        }
    }
}

impl Ranking {
    fn first(&self, apps: Vec<AppRollups>, sketch: &SketchConfig) -> Vec<AppRollups> {
        let mut scored: Vec<_> = apps.into_iter().map(|app| (self.score(&app, sketch), app)).collect();
        let directed = |order: Ordering| if self.is_ascending { order } else { order.reverse() };
        let order = |(score, one): &(Option<f64>, AppRollups), (others, other): &(Option<f64>, AppRollups)| {
            let by_name = || one.app.cmp(&other.app);
            match (score, others) {
                _ if self.figure.is_none() => directed(by_name()),
                (Some(score), Some(others)) => directed(score.total_cmp(others)).then_with(by_name),
                _ => score.is_none().cmp(&others.is_none()).then_with(by_name),
            }
        };
        if self.apps_max < scored.len() {
            scored.select_nth_unstable_by(self.apps_max, order);
            scored.truncate(self.apps_max);
        }
        scored.sort_unstable_by(order);
        scored.into_iter().map(|(_, app)| app).collect()
    }

    fn score(&self, app: &AppRollups, sketch: &SketchConfig) -> Option<f64> {
        let value = |place| Some(self.figure?.of(app.of(place)?, sketch).value);
        let now = value(self.period)?;
        if self.is_change { Some(now / value(0)?).filter(|ratio| !ratio.is_nan()) } else { Some(now) }
    }
}
