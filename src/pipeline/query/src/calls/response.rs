//! The response of `/v1/calls`.

use crate::request::measures::Measures;
use crate::response::AsOf;
use crate::response::body::{Csv, FIXED_COLUMNS, Tabular};
use hourmark_model::domain::{Rollup, Route, ms_from_ns};
use hourmark_result_rows::{Caveats, Cell, Measured, Milliseconds, Row, Times, Value, unflatten};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// The outgoing calls of some apps.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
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
    /// The part of the app's calls whose route is unknown, from 0 to 1. Present only with `route`, and if the app has calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unattributed_share: Option<f64>,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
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
    /// The same calls by their operation.
    #[serde(flatten)]
    pub operations: Operations,
}

/// The operations of the calls to one target.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Operations {
    /// Those with the most total time first. Present only with `app_id`, and if any of the calls has an operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<Operation>,
    /// True if the target has more operations than these, and otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more_operations: bool,
}

/// The calls to one target that have one operation.
#[derive(Debug, Serialize, ToSchema)]
pub struct Operation {
    /// The verb and the table of a statement, a command, or the method of a remote procedure call.
    #[schema(example = "SELECT orders")]
    pub operation: String,
    /// What they add to a request.
    #[serde(flatten)]
    pub per_request: PerRequest,
    /// The statistics.
    #[serde(flatten)]
    pub measured: Measured,
}

/// What some calls add to an average request of their caller.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PerRequest {
    /// The count divided by the caller's requests in the time in which it has calls. Null if it has none. With `route`, only the requests
    /// of that route count, and the calls include an estimate of its unattributed ones.
    pub calls_per_request: Option<f64>,
    /// The same for the total time. Parallel calls add up.
    pub ms_per_request: Option<f64>,
    /// `ms_per_request` in the earlier range. Present only with `compare`, and if the route had any calls in that range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub earlier_ms_per_request: Option<f64>,
    /// The part of the app's calls with this target or operation whose route is unknown, from 0 to 1. Present only with `route`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unattributed_share: Option<f64>,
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
    /// Entries with the same value probably call the same database or host. Absent if the target leads to an app, or has no name. The
    /// value can differ in the next response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub shared_as: Option<String>,
    /// What the calls add to a request.
    #[serde(flatten)]
    pub per_request: PerRequest,
}

/// A row of a table: all calls of an entry, or those with one operation.
#[derive(Serialize)]
pub struct CallsRow<'a> {
    /// Who calls what.
    pub dependency: &'a Dependency,
    /// The operation, if it is about one.
    pub operation: Option<&'a str>,
    /// What the calls add to a request.
    pub per_request: &'a PerRequest,
    /// The statistics.
    pub measured: &'a Measured,
    /// Whether the table has a column for operations.
    has_operations: bool,
}

impl<'a> CallsRow<'a> {
    /// Returns a row for each entry, followed by those of its operations.
    pub fn all(calls: &'a [Calls]) -> Vec<CallsRow<'a>> {
        let has_operations = calls.iter().any(|entry| !entry.operations.operations.is_empty());
        let mut rows = Vec::new();
        for Calls { dependency, measured, operations } in calls {
            rows.push(CallsRow {
                dependency,
                operation: None,
                per_request: &dependency.per_request,
                measured,
                has_operations,
            });
            rows.extend(operations.operations.iter().map(|Operation { operation, per_request, measured }| CallsRow {
                dependency,
                operation: Some(operation),
                per_request,
                measured,
                has_operations,
            }));
        }
        rows
    }
}

impl Operation {
    pub(super) fn new(name: &Route, rollup: &Rollup, requests: Option<u64>, measures: &Measures) -> Operation {
        Operation {
            operation: name.to_string(),
            per_request: PerRequest::new(rollup, requests),
            measured: measures.of(rollup),
        }
    }
}

/// The number of calls, and the sum of their times in ns.
pub(super) type CallTotals = (u64, u128);

impl PerRequest {
    pub(super) fn new(calls: &Rollup, requests: Option<u64>) -> PerRequest {
        PerRequest::of_totals((calls.count(), calls.sum_ns()), requests)
    }

    pub(super) fn of_totals((count, sum_ns): CallTotals, requests: Option<u64>) -> PerRequest {
        PerRequest {
            calls_per_request: requests.map(|requests| count as f64 / requests as f64),
            ms_per_request: requests.map(|requests| ms_from_ns(sum_ns) / requests as f64),
            earlier_ms_per_request: None,
            unattributed_share: None,
        }
    }
}

impl<'de> Deserialize<'de> for Calls {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Calls, D::Error> {
        let (dependency, Both(measured, operations)) = unflatten(deserializer)?;
        Ok(Calls { dependency, measured, operations })
    }
}

impl<'de> Deserialize<'de> for Operation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Operation, D::Error> {
        #[derive(Deserialize)]
        struct Name {
            operation: String,
        }
        let (Name { operation }, Both(per_request, measured)) = unflatten(deserializer)?;
        Ok(Operation { operation, per_request, measured })
    }
}

/// One JSON object as two types.
struct Both<A, B>(A, B);

impl<'de, A: DeserializeOwned, B: DeserializeOwned> Deserialize<'de> for Both<A, B> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Both<A, B>, D::Error> {
        unflatten(deserializer).map(|(first, second)| Both(first, second))
    }
}

impl Tabular for CallsResponse {
    fn to_csv(&self) -> Csv {
        let columns = ["caller", "target", "app_id", "calls_per_request", "ms_per_request", FIXED_COLUMNS];
        Csv::of(&CallsRow::all(&self.calls), &columns)
    }
}

impl Row for CallsRow<'_> {
    fn cells(&self) -> Vec<Cell<'_>> {
        let mut cells = self.measured.cells([
            Cell::new("caller", Value::text(&self.dependency.caller)),
            Cell::new("target", Value::text(&self.dependency.target)),
            Cell::nullable("app_id", self.dependency.app_id.as_deref(), Value::text),
            Cell::nullable("calls_per_request", self.per_request.calls_per_request, Value::Ratio),
            Cell::nullable("ms_per_request", self.per_request.ms_per_request, |ms| Value::Ms(Milliseconds::Near(ms))),
        ]);
        cells.extend(self.has_operations.then(|| Cell::nullable("operation", self.operation, Value::text)));
        let unattributed_share = self.per_request.unattributed_share;
        cells.extend(unattributed_share.map(|share| Cell::new("unattributed_share", Value::Ratio(share))));
        cells
    }
}
