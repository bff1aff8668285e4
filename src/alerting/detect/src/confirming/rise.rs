//! Decides from the minutes of a series whether its share of bad requests has risen, and since when. Pure.
//!
//! A rise must be statistically certain, which prevents false alarms in quiet series. It must exceed the tolerated share, which prevents
//! false alarms in busy series, whose traffic varies far more than independent samples would. The rise must also have lasted for some
//! minutes, and not be over.
//!
//! A rise must also outlast the usual spikes of the last two hours, and of this time on the earlier days. Spikes that were much smaller
//! than the current one are ignored. There is no such wait for an app in which half of the requests fail, or for a critical rise.

use crate::confirming::veto::Veto;
use crate::input::history::{DAY_MINUTES, History, Timeline, merged};
use crate::measures::burstiness::{lasting_minutes, usual_episode_minutes};
use crate::measures::statistics::{Tally, change_point, highest, suffixes};
use crate::measures::symptom::reclassified_share;
use crate::measures::usual::{FIRST_DAY, Level, OUTAGE, Reference, Standard, levels};
use crate::records::incident::Problem;
use crate::records::incident_times::IncidentTimes;
use crate::tuning::{
    CERTAIN, CURRENT_MINUTES, HITS_MIN, IDLE_MINUTES, LASTING_MINUTES, LIKELY, NOTICEABLE_PART, OUTAGE_MINUTES,
    OUTAGE_SHARE, OVER, PARTIAL_OUTAGE_MINUTES, PATTERN_MINUTES, REFERENCE_SAMPLES_MIN, TOTAL_FAILURE_SHARE,
    WINDOW_MINUTES_MAX,
};
use hourmark_model::domain::{Rollup, SketchConfig};
use std::ops::Range;

/// A share of bad requests that is too high.
#[derive(Debug, Clone, Copy)]
pub struct Rise {
    pub level: Level,
    pub start: u32,
    pub share: f64,
    /// Whether earlier days had the same rise at about this time.
    pub is_daily: bool,
    /// Whether the series often has spikes of this length.
    pub is_spike: bool,
    evidence: f64,
}

/// Returns the periods that show what is usual: the earlier days, and the older half of today's minutes.
pub fn reference_minutes(history: &History) -> Vec<&[Rollup]> {
    let periods = reference_periods(history).map(|(timeline, minutes)| timeline.within(minutes));
    periods.filter(|minutes| is_reference(minutes)).collect()
}

/// Returns those of the [`reference_minutes`] that had none of these incidents. If all had one, returns the newest period between the
/// incidents that ends before the minute `start`.
pub fn healthy_minutes<'a>(history: &'a History, incidents: &IncidentTimes, start: u32) -> Vec<&'a [Rollup]> {
    let healthy = reference_periods(history).filter(|(timeline, minutes)| {
        let shift = timeline.days_ago * DAY_MINUTES;
        !incidents.overlap(&(minutes.start - shift..minutes.end - shift))
    });
    let periods = healthy.map(|(timeline, minutes)| timeline.within(minutes));
    let mut references = Vec::from_iter(periods.filter(|minutes| is_reference(minutes)));
    if references.is_empty() {
        let mut gaps = incidents.gaps_before(start - 1).into_iter().map(|gap| history.today.within(gap));
        references.extend(gaps.find(|minutes| is_reference(minutes)));
    }
    references
}

fn reference_periods(history: &History) -> impl Iterator<Item = (&Timeline, Range<u32>)> {
    let days = history.days.iter().map(|day| (day, day.start..day.end()));
    days.chain(older_half(history).map(|minutes| (&history.today, minutes)))
}

fn older_half(history: &History) -> Option<Range<u32>> {
    let first = history.today.active().next()?;
    Some(first..first.midpoint(history.now.ago(LASTING_MINUTES)))
}

fn is_reference(minutes: &[Rollup]) -> bool {
    minutes.iter().map(Rollup::events).sum::<u64>() >= REFERENCE_SAMPLES_MIN
}

/// Returns the clearest rise of `today` above what is usual in `history`.
pub fn find(problem: Problem, today: &Timeline, history: &History, sketch: &SketchConfig) -> Option<Rise> {
    let levels = usual_levels(problem, history, sketch);
    let spikes: Vec<u32> = levels.iter().map(|level| spike_minutes(*level, today, history, sketch)).collect();
    let clearest = |spike_of: &dyn Fn(usize) -> u32| {
        let rises = levels.iter().enumerate().filter_map(|(index, level)| {
            let minutes_min = lasting_minutes(spike_of(index));
            above(*level, today, history, |window| has_lasted(window, minutes_min), sketch)
        });
        highest(rises, |rise| rise.evidence)
    };
    let as_spike = || {
        let rise = spikes.iter().any(|minutes| *minutes > 0).then(|| clearest(&|_| 0))??;
        Some(Rise { is_spike: true, ..rise })
    };
    // A usual spike at one level sometimes reaches the next level too, so each level also allows for the spikes of the previous level.
    let rise = clearest(&|index| spikes[index].max(spikes[index.saturating_sub(1)])).or_else(as_spike)?;
    Some(Rise { is_daily: is_pattern(&rise, history, sketch), ..rise })
}

