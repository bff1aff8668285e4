//! Stores the route templates with the cluster's other settings.

use super::setting_changes;
use async_trait::async_trait;
use cluster::Cluster;
use hourmark_admin_api::{TemplatesChange, TemplatesResponse};
use hourmark_cluster_settings::{CurrentSettings, Settings};
use hourmark_model::domain::RouteTemplates;
use hourmark_routes::admin::{TemplateStore, template_endpoints};
use hourmark_server::api::Endpoints;
use hourmark_server::http::Problem;
use std::sync::Arc;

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
        let edit = |settings: Settings| {
            let templates = RouteTemplates::new(change.applied_to(settings.templates.into()))
                .map_err(|why| Problem::bad_parameter("add", why))?;
            Ok(Settings { templates, ..settings })
        };
        let (settings, pending_nodes) = setting_changes::change(&self.cluster, &self.settings, edit).await?;
        Ok(TemplatesResponse { templates: settings.templates.into(), pending_nodes })
    }
}
