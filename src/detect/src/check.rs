//! Runs the steps of a check, and bounds its work.

use crate::history::{DAY_MINUTES, Now, WEEK_DAYS};
use crate::incident::{Closure, Ending, Finding, Group, Incident, Problem};
use crate::known::Known;
use crate::notice::Unchecked;
use crate::reader::{Reader, spans};
use crate::screen::{Screen, Suspicion};
use crate::source::{Error, RollupSource, Selection};
use crate::tuning::{CURRENT_MINUTES, ESCALATION_FACTOR, YOUNG_MS};
use crate::usual::RISES;
use crate::watch::{DROP_AFTER_MS, SILENCE_AFTER_MS};
use futures::StreamExt as _;
use futures::future::join_all;
use hourmark_model::domain::{AppId, EventTime, Hour, Minute, SketchConfig};
use hourmark_scan::{AppFilter, RouteFilter, SeriesRollups};
use std::collections::BTreeMap;

/// How many apps are read at a time.
const APPS_AT_ONCE: usize = 8;

/// No further app is examined after this many findings. The next check goes on, because they are known by then.
const FINDINGS_MAX: usize = 1000;

/// The most suspicious routes of an app that are examined for one problem.
const ROUTES_MAX: usize = 3;

/// The work that each step may take with [`Effort::Bounded`]: about 25,000 routes, or 100 new findings.
const STEP_WORK_MAX: usize = 200_000;

/// The work that a round may spend on origins, which is enough for [`FINDINGS_MAX`] findings.
const TRACE_WORK_MAX: usize = 2_000_000;

/// How much a check reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// It only looks for apps that fail most requests or have just stopped, and leaves open incidents as they are.
    Outages,
    /// Someone waits for its list, which also has bad calls. All apps are screened as a whole, and the other steps end early in a large cluster.
    Bounded,
    /// It reads everything.
    Full,
}

/// The result of a check.
#[derive(Debug, Default)]
pub struct Report {
    /// How many apps were screened.
    pub app_count: u64,
    /// Whether any of them is sending events.
    pub has_events: bool,
    /// The incidents that were open, with their current numbers or their closure.
    pub followed: Vec<Incident>,
    /// The new findings. One may have the problem of an open incident, if that is young or has become much worse.
    pub findings: Vec<Finding>,
    /// What was skipped.
    pub unchecked: Unchecked,
    /// How many partitions the selected apps can be in.
    pub partition_count: usize,
    /// The work, in rollups.
    pub work: usize,
}

struct Check<'a> {
    reader: Reader<'a>,
    apps: &'a [AppFilter],
    effort: Effort,
    screen: Screen,
}

/// The result of the screening.
#[derive(Default)]
struct Screened {
    apps: Vec<AppId>,
    /// The latest hour of each partition in which some app lacks minutes.
    undivided: BTreeMap<u16, Option<Hour>>,
    has_events: bool,
    /// For each problem, the whole app comes first, and then its worst routes.
    suspects: BTreeMap<AppId, Vec<Suspicion>>,
}

