//! Finds the [`Origin`] of problems, and the load beside them, in the rollups of requests and calls. No span is joined with another.
//!
//! An open incident keeps its origin until the origin has recovered, or a second fault has made the problem worse. Otherwise noise could
//! move the incident from page to page.
//!
//! The origin also changes if the incident escalates, if the calls lead further downstream in its first two minutes, if the target turns
//! out to be shared, or if one of its operations is found to explain the problem. A shared target or a cycle is a *place*, a hash that is
//! stored with the origin. Each origin still names one caller, so scopes and erasures treat it like any other.

mod graph;
mod load;
mod provenance;
mod shift;
mod targets;
mod walk;

use crate::input::history::{DAY_MINUTES, hour_of};
use crate::input::reader::Reader;
use crate::input::source::Error;
use crate::measures::symptom::Symptom;
use crate::records::incident::{Criterion, Finding, Incident, Problem, Subject};
use crate::records::origin::{Origin, Sign};
use crate::round::turns::{Turns, Urgency};
use crate::tuning::{CLEAR, CURRENT_MINUTES, LASTING_MINUTES, SETTLING_MS, TOLERATED_FRACTION, TRACED_MINUTES_MIN};
use graph::{Graph, Periods};
use hourmark_analysis::place::is_generic;
use hourmark_model::domain::AppId;
use shift::{Harm, Shift};
use std::collections::BTreeSet;
use walk::Walk;

/// Why an origin is looked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Occasion {
    New,
    /// The incident has just opened, so more events may lead further.
    Young,
    /// The incident's origin has no open incident itself, and may have recovered.
    Orphaned,
    /// Any other incident with an origin or a load.
    Lasting,
}

impl Occasion {
    fn urgency(self) -> Urgency {
        match self {
            Occasion::New => Urgency::Always,
            Occasion::Young | Occasion::Orphaned => Urgency::EachMinute,
            Occasion::Lasting => Urgency::Spare,
        }
    }
}

