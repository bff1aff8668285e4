//! Follows one problem through the graph: errors and time down to the callees, and missing requests up to the callers.
//!
//! A target must account for at least a third of the app's increase. The app behind it is blamed only if one of these conditions holds:
//!
//! - Its own requests show the problem too, or have mostly stopped.
//! - At least half of its other callers see the same problem.
//! - It has no other callers, and at least half of the caller's other targets are healthy.

use super::graph::{Graph, NEIGHBORS_MAX, Node, Periods};
use super::shift::{Harm, Shift};
use super::targets::Witnesses;
use crate::input::source::Error;
use crate::measures::statistics::highest;
use crate::records::origin::{Operation, Origin, Sign};
use crate::tuning::{MAJORITY, MOST, NOTICEABLE_PART, STOPPED_FRACTION};
use hourmark_model::domain::{AppId, Route, SketchConfig};
use std::sync::Arc;

/// Real chains of calls are far shorter.
const STEPS_MAX: usize = 128;

/// A position in the graph, and the way there.
pub struct Walk<'g, 'a> {
    graph: &'g mut Graph<'a>,
    sketch: &'a SketchConfig,
    periods: Periods,
    /// The apps that the walk has left, each listed once.
    path: Vec<Arc<Node>>,
    here: Arc<Node>,
    /// The calls that the walk has followed. No call is followed twice, so the walk leaves every cycle.
    followed: Vec<(AppId, Route)>,
    /// Whether these calls have led in a circle.
    has_circled: bool,
    blamed: Option<BlamedTarget>,
    sign: Option<Sign>,
}

/// The target of the current app at which a walk has ended.
struct BlamedTarget {
    name: Route,
    operation: Option<Operation>,
    witnesses: Witnesses,
}

impl<'g, 'a> Walk<'g, 'a> {
    pub async fn begin(graph: &'g mut Graph<'a>, app: &AppId, periods: Periods) -> Result<Walk<'g, 'a>, Error> {
        let here = graph.node(app, periods).await?;
        let sketch = graph.reader.sketch();
        Ok(Walk {
            graph,
            sketch,
            periods,
            path: Vec::new(),
            here,
            followed: Vec::new(),
            has_circled: false,
            blamed: None,
            sign: None,
        })
    }

    pub fn finish(self) -> Origin {
        let via = self.path.iter().skip(1).map(|node| node.app.clone()).collect();
        let origin = Origin { via, sign: self.sign, ..Origin::new(self.here.app.clone()) };
        match self.blamed {
            Some(BlamedTarget { name, operation, witnesses }) => {
                Origin { target: Some(name), operation, place: witnesses.place, is_shared: witnesses.agree(), ..origin }
            }
            None if self.has_circled => Origin { place: self.graph.topology.cycle(&origin.app), ..origin },
            None => origin,
        }
    }

    /// Follows the calls that explain the harm to `seen`, which are requests of the current app or calls to it.
    pub async fn descend(&mut self, mut harm: Harm, mut seen: Shift) -> Result<(), Error> {
        while self.followed.len() < STEPS_MAX {
            let is_slow = seen.is_bad(Harm::Time, self.sketch);
            let mut target = self.explaining_target(harm, &seen);
            // Slow errors without failed calls may be timeouts.
            if target.is_none() && harm != Harm::Time && seen.has_slow_errors(harm, self.sketch) {
                harm = Harm::Time;
                target = self.explaining_target(harm, &seen);
            }
            let Some(target) = target else {
                return self.follow_missing_calls(is_slow).await;
            };
            let Some(calls) = self.follow(&target, harm).await? else { return Ok(()) };
            seen = calls;
        }
        self.leave_long_cycle();
        Ok(())
    }

    /// Moves to the app behind a target if that app is to blame, and returns the calls to it. Returns `None` if the walk is over.
    pub async fn follow(&mut self, target: &Route, harm: Harm) -> Result<Option<Shift>, Error> {
        let caller = self.here.clone();
        let Some(calls) = caller.calls.get(target) else { return Ok(None) };
        self.followed.push((caller.app.clone(), target.clone()));
        let stands_out = self.stands_out(target, harm).await?;
        let Some(callee) = self.blamed_callee(target, calls, harm, stands_out).await? else {
            if stands_out {
                let operation = self.graph.explaining_operation(&caller, target, harm, self.periods).await?;
                let witnesses = self.graph.witnesses(&caller.app, target, self.periods).await?;
                self.blamed = Some(BlamedTarget { name: target.clone(), operation, witnesses });
                self.sign = self.graph.sign((&caller.app, target, None), calls, harm, self.periods).await?;
            }
            return Ok(None);
        };
        if self.followed.iter().any(|(app, _)| *app == callee.app) {
            self.leave_cycle(&callee.app, harm);
            return Ok(Some(self.here.requests.clone()));
        }
        self.sign = self.graph.sign((&caller.app, target, None), calls, harm, self.periods).await?;
        self.enter(callee);
        Ok(Some(calls.clone()))
    }