/// Checks some apps at a time. What cannot be read is skipped and reported, so it fails only for a time that has no week before it.
pub async fn check(
    source: &dyn RollupSource,
    apps: &[AppFilter],
    at: EventTime,
    known: &Known,
    effort: Effort,
) -> Result<Report, Error> {
    let now = Now(at);
    if now.ago((WEEK_DAYS + 1) * DAY_MINUTES) == 0 {
        return Err(Error::NoMinutes(at.hour()));
    }
    let screen = if effort == Effort::Outages { Screen::for_outages(now) } else { Screen::for_all(now) };
    let check = Check { reader: Reader::new(source, now, known), apps, effort, screen };
    let reader = &check.reader;
    let screened = check.screen_all().await;
    for (partition, undivided) in screened.undivided {
        if let Some(hour) = undivided {
            reader.skip_apps_without_minutes(partition, apps, hour).await;
        }
    }
    let mut followed = check.follow_all().await;
    let mut findings = check.examine_all(screened.suspects, &followed).await;
    if effort != Effort::Outages {
        findings.extend(check.follow_budgets(&mut followed).await);
    }
    match effort {
        Effort::Bounded => {
            findings.extend(reader.check_calls(apps, &check.screen, STEP_WORK_MAX).await);
            reader.trace(&mut findings, &mut [], STEP_WORK_MAX).await;
        }
        _ if known.is_upgrading => {}
        Effort::Outages => reader.trace(&mut findings, &mut [], TRACE_WORK_MAX).await,
        Effort::Full => reader.trace(&mut findings, &mut followed, TRACE_WORK_MAX).await,
    }
    if effort != Effort::Bounded && !known.is_upgrading {
        reader.notice_common_silence(apps, &mut findings).await;
    }
    if effort == Effort::Full {
        check.name_remedies(&mut followed).await;
    }
    let unchecked = reader.unchecked().clone();
    Ok(Report {
        app_count: screened.apps.iter().filter(|app| reader.is_checked(app)).count() as u64,
        has_events: screened.has_events,
        followed,
        findings,
        unchecked,
        partition_count: reader.partitions_of(apps).len(),
        work: reader.work(),
    })
}

