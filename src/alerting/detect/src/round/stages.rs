//! Runs the steps of a check, and bounds its work.
//!
//! A check also lists the rises that meet every condition except that they have lasted. That list leaves out an app that already has a
//! problem, a series that usually has such spikes, and a rise that is visible only in a label's value.

use crate::confirming::findings::Confirmation;
use crate::input::history::{DAY_MINUTES, Now, WEEK_DAYS};
use crate::input::reader::Reader;
use crate::input::source::{Error, RollupSource, partitions_of};
use crate::records::incident::{Closure, Ending, Finding, Incident, IncidentId, Problem, Subject};
use crate::records::known::Known;
use crate::records::notice::Unchecked;
use crate::round::own_outages::SILENCE_AFTER_MS;
use crate::round::turns::{SPARE_WORK, Turns, Urgency};
use crate::screening::all_routes::Sweep;
use crate::screening::calls::BadCalls;
use crate::screening::suspects::{Screen, Suspicion};
use crate::tuning::CURRENT_MINUTES;
use futures::future::{BoxFuture, join_all};
use hourmark_model::domain::{AppId, EventTime, Minute};
use hourmark_scan::AppFilter;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// How many apps are read at a time.
const APPS_AT_ONCE: usize = 8;

/// The most suspicious routes of an app that are examined for one problem.
const ROUTES_MAX: usize = 3;

/// The work limit of each step if a client waits for the check: about 30,000 routes, or 100 new findings.
const REQUEST_WORK_MAX: usize = 200_000;

/// The work limit of each routine step of a round: about 60,000 routes, or 1,000 open incidents.
const ROUTINE_WORK_MAX: usize = 300_000;

/// The work limit of each step of a round that leads to new incidents: about 500 new incidents.
const FINDING_WORK_MAX: usize = 1_500_000;

/// The work limit for describing the changes that await their confirmation: about 25 of them. Nobody is notified of these.
const WATCHING_WORK_MAX: usize = 50_000;

/// The result of a check.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// The apps that were checked.
    pub apps: Vec<AppId>,
    /// The apps that are sending events.
    pub sending: Vec<AppId>,
    /// The apps that have stopped sending the outcomes of some requests.
    pub lacking_outcomes: Vec<AppId>,
    /// The incidents that were open, with their current numbers or their closure.
    pub followed: Vec<Incident>,
    /// The new findings. A finding may have the same problem as an open incident, if that incident is young or has become much worse.
    pub findings: Vec<Finding>,
    /// At most one significant change of each app that has not lasted long enough yet, the worst first. These apps have no other problem.
    pub watched: Vec<Finding>,
    /// The failing and slow calls. They are listed, but open no incidents.
    pub bad_calls: Vec<Finding>,
    /// What was skipped.
    pub unchecked: Unchecked,
    /// How many partitions the selected apps can be in.
    pub partition_count: usize,
    /// The work, in rollups.
    pub work: usize,
}

/// What the evaluator keeps between its rounds. It saves work and shares it fairly. Losing it changes no finding.
#[derive(Default)]
pub struct Cache {
    /// [`Known::erasures`] at the start of the last round.
    erasures: u64,
    routes: Sweep,
    calls: BadCalls,
    following: Turns<IncidentId>,
    examination: Turns<AppId>,
    tracing: Turns<Subject>,
    /// The minute in which the objectives were last checked, if that took more than the spare work.
    costly_objectives: Option<Minute>,
}

/// Who a check is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A client waits for the list of problems. The check can be about any time.
    Request,
    /// The evaluator records its result.
    Round,
}

struct Check<'a> {
    reader: &'a Reader<'a>,
    apps: &'a [AppFilter],
    purpose: Purpose,
    confirmation: Confirmation<'a>,
}

/// Checks some apps as of the time `at`, without any state. Every app is screened as a whole, but the other steps end early in a large
/// cluster.
///
/// Data that cannot be read is skipped and reported. The check fails only if `at` is within eight days of the Unix epoch.
pub async fn check(
    source: &dyn RollupSource,
    apps: &[AppFilter],
    at: EventTime,
    known: &Known,
) -> Result<Report, Error> {
    run(source, apps, at, known, Purpose::Request, &mut Cache::default()).await
}