    /// Follows the missing events of `seen` to the caller that no longer sends them, and then any problem of that caller.
    pub async fn ascend(&mut self, seen: &Shift) -> Result<(), Error> {
        let mut missing = seen.missing();
        while self.path.len() < STEPS_MAX {
            let requests = self.here.requests.clone();
            let harms = [Harm::Failures, Harm::Time];
            if let Some(harm) = harms.into_iter().find(|harm| requests.is_bad(*harm, self.sketch)) {
                return self.descend(harm, requests).await;
            }
            let Some(caller) = self.absent_caller(missing).await? else { break };
            missing = if caller.requests.has_fallen_to(1.0) { caller.requests.missing() } else { f64::INFINITY };
            self.enter(caller);
        }
        Ok(())
    }

    fn enter(&mut self, next: Arc<Node>) {
        self.path.push(self.here.clone());
        self.path.truncate(self.path.iter().position(|node| node.app == next.app).unwrap_or(usize::MAX));
        self.here = next;
    }

    /// Chooses where to continue in a cycle, in which each app can blame the next. The walk continues from the app that adds the most harm
    /// of its own. If all apps only pass the harm on, the walk continues from `first`, where it entered the cycle.
    fn leave_cycle(&mut self, first: &AppId, harm: Harm) {
        let own = |node: &&Arc<Node>| {
            let followed = self.followed.iter().filter(|(app, _)| *app == node.app);
            let passed_on: f64 = followed.map(|(_, target)| node.calls[target].added(harm, self.sketch)).sum();
            node.requests.added(harm, self.sketch) - passed_on
        };
        let cycle = self.path.iter().skip_while(|node| node.app != *first).chain([&self.here]);
        let adds_harm = |node: &&Arc<Node>| own(node) >= NOTICEABLE_PART * node.requests.added(harm, self.sketch);
        let next =
            highest(cycle.clone(), own).filter(adds_harm).or(cycle.into_iter().next()).unwrap_or(&self.here).clone();
        self.return_to(next);
    }

    /// Returns to the app at which the walk entered the current cycle. A walk that has run out of steps in a cycle has found nothing there.
    fn leave_long_cycle(&mut self) {
        let topology = &mut self.graph.topology;
        let Some(cycle) = topology.cycle(&self.here.app) else { return };
        let first =
            self.path.iter().find(|node| topology.cycle(&node.app) == Some(cycle)).unwrap_or(&self.here).clone();
        self.return_to(first);
    }

    fn return_to(&mut self, node: Arc<Node>) {
        self.has_circled = true;
        self.sign = None;
        self.enter(node);
    }

    /// Returns the target whose calls have added the most harm, if that is a noticeable part of what has to be explained.
    fn explaining_target(&self, harm: Harm, seen: &Shift) -> Option<Route> {
        let Node { app, requests, calls } = &*self.here;
        let added = |calls: &Shift| match calls.before.count() {
            // For calls without history, the usual harm of the whole requests is an upper bound for the usual harm of the calls.
            0 => calls.added(harm, self.sketch) - requests.expected_harm(harm, self.sketch),
            _ if calls.has_risen(harm, self.sketch) => calls.added(harm, self.sketch),
            _ => 0.0,
        };
        let is_new = |target: &Route| !self.followed.iter().any(|old| (&old.0, &old.1) == (app, target));
        let candidates =
            calls.iter().filter(|(target, _)| is_new(target)).map(|(target, calls)| (target, added(calls)));
        let (target, added) = highest(candidates, |(_, added)| *added)?;
        let needed = NOTICEABLE_PART * seen.added(harm, self.sketch).max(requests.added(harm, self.sketch));
        (needed > 0.0 && added >= needed).then(|| target.clone())
    }

