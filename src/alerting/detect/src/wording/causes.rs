//! Describes what lies behind a problem: its origin, and more load.

use super::quantities::{duration, percent, rounded, start_of};
use crate::records::incident::{Closure, Finding};
use crate::records::load::{Load, Repetition};
use crate::records::origin::{Origin, Sign};
use hourmark_model::domain::{AppId, Route};

/// Returns what the calls to an origin show, such as `calls to postgresql for SELECT orders take 1 s, usually 20 ms`.
pub fn origin_detail(origin: &Origin) -> Option<String> {
    let name = origin.target.as_ref().map_or(origin.app.as_str(), Route::as_str);
    let sign = origin.sign?;
    Some(match &origin.operation {
        Some(operation) => {
            format!("calls to {name} for {} {}", operation.name, predicate(operation.sign, Number::Plural))
        }
        None => format!("calls to {name} {}", predicate(sign, Number::Plural)),
    })
}

/// Describes the origin of a finding. Returns `None` if the origin adds nothing to the description of the problem.
pub fn origin_summary(finding: &Finding, closure: Option<Closure>) -> Option<String> {
    let origin = finding
        .origin
        .as_ref()
        .filter(|origin| !finding.is_at_source() || (origin.target.is_some() && finding.target().is_none()))?;
    let app = &origin.app;
    let verb = if closure.is_some() { "was" } else { "is" };
    let is_present = closure.is_none() && finding.recovering_since.is_none();
    Some(match (origin_detail(origin).filter(|_| is_present), &origin.target) {
        (Some(detail), Some(target)) if origin.is_shared => {
            let whose = if finding.is_at_source() { "Its".to_owned() } else { format!("{app}'s") };
            format!("{whose} {detail}. Other callers of {target} are affected too.")
        }
        (Some(detail), _) if finding.is_at_source() => format!("Its {detail}."),
        (Some(detail), Some(_)) => format!("{app} is the origin: its {detail}."),
        (Some(detail), None) => format!("{app} is the origin: {detail}."),
        (None, Some(target)) if origin.is_shared => format!("The origin {verb} {target}, which several apps call."),
        (None, Some(target)) => format!("The origin {verb} {target}, which {app} calls."),
        (None, None) => format!("{app} {verb} the origin."),
    })
}

/// Describes a target that several apps suffer from, as the subject of their page.
pub fn shared_summary(finding: &Finding) -> Option<String> {
    let origin = finding.origin.as_ref().filter(|origin| origin.is_shared)?;
    let (target, sign) = origin.target.as_ref().zip(origin.sign)?;
    let state = match sign {
        Sign::Slow { .. } | Sign::Hanging => "slow",
        Sign::Failing { .. } => "failing",
        Sign::Stopped => "down or unreachable",
    };
    let evidence = match &origin.operation {
        _ if sign == Sign::Stopped => "its callers fail, and their calls to it have stopped".to_owned(),
        Some(operation) => format!("{} {}", operation.name, predicate(operation.sign, Number::Singular)),
        None => format!("calls to it {}", predicate(sign, Number::Plural)),
    };
    Some(format!("{target} has been {state} since {} UTC: {evidence}.", start_of(finding)))
}

/// Returns a sentence about the load that has grown, unless the symptom has ended.
pub fn load_detail(finding: &Finding) -> Option<String> {
    let Load { target, callee, factor, sender, repetition, operation } =
        finding.load.as_ref().filter(|_| finding.recovering_since.is_none())?;
    let app = &finding.app;
    if let (Some(target), Some(repetition)) = (target, repetition.filter(|_| sender.as_ref() == Some(app))) {
        let operation = operation.as_ref().map(|name| format!(" The further calls are mostly for {name}."));
        let target = callee.as_ref().map_or(target.as_str(), AppId::as_str);
        return Some(format!("{app} calls {target} {}.{}", per_request(repetition), operation.unwrap_or_default()));
    }
    let (receiver, unit) = target.as_ref().map_or((app.as_str(), "requests"), |target| (target.as_str(), "calls"));
    let reason = match (sender, repetition) {
        (Some(sender), Some(repetition)) => format!(", because {sender} calls it {}", per_request(*repetition)),
        (Some(sender), None) => format!(", mostly from {sender}"),
        (None, _) => String::new(),
    };
    Some(format!("{receiver} gets {} times its usual {unit}{reason}.", rounded(*factor)))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Number {
    Singular,
    Plural,
}

fn predicate(sign: Sign, number: Number) -> String {
    let (has, takes) = if number == Number::Singular { ("has", "takes") } else { ("have", "take") };
    let (what, usual) = match sign {
        Sign::Failing { share, usual } => (format!("{has} {} errors", percent(share)), usual.map(percent)),
        Sign::Slow { ms, usual } => (format!("{takes} {}", duration(ms)), usual.map(duration)),
        Sign::Hanging => ("no longer finish".to_owned(), None),
        Sign::Stopped => (format!("{has} stopped"), None),
    };
    what + &usual.map(|usual| format!(", usually {usual}")).unwrap_or_default()
}

fn per_request(Repetition { now, usual }: Repetition) -> String {
    let times = |count: f64| match rounded(count) {
        0.0 => "never".to_owned(),
        1.0 => "once".to_owned(),
        count => format!("{count} times"),
    };
    format!("{} per request, usually {}", times(now), times(usual))
}
