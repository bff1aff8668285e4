//! Findings and incidents as JSON and as a sentence. The HTTP API and the notifications share them.

use crate::incident::{Criterion, Ending, Finding, Group, Incident, Numbers, Problem};
use crate::symptom::Symptom;
use hourmark_model::domain::{MINUTES, Minute};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
    /// The first minute without the problem, in UTC. Null while the incident is open.
    #[schema(format = DateTime)]
    pub until: Option<String>,
    /// Why it was closed. Null while it is open.
    pub ending: Option<Ending>,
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
    /// The route that the problem is confined to, or the app's only route. Null if no route stands out.
    #[schema(required = true)]
    pub route: Option<String>,
    /// Whether `current` and `usual` describe `route` instead of the whole app.
    pub of_route: bool,
    /// The last minutes, or for a silent app the time from `since`.
    pub current: Numbers,
    /// What is usual for an equally long span. Null if there is no history.
    #[schema(required = true)]
    pub usual: Option<Numbers>,
    /// The route or label that explains the problem best. Null without enough evidence.
    pub cause: Option<IncidentCause>,
    /// Whether the app has several routes, and they are all affected.
    #[serde(default)]
    pub on_all_routes: bool,
    /// A version that appeared at most 30 minutes before the problem. It need not be the cause.
    pub deploy: Option<IncidentDeploy>,
    /// The measurement that shows the problem, in English. The wording may change.
    #[serde(default)]
    #[schema(example = "20% errors, usually 0.1%")]
    pub detail: String,
    /// All of the above as a sentence. The wording may change.
    #[serde(default)]
    pub summary: String,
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

/// A new version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentDeploy {
    /// The value of the label `version`.
    pub version: String,
    /// Its first minute with events, in UTC.
    #[schema(format = DateTime)]
    pub first_seen: String,
}

impl From<&Incident> for IncidentView {
    fn from(incident: &Incident) -> IncidentView {
        let mut finding = FindingView::from(&incident.finding);
        if let Some(closure) = incident.closure {
            let remark = match closure.ending {
                Ending::Recovered => "",
                Ending::Withdrawn => " The missing events arrived late, so this was a false alarm.",
                Ending::Superseded => " A larger incident has taken its place.",
                Ending::Dismissed => " An operator closed the incident.",
                Ending::Expired => " The incident expired, because there is nothing left to check.",
            };
            finding.summary = summary(&incident.finding, Some(closure.end)) + remark;
        }
        IncidentView {
            id: incident.id.to_string(),
            finding,
            until: incident.closure.map(|closure| closure.end.to_string()),
            ending: incident.closure.map(|closure| closure.ending),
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
            route: finding.route.as_ref().map(ToString::to_string),
            of_route: finding.of_route,
            current: finding.current,
            usual: finding.usual,
            cause: finding.cause.as_ref().map(IncidentCause::from),
            on_all_routes: finding.on_all_routes,
            deploy: finding.deploy.as_ref().map(|deploy| IncidentDeploy {
                version: deploy.version.to_string(),
                first_seen: deploy.first_seen.to_string(),
            }),
            detail: detail(finding),
            summary: summary(finding, None),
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

fn summary(finding: &Finding, end: Option<Minute>) -> String {
    let app = &finding.app;
    let state = match finding.problem {
        Problem::Rejecting => "rejecting requests",
        Problem::Burning => "burning its error budget",
        problem => problem.as_str(),
    };
    let start = format!("{}{}", if finding.began_earlier { "before " } else { "" }, time_of_day(finding.start));
    let mut text = match end {
        Some(end) => format!("{app} was {state} from {start} to {} UTC", time_of_day(end)),
        None => format!("{app} has been {state} since {start} UTC"),
    };
    let mut deploy = finding.deploy.as_ref();
    match (&finding.cause, &finding.route) {
        (Some(Group::Route(route)), _) => text += &format!(", only on {route}"),
        (_, Some(route)) => text += &format!(", on {route}"),
        (None, None) if finding.on_all_routes => text += ", on all routes",
        _ => {}
    }
    if let Some(Group::Label(label)) = &finding.cause {
        text += &format!(", only on {} {}", label.name.as_str(), label.value);
        if let Some(deploy) = deploy.take_if(|deploy| label.name.is_version() && deploy.version == label.value) {
            text += &format!(", which was deployed at {}", time_of_day(deploy.first_seen));
        }
    }
    text += &format!(": {}.", detail(finding));
    if let Some(deploy) = deploy {
        text += &format!(" Version {} was deployed at {}.", deploy.version, time_of_day(deploy.first_seen));
    }
    text
}

fn detail(finding: &Finding) -> String {
    let rates = |name: &str, rate: fn(Numbers) -> Option<f64>| {
        let usually = finding.usual.and_then(rate).map(|usual| format!(", usually {}", percent(usual)));
        let whose = if matches!(finding.cause, Some(Group::Label(_))) { " overall" } else { "" };
        format!("{} {name}{whose}{}", percent(rate(finding.current).unwrap_or(0.0)), usually.unwrap_or_default())
    };
    match finding.criterion {
        Criterion::Share { symptom: Symptom::Failed, .. } => rates("errors", |numbers| numbers.error_rate),
        Criterion::Share { symptom: Symptom::Rejected, .. } => rates("4xx responses", |numbers| numbers.rejection_rate),
        Criterion::Share { symptom: Symptom::SlowerThan(limit), usual, found, .. } => percentile_rise(finding)
            .unwrap_or_else(|| {
                let scope = finding.scope.as_ref().map(|group| format!(" on {}", IncidentCause::from(group).value));
                format!(
                    "{} of requests{} over {} ms, usually {}",
                    percent(found),
                    scope.unwrap_or_default(),
                    rounded(limit.as_ms()),
                    percent(usual)
                )
            }),
        Criterion::Traffic { rate, .. } if finding.problem == Problem::Silent => {
            format!("no events, usually {} a minute", rounded(rate))
        }
        Criterion::Traffic { rate, left, .. } => {
            format!("{} events a minute, usually {}", rounded(rate * left), rounded(rate))
        }
        Criterion::Budget { percent, burn_rate } => {
            format!("{} times the bad requests that its objective of {percent}% allows", rounded(burn_rate))
        }
    }
}

/// Describes a slowdown by a familiar percentile, if one of them has clearly grown.
fn percentile_rise(finding: &Finding) -> Option<String> {
    let (current, usual) = (finding.current, finding.usual?);
    [("p95", current.p95_ms?, usual.p95_ms?), ("p99", current.p99_ms?, usual.p99_ms?)]
        .into_iter()
        .find(|(_, current, usual)| *current >= 1.5 * usual)
        .map(|(name, current, usual)| format!("{name} {} ms, usually {} ms", rounded(current), rounded(usual)))
}

fn time_of_day(minute: Minute) -> String {
    format!("{:02}:{:02}", minute.0 / MINUTES % 24, minute.place())
}

fn percent(share: f64) -> String {
    format!("{}%", rounded(share * 100.0))
}

/// Rounds to about two significant digits, but not beyond a whole number.
fn rounded(value: f64) -> f64 {
    let scale = if value < 1.0 {
        100.0
    } else if value < 10.0 {
        10.0
    } else {
        1.0
    };
    (value * scale).round() / scale
}