/// Finds a rise in the failures of a whole app. Unlike [`find`], this also reports an app that has failed too often since it began to send.
pub fn find_failures(history: &History, sketch: &SketchConfig) -> Option<Rise> {
    let today = &history.today;
    let first_day = history.days.is_empty().then_some(FIRST_DAY);
    // An outage comes first, so that it gets its own start even if it follows a smaller rise.
    if let Some(outage) = above(OUTAGE, today, history, is_outage, sketch) {
        // To recover, the app must return to its own usual level, unless that level would itself tolerate an outage.
        let mut levels = usual_levels(Problem::Failing, history, sketch).into_iter().chain(first_day);
        return Some(Rise { level: levels.find(|level| level.tolerated < OUTAGE_SHARE).unwrap_or(OUTAGE), ..outage });
    }
    find(Problem::Failing, today, history, sketch)
        .or_else(|| above(first_day?, today, history, |window| has_lasted(window, LASTING_MINUTES), sketch))
        .or_else(|| find_daily_failures(history, sketch))
}

/// Finds failures that most earlier days had too, so that they look usual. Only today's earlier minutes show their rise.
fn find_daily_failures(history: &History, sketch: &SketchConfig) -> Option<Rise> {
    let of_today = Some(history.today.within(older_half(history)?)).filter(|minutes| is_reference(minutes))?;
    let level = levels_of(Problem::Failing, &[of_today], history, sketch).pop()?;
    let rise = above(level, &history.today, history, |window| has_lasted(window, LASTING_MINUTES), sketch)?;
    is_pattern(&rise, history, sketch).then_some(Rise { is_daily: true, ..rise })
}

/// Returns a rise that meets every condition except that it has lasted. A rise that is usual for the series is not worth watching.
pub fn find_unconfirmed(problem: Problem, history: &History, sketch: &SketchConfig) -> Option<Rise> {
    let today = &history.today;
    let mut levels = usual_levels(problem, history, sketch);
    if problem == Problem::Failing && !history.is_part {
        levels.push(if history.days.is_empty() { FIRST_DAY } else { OUTAGE });
    }
    let is_young = |window: &Window<'_>| window.elapsed_minutes < f64::from(LASTING_MINUTES + 1);
    let rises = levels.into_iter().filter_map(|level| above(level, today, history, is_young, sketch));
    let rise = highest(rises, |rise| rise.evidence)?;
    (spike_minutes(rise.level, today, history, sketch) == 0 && !is_pattern(&rise, history, sketch)).then_some(rise)
}

fn usual_levels(problem: Problem, history: &History, sketch: &SketchConfig) -> Vec<Level> {
    levels_of(problem, &reference_minutes(history), history, sketch)
}

fn levels_of(problem: Problem, references: &[&[Rollup]], history: &History, sketch: &SketchConfig) -> Vec<Level> {
    let in_blocks = |minutes: &[Rollup]| {
        let blocks: Vec<Rollup> = minutes.chunks(LASTING_MINUTES as usize).map(|block| merged(block, sketch)).collect();
        (merged(&blocks, sketch), blocks)
    };
    let periods: Vec<_> = references.iter().copied().map(in_blocks).collect();
    let references: Vec<_> = periods.iter().map(|(whole, blocks)| Reference { whole, blocks }).collect();
    let mut levels = levels(problem, &references, Standard::Median, sketch);
    if problem == Problem::Failing {
        let newest = merged(history.today.within(history.now.last(LASTING_MINUTES)), sketch);
        let shares = references.iter().map(|reference| reclassified_share(reference.whole, &newest));
        if let Some(share) = highest(shares.filter(|share| *share > 0.0), |share| *share) {
            levels.iter_mut().for_each(|level| *level = level.raised_by(share));
        }
    }
    if history.is_part { levels.into_iter().map(Level::for_part).collect() } else { levels }
}

/// The minutes from a possible start until now.
struct Window<'a> {
    tallies: &'a [Tally],
    sum: Tally,
    elapsed_minutes: f64,
    usual: f64,
}

