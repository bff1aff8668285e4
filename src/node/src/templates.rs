//! Stores the route templates with the cluster's other settings.

use super::commands::{APPEND_TIMEOUT, CONFLICT_PAUSE, REPLICAS_TIMEOUT, not_appended};
use async_trait::async_trait;
use cluster::Cluster;
use hourmark_api::{TemplatesChange, TemplatesResponse};
use hourmark_model::domain::RouteTemplates;
use hourmark_model::format::LEVEL_TEMPLATES;
use hourmark_server::admin::{CommandError, TemplateStore, template_endpoints};
use hourmark_server::http::{Endpoints, Problem};
use hourmark_settings::current_settings::{self, CurrentSettings, Revision, Settings};
use hourmark_settings::feature_level;
use std::sync::Arc;
use tokio::time::{Instant, sleep};

/// Returns the routes that list and change the templates.
pub fn endpoints(cluster: &Cluster, settings: &CurrentSettings) -> Endpoints {
    template_endpoints(Arc::new(Templates { cluster: cluster.clone(), settings: settings.clone() }))
}

struct Templates {
    cluster: Cluster,
    settings: CurrentSettings,
}

#[async_trait]
impl TemplateStore for Templates {
    fn get(&self) -> RouteTemplates {
        self.settings.templates()
    }

    async fn change(&self, change: &TemplatesChange) -> Result<TemplatesResponse, Problem> {
        feature_level::check(&self.cluster, LEVEL_TEMPLATES)?;
        let deadline = Instant::now() + APPEND_TIMEOUT;
        while Instant::now() < deadline {
            let Revision { expiry, settings } = self.settings.get().unwrap_or_default();
            let templates = RouteTemplates::new(change.applied_to(settings.templates.clone().into()))
                .map_err(|why| Problem::bad_parameter("add", why))?;
            let settings =
                current_settings::encode(&Settings { templates: templates.clone(), ..Settings::clone(&settings) });
            if let Some(revision) =
                self.cluster.change_settings(expiry.revision, settings, deadline).await.map_err(not_appended)?
            {
                let pending = self.cluster.pending_for_settings(revision, Instant::now() + REPLICAS_TIMEOUT).await;
                return Ok(TemplatesResponse {
                    templates: templates.into(),
                    pending_nodes: pending.iter().map(|id| id.0).collect(),
                });
            }
            sleep(CONFLICT_PAUSE).await;
        }
        Err(CommandError::Conflict.into())
    }
}
