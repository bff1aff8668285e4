//! The tool `problems`, which passes on the detector's own sentences.

use super::api::{Api, Parameters};
use super::lists::one_of_each_error;
use super::page::{Omitted, Outcome, Page, quoted};
use super::responses::Response as _;
use hourmark_attention::{AttentionApp, AttentionResponse, IncidentList};
use hourmark_detect::{FindingView, IncidentView, Problem};
use hourmark_result_rows::GapReason;

/// More sentences do not fit into a result.
const PROBLEMS_MAX: usize = 30;

/// Each origin costs a query.
const ORIGINS_MAX: usize = 3;
const ERRORS_MAX: usize = 2;

pub async fn problems(api: &Api, given: Parameters) -> Outcome {
    let given = given.with("limit", PROBLEMS_MAX);
    if given.has_range() && given.get("at").is_some() {
        return Err("Use either at, or from and to.".to_owned());
    }
    if given.has_range() { past(api, &given).await } else { current(api, &given).await }
}

/// Adds a response of `/v1/incidents` below a title.
pub fn list_incidents(title: &str, response: &IncidentList, page: &mut Page) {
    page.add_caveats(&response.context());
    if response.incidents.is_empty() && response.caveats.gaps.is_empty() {
        page.line(format!("{title}: none were recorded."));
    } else if response.incidents.is_empty() {
        page.line(format!("{title}: unknown. None are visible, but see the notes above."));
    } else {
        page.line(format!("{title}:"));
    }
    if response.caveats.gaps.iter().any(|gap| gap.reason != GapReason::Scope) {
        page.line("To see what happened without a record, use `statistics` or `rank`, or `problems` with at.");
    }
    let line = |IncidentView { finding, severity, until, .. }: &IncidentView| {
        let state = if until.is_none() { "open" } else { "closed" };
        format!("{},{severity},{state},{}", finding.since, quoted(&finding.summary))
    };
    let lines = Vec::from_iter(response.incidents.iter().map(line));
    let advice = "Use `problems` with an app, or with a shorter range.";
    page.list("since,severity,state,summary", &lines, Omitted::of(response.truncated), advice);
}

/// Adds a warning if a response of `/v1/attention` lacks apps, and returns whether it does.
fn warn_of_gap(attention: &AttentionResponse, page: &mut Page) -> bool {
    let gap = attention.unavailable.as_ref().or(attention.unchecked.as_ref().map(|unchecked| &unchecked.detail));
    if let Some(why) = gap {
        page.line(format!(
            "INCOMPLETE: not all apps could be checked, so there may be further problems: {}",
            quoted(why)
        ));
    }
    gap.is_some()
}

async fn past(api: &Api, given: &Parameters) -> Outcome {
    // An incident is recorded only for an app that can be checked.
    let mut app = Parameters::default().with("limit", 1);
    if let Some(name) = given.get("app_id") {
        app = app.with("app_id", name);
    }
    let (response, attention) = futures::join!(api.get::<IncidentList>(given), api.get(&app));
    let response = response?;
    let mut page = Page::of(api.now, &response.context());
    let attention =
        attention.unwrap_or_else(|error| AttentionResponse { unavailable: Some(error.text), ..Default::default() });
    warn_of_gap(&attention, &mut page);
    let [from, to] = [("from", "7 days before the end"), ("to", "now")]
        .map(|(name, default)| given.get(name).map_or(default.to_owned(), quoted));
    list_incidents(&format!("Incidents from {from} to {to}, the newest first"), &response, &mut page);
    Ok(page.finish())
}

async fn current(api: &Api, given: &Parameters) -> Outcome {
    let response: AttentionResponse = api.get(given).await?;
    let mut page = Page::of(api.now, &response.context());
    let has_gap = warn_of_gap(&response, &mut page);
    let AttentionResponse { app_count: checked, flagged_count: flagged, ref at, .. } = response;
    page.line(match given.get("app_id") {
        _ if checked == 0 && has_gap => "No app was checked.".to_owned(),
        Some(_) if checked == 0 => "This app has no recent requests.".to_owned(),
        None if checked == 0 => "No app has recent requests, so none was checked.".to_owned(),
        _ => format!("At {at}, {flagged} of {checked} checked apps had a problem."),
    });
    if response.all_silent {
        page.line("No app is sending requests, which usually means that a shared sender or the network has failed.");
    }

    let problems = response.problems();
    let line = |entry: &&AttentionApp| {
        let severity = entry.severity.as_deref().unwrap_or("no incident");
        let state = if entry.finding.recovering_since.is_some() { ", recovering" } else { "" };
        format!("{severity}{state}: {}", quoted(&entry.finding.summary))
    };
    let lines = Vec::from_iter(problems.iter().map(line));
    let omitted = Omitted::Count(flagged.saturating_sub(response.apps.len() as u64));
    page.list("Problems, the most severe first:", &lines, omitted, "Name an app.");
    let watched = Vec::from_iter(response.watching.iter().map(|finding| quoted(&finding.summary)));
    page.list("Too recent to be confirmed:", &watched, Omitted::NONE, "Name an app.");

    // The errors of the other apps only say that a call has failed.
    let is_origin =
        |finding: &&FindingView| finding.origin.as_ref().is_none_or(|origin| origin.app_id == finding.app_id);
    let failing =
        response.apps.iter().map(|app| &app.finding).filter(|finding| finding.problem == Problem::Failing.as_str());
    // During an outage, each query could wait for its whole timeout.
    let origins = Vec::from_iter(failing.filter(is_origin).take(if has_gap { 0 } else { ORIGINS_MAX }));
    for finding in origins {
        let selection = Parameters::default().with("app_id", &finding.app_id).with("from", &finding.since);
        let selection = if given.get("at").is_some() { selection.with("to", at) } else { selection };
        // The problems are worth more than their examples, so a failure here only leaves these out.
        let Ok(found) = api.get(&selection).await else { continue };
        let messages = one_of_each_error(&found).into_iter().filter_map(|example| example.error_message.as_deref());
        let messages = Vec::from_iter(messages.map(quoted).take(ERRORS_MAX));
        page.list(
            format!("Example errors of {}:", quoted(&finding.app_id)),
            &messages,
            Omitted::NONE,
            "Use `examples`.",
        );
    }
    Ok(page.finish())
}
