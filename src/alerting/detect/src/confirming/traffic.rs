//! Decides from the minutes of a series whether its traffic has stopped or dropped, and since when. Pure.
//!
//! Today's minutes show a [`Gap`]. Earlier days then distinguish an incident from the end of a job, of a spike or of office hours.

use crate::confirming::veto::{Veto, Vetoes};
use crate::input::history::{History, Now, Timeline, WEEK_DAYS};
use crate::measures::burstiness::{Burstiness, lasting_minutes};
use crate::measures::recount;
use crate::measures::statistics::{evidence_below, highest, median};
use crate::tuning::{
    ALIKE_DROP_EXPONENT, ALIKE_RATE_FACTOR, BEFORE_MINUTES, BUSY_SILENCE_SAMPLES, CERTAIN, CURRENT_MINUTES,
    DAY_OFF_FRACTION, GAP_CERTAIN, LASTING_MINUTES, LIKELY, NEWEST_MINUTES, PAUSED_FACTOR_MAX, SHIFT_MINUTES,
    SILENT_MINUTES, TOLERATED_FRACTION, UNSEEN_HITS,
};
use std::ops::Range;

/// Requests that are missing.
#[derive(Debug, Clone, Copy)]
pub struct Gap {
    pub start: u32,
    /// The requests per minute before the gap.
    pub rate: f64,
    /// The fraction of that rate that remains during the gap.
    pub left: f64,
}

/// Returns the minutes that give the expected rate of a gap.
pub fn before(start: u32) -> Range<u32> {
    start.saturating_sub(BEFORE_MINUTES)..start
}

/// Returns the time since the last event as a gap, unless the series often pauses for so long.
pub fn silence(today: &Timeline, now: Now, burstiness: &Burstiness, vetoes: &Vetoes) -> Option<Gap> {
    let active: Vec<u32> = today.active().collect();
    let last = *active.last().filter(|_| active.len() >= BEFORE_MINUTES as usize)?;
    let start = last + 1;
    let rate = today.rate(before(start));
    // The count of the last minute tells when in that minute the events stopped.
    let pause = now.since(last) - (today.rate(last..start) / rate).min(1.0);
    // The expected rate comes from the second quietest block, so that a job that has just ended does not raise it.
    let blocks = before(last).step_by(CURRENT_MINUTES as usize);
    let mut samples: Vec<f64> = blocks.map(|minute| today.samples(minute..minute + CURRENT_MINUTES)).collect();
    samples.sort_by(f64::total_cmp);
    let missing = pause * samples[1] / f64::from(CURRENT_MINUTES);
    let may_be_dip = burstiness.dip_minutes > 0 && pause < f64::from(LASTING_MINUTES) && missing < BUSY_SILENCE_SAMPLES;
    let is_silent = pause >= SILENT_MINUTES
        && missing >= GAP_CERTAIN
        && !may_be_dip
        && !vetoes.apply(Veto::UsualPause, pause < plausible_pause(&active));
    is_silent.then_some(Gap { start, rate, left: 0.0 })
}

/// Returns the silence of a series that has long had no events, although it was steady at this time yesterday and a week ago.
pub fn absence(history: &History) -> Option<Gap> {
    let around = history.now.ago(BEFORE_MINUTES / 2)..history.now.end() + BEFORE_MINUTES / 2;
    let steady = |days_ago: u32| {
        let day = history.days.iter().find(|day| day.days_ago == days_ago)?;
        day.within(around.clone()).iter().all(|minute| minute.count() > 0).then(|| day.rate(around.clone()))
    };
    let start = history.today.active().next_back().map_or(history.today.start, |last| last + 1);
    Some(Gap { start, rate: steady(1)?.min(steady(WEEK_DAYS)?), left: 0.0 })
}

/// Returns the clearest drop that still continues. A drop to zero is handled by [`silence`].
pub fn drop(today: &Timeline, now: Now, burstiness: &Burstiness, vetoes: &Vetoes) -> Option<Gap> {
    let end = now.settled();
    let steady_from = today.active().nth(BEFORE_MINUTES as usize)?;
    let newest_rate = Some(today.rate(end - NEWEST_MINUTES..end)).filter(|rate| *rate > 0.0)?;
    let rate_in = |minute: u32| today.rate(minute..minute + 1);
    let test = |start: u32| {
        let rate = today.rate(before(start));
        let left = today.rate(start..end) / rate;
        // The earlier rate is an estimate too, so a window never counts for more samples than the minutes before it have.
        let expected = today.samples(before(start)) * f64::from(end - start) / f64::from(BEFORE_MINUTES + end - start);
        let independent = expected / burstiness.dispersion(end - start);
        let is_low = |found: f64| found <= left.midpoint(1.0) * rate;
        let is_below = |usual: f64| left * rate <= TOLERATED_FRACTION * usual;
        let earlier_rates = today.active().take_while(|minute| *minute < start).map(rate_in);
        let has_dropped = evidence_below(left * independent, independent) >= GAP_CERTAIN
            && evidence_below(left * independent, TOLERATED_FRACTION * independent) >= LIKELY
            && is_low(rate_in(start))
            && is_low(newest_rate)
            && median((start..end).map(rate_in)).is_some_and(is_low)
            && left
                <= TOLERATED_FRACTION
                    * recount::factor_of_minutes(today.within(before(start)), today.within(start..end));
        let is_below_usual =
            || median(earlier_rates).is_some_and(is_below) && median(before(start).map(rate_in)).is_some_and(is_below);
        (has_dropped && !vetoes.apply(Veto::EndOfSpike, !is_below_usual()))
            .then_some((Gap { start, rate, left }, evidence_below(left * expected, expected)))
    };
    let (gap, _) = highest((steady_from..=end - LASTING_MINUTES).filter_map(test), |(_, evidence)| *evidence)?;
    (end - gap.start >= lasting_minutes(burstiness.dip_minutes)).then_some(gap)
}

