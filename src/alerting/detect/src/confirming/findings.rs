//! Turns the suspicions about one app into findings, unless its incidents already cover them.
//!
//! Of two problems of an app that begin together, only the more severe kind is reported. The second problem is reported too if it is on
//! another route, or affects four times as many requests, or more requests than a first problem that does little harm. The silence of a
//! whole app is always reported.

use crate::confirming::veto::Veto;
use crate::input::reader::Reader;
use crate::input::source::Error;
use crate::measures::usual::RISES;
use crate::records::incident::{Ending, Finding, Group, Incident, Problem};
use crate::round::own_outages::{DROP_AFTER_MS, SILENCE_AFTER_MS};
use crate::round::turns::Urgency;
use crate::screening::suspects::{Screen, Suspicion};
use crate::severity::harm::Reason;
use crate::tuning::{CURRENT_MINUTES, ESCALATION_FACTOR, YOUNG_MS};
use hourmark_model::domain::AppId;

/// What the examinations of one check share.
pub struct Confirmation<'a> {
    pub reader: &'a Reader<'a>,
    pub screen: &'a Screen,
    /// The apps that are sending events.
    pub sending: &'a [AppId],
    /// Whether this cluster was restored from a backup, and the senders may still write to the original cluster.
    pub is_restored: bool,
}

