//! `hourmark compare`: fetches the rollups of two versions, and leaves the output and the conditions to `hourmark-report`.

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::{Range, Schedule};
use crate::queries::{hints, notes};
use clap::builder::NonEmptyStringValueParser;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::LabelName;
use hourmark_query::response::labels::LabelValuesResponse;
use hourmark_report::{Condition, Format, VersionPair, compare_versions};
use std::cmp::Reverse;

/// An error names at most this many versions, the busiest first.
const LISTED_MAX: usize = 20;

/// Compare two versions of an app, route by route
///
/// Selects events by their label `version`, and prints the same report as `report --baseline`. The default range is the last 24 hours.
///
/// The exit code is 1 if a --fail-if condition is true, if missing requests could make it true, or if it cannot be checked. If a version
/// has no events, it is 1 with --fail-if, and otherwise 3.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Conditions:
  See `hourmark help report`. A limit with a sign is relative to the baseline:
  'errors>+50%' is true if an error rate of 2% rises above 3%, and the change
  is beyond chance. For the app's errors and response times, such a condition
  weights the baseline to the new version's mix of routes. The tables do not.

Examples:
  hourmark compare checkout --version 1.5.0 --baseline 1.4.2
  # Stop a canary that fails more often, is slower, or has too few requests
  hourmark compare checkout --version 1.5.0 --baseline 1.4.2 --last 15m \\
    --fail-if 'errors>+1%' --fail-if 'p95>+20%' --fail-if 'count<1000'")]
pub struct Arguments {
    /// App name, as listed by `hourmark apps`
    #[arg(value_name = "APP", value_parser = NonEmptyStringValueParser::new())]
    app: String,
    /// The new version. `hourmark labels APP version` lists the versions
    #[arg(long = "version", value_name = "NEW", value_parser = NonEmptyStringValueParser::new())]
    current: String,
    /// The version to compare it with
    #[arg(long, value_name = "OLD", value_parser = NonEmptyStringValueParser::new())]
    baseline: String,
    /// Exit with 1 if this condition is true, such as 'errors>+1%' or 'route:p95>+10%'. Can be repeated
    #[arg(long, value_name = "CONDITION")]
    fail_if: Vec<Condition>,
    #[command(flatten)]
    noise: hourmark_report::NoiseLimit,
    /// Output format [default: table in a terminal or under `watch`, otherwise json]
    #[arg(short = 'o', long = "output", value_name = "FORMAT", value_enum)]
    format: Option<Format>,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    schedule: Schedule,
    #[command(flatten)]
    query_flags: QueryFlags,
}

/// Prints the comparison, and checks the conditions.
pub fn run(arguments: &Arguments) -> Outcome {
    arguments.range.tell_if_empty();
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let Arguments { app, current, baseline, fail_if, range, .. } = arguments;
    let client = QueryClient::new(&arguments.query_flags)?;
    let mut parameters = [range.parameters(None), arguments.schedule.parameters()].concat();
    parameters.extend([
        ("app_id", Some(app.clone())),
        ("version", Some(current.clone())),
        ("baseline", Some(baseline.clone())),
        ("rollups", Some("true".to_owned())),
    ]);
    let pair: VersionPair = client.get("compare", parameters).await?;
    // A report is not printed, because its conditions could say that they have passed.
    if client.lacks_quarantined() && !fail_if.is_empty() {
        return Err(Failure::new(Exit::Failed, "the conditions cannot be checked while events are quarantined"));
    }
    let clock = range.clock();
    let selected = if arguments.schedule.is_empty() { "" } else { "in the selected hours " };
    let times = format!("{selected}{}", clock.range(&pair.times));
    pair.caveats.notes(&clock).rest().for_each(tell);
    if pair.current.has_overflow || pair.baseline.has_overflow {
        tell("note: some events of the app count in (other) instead of their route or version");
    }
    if pair.buckets.is_some() {
        tell(format_args!("note: {}", notes::FROM_BUCKETS));
    }
    match compare_versions(pair, &arguments.noise.applied_to(fail_if), arguments.format) {
        Err(Failure { exit: Exit::NotFound, message }) => {
            let exit = if fail_if.is_empty() { Exit::NotFound } else { Exit::Failed };
            let hint = list_versions(&client, app, range).await;
            Err(Failure::new(exit, format!("{message} {times}{hint}")))
        }
        outcome => outcome,
    }
}

/// Returns lines that name the versions in the range. Each begins with its line break.
async fn list_versions(client: &QueryClient<'_>, app: &str, range: &Range) -> String {
    let list = client.labels(app, Some(LabelName::VERSION), range.parameters(None)).await;
    let Ok(LabelValuesResponse { values: mut entries, .. }) = list else { return String::new() };
    if entries.is_empty() {
        let hint = hints::for_app(client, app, &range.clock()).await;
        return format!("\nNo event of the app has the label \"version\" in this range.{hint}");
    }
    entries.sort_by_key(|entry| Reverse(entry.count));
    let names: Vec<String> = entries.iter().take(LISTED_MAX).map(|entry| format!("{:?}", entry.value)).collect();
    let rest = if entries.len() > LISTED_MAX { ", and more" } else { "" };
    format!("\nVersions in this range: {}{rest}", names.join(", "))
}