    /// Returns whether most other calls of the app are fine, or bad for a reason of their own. An app that lacks CPU measures all its
    /// calls as slow.
    async fn stands_out(&mut self, target: &Route, harm: Harm) -> Result<bool, Error> {
        let caller = self.here.clone();
        let mut others = Vec::new();
        for (other, calls) in &caller.calls {
            if other != target
                && !(calls.is_bad(harm, self.sketch) && self.confirming_callee(other, calls, harm).await?.is_some())
            {
                others.push(calls);
            }
        }
        Ok(Shift::bad_share(others.into_iter(), harm, self.sketch).is_none_or(|share| share <= MAJORITY))
    }

    /// Returns the app behind a target whose own requests show the harm to the calls.
    async fn confirming_callee(
        &mut self,
        target: &Route,
        calls: &Shift,
        harm: Harm,
    ) -> Result<Option<Arc<Node>>, Error> {
        let callees = self.callees(target).await?;
        let confirmed = |callee: &Arc<Node>| callee.requests.confirms(calls, harm, self.sketch);
        Ok(highest(callees, confirmed).filter(|callee| confirmed(callee) >= NOTICEABLE_PART))
    }

    /// Returns the app behind a target, if that app is to blame. Bad calls may be the fault of the caller, so the callee's own requests
    /// must confirm the harm, or its other callers if it has any.
    async fn blamed_callee(
        &mut self,
        target: &Route,
        calls: &Shift,
        harm: Harm,
        stands_out: bool,
    ) -> Result<Option<Arc<Node>>, Error> {
        if let Some(callee) = self.confirming_callee(target, calls, harm).await? {
            return Ok(Some(callee));
        }
        let callees = self.callees(target).await?;
        let [callee] = callees.as_slice() else { return Ok(None) };
        let mut witnesses = self.graph.callers(&callee.app, self.periods).await?;
        witnesses.retain(|(caller, _)| caller.app != self.here.app);
        let agreeing = Shift::bad_share(witnesses.iter().map(|(_, calls)| calls), harm, self.sketch);
        Ok(agreeing.map_or(stands_out, |share| share >= MAJORITY).then(|| callee.clone()))
    }

    /// Looks for the fault among the calls that were not reported, because no reported call explains the problem.
    async fn follow_missing_calls(&mut self, is_slow: bool) -> Result<(), Error> {
        let caller = self.here.clone();
        if let Some((name, witnesses)) = self.graph.stopped_target(&caller, self.periods).await? {
            self.blamed = Some(BlamedTarget { name, operation: None, witnesses });
            self.sign = Some(Sign::Stopped);
        } else if is_slow {
            self.enter_hanging().await?;
        }
        Ok(())
    }

    /// Moves to a callee that hangs. A call that never finishes is never reported, so if exactly one callee of a slow app has stopped, the
    /// app is assumed to be waiting for that callee.
    async fn enter_hanging(&mut self) -> Result<(), Error> {
        let caller = self.here.clone();
        let left_max = STOPPED_FRACTION.min(MOST * caller.requests.left());
        let mut stopped = Vec::new();
        for (target, calls) in &caller.calls {
            if left_max > 0.0 && calls.has_fallen_to(left_max) {
                stopped.extend(self.callees(target).await?);
            }
        }
        stopped.retain(|callee| callee.requests.has_fallen_to(STOPPED_FRACTION));
        if let Some(first) = stopped.first().filter(|first| stopped.iter().all(|other| other.app == first.app)) {
            self.sign = Some(Sign::Hanging);
            self.enter(first.clone());
        }
        Ok(())
    }

    /// Returns the caller that lacks the most calls, if all callers together lack most of the `missing` requests.
    async fn absent_caller(&mut self, missing: f64) -> Result<Option<Arc<Node>>, Error> {
        let app = self.here.app.clone();
        let mut callers = self.graph.callers(&app, self.periods).await?;
        // The callers of a dead app may also try less often.
        if callers.iter().any(|(_, calls)| calls.is_bad(Harm::Failures, self.sketch)) {
            return Ok(None);
        }
        callers.retain(|(caller, _)| caller.app != app && self.path.iter().all(|node| node.app != caller.app));
        let lacking: f64 = callers.iter().map(|(_, calls)| calls.missing()).sum();
        let worst = highest(callers, |(_, calls)| calls.missing());
        Ok(worst.filter(|_| missing > 0.0 && lacking >= MOST * missing).map(|(caller, _)| caller))
    }

    async fn callees(&mut self, target: &Route) -> Result<Vec<Arc<Node>>, Error> {
        let mut nodes = Vec::new();
        for app in self.graph.topology.callees(&self.here.app, target).iter().take(NEIGHBORS_MAX) {
            nodes.push(self.graph.node(app, self.periods).await?);
        }
        Ok(nodes)
    }
}
