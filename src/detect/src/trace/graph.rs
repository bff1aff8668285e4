//! Who calls whom. The numbers of an app are read when a walk first reaches it.

use super::shift::Shift;
use crate::incident::Group;
use crate::reader::{Reader, select};
use crate::source::{Edge, Error, Selection};
use crate::tuning::NEWEST_MINUTES;
use hourmark_model::domain::{AppId, OWN_APP_TARGET, Rollup, Route};
use hourmark_scan::RouteFilter;
use std::collections::BTreeMap;
use std::sync::Arc;

pub struct Graph<'a> {
    pub reader: &'a Reader<'a>,
    outgoing: BTreeMap<&'a AppId, Vec<&'a Edge>>,
    incoming: BTreeMap<&'a AppId, Vec<&'a Edge>>,
    nodes: BTreeMap<(AppId, Periods), Arc<Node>>,
}

/// The first minute and the end of each of the two compared periods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Periods {
    pub before: (u32, u32),
    pub during: (u32, u32),
}

/// The requests and the calls of an app.
pub struct Node {
    pub app: AppId,
    pub requests: Shift,
    pub calls: BTreeMap<Route, Shift>,
}

impl<'a> Graph<'a> {
    pub fn new(reader: &'a Reader<'a>, edges: &'a [Edge]) -> Graph<'a> {
        let mut graph = Graph { reader, outgoing: BTreeMap::new(), incoming: BTreeMap::new(), nodes: BTreeMap::new() };
        for edge in edges {
            graph.outgoing.entry(&edge.caller).or_default().push(edge);
            edge.apps.iter().for_each(|app| graph.incoming.entry(app).or_default().push(edge));
        }
        graph
    }

    /// Returns whether an app makes or gets calls.
    pub fn has(&self, app: &AppId) -> bool {
        self.outgoing.contains_key(app) || self.incoming.contains_key(app)
    }

    /// Returns the apps behind a target.
    pub fn callees(&self, caller: &AppId, target: &Route) -> &'a [AppId] {
        let edge = self.outgoing.get(caller).and_then(|edges| edges.iter().find(|edge| edge.target == *target));
        edge.map_or(&[], |edge| &edge.apps)
    }

    /// Returns the edges that lead to an app, the busiest first.
    pub fn callers(&self, app: &AppId, count_max: usize) -> Vec<&'a Edge> {
        self.incoming.get(app).into_iter().flatten().copied().take(count_max).collect()
    }

    pub async fn node(&mut self, app: &AppId, periods: Periods) -> Result<Arc<Node>, Error> {
        let key = (app.clone(), periods);
        if let Some(node) = self.nodes.get(&key) {
            return Ok(node.clone());
        }
        let requests = self.requests(app, None, periods).await?;
        let targets = Selection { routes: RouteFilter::Each, ..periods.select(&app.companion(), None) };
        let calls =
            self.shifts(targets, periods).await?.into_iter().filter_map(|(target, calls)| Some((target?, calls)));
        // The calls of a sidecar to its app explain all of its requests. If the app sends no spans, they would hide the other targets.
        let calls =
            calls.filter(|(target, _)| target.as_str() != OWN_APP_TARGET || !self.callees(app, target).is_empty());
        let node = Arc::new(Node { app: app.clone(), requests, calls: calls.collect() });
        self.nodes.insert(key, node.clone());
        Ok(node)
    }

    pub async fn requests(&self, app: &AppId, scope: Option<&Group>, periods: Periods) -> Result<Shift, Error> {
        Ok(self.shifts(periods.select(app, scope), periods).await?.remove(&None).unwrap_or_default())
    }

    async fn shifts(&self, selection: Selection, periods: Periods) -> Result<BTreeMap<Option<Route>, Shift>, Error> {
        let last = selection.periods.0.len() - 1;
        let all = self.reader.series(selection).await?;
        // The usual rate leaves out the time before the app began to send.
        let first = all.first().and_then(|total| total.rollups.first()).map_or(0, |(place, _)| *place);
        let (start, end) = periods.during;
        let scale = self.reader.now.since(start).min(f64::from(end - start)) / (last - first).max(1) as f64;
        let shifts = self.reader.compute(move |sketch| {
            let shifts = all.into_iter().map(|series| {
                let sum_from = |first: usize| {
                    let mut sum = Rollup::default();
                    (first..last)
                        .filter_map(|place| series.of(place))
                        .for_each(|rollup| sum.merge_whole(rollup, sketch));
                    sum
                };
                let before = sum_from(0);
                let shortly_before = sum_from(last.saturating_sub(NEWEST_MINUTES as usize));
                let during = series.of(last).cloned().unwrap_or_default();
                (series.route, Shift { before, shortly_before, during, scale })
            });
            shifts.collect()
        });
        Ok(shifts.await)
    }
}

impl Periods {
    /// Selects each minute of the first period, and the second period as a whole.
    fn select(self, app: &AppId, scope: Option<&Group>) -> Selection {
        let mut periods: Vec<_> = (self.before.0..self.before.1).map(|minute| minute..minute + 1).collect();
        periods.push(self.during.0..self.during.1);
        select(app, scope, &periods)
    }
}
