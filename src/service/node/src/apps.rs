//! Implements the list of apps that `access` counts.

use async_trait::async_trait;
use hourmark_auth::AppList;
use hourmark_model::domain::AppId;
use hourmark_query::Query;

/// Queries the leaders of partitions.
pub struct ClusterApps(pub Query);

#[async_trait]
impl AppList for ClusterApps {
    async fn page(&self, after: Option<&AppId>) -> Result<Vec<AppId>, String> {
        self.0.app_names(after).await
    }

    async fn has(&self, app: &str) -> Result<bool, String> {
        self.0.has_app(app).await
    }
}
