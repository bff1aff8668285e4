//! Says why an incident is critical or not.

use crate::records::incident::{Finding, Group, Problem};
use crate::severity::harm::Reason;

/// Returns one or two sentences.
pub fn severity_reason(finding: &Finding) -> String {
    let Some(harm) = finding.harm else {
        let severity = if finding.is_critical() { "critical" } else { "a warning" };
        return format!("It is {severity}, because of its kind.");
    };
    let why = match (harm.reason, finding.problem) {
        (Reason::Outage, _) => "It is critical, because at least half of the app's requests have failed.",
        (Reason::Errors, _) => {
            "It is critical, because its errors within an hour equal at least 52 seconds of a total outage."
        }
        (Reason::Slowdown, _) => {
            "It is critical, because within ten minutes, most requests of the app or of a part of it took four times their usual median."
        }
        (Reason::Silence, _) if matches!(finding.scope, Some(Group::Route(_))) => {
            "It is critical, because the route has an objective, and had no traffic for three minutes."
        }
        (Reason::Silence, _) => {
            "It is critical, because the app should have traffic at this time, and had none for three minutes."
        }
        (Reason::LostTraffic, _) => {
            "It is critical, because the app or a part of it has lost most of its good requests for ten minutes."
        }
        (Reason::Budget, _) => "It is critical, because the error budget burns quickly.",
        (Reason::Staging, _) => "It is a warning, because it affects a staging or preview environment.",
        (Reason::Minor, Problem::Failing) => {
            "It is a warning until it costs as many good requests as 52 seconds of a total outage, or most of those of one route."
        }
        (Reason::Minor, Problem::Silent) if finding.scope.is_none() && harm.floor.is_none() => {
            "It is a warning, because the app was active at this time on most days, but often stops soon afterwards."
        }
        (Reason::Minor, Problem::Silent) if finding.scope.is_none() => {
            "It is a warning until the app has been silent for three minutes."
        }
        (Reason::Minor, Problem::Silent | Problem::Quieter) => {
            "It is a warning until, for ten minutes, a large part of the app has stopped or little is left of a quiet day's traffic."
        }
        (Reason::Minor, _) => {
            "It is a warning until the app or a steadily used part of it has lost most of its good requests for ten minutes."
        }
        (Reason::Demand, Problem::Silent | Problem::Quieter) if harm.floor.is_none() => {
            "It counts as a change of demand, because the app has no dependable production traffic at this time. Only webhooks get it."
        }
        (Reason::Demand, _) => {
            "It counts as a change of demand, because the app still serves most of its requests. Only webhooks get it."
        }
    };
    let relapse =
        " The problem has returned within an hour, so the incident stays open until an hour has passed without it.";
    format!("{why}{}", if harm.is_relapse { relapse } else { "" })
}
