//! Gives the sources that read Prometheus the settings of histograms.

use super::Otlp;
use crate::{confirmation, setting_changes};
use async_trait::async_trait;
use hourmark_cluster_settings::Settings;
use hourmark_model::domain::{HistogramPeriod, Minute};
use hourmark_prometheus::Periods;
use hourmark_query::Conditions as _;
use hourmark_scan::AppFilter;
use hourmark_server::ingest::otlp::{Host, Rules};
use std::ops::Range;
use std::sync::Arc;
use tokio::time::sleep;

#[async_trait]
impl hourmark_prometheus::Host for Otlp {
    fn rules(&self) -> Rules {
        Host::rules(self)
    }

    async fn has_events(&self, app: &str, minutes: Range<Minute>) -> Result<bool, String> {
        // The clock of a sender can be ahead.
        let end = Minute::all_of(Minute::at(self.settings.now()).next_hour()).end;
        self.has_events_in(AppFilter::new(app.to_owned(), false), minutes.start..minutes.end.min(end))
            .await
            .map_err(|problem| problem.detail.into_string())
    }

    async fn change_periods(&self, edit: &(dyn for<'p> Fn(&'p mut Periods) + Sync)) -> Result<Periods, String> {
        let edit = |mut settings: Settings| {
            edit(&mut Arc::make_mut(&mut settings.otlp).histograms);
            Ok(settings)
        };
        let changed = setting_changes::change(&self.cluster, &self.settings, edit).await;
        let (settings, pending_nodes) = changed.map_err(|problem| problem.detail.into_string())?;
        if !pending_nodes.is_empty() {
            // Such a node may be cut off, and would still count spans by the old settings.
            sleep(confirmation::EXPIRES_WITHIN).await;
        }
        Ok(settings.otlp.histograms.clone())
    }

    async fn widen(&self, periods: &[HistogramPeriod]) -> Result<(), String> {
        self.widen_buckets(periods).await.map_err(|problem| problem.detail.into_string())
    }
}
