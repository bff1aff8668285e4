//! The tools `calls`, `examples` and `objectives`.

use super::api::{Api, Parameters};
use super::page::{self, Omitted, Outcome, Page, number, percent, quoted, quoted_or_empty};
use super::responses::Response as _;
use hourmark_admin_api::{AppBudget, ObjectiveDefinition, ObjectiveList};
use hourmark_query::calls::{Calls, CallsResponse, PerRequest};
use hourmark_query::exemplars::{ExemplarView, ExemplarsResponse};
use hourmark_result_rows::{Measured, SloState};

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
    let given = given.or_last("1h").with_quantiles()?.with("limit", TARGETS_MAX);
    let given = match lists_callers {
        true => given.with("callee", &app),
        false => given.with("app_id", &app).with("operations", OPERATIONS_MAX),
    };
    let response: CallsResponse = api.get(&given).await?;
    let mut page = Page::of(api.now, &response.context());
    if response.unattributed_share.is_some_and(|share| share > 0.0) {
        page.line(format!(
            "Note: {}% of the app's calls belong to no known route.",
            percent(response.unattributed_share)
        ));
    }
    let row = |name: &str, operation: Option<&str>, per_request: &PerRequest, measured: &Measured| {
        let [calls, ms] = [per_request.calls_per_request, per_request.ms_per_request].map(number);
        format!("{},{},{calls},{ms},{}", quoted(name), quoted_or_empty(operation), page::statistics(measured))
    };
    let title = if lists_callers { "caller" } else { "target" };
    let mut rows = Vec::new();
    for Calls { dependency, measured, operations } in &response.calls {
        let name = if lists_callers { &dependency.caller } else { &dependency.target };
        rows.push(row(name, None, &dependency.per_request, measured));
        let parts = operations.operations.iter();
        rows.extend(parts.map(|part| row(name, Some(&part.operation), &part.per_request, &part.measured)));
    }
    if !response.enabled {
        page.line("This cluster does not store calls.");
    } else if rows.is_empty() {
        page.none("No calls were recorded. They come from the client spans of OpenTelemetry.");
    }
    let titles = response.calls.first().map(|first| page::titles("", &first.measured)).unwrap_or_default();
    let header = format!(
        "Rows with an operation are included in the row of their target. Parallel calls overlap in time. Values per \
         request are too low if calls were recorded in only a part of the range.\n\
         {title},operation,calls_per_request,ms_per_request,{titles}"
    );
    page.list(header, &rows, Omitted::of(response.truncated), "Name a route.");
    Ok(page.finish())
}

pub async fn examples(api: &Api, given: Parameters) -> Outcome {
    let is_of_failures = given.get("kind") != Some("slowest");
    let limit = if is_of_failures { FAILURES_READ } else { EXAMPLES_MAX };
    let response: ExemplarsResponse = api.get(&given.or_last("1h").with("limit", limit)).await?;
    let mut page = Page::of(api.now, &response.context());
    if !response.error_messages {
        page.line("Note: This cluster does not store error messages.");
    }
    let all = if is_of_failures { one_of_each_error(&response) } else { response.exemplars.iter().collect() };
    let row = |example: &&ExemplarView| {
        let status = example.status.map(|status| status.to_string()).unwrap_or_default();
        let labels = Vec::from_iter(example.labels.iter().map(|(name, value)| format!("{name}:{value}"))).join(" ");
        let texts =
            [example.route.as_deref(), Some(&labels), example.trace_id.as_deref(), example.error_message.as_deref()];
        let ms = number((!example.untimed).then_some(example.response_time_ms));
        format!("{},{ms},{status},{}", example.timestamp, texts.map(quoted_or_empty).join(","))
    };
    let rows = Vec::from_iter(all.iter().take(EXAMPLES_MAX).map(row));
    if rows.is_empty() {
        page.none(
            "No examples were kept. Only requests with a trace ID or an error message can be examples, and a route \
            must be written as `rank` lists it.",
        );
    } else if is_of_failures {
        page.line("One example of each kind of error among the latest failures. They say nothing about frequency.");
    } else {
        page.line("The slowest requests that have a trace ID or an error message.");
    }
    let omitted = Omitted::Count((all.len() - rows.len()) as u64);
    page.list("time,ms,status,route,labels,trace_id,message", &rows, omitted, "Name a route.");
    if is_of_failures && response.truncated {
        page.line(
            "Note: Older failures were not read, and may be of other kinds. Name a route, or use an earlier range.",
        );
    }
    Ok(page.finish())
}

/// Returns the newest failure of each kind in a response of `/v1/exemplars`.
pub fn one_of_each_error(response: &ExemplarsResponse) -> Vec<&ExemplarView> {
    let mut kept: Vec<&ExemplarView> = Vec::new();
    for example in &response.exemplars {
        if !kept.iter().any(|other| other.error_group == example.error_group && other.status == example.status) {
            kept.push(example);
        }
    }
    kept
}

pub async fn objectives(api: &Api, given: Parameters) -> Outcome {
    let given = given.or_last("30d");
    let response: ObjectiveList = api.get(&given).await?;
    let mut page = Page::of(api.now, &response.context());
    let all = response.objectives.iter();
    let mut budgets =
        Vec::from_iter(all.flat_map(|status| status.budgets.iter().flatten().map(|app| (&status.definition, app))));
    budgets.sort_by(|one, other| one.1.budget.worst_first(&other.1.budget));
    let row = |(definition, AppBudget { app_id, budget }): &(&ObjectiveDefinition, &AppBudget)| {
        let names = [Some(app_id.as_str()), definition.route.as_deref(), definition.environment.as_deref()];
        let verdict = match budget.undecided_reason {
            Some(reason) => format!("undecided: {}", reason.words()),
            None => budget.state.map_or("no requests", SloState::as_str).to_owned(),
        };
        let [low, high] = budget.bad_bounds();
        // An undecided budget has only bounds.
        let bad = [budget.remaining.map(|_| budget.bad_count), budget.state.map(|_| low), budget.state.map(|_| high)];
        format!(
            "{},{:?},{},{verdict},{},{},{},{},{},{},{}",
            names.map(quoted_or_empty).join(","),
            definition.objective,
            number(definition.below_ms),
            budget.count,
            budget.without_outcome.unwrap_or(0),
            budget.lost().unwrap_or(0),
            budget.staging_count.unwrap_or(0),
            bad.map(|count| count.map(|count| count.to_string()).unwrap_or_default()).join(","),
            percent(budget.remaining),
            quoted_or_empty(definition.service_hours.as_ref().map(ToString::to_string).as_deref())
        )
    };
    let rows = Vec::from_iter(budgets.iter().map(row));
    if rows.is_empty() {
        page.none("No objective applies to any requests in this range.");
    }
    let header = "A request is bad if it fails, or does not finish within below_ms. The app's requests in_staging are left out, \
                  but the count of a route may include some.\n\
                  app,route,environment,objective_%,below_ms,verdict,count,without_outcome,lost,in_staging,bad,bad_lower_bound,\
                  bad_upper_bound,budget_left_%,service_hours";
    page.list(header, &rows, Omitted::NONE, "Name an app.");
    Ok(page.finish())
}