/// Returns the factor by which today's counts before a gap exceed those of earlier days only because their weights differ.
pub fn daily_recount(days: &[Timeline], today: &Timeline, start: u32) -> f64 {
    let factor = |day: &Timeline| recount::factor_of_minutes(day.within(before(start)), today.within(before(start)));
    median(days.iter().map(factor)).unwrap_or(1.0)
}

/// Removes the days that had hardly any traffic, unless all did. Otherwise a weekend would explain any gap on Monday and Tuesday.
pub fn remove_days_off(days: &mut Vec<Timeline>, gap: Gap) {
    let was_busy = |day: &Timeline| day.rate(day.start..day.end()) >= DAY_OFF_FRACTION * gap.rate;
    if days.iter().any(was_busy) {
        days.retain(was_busy);
    }
}

/// Returns whether a gap is part of the series' daily rhythm.
pub fn is_expected(gap: Gap, history: &History) -> bool {
    if history.days.is_empty() {
        // Without earlier days, only a sudden drop can be distinguished from an evening.
        return !is_sudden(gap, &history.today);
    }
    let length = history.now.settled().saturating_sub(gap.start).max(1);
    // After an unusually busy hour, the remaining traffic may simply be the usual traffic.
    let usual = daily_rate(&history.days, &(gap.start..gap.start + length)).unwrap_or(0.0);
    gap.left * gap.rate > TOLERATED_FRACTION * usual
        || history.is_pattern(|day| {
            let starts = (gap.start - SHIFT_MINUTES).max(day.start)..=gap.start + SHIFT_MINUTES;
            let lowest = starts.map(|start| day.rate(start..start + length)).fold(f64::INFINITY, f64::min);
            // The day was about as quiet, or fell by most of the same factor.
            lowest <= ALIKE_RATE_FACTOR * gap.left * gap.rate
                || lowest <= gap.left.powf(ALIKE_DROP_EXPONENT).max(DAY_OFF_FRACTION) * day.rate(before(gap.start))
        })
}

/// Returns whether a gap that [`is_expected`] is still expected without the day a week ago. Returns true if fewer than two other days
/// remain.
pub fn is_expected_without_last_week(gap: Gap, mut history: History) -> bool {
    history.days.retain(|day| day.days_ago != WEEK_DAYS);
    history.days.len() < 2 || is_expected(gap, &history)
}

/// Returns whether the traffic has fallen within a few minutes.
pub fn is_sudden(gap: Gap, today: &Timeline) -> bool {
    let rate_from = |start: u32| today.rate(start..start + LASTING_MINUTES);
    rate_from(gap.start) <= TOLERATED_FRACTION * rate_from(gap.start - 2 * LASTING_MINUTES)
}

/// Returns the rate of earlier days in these minutes; `None` without such days.
pub fn daily_rate(days: &[Timeline], minutes: &Range<u32>) -> Option<f64> {
    median(days.iter().map(|day| day.rate(minutes.clone())))
}

/// Returns the longest pause that chance explains, if the lengths of pauses have a geometric distribution.
fn plausible_pause(active: &[u32]) -> f64 {
    let mut pauses: Vec<u32> = active.windows(2).map(|pair| pair[1] - pair[0] - 1).filter(|pause| *pause > 0).collect();
    pauses.sort_unstable();
    // The longest pause of a mostly active series may have been an outage too.
    pauses.pop_if(|longest| 2 * (*longest as usize) < active.len());
    if pauses.is_empty() {
        return 0.0;
    }
    let paused = f64::from(pauses.iter().sum::<u32>());
    let goes_on = 1.0 - pauses.len() as f64 / (paused + UNSEEN_HITS);
    (CERTAIN / -goes_on.ln()).min(PAUSED_FACTOR_MAX * paused)
}
