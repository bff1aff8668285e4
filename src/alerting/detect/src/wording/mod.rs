//! Describes findings and incidents in English.

mod causes;
mod quantities;
mod severity;

pub use causes::{load_detail, origin_detail};
pub use severity::severity_reason;

use crate::measures::symptom::Symptom;
use crate::records::incident::{
    Closure, Contrast, Criterion, Deploy, Ending, Finding, Group, Incident, Numbers, Problem, Reading,
};
use crate::records::notice::Notice;
use causes::{origin_summary, shared_summary};
use hourmark_model::domain::{AppId, Label, LabelName, Minute};
use quantities::{duration, interval, percent, rounded, span, start_of, time_of_day};

/// A percentile describes a slowdown if it has grown by this factor.
const GROWN_FACTOR: f64 = 1.5;

/// More names would fill a message.
const AFFECTED_NAMES_MAX: usize = 8;

/// The statistic that shows a problem, in words.
struct Gauge {
    /// The words before and after its first value.
    words: [String; 2],
    /// The latest and the worst value.
    values: [String; 2],
    usual: Option<String>,
}

/// Describes a problem, and then its origin and its load.
pub fn summary(finding: &Finding, closure: Option<Closure>) -> String {
    joined([Some(problem_summary(finding, closure)), origin_summary(finding, closure), load_summary(finding, closure)])
}

/// Describes a fault by its foremost incident, and lists `others`, the other affected apps. The origin comes first, because a preview is
/// short.
pub fn page_summary(incident: &Incident, others: &[AppId]) -> String {
    let Incident { finding, closure, .. } = incident;
    let load = load_summary(finding, *closure);
    let shared = shared_summary(finding).filter(|_| closure.is_none());
    // The numbers of one caller among several would only distract from the target.
    if shared.is_some() && !others.is_empty() {
        return joined([shared, load, affected("Affected", &[std::slice::from_ref(&finding.app), others].concat())]);
    }
    let text = match shared.or_else(|| origin_summary(finding, *closure).filter(|_| !finding.is_at_source())) {
        Some(origin) => joined([Some(origin), Some(problem_summary(finding, *closure)), load]),
        None => summary(finding, *closure),
    };
    joined([Some(text + &remark(incident)), affected("Also affected", others)])
}

/// Says how much the problem of an incident had grown when it last escalated. Returns `None` if that is unknown.
pub fn growth_summary(incident: &Incident) -> Option<String> {
    let [earlier, now] = [incident.earlier_excess?, incident.announced_excess].map(rounded);
    (now > earlier).then(|| format!("It now affects about {now} requests a minute, up from {earlier}."))
}

fn load_summary(finding: &Finding, closure: Option<Closure>) -> Option<String> {
    load_detail(finding).filter(|_| closure.is_none())
}

fn affected(heading: &str, apps: &[AppId]) -> Option<String> {
    let names: Vec<&str> = apps.iter().take(AFFECTED_NAMES_MAX).map(AppId::as_str).collect();
    match apps.len() - names.len() {
        _ if names.is_empty() => None,
        0 => Some(format!("{heading}: {}.", names.join(", "))),
        more => Some(format!("{heading}: {} and {more} more.", names.join(", "))),
    }
}

fn joined(sentences: impl IntoIterator<Item = Option<String>>) -> String {
    sentences.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Returns one or two sentences: the problem, its time, its place and its numbers, and the deploy before it.
fn problem_summary(finding: &Finding, closure: Option<Closure>) -> String {
    if let Some(notice) = finding.notice() {
        return notice_summary(notice, finding.start, closure);
    }
    let app = &finding.app;
    let state = match finding.problem {
        Problem::Rejecting if finding.peak.is_some_and(|peak| peak.is_given_up) => "making clients give up",
        Problem::Rejecting => "rejecting requests",
        Problem::Burning if finding.is_slow_burn() => "slowly burning its error budget",
        Problem::Burning => "burning its error budget",
        problem => problem.as_str(),
    };
    let start = start_of(finding);
    let before = if finding.began_earlier { "before " } else { "" };
    let mut text = match closure {
        Some(Closure { end, .. }) => {
            format!("{app} was {state} from {before}{} UTC", interval(finding.start, end))
        }
        None if let Some(end) = finding.recovering_since => {
            format!("{app} is recovering. It was {state} from {before}{} UTC", interval(finding.start, end))
        }
        None => match finding.target() {
            Some(target) => format!("The calls of {app} to {target} have been {state} since {start} UTC"),
            None => format!("{app} has been {state} since {start} UTC"),
        },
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
            text += &format!(", which {}", deployed(deploy));
        }
    }
    text += &format!(": {}.", detail(finding, closure));
    if let Some(deploy) = deploy {
        text += &format!(" Version {} {}.", deploy.version, deployed(deploy));
    }
    text
}

