//! Findings and incidents.
//!
//! `hourmark_incidents` converts them to frozen layouts before it stores them.

use crate::measures::symptom::{Symptom, quantile_ms};
use crate::records::acknowledgement::Acknowledgement;
use crate::records::load::Load;
use crate::records::notice::{NOTICE_APP, Notice};
use crate::records::objective::fingerprint;
use crate::records::origin::Origin;
use crate::severity::harm::{Harm, Reason};
use crate::tuning::ESCALATION_FACTOR;
use hourmark_model::domain::{AppId, EventTime, Label, LabelValue, Minute, Rollup, Route, SketchConfig};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use utoipa::ToSchema;

/// After a problem's route or label was erased, new events may take this long to show the problem again.
const REDISCOVERY_MS: u64 = 10 * 60_000;

/// A finding that the cluster has recorded. It opens only if no open incident [covers](Finding::covers) it.
#[derive(Debug, Clone, PartialEq)]
pub struct Incident {
    /// Never changes.
    pub id: IncidentId,
    /// When the problem was found.
    pub opened: EventTime,
    /// What was found. Its app, problem and start never change.
    pub finding: Finding,
    /// The [`Finding::excess`] when the incident opened or last escalated.
    pub announced_excess: f64,
    /// The announced excess before the last escalation, if the problem has grown.
    pub earlier_excess: Option<f64>,
    /// The error rate when the incident opened or last escalated, if the problem is about failures.
    pub announced_share: Option<f64>,
    /// `None` while the incident is open.
    pub closure: Option<Closure>,
    /// The last deploy before the app recovered.
    pub remedy: Option<Deploy>,
    /// The notice that is announced instead of this incident.
    pub part_of: Option<IncidentId>,
    /// When an erasure removed the finding's scope. It is reset when a new finding provides another scope.
    pub scope_erased: Option<EventTime>,
    /// How many escalations were announced.
    pub escalations: u32,
    /// The number of the escalation with which the incident became critical, or 0 if its severity has not changed for any receiver.
    pub critical_from: u32,
    /// The ID of the incident's page. `None` means that the page has the incident's own ID.
    pub page: Option<IncidentId>,
    /// Who has acknowledged the incident.
    pub acknowledged: Option<Acknowledgement>,
    /// In a reminder, the number of that reminder.
    pub reminder: Option<u64>,
}

/// What a finding is about. Several routes can each have an incident with the same subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// A problem of an app.
    Problem(AppId, Problem),
    /// The fast burn of one objective of an app.
    FastBurn(AppId, u32),
    /// The slow burn of one objective of an app.
    SlowBurn(AppId, u32),
    /// A kind of notice, and its start.
    Notice(&'static str, Minute),
}

/// Identifies an incident. It is written as 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct IncidentId(pub u64);

/// When and why an incident was closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Closure {
    /// The first minute without the problem.
    pub end: Minute,
    /// When that was recorded.
    pub closed: EventTime,
    /// Why.
    pub ending: Ending,
}

/// Why an incident was closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = IncidentEnding)]
pub enum Ending {
    /// The app is as it was before.
    Recovered,
    /// The missing events arrived late, so there was no problem.
    Withdrawn,
    /// An operator has accepted the change.
    Dismissed,
    /// There is nothing left to check: the events have stopped for long, or the objective was removed.
    Expired,
    /// A much larger incident of the same kind has taken its place.
    Superseded,
}

