//! A query as it is carried out: what is read, and what is computed of that.

use super::aggregation::{Aggregation, Order, Outcome, Reduce};
use super::apps::Apps;
use super::catalog::Kind;
use super::ends::{DataEnd, Ends};
use super::operator::{Operator, Pairing, SetOperator};
use super::requests::Requests;
use super::series::{APP, Labels, Names};
use hourmark_auth::Scope;
use hourmark_scan::AppFilter;
use std::collections::BTreeMap;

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
    /// Where the data of its apps ends.
    pub(super) ends: Ends,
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
    /// Lets the ranges of a request metric end with the data of sources. `read_apps` has those of its apps in `scope` that a source reads.
    pub fn end_with_sources(&mut self, read_apps: BTreeMap<String, DataEnd>, scope: Option<&Scope>) {
        if read_apps.is_empty() || self.requests.is_none() || self.has_calls() {
            return;
        }
        self.ends = if self.adds_up_apps() {
            let is_other = |filter: &AppFilter| filter.is_prefix || !read_apps.contains_key(&filter.text);
            let others = self.apps.narrow(scope).filters.iter().any(is_other).then_some(None);
            Ends::of_sum(&Vec::from_iter(read_apps.values().copied().map(Some).chain(others)))
        } else {
            Ends::of_each(read_apps)
        };
    }

    /// Returns whether it reads outgoing calls instead of requests.
    pub(super) fn has_calls(&self) -> bool {
        self.requests.as_ref().is_some_and(|requests| requests.metric.has_calls())
    }

    fn adds_up_apps(&self) -> bool {
        let sum = self.aggregation.filter(|aggregation| aggregation.outcome == Outcome::Reduced(Reduce::Sum));
        self.merge_by.or(sum.map(|sum| sum.by)).is_some_and(|by| !by.has(APP))
    }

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
