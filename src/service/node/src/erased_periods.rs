//! Removes the names of completely erased apps from the periods in which histograms have counted.

use cluster::Cluster;
use hourmark_cluster_settings::{CurrentSettings, Revision, Settings, stored};
use hourmark_model::domain::{HistogramPeriod, Hour, Minute, Selection};
use hourmark_query::Conditions as _;
use hourmark_routes::admin::CommandError;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause in which this node learns of newer settings.
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

/// Drops the ended periods that have exactly the name of an app whose hours are all selected. A running period stays, because it decides
/// what the app's next requests mean.
pub async fn drop_ended(
    cluster: &Cluster,
    current: &CurrentSettings,
    selection: &Selection,
    deadline: Instant,
) -> Result<(), CommandError> {
    while Instant::now() < deadline {
        let Revision { expiry, settings } = current.get().unwrap_or_default();
        let is_erased = |period: &HistogramPeriod| is_erased(period, selection, Minute::at(current.now()));
        if !settings.otlp.histograms.iter().any(is_erased) {
            return Ok(());
        }
        let mut after = Settings::clone(&settings);
        Arc::make_mut(&mut after.otlp).histograms.retain(|period| !is_erased(period));
        let encoded = stored::encode(&after);
        if let Ok(Some(_)) = cluster.change_settings(expiry.revision, encoded, deadline).await {
            return Ok(());
        }
        sleep(CONFLICT_PAUSE).await;
    }
    Err(CommandError::Unavailable("timed out erasing the periods of histograms".to_owned()))
}

fn is_erased(period: &HistogramPeriod, selection: &Selection, now: Minute) -> bool {
    period.to.is_some_and(|to| to <= now)
        && !period.apps.ends_with('*')
        && selection.next_hours(&period.apps, Hour(0)) == Some(Hour(0)..Hour(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::BucketBounds;

    #[test]
    fn only_an_ended_period_with_the_name_of_a_completely_erased_app_goes() {
        let goes = |apps: &str, to: Option<u32>, end: u32| {
            let (apps, to) = (apps.to_owned(), to.map(Minute));
            let period = HistogramPeriod {
                apps,
                from: Minute(1),
                to,
                metric: None,
                bounds: BucketBounds::NARROWEST,
                source: None,
                is_automatic: false,
            };
            is_erased(&period, &Selection::Prefix("shop".to_owned(), Hour(0)..Hour(end)), Minute(10))
        };
        assert!(goes("shop", Some(10), u32::MAX));
        assert!(!goes("shop", Some(11), u32::MAX) && !goes("shop", None, u32::MAX) && !goes("shop", Some(10), 5));
        assert!(!goes("shop*", Some(10), u32::MAX) && !goes("search", Some(10), u32::MAX));
    }
}