/// A problem of an app, or a notice about Hourmark itself.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    /// What the finding was made from.
    pub kind: FindingKind,
    /// The app.
    pub app: AppId,
    /// What is wrong.
    pub problem: Problem,
    /// When the problem began.
    pub start: Minute,
    /// Whether `start` is only the limit of the search.
    pub began_earlier: bool,
    /// The part of the app in which the problem was found, or `None` for the whole app.
    pub scope: Option<Group>,
    /// The state to which `scope` must return to count as recovered.
    pub criterion: Criterion,
    /// The affected requests per minute, beyond the usual ones.
    pub excess: f64,
    /// The route or label that explains the problem best.
    pub cause: Option<Group>,
    /// How the cause compares with the rest of the app. It counts only while the cause is a label's value.
    pub contrast: Option<Contrast>,
    /// The route to which the problem is confined, or the app's only route.
    pub route: Option<Route>,
    /// Whether the app has several routes, and they are all affected.
    pub on_all_routes: bool,
    /// A version that appeared shortly before `start`.
    pub deploy: Option<Deploy>,
    /// Whether `current` and `usual` describe `route` instead of the whole app.
    pub of_route: bool,
    /// The last minutes. For a silence, the time from `start`.
    pub current: Numbers,
    /// What is usual for an equally long span.
    pub usual: Option<Numbers>,
    /// The length of that span.
    pub span_minutes: f64,
    /// The usual median of the response times.
    pub usual_median_ms: Option<f64>,
    /// The reading that `current` comes from.
    pub latest: Option<Reading>,
    /// The worst reading so far.
    pub peak: Option<Reading>,
    /// Where the problem comes from, according to the calls.
    pub origin: Option<Origin>,
    /// The load that has grown during the problem.
    pub load: Option<Load>,
    /// The harm that decides the severity. `None` if the severity depends only on the kind of the finding.
    pub harm: Option<Harm>,
    /// The first minute without the symptom, while the incident waits to see whether the recovery lasts.
    pub recovering_since: Option<Minute>,
    /// Whether any of its numbers include events that were generated from histograms.
    pub from_buckets: bool,
}

/// What a finding was made from, with the fields that only this kind has.
#[derive(Debug, Clone, PartialEq)]
pub enum FindingKind {
    /// The app's requests differ from its usual ones.
    Requests,
    /// The app spends the error budget of an objective too quickly. The problem is [`Problem::Burning`].
    Burn {
        /// Identifies the objective. A record of version 1 has none, so read it with [`Finding::objective_key`].
        objective: Option<u32>,
        /// Whether the budget burns too slowly to wake anyone.
        is_slow: bool,
    },
    /// Hourmark cannot judge some apps. Apart from `start`, the other fields of the finding are placeholders for programs that know
    /// no notices.
    Notice(Notice),
    /// The app's calls to a target fail or are slow. Such a finding is listed, but opens no incident.
    Calls {
        /// What the app calls.
        target: Route,
    },
}

/// What is wrong with an app, the most severe first. Later releases may add values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = AttentionProblem)]
pub enum Problem {
    /// More requests fail than usual, or most requests fail.
    Failing,
    /// The events of the app or of a route have stopped.
    Silent,
    /// More requests get a status from 400 to 499 than usual.
    Rejecting,
    /// Requests take much longer than usual.
    Slower,
    /// Traffic has dropped.
    Quieter,
    /// The error budget of an objective is being spent too quickly.
    Burning,
}

/// A part of an app's events.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// The events of a route.
    Route(Route),
    /// The events with one value of a label.
    Label(Label),
}

/// What was usual before a problem began. It is kept, so that a lasting problem does not become usual.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Criterion {
    /// The share of bad requests has risen.
    Share {
        /// Which requests are bad.
        symptom: Symptom,
        /// Their usual share.
        usual: f64,
        /// The highest share that is no problem.
        tolerated: f64,
        /// The share that was found.
        found: f64,
    },
    /// Requests are missing.
    Traffic {
        /// The requests per minute before the start.
        rate: f64,
        /// That rate, divided by the rate at the same time on earlier days; `None` without such days.
        scale: Option<f64>,
        /// The fraction of the rate that was left.
        left: f64,
    },
    /// An objective is being missed.
    Budget {
        /// The objective, in percent.
        percent: f64,
        /// The share of bad requests, divided by the share that the objective allows.
        burn_rate: f64,
    },
}

/// The shares of failed or rejected requests of a label's value, and of the label's other values.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = IncidentContrast)]
pub struct Contrast {
    /// The fraction of the requests of `cause` that fail or are rejected.
    #[schema(example = 0.59)]
    pub share: f64,
    /// The same fraction of all other requests of the app.
    pub others_share: f64,
}