/// Runs a check that continues the earlier checks with the same cache and apps. The future may be cancelled at any point.
pub fn run<'a>(
    source: &'a dyn RollupSource,
    apps: &'a [AppFilter],
    at: EventTime,
    known: &'a Known,
    purpose: Purpose,
    cache: &'a mut Cache,
) -> BoxFuture<'a, Result<Report, Error>> {
    Box::pin(async move {
        let now = Now(at);
        if now.ago((WEEK_DAYS + 1) * DAY_MINUTES) == 0 {
            return Err(Error::NoMinutes(at.hour()));
        }
        if std::mem::replace(&mut cache.erasures, known.erasures) != known.erasures {
            cache.routes.forget_baselines();
            cache.calls.forget_names();
        }
        let reader = &Reader::new(source, now, known);
        let screen = &Screen::new(now);
        let totals = reader.screen_totals(apps, screen).await;
        // A query can be about a time before the backup.
        let is_restored = known.is_restored && purpose == Purpose::Round;
        let check = Check {
            reader,
            apps,
            purpose,
            confirmation: Confirmation { reader, screen, sending: &totals.sending, is_restored },
        };

        for (partition, hour) in totals.undivided {
            reader.skip_apps_without_minutes(partition, apps, hour).await;
        }
        cache.routes.advance(reader, screen, apps, &totals.versions, check.limit(ROUTINE_WORK_MAX)).await;
        let suspects = with_worst_routes(totals.suspects, &cache.routes, known);

        let mut followed = check.follow_all(&mut cache.following).await;
        let mut findings = check.examine_all(&suspects, &followed, &mut cache.examination).await;
        if cache.costly_objectives != Some(Minute::at(at)) {
            let begun = reader.work();
            findings.extend(check.follow_budgets(&mut followed).await);
            cache.costly_objectives = (reader.work() - begun > SPARE_WORK).then(|| Minute::at(at));
        }
        let problems = followed.iter().map(|incident| &incident.finding).chain(&findings);
        let listed: BTreeSet<AppId> = problems.map(|finding| finding.app.clone()).collect();
        let watched = check.describe_unconfirmed(&listed).await;
        let mut new_calls = cache.calls.advance(reader, screen, apps, &listed, check.limit(ROUTINE_WORK_MAX)).await;

        let new = findings.iter_mut().chain(&mut new_calls).collect();
        let open = if purpose == Purpose::Round { followed.as_mut_slice() } else { &mut [] };
        reader.trace(new, open, &mut cache.tracing, check.limit(FINDING_WORK_MAX)).await;
        if purpose == Purpose::Round {
            reader.notice_common_silence(apps, &mut findings).await;
            check.name_remedies(&mut followed).await;
        }

        let unchecked = reader.unchecked().clone();
        Ok(Report {
            apps: totals.versions.into_keys().filter(|app| reader.is_checked(app)).collect(),
            sending: totals.sending,
            lacking_outcomes: totals.lacking_outcomes,
            followed,
            findings,
            watched,
            bad_calls: cache.calls.with(new_calls, at),
            unchecked,
            partition_count: partitions_of(source, apps).len(),
            work: reader.work(),
        })
    })
}

/// Returns whether a check of these apps follows an incident.
pub fn is_followed(incident: &Incident, apps: &[AppFilter]) -> bool {
    incident.closure.is_none()
        && incident.finding.notice().is_none()
        && apps.iter().any(|apps| apps.has(incident.finding.app.as_str()))
}

