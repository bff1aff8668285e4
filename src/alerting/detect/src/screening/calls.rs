//! Finds slow and failing calls with the rules for routes. They are listed, but open no incidents.

use crate::input::reader::Reader;
use crate::input::source::Error;
use crate::records::incident::{Finding, FindingKind, Group, Problem};
use crate::round::turns::{Turns, Urgency};
use crate::screening::all_routes::Sweep;
use crate::screening::suspects::{Screen, Suspicion};
use hourmark_model::domain::{AppId, EventTime, MS_PER_MINUTE, OWN_APP_TARGET, Route};
use hourmark_scan::AppFilter;
use std::collections::{BTreeMap, BTreeSet};

/// How long a finding is listed without being examined again.
const KEPT_MS: u64 = 2 * MS_PER_MINUTE;

/// What is kept of the calls between rounds.
#[derive(Default)]
pub struct BadCalls {
    targets: Sweep,
    turns: Turns<Key>,
    /// The findings by caller, target and problem, each with the time of its examination.
    findings: BTreeMap<Key, (EventTime, Finding)>,
}

type Key = (AppId, Option<Route>, Problem);

impl BadCalls {
    /// Checks the calls of some apps, and returns the new findings. The screening and the examination may each take `work_max`.
    ///
    /// The apps in `listed` have a problem of their own, so their calls can only change the order of a list.
    pub async fn advance(
        &mut self,
        reader: &Reader<'_>,
        screen: &Screen,
        apps: &[AppFilter],
        listed: &BTreeSet<AppId>,
        work_max: usize,
    ) -> Vec<Finding> {
        if !reader.has_calls() {
            *self = BadCalls::default();
            return Vec::new();
        }
        let companions: Vec<AppFilter> = apps.iter().cloned().map(AppFilter::calls).collect();
        let versions = reader.screen_totals(&companions, screen).await.versions;
        self.targets.advance(reader, screen, &companions, &versions, work_max).await;

        let mut suspects: Vec<(Key, &Suspicion)> = Vec::new();
        for (companion, suspicions) in self.targets.suspects() {
            for bad in suspicions.iter().filter(|found| matches!(found.problem, Problem::Failing | Problem::Slower)) {
                let target = bad.scope.as_ref().map(Group::value);
                // These calls are the sidecar's own requests.
                if target.is_none_or(|target| target.as_str() != OWN_APP_TARGET) {
                    suspects.push(((companion.owner(), target.cloned(), bad.problem), bad));
                }
            }
        }
        suspects.sort_by(|one, other| other.1.excess.total_cmp(&one.1.excess));
        let suspected: BTreeSet<Key> = suspects.iter().map(|(key, _)| key.clone()).collect();
        self.findings.retain(|key, (at, _)| suspected.contains(key) && at.0.abs_diff(reader.now.0.0) < KEPT_MS);

        let mut items = Vec::new();
        for (key, suspicion) in suspects {
            let urgency = if listed.contains(&key.0) { Urgency::Spare } else { Urgency::EachMinute };
            items.push((key.clone(), urgency, (key, suspicion)));
        }
        let mut queue = self.turns.queue(items, reader.now.0, reader.work() + work_max);
        let mut findings = Vec::new();
        while let Some(batch) = queue.next(reader.work(), 1) {
            for (key, suspicion) in batch {
                self.findings.remove(&key);
                findings.extend(reader.attempt(&key.0, reader.examine_calls(&key.0, suspicion)).await.flatten());
            }
        }
        findings
    }

    /// Keeps the new findings, which have their origins by now, and returns them with those of earlier rounds.
    pub fn with(&mut self, new: Vec<Finding>, at: EventTime) -> Vec<Finding> {
        for finding in new {
            self.findings.insert((finding.app.clone(), finding.target().cloned(), finding.problem), (at, finding));
        }
        self.findings.values().map(|(_, finding)| finding.clone()).collect()
    }

    /// Drops the state that an erasure may have invalidated, or that could show an erased name.
    pub fn forget_names(&mut self) {
        self.targets.forget_baselines();
        self.findings.clear();
        self.turns = Turns::default();
    }
}

impl Reader<'_> {
    async fn examine_calls(&self, caller: &AppId, suspicion: &Suspicion) -> Result<Option<Finding>, Error> {
        let finding = match self.examine(&caller.calls(), suspicion).await {
            Ok(Some(finding)) => finding,
            // The app is not skipped if its calls lack minutes, because its requests may still have them.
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