impl Confirmation<'_> {
    /// Returns at most one finding for each problem. `followed` are the app's incidents that were open before this check.
    pub async fn findings(
        &self,
        app: &AppId,
        suspicions: &[Suspicion],
        followed: &[&Incident],
    ) -> Result<Vec<Finding>, Error> {
        let mut findings: Vec<Finding> = Vec::new();
        // The next check knows the end of the incident, and examines only the minutes after it.
        if followed.iter().any(|incident| incident.closure.is_some_and(|closure| closure.ending != Ending::Withdrawn)) {
            return Ok(findings);
        }
        let open: Vec<&Incident> = followed.iter().copied().filter(|incident| incident.closure.is_none()).collect();
        let is_news = |finding: &Finding| {
            open.iter().all(|incident| {
                !incident.finding.covers(finding) || incident.is_exceeded_by(finding.scope.as_ref(), finding.excess)
            })
        };
        for problem in Problem::ALL {
            let due = suspicions
                .iter()
                .filter(|suspicion| suspicion.problem == problem && self.urgency(suspicion, &open).is_some());
            let (elsewhere, others): (Vec<_>, Vec<_>) = due.partition(|suspicion| self.is_elsewhere(app, suspicion));
            let known: Vec<&Finding> = open.iter().map(|incident| &incident.finding).chain(&findings).collect();
            let mut found = match self.first(app, &others).await? {
                Some(finding) if !self.is_vetoed(&finding, &known).await? => self.complete(finding, |_| {}).await?,
                _ => None,
            };
            // A finding that an open incident already covers must not keep the other routes from being examined.
            for suspicion in &elsewhere {
                // While one route is known to be broken, a second broken route does not stand out in the app as a whole.
                let lacks_route =
                    |finding: &Finding| elsewhere.len() == 1 && finding.cause.is_none() && !finding.on_all_routes;
                if found.as_ref().is_none_or(|finding| !is_news(finding) || lacks_route(finding)) {
                    found =
                        self.further_route(app, suspicion, elsewhere.len(), &known).await?.filter(is_news).or(found);
                }
            }
            findings.extend(found);
        }
        Ok(findings)
    }

    /// Returns how urgent it is to examine a suspicion; `None` if that could add nothing to the incidents of its app.
    pub fn urgency(&self, suspicion: &Suspicion, incidents: &[&Incident]) -> Option<Urgency> {
        if self.reader.known.vetoes.apply(Veto::OwnOutage, self.lacks_evidence(suspicion)) {
            return None;
        }
        let scope = suspicion.scope.as_ref();
        let covering = incidents.iter().find(|incident| {
            incident.closure.is_none()
                && incident.finding.problem == suspicion.problem
                && incident.scope_erased.is_none()
                && !leaves_out(&incident.finding, suspicion)
                && !incident.lacks_other_traffic(scope)
                && !incident.is_exceeded_by(scope, suspicion.excess)
        });
        let Some(incident) = covering else {
            return Some(if suspicion.is_outage { Urgency::Always } else { Urgency::EachMinute });
        };
        // Later minutes may reveal a cause. Nobody is waiting for that cause, so spare work is enough.
        let is_young = self.reader.now.0.0 < incident.opened.0 + YOUNG_MS;
        (is_young && incident.finding.cause.is_none() && suspicion.problem != Problem::Silent).then_some(Urgency::Spare)
    }

    /// Returns whether senders may have been unable to write in the last `ms`.
    pub fn is_excused(&self, ms: u64) -> bool {
        self.is_restored || self.reader.known.watch.had_outage(self.reader.now.0, ms)
    }

    /// Adds the explanation, the numbers and the harm to a finding. Returns `None` if closed incidents account for the finding, or if a
    /// veto applies. `correct` may change the explanation.
    pub async fn complete(
        &self,
        finding: Finding,
        correct: impl FnOnce(&mut Finding),
    ) -> Result<Option<Finding>, Error> {
        let Reader { known, now, .. } = *self.reader;
        if Box::pin(self.reader.is_continuation(&finding)).await? {
            return Ok(None);
        }
        let Some(mut finding) = known.admit(finding, now) else { return Ok(None) };
        if known.vetoes.apply(Veto::LateSender, self.reader.awaits_export(&finding)) {
            return Ok(None);
        }
        self.reader.explain(&mut finding).await?;
        correct(&mut finding);
        // The worst of many instances is always somewhat worse than usual, so that instance must also differ from the others.
        let is_like_others = matches!(finding.scope, Some(Group::Label(_))) && finding.cause.is_none();
        if known.vetoes.apply(Veto::LabelLikeOthers, is_like_others && finding.problem != Problem::Burning) {
            return Ok(None);
        }
        finding = self.reader.describe(finding).await?;
        if !known.judges_harm || finding.is_slow_burn() {
            return Ok(Some(finding));
        }
        self.reader.judge(&mut finding).await?;
        // An operator may have accepted this problem in staging. Whether the finding is in staging is known only after the judgment.
        Ok(if finding.reason() == Some(Reason::Staging) { known.admit(finding, now) } else { Some(finding) })
    }

    /// Examines the suspicions about one problem: the whole app, then its routes, and then its labels.
    async fn first(&self, app: &AppId, suspicions: &[&Suspicion]) -> Result<Option<Finding>, Error> {
        // If a region has stopped, that is more useful to report than the resulting drop of the whole app.
        let is_drop =
            suspicions.first().is_some_and(|first| first.problem == Problem::Quieter && first.scope.is_none());
        let mut silences = self.reader.known.standing(app, Problem::Silent);
        if is_drop
            && self.reader.known.judges_harm
            && silences.all(|silence| matches!(silence.scope, Some(Group::Route(_))))
            && let Some(finding) = self.reader.examine_stopped_label(app).await?
        {
            return Ok(Some(finding));
        }
        for suspicion in suspicions {
            if !suspicion.is_faint
                && let Some(finding) = self.reader.examine(app, suspicion).await?
            {
                return Ok(Some(finding));
            }
        }
        match suspicions.first() {
            Some(first) if RISES.contains(&first.problem) => {
                self.reader.examine_labels(app, first.problem, self.screen).await
            }
            _ => Ok(None),
        }
    }

    /// Examines one of `count` suspicious routes that the app's incidents leave out.
    async fn further_route(
        &self,
        app: &AppId,
        suspicion: &Suspicion,
        count: usize,
        known: &[&Finding],
    ) -> Result<Option<Finding>, Error> {
        let correct = |finding: &mut Finding| match finding.measured() {
            named if named == finding.scope => {}
            // A problem that has spread to many routes gets one more incident in total, not one per route.
            None if count > 1 => {}
            _ => finding.confine_to_scope(),
        };
        match self.reader.examine(app, suspicion).await? {
            Some(finding) if !self.is_vetoed(&finding, known).await? => self.complete(finding, correct).await,
            _ => Ok(None),
        }
    }

    /// Returns whether the app has this problem already, but on another route.
    fn is_elsewhere(&self, app: &AppId, suspicion: &Suspicion) -> bool {
        let standing = || self.reader.known.standing(app, suspicion.problem);
        standing().any(|finding| leaves_out(finding, suspicion))
            && standing().all(|finding| finding.measured() != suspicion.scope)
    }

    async fn is_vetoed(&self, finding: &Finding, known: &[&Finding]) -> Result<bool, Error> {
        let reader = self.reader;
        let vetoes = &reader.known.vetoes;
        let causes: Vec<_> = known.iter().filter(|other| is_side_effect(finding, other)).collect();
        let is_rise = RISES.contains(&finding.problem);
        // A warning must not hide a rise that pages.
        let is_side_effect = if is_rise && !causes.iter().any(|cause| cause.is_critical()) {
            reader.vetoes_if_harmless(Veto::SideEffect, !causes.is_empty(), finding).await?
        } else {
            vetoes.apply(Veto::SideEffect, !causes.is_empty())
        };
        if is_side_effect || vetoes.apply(Veto::RenamedApp, reader.is_renamed(finding, self.sending).await?) {
            return Ok(true);
        }
        let is_pattern = reader.is_forgotten_pattern(finding).await?;
        if is_rise {
            return reader.vetoes_if_harmless(Veto::ForgottenPattern, is_pattern, finding).await;
        }
        Ok(vetoes.apply(Veto::ForgottenPattern, is_pattern))
    }

    /// Returns whether a suspicion may result from an outage of Hourmark. Traffic that the cluster could not accept says nothing about an
    /// app.
    fn lacks_evidence(&self, suspicion: &Suspicion) -> bool {
        match suspicion.problem {
            Problem::Silent if suspicion.scope.is_none() => self.is_excused(SILENCE_AFTER_MS),
            Problem::Silent | Problem::Quieter => self.is_excused(DROP_AFTER_MS),
            _ => false,
        }
    }
}