impl Check<'_> {
    /// Returns the work that a step may take, given what it may take in a round.
    fn limit(&self, in_round: usize) -> usize {
        if self.purpose == Purpose::Round { in_round } else { REQUEST_WORK_MAX }
    }

    async fn follow_all(&self, turns: &mut Turns<IncidentId>) -> Vec<Incident> {
        let known = self.reader.known.incidents.iter();
        let mut open: Vec<Incident> = known.filter(|incident| is_followed(incident, self.apps)).cloned().collect();
        open.sort_by(|one, other| one.finding.by_severity(&other.finding));

        let items = open.iter_mut().map(|incident| (incident.id, Urgency::EachMinute, incident));
        let mut queue =
            turns.queue(items.collect(), self.reader.now.0, self.reader.work() + self.limit(ROUTINE_WORK_MAX));
        while let Some(batch) = queue.next(self.reader.work(), APPS_AT_ONCE) {
            let reads: Vec<_> = batch.into_iter().map(|incident| self.follow(incident)).collect();
            join_all(reads).await;
        }
        open
    }

    async fn follow(&self, incident: &mut Incident) {
        // A node with a faster clock may have opened an incident that begins after the time of this check. Such an incident cannot be
        // judged yet.
        if incident.finding.start.0 >= self.reader.now.end() || incident.awaits_scope(self.reader.now.0) {
            return;
        }
        let app = incident.finding.app.clone();
        let Some(end) = self.reader.attempt(&app, self.reader.follow(&mut incident.finding)).await else { return };
        incident.closure = end.map(|(end, ending)| Closure { end: Minute(end), closed: self.reader.now.0, ending });
        if end.is_none()
            && incident.part_of.is_some()
            && !self.confirmation.is_excused(SILENCE_AFTER_MS)
            && self.reader.has_outlasted(incident)
        {
            incident.part_of = None;
        }
    }

    async fn name_remedies(&self, followed: &mut [Incident]) {
        let work_max = self.reader.work() + ROUTINE_WORK_MAX;
        for incident in followed {
            if let Some(Closure { end, ending: Ending::Recovered, .. }) = incident.closure
                && self.reader.work() < work_max
            {
                let remedy = self.reader.remedy(&incident.finding, end.0);
                incident.remedy = self.reader.attempt(&incident.finding.app, remedy).await.flatten();
            }
        }
    }

    async fn examine_all(
        &self,
        suspects: &BTreeMap<AppId, Vec<Suspicion>>,
        followed: &[Incident],
        turns: &mut Turns<AppId>,
    ) -> Vec<Finding> {
        let mut by_app: BTreeMap<&AppId, Vec<&Incident>> = BTreeMap::new();
        followed.iter().for_each(|incident| by_app.entry(&incident.finding.app).or_default().push(incident));
        let incidents_of = |app: &AppId| by_app.get(app).map(Vec::as_slice).unwrap_or_default();

        // The step may end early, so apps without an incident come first, and among them the worst.
        let mut suspects = Vec::from_iter(suspects);
        suspects.sort_by_cached_key(|(app, suspicions)| {
            let severity =
                |suspicion: &Suspicion| (suspicion.is_faint, suspicion.problem, Reverse(suspicion.excess as u64));
            (by_app.contains_key(app), suspicions.iter().map(severity).min())
        });
        let items = suspects.into_iter().filter_map(|(app, suspicions)| {
            let urgency = suspicions
                .iter()
                .filter_map(|suspicion| self.confirmation.urgency(suspicion, incidents_of(app)))
                .min()?;
            Some((app.clone(), urgency, (app, suspicions)))
        });

        let mut queue =
            turns.queue(items.collect(), self.reader.now.0, self.reader.work() + self.limit(FINDING_WORK_MAX));
        let mut findings = Vec::new();
        while let Some(batch) = queue.next(self.reader.work(), APPS_AT_ONCE) {
            let mut reads = Vec::new();
            for (app, suspicions) in batch {
                reads.push(self.reader.attempt(app, self.confirmation.findings(app, suspicions, incidents_of(app))));
            }
            findings.extend(join_all(reads).await.into_iter().flatten().flatten());
        }
        findings
    }

    /// Completes the worst unconfirmed rise of each app that is not `listed` with a problem.
    async fn describe_unconfirmed(&self, listed: &BTreeSet<AppId>) -> Vec<Finding> {
        let reader = self.reader;
        let mut unconfirmed = std::mem::take(&mut *reader.unconfirmed());
        unconfirmed.sort_by(Finding::by_severity);
        let mut seen = listed.clone();
        unconfirmed.retain(|finding| seen.insert(finding.app.clone()));

        let work_max = reader.work() + WATCHING_WORK_MAX;
        let mut watched = Vec::new();
        for finding in unconfirmed {
            if reader.work() < work_max {
                let app = finding.app.clone();
                watched.extend(reader.attempt(&app, self.confirmation.complete(finding, |_| {})).await.flatten());
            }
        }
        watched
    }

    /// Closes the incidents of budgets that no longer burn, and returns the findings for new burns.
    async fn follow_budgets(&self, followed: &mut [Incident]) -> Vec<Finding> {
        let now = self.reader.now;
        let mut burns = self.reader.burns(self.apps).await;
        for incident in followed {
            let may_close = !incident.awaits_scope(now.0);
            let finding = &mut incident.finding;
            if finding.problem != Problem::Burning || !self.reader.is_checked(&finding.app) {
                continue;
            }
            let key = (finding.app.clone(), finding.objective_key());
            let mut ending = self
                .reader
                .follow_burn(finding, burns.get(&key))
                .filter(|ending| may_close || *ending != Ending::Recovered);
            if ending == Some(Ending::Recovered) {
                let holds = self.reader.holds_despite_losses(finding, now.ago(CURRENT_MINUTES));
                if self.reader.attempt(&finding.app, holds).await != Some(true) {
                    ending = None;
                }
            }
            if ending != Some(Ending::Superseded) {
                burns.remove(&key);
            }
            incident.closure = ending.map(|ending| Closure { end: Minute(now.ago(0)), closed: now.0, ending });
        }
        let work_max = self.reader.work() + self.limit(FINDING_WORK_MAX);
        let mut findings = Vec::new();
        for ((app, _), burn) in &burns {
            if self.reader.work() < work_max
                && let Some(Some(finding)) = self.reader.attempt(app, self.reader.examine_burn(app, burn)).await
            {
                findings.extend(self.reader.attempt(app, self.confirmation.complete(finding, |_| {})).await.flatten());
            }
        }
        findings
    }
}

/// Adds the worst routes of each problem after the suspicions about their whole app.
fn with_worst_routes(
    mut suspects: BTreeMap<AppId, Vec<Suspicion>>,
    routes: &Sweep,
    known: &Known,
) -> BTreeMap<AppId, Vec<Suspicion>> {
    for (app, suspicions) in routes.suspects() {
        let mut sorted = Vec::from_iter(suspicions);
        sorted.sort_by(|one, other| one.problem.cmp(&other.problem).then(other.excess.total_cmp(&one.excess)));
        let by_problem = sorted.chunk_by(|one, next| one.problem == next.problem);
        // Routes that are already known to be broken must not count against the limit.
        let worst =
            by_problem.flat_map(|alike| alike.iter().take(ROUTES_MAX + known.standing(app, alike[0].problem).count()));
        suspects.entry(app.clone()).or_default().extend(worst.map(|suspicion| (*suspicion).clone()));
    }
    suspects
}