/// Returns what follows the summary of a closed incident.
pub fn remark(incident: &Incident) -> String {
    let Some(closure) = incident.closure else { return String::new() };
    match closure.ending {
        Ending::Recovered => {
            let least = if incident.finding.began_earlier { "at least " } else { "" };
            let remedy =
                incident.remedy.as_ref().map(|deploy| format!(" Version {} {}.", deploy.version, deployed(deploy)));
            format!(" It lasted {least}{}.{}", span(incident.finding.start, closure.end), remedy.unwrap_or_default())
        }
        Ending::Withdrawn => " The missing events arrived late, so this was a false alarm.".to_owned(),
        Ending::Superseded => " A larger incident has taken its place.".to_owned(),
        Ending::Dismissed => " An operator closed the incident.".to_owned(),
        Ending::Expired if incident.finding.problem == Problem::Burning => {
            " Its objective was removed, its service hours ended, or its app was erased.".to_owned()
        }
        Ending::Expired => " The incident expired, because there is nothing left to check.".to_owned(),
    }
}

/// Returns the measurement that shows the problem: its current, its worst and its usual value.
pub fn detail(finding: &Finding, closure: Option<Closure>) -> String {
    measurement(finding, closure) + if finding.from_buckets { " (from histogram buckets)" } else { "" }
}

fn measurement(finding: &Finding, closure: Option<Closure>) -> String {
    if let Some(notice) = finding.notice() {
        return notice.to_string();
    }
    let latest = finding.reading();
    let peak = finding.peak.unwrap_or(latest);
    let is_over = closure.is_some() || finding.recovering_since.is_some();
    if let (Problem::Silent, Criterion::Traffic { rate, .. }) = (finding.problem, finding.criterion)
        && (closure.is_some() || latest.degree >= 1.0)
    {
        return format!("no events, usually {} a minute", rounded(rate));
    }
    // At the end of an incident, the few remaining errors are not typical, so a closed incident shows the status of its peak.
    let status = match closure {
        Some(_) => peak.status,
        // The status would stand beside the current value, which has hardly any errors.
        None if is_over || latest.degree == 0.0 => None,
        None => latest.status.or(peak.status),
    };
    if let Some((label, contrast)) = finding.contrasted() {
        return contrast_detail(finding.problem, label, contrast, status, is_over);
    }
    let Gauge { words: [before, after], values: [now, worst], usual } = gauge(finding, [latest, peak], status);
    let has_changed = now != worst && peak.degree > latest.degree && peak.differs_from(&latest);
    let is_burn = finding.problem == Problem::Burning;
    let text = match closure {
        // The burn rate of a recovery is not measured.
        Some(_) if is_burn && finding.peak.is_some() => format!("up to {worst}{after}"),
        None if is_burn && has_changed => format!("{now}{after}, down from {worst} times"),
        Some(_) if has_changed && !latest.is_stale => format!("{before}{worst}{after} at worst, {now} at the end"),
        Some(_) if finding.peak.is_some() => format!("{before}{worst}{after} at worst"),
        None if latest.is_stale && matches!(finding.criterion, Criterion::Share { .. }) => {
            format!("no recent events, and before that {before}{worst}{after}")
        }
        None if has_changed => format!("{before}{now}{after} now, {worst} at worst"),
        _ => format!("{before}{now}{after}"),
    };
    text + &usual.map(|usual| format!(", usually {usual}")).unwrap_or_default()
}

/// Returns a sentence such as "payments-2 fails 59% of its requests (mostly 503), the other instances none".
fn contrast_detail(problem: Problem, label: &Label, contrast: Contrast, status: Option<u16>, is_over: bool) -> String {
    let verb = match (problem, is_over) {
        (Problem::Failing, false) => "fails",
        (Problem::Failing, true) => "failed",
        (_, false) => "rejects",
        (_, true) => "rejected",
    };
    let (subject, others) = match label.name.as_str() {
        LabelName::INSTANCE => (label.value.to_string(), "the other instances"),
        name => (format!("{name} {}", label.value), "the others"),
    };
    let mostly = status.map(|status| format!(" (mostly {status})")).unwrap_or_default();
    let others_share = if contrast.others_share == 0.0 { "none".to_owned() } else { percent(contrast.others_share) };
    format!("{subject} {verb} {} of its requests{mostly}, {others} {others_share}", percent(contrast.share))
}

