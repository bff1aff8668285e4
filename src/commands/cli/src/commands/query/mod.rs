//! `hourmark query`: shows the rollups of an app, step by step or for a whole range.

mod fetch;
mod show;
#[cfg(test)]
mod tests;

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::{Compare, Filter, Measures, Range};
use crate::queries::uncounted::Uncounted;
use crate::queries::{hints, notes};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::screen::Screen;
use hourmark_console::output::times::Step;
use hourmark_console::output::{Format, Output};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_result_rows::{Cut, Topic};
use show::View;

/// Show an app's response times and errors over time
///
/// Count, sum, average, minimum and maximum are exact. Quantiles are within the cluster's relative accuracy (1% by default).
/// The result includes every event that was acknowledged before the query, even in the current hour.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Every hour that has events
  hourmark query checkout
  # The hours of one day, and one of them
  hourmark query checkout --date 2026-11-22
  hourmark query checkout --date 2026-11-22 --hour 20
  # The last 24 hours, with a chart in a terminal
  hourmark query checkout --last 24h
  hourmark query checkout --from yesterday --to today --tz Europe/Paris
  # The failed requests of one route, minute by minute
  hourmark query checkout --step 1m --route 'POST /pay' --outcome error
  # Only one version
  hourmark query checkout --step 1m --label version:1.5.0
  # One row per day
  hourmark query checkout --from 2026-11-01 --step day
  # The last 7 days compared with the 7 days before
  hourmark query checkout --compare week
  # Business hours only
  hourmark query checkout --last 30d --step total \\
    --hours 9-17 --days mon-fri --tz Europe/Berlin
  # Error budget: 99.9% of requests should take less than 300 ms
  hourmark query checkout --last 30d --step total --below 300 --slo 99.9
  hourmark query checkout --step total --quantiles p50,p99.9 -o json

An hour is `open` until the allowed lateness has passed (one hour by default), then `sealed`, and `amended` if late events arrive \
afterwards. Results always include late events. Tables round values and omit columns that do not fit. JSON and CSV are complete, with times in UTC.

The exit code is 3 if the app is unknown or has no events in the range.")]
pub struct Arguments {
    /// App name, as listed by `hourmark apps`
    #[arg(value_name = "APP")]
    app: String,
    /// Time span of each row. Weeks start on Monday. 1m and 5m work for recent data, and their default range is the last hour.
    /// 15m for older data requires `hourmark settings --window 15m` [default: hour]
    #[arg(long, value_enum)]
    step: Option<Step>,
    /// Compare the total with the previous range of equal length, or with the same range an hour, a day or a week earlier. The default
    /// range is then the last hour, day or week
    #[arg(long, value_enum, value_name = "PERIOD")]
    compare: Option<Compare>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    measures: Measures,
    #[command(flatten)]
    query_flags: QueryFlags,
}

/// Runs the query and prints the result.
pub fn run(arguments: &Arguments) -> Outcome {
    arguments.range.tell_if_empty();
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let Arguments { app, range, filter, .. } = arguments;
    if app.is_empty() {
        return Err(Failure::new(Exit::Usage, "the app name is empty; run `hourmark apps` to list the apps"));
    }
    let step = match (arguments.step, arguments.compare) {
        (None | Some(Step::Total), Some(_)) => Step::Total,
        (Some(_), Some(_)) => return Err(Failure::new(Exit::Usage, "--compare only compares totals; remove --step")),
        (step, None) => step.unwrap_or(Step::Hour),
    };
    let (client, clock) = (QueryClient::new(&arguments.query_flags)?, range.clock());
    let found = match fetch::rollups(&client, arguments, step).await {
        Err(Failure { exit: exit @ Exit::NotFound, message }) => {
            let hint = hints::for_events(&client, app, filter, fetch::time_range(arguments, step), &clock).await;
            return Err(Failure::new(exit, message + &Uncounted::of_app(&client, app).await.hint() + &hint));
        }
        found => found?,
    };
    let has_quantiles = arguments.measures.quantiles.is_some();
    let format = arguments.output.format();
    // Programs find the rollups under the name of the step that they requested.
    let is_in_hours =
        step == Step::Quarter && format == Format::Table && found.caveats.cut.as_ref().is_some_and(Cut::is_in_hours);
    let shown = if is_in_hours { Step::Hour } else { step };
    let has_zone = arguments.range.tz.is_some();
    let view = View { app, filter, step: shown, has_quantiles, has_zone, clock: &clock, screen: Screen::of_stdout() };
    output::print(&view.render(&found, format)?)?;
    let mut caveats = found.caveats.notes(&clock);
    // The fetch has printed the note about the hours, and that about the range gets a hint.
    caveats.take(Topic::Hours);
    caveats.take(Topic::Range);
    if let Some(cut) = &found.caveats.cut {
        tell(fetch::note(&client, arguments, step, cut).await);
    }
    caveats.rest().for_each(tell);
    // JSON output passes on rollups that this version cannot parse.
    let rows = found.rows().unwrap_or_default();
    let measured = Vec::from_iter(rows.iter().map(|row| &row.measured));
    let has_buckets = measured.iter().any(|row| row.numbers.from_buckets);
    let notes = [
        notes::estimates(&measured),
        notes::untimed(&measured),
        notes::overflow(found.overflowed, filter, None),
        has_buckets.then(|| format!("note: {}", notes::FROM_BUCKETS)),
    ];
    notes.into_iter().flatten().for_each(tell);
    Ok(())
}
