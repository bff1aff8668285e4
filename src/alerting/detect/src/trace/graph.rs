//! The call graph with its numbers. An app's numbers are read when a walk first reaches the app.

use super::shift::{Harm, Shift};
use crate::input::reader::{Reader, select};
use crate::input::source::{Error, Selection};
use crate::measures::recount;
use crate::records::incident::Group;
use crate::records::incident_times::IncidentTimes;
use crate::records::origin::Sign;
use crate::tuning::NEWEST_MINUTES;
use hourmark_analysis::place::environment_in_name;
use hourmark_analysis::topology::{Edge, Topology};
use hourmark_model::domain::{AppId, LabelName, OWN_APP_TARGET, Rollup, Route};
use hourmark_scan::{LabelFilter, RouteFilter};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How many callers of an app or a target, or apps behind a target, are read.
pub const NEIGHBORS_MAX: usize = 16;

pub struct Graph<'a> {
    pub reader: &'a Reader<'a>,
    pub topology: Topology<'a>,
    nodes: BTreeMap<(AppId, Periods), Arc<Node>>,
    environments: BTreeMap<AppId, String>,
}

/// An app, and its calls to one target.
pub type Caller = (Arc<Node>, Shift);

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
        Graph { reader, topology: Topology::new(edges), nodes: BTreeMap::new(), environments: BTreeMap::new() }
    }

    /// Returns the busiest callers of an app.
    pub async fn callers(&mut self, app: &AppId, periods: Periods) -> Result<Vec<Caller>, Error> {
        let edges: Vec<&Edge> = self.topology.callers(app).iter().copied().take(NEIGHBORS_MAX).collect();
        self.callers_of(edges, periods).await
    }

    pub async fn callers_of(&mut self, edges: Vec<&Edge>, periods: Periods) -> Result<Vec<Caller>, Error> {
        let mut callers = Vec::new();
        for edge in edges {
            let node = self.node(&edge.caller, periods).await?;
            callers.extend(node.calls.get(&edge.target).map(|calls| (node.clone(), calls.clone())));
        }
        Ok(callers)
    }

    pub async fn node(&mut self, app: &AppId, periods: Periods) -> Result<Arc<Node>, Error> {
        let key = (app.clone(), periods);
        if let Some(node) = self.nodes.get(&key) {
            return Ok(node.clone());
        }
        let requests = self.requests(app, None, periods).await?;
        let mut calls = BTreeMap::new();
        if self.topology.has(app) {
            calls = self
                .groups(Selection { routes: RouteFilter::Each, ..periods.select(&app.calls(), None) }, periods)
                .await?;
        }
        // The calls of a sidecar to its app explain all of its requests. If the app sends no spans, these calls would hide the other
        // targets.
        calls.retain(|target, _| target.as_str() != OWN_APP_TARGET || !self.topology.callees(app, target).is_empty());
        let node = Arc::new(Node { app: app.clone(), requests, calls });
        self.nodes.insert(key, node.clone());
        Ok(node)
    }

    pub async fn requests(&self, app: &AppId, scope: Option<&Group>, periods: Periods) -> Result<Shift, Error> {
        Ok(self.shifts(periods.select(app, scope), periods).await?.remove(&None).unwrap_or_default())
    }

    /// Returns the calls of an app to a target by their operation.
    pub async fn operations(
        &self,
        app: &AppId,
        target: &Route,
        periods: Periods,
    ) -> Result<BTreeMap<Route, Shift>, Error> {
        let calls = periods.select(&app.calls(), Some(&Group::Route(target.clone())));
        self.groups(Selection { labels: LabelFilter::Each(LabelName::operation()), ..calls }, periods).await
    }

    /// Returns what the `calls` of an app to a target show, or those of one operation. The usual value is from outside all incidents that
    /// involve the target, and is unknown if the last hours have no such time.
    pub async fn sign(
        &self,
        (app, target, operation): (&AppId, &Route, Option<&Route>),
        calls: &Shift,
        harm: Harm,
        periods: Periods,
    ) -> Result<Option<Sign>, Error> {
        let sketch = self.reader.sketch();
        let incidents = IncidentTimes::of_calls(self.reader.known, app, Some(target));
        if !incidents.overlap(&(periods.before.0..periods.before.1)) {
            return Ok(calls.sign(harm, sketch));
        }
        let mut usual = Shift { during: calls.during.clone(), ..Shift::default() };
        if let Some(gap) = incidents.gaps_before(periods.before.1).into_iter().next() {
            let whole = select(&app.calls(), Some(&Group::Route(target.clone())), &[gap]);
            let labels = operation.map_or(LabelFilter::Merged, |_| LabelFilter::Each(LabelName::operation()));
            let all = match self.reader.series(Selection { labels, ..whole }).await {
                Err(Error::NoMinutes(_)) => Vec::new(),
                all => all?,
            };
            let own = all.iter().find(|series| series.route.as_ref() == operation);
            usual.before = own.and_then(|series| series.of(0)).cloned().unwrap_or_default();
        }
        Ok(usual.sign(harm, sketch))
    }

    /// Returns the label `environment` of most of an app's requests, or else the environment in its name.
    pub async fn environment(&mut self, app: &AppId, periods: Periods) -> Result<String, Error> {
        if !self.environments.contains_key(app) {
            let labels = LabelFilter::Each(LabelName::environment());
            let both = periods.before.0..periods.during.1;
            let all = self.reader.series(Selection { labels, ..select(app, None, &[both]) }).await?;
            let values = all.iter().filter_map(|series| Some((series.of(0)?.count(), series.route.as_ref()?.as_str())));
            let environment = values.max().map_or(environment_in_name(app), |(_, value)| value);
            self.environments.insert(app.clone(), environment.to_owned());
        }
        Ok(self.environments[app].clone())
    }

    async fn groups(&self, selection: Selection, periods: Periods) -> Result<BTreeMap<Route, Shift>, Error> {
        Ok(self
            .shifts(selection, periods)
            .await?
            .into_iter()
            .filter_map(|(name, shift)| Some((name?, shift)))
            .collect())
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
                let minutes = Vec::from_iter((0..last).filter_map(|place| series.of(place)));
                let recount = Some(recount::factor(&minutes, &[&during], scale));
                (series.route, Shift { before, shortly_before, during, scale, recount })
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
