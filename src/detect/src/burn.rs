//! Finds the apps that spend the error budget of an objective too quickly.
//!
//! Source: Beyer et al., "The Site Reliability Workbook", chapter 5, "Multiwindow, Multi-Burn-Rate Alerts".

use crate::history::{HISTORY_MINUTES, hour_of};
use crate::incident::{Criterion, Finding, Group, Problem};
use crate::objective::Objective;
use crate::reader::{Reader, spans};
use crate::source::{Error, Selection};
use crate::statistics::{Tally, highest, suffixes};
use crate::symptom::weight;
use futures::StreamExt as _;
use hourmark_model::domain::{AppId, Minute, Rollup, SketchConfig};
use hourmark_scan::{AppFilter, RouteFilter, SeriesRollups};
use std::collections::BTreeMap;

/// The windows, which all end now. The first one begins with a whole hour.
const WINDOW_MINUTES: [u32; 4] = [360, 60, 30, 5];

/// A burn rate, and the places of a long and a short window that must both reach it. The first spends 2% of a 30-day budget, and
/// the second 5%.
const RULES: [(f64, usize, usize); 2] = [(14.4, 1, 3), (6.0, 0, 2)];

/// The bad requests that the long window needs. One failure of a quiet app would exceed any burn rate.
const HITS_MIN: f64 = 5.0;

/// An app whose short window has at least half the burn rate of a rule. That keeps an incident open.
#[derive(Debug, Clone)]
pub struct Burn {
    objective: Objective,
    rate: f64,
    /// Whether both windows have the full rate, which opens an incident.
    pub is_alarming: bool,
}

impl Reader<'_> {
    /// Returns the worst burn of each of these apps that has one.
    pub async fn burns(&self, apps: &[AppFilter], objectives: &[Objective]) -> BTreeMap<AppId, Burn> {
        let mut borders: Vec<u32> =
            WINDOW_MINUTES.iter().map(|ago| self.now.ago(*ago)).chain([self.now.end()]).collect();
        borders[0] = hour_of(borders[0]).start;
        let periods = spans(&borders.windows(2).map(|pair| pair[0]..pair[1]).collect::<Vec<_>>());
        let mut burns: BTreeMap<AppId, Burn> = BTreeMap::new();
        for objective in objectives {
            let routes = objective.target.route.clone().map_or(RouteFilter::Merged, RouteFilter::One);
            let apps = apps.iter().filter_map(|apps| narrowed(apps, objective)).collect();
            let mut pages = self.survey(Selection { routes, ..Selection::new(apps, periods.clone()) });
            while let Some((_, page)) = pages.next().await {
                let own = objective.clone();
                let test = move |sketch: &SketchConfig| -> Vec<(AppId, Burn)> {
                    page.series
                        .iter()
                        .filter_map(|series| Some((series.app.clone(), burn(&own, series, sketch)?)))
                        .collect()
                };
                for (app, burn) in self.compute(test).await {
                    let is_worst = burns
                        .get(&app)
                        .is_none_or(|other| (other.is_alarming, other.rate) < (burn.is_alarming, burn.rate));
                    if is_worst && objective.applies_to(app.as_str(), objectives) {
                        burns.insert(app, burn);
                    }
                }
            }
        }
        burns
    }

    /// Finds when a burn began.
    pub async fn examine_burn(&self, app: &AppId, burn: &Burn) -> Result<Finding, Error> {
        let scope = burn.objective.target.route.clone().map(Group::Route);
        let today = self.today(app, scope.as_ref(), HISTORY_MINUTES).await?;
        let tallies: Vec<Tally> =
            today.minutes.iter().map(|minute| tally(&burn.objective, minute, self.sketch())).collect();
        let allowed = allowed_share(&burn.objective);
        let starts = suffixes(&tallies).filter(|(index, _)| tallies[*index].hits > 0.0);
        let (index, sum) =
            highest(starts, |(_, sum)| sum.evidence_for(burn.rate * allowed, allowed)).unwrap_or_default();
        let start = today.start + index as u32;
        let finding = Finding::new(app.clone(), Problem::Burning, Minute(start), burn.criterion());
        Ok(Finding {
            scope,
            began_earlier: index == 0,
            excess: sum.share() * today.rate(start..today.end()),
            ..finding
        })
    }
}

impl Burn {
    pub fn criterion(&self) -> Criterion {
        Criterion::Budget { percent: self.objective.percent, burn_rate: self.rate }
    }
}

fn burn(objective: &Objective, series: &SeriesRollups, sketch: &SketchConfig) -> Option<Burn> {
    let window = |first: usize| -> Tally {
        series
            .rollups
            .iter()
            .filter(|(place, _)| *place >= first)
            .map(|(_, rollup)| tally(objective, rollup, sketch))
            .sum()
    };
    let rate = |first: usize| window(first).share() / allowed_share(objective);
    let is_alarming =
        RULES.iter().any(|&(limit, long, short)| rate(long).min(rate(short)) >= limit && window(long).hits >= HITS_MIN);
    let (_, _, short) = RULES.into_iter().find(|&(limit, _, short)| rate(short) >= limit / 2.0)?;
    Some(Burn { objective: objective.clone(), rate: rate(short), is_alarming })
}

fn tally(objective: &Objective, rollup: &Rollup, sketch: &SketchConfig) -> Tally {
    Tally { hits: objective.bad_count(rollup, sketch) as f64 / weight(rollup), trials: rollup.events() as f64 }
}

fn allowed_share(objective: &Objective) -> f64 {
    1.0 - objective.percent / 100.0
}

/// Returns the filter for those of some apps that an objective names; `None` if there can be none.
fn narrowed(apps: &AppFilter, objective: &Objective) -> Option<AppFilter> {
    let named = AppFilter {
        text: objective.target.app.clone(),
        is_prefix: objective.target.is_prefix,
        part: apps.part.clone(),
    };
    if apps.is_prefix && apps.spans(&named.text) { Some(named) } else { named.spans(&apps.text).then(|| apps.clone()) }
}
