//! The response of `/v1/calls`.

use crate::response::AsOf;
use crate::response::body::{Csv, FIXED_COLUMNS, Tabular};
use hourmark_table::{Cell, Cut, Measured, Milliseconds, Row, Times, Value, unflatten};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// The outgoing calls of some apps.
#[derive(Debug, Serialize, ToSchema)]
pub struct CallsResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// One entry for each caller and target, those with the most total time first.
    pub calls: Vec<Calls>,
    /// Whether there are more than `limit`.
    pub truncated: bool,
    /// Whether the cluster stores new calls.
    pub enabled: bool,
    /// Present if the time range was rounded to whole windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// The calls of one app to one target, as the caller has measured them.
#[derive(Debug, Serialize, ToSchema)]
pub struct Calls {
    /// Who calls what.
    #[serde(flatten)]
    pub dependency: Dependency,
    /// The statistics.
    #[serde(flatten)]
    pub measured: Measured,
}

/// A caller and one of its targets.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Dependency {
    /// The calling app.
    pub caller: String,
    /// A service, database, queue or host.
    #[schema(example = "postgresql")]
    pub target: String,
    /// The called app. Null if the target leads to no known app, to several, or to one that the API key may not read.
    pub app_id: Option<String>,
    /// All apps that the target leads to and that the API key may read.
    pub app_ids: Vec<String>,
    /// The count divided by the number of the caller's requests. Null if it has none.
    pub calls_per_request: Option<f64>,
    /// The same for the total time. Parallel calls add up.
    pub ms_per_request: Option<f64>,
}

impl<'de> Deserialize<'de> for Calls {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Calls, D::Error> {
        unflatten(deserializer).map(|(dependency, measured)| Calls { dependency, measured })
    }
}

impl Tabular for CallsResponse {
    fn to_csv(&self) -> Csv {
        Csv::of(&self.calls, &["caller", "target", "app_id", "calls_per_request", "ms_per_request", FIXED_COLUMNS])
    }
}

impl Row for Calls {
    fn cells(&self) -> Vec<Cell<'_>> {
        self.measured.cells([
            Cell::new("caller", Value::text(&self.dependency.caller)),
            Cell::new("target", Value::text(&self.dependency.target)),
            Cell::nullable("app_id", self.dependency.app_id.as_deref(), Value::text),
            Cell::nullable("calls_per_request", self.dependency.calls_per_request, Value::Ratio),
            Cell::nullable("ms_per_request", self.dependency.ms_per_request, |ms| Value::Ms(Milliseconds::Near(ms))),
        ])
    }
}
