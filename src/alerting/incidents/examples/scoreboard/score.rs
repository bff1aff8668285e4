//! What the pagers have got in one or more cases.

use futures::FutureExt as _;
use hourmark_detect::IncidentView;
use hourmark_detect_testing::Memory;
use hourmark_incidents::Rehearsal;
use hourmark_model::domain::{EventTime, MS_PER_MINUTE, Minute};
use std::fmt;

/// The minute in which a recorded case begins: 2026-11-22T20:17. A generated case begins in the same hour.
pub const ONSET: Minute = Minute(498_716 * 60 + 17);

#[derive(Default)]
pub struct Score {
    pub cases: usize,
    pub incidents: usize,
    /// The triggers of a pager that also gets warnings.
    pub alerts: usize,
    pub false_pages: usize,
    /// The faults that have not paged by their deadline.
    pub missed: usize,
    /// The faults of which not even the pager for warnings has heard.
    pub unreported: usize,
    /// The pages after the first one of a fault.
    pub repeats: usize,
    pub wrong_origins: usize,
    /// The sums over all rounds of the apps that were checked, and of those that were watched.
    pub checked: usize,
    pub watched: usize,
    /// The minutes until each fault's first page.
    pub delays: Vec<f64>,
}

impl Score {
    /// Scores the pages after `onset`. With a deadline in minutes, the case is a fault.
    pub fn of(rehearsal: &Rehearsal, onset: Minute, deadline: Option<i32>) -> Score {
        let after_onset = rehearsal.pages.iter().filter(|(at, _)| *at > onset.start());
        let mut delays: Vec<f64> =
            after_onset.map(|(at, _)| (at.0 - onset.start().0) as f64 / MS_PER_MINUTE as f64).collect();
        let score = Score {
            cases: 1,
            incidents: rehearsal.incidents().count(),
            alerts: rehearsal.alerts.len(),
            checked: rehearsal.checked,
            watched: rehearsal.watched,
            ..Score::default()
        };
        let Some(deadline) = deadline else { return Score { false_pages: rehearsal.pages.len(), ..score } };
        let repeats = delays.len().saturating_sub(1);
        delays.truncate(1);
        Score {
            missed: delays.first().is_none_or(|delay| *delay > f64::from(deadline)).into(),
            unreported: rehearsal.alerts.iter().all(|(at, _)| *at <= onset.start()).into(),
            repeats,
            delays,
            ..score
        }
    }

    pub fn add(&mut self, other: Score) {
        self.cases += other.cases;
        self.incidents += other.incidents;
        self.alerts += other.alerts;
        self.false_pages += other.false_pages;
        self.missed += other.missed;
        self.unreported += other.unreported;
        self.repeats += other.repeats;
        self.wrong_origins += other.wrong_origins;
        self.checked += other.checked;
        self.watched += other.watched;
        self.delays.extend(other.delays);
    }

    pub fn watched_share(&self) -> f64 {
        self.watched as f64 / self.checked.max(1) as f64
    }

    pub fn has_mistakes(&self) -> bool {
        self.false_pages + self.missed + self.repeats + self.wrong_origins > 0
    }

    pub fn is_noisier_than(&self, other: &Score) -> bool {
        (self.incidents > other.incidents || self.alerts > other.alerts) && !self.pages_sooner_than(other)
    }

    /// Compares two runs of one fault.
    pub fn pages_sooner_than(&self, other: &Score) -> bool {
        self.delays.first().is_some_and(|own| other.delays.first().is_none_or(|delay| own < delay))
    }
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Score { cases, incidents, alerts, false_pages, missed, unreported, repeats, wrong_origins, .. } = self;
        write!(
            f,
            "{cases} cases, {incidents} incidents, {alerts} alerts; {false_pages} false pages, {missed} missed, "
        )?;
        write!(f, "{unreported} unreported, {repeats} repeated, {wrong_origins} wrong origins")?;
        write!(f, "; {:.2}% watched", 100.0 * self.watched_share())?;
        let mut delays = self.delays.clone();
        delays.sort_by(f64::total_cmp);
        delays.last().map_or(Ok(()), |worst| {
            write!(f, "; minutes to a page: median {:.1}, worst {worst:.1}", delays[delays.len() / 2])
        })
    }
}

/// Runs a round.
pub fn check(rehearsal: &mut Rehearsal, memory: &Memory, at: EventTime) {
    rehearsal.round(memory, at).now_or_never().expect("memory never waits").expect("memory never fails");
}

pub fn print_incidents(rehearsal: &Rehearsal) {
    for view in rehearsal.incidents().map(IncidentView::from) {
        println!("    {} {}", view.finding.summary, view.severity_reason);
    }
    for (at, incident) in &rehearsal.pages {
        println!("    page {} at {at}: {}", incident.page_id(), IncidentView::from(incident).finding.summary);
    }
}
