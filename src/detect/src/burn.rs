//! Finds the apps that spend the error budget of an objective too quickly.
//!
//! Source: Beyer et al., "The Site Reliability Workbook", chapter 5, "Multiwindow, Multi-Burn-Rate Alerts".

use crate::history::{DAY_MINUTES, hour_of};
use crate::incident::{Criterion, Ending, Finding, Group, Problem, Reading};
use crate::objective::Objective;
use crate::reader::{Reader, select, spans};
use crate::source::{Error, Selection};
use crate::statistics::{Tally, highest, suffixes};
use crate::symptom::weight;
use crate::tuning::{FAST_END_PART, HISTORY_MINUTES, HITS_MIN, MISSED_PART_MAX, SLOW_END_RATE};
use futures::StreamExt as _;
use hourmark_model::domain::{AppId, MINUTES, Minute, OutcomeKind, Rollup, Route, SketchConfig};
use hourmark_scan::{AppFilter, RouteFilter, SeriesRollups};
use std::collections::BTreeMap;

/// The windows, which all end now. The first one begins with a whole hour.
const WINDOW_MINUTES: [u32; 4] = [360, 60, 30, 5];

/// A burn rate, and the places of a long and a short window that must both reach it. The first spends 2% of a 30-day budget, and
/// the second 5%.
const FAST_RULES: [(f64, usize, usize); 2] = [(14.4, 1, 3), (6.0, 0, 2)];

/// A burn rate of 1 for so long spends 10% of a 30-day budget.
const SLOW_WINDOW_MINUTES: u32 = 3 * DAY_MINUTES;

/// How fast an app spends the budget of one objective.
#[derive(Debug, Clone)]
pub struct Burn {
    objective: Objective,
    /// The stored name of the objective's route.
    route: Option<Route>,
    /// The requests of each window that the next one does not have.
    parts: [Tally; WINDOW_MINUTES.len()],
}

/// By app and [`Objective::key`].
pub type Burns = BTreeMap<(AppId, u32), Burn>;