/// Tests every window that ends now, and returns the rise in the window with the most evidence.
fn above(
    level: Level,
    today: &Timeline,
    history: &History,
    is_serious: impl Fn(&Window<'_>) -> bool,
    sketch: &SketchConfig,
) -> Option<Rise> {
    today.active().next_back().filter(|last| *last >= history.now.ago(IDLE_MINUTES))?;
    let tallies = level.symptom.tallies(&today.minutes, sketch);
    let has_risen = |&(index, sum): &(usize, Tally)| {
        let elapsed_minutes = history.now.since(today.start + index as u32);
        let window = Window { tallies: &tallies[index..], sum, elapsed_minutes, usual: level.usual };
        sum.hits >= HITS_MIN
            && level.above_usual(sum) >= CERTAIN
            && level.above_tolerated(sum) >= LIKELY
            && is_serious(&window)
            && !history.vetoes.apply(Veto::RiseIsOver, window.is_over())
    };
    // A window counts only if its first minutes add evidence. Otherwise healthy minutes would make a burst look lasting.
    let mut evidence_max = 0.0;
    let adds_evidence = |(_, sum): &(usize, Tally)| {
        let adds = level.above_usual(*sum) > evidence_max;
        evidence_max = level.above_usual(*sum).max(evidence_max);
        adds
    };
    let length_max = today.end().saturating_sub(history.from).min(WINDOW_MINUTES_MAX);
    let (index, sum) = suffixes(&tallies).take(length_max as usize).filter(adds_evidence).filter(has_risen).last()?;
    let evidence = level.above_usual(sum);
    let (index, sum) = last_episode(&tallies, index, level).unwrap_or((index, sum));
    let start = today.start + change_point(&tallies[..index], level.usual, sum.share()) as u32;
    Some(Rise { level, start, share: sum.share(), is_daily: false, is_spike: false, evidence })
}

/// Returns how many minutes the usual spikes of a series last, or 0 if it has none. A minute is part of a spike if its share exceeds both
/// the tolerated share and a noticeable part of the current share.
fn spike_minutes(level: Level, today: &Timeline, history: &History, sketch: &SketchConfig) -> u32 {
    let newest = level.symptom.tally(&merged(today.within(history.now.last(LASTING_MINUTES)), sketch), sketch);
    let share_min = level.tolerated.max(NOTICEABLE_PART * newest.share());
    let spikes = |minutes: &[Rollup]| {
        let tallies = level.symptom.tallies(minutes, sketch).into_iter();
        tallies.map(|tally| tally.share() > share_min && level.above_usual(tally) >= LIKELY).collect()
    };
    usual_episode_minutes(reference_minutes(history).into_iter().map(spikes))
}

/// Returns the start and the sum of the newest episode in the window that begins at `first`, if the series had recovered from an earlier
/// episode in that window.
fn last_episode(tallies: &[Tally], first: usize, level: Level) -> Option<(usize, Tally)> {
    let follows_recovery = |&(index, sum): &(usize, Tally)| {
        let Some(from) = index.checked_sub(CURRENT_MINUTES as usize).filter(|from| *from > first) else { return false };
        let before: Tally = tallies[from..index].iter().copied().sum();
        level.above_usual(sum) >= CERTAIN && before.share() <= level.tolerated && sum.evidence_above(before) >= CERTAIN
    };
    highest(suffixes(tallies).filter(follows_recovery), |(_, sum)| level.above_usual(*sum))
}

fn is_outage(window: &Window<'_>) -> bool {
    let minutes_min = if window.sum.share() >= TOTAL_FAILURE_SHARE { OUTAGE_MINUTES } else { PARTIAL_OUTAGE_MINUTES };
    window.sum.share() >= OUTAGE_SHARE && window.elapsed_minutes >= minutes_min
}

/// Returns whether a rise has lasted for `minutes_min`. The rise must remain visible without its worst minutes, or the healthy minutes
/// after a spike would make the spike look lasting. For example, to count as three minutes long, a rise must show without its worst two.
fn has_lasted(window: &Window<'_>, minutes_min: u32) -> bool {
    let mut tallies = window.tallies.to_vec();
    tallies.sort_by(|one, other| other.excess(window.usual).total_cmp(&one.excess(window.usual)));
    let rest: Tally = tallies.into_iter().skip(minutes_min as usize - 1).sum();
    window.elapsed_minutes >= f64::from(minutes_min)
        && window.shows_in(rest)
        && rest.evidence_for(rest.share(), window.usual) >= LIKELY
}

impl Window<'_> {
    /// Returns whether `part`, the sum of some of the window's minutes, shows a noticeable part of the window's rise.
    fn shows_in(&self, part: Tally) -> bool {
        part.excess(self.usual + (self.sum.share() - self.usual) * NOTICEABLE_PART) >= 0.0
    }

    fn is_over(&self) -> bool {
        let length = (self.tallies.len() as f64 * NOTICEABLE_PART) as usize + 1;
        let newest_part = self.tallies.iter().rev().take(length).copied().sum();
        !self.shows_in(newest_part)
            || suffixes(self.tallies).any(|(_, newest)| newest.evidence_for(self.usual, self.sum.share()) >= OVER)
    }
}

/// Returns whether earlier days had a noticeable part of the rise at about this time.
fn is_pattern(rise: &Rise, history: &History, sketch: &SketchConfig) -> bool {
    let Level { symptom, usual, .. } = rise.level;
    let length = (history.now.since(rise.start) as usize).clamp(1, PATTERN_MINUTES);
    let is_alike = |minutes: &[Tally]| {
        let sum: Tally = minutes.iter().copied().sum();
        sum.share() >= usual + (rise.share - usual) * NOTICEABLE_PART
            && rise.level.above_usual(sum) >= CERTAIN * NOTICEABLE_PART
    };
    history.is_pattern(|day| symptom.tallies(&day.minutes, sketch).windows(length).any(is_alike))
}
