//! The response of `/v1/apps`. The released [`AppsResponse`](super::AppsResponse) has no room for the places of the apps.

use super::AppResponse;
use super::AsOf;
use super::body::{Csv, Tabular};
use serde::Serialize;
use utoipa::ToSchema;

/// A page of apps.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = AppsAnswer)]
pub struct PlacedApps {
    /// The apps, sorted by the bytes of their names.
    pub apps: Vec<PlacedApp>,
    /// The `cursor` for the next page, or null on the last page.
    pub next: Option<String>,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// An app that has events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = AppAnswer)]
pub struct PlacedApp {
    /// The app's name.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// The start of the app's first hour with events, in UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:00:00Z")]
    pub first_hour: String,
    /// The start of the app's last hour with events, in UTC.
    #[schema(format = DateTime, example = "2026-11-23T08:00:00Z")]
    pub last_hour: String,
    /// The partition that has the app's events. It is not in CSV.
    pub partition: u16,
    /// The ID of the node that leads this partition, or null if none is known. It is not in CSV.
    #[schema(required, example = 1)]
    pub leader: Option<u64>,
}

impl Tabular for PlacedApps {
    fn to_csv(&self) -> Csv {
        let row = |app: &PlacedApp| {
            let PlacedApp { app_id, first_hour, last_hour, partition: _, leader: _ } = app.clone();
            AppResponse { app_id, first_hour, last_hour }
        };
        super::AppsResponse { apps: self.apps.iter().map(row).collect(), next: self.next.clone(), as_of: None }.to_csv()
    }
}
