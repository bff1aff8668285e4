//! `hourmark calls`: lists the outgoing calls of an app, its callers, or all calls.

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::Range;
use hourmark_console::failure::{Exit, Failure, Outcome, unreadable};
use hourmark_console::output::screen::Screen;
use hourmark_console::output::table::{Column, NEEDED};
use hourmark_console::output::{self, Format, Output, json, table};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_query::calls::{CallsResponse, CallsRow};
use hourmark_result_rows::csv::Dialect;
use hourmark_result_rows::{Row, Topic, to_csv};
use serde_json::value::RawValue;

/// A smaller share of unattributed calls gets no note.
const NOTICEABLE_SHARE: f64 = 0.01;

/// List the databases, queues, hosts and apps that an app calls
///
/// The targets that take the most time come first. Without an app, it lists the calls of all apps. The default range is the last hour.
/// The databases and RPC services of one app are broken down by operation.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark calls payments --last 15m
  hourmark calls payments --operations 50
  hourmark calls payments --route 'POST /charges'
  hourmark calls payments --callers

The exit code is 3 if there is nothing to list in the range.")]
pub struct Arguments {
    /// App name
    #[arg(value_name = "APP", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    app: Option<String>,
    /// List the calls to the app instead
    #[arg(long, requires = "app")]
    callers: bool,
    /// List only the calls that this route makes
    #[arg(long, value_name = "ROUTE", requires = "app", conflicts_with = "callers")]
    route: Option<String>,
    /// Number of operations to show for each target [default: 5; 0 for CSV]
    #[arg(long, value_name = "NUMBER", requires = "app", conflicts_with = "callers", value_parser = clap::value_parser!(u16).range(0..=1000))]
    operations: Option<u16>,
    /// Number of targets to show, up to 10000
    #[arg(short = 'n', long, value_name = "NUMBER", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    limit: u16,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    query_flags: QueryFlags,
}

/// Fetches and prints the list.
pub fn run(arguments: &Arguments) -> Outcome {
    arguments.range.tell_if_empty();
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let Arguments { app, callers, route, operations, limit, range, .. } = arguments;
    let (parameter, direction) = if *callers { ("callee", "to") } else { ("app_id", "of") };
    let mut parameters = range.parameters(None);
    parameters.extend([(parameter, app.clone()), ("route", route.clone()), ("limit", Some(limit.to_string()))]);
    parameters.push(("operations", operations.map(|count| count.to_string())));
    let response: Box<RawValue> = QueryClient::new(&arguments.query_flags)?.get("calls", parameters).await?;
    let mut list: CallsResponse = serde_json::from_str(response.get()).map_err(unreadable)?;
    // The rows of operations would change the sums of a program that does not expect them.
    if matches!(arguments.output.format(), Format::Csv) && operations.is_none() {
        list.calls.iter_mut().for_each(|entry| entry.operations = Default::default());
    }
    if !list.enabled {
        tell("note: new calls are not stored; to store them, run `hourmark settings --calls on`");
    }
    let clock = range.clock();
    let mut notes = list.caveats.notes(&clock);
    notes.take(Topic::Gap).for_each(tell);
    let subject = [
        route.as_ref().map_or(String::new(), |route| format!("of route {route:?} ")),
        app.as_ref().map_or(String::new(), |app| format!("{direction} app {app:?} ")),
        clock.range(&list.times),
    ]
    .concat();
    if let Some(share) = list.unattributed_share.filter(|share| *share >= NOTICEABLE_SHARE) {
        tell(format_args!(
            "note: {:.0}% of the app's calls arrived without their request. The numbers per request include an estimate of the \
             route's part, but a slow route may make further calls. Omit --route to see all calls.",
            100.0 * share
        ));
    }
    let rows = CallsRow::all(&list.calls);
    let Some(first) = rows.first() else {
        let hint = match list.unattributed_share {
            Some(_) => {
                "check the route's name with `hourmark top --group-by route`, or omit --route to see all calls of the app"
            }
            None => "calls come from OTLP client spans, and from POST /v1/calls",
        };
        let seen = if list.caveats.gaps.is_empty() { "" } else { "visible " };
        let message = format!("no {seen}calls {subject}: {hint}");
        return Err(Failure::new(Exit::NotFound, message));
    };
    let screen = Screen::of_stdout();
    output::print(&match arguments.output.format() {
        Format::Json => json(&response),
        Format::Csv => to_csv(Dialect::Unix, &first.cells(), rows.iter().map(Row::cells)),
        Format::Table => screen.wrap(&format!("Calls {subject}")) + &table(&rows, &screen),
    })?;
    notes.rest().for_each(tell);
    if list.truncated {
        tell(format_args!("note: the list has more than {limit} rows; use a higher --limit"));
    }
    if list.calls.iter().any(|entry| entry.operations.more_operations) {
        tell("note: some targets have more operations; use a higher --operations");
    }
    Ok(())
}

fn table(calls: &[CallsRow<'_>], screen: &Screen) -> String {
    let name = |CallsRow { dependency, operation, .. }: &CallsRow<'_>| match operation {
        Some(operation) => format!("  {operation}"),
        None => format!("{} > {}", dependency.caller, dependency.app_id.as_ref().unwrap_or(&dependency.target)),
    };
    let via = |CallsRow { dependency, operation, .. }: &CallsRow<'_>| {
        if dependency.app_id.is_some() && operation.is_none() { dependency.target.clone() } else { String::new() }
    };
    let column = |title: &str, rank: u8, decimals: usize, value: fn(&CallsRow<'_>) -> Option<f64>| {
        Column::right(
            title,
            rank,
            calls.iter().map(|one| value(one).map_or("-".to_owned(), |value| format!("{value:.decimals$}"))),
        )
    };
    let columns = [
        column("count", NEEDED, 0, |one| Some(one.measured.numbers.count as f64)),
        column("errors", NEEDED, 0, |one| Some(one.measured.numbers.error_count? as f64)),
        column("median ms", 1, 1, |one| Some(one.measured.numbers.known(one.measured.numbers.median_ms)?.as_f64())),
        column("p99 ms", 2, 1, |one| {
            Some(one.measured.numbers.known(one.measured.numbers.quantiles.last()?.value_ms)?.as_f64())
        }),
        column("calls/request", 3, 2, |one| one.per_request.calls_per_request),
        column("ms/request", 3, 1, |one| one.per_request.ms_per_request),
        Column::left("via", 4, calls.iter().map(via)),
    ];
    table::text(&Column::left("caller > target", NEEDED, calls.iter().map(name)), &columns, screen)
}
