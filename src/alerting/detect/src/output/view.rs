//! Findings and incidents as JSON. The HTTP API and the notifications share them.

use crate::records::acknowledgement::Acknowledgement;
use crate::records::incident::{Contrast, Deploy, Ending, Finding, Group, Incident, Numbers, Problem};
use crate::wording::{detail, load_detail, origin_detail, remark, severity_reason, summary};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The `severity` of an incident that should wake someone.
pub const CRITICAL: &str = "critical";

/// An open or past incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = Incident)]
pub struct IncidentView {
    /// Identifies the incident, also in repeated notifications.
    #[schema(example = "9f2c4e07b1d85a36")]
    pub id: String,
    /// What was found.
    #[serde(flatten)]
    pub finding: FindingView,
    /// `critical` or `warning`. A warning can become critical while it is open.
    #[serde(default)]
    #[schema(example = "critical")]
    pub severity: String,
    /// Why it has this severity, in English. The wording may change.
    #[serde(default)]
    pub severity_reason: String,
    /// The first minute without the problem, in UTC. Null while the incident is open.
    #[schema(format = DateTime)]
    pub until: Option<String>,
    /// Why it was closed. Null while it is open.
    pub ending: Option<Ending>,
    /// The last deploy before the app recovered. Present only if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub recovered_after: Option<IncidentDeploy>,
    /// Present if this is a notice about Hourmark itself: `no_telemetry`, `interrupted`, `partitions_unchecked`, `apps_unchecked`,
    /// `unstable`, `disk_short`, `writes_rejected`, `checks_failing`, `minutes_off`, or the code of a limit, such as `disk_low`.
    /// Its `app_id` is then `(hourmark)`, and its `problem` is `silent`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub notice: Option<String>,
    /// The ID of the notice that receivers got instead of this incident. Present only if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub part_of: Option<String>,
    /// The incidents of one fault have the same value, which is also PagerDuty's `dedup_key`. It is usually the ID of the first one.
    #[serde(default)]
    pub page: String,
    /// Present if someone has taken the incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub acknowledged: Option<Acknowledgement>,
    /// True if the incident is open and a mute keeps receivers from hearing of it, and otherwise absent. It is not in webhooks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub muted: bool,
    /// The first messages about it that a receiver has accepted, and the latest one. A message about a whole page counts for its foremost
    /// incident. Present only if there are any, and not in webhooks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notified: Vec<Notified>,
    /// The last 20 things that people have done about it, the oldest first. Present only if there are any, and not in webhooks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<IncidentAction>,
}

/// Something that a person has done about an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentAction {
    /// When, in UTC.
    #[schema(format = DateTime)]
    pub at: String,
    /// `acknowledged`, `closed`, `muted`, or `unmuted` if its last mute was removed or has expired. Later releases may add values.
    #[schema(example = "acknowledged")]
    pub action: String,
    /// The user or the API key, as in the audit log. Absent for mutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "key on-call")]
    pub by: Option<String>,
}

/// A message that was delivered to one or more receivers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Notified {
    /// When the first receiver accepted it, in UTC.
    #[schema(format = DateTime)]
    pub at: String,
    /// `opened`, `updated`, `escalated`, `reminder`, `acknowledged` or `closed`. Later releases may add values.
    #[schema(example = "opened")]
    pub event: String,
}

/// A problem of an app.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = Finding)]
pub struct FindingView {
    /// The app.
    pub app_id: String,
    /// What is wrong.
    // Text, so that a client can read the problems of a later release.
    #[schema(value_type = Problem)]
    pub problem: String,
    /// The minute in which the problem began, in UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:05:00Z")]
    pub since: String,
    /// Whether the problem began at or before `since`, which is then the limit of the search.
    pub began_earlier: bool,
    /// The first minute without the symptom, in UTC. Present only while an open incident waits to see whether the recovery lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub recovering_since: Option<String>,
    /// The route that the problem is confined to, or the app's only route. Null if no route stands out.
    #[schema(required = true)]
    pub route: Option<String>,
    /// Whether `current` and `usual` describe `route` instead of the whole app.
    pub of_route: bool,
    /// The last minutes, or for a silent app the time from `since`. For a closed incident, its worst minutes.
    pub current: Numbers,
    /// The worst minutes so far. If it is absent, use `current`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub peak: Option<Numbers>,
    /// What is usual for an equally long span. Null if there is no history.
    #[schema(required = true)]
    pub usual: Option<Numbers>,
    /// Present and true if the numbers include requests that were counted from histograms. The percentiles are then estimates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_buckets: bool,
    /// The route or label that explains the problem best. Null without enough evidence.
    pub cause: Option<IncidentCause>,
    /// How a `cause` that is a label's value compares with the rest of the app. Present only for failed or rejected requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub contrast: Option<Contrast>,
    /// Whether the app has several routes, and they are all affected.
    #[serde(default)]
    pub on_all_routes: bool,
    /// A deploy at most 30 minutes before the problem. It need not be the cause.
    pub deploy: Option<IncidentDeploy>,
    /// Where the problem comes from, according to the calls. Null without evidence, or if the API key may not read that app.
    pub origin: Option<IncidentOrigin>,
    /// The apps between this one and the origin. Present only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub via: Vec<String>,
    /// What the calls to the origin show, in English. Present only if they show anything, and not during a recovery. The wording may change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "calls to postgresql take 1 s, usually 20 ms")]
    pub origin_detail: Option<String>,
    /// Present if the app gets or makes many more calls than before the problem. It is an English sentence, whose wording may change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "stock gets 4 times its usual requests, mostly from web.")]
    pub load_detail: Option<String>,
    /// Present if only the app's calls to this target have the problem. The numbers then describe these calls, and no incident opens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub target: Option<String>,
    /// The measurement that shows the problem, in English. The wording may change.
    #[serde(default)]
    #[schema(example = "20% errors, usually 0.1%")]
    pub detail: String,
    /// All of the above as a sentence. The wording may change.
    #[serde(default)]
    pub summary: String,
}

