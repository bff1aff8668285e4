//! Decides whether an app without recent events is silent. Pure.
//!
//! Hourly counts cannot tell a steady app from a cron job, so they only select suspects. The minutes of a suspect decide.

use super::detect::Check;
use super::response::AttentionNumbers;
use super::windows::{HISTORY_MINUTES, LONG, LONG_MINUTES, NEWEST, REFERENCES, SHORT, SILENT_MINUTES, Windows};
use hourmark_model::domain::{Minute, Rollup};

/// A pause is implausible if it should have had this many events. Chance leaves them all out once in 160,000 pauses.
const MISSING_SAMPLES_MIN: f64 = 12.0;

/// An app is steady if it had events in this many recent minutes. A short load test or a small import is not.
const STEADY_MINUTES_MIN: usize = 30;

/// An app without recent events that usually has some.
#[derive(Debug, Clone, PartialEq)]
pub struct Suspect {
    /// Its usual events per minute.
    pub rate: f64,
    /// Its usual numbers in a minute.
    usual: Option<AttentionNumbers>,
    /// Whether it had events around this time last week, and yesterday.
    was_active: [bool; 2],
}

/// The recent minutes of an app or a route.
#[derive(Debug, Default)]
pub struct History {
    /// The first minute that was read.
    pub start: Minute,
    /// The minutes that have events, ascending.
    pub minutes: Vec<(Minute, Rollup)>,
    /// The samples per minute in each of [`Windows::same_times`].
    pub same_times: [f64; 4],
}

impl History {
    /// Returns the events or samples per minute during the last [`STEADY_MINUTES_MIN`] minutes with events, if there are as many.
    fn steady_rate(&self, count: fn(&Rollup) -> u64) -> Option<f64> {
        let recent = &self.minutes[self.minutes.len().checked_sub(STEADY_MINUTES_MIN)?..];
        let length = recent.last()?.0.0 + 1 - recent.first()?.0.0;
        Some(recent.iter().map(|(_, rollup)| count(rollup)).sum::<u64>() as f64 / f64::from(length))
    }
}

impl Suspect {
    /// Returns the app as a suspect if its minutes could show that it is silent.
    pub fn of(check: Check<'_>) -> Option<Suspect> {
        let has_events = |place: usize| check.series.of(place).is_some();
        let was_active = [has_events(0), has_events(1)];
        if has_events(NEWEST) || (was_active != [true; 2] && check.count(REFERENCES.end - 1..NEWEST) == 0) {
            return None;
        }
        let pause_max = match (has_events(SHORT.start), has_events(LONG.start)) {
            (true, _) => SILENT_MINUTES,
            (false, true) => LONG_MINUTES,
            (false, false) => HISTORY_MINUTES,
        };
        let rate_of = |place: usize| check.count(place..place + 1) as f64 / check.windows.minutes(place..place + 1);
        let mut rates: Vec<_> =
            (0..=LONG.start).filter(|place| has_events(*place)).map(|place| (place, rate_of(place))).collect();
        rates.sort_by(|(_, one), (_, other)| one.total_cmp(other));
        let (place, rate) = *rates.get(rates.len() / 2)?;
        is_implausible(rate, pause_max).then(|| Suspect { rate, usual: check.usual(place, 1.0), was_active })
    }

    /// Returns the suspect with the rate of its last active minutes, because a whole hour may include most of the silence.
    pub fn with_recent_rate(&self, history: &History) -> Suspect {
        Suspect { rate: history.steady_rate(Rollup::count).unwrap_or(self.rate), ..*self }
    }

    /// Returns its usual numbers for the whole length of a silence.
    pub fn usual_since(&self, since: Minute, windows: &Windows) -> Option<AttentionNumbers> {
        let minutes = windows.at.0.saturating_sub(since.start().0) as f64 / 60_000.0;
        self.usual.map(|usual| AttentionNumbers { count: (self.rate * minutes).round() as u64, ..usual })
    }

    /// Returns the first minute of the silence, or the start of the history if that has no events; `None` if the pause is plausible.
    pub fn silent_since(&self, history: &History, windows: &Windows) -> Option<Minute> {
        let minutes = &history.minutes;
        let since = minutes.last().map_or(history.start, |(last, _)| Minute(last.0 + 1));
        let pause = Minute::at(windows.at).0.saturating_sub(since.0);
        // The longest earlier pause may have been an outage too, so the second longest says what is normal.
        let mut pauses: Vec<u32> = minutes.windows(2).map(|pair| pair[1].0.0 - pair[0].0.0 - 1).collect();
        pauses.sort_unstable();
        if pause <= 2 * pauses.iter().rev().nth(1).copied().unwrap_or(0) {
            return None;
        }
        let is_steady = history.steady_rate(Rollup::events).is_some_and(|rate| is_implausible(rate, pause));
        // An app that starts or stops at this time every day has events on only one side of it.
        let is_missed =
            |day: &usize| is_implausible(history.same_times[*day * 2].min(history.same_times[*day * 2 + 1]), pause);
        let votes = usize::from(is_steady) + (0..2).filter(is_missed).count();
        let voters = 1 + self.was_active.iter().filter(|was_active| **was_active).count();
        (2 * votes > voters).then_some(since)
    }
}

/// The last minute of a pause does not count, because its events may still be with the sender.
fn is_implausible(rate: f64, pause_minutes: u32) -> bool {
    rate * f64::from(pause_minutes.saturating_sub(1)) >= MISSING_SAMPLES_MIN
}
