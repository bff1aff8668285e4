//! Screens each app as a whole. Every round does this for all apps, so the result also shows which apps exist, and whose earlier hours have
//! changed.

use crate::input::reader::{Reader, spans};
use crate::input::source::Selection;
use crate::screening::baseline::Baseline;
use crate::screening::suspects::{Screen, Suspicion, Version, is_sending, lacks_outcomes};
use futures::StreamExt as _;
use hourmark_model::domain::{AppId, Hour, SketchConfig};
use hourmark_scan::{AppFilter, SeriesRollups};
use std::collections::BTreeMap;

/// What the totals of some apps show.
#[derive(Default)]
pub struct Totals {
    /// The apps that have events in any period.
    pub versions: BTreeMap<AppId, Version>,
    /// The apps that are sending events.
    pub sending: Vec<AppId>,
    /// The apps that have stopped sending the outcomes of some requests.
    pub lacking_outcomes: Vec<AppId>,
    /// The latest hour of each partition in which some app lacks minutes.
    pub undivided: BTreeMap<u16, Hour>,
    pub suspects: BTreeMap<AppId, Vec<Suspicion>>,
}

impl Reader<'_> {
    pub async fn screen_totals(&self, apps: &[AppFilter], screen: &Screen) -> Totals {
        let mut pages = self.survey(Selection::new(apps.to_vec(), spans(&screen.periods)));
        let mut totals = Totals::default();
        while let Some((partition, page)) = pages.next().await {
            if let Some(hour) = page.undivided {
                let latest = totals.undivided.entry(partition).or_insert(hour);
                *latest = hour.max(*latest);
            }
            let screen = screen.clone();
            let add = move |sketch: &SketchConfig| {
                page.series.iter().for_each(|series| totals.add(series, &screen, sketch));
                totals
            };
            totals = self.compute(add).await;
        }
        totals
    }
}

impl Totals {
    fn add(&mut self, series: &SeriesRollups, screen: &Screen, sketch: &SketchConfig) {
        self.versions.insert(series.app.clone(), screen.version(series));
        self.sending.extend(is_sending(series).then(|| series.app.clone()));
        self.lacking_outcomes.extend(lacks_outcomes(series).then(|| series.app.clone()));
        let suspicions = screen.suspicions(series, &Baseline::of(series, sketch), sketch);
        if !suspicions.is_empty() {
            self.suspects.insert(series.app.clone(), suspicions);
        }
    }
}