impl Reader<'_> {
    /// Gives findings their origins, and revises the origins of open incidents. Findings that are not reached within `work_max` stay
    /// unchanged.
    pub async fn trace(
        &self,
        new: Vec<&mut Finding>,
        followed: &mut [Incident],
        turns: &mut Turns<Subject>,
        work_max: usize,
    ) {
        let open = followed.iter().filter(|incident| incident.closure.is_none()).map(|incident| &incident.finding);
        // A budget goes on burning for a while after the repair.
        let troubled: BTreeSet<AppId> =
            open.filter(|finding| finding.problem != Problem::Burning).map(|finding| finding.app.clone()).collect();
        let mut wanted: Vec<_> = new.into_iter().map(|finding| (finding, Occasion::New)).collect();
        for Incident { finding, opened, .. } in followed.iter_mut().filter(|incident| incident.closure.is_none()) {
            if self.now.0.0 < opened.0 + SETTLING_MS {
                wanted.push((finding, Occasion::Young));
            } else if !finding.is_at_source() && !troubled.contains(finding.source()) {
                wanted.push((finding, Occasion::Orphaned));
            } else if finding.origin.is_some() || finding.load.is_some() {
                wanted.push((finding, Occasion::Lasting));
            }
        }
        wanted.retain(|(finding, _)| !finding.is_slow_burn());

        // The graph needs all partitions, and a page must not wait for a partition that is down.
        if wanted.is_empty() || !self.unchecked().partitions.is_empty() {
            return;
        }
        let Ok(edges) = self.edges().await else { return };
        let mut graph = Graph::new(self, &edges);

        let mut items = Vec::new();
        for (finding, occasion) in wanted {
            items.push((finding.subject(), occasion.urgency(), (finding, occasion)));
        }
        let mut queue = turns.queue(items, self.now.0, self.work() + work_max);
        while let Some(batch) = queue.next(self.work(), 1) {
            for (finding, occasion) in batch {
                if let Err(error) = self.revise(&mut graph, finding, occasion).await
                    && !matches!(error, Error::NoMinutes(_))
                {
                    return;
                }
            }
        }
    }

    async fn revise(&self, graph: &mut Graph<'_>, finding: &mut Finding, occasion: Occasion) -> Result<(), Error> {
        if let Some(origin) = self.revised_origin(graph, finding, occasion).await? {
            finding.origin = Some(origin);
        }
        // Hours later, the daily rhythm could look like more load. An older incident therefore gains no load, and only updates the load
        // that it has.
        let may_gain_load = matches!(occasion, Occasion::New | Occasion::Young)
            && !matches!(finding.criterion, Criterion::Traffic { .. })
            && finding.target().is_none();
        if may_gain_load || finding.load.is_some() {
            let found = graph.load(finding, self.periods(finding)).await?;
            if found.as_ref().zip(finding.load.as_ref()).is_none_or(|(found, recorded)| found.has_news_for(recorded)) {
                finding.load = found;
            }
        }
        Ok(())
    }

    /// Returns the new origin of a finding, or `None` if the recorded origin stays unchanged.
    async fn revised_origin(
        &self,
        graph: &mut Graph<'_>,
        finding: &Finding,
        occasion: Occasion,
    ) -> Result<Option<Origin>, Error> {
        let found = self.origin(graph, finding, occasion).await?;
        let Some(recorded) = &finding.origin else { return Ok(found) };
        let is_young = matches!(occasion, Occasion::New | Occasion::Young);
        let Some(mut found) = found else { return Ok((!is_young).then(|| Origin { sign: None, ..recorded.clone() })) };
        let is_deeper = match found.app == recorded.app {
            true => recorded.target.is_none() && found.target.is_some(),
            false => finding.is_deepened_by(&found),
        };
        let is_same = (&found.app, &found.target) == (&recorded.app, &recorded.target);
        if is_same {
            // If the name is generic, a caller that begins to suffer much later is assumed to use another server.
            found.is_shared &= is_young || !found.target.as_ref().is_some_and(is_generic);
            // The other callers may recover first, but the page still includes their incidents.
            found.is_shared |= recorded.is_shared;
            found.place = recorded.place.or(found.place);
        }
        if is_young {
            return Ok((is_deeper || (is_same && found.adds_to(recorded))).then_some(found));
        }
        if let Some(second) = self.second_fault(graph, finding).await? {
            return Ok(finding.is_displaced_by(&second).then_some(second));
        }
        if is_same {
            return Ok(found.has_news_for(recorded).then_some(found));
        }
        let is_replaced = match occasion {
            Occasion::Orphaned => is_deeper || !self.has_bad_calls(graph, finding, recorded).await?,
            // When the first caller of a dead database was traced, no other caller could confirm the fault yet.
            _ if is_deeper && found.app == recorded.app && found.is_shared => true,
            _ => {
                found.app == recorded.app
                    && finding.is_displaced_by(&found)
                    && !self.has_bad_calls(graph, finding, recorded).await?
            }
        };
        Ok(is_replaced.then_some(found))
    }

    /// Returns the origin of the additional harm, if the last minutes have made a problem much worse.
    async fn second_fault(&self, graph: &mut Graph<'_>, finding: &Finding) -> Result<Option<Origin>, Error> {
        let recent = self.now.ago(LASTING_MINUTES);
        let earlier = (finding.start.0 + 1).max(recent - CURRENT_MINUTES);
        if earlier >= recent || !matches!(finding.criterion, Criterion::Share { .. }) {
            return Ok(None);
        }
        let periods = Periods { before: (earlier, recent), during: (recent, self.now.end()) };
        let seen = graph.requests(&finding.app, None, periods).await?;
        let Some(harm) = self.harm(finding, &seen).filter(|harm| seen.has_grown(*harm, self.sketch())) else {
            return Ok(None);
        };
        let mut walk = Walk::begin(graph, &finding.app, periods).await?;
        walk.descend(harm, seen).await?;
        // Requests that queue up behind slow calls add time of their own.
        Ok(Some(walk.finish()).filter(|origin| harm != Harm::Time || origin.sign.is_some()))
    }

    /// Returns whether the last calls on the way to an origin are still failing, slow or missing.
    async fn has_bad_calls(&self, graph: &mut Graph<'_>, finding: &Finding, origin: &Origin) -> Result<bool, Error> {
        let caller = if origin.target.is_some() { &origin.app } else { origin.via.last().unwrap_or(&finding.app) };
        let node = graph.node(caller, self.periods(finding)).await?;
        let leads_there = |target| {
            origin
                .target
                .as_ref()
                .map_or(graph.topology.callees(caller, target).contains(&origin.app), |own| own == target)
        };
        let mut calls = node.calls.iter().filter(|(target, _)| leads_there(target));
        let was_stopped = origin.sign == Some(Sign::Stopped);
        Ok(calls.any(|(_, calls)| calls.is_harmed(self.sketch()) || (was_stopped && calls.has_stopped(&node.requests))))
    }

    async fn origin(
        &self,
        graph: &mut Graph<'_>,
        finding: &Finding,
        occasion: Occasion,
    ) -> Result<Option<Origin>, Error> {
        if !graph.topology.has(&finding.app) {
            return Ok(None);
        }
        let periods = self.periods(finding);
        let seen = graph.requests(&finding.app, finding.scope.as_ref(), periods).await?;
        if occasion != Occasion::New && !self.goes_on(finding, &seen) {
            return Ok(None);
        }
        let mut walk = Walk::begin(graph, &finding.app, periods).await?;
        match (self.harm(finding, &seen), finding.target()) {
            (Some(harm), Some(target)) => {
                if let Some(calls) = walk.follow(target, harm).await? {
                    walk.descend(harm, calls).await?;
                }
            }
            (Some(harm), None) if seen.added(harm, self.sketch()) > 0.0 => walk.descend(harm, seen).await?,
            (None, _) if seen.missing() > 0.0 => walk.ascend(&seen).await?,
            _ => return Ok(None),
        }
        Ok(Some(walk.finish()))
    }

    fn periods(&self, finding: &Finding) -> Periods {
        let Finding { start, began_earlier, .. } = *finding;
        let usual = if began_earlier { hour_of(start.0 - DAY_MINUTES) } else { self.healthy_period(finding) };
        let is_of_traffic = matches!(finding.criterion, Criterion::Traffic { .. });
        // The problem may have begun late in its first minute.
        let skips_first = !is_of_traffic && self.now.since(start.0 + 1) >= TRACED_MINUTES_MIN;
        let first = (start.0 + u32::from(skips_first)).max(self.now.ago(CURRENT_MINUTES));
        let end = if is_of_traffic { self.now.settled() } else { self.now.end() };
        Periods { before: (usual.start, usual.end), during: (first, end.max(first + 1)) }
    }

    /// Returns the kind of harm that a problem does to requests, or `None` if the problem is missing traffic.
    fn harm(&self, finding: &Finding, seen: &Shift) -> Option<Harm> {
        Some(match finding.criterion {
            Criterion::Traffic { .. } => return None,
            Criterion::Share { symptom: Symptom::Failed, .. } => Harm::Failures,
            Criterion::Share { symptom: Symptom::Rejected, .. } if !finding.reading().is_given_up => Harm::Rejections,
            Criterion::Budget { .. } if self.burns_by_failures(finding, &seen.during) => Harm::Failures,
            Criterion::Share { .. } | Criterion::Budget { .. } => Harm::Time,
        })
    }

    /// Returns whether the last minutes still have the problem. An incident stays open for some time after its problem has ended.
    fn goes_on(&self, finding: &Finding, seen: &Shift) -> bool {
        match finding.criterion {
            Criterion::Share { symptom, usual, tolerated, .. } => {
                let tally = symptom.tally(&seen.during, self.sketch());
                tally.share() > tolerated && tally.evidence_for(tally.share(), usual) >= CLEAR
            }
            Criterion::Traffic { .. } => seen.has_fallen_to(TOLERATED_FRACTION),
            Criterion::Budget { .. } => self.burns_fast_in(finding, &seen.during),
        }
    }
}
