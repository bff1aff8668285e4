//! Says why an incident is critical or not.

use crate::records::incident::{Finding, Problem};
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
            "It is critical, because most requests took four times the usual median for ten minutes."
        }
        (Reason::Silence, _) => {
            "It is critical, because the app should have traffic at this time, and had none for three minutes."
        }
        (Reason::LostTraffic, _) => {
            "It is critical, because the app served far fewer requests for ten minutes than on a quiet day."
        }
        (Reason::Budget, _) => "It is critical, because the error budget burns quickly.",
        (Reason::Staging, _) => "It is a warning, because it affects a staging or preview environment.",
        (Reason::Minor, Problem::Failing) => {
            "It is a warning until half of the app's requests fail, or its errors within an hour equal 52 seconds of a total outage."
        }
        (Reason::Minor, Problem::Slower) => {
            "It is a warning until most of the app's requests take four times the usual median for ten minutes."
        }
        (Reason::Minor, Problem::Silent) if finding.scope.is_none() => {
            "It is a warning until the app has been silent for three minutes."
        }
        (Reason::Minor, _) => {
            "It is a warning until the app serves far fewer requests for ten minutes than on a quiet day."
        }
        (Reason::Demand, _) if harm.floor.is_none() => {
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
