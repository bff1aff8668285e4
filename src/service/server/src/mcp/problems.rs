//! The tool `problems`, which passes on the detector's own sentences.

use super::api::{Api, Parameters, items};
use super::lists::one_of_each_error;
use super::page::{Omitted, Outcome, Page, quoted};
use serde_json::{Value, json};

/// More sentences do not fit into a result.
const PROBLEMS_MAX: usize = 30;

/// Each origin costs a query.
const ORIGINS_MAX: usize = 3;
const ERRORS_MAX: usize = 2;

pub async fn problems(api: &Api, given: Parameters) -> Outcome {
    let given = given.with("limit", PROBLEMS_MAX);
    if given.has_range() { past(api, &given).await } else { current(api, &given).await }
}

/// Returns a line for each incident in a response of `/v1/incidents`.
pub fn incident_lines(response: &Value) -> Vec<String> {
    let line = |incident: &Value| {
        let state = if incident["until"].is_null() { "open" } else { "closed" };
        let [since, severity] = ["since", "severity"].map(|field| incident[field].as_str().unwrap_or_default());
        format!("{since},{severity},{state},{}", quoted(&incident["summary"]))
    };
    items(&response["incidents"]).iter().map(line).collect()
}

/// Adds a warning if a response of `/v1/attention` lacks apps, and returns whether it does.
fn warn_of_gap(attention: &Value, page: &mut Page) -> bool {
    let gap = [&attention["unavailable"], &attention["unchecked"]["detail"]].into_iter().find(|why| why.is_string());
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
    let (response, attention) = futures::join!(api.get("incidents", given), api.get("attention", &app));
    let response = response?;
    let mut page = Page::of(api.now, &response);
    warn_of_gap(&attention.unwrap_or_else(|error| json!({"unavailable": error.text})), &mut page);
    let [from, to] = [("from", "7 days before the end"), ("to", "now")]
        .map(|(name, default)| given.get(name).map_or(default.to_owned(), |time| quoted(&time.into())));
    let lines = incident_lines(&response);
    page.line(format!(
        "Incidents from {from} to {to}, the newest first:{}",
        if lines.is_empty() { " none were recorded." } else { "" }
    ));
    page.list("since,severity,state,summary", &lines, Omitted::of(&response), "Name an app, or shorten the range.");
    Ok(page.finish())
}

async fn current(api: &Api, given: &Parameters) -> Outcome {
    let response = api.get("attention", given).await?;
    let mut page = Page::of(api.now, &response);
    let has_gap = warn_of_gap(&response, &mut page);
    let (checked, flagged) = (&response["app_count"], &response["flagged_count"]);
    let at = response["at"].as_str().unwrap_or_default();
    page.line(match given.get("app_id") {
        _ if *checked == 0 && has_gap => "No app was checked.".to_owned(),
        Some(_) if *checked == 0 => "This app has no recent requests.".to_owned(),
        None if *checked == 0 => "No app has recent requests, so none was checked.".to_owned(),
        _ => format!("At {at}, {flagged} of {checked} checked apps had a problem."),
    });
    if response["all_silent"] == true {
        page.line("No app is sending requests, which usually means that a shared sender or the network has failed.");
    }

    let summaries =
        |field: &str| Vec::from_iter(items(&response[field]).iter().map(|finding| quoted(&finding["summary"])));
    let lines = summaries("apps");
    page.list("Problems, the most severe first:", &lines, Omitted::beyond(flagged, &lines), "Name an app.");
    page.list("Too recent to be confirmed:", &summaries("watching"), Omitted::NONE, "Name an app.");

    // The errors of the other apps only say that a call has failed.
    let is_origin = |finding: &&Value| finding["origin"].is_null() || finding["origin"]["app_id"] == finding["app_id"];
    let failing = items(&response["apps"]).iter().filter(|finding| finding["problem"] == "failing");
    // During an outage, each query could wait for its whole timeout.
    for finding in failing.filter(is_origin).take(if has_gap { 0 } else { ORIGINS_MAX }) {
        let [app, since] = ["app_id", "since"].map(|field| finding[field].as_str().unwrap_or_default());
        let selection = Parameters::default().with("app_id", app).with("from", since);
        // The problems are worth more than their examples, so a failure here only leaves these out.
        let found = api.get("exemplars", &selection).await.unwrap_or_default();
        let messages = one_of_each_error(&found).into_iter().map(|example| quoted(&example["error_message"]));
        let messages = Vec::from_iter(messages.filter(|message| !message.is_empty()).take(ERRORS_MAX));
        page.list(
            format!("Example errors of {}:", quoted(&finding["app_id"])),
            &messages,
            Omitted::NONE,
            "Use `examples`.",
        );
    }
    Ok(page.finish())
}