fn notice_summary(notice: &Notice, start: Minute, closure: Option<Closure>) -> String {
    let (subject, state, end) = match notice {
        Notice::NoTelemetry { .. } => ("Telemetry", "missing", None),
        Notice::Interrupted { until } => ("Hourmark", "unavailable", Some(*until)),
        Notice::Partitions(_) | Notice::Apps { .. } => ("Hourmark", "unable to check some apps", None),
        Notice::DiskShort(_) => ("Hourmark", "short of disk space", None),
        Notice::RunningOut(..) => ("Hourmark", "near a limit", None),
        Notice::WritesRejected(_) => ("Hourmark", "unable to accept events", None),
        Notice::Unstable => ("Hourmark", "unstable", None),
        Notice::Failing | Notice::MinutesOff => ("Hourmark", "unable to check apps", None),
    };
    let text = match end.or(closure.map(|closure| closure.end)) {
        Some(end) => format!("{subject} was {state} from {} UTC", interval(start, end)),
        None => format!("{subject} has been {state} since {} UTC", time_of_day(start)),
    };
    if closure.is_some() { format!("{text}.") } else { format!("{text}: {notice}. {}", notice.advice()) }
}

fn gauge(finding: &Finding, readings: [Reading; 2], status: Option<u16>) -> Gauge {
    let degrees = readings.map(|reading| reading.degree);
    let with_unit = |unit: String, values, usual| Gauge { words: [String::new(), unit], values, usual };
    let share = |name: &str, usual: fn(Numbers) -> Option<f64>| {
        // The message has just named a label, but the share covers more than that label's requests, so the text says what it covers.
        let whose = match &finding.cause {
            Some(Group::Label(_)) if finding.of_route => " on the route as a whole".to_owned(),
            Some(Group::Label(_)) => " overall".to_owned(),
            _ => String::new(),
        };
        let mostly = match status {
            _ if finding.problem == Problem::Rejecting && readings[1].is_given_up => {
                " (mostly 499: clients gave up waiting)".to_owned()
            }
            Some(status) => format!(" (mostly {status})"),
            None => String::new(),
        };
        with_unit(format!(" {name}{mostly}{whose}"), degrees.map(percent), finding.usual.and_then(usual).map(percent))
    };
    match finding.criterion {
        Criterion::Share { symptom: Symptom::Failed, .. } => share("errors", |usual| usual.error_rate),
        Criterion::Share { symptom: Symptom::Rejected, .. } => share("4xx responses", |usual| usual.rejection_rate),
        Criterion::Share { symptom: Symptom::SlowerThan(limit), usual, found, .. } => {
            grown_percentile(finding, readings).unwrap_or_else(|| {
                let scope = finding.scope.as_ref().map(|group| format!(" on {}", group.value()));
                let unit = format!(" of requests{} over {}", scope.unwrap_or_default(), duration(limit.as_ms()));
                with_unit(unit, [found; 2].map(percent), Some(percent(usual)))
            })
        }
        Criterion::Traffic { rate, .. } => {
            let values = degrees.map(|missing| rounded(rate * (1.0 - missing)).to_string());
            with_unit(" events a minute".to_owned(), values, Some(rounded(rate).to_string()))
        }
        Criterion::Budget { percent, .. } => {
            let unit = format!(" times the bad requests that its objective of {percent}% allows");
            with_unit(unit, degrees.map(|rate| rounded(rate).to_string()), None)
        }
    }
}

/// Describes a slowdown by a familiar percentile, if one of them has clearly grown.
fn grown_percentile(finding: &Finding, readings: [Reading; 2]) -> Option<Gauge> {
    let usual = Reading { numbers: finding.usual?, median_ms: finding.usual_median_ms, ..Reading::default() };
    let if_grown = |name: &str, of: fn(&Reading) -> Option<f64>| {
        let [now, worst, usual] = [of(&readings[0])?, of(&readings[1])?, of(&usual)?];
        (worst >= GROWN_FACTOR * usual).then(|| Gauge {
            words: [format!("{name} "), String::new()],
            values: [now, worst.max(now)].map(duration),
            usual: Some(duration(usual)),
        })
    };
    if_grown("p95", |reading| reading.numbers.p95_ms)
        .or_else(|| if_grown("median", |reading| reading.median_ms))
        .or_else(|| if_grown("p99", |reading| reading.numbers.p99_ms))
}

fn deployed(deploy: &Deploy) -> String {
    let how = if deploy.is_rollback { "returned in a rollback" } else { "was deployed" };
    format!("{how} at {}", time_of_day(deploy.first_seen))
}
