//! The tool `deploys`.
//!
//! A deploy is judged by the hour before and the hour after it. Over a longer time, a version would be blamed for every later fault.

use super::api::{Api, Parameters, items};
use super::page::{Omitted, Outcome, Page, number, percent, quantile, quoted, statuses};
use super::problems::incident_lines;
use hourmark_model::domain::{EventTime, Hour, MS_PER_HOUR};
use serde_json::Value;

const LISTED_MAX: usize = 10;

pub async fn deploys(api: &Api, mut given: Parameters) -> Outcome {
    let wanted = given.take("version");
    let given = given.or_last("7d");
    let response = api.get("deploys", &given).await?;
    let mut page = Page::of(api.now, &response);
    let newest_first = Vec::from_iter(items(&response["deploys"]).iter().rev());
    match newest_first.iter().find(|deploy| wanted.as_deref().is_none_or(|version| deploy["version"] == version)) {
        Some(deploy) => judge(api, given.get("app_id").unwrap_or_default(), deploy, &mut page).await?,
        None if wanted.is_some() => _ = page.line("This version was not deployed in this range."),
        None => _ = page.line("No deploy was seen in this range. A deploy is a new value of the label version."),
    }
    let row = |deploy: &&Value| {
        let time = deploy["first_seen"].as_str().unwrap_or_default();
        format!("{time},{},{}", quoted(&deploy["version"]), quoted(&deploy["previous"]))
    };
    let rows = Vec::from_iter(newest_first.iter().take(LISTED_MAX).map(row));
    let omitted = match Omitted::of(&response) {
        Omitted::Count(_) => Omitted::Count((newest_first.len() - rows.len()) as u64),
        some => some,
    };
    page.list("Deploys, the newest first:\nfirst_seen,version,previous", &rows, omitted, "Use an earlier range.");
    Ok(page.finish())
}

async fn judge(api: &Api, app: &str, deploy: &Value, page: &mut Page) -> Result<(), String> {
    let version = quoted(&deploy["version"]);
    let first_seen = deploy["first_seen"].as_str().and_then(Hour::parse_border);
    let (Some(time), Some(new), Some(old)) = (first_seen, deploy["version"].as_str(), deploy["previous"].as_str())
    else {
        page.line(format!("Version {version} has no earlier version to be compared with."));
        return Ok(());
    };
    let until = Parameters::default().with("app_id", app).with("to", EventTime(time.0 + MS_PER_HOUR));
    let around = until.clone().with("from", EventTime(time.0.saturating_sub(MS_PER_HOUR)));
    let comparison = api.get("compare", &around.with("version", new).with("baseline", old)).await?;
    page.add_caveats(&comparison);
    let [from, to] = ["from", "to"].map(|end| comparison[end].as_str().unwrap_or_default());
    page.line(format!("Version {version} against {}, from {from} to {to}:", quoted(&deploy["previous"])));
    if api.now.0 < time.0 + MS_PER_HOUR {
        page.line("Note: The hour after the deploy is not over yet.");
    }

    let total = &comparison["total"];
    if total["current"].is_null() || total["baseline"].is_null() {
        page.line("One of them had no requests in that time, so they cannot be compared.");
    } else {
        if let (Some(old), Some(new)) = (statuses(&total["baseline"]), statuses(&total["current"])) {
            page.line(format!("Statuses of the old version: {old}. Of the new one: {new}. A 4xx is not an error."));
        }
        let is_changed =
            |route: &&Value| !verdicts(route).is_empty() || route["current"].is_null() || route["baseline"].is_null();
        let changed = items(&comparison["routes"]).iter().filter(is_changed);
        let routes = changed.map(|route| row(&quoted(&route["route"]), route));
        let rows = Vec::from_iter([row("total", total)].into_iter().chain(routes));
        let header = "Each cell is old>new. A change that is not significant can be chance. Only changed, new and removed routes are listed.\n\
                      route,count,error_%,median,p95,p99,significant_changes";
        page.list(header, &rows, Omitted::NONE, "Use `statistics` with a route and a label.");
    }

    let incidents = api.get("incidents", &until.with("from", time)).await?;
    let lines = incident_lines(&incidents);
    page.line(format!(
        "Incidents of this app in the hour after the deploy:{}",
        if lines.is_empty() { " none were recorded." } else { "" }
    ));
    page.list("since,severity,state,summary", &lines, Omitted::of(&incidents), "Use `problems` with from.");
    Ok(())
}

fn row(name: &str, compared: &Value) -> String {
    let pair = |cell: fn(&Value) -> String| format!("{}>{}", cell(&compared["baseline"]), cell(&compared["current"]));
    let verdicts = verdicts(compared);
    let cells = [
        pair(|side| side["count"].as_u64().unwrap_or_default().to_string()),
        pair(|side| percent(&side["error_rate"])),
        pair(|side| number(side["median_ms"].as_f64())),
        pair(|side| number(quantile(side, 0.95).as_f64())),
        pair(|side| number(quantile(side, 0.99).as_f64())),
    ];
    format!("{name},{},{}", cells.join(","), if verdicts.is_empty() { "none" } else { &verdicts })
}

fn verdicts(compared: &Value) -> String {
    let verdict = |name: &str| Some(format!("{name} {}", compared["significant"][name].as_str()?));
    Vec::from_iter(["errors", "median", "p95", "p99"].into_iter().filter_map(verdict)).join("; ")
}