fn leaves_out(finding: &Finding, suspicion: &Suspicion) -> bool {
    suspicion.scope.as_ref().and_then(Group::route).is_some_and(|route| finding.leaves_out(route, suspicion.is_total))
}

/// Returns whether `finding` is only a side effect of `severe`, as when an overloaded app is both failing and slow.
fn is_side_effect(finding: &Finding, severe: &Finding) -> bool {
    // The silence of a whole app is always reported. Its other incidents will expire, and then none would say that the app is down.
    if finding.problem == Problem::Silent && finding.scope.is_none() {
        return false;
    }
    // While a silence ends, its average looks like a drop.
    if (severe.problem, finding.problem) == (Problem::Silent, Problem::Quieter)
        && (severe.scope.is_none() || severe.scope == finding.scope)
    {
        return true;
    }
    // A few errors must not hide the slowdown that does the harm.
    if severe.reason().is_some_and(|reason| !reason.is_critical()) && finding.excess > severe.excess {
        return false;
    }
    let is_simultaneous = finding.began_earlier || severe.start.0.abs_diff(finding.start.0) <= CURRENT_MINUTES;
    let is_overload = finding.problem == Problem::Slower && RISES.contains(&severe.problem) && !severe.of_route;
    let is_elsewhere =
        matches!(finding.scope, Some(Group::Route(_))) && severe.of_route && severe.measured() != finding.scope;
    severe.problem < finding.problem
        && is_simultaneous
        && !is_elsewhere
        && (is_overload || finding.excess < ESCALATION_FACTOR * severe.excess)
}