impl Check<'_> {
    /// Returns the work at which a step that begins now has to end.
    fn work_max(&self) -> usize {
        if self.effort == Effort::Bounded { self.reader.work() + STEP_WORK_MAX } else { usize::MAX }
    }

    async fn screen_all(&self) -> Screened {
        if self.effort != Effort::Outages {
            let work_max = self.work_max();
            let screened = self.screen_series(RouteFilter::Each, work_max).await;
            if self.reader.work() < work_max {
                return screened;
            }
        }
        self.screen_series(RouteFilter::Merged, usize::MAX).await
    }

    async fn screen_series(&self, routes: RouteFilter, work_max: usize) -> Screened {
        let selection = Selection { routes, ..Selection::new(self.apps.to_vec(), spans(&self.screen.periods)) };
        let mut pages = self.reader.survey(selection);
        let mut screened = Screened::default();
        while self.reader.work() < work_max
            && let Some((partition, page)) = pages.next().await
        {
            let undivided = screened.undivided.entry(partition).or_default();
            *undivided = page.undivided.max(*undivided);
            let screen = self.screen.clone();
            screened = self.reader.compute(move |sketch| screened.with(&page.series, &screen, sketch)).await;
        }
        screened
    }

    async fn follow_all(&self) -> Vec<Incident> {
        let is_selected = |incident: &&Incident| {
            incident.closure.is_none()
                && incident.finding.notice().is_none()
                && self.apps.iter().any(|apps| apps.has(incident.finding.app.as_str()))
        };
        let mut open: Vec<Incident> = self.reader.known.incidents.iter().filter(is_selected).cloned().collect();
        open.sort_by(|one, other| one.finding.by_severity(&other.finding));
        let work_max = self.work_max();
        for chunk in open.chunks_mut(APPS_AT_ONCE) {
            if self.effort == Effort::Outages || self.reader.work() >= work_max {
                break;
            }
            let reads: Vec<_> = chunk.iter_mut().map(|incident| self.follow(incident)).collect();
            join_all(reads).await;
        }
        open
    }

    async fn follow(&self, incident: &mut Incident) {
        // A check cannot judge an incident that a node with a faster clock has opened in its future.
        if incident.finding.start.0 >= self.reader.now.end() || incident.awaits_scope(self.reader.now.0) {
            return;
        }
        let app = incident.finding.app.clone();
        let Some(end) = self.reader.attempt(&app, self.reader.follow(&mut incident.finding)).await else { return };
        incident.closure = end.map(|(end, ending)| Closure { end: Minute(end), closed: self.reader.now.0, ending });
        if end.is_none()
            && incident.part_of.is_some()
            && !self.is_excused(SILENCE_AFTER_MS)
            && self.reader.has_outlasted(incident)
        {
            incident.part_of = None;
        }
    }

    async fn name_remedies(&self, followed: &mut [Incident]) {
        let work_max = self.reader.work() + STEP_WORK_MAX;
        for incident in followed {
            if let Some(Closure { end, ending: Ending::Recovered, .. }) = incident.closure
                && self.reader.work() < work_max
            {
                let remedy = self.reader.remedy(&incident.finding, end.0);
                incident.remedy = self.reader.attempt(&incident.finding.app, remedy).await.flatten();
            }
        }
    }

    async fn examine_all(&self, suspects: BTreeMap<AppId, Vec<Suspicion>>, followed: &[Incident]) -> Vec<Finding> {
        let mut by_app: BTreeMap<&AppId, Vec<&Incident>> = BTreeMap::new();
        followed.iter().for_each(|incident| by_app.entry(&incident.finding.app).or_default().push(incident));
        let mut suspects = Vec::from_iter(suspects);
        // If the check ends early, it has seen the apps without an incident, and of those the most affected.
        suspects.sort_by_cached_key(|(app, suspicions)| {
            let excesses =
                suspicions.iter().filter(|suspicion| !suspicion.is_faint).map(|suspicion| suspicion.excess as u64);
            (by_app.contains_key(app), std::cmp::Reverse(excesses.max()))
        });
        let work_max = self.work_max();
        let mut findings = Vec::new();
        for chunk in suspects.chunks(APPS_AT_ONCE) {
            if findings.len() >= FINDINGS_MAX || self.reader.work() >= work_max {
                break;
            }
            let reads: Vec<_> = chunk
                .iter()
                .map(|(app, suspicions)| {
                    let followed = by_app.get(app).map(Vec::as_slice).unwrap_or_default();
                    self.reader.attempt(app, self.examine_app(app, suspicions, followed))
                })
                .collect();
            findings.extend(join_all(reads).await.into_iter().flatten().flatten());
        }
        findings
    }

    async fn examine_app(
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
        let followed: Vec<&Incident> = followed.iter().copied().filter(|incident| incident.closure.is_none()).collect();
        for problem in Problem::ALL {
            let incident = followed.iter().find(|incident| incident.finding.problem == problem);
            let is_news = |suspicion: &&Suspicion| {
                suspicion.problem == problem
                    && self.has_evidence(suspicion)
                    && incident.is_none_or(|incident| self.may_change(incident, suspicion))
            };
            let suspicions: Vec<&Suspicion> = suspicions.iter().filter(is_news).collect();
            let Some(finding) = self.confirm(app, &suspicions).await? else { continue };
            let is_covered =
                followed.iter().map(|incident| &incident.finding).chain(&findings).any(|other| covers(other, &finding));
            if !is_covered && !self.reader.is_forgotten_pattern(&finding).await? {
                findings.extend(self.complete(finding).await?);
            }
        }
        Ok(findings)
    }

    /// Traffic that the cluster could not accept is no evidence about an app.
    fn has_evidence(&self, suspicion: &Suspicion) -> bool {
        match suspicion.problem {
            Problem::Silent if suspicion.scope.is_none() => !self.is_excused(SILENCE_AFTER_MS),
            Problem::Silent | Problem::Quieter => !self.is_excused(DROP_AFTER_MS),
            _ => true,
        }
    }

    /// Returns whether senders may have been unable to write in the last `ms`.
    fn is_excused(&self, ms: u64) -> bool {
        let Reader { known, now, .. } = self.reader;
        // A query can be about a time before the backup.
        (known.is_restored && self.effort != Effort::Bounded) || known.watch.had_outage(now.0, ms)
    }

    /// Returns whether a suspicion could add something to the incident that its problem has.
    fn may_change(&self, incident: &Incident, suspicion: &Suspicion) -> bool {
        let is_young = self.reader.now.0.0 < incident.opened.0 + YOUNG_MS;
        let may_be_explained = is_young
            && self.effort != Effort::Outages
            && incident.finding.cause.is_none()
            && suspicion.problem != Problem::Silent;
        let scope = suspicion.scope.as_ref();
        may_be_explained
            || incident.scope_erased.is_some()
            || incident.lacks_other_traffic(scope)
            || incident.is_exceeded_by(scope, suspicion.excess)
    }

    /// Examines the suspicions about one problem: the whole app, then its routes, and then its labels.
    async fn confirm(&self, app: &AppId, suspicions: &[&Suspicion]) -> Result<Option<Finding>, Error> {
        for suspicion in suspicions {
            if !suspicion.is_faint
                && let Some(finding) = self.reader.examine(app, suspicion).await?
            {
                return Ok(Some(finding));
            }
        }
        match suspicions.first() {
            Some(first) if RISES.contains(&first.problem) && self.effort != Effort::Outages => {
                self.reader.examine_labels(app, first.problem, &self.screen).await
            }
            _ => Ok(None),
        }
    }

    /// Closes the incidents of budgets that no longer burn, and returns the findings for new ones.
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
            let ending = self
                .reader
                .follow_burn(finding, burns.get(&key))
                .filter(|ending| may_close || *ending != Ending::Recovered);
            if ending != Some(Ending::Superseded) {
                burns.remove(&key);
            }
            incident.closure = ending.map(|ending| Closure { end: Minute(now.ago(0)), closed: now.0, ending });
        }
        let work_max = self.work_max();
        let mut findings = Vec::new();
        for ((app, _), burn) in &burns {
            if findings.len() < FINDINGS_MAX
                && self.reader.work() < work_max
                && let Some(Some(finding)) = self.reader.attempt(app, self.reader.examine_burn(app, burn)).await
            {
                findings.extend(self.reader.attempt(app, self.complete(finding)).await.flatten());
            }
        }
        findings
    }

    /// Adds the explanation and the numbers, unless closed incidents account for the finding.
    async fn complete(&self, finding: Finding) -> Result<Option<Finding>, Error> {
        let Some(mut finding) = self.reader.known.admit(finding, self.reader.now) else { return Ok(None) };
        self.reader.explain(&mut finding).await?;
        // The worst of many instances is always somewhat worse than usual, so it must also differ from the others.
        if matches!(finding.scope, Some(Group::Label(_))) && finding.cause.is_none() {
            return Ok(None);
        }
        self.reader.describe(finding).await.map(Some)
    }
}

