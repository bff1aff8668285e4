//! Deals with earlier days that have lost their minutes: reports them, and recognizes daily patterns from their hours, which are still
//! stored.
//!
//! Hourly counts do not show a daily pause of under 5 minutes, and can hide an outage in the hour before an app's daily stop.

use crate::input::history::{DAY_MINUTES, DAYS_AGO, Now, WEEK_DAYS, hour_of, is_pattern};
use crate::input::reader::{Reader, select};
use crate::input::source::{Error, RollupSource};
use crate::measures::statistics::Tally;
use crate::measures::symptom::Symptom;
use crate::records::incident::{Criterion, Finding};
use crate::records::notice::Unchecked;
use crate::tuning::{
    CERTAIN, DAY_OFF_FRACTION, HISTORY_MINUTES, NOTICEABLE_PART, OUTAGE_SHARE, PAUSE_FACTOR_MAX, PAUSE_MINUTES_MIN,
};
use futures::future::join_all;
use hourmark_model::domain::{EventTime, Hour, MINUTES, Minute, Rollup, SketchConfig};
use hourmark_scan::Forgotten;
use std::collections::BTreeMap;

/// The hours that are read of each day: the one before the problem began, the one in which it began, and the next two.
const HOURS: usize = 4;

/// Updates which partitions lack minutes that a check would read. A partition counts the bytes of its largest apps only if it has lost
/// further hours since the last update.
pub async fn refresh(
    forgotten: &mut BTreeMap<u16, Forgotten>,
    source: &dyn RollupSource,
    at: EventTime,
    unchecked: &Unchecked,
) {
    // The retention ends an hour later on a node whose clock is ahead.
    let needed =
        Minute(Now(at).ago(WEEK_DAYS * DAY_MINUTES + HISTORY_MINUTES)).hour().max(Hour(source.retained_from().0 + 1));
    forgotten.retain(|_, lost| lost.before > needed);
    let mut partitions = source.partitions();
    partitions.retain(|partition| !unchecked.partitions.contains_key(partition));
    let known_before = |partition: u16| forgotten.get(&partition).map_or(needed, |lost| lost.before);
    let requests: Vec<_> =
        partitions.iter().map(|partition| source.forgotten(*partition, known_before(*partition))).collect();
    // The next round asks again after an error.
    let responses = partitions.into_iter().zip(join_all(requests).await);
    forgotten.extend(responses.filter_map(|(partition, response)| Some((partition, response.ok()??))));
}

impl Reader<'_> {
    /// Returns whether a finding is a daily pattern that the examination has missed, because the earlier days no longer have their minutes.
    pub async fn is_forgotten_pattern(&self, finding: &Finding) -> Result<bool, Error> {
        let scope = finding.scope.as_ref();
        let starts = DAYS_AGO.map(|days| hour_of(finding.start.0 - days * DAY_MINUTES).start - MINUTES);
        let hours = || starts.into_iter().flat_map(|start| (start..).step_by(MINUTES as usize).take(HOURS));
        let first_minutes: Vec<_> = hours().map(|start| start..start + 1).collect();
        let kept_from = match self.series(select(&finding.app, scope, &first_minutes)).await {
            Err(Error::NoMinutes(hour)) => Minute::all_of(hour).end.0,
            result => return result.map(|_| false),
        };
        let periods: Vec<_> = hours().map(hour_of).collect();
        let Some(series) = self.series(select(&finding.app, scope, &periods)).await?.pop() else { return Ok(false) };
        let mut day_count = 0;
        let mut alike = Vec::new();
        let mut is_any_forgotten = false;
        for (day, days_ago) in DAYS_AGO.into_iter().enumerate() {
            let hours = std::array::from_fn(|hour| series.of(day * HOURS + hour).cloned().unwrap_or_default());
            if has_happened(finding.criterion, self.now.since(finding.start.0), &hours, self.sketch()) {
                alike.push(days_ago);
                is_any_forgotten |= starts[day] < kept_from;
            }
            day_count += usize::from(hours.iter().any(|hour| hour.count() > 0));
        }
        Ok(is_any_forgotten && is_pattern(&alike, day_count))
    }
}

/// Returns whether the hours of a day show a problem that has lasted for `minutes` today.
fn has_happened(criterion: Criterion, minutes: f64, hours: &[Rollup; HOURS], sketch: &SketchConfig) -> bool {
    let hour_minutes = f64::from(MINUTES);
    match criterion {
        Criterion::Traffic { rate, left, .. } => {
            let [before, first, second, after] = hours.each_ref().map(|hour| hour.count() as f64 / hour_minutes);
            let level = before.max(first);
            let has_ended = second <= left.midpoint(1.0) * level;
            // A pause has less traffic than the hours before and after it. That distinguishes a pause from an evening, when traffic keeps
            // falling.
            let lacking = |hour: f64| hour_minutes * (before.min(after) - hour).max(0.0) / level;
            let paused = lacking(first) + lacking(second);
            let has_paused = paused >= PAUSE_MINUTES_MIN && PAUSE_FACTOR_MAX * paused >= minutes * (1.0 - left);
            level >= DAY_OFF_FRACTION * rate && (has_ended || has_paused)
        }
        // An outage is reported even if it happens every day.
        Criterion::Share { symptom: Symptom::Failed, found, .. } if found >= OUTAGE_SHARE => false,
        Criterion::Share { symptom, usual, found, .. } => {
            let share_min = usual + (found - usual) * NOTICEABLE_PART * (minutes / hour_minutes).min(1.0);
            let is_alike = |hour: Tally| hour.share() >= share_min && hour.evidence_for(hour.share(), usual) >= CERTAIN;
            symptom.tallies(&hours[..HOURS - 1], sketch).into_iter().any(is_alike)
        }
        Criterion::Budget { .. } => false,
    }
}