/// A new version, or the return of an earlier one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deploy {
    /// Its name.
    pub version: LabelValue,
    /// Its first minute with events.
    pub first_seen: Minute,
    /// Whether the version had most of the traffic at some earlier time.
    pub is_rollback: bool,
}

/// The rate, errors and duration of an app or route.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = AttentionNumbers)]
pub struct Numbers {
    /// The number of events.
    pub count: u64,
    /// The fraction of failures among the events with a known outcome. Null if there are none.
    #[schema(required = true)]
    pub error_rate: Option<f64>,
    /// The 95th percentile of the response times. Null without events.
    #[schema(required = true)]
    pub p95_ms: Option<f64>,
    /// The 99th percentile. Null without events.
    pub p99_ms: Option<f64>,
    /// The fraction of statuses from 400 to 499 among the events that have not failed. Null without known outcomes.
    pub rejection_rate: Option<f64>,
}

/// A measurement of a problem.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Reading {
    /// Higher is worse. It is the share of bad or missing requests, a typical response time, or the burn rate.
    pub degree: f64,
    /// The requests of the measured span.
    pub numbers: Numbers,
    /// The length of that span.
    pub span_minutes: f64,
    /// The median of their response times.
    pub median_ms: Option<f64>,
    /// Whether most of their rejections are clients that gave up waiting.
    pub is_given_up: bool,
    /// The most frequent status of the failed or rejected requests, if the problem is about those.
    pub status: Option<u16>,
    /// Whether the series has had no events in the last minutes, so that the numbers are older.
    pub is_stale: bool,
}

impl Incident {
    /// Opens an incident.
    pub fn open(finding: Finding, at: EventTime) -> Incident {
        let identity = match finding.subject() {
            Subject::Problem(app, problem) => format!("{app} {problem} {}", at.0),
            subject => format!("{subject:?} {}", at.0),
        };
        let id = IncidentId(xxhash_rust::xxh3::xxh3_64(identity.as_bytes()));
        Incident {
            id,
            opened: at,
            announced_excess: finding.excess,
            earlier_excess: None,
            announced_share: finding.failed_share(),
            finding,
            closure: None,
            remedy: None,
            part_of: None,
            scope_erased: None,
            escalations: 0,
            critical_from: 0,
            page: None,
            acknowledged: None,
            reminder: None,
        }
    }

    /// Returns the ID of the page, which all incidents of one fault share.
    pub fn page_id(&self) -> IncidentId {
        self.page.unwrap_or(self.id)
    }

    /// Returns whether an erasure has just removed the incident's scope. The app as a whole may look healthy although the problem
    /// continues, so the incident must not close yet.
    pub(crate) fn awaits_scope(&self, now: EventTime) -> bool {
        self.scope_erased.is_some_and(|erased| now.0 < erased.0 + REDISCOVERY_MS)
    }

    /// Returns whether the incident is about the missing traffic of a part of its app, and `scope` is not that part.
    pub(crate) fn lacks_other_traffic(&self, scope: Option<&Group>) -> bool {
        matches!(self.finding.criterion, Criterion::Traffic { .. })
            && self.finding.scope.as_ref().is_some_and(|own| Some(own) != scope)
    }

    /// Returns whether a finding with this scope and excess is much worse than what the incident has announced.
    pub(crate) fn is_exceeded_by(&self, scope: Option<&Group>, excess: f64) -> bool {
        let has_all_stopped =
            self.finding.problem == Problem::Silent && self.finding.scope.is_some() && scope.is_none();
        // An app that has paged because it is dead only seems to get worse when its busy hours begin.
        let has_paged_as_dead =
            self.finding.is_dead() && self.finding.reason().is_some_and(|reason| reason.is_critical());
        has_all_stopped || (!has_paged_as_dead && excess >= ESCALATION_FACTOR * self.announced_excess)
    }
}

