//! Lists the exemplars of an app.

use crate::error::Error;
use crate::execute::Query;
use crate::leader::mismatch;
use crate::read::extent::Extent;
use crate::read::message::{LeaderRequest, LeaderResponse};
use crate::request::Consistency;
use crate::response::AsOf;
use crate::response::body::{Csv, Tabular};
use futures::future::BoxFuture;
use hourmark_model::domain::{Exemplar, OutcomeKind, error_group};
use hourmark_result_rows::{Caveats, Cell, Milliseconds, Row, Times, Value};
use hourmark_scan::{ExemplarList, ExemplarSelection};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Examples of an app's requests. Their number says nothing about the number of requests.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct ExemplarsResponse {
    /// The time range.
    #[serde(flatten)]
    pub times: Times,
    /// The slowest request first, or the newest failure first.
    pub exemplars: Vec<ExemplarView>,
    /// Whether there are more than `limit`. Failures with different messages are then preferred.
    pub truncated: bool,
    /// Whether the cluster stores the error messages of new events.
    pub error_messages: bool,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current the result is. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

/// One request.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[schema(as = Exemplar)]
pub struct ExemplarView {
    /// Its app.
    pub app_id: String,
    /// Its time, in UTC.
    #[schema(format = DateTime)]
    pub timestamp: String,
    /// How long it took, or 0 with `untimed`.
    pub response_time_ms: f64,
    /// Present and true for a failure without a duration.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub untimed: bool,
    /// Its route, or null.
    pub route: Option<String>,
    /// Its status, or null.
    pub status: Option<u16>,
    /// Whether it has failed. Null if that is unknown.
    pub error: Option<bool>,
    /// Its trace, or null.
    pub trace_id: Option<String>,
    /// Why it has failed, without credentials and IDs, or null.
    pub error_message: Option<String>,
    /// The message with `#` for its IDs and numbers, apart from statuses and error codes, or null. Equal values mean the same error.
    pub error_group: Option<String>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
}

impl ExemplarView {
    /// Describes an event of this app and route.
    pub fn new(app: &str, route: Option<&str>, exemplar: Exemplar<'_>) -> ExemplarView {
        let duration = exemplar.response_time.duration(exemplar.outcome);
        ExemplarView {
            app_id: app.to_owned(),
            timestamp: exemplar.time.to_string(),
            response_time_ms: duration.unwrap_or_default().as_ms(),
            untimed: duration.is_none(),
            route: route.map(str::to_owned),
            status: exemplar.outcome.status(),
            error: exemplar.outcome.kind().map(|kind| kind == OutcomeKind::Error),
            trace_id: (!exemplar.trace_id.is_none()).then(|| exemplar.trace_id.to_string()),
            error_message: (!exemplar.message.is_empty()).then(|| exemplar.message.to_owned()),
            error_group: (!exemplar.message.is_empty()).then(|| error_group(exemplar.message)),
            labels: exemplar.each_label().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        }
    }

    /// Returns its duration, route, status and trace in one line.
    pub fn summary(&self) -> String {
        let ms = self.response_time_ms;
        let decimals = if ms < 100.0 { 2 } else { 0 };
        let duration = if self.untimed { "no duration".to_owned() } else { format!("{ms:.decimals$} ms") };
        let status = self.status.map(|status| format!("status {status}"));
        let trace = self.trace_id.as_ref().map(|id| format!("trace {id}"));
        [Some(duration), self.route.clone(), status, trace].into_iter().flatten().collect::<Vec<_>>().join("  ")
    }
}

impl Tabular for ExemplarsResponse {
    fn to_csv(&self) -> Csv {
        Csv::of(&self.exemplars, &["timestamp", "response_time_ms", "status", "route", "trace_id", "error_message"])
    }
}

impl Row for ExemplarView {
    fn cells(&self) -> Vec<Cell<'_>> {
        vec![
            Cell::new("timestamp", Value::TimeText(&self.timestamp)),
            Cell::new("response_time_ms", Value::Ms(Milliseconds::Near(self.response_time_ms))),
            Cell::nullable("status", self.status.map(u64::from), Value::Count),
            Cell::nullable("route", self.route.as_deref(), Value::text),
            Cell::nullable("trace_id", self.trace_id.as_deref(), Value::text),
            Cell::nullable("error_message", self.error_message.as_deref(), Value::text),
        ]
    }
}

impl Query {
    /// Returns the selected exemplars, and for a local read how current they are.
    pub fn exemplars<'a>(
        &'a self,
        selection: &'a ExemplarSelection,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<(ExemplarList, Option<AsOf>), Error>> {
        Box::pin(async move {
            self.check_can_combine(selection.labels.len())?;
            let source = self.source(&selection.app, consistency).await?;
            self.admit(consistency, source.deadline).await?;
            if source.is_local {
                let read = Box::pin(self.inner.local.exemplars(source.partition, selection, source.deadline));
                let (list, at) =
                    self.read_local(source.partition, Extent::of_exemplars(selection), read, |_| true).await?;
                return Ok((list, Some(AsOf::new(source.partition, &at))));
            }
            match self
                .call_leader(source.partition, LeaderRequest::Exemplars(selection.clone()), source.deadline)
                .await?
            {
                LeaderResponse::Exemplars(list) => Ok((list, None)),
                other => Err(mismatch(&other)),
            }
        })
    }
}
