//! The tools `statistics` and `rank`.

use super::api::{Api, Parameters, items};
use super::page::{self, Omitted, Outcome, Page, QUANTILES, STATISTICS, changes, quoted};
use hourmark_model::domain::{Hour, MS_PER_HOUR};
use serde_json::Value;

/// An hour by minute fits into a result. A series is never cut, because that would lose its newest rows.
const POINTS_MAX: usize = 62;

/// From the shortest to the longest.
const STEPS: [&str; 7] = ["1m", "5m", "15m", "hour", "day", "week", "month"];

/// More rows do not fit into a result.
const ROWS_MAX: u64 = 100;

pub async fn statistics(api: &Api, given: Parameters) -> Outcome {
    let given = given.or_last("1h").with("q", QUANTILES);
    if given.get("step").is_some() {
        return series(api, given).await;
    }
    let response = api.get("summary", &given).await?;
    let mut page = Page::of(api.now, &response);
    page.line(STATISTICS);
    page.line(page::statistics(&response));
    if let Some(statuses) = page::statuses(&response) {
        page.line(format!("Statuses: {statuses}"));
    }
    if given.get("compare").is_some() {
        let before = &response["change"]["before"];
        if !before.is_null() {
            page.line(format!("In the earlier range:\n{}", page::statistics(before)));
        }
        page.line(format!("Significant changes: {}.", changes(&response)));
    }
    Ok(page.finish())
}

async fn series(api: &Api, given: Parameters) -> Outcome {
    if given.get("compare").is_some() {
        return Err("Use either step or compare.".to_owned());
    }
    let asked = match given.get("step") {
        Some("1h") => "hour",
        Some("1d") => "day",
        step => step.unwrap_or_default(),
    };
    let first =
        STEPS.iter().position(|step| *step == asked).ok_or(format!("step must be one of {}.", STEPS.join(", ")))?;
    for step in &STEPS[first..] {
        let response = match api.get("series", &given.clone().with("step", step)).await {
            // The range has too many steps, or is older than the minutes.
            Err(error) if error.parameter.as_deref() == Some("step") => continue,
            response => response?,
        };
        let points = items(&response["points"]);
        if points.len() > POINTS_MAX || (step.ends_with('m') && lacks_start(&response)) {
            continue;
        }
        let mut page = Page::of(api.now, &response);
        if *step != asked {
            page.line(format!("Note: The step is {step}, because this range is too long or too old for {asked}."));
        }
        page.line(if points.is_empty() { "No requests match." } else { "Steps without requests are left out." });
        let row = |point: &Value| format!("{},{}", point["from"].as_str().unwrap_or_default(), page::statistics(point));
        let rows = Vec::from_iter(points.iter().map(row));
        page.list(
            format!("start,{STATISTICS}"),
            &rows,
            Omitted::NONE,
            "These are the newest steps. Use a longer step.",
        );
        return Ok(page.finish());
    }
    Err("This range has too many steps. Use a shorter one.".to_owned())
}

/// Returns whether the API has left out the start of a range, because it no longer has such short windows there.
fn lacks_start(response: &Value) -> bool {
    let start = |range: &str| response["cut"][range]["from"].as_str().and_then(Hour::parse_border);
    start("asked").zip(start("answered")).is_some_and(|(asked, answered)| answered.0 > asked.0 + MS_PER_HOUR)
}

pub async fn rank(api: &Api, given: Parameters) -> Outcome {
    if given.get("limit").and_then(|limit| limit.parse::<u64>().ok()).is_some_and(|limit| limit > ROWS_MAX) {
        return Err(format!("limit can be at most {ROWS_MAX}."));
    }
    let mut given = given.or_last("1h").or("by", "p95").or("limit", "10").with("q", QUANTILES);
    if given.get("group_by") == Some("app") {
        given.take("group_by");
    }
    if given.get("app_id").is_some() {
        given = given.or("group_by", "route");
    }
    let response = api.get("top", &given).await?;
    let mut page = Page::of(api.now, &response);
    let has_change = given.get("compare").is_some();
    let numbers = |row: &Value| match has_change {
        true => format!("{},{}", page::statistics(row), changes(row)),
        false => page::statistics(row),
    };
    let (list, total, names): (_, _, &[(&str, &str)]) = match given.get("group_by") {
        None => ("apps", "app_count", &[("app", "app_id")]),
        Some("route") if given.get("app_id").is_some() => ("routes", "route_count", &[("route", "route")]),
        Some("route") => ("routes", "route_count", &[("app", "app_id"), ("route", "route")]),
        Some(_) => ("groups", "group_count", &[("value", "value")]),
    };
    if response["total"].is_null() {
        page.line("No requests match.");
        return Ok(page.finish());
    }

    let mut whole = response["total"].clone();
    whole["change"] = response["change"].clone();
    let columns = format!("{STATISTICS}{}", if has_change { ",significant_changes" } else { "" });
    page.line(format!("Total:\n{columns}\n{}", numbers(&whole)));
    let row =
        |row: &Value| names.iter().map(|(_, field)| quoted(&row[field]) + ",").collect::<String>() + &numbers(row);
    let rows = Vec::from_iter(items(&response[list]).iter().map(row));
    let titles: String = names.iter().map(|(title, _)| format!("{title},")).collect();
    let header = format!("Ranked by {}:\n{titles}{columns}", given.get("by").unwrap_or_default());
    page.list(
        header,
        &rows,
        Omitted::beyond(&response[total], &rows),
        "Use app or contains, or raise limit if it has cut the list.",
    );
    Ok(page.finish())
}
