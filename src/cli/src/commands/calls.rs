//! `hourmark calls`: lists the outgoing calls of an app, its callers, or all calls.

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::Range;
use hourmark_console::failure::{Exit, Failure, Outcome, unreadable};
use hourmark_console::output::screen::Screen;
use hourmark_console::output::table::{Column, NEEDED};
use hourmark_console::output::{self, Format, Output, json, table};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_query::calls::Calls;
use hourmark_table::csv::Dialect;
use hourmark_table::{Cut, Row, Times, to_csv};
use serde::Deserialize;
use serde_json::value::RawValue;

/// List the databases, queues, hosts and apps that an app calls
///
/// The targets that take the most time come first. Without an app, it lists the calls of all apps. The default range is the last hour.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark calls payments --last 15m
  hourmark calls payments --callers

The exit code is 3 if there is nothing to list in the range.")]
pub struct Arguments {
    /// App name
    #[arg(value_name = "APP", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    app: Option<String>,
    /// List the calls to the app instead
    #[arg(long, requires = "app")]
    callers: bool,
    /// Number of rows to show, up to 10000
    #[arg(short = 'n', long, value_name = "NUMBER", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    limit: u16,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    query_flags: QueryFlags,
}

#[derive(Deserialize)]
struct List {
    #[serde(flatten)]
    times: Times,
    calls: Vec<Calls>,
    truncated: bool,
    enabled: bool,
    cut: Option<Cut>,
}

/// Fetches and prints the list.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let Arguments { app, callers, limit, range, .. } = arguments;
    let (parameter, direction) = if *callers { ("callee", "to") } else { ("app_id", "of") };
    let mut parameters = range.parameters(None);
    parameters.extend([(parameter, app.clone()), ("limit", Some(limit.to_string()))]);
    let response: Box<RawValue> = QueryClient::new(&arguments.query_flags)?.get("calls", parameters).await?;
    let list: List = serde_json::from_str(response.get()).map_err(unreadable)?;
    if !list.enabled {
        tell("note: new calls are not stored; to store them, run `hourmark settings --calls on`");
    }
    let clock = range.clock();
    let subject =
        app.as_ref().map_or(String::new(), |app| format!("{direction} app {app:?} ")) + &clock.range(&list.times);
    let Some(first) = list.calls.first() else {
        let message = format!("no calls {subject}: calls come from OTLP client spans, and from POST /v1/calls");
        return Err(Failure::new(Exit::NotFound, message));
    };
    let screen = Screen::of_stdout();
    output::print(&match arguments.output.format() {
        Format::Json => json(&response),
        Format::Csv => to_csv(Dialect::Unix, &first.cells(), list.calls.iter().map(Row::cells)),
        Format::Table => screen.wrap(&format!("Calls {subject}")) + &table(&list.calls, &screen),
    })?;
    list.cut.iter().for_each(|cut| tell(clock.cut(cut)));
    if list.truncated {
        tell(format_args!("note: the list has more than {limit} rows; use a higher --limit"));
    }
    Ok(())
}

fn table(calls: &[Calls], screen: &Screen) -> String {
    let name = |Calls { dependency, .. }: &Calls| {
        format!("{} > {}", dependency.caller, dependency.app_id.as_ref().unwrap_or(&dependency.target))
    };
    let via = |Calls { dependency, .. }: &Calls| {
        dependency.app_id.as_ref().map_or(String::new(), |_| dependency.target.clone())
    };
    let column = |title: &str, rank: u8, decimals: usize, value: fn(&Calls) -> Option<f64>| {
        Column::right(
            title,
            rank,
            calls.iter().map(|one| value(one).map_or("-".to_owned(), |value| format!("{value:.decimals$}"))),
        )
    };
    let columns = [
        column("count", NEEDED, 0, |one| Some(one.measured.numbers.count as f64)),
        column("errors", NEEDED, 0, |one| Some(one.measured.numbers.error_count? as f64)),
        column("median ms", 1, 1, |one| Some(one.measured.numbers.median_ms.as_f64())),
        column("p99 ms", 2, 1, |one| Some(one.measured.numbers.quantiles.last()?.value_ms.as_f64())),
        column("calls/request", 3, 2, |one| one.dependency.calls_per_request),
        column("ms/request", 3, 1, |one| one.dependency.ms_per_request),
        Column::left("via", 4, calls.iter().map(via)),
    ];
    table::text(&Column::left("caller > target", NEEDED, calls.iter().map(name)), &columns, screen)
}