impl Finding {
    /// Returns a finding about a whole app, without numbers and without an explanation.
    pub fn new(app: AppId, problem: Problem, start: Minute, criterion: Criterion) -> Finding {
        Finding {
            kind: FindingKind::of(problem),
            app,
            problem,
            start,
            began_earlier: false,
            scope: None,
            criterion,
            excess: 0.0,
            cause: None,
            contrast: None,
            route: None,
            on_all_routes: false,
            deploy: None,
            of_route: false,
            current: Numbers::default(),
            usual: None,
            span_minutes: 1.0,
            usual_median_ms: None,
            latest: None,
            peak: None,
            origin: None,
            load: None,
            harm: None,
            recovering_since: None,
            from_buckets: false,
        }
    }

    pub(crate) fn of_notice(notice: Notice, start: Minute) -> Finding {
        let app = AppId::new(NOTICE_APP).expect("the name is valid");
        let criterion = Criterion::Traffic { rate: 0.0, scale: None, left: 0.0 };
        Finding { kind: FindingKind::Notice(notice), ..Finding::new(app, Problem::Silent, start, criterion) }
    }

    /// Returns what the finding is about.
    pub fn subject(&self) -> Subject {
        match &self.kind {
            FindingKind::Requests | FindingKind::Calls { .. } => Subject::Problem(self.app.clone(), self.problem),
            FindingKind::Burn { is_slow: false, .. } => Subject::FastBurn(self.app.clone(), self.objective_key()),
            FindingKind::Burn { is_slow: true, .. } => Subject::SlowBurn(self.app.clone(), self.objective_key()),
            FindingKind::Notice(notice) => Subject::Notice(notice.kind(), self.start),
        }
    }

    /// Returns the notice, if the finding is a notice.
    pub fn notice(&self) -> Option<&Notice> {
        if let FindingKind::Notice(notice) = &self.kind { Some(notice) } else { None }
    }

    /// Returns the target, if the finding is about calls.
    pub(crate) fn target(&self) -> Option<&Route> {
        if let FindingKind::Calls { target } = &self.kind { Some(target) } else { None }
    }

    /// Returns whether the finding is about a budget that burns too slowly to wake anyone.
    pub(crate) fn is_slow_burn(&self) -> bool {
        matches!(self.kind, FindingKind::Burn { is_slow: true, .. })
    }

    /// Returns the key of the objective whose budget burns. In a record of version 1, the scope is that objective's route.
    pub fn objective_key(&self) -> u32 {
        match (&self.kind, &self.scope) {
            (FindingKind::Burn { objective: Some(key), .. }, _) => *key,
            (_, Some(Group::Route(route))) => fingerprint(route.as_str()),
            _ => fingerprint(""),
        }
    }

    /// Returns whether the finding should wake someone. A critical incident never becomes a warning again.
    pub fn is_critical(&self) -> bool {
        if let Some(reason) = self.reason() {
            return reason.is_critical();
        }
        match &self.kind {
            FindingKind::Requests | FindingKind::Calls { .. } => {
                matches!(self.problem, Problem::Failing | Problem::Silent)
            }
            FindingKind::Burn { is_slow, .. } => !is_slow,
            FindingKind::Notice(notice) => notice.is_critical(),
        }
    }

    /// Returns the reason for the finding's severity, if the severity is judged by harm.
    pub fn reason(&self) -> Option<Reason> {
        self.harm.map(|harm| harm.reason)
    }

    /// Returns whether the whole app has stopped sending events, and has not returned.
    pub fn is_dead(&self) -> bool {
        self.problem == Problem::Silent && self.scope.is_none() && self.current.count == 0
    }

    /// Returns the label's value that causes the problem, and how it compares with the other values, if both are known.
    pub(crate) fn contrasted(&self) -> Option<(&Label, Contrast)> {
        if let Some(Group::Label(label)) = &self.cause { Some((label, self.contrast?)) } else { None }
    }

