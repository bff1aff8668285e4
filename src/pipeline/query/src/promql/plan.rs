//! A query as it is carried out: what is read, and what is computed of that.

use super::aggregation::{Aggregation, Order, Reduce};
use super::apps::Apps;
use super::catalog::Kind;
use super::operator::{Operator, Pairing, SetOperator};
use super::requests::Requests;
use super::series::{Labels, Names};

/// A query.
pub struct Plan {
    /// What its selectors read.
    pub reads: Vec<Read>,
    pub(super) root: Node,
    pub(super) yields: ResultType,
    /// Whether it has the time of a step in it, so that no two steps are alike.
    pub(super) tells_time: bool,
    pub(super) warnings: Vec<String>,
}

/// The type of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResultType {
    Scalar,
    Vector,
    /// The windows of a selector with a range of so many ms.
    Windows(i64),
}

/// The moment that `@` pins a selector to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    Step,
    Start,
    End,
    /// In ms since the epoch.
    At(i64),
}

/// A selector, with what is done to its series while they are read, so that they need not be held.
#[derive(Debug, Clone)]
pub struct Read {
    /// The apps.
    pub apps: Apps,
    /// The series of each app.
    pub kinds: Vec<Kind>,
    /// The moment whose window is the last one.
    pub moment: Moment,
    /// How long before that moment.
    pub offset_ms: i64,
    /// How long the windows of a sample are together; 0 for one window.
    pub range_ms: i64,
    /// How the statistics of these windows are combined. With `None`, the windows are merged before the statistic is computed.
    pub over_time: Option<Reduce>,
    /// The series of a request metric. A counter has these instead of `kinds`.
    pub requests: Option<Requests>,
    /// Whether counts and sums are divided by the seconds that the range covers.
    pub is_rate: bool,
    /// The labels to keep, if the rollups of apps and routes are merged.
    pub merge_by: Option<Names>,
    /// An aggregation of its series that can be done part by part.
    pub aggregation: Option<Aggregation>,
}

impl Read {
    /// Returns whether it can have series, but none with this label, which is neither the name nor the app.
    pub(super) fn lacks_label(&self, label: &str) -> bool {
        match &self.requests {
            Some(requests) => !requests.metric.has_label(label) && requests.fixed().get(label).is_empty(),
            None => !self.kinds.is_empty() && self.kinds.iter().all(|kind| kind.labels.get(label).is_empty()),
        }
    }
}

/// A function of one sample, which may drop it.
pub type Function = Box<dyn Fn(f64) -> Option<f64> + Send + Sync>;

/// A computation. A scalar is one series without labels that has a value in each column.
pub enum Node {
    Number(f64),
    Time,
    /// The read at this place.
    Read(usize),
    Each(Function, Box<Node>),
    WithScalar {
        operator: Operator,
        series: Box<Node>,
        scalar: Box<Node>,
        is_swapped: bool,
    },
    Paired(Operator, Pairing, Box<[Node; 2]>),
    Set(SetOperator, Names, Box<[Node; 2]>),
    Aggregate(Aggregation, Box<Node>),
    Sort(Order, Box<Node>),
    Scalar(Box<Node>),
    Absent(Labels, Box<Node>),
}
