//! `hourmark query`: shows the rollups of an app, step by step or for a whole range.

mod fetch;
mod show;
#[cfg(test)]
mod tests;

use crate::failure::{Exit, Failure, Outcome};
use crate::output;
use crate::output::screen::Screen;
use crate::output::times::{Cut, Step};
use crate::output::{Format, Output};
use crate::process::tell;
use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::{Compare, Measures, Range};
use crate::queries::hints;
use show::View;

/// Show the rollups of an app
///
/// Count, sum, average, minimum and maximum are exact; quantiles are within the cluster's relative accuracy (1 % by default).
/// An answer contains every event that was acked before the question, whichever node is asked, the running hour included.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark query checkout                                      every hour with events
  hourmark query checkout --last 24h                           with a curve on a terminal
  hourmark query checkout --from yesterday --to today --tz Europe/Paris
  hourmark query checkout --from 2026-11-01 --step day         day by day, merged on the server
  hourmark query checkout --compare week                       the last 7 days and the 7 before
  hourmark query checkout --last 30d --step total --below 300 --slo 99.9
  hourmark query checkout --step total --quantiles 0.5,0.999 -o json

An hour is open (still runs), sealed, or amended (late events came after it was sealed). Tables are
rounded and leave out columns that do not fit; JSON and CSV have all, with times in UTC.
Exit code 3: no such app, or no events in the range.")]
pub struct Arguments {
    /// The app; `hourmark apps` lists them
    #[arg(value_name = "APP")]
    app: String,
    /// What each rollup is of; weeks begin on Monday, 15m needs `hourmark settings --window 15m` [default: hour]
    #[arg(long, value_enum)]
    step: Option<Step>,
    /// Compare the total with that of an hour, a day or a week before; without a range, of the last one
    #[arg(long, value_enum, value_name = "WITH")]
    compare: Option<Compare>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    measures: Measures,
    #[command(flatten)]
    asking: QueryFlags,
}

/// Asks and prints the answer.
pub async fn run(arguments: &Arguments) -> Outcome {
    let Arguments { app, range, .. } = arguments;
    if app.is_empty() {
        return Err(Failure::new(Exit::Usage, "no app has an empty id; `hourmark apps` lists those that have events"));
    }
    let step = match (arguments.step, arguments.compare) {
        (None | Some(Step::Total), Some(_)) => Step::Total,
        (Some(_), Some(_)) => return Err(Failure::new(Exit::Usage, "--compare is of totals: leave out --step")),
        (step, None) => step.unwrap_or(Step::Hour),
    };
    let (asker, clock) = (QueryClient::new(&arguments.asking)?, range.clock());
    let found = match fetch::rollups(&asker, arguments, step).await {
        Err(Failure { exit: exit @ Exit::NotFound, message }) => {
            return Err(Failure::new(exit, message + &hints::for_app(&asker, app, &clock).await));
        }
        found => found?,
    };
    let has_quantiles = arguments.measures.quantiles.is_some();
    let format = arguments.output.format();
    // Programs find the rollups under the name of the step that they asked for.
    let is_in_hours =
        step == Step::Quarter && format == Format::Table && found.cut.as_ref().is_some_and(Cut::is_in_hours);
    let shown = if is_in_hours { Step::Hour } else { step };
    let view = View { app, step: shown, has_quantiles, clock: &clock, screen: Screen::of_stdout() };
    output::print(&view.render(&found, format)?)?;
    if let Some(cut) = &found.cut {
        tell(fetch::note(&asker, arguments, step, cut).await);
    }
    Ok(())
}
