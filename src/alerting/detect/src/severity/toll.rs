//! Counts the requests of an app in production and in staging.

use crate::input::history::hour_of;
use crate::input::reader::{Reader, select};
use crate::input::source::{Error, Selection};
use crate::measures::symptom::Symptom;
use crate::records::incident::{Finding, Group};
use hourmark_model::domain::{AppId, Environments, LabelName, MINUTES, Rollup};
use hourmark_scan::LabelFilter;
use std::ops::Range;

/// Counts the bad requests of a rollup.
pub type CountBad<'a> = &'a (dyn Fn(&Rollup) -> u64 + Sync);

/// The requests of an app in one period.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    /// `requests` and `bad` count production, which includes the events without an environment.
    pub requests: f64,
    pub bad: f64,
    pub staging_requests: f64,
    pub staging_bad: f64,
}

impl Counts {
    pub fn sum(all: &[Counts]) -> Counts {
        let sum = |of: fn(&Counts) -> f64| all.iter().map(of).sum();
        Counts {
            requests: sum(|counts| counts.requests),
            bad: sum(|counts| counts.bad),
            staging_requests: sum(|counts| counts.staging_requests),
            staging_bad: sum(|counts| counts.staging_bad),
        }
    }
}

impl Reader<'_> {
    /// Returns whether events around the start of a problem name an environment of production. Such a label overrides the environment in
    /// the app's name.
    pub async fn has_production_label(&self, finding: &Finding) -> Result<bool, Error> {
        let hours = [finding.start.0.saturating_sub(MINUTES), finding.start.0].map(hour_of);
        let series = self.series(by_environment(&finding.app, &hours)).await?;
        let mut names = series.iter().filter_map(|series| series.route.as_ref());
        Ok(names.any(|name| !self.known.environments.is_staging(name.as_str())))
    }

    /// Returns the requests of production without a 4xx status, for each period.
    pub async fn accepted_in_production(&self, app: &AppId, periods: &[Range<u32>]) -> Result<Vec<f64>, Error> {
        let rejected = |rollup: &Rollup| Symptom::Rejected.counts(rollup, self.sketch()).0;
        let counts = self.counts_by_environment(app, periods, &rejected).await?;
        Ok(counts.iter().map(|counts| counts.requests - counts.bad).collect())
    }

    pub async fn counts_by_environment(
        &self,
        app: &AppId,
        periods: &[Range<u32>],
        count_bad: CountBad<'_>,
    ) -> Result<Vec<Counts>, Error> {
        let mut counts = vec![Counts::default(); periods.len()];
        if periods.is_empty() {
            return Ok(counts);
        }
        for series in self.series(by_environment(app, periods)).await? {
            for (place, rollup) in &series.rollups {
                let sum = &mut counts[*place];
                let (requests, bad) = (rollup.count() as f64, count_bad(rollup) as f64);
                match &series.route {
                    None => *sum = Counts { requests, bad, ..Counts::default() },
                    Some(environment) if self.known.environments.is_staging(environment.as_str()) => {
                        sum.requests = (sum.requests - requests).max(0.0);
                        sum.bad = (sum.bad - bad).clamp(0.0, sum.requests);
                        sum.staging_requests += requests;
                        sum.staging_bad += bad;
                    }
                    Some(_) => {}
                }
            }
        }
        Ok(counts)
    }
}

impl Finding {
    /// Removes a cause in staging once production is affected. Staging still stands out for a while if it has failed for longer.
    pub(crate) fn stop_blaming_staging(&mut self, environments: &Environments) {
        if self.reason().is_some_and(|reason| reason.is_critical()) {
            self.cause.take_if(|cause| cause.is_staging(environments));
        }
    }
}

impl Group {
    pub(crate) fn is_staging(&self, environments: &Environments) -> bool {
        matches!(self, Group::Label(label)
            if label.name.as_str() == LabelName::ENVIRONMENT && environments.is_staging(label.value.as_str()))
    }

    pub(crate) fn is_environment(&self) -> bool {
        matches!(self, Group::Label(label) if label.name.as_str() == LabelName::ENVIRONMENT)
    }

    /// Returns whether the group's traffic should continue after a deploy. The traffic of an instance or a version ends with each deploy.
    pub(crate) fn outlives_deploys(&self) -> bool {
        !matches!(self, Group::Label(label) if label.name.is_version() || label.name.as_str() == LabelName::INSTANCE)
    }
}

fn by_environment(app: &AppId, periods: &[Range<u32>]) -> Selection {
    let labels = LabelFilter::Each(LabelName::environment());
    Selection { labels, ..select(app, None, periods) }
}