impl Screened {
    fn with(mut self, page: &[SeriesRollups], screen: &Screen, sketch: &SketchConfig) -> Screened {
        for series in page {
            self.apps.extend(series.route.is_none().then(|| series.app.clone()));
            self.has_events |= screen.is_sending(series);
            for suspicion in screen.suspicions(series, sketch) {
                let problem = suspicion.problem;
                let kept = self.suspects.entry(series.app.clone()).or_default();
                kept.push(suspicion);
                kept.sort_by(|one, other| {
                    one.scope.is_some().cmp(&other.scope.is_some()).then(other.excess.total_cmp(&one.excess))
                });
                let surplus = (0..kept.len())
                    .filter(|index| kept[*index].problem == problem && kept[*index].scope.is_some())
                    .nth(ROUTES_MAX);
                if let Some(index) = surplus {
                    kept.remove(index);
                }
            }
        }
        self
    }
}

/// Returns whether a finding is only another side of a more severe one, as when an overloaded app is both failing and slow.
fn covers(severe: &Finding, finding: &Finding) -> bool {
    // The earlier problems of an app that has died will expire, and nothing would be left to say that it is down.
    if finding.problem == Problem::Silent && finding.scope.is_none() {
        return false;
    }
    // While a silence ends, its average looks like a drop.
    if (severe.problem, finding.problem) == (Problem::Silent, Problem::Quieter)
        && (severe.scope.is_none() || severe.scope == finding.scope)
    {
        return true;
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
