//! Examines a database or a host that a walk has ended at: what its other callers see, and which operation is to blame.

use super::graph::{Caller, Graph, NEIGHBORS_MAX, Node, Periods};
use super::shift::{Harm, Shift};
use crate::input::source::Error;
use crate::measures::statistics::highest;
use crate::records::origin::Operation;
use crate::tuning::{MAJORITY, MOST, UNREACHED_FACTOR};
use hourmark_analysis::place::{Place, environment_in_name, is_generic, is_pooled};
use hourmark_analysis::topology::Edge;
use hourmark_model::domain::{AppId, OutcomeKind, Route};

/// How many apps with a target of the same name are tested for being in the same environment.
const NAMESAKES_MAX: usize = 4 * NEIGHBORS_MAX;

/// What the other callers of a target see. Callers with too few calls do not count.
#[derive(Default)]
pub struct Witnesses {
    pub place: Option<Place>,
    is_generic: bool,
    suffering: usize,
    fine: usize,
    /// The callers that still get responses as usual, however few calls they make.
    reaching: usize,
}

impl Witnesses {
    /// Returns whether the target is bad for several apps. If the name is generic, a single healthy caller shows that the apps use
    /// different servers.
    pub fn agree(&self) -> bool {
        self.suffering > 0 && !(self.is_generic && self.fine > 0)
    }
}

impl<'a> Graph<'a> {
    pub async fn witnesses(&mut self, caller: &AppId, target: &Route, periods: Periods) -> Result<Witnesses, Error> {
        let Some((place, others)) = self.other_callers(caller, target, periods).await? else {
            return Ok(Witnesses::default());
        };
        let sketch = self.reader.sketch();
        let mut witnesses = Witnesses { place: Some(place), is_generic: is_generic(target), ..Witnesses::default() };
        for (node, calls) in others {
            if calls.has_stopped(&node.requests) {
                witnesses.suffering += usize::from(node.requests.is_bad(Harm::Failures, sketch));
            } else if witnesses.is_generic && calls.was_harmed_before(sketch) {
                // The callers of one server would have begun to suffer together.
                witnesses.fine += 1;
            } else if calls.is_harmed(sketch) {
                witnesses.suffering += 1;
            } else {
                witnesses.fine += usize::from(calls.is_fine(sketch));
                witnesses.reaching += usize::from(
                    calls.goes_on(&node.requests) && calls.during.count_of(OutcomeKind::Error) == 0
                        || calls.is_fine(sketch),
                );
            }
        }
        Ok(witnesses)
    }

    /// Returns the place of a target, and its busiest other callers. Returns `None` if the target is an app, or has no name.
    pub async fn other_callers(
        &mut self,
        caller: &AppId,
        target: &Route,
        periods: Periods,
    ) -> Result<Option<(Place, Vec<Caller>)>, Error> {
        let Some(own) = self.topology.edge(caller, target).filter(|edge| edge.apps.is_empty()) else { return Ok(None) };
        let environment = self.environment(caller, periods).await?;
        let Some(place) = self.topology.place(own, &environment) else { return Ok(None) };

        let mut namesakes: Vec<&'a Edge> = self.topology.namesakes(target).to_vec();
        namesakes.retain(|edge| edge.caller != *caller);
        // The number of tests is limited, so callers in the same environment come first. Otherwise production could crowd out staging.
        namesakes.sort_by_key(|edge| environment_in_name(&edge.caller) != environment_in_name(caller));
        let mut edges = Vec::new();
        let mut tested = 0;
        for edge in namesakes {
            if edges.len() == NEIGHBORS_MAX || tested == NAMESAKES_MAX {
                break;
            }
            if self.topology.place(edge, &environment) == Some(place) {
                tested += 1;
                edges.extend((self.environment(&edge.caller, periods).await? == environment).then_some(edge));
            }
        }
        Ok(Some((place, self.callers_of(edges, periods).await?)))
    }

    /// Returns the database or host that a failing app no longer calls because the app cannot connect. Most drivers do not report failed
    /// connections.
    ///
    /// Calls also stop if the app fails before it makes them, or if its pool is exhausted. The target's other callers therefore decide. If
    /// there are none, the app must still make its other calls.
    pub async fn stopped_target(&mut self, node: &Node, periods: Periods) -> Result<Option<(Route, Witnesses)>, Error> {
        if !node.requests.is_bad(Harm::Failures, self.reader.sketch()) {
            return Ok(None);
        }
        let mut stopped = Vec::from_iter(node.calls.iter().filter(|(_, calls)| calls.has_stopped(&node.requests)));
        let is_alone = stopped.len() == 1 && node.calls.values().any(|calls| calls.goes_on(&node.requests));
        // The calls that follow the broken call stop too, even in other apps. Pooled databases come first, because a dead cache or host
        // would show failed calls instead.
        stopped.sort_by_key(|(target, _)| !is_pooled(target));
        stopped.retain(|(target, _)| self.topology.callees(&node.app, target).is_empty());
        for (target, _) in stopped.into_iter().take(NEIGHBORS_MAX) {
            let witnesses = self.witnesses(&node.app, target, periods).await?;
            let is_unreachable = witnesses.suffering >= UNREACHED_FACTOR * witnesses.reaching;
            if is_unreachable && (witnesses.agree() || (is_alone && witnesses.fine == 0)) {
                return Ok(Some((target.clone(), witnesses)));
            }
        }
        Ok(None)
    }

    /// Returns the operation that accounts for most of the harm to a target's calls, unless most other operations are bad too.
    pub async fn explaining_operation(
        &self,
        node: &Node,
        target: &Route,
        harm: Harm,
        periods: Periods,
    ) -> Result<Option<Operation>, Error> {
        let sketch = self.reader.sketch();
        let operations = self.operations(&node.app, target, periods).await?;
        let Some((name, worst)) = highest(&operations, |(_, calls)| calls.added(harm, sketch)) else { return Ok(None) };
        let others = operations.iter().filter(|(other, _)| *other != name).map(|(_, calls)| calls);
        let explains = name.as_str() != Route::OTHER
            && worst.added(harm, sketch) >= MOST * node.calls[target].added(harm, sketch)
            && Shift::bad_share(others, harm, sketch).is_none_or(|share| share <= MAJORITY);
        if !explains {
            return Ok(None);
        }
        let sign = self.sign((&node.app, target, Some(name)), worst, harm, periods).await?;
        Ok(sign.map(|sign| Operation { name: name.clone(), sign }))
    }
}