/// The app or the dependency that has the fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentOrigin {
    /// The faulty app, or the app that calls `target`.
    #[schema(example = "payments")]
    pub app_id: String,
    /// A database, an outside API, or a service that only this app has trouble with. Null if the fault is in the app itself.
    #[schema(required = true, example = "postgresql")]
    pub target: Option<String>,
    /// The operation of the calls to `target` that explains the problem. Present only if one stands out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "SELECT orders")]
    pub operation: Option<String>,
    /// True if other callers of `target` suffer from it too, and otherwise absent. `app_id` is then one of these callers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
}

/// A route, or a value of a label.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentCause {
    /// The name of the label, or `route`.
    #[schema(example = "version")]
    pub label: String,
    /// Its value.
    #[schema(example = "1.5.0")]
    pub value: String,
}

/// A new version, or a rollback to an earlier version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentDeploy {
    /// The value of the label `version`.
    pub version: String,
    /// Its first minute with events, in UTC.
    #[schema(format = DateTime)]
    pub first_seen: String,
    /// True for a rollback, and otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rollback: bool,
}

impl From<&Incident> for IncidentView {
    fn from(incident: &Incident) -> IncidentView {
        let mut shown = incident.finding.clone();
        // The numbers of a closed incident describe its problem, and not its recovery.
        if let Some(peak) = shown.peak.filter(|_| incident.closure.is_some()) {
            shown.show(peak);
        }
        // The sentence about the load and the state of recovery are about the present.
        shown.recovering_since.take_if(|_| incident.closure.is_some());
        shown.load.take_if(|_| incident.closure.is_some());
        let finding = FindingView {
            detail: detail(&incident.finding, incident.closure),
            summary: summary(&incident.finding, incident.closure) + &remark(incident),
            peak: incident.finding.peak.map(|peak| peak.numbers),
            ..FindingView::from(&shown)
        };
        IncidentView {
            id: incident.id.to_string(),
            finding,
            severity: if incident.finding.is_critical() { CRITICAL } else { "warning" }.to_owned(),
            severity_reason: severity_reason(&incident.finding),
            until: incident.closure.map(|closure| closure.end.to_string()),
            ending: incident.closure.map(|closure| closure.ending),
            notice: incident.finding.notice().map(|notice| notice.kind().to_owned()),
            part_of: incident.part_of.map(|id| id.to_string()),
            acknowledged: incident.acknowledged.clone(),
            muted: false,
            notified: Vec::new(),
            actions: Vec::new(),
            page: incident.page_id().to_string(),
            recovered_after: incident.remedy.as_ref().map(IncidentDeploy::from),
        }
    }
}

impl From<&Finding> for FindingView {
    fn from(finding: &Finding) -> FindingView {
        FindingView {
            app_id: finding.app.to_string(),
            problem: finding.problem.to_string(),
            since: finding.start.to_string(),
            began_earlier: finding.began_earlier,
            recovering_since: finding.recovering_since.map(|minute| minute.to_string()),
            route: finding.route.as_ref().map(ToString::to_string),
            of_route: finding.of_route,
            current: finding.current,
            peak: finding.peak.map(|peak| peak.numbers).filter(|peak| *peak != finding.current),
            usual: finding.usual,
            from_buckets: finding.from_buckets,
            cause: finding.cause.as_ref().map(IncidentCause::from),
            contrast: finding.contrasted().map(|(_, contrast)| contrast),
            on_all_routes: finding.on_all_routes,
            deploy: finding.deploy.as_ref().map(IncidentDeploy::from),
            origin: finding.origin.as_ref().map(|origin| IncidentOrigin {
                app_id: origin.app.to_string(),
                target: origin.target.as_ref().map(ToString::to_string),
                operation: origin.operation.as_ref().map(|operation| operation.name.to_string()),
                shared: origin.is_shared,
            }),
            via: finding.origin.iter().flat_map(|origin| &origin.via).map(ToString::to_string).collect(),
            origin_detail: finding
                .origin
                .as_ref()
                .filter(|_| finding.recovering_since.is_none())
                .and_then(origin_detail),
            load_detail: load_detail(finding),
            target: finding.target().map(ToString::to_string),
            detail: detail(finding, None),
            summary: summary(finding, None),
        }
    }
}

impl From<&Deploy> for IncidentDeploy {
    fn from(deploy: &Deploy) -> IncidentDeploy {
        IncidentDeploy {
            version: deploy.version.to_string(),
            first_seen: deploy.first_seen.to_string(),
            rollback: deploy.is_rollback,
        }
    }
}

impl From<&Group> for IncidentCause {
    fn from(group: &Group) -> IncidentCause {
        let (label, value) = match group {
            Group::Route(route) => ("route", route),
            Group::Label(label) => (label.name.as_str(), &label.value),
        };
        IncidentCause { label: label.to_owned(), value: value.to_string() }
    }
}
