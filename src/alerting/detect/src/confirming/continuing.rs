//! Decides whether a finding is only the continuation of a problem that has an open or a dismissed incident.

use crate::following::recovery::has_recovered_in;
use crate::input::reader::{Reader, select};
use crate::input::source::Error;
use crate::measures::symptom::weight;
use crate::records::incident::{Finding, Incident};
use crate::tuning::{CURRENT_MINUTES, ESCALATION_FACTOR, HISTORY_MINUTES};
use hourmark_model::domain::Minute;

impl Reader<'_> {
    /// Returns whether a finding is about the problem of a dismissed incident, or exceeds an open incident only by its weights.
    pub async fn is_continuation(&self, finding: &Finding) -> Result<bool, Error> {
        for incident in self.known.incidents.iter().filter(|incident| incident.finding.covers(finding)) {
            let is_exceeded = |excess: f64| incident.is_exceeded_by(finding.scope.as_ref(), excess);
            let is_same_problem = match incident.closure {
                // The finding may still add a cause.
                None => is_exceeded(finding.excess),
                Some(closure) if self.known.is_accepted(incident, finding, self.now) => {
                    finding.began_earlier
                        || finding.start <= closure.end
                        || self.has_lasted(incident, closure.end, finding.start).await?
                }
                Some(_) => false,
            };
            if is_same_problem
                && (!is_exceeded(finding.excess) || !is_exceeded(finding.excess / self.new_weight(incident).await?))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the bad requests of an incident have gone on between two minutes, of which the last has no events. A finding
    /// begins after such a gap, although nothing has changed. Any other later start is a further step, and so a new problem.
    async fn has_lasted(&self, incident: &Incident, from: Minute, to: Minute) -> Result<bool, Error> {
        let Finding { app, scope, criterion, .. } = &incident.finding;
        let today = self.today(app, scope.as_ref(), HISTORY_MINUTES).await?;
        let minutes = today.within(from.0..to.0);
        let follows_gap = minutes.last().is_some_and(|minute| minute.count() == 0);
        Ok(follows_gap && has_recovered_in(*criterion, minutes, self.sketch()) == Some(false))
    }

    /// Returns the weight of the app's events now, if they had none when the incident announced its size. Otherwise returns 1.
    async fn new_weight(&self, incident: &Incident) -> Result<f64, Error> {
        let opened = Minute::at(incident.opened).0;
        let mut rollups = Vec::new();
        for minutes in [opened.saturating_sub(CURRENT_MINUTES)..opened, self.now.last(1)] {
            let series = match self.series(select(&incident.finding.app, None, &[minutes])).await {
                Err(Error::NoMinutes(_)) => return Ok(1.0),
                series => series?,
            };
            rollups.extend(series.first().and_then(|series| series.of(0)).cloned());
        }
        let [then, now] = &rollups[..] else { return Ok(1.0) };
        let weight = weight(now);
        // An escalation of this size was announced with the weights.
        let is_announced = incident
            .earlier_excess
            .is_some_and(|earlier| incident.announced_excess >= ESCALATION_FACTOR * weight * earlier);
        Ok(if then.is_estimated() || is_announced { 1.0 } else { weight })
    }
}
