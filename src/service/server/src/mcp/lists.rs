//! The tools `calls`, `examples` and `objectives`.

use super::api::{Api, Parameters, items};
use super::page::{self, Omitted, Outcome, Page, QUANTILES, STATISTICS, number, percent, quoted};
use serde_json::Value;

const TARGETS_MAX: usize = 20;
const OPERATIONS_MAX: usize = 3;

/// The failures among which the kinds of errors are looked for.
const FAILURES_READ: usize = 100;
const EXAMPLES_MAX: usize = 10;

pub async fn calls(api: &Api, mut given: Parameters) -> Outcome {
    let lists_callers = match given.take("callers").as_deref() {
        None | Some("false") => false,
        Some("true") => true,
        Some(_) => return Err("callers must be true or false.".to_owned()),
    };
    let app = given.take("app_id").unwrap_or_default();
    let given = given.or_last("1h").with("q", QUANTILES).with("limit", TARGETS_MAX);
    let given = match lists_callers {
        true => given.with("callee", &app),
        false => given.with("app_id", &app).with("operations", OPERATIONS_MAX),
    };
    let response = api.get("calls", &given).await?;
    let mut page = Page::of(api.now, &response);
    if response["unattributed_share"].as_f64().is_some_and(|share| share > 0.0) {
        page.line(format!(
            "Note: {}% of the app's calls belong to no known route.",
            percent(&response["unattributed_share"])
        ));
    }
    let row = |name: &Value, operation: &Value, call: &Value| {
        let [calls, ms] = ["calls_per_request", "ms_per_request"].map(|field| number(call[field].as_f64()));
        format!("{},{},{calls},{ms},{}", quoted(name), quoted(operation), page::statistics(call))
    };
    let title = if lists_callers { "caller" } else { "target" };
    let mut rows = Vec::new();
    for call in items(&response["calls"]) {
        rows.push(row(&call[title], &Value::Null, call));
        rows.extend(items(&call["operations"]).iter().map(|part| row(&call[title], &part["operation"], part)));
    }
    if response["enabled"] == false {
        page.line("This cluster does not store calls.");
    } else if rows.is_empty() {
        page.line("No calls were recorded. They come from the client spans of OpenTelemetry.");
    }
    let header = format!(
        "Rows with an operation are included in the row of their target. Parallel calls overlap in time. Values per \
         request are too low if calls were recorded in only a part of the range.\n\
         {title},operation,calls_per_request,ms_per_request,{STATISTICS}"
    );
    page.list(header, &rows, Omitted::of(&response), "Name a route.");
    Ok(page.finish())
}

pub async fn examples(api: &Api, given: Parameters) -> Outcome {
    let is_of_failures = given.get("kind") != Some("slowest");
    let limit = if is_of_failures { FAILURES_READ } else { EXAMPLES_MAX };
    let response = api.get("exemplars", &given.or_last("1h").with("limit", limit)).await?;
    let mut page = Page::of(api.now, &response);
    if response["error_messages"] == false {
        page.line("Note: This cluster does not store error messages.");
    }
    let all =
        if is_of_failures { one_of_each_error(&response) } else { items(&response["exemplars"]).iter().collect() };
    let row = |example: &&Value| {
        let status = example["status"].as_u64().map(|status| status.to_string()).unwrap_or_default();
        let labels = example["labels"].as_object().into_iter().flatten();
        let labels = labels.map(|(name, value)| format!("{name}:{}", value.as_str().unwrap_or_default()));
        let texts = [
            &example["route"],
            &Vec::from_iter(labels).join(" ").into(),
            &example["trace_id"],
            &example["error_message"],
        ];
        let time = example["timestamp"].as_str().unwrap_or_default();
        format!("{time},{},{status},{}", number(example["response_time_ms"].as_f64()), texts.map(quoted).join(","))
    };
    let rows = Vec::from_iter(all.iter().take(EXAMPLES_MAX).map(row));
    page.line(match (rows.is_empty(), is_of_failures) {
        (true, _) => {
            "No examples were kept. Only requests with a trace ID or an error message can be examples, and a route \
            must be written as `rank` lists it."
        }
        (false, true) => {
            "One example of each kind of error among the latest failures. They say nothing about frequency."
        }
        (false, false) => "The slowest requests that have a trace ID or an error message.",
    });
    let omitted = Omitted::Count((all.len() - rows.len()) as u64);
    page.list("time,ms,status,route,labels,trace_id,message", &rows, omitted, "Name a route.");
    if is_of_failures && response["truncated"] == true {
        page.line(
            "Note: Older failures were not read, and may be of other kinds. Name a route, or use an earlier range.",
        );
    }
    Ok(page.finish())
}

/// Returns the newest failure of each kind in a response of `/v1/exemplars`.
pub fn one_of_each_error(response: &Value) -> Vec<&Value> {
    let mut kept: Vec<&Value> = Vec::new();
    for example in items(&response["exemplars"]) {
        if !kept.iter().any(|other| ["error_group", "status"].iter().all(|field| other[field] == example[field])) {
            kept.push(example);
        }
    }
    kept
}

pub async fn objectives(api: &Api, given: Parameters) -> Outcome {
    let response = api.get("objectives", &given.or_last("30d")).await?;
    let mut page = Page::of(api.now, &response);
    let all = items(&response["objectives"]).iter();
    let mut budgets = Vec::from_iter(
        all.flat_map(|objective| items(&objective["budgets"]).iter().map(move |budget| (objective, budget))),
    );
    let remaining = |budget: &Value| budget["remaining"].as_f64().unwrap_or(1.0);
    budgets.sort_by(|one, other| remaining(one.1).total_cmp(&remaining(other.1)));
    let row = |(objective, budget): &(&Value, &Value)| {
        let names = [&budget["app_id"], &objective["route"], &objective["environment"]].map(quoted).join(",");
        let most = budget.get("bad_count_high").unwrap_or(&budget["bad_count"]);
        let (target, limit) = (&objective["objective"], number(objective["below_ms"].as_f64()));
        format!(
            "{names},{target},{limit},{},{},{most},{}",
            budget["count"],
            budget["bad_count"],
            percent(&budget["remaining"])
        )
    };
    let rows = Vec::from_iter(budgets.iter().map(row));
    if rows.is_empty() {
        page.line("No objective applies to any requests in this range.");
    }
    let header = "A request is bad if it fails, or does not finish within below_ms.\n\
                  app,route,environment,objective_%,below_ms,count,bad,bad_upper_bound,budget_left_%";
    page.list(header, &rows, Omitted::NONE, "Name an app.");
    Ok(page.finish())
}