    /// Returns the series that the readings come from. The missing traffic of a label's value is compared with that value's own rate.
    pub(crate) fn gauged(&self) -> Option<Group> {
        match (&self.criterion, &self.scope) {
            (Criterion::Traffic { .. }, Some(Group::Label(_))) => self.scope.clone(),
            _ => self.measured(),
        }
    }

    /// Returns the route that the numbers describe, or `None` if they cover all routes.
    pub(crate) fn measured(&self) -> Option<Group> {
        self.route.clone().filter(|_| self.of_route).map(Group::Route)
    }

    /// Orders the findings of one page: those at the source first, then by their problems, and then the nearest first.
    pub fn by_precedence(&self, other: &Finding) -> Ordering {
        let key = |finding: &Finding| {
            let is_starved = !finding.is_at_source() && matches!(finding.criterion, Criterion::Traffic { .. });
            (!finding.is_at_source(), is_starved, !finding.is_dead(), finding.problem, finding.distance())
        };
        key(self).cmp(&key(other)).then_with(|| self.by_severity(other))
    }

    /// Orders findings for announcement. A critical notice comes first, because it says that other problems may go unreported.
    pub fn by_urgency(&self, other: &Finding) -> Ordering {
        let is_harmful = |finding: &Finding| finding.reason().is_some_and(Reason::is_critical);
        let is_critical_notice = |finding: &Finding| finding.notice().is_some_and(Notice::is_critical);
        is_critical_notice(other)
            .cmp(&is_critical_notice(self))
            .then(is_harmful(other).cmp(&is_harmful(self)))
            .then_with(|| self.by_severity(other))
    }

    /// Orders by the problem, and then by the affected requests, the most severe first.
    pub fn by_severity(&self, other: &Finding) -> Ordering {
        self.problem
            .cmp(&other.problem)
            .then(self.is_slow_burn().cmp(&other.is_slow_burn()))
            .then(other.excess.total_cmp(&self.excess))
            .then_with(|| self.app.cmp(&other.app))
    }
}

impl FindingKind {
    /// Returns the kind of a finding of which only the problem is known.
    pub fn of(problem: Problem) -> FindingKind {
        match problem {
            Problem::Burning => FindingKind::Burn { objective: None, is_slow: false },
            _ => FindingKind::Requests,
        }
    }
}

impl Group {
    /// Returns whether the group is `(other)`, which collects the events of erased or surplus names.
    pub(crate) fn is_other(&self) -> bool {
        self.value().as_str() == LabelValue::OTHER
    }

    pub(crate) fn route(&self) -> Option<&Route> {
        if let Group::Route(route) = self { Some(route) } else { None }
    }

    pub(crate) fn value(&self) -> &LabelValue {
        let (Group::Route(value) | Group::Label(Label { value, .. })) = self;
        value
    }
}

impl Numbers {
    pub(crate) fn of(rollup: &Rollup, sketch: &SketchConfig) -> Numbers {
        let percentile = |q: f64| (rollup.count() > 0).then(|| quantile_ms(rollup, q, sketch));
        Numbers {
            count: rollup.count(),
            error_rate: rollup.error_rate(),
            p95_ms: percentile(0.95),
            p99_ms: percentile(0.99),
            rejection_rate: rollup.error_rate().map(|_| Symptom::Rejected.tally(rollup, sketch).share()),
        }
    }
}

impl Problem {
    /// All problems, the most severe first.
    pub const ALL: [Problem; 6] =
        [Problem::Failing, Problem::Silent, Problem::Rejecting, Problem::Slower, Problem::Quieter, Problem::Burning];

    /// Returns its name in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Problem::Failing => "failing",
            Problem::Silent => "silent",
            Problem::Rejecting => "rejecting",
            Problem::Slower => "slower",
            Problem::Quieter => "quieter",
            Problem::Burning => "burning",
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl IncidentId {
    /// Reads what `Display` writes.
    pub fn parse(text: &str) -> Option<IncidentId> {
        u64::from_str_radix(text, 16).ok().map(IncidentId).filter(|id| id.to_string() == text)
    }
}

impl fmt::Display for IncidentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
