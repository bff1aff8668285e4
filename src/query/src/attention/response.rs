//! The JSON response of `/v1/attention`.

use crate::response::AsOf;
use crate::response::body::{Csv, Tabular};
use hourmark_table::{Cell, Milliseconds, Row, Value, with_reference};
use serde::Serialize;
use utoipa::ToSchema;

/// The apps that are failing, silent, or slower than usual.
#[derive(Debug, Clone, Default, PartialEq, Serialize, ToSchema)]
pub struct AttentionResponse {
    /// The time that the list describes, in UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:20:31Z")]
    pub at: String,
    /// The number of apps that were checked.
    pub app_count: u64,
    /// The number of apps that need attention, including those beyond `limit`.
    pub flagged_count: u64,
    /// Whether several apps are silent and no selected app has recent events. The cause is then usually a shared sender
    /// or the network.
    pub all_silent: bool,
    /// One entry for each app, the most severe first.
    pub apps: Vec<AttentionApp>,
    /// Why no app could be checked, and what to do. Present if the cluster has no minutes for this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unavailable: Option<String>,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// An app and its worst problem.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct AttentionApp {
    /// The app.
    pub app_id: String,
    /// What is wrong.
    pub problem: AttentionProblem,
    /// The minute in which the problem began, in UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:05:00Z")]
    pub since: String,
    /// Whether the problem began at or before `since`, which is then the limit of the search.
    pub began_earlier: bool,
    /// The route that explains most of the problem. For a silent app, the route that is usually the busiest.
    #[schema(required = true)]
    pub route: Option<String>,
    /// Whether `current` and `usual` describe `route` instead of the whole app.
    pub of_route: bool,
    /// The last minutes, or for a silent app the time from `since`.
    pub current: AttentionNumbers,
    /// What is usual for an equally long span. Null if there is no history.
    #[schema(required = true)]
    pub usual: Option<AttentionNumbers>,
}

/// What is wrong with an app.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum AttentionProblem {
    /// More requests fail than usual, or most requests fail.
    Failing,
    /// Events have stopped arriving.
    Silent,
    /// Many requests take much longer than usual.
    Slower,
}

/// The rate, errors and duration of an app or route.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, ToSchema)]
pub struct AttentionNumbers {
    /// The number of events.
    pub count: u64,
    /// The fraction of failures among the events with a known outcome. Null if there are none.
    #[schema(required = true)]
    pub error_rate: Option<f64>,
    /// The 95th percentile of the response times. Null without events.
    #[schema(required = true)]
    pub p95_ms: Option<f64>,
}

impl Tabular for AttentionResponse {
    fn to_csv(&self) -> Csv {
        let keys = "app_id,problem,since,began_earlier,route,of_route";
        Csv::of(&self.apps, &[keys, "count,error_rate,p95_ms", "usual_count,usual_error_rate,usual_p95_ms"])
    }
}

impl Row for AttentionApp {
    fn cells(&self) -> Vec<Cell<'_>> {
        let problem = match self.problem {
            AttentionProblem::Failing => "failing",
            AttentionProblem::Silent => "silent",
            AttentionProblem::Slower => "slower",
        };
        let keys = vec![
            Cell::new("app_id", Value::text(&self.app_id)),
            Cell::new("problem", Value::text(problem)),
            Cell::new("since", Value::TimeText(&self.since)),
            Cell::new("began_earlier", Value::text(self.began_earlier.to_string())),
            Cell::nullable("route", self.route.as_deref(), Value::text),
            Cell::new("of_route", Value::text(self.of_route.to_string())),
        ];
        [keys, with_reference(self.current.cells(), "usual_", self.usual.as_ref().map(Row::cells))].concat()
    }
}

impl Row for AttentionNumbers {
    fn cells(&self) -> Vec<Cell<'_>> {
        vec![
            Cell::new("count", Value::Count(self.count)),
            Cell::nullable("error_rate", self.error_rate, Value::Ratio),
            Cell::nullable("p95_ms", self.p95_ms, |ms| Value::Ms(Milliseconds::Near(ms))),
        ]
    }
}
