//! The JSON responses that list the names of labels, and the values of one label.

use super::AsOf;
use super::body::{Csv, Tabular};
use hourmark_result_rows::{Caveats, Cell, Row, Times, Value};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The labels of the selected apps.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LabelsResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The labels, sorted by the bytes of their names.
    pub labels: Vec<LabelCount>,
    /// Whether there are more labels than `limit`.
    pub truncated: bool,
    /// Whether the cluster names the apps of new events `ENVIRONMENT/APP`.
    pub split_environments: bool,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// A label that events have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LabelCount {
    /// The label's name.
    #[schema(example = "version")]
    pub name: String,
    /// The number of events with this label.
    pub count: u64,
}

/// The values that a label has in the selected apps.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LabelValuesResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The label's name.
    #[schema(example = "version")]
    pub name: String,
    /// The values, sorted by their bytes.
    pub values: Vec<ValueCount>,
    /// Whether there are more values than `limit`.
    pub truncated: bool,
    /// Whether the cluster names the apps of new events `ENVIRONMENT/APP`.
    pub split_environments: bool,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// A value of a label.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ValueCount {
    /// The value.
    #[schema(example = "1.5.0")]
    pub value: String,
    /// The number of events with this value.
    pub count: u64,
}

impl Tabular for LabelsResponse {
    fn to_csv(&self) -> Csv {
        Csv::of(&self.labels, &["name", "count"]).with_coverage(&self.caveats)
    }
}

impl Row for LabelCount {
    fn cells(&self) -> Vec<Cell<'_>> {
        vec![Cell::new("name", Value::text(&self.name)), Cell::new("count", Value::Count(self.count))]
    }
}

impl Tabular for LabelValuesResponse {
    fn to_csv(&self) -> Csv {
        Csv::of(&self.values, &["value", "count"]).with_coverage(&self.caveats)
    }
}

impl Row for ValueCount {
    fn cells(&self) -> Vec<Cell<'_>> {
        vec![Cell::new("value", Value::text(&self.value)), Cell::new("count", Value::Count(self.count))]
    }
}
