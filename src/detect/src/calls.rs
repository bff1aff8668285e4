//! Finds slow and failing calls with the rules for routes. They are listed, but open no incidents.

use crate::incident::{Finding, FindingKind, Group, Problem};
use crate::reader::{Reader, spans};
use crate::screen::{Screen, Suspicion};
use crate::source::{Error, Selection};
use futures::StreamExt as _;
use hourmark_model::domain::{AppId, SketchConfig};
use hourmark_scan::{AppFilter, RouteFilter, SeriesRollups};

impl Reader<'_> {
    /// Checks the calls of some apps. The screening and the examination may each take `work_max`.
    pub async fn check_calls(&self, apps: &[AppFilter], screen: &Screen, work_max: usize) -> Vec<Finding> {
        if !self.has_calls() {
            return Vec::new();
        }
        let companions = apps.iter().cloned().map(AppFilter::calls).collect();
        let mut pages =
            self.survey(Selection { routes: RouteFilter::Each, ..Selection::new(companions, spans(&screen.periods)) });
        let mut suspects = Vec::new();
        let work_end = self.work() + work_max;
        while self.work() < work_end
            && let Some((_, page)) = pages.next().await
        {
            let screen = screen.clone();
            suspects.extend(self.compute(move |sketch| suspects_in(&page.series, &screen, sketch)).await);
        }
        drop(pages);
        suspects.sort_by(|one, other| other.1.excess.total_cmp(&one.1.excess).then_with(|| one.0.cmp(&other.0)));
        let mut findings = Vec::new();
        let work_end = self.work() + work_max;
        for (caller, suspicion) in &suspects {
            if self.work() < work_end {
                findings.extend(self.attempt(caller, self.examine_calls(caller, suspicion)).await.flatten());
            }
        }
        findings
    }

    async fn examine_calls(&self, caller: &AppId, suspicion: &Suspicion) -> Result<Option<Finding>, Error> {
        let finding = match self.examine(&caller.companion(), suspicion).await {
            Ok(Some(finding)) => finding,
            // The caller's requests may still have minutes.
            Ok(None) | Err(Error::NoMinutes(_)) => return Ok(None),
            Err(error) => return Err(error),
        };
        let target = suspicion.scope.as_ref().map(Group::value).cloned();
        let described = self.describe(Finding { route: target.clone(), of_route: true, ..finding }).await?;
        let kind = target.map_or(FindingKind::Requests, |target| FindingKind::Calls { target });
        let finding = Finding { kind, app: caller.clone(), scope: None, route: None, of_route: false, ..described };
        // An operator who has closed the caller's incident has accepted its calls too.
        Ok(self.known.admit(finding, self.now).filter(|finding| !finding.reading().is_stale))
    }
}

/// Returns the suspicions about targets, each with its caller.
fn suspects_in(page: &[SeriesRollups], screen: &Screen, sketch: &SketchConfig) -> Vec<(AppId, Suspicion)> {
    let targets = page.iter().filter(|series| series.route.is_some());
    targets
        .flat_map(|series| screen.suspicions(series, sketch).into_iter().map(|found| (series.app.owner(), found)))
        .filter(|(_, suspicion)| matches!(suspicion.problem, Problem::Failing | Problem::Slower))
        .collect()
}