impl Reader<'_> {
    /// Returns the burns of all objectives of these apps that have had requests in the last hours.
    pub async fn burns(&self, apps: &[AppFilter]) -> Burns {
        let mut burns = Burns::new();
        for objective in &self.known.objectives {
            let written = objective.target.route.clone();
            // Version 1 of the records identifies an objective by the stored name of its route.
            let replaced = written.as_ref().and_then(Route::without_ids).filter(|_| !self.known.is_upgrading);
            if replaced.is_some() {
                burns.extend(self.burns_of(apps, objective, replaced).await);
            }
            // As in queries, the written name wins if it has events.
            burns.extend(self.burns_of(apps, objective, written).await);
        }
        burns
    }

    async fn burns_of(&self, apps: &[AppFilter], objective: &Objective, route: Option<Route>) -> Burns {
        let mut borders: Vec<u32> =
            WINDOW_MINUTES.iter().map(|ago| self.now.ago(*ago)).chain([self.now.end()]).collect();
        borders[0] = hour_of(borders[0]).start;
        let periods = spans(&borders.windows(2).map(|pair| pair[0]..pair[1]).collect::<Vec<_>>());
        let routes = route.clone().map_or(RouteFilter::Merged, RouteFilter::One);
        let apps = apps.iter().filter_map(|apps| narrowed(apps, objective)).collect();
        let mut pages = self.survey(Selection { routes, ..Selection::new(apps, periods) });
        let mut burns = Burns::new();
        while let Some((_, mut page)) = pages.next().await {
            page.series.retain(|series| objective.applies_to(series.app.as_str(), &self.known.objectives));
            let empty = Burn { objective: objective.clone(), route: route.clone(), parts: Default::default() };
            let count = move |sketch: &SketchConfig| -> Burns {
                let key = empty.objective.key();
                page.series.iter().map(|series| ((series.app.clone(), key), empty.with(series, sketch))).collect()
            };
            burns.extend(self.compute(count).await);
        }
        burns
    }

    /// Updates the rate of an open incident, and returns why it has ended, if it has.
    pub fn follow_burn(&self, finding: &mut Finding, burn: Option<&Burn>) -> Option<Ending> {
        let Some(burn) = burn else {
            return Some(if self.objective_of(finding).is_some() { Ending::Recovered } else { Ending::Expired });
        };
        if finding.is_slow_burn && burn.is_fast() {
            return Some(Ending::Superseded);
        }
        let rate = if finding.is_slow_burn { burn.slow_rate() } else { burn.fast_rate() };
        let Some(burn_rate) = rate else { return Some(Ending::Recovered) };
        let reading = Reading { degree: burn_rate, ..finding.reading() };
        finding.criterion = Criterion::Budget { percent: burn.objective.percent, burn_rate };
        finding.show(reading);
        finding.keep_peak(reading);
        None
    }

    /// Returns whether some requests by themselves have the rate of a fast burn.
    pub fn burns_fast_in(&self, finding: &Finding, requests: &Rollup) -> bool {
        self.objective_of(finding).is_some_and(|objective| {
            let mut burn = Burn { objective: objective.clone(), route: None, parts: Default::default() };
            burn.parts[WINDOW_MINUTES.len() - 1] = tally(objective, requests, self.sketch());
            burn.is_fast()
        })
    }

    /// Returns whether most of the bad ones among some requests have failed, instead of being slow.
    pub fn burns_by_failures(&self, finding: &Finding, requests: &Rollup) -> bool {
        let failures = requests.count_of(OutcomeKind::Error);
        self.objective_of(finding).is_none_or(|objective| 2 * failures >= objective.bad_count(requests, self.sketch()))
    }

    fn objective_of(&self, finding: &Finding) -> Option<&Objective> {
        let all = &self.known.objectives;
        all.iter().find(|one| one.key() == finding.objective_key() && one.applies_to(finding.app.as_str(), all))
    }

    /// Returns whether a budget has been burning for days. Only a suspicious burn costs a read.
    async fn is_slow_burn(&self, app: &AppId, burn: &Burn) -> Result<bool, Error> {
        // The last hour and the hours before it must both show it. Otherwise an outage would be a slow burn before it is a fast one.
        if self.known.is_upgrading || burn.rate(burn.parts[0]).min(burn.rate(burn.window(1))) < 1.0 {
            return Ok(false);
        }
        // The bad requests of an incident that has just ended are still in these hours.
        if self.known.last_burn(app, burn.objective.key()) > self.now.ago(WINDOW_MINUTES[0] + MINUTES) {
            return Ok(false);
        }
        let days = hour_of(self.now.ago(SLOW_WINDOW_MINUTES)).start..self.now.end();
        let series = self.series(select(app, burn.route.clone().map(Group::Route).as_ref(), &[days])).await?;
        let rollup = series.first().and_then(|series| series.of(0));
        let sum = rollup.map(|rollup| tally(&burn.objective, rollup, self.sketch())).unwrap_or_default();
        Ok(burn.rate(sum) >= 1.0 && burn.window(0).hits >= HITS_MIN)
    }

    /// Returns the finding for a burn that should open an incident.
    pub async fn examine_burn(&self, app: &AppId, burn: &Burn) -> Result<Option<Finding>, Error> {
        let rate = match burn.is_fast() {
            true => burn.fast_rate(),
            false if self.is_slow_burn(app, burn).await? => burn.slow_rate(),
            false => None,
        };
        let Some(burn_rate) = rate else { return Ok(None) };
        let scope = burn.route.clone().map(Group::Route);
        let today = self.today(app, scope.as_ref(), HISTORY_MINUTES).await?;
        let tallies: Vec<Tally> =
            today.minutes.iter().map(|minute| tally(&burn.objective, minute, self.sketch())).collect();
        let allowed = allowed_share(&burn.objective);
        let is_slow_burn = !burn.is_fast();
        let starts = suffixes(&tallies).filter(|(index, _)| tallies[*index].hits > 0.0);
        let likeliest = match is_slow_burn {
            true => starts.last(),
            false => highest(starts, |(_, sum)| sum.evidence_for(burn_rate * allowed, allowed)),
        };
        let (index, sum) = likeliest.unwrap_or_default();
        let start = today.start + index as u32;
        let criterion = Criterion::Budget { percent: burn.objective.percent, burn_rate };
        Ok(Some(Finding {
            scope,
            began_earlier: is_slow_burn || index == 0,
            excess: sum.share() * today.rate(start..today.end()),
            objective: Some(burn.objective.key()),
            is_slow_burn,
            ..Finding::new(app.clone(), Problem::Burning, Minute(start), criterion)
        }))
    }
}

impl Burn {
    fn with(&self, series: &SeriesRollups, sketch: &SketchConfig) -> Burn {
        let part = |place| series.of(place).map(|rollup| tally(&self.objective, rollup, sketch)).unwrap_or_default();
        Burn { parts: std::array::from_fn(part), ..self.clone() }
    }

    /// Returns whether both windows of a rule have its rate, which opens an incident.
    fn is_fast(&self) -> bool {
        self.fast_rules()
            .any(|(limit, long, short)| self.rate(long).min(self.rate(short)) >= limit && long.hits >= HITS_MIN)
    }

    /// Returns the rate of a short window that has half the rate of its rule, which keeps an incident open.
    fn fast_rate(&self) -> Option<f64> {
        self.fast_rules().find_map(|(limit, _, short)| {
            Some(self.rate(short)).filter(|rate| *rate >= (limit * FAST_END_PART).max(1.0))
        })
    }

    /// Returns the rate of the longest window, if it keeps a slow burn open.
    fn slow_rate(&self) -> Option<f64> {
        Some(self.rate(self.window(0))).filter(|rate| *rate >= SLOW_END_RATE)
    }

    /// Returns the rate, the long window and the short window of each rule.
    fn fast_rules(&self) -> impl Iterator<Item = (f64, Tally, Tally)> {
        let allowed = allowed_share(&self.objective);
        let limit_max = 1.0 + MISSED_PART_MAX * (1.0 - allowed) / allowed;
        FAST_RULES
            .into_iter()
            .map(move |(limit, long, short)| (limit.min(limit_max), self.window(long), self.window(short)))
    }

    fn window(&self, place: usize) -> Tally {
        self.parts[place..].iter().copied().sum()
    }

    fn rate(&self, tally: Tally) -> f64 {
        tally.share() / allowed_share(&self.objective)
    }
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
