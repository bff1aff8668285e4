//! Looks for more [`Load`] beside a problem: on the app, from the app, and on the target that is its origin.

use super::graph::{Caller, Graph, Node, Periods};
use super::shift::{Harm, Shift};
use crate::input::source::Error;
use crate::measures::statistics::highest;
use crate::records::incident::{Finding, Problem};
use crate::records::load::Load;
use crate::tuning::{MOST, NOTICEABLE_PART};
use hourmark_model::domain::Route;
use std::sync::Arc;

impl Graph<'_> {
    pub async fn load(&mut self, finding: &Finding, periods: Periods) -> Result<Option<Load>, Error> {
        let node = self.node(&finding.app, periods).await?;
        if node.requests.before.count() > 0 && node.requests.exceeds(node.requests.expected()) {
            return Ok(Some(load_on(None, &node.requests, self.callers(&node.app, periods).await?)));
        }
        if let Some(load) = self.repeated_calls(&node, finding.problem, periods).await? {
            return Ok(Some(load));
        }
        match finding.origin.as_ref().filter(|_| finding.is_at_source()).and_then(|origin| origin.target.as_ref()) {
            Some(target) => self.load_on_target(node, target, periods).await,
            None => Ok(None),
        }
    }

    /// Returns the load on a target that the app now calls more often per request. If there are several such targets, the one whose further
    /// calls take the most time wins.
    async fn repeated_calls(&self, node: &Node, problem: Problem, periods: Periods) -> Result<Option<Load>, Error> {
        // All calls of an app that has only just begun to report them would look new.
        if node.calls.values().all(|calls| calls.before.count() == 0) {
            return Ok(None);
        }
        let sketch = self.reader.sketch();
        let further = |calls: &Shift| calls.during.count() as f64 - calls.expected() * node.requests.left();
        let further_ms = |calls: &Shift| further(calls) * Harm::Time.mean(&calls.during, sketch).unwrap_or(0.0);
        let ms_min =
            if problem == Problem::Slower { NOTICEABLE_PART * node.requests.added(Harm::Time, sketch) } else { 0.0 };
        let repeated = node.calls.iter().filter(|(_, calls)| calls.repetition(&node.requests).is_some());
        let worst = highest(repeated, |(_, calls)| further_ms(calls)).filter(|(_, calls)| further_ms(calls) >= ms_min);
        let Some((target, calls)) = worst else { return Ok(None) };

        let operations = self.operations(&node.app, target, periods).await?;
        let operation =
            highest(operations, |(_, part)| further(part)).filter(|(_, part)| further(part) >= MOST * further(calls));
        Ok(Some(Load {
            target: Some(target.clone()),
            callee: if let [callee] = self.topology.callees(&node.app, target) { Some(callee.clone()) } else { None },
            factor: if calls.before.count() == 0 { 0.0 } else { calls.left() },
            sender: Some(node.app.clone()),
            repetition: calls.repetition(&node.requests),
            operation: operation.map(|(name, _)| name),
        }))
    }

    /// Adds up the calls of the app and of the target's busiest other callers.
    async fn load_on_target(
        &mut self,
        node: Arc<Node>,
        target: &Route,
        periods: Periods,
    ) -> Result<Option<Load>, Error> {
        let Some((_, mut callers)) = self.other_callers(&node.app, target, periods).await? else { return Ok(None) };
        callers.extend(node.calls.get(target).map(|calls| (node.clone(), calls.clone())));
        let mut all = Shift::default();
        for (_, calls) in &callers {
            all.before.merge_whole(&calls.before, self.reader.sketch());
            all.during.merge_whole(&calls.during, self.reader.sketch());
        }
        all.scale = callers.iter().map(|(_, calls)| calls.expected()).sum::<f64>() / all.before.count().max(1) as f64;
        Ok((all.before.count() > 0 && all.exceeds(all.expected())).then(|| load_on(Some(target), &all, callers)))
    }
}

/// Describes the load on an app or a target. `grown` holds all requests or calls that it gets.
fn load_on(target: Option<&Route>, grown: &Shift, callers: Vec<Caller>) -> Load {
    let sender =
        highest(callers, |(_, calls)| -calls.missing()).filter(|(_, calls)| calls.missing() <= MOST * grown.missing());
    let has_history = |(node, _): &&Caller| node.calls.values().any(|calls| calls.before.count() > 0);
    Load {
        target: target.cloned(),
        callee: None,
        factor: grown.left(),
        repetition: sender.as_ref().filter(has_history).and_then(|(node, calls)| calls.repetition(&node.requests)),
        sender: sender.map(|(node, _)| node.app.clone()),
        operation: None,
    }
}
