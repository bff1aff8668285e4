//! Keeps an incident open while lost requests could be its bad ones, as when a failing pod begins to send invalid events.

use crate::input::reader::{Reader, select};
use crate::input::source::Error;
use crate::records::incident::{Criterion, Finding};
use crate::tuning::FOLLOWED_MINUTES;
use hourmark_model::domain::Loss;
use hourmark_result_rows::{Missing, decide};
use std::ops::Range;

impl Reader<'_> {
    /// Returns whether a recovery in the minute `from` holds in spite of the requests that were lost since.
    ///
    /// The losses that an app had before the incident do not count. A shipper that always sends other lines too would keep it open forever.
    pub async fn holds_despite_losses(&self, finding: &Finding, from: u32) -> Result<bool, Error> {
        // Missing traffic has returned only if it is counted.
        if matches!(finding.criterion, Criterion::Traffic { .. }) {
            return Ok(true);
        }
        let lost = self.lost(finding, from..self.now.end()).await?;
        if lost == 0 {
            return Ok(true);
        }
        let minutes = self.now.since(from);
        let before = self.lost(finding, finding.start.0 - FOLLOWED_MINUTES..finding.start.0).await?;
        let usual = (before as f64 * minutes / f64::from(FOLLOWED_MINUTES)) as u64;
        let missing = Missing { lost: lost.saturating_sub(usual), ..Missing::default() };
        // A recovery is tested against half of the rise.
        let bad_max = finding.excess * minutes / 2.0;
        Ok(decide(|case| !case.is_worst() || case.added(missing) as f64 <= bad_max).is_ok())
    }

    async fn lost(&self, finding: &Finding, minutes: Range<u32>) -> Result<u64, Error> {
        let found = match self.series(select(&finding.app.losses(), None, &[minutes])).await {
            Err(Error::NoMinutes(_)) => Vec::new(),
            found => found?,
        };
        Ok(found.first().and_then(|series| series.of(0)).map_or(0, Loss::requests_in))
    }
}
