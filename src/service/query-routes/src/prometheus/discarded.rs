//! Warns in the results of PromQL of the selected apps whose requests were discarded. An empty result gets the warning too.

use async_trait::async_trait;
use axum::Extension;
use hourmark_admin_api::RejectedPoints;
use hourmark_server::api::Endpoints;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The apps that get a warning of their own. A shared setting can be wrong for a whole fleet.
const NAMED_APPS_MAX: usize = 5;

/// Knows whose requests the cluster has recently discarded. `src/service/node` implements it.
#[async_trait]
pub trait DiscardSource: Send + Sync + 'static {
    /// Returns the latest loss of each switched app. Every query calls it, so it may be a few seconds old.
    async fn discarded(&self) -> Arc<BTreeMap<String, RejectedPoints>>;
}

/// Lets the PromQL routes among `endpoints` warn of discarded requests.
pub fn warn_of_discards(endpoints: Endpoints, source: Arc<dyn DiscardSource>) -> Endpoints {
    Endpoints { routes: endpoints.routes.layer(Extension(source)), ..endpoints }
}

/// Returns the warnings for the apps that `is_selected` accepts.
pub fn warnings(discarded: &BTreeMap<String, RejectedPoints>, is_selected: impl Fn(&str) -> bool) -> Vec<String> {
    let mut selected = discarded.iter().filter(|(app, _)| is_selected(app));
    let mut warnings = Vec::from_iter(selected.by_ref().take(NAMED_APPS_MAX).map(|(app, points)| points.warning(app)));
    let further = "the counts of further apps are too low: see GET /v1/otlp/metrics-only";
    warnings.extend(selected.next().map(|_| further.to_owned()));
    warnings
}
