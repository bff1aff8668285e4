//! `hourmark top`: ranks all apps by a figure, or by how it has changed.

mod show;

use crate::failure::{Exit, Failure, Outcome};
use crate::output;
use crate::output::screen::Screen;
use crate::output::statistics::Statistic;
use crate::output::times::Times;
use crate::output::{Format, Output, json};
use crate::process::tell;
use crate::queries::client::{QueryClient, QueryFlags, unreadable};
use crate::queries::flags::{Compare, Measures, Parameters, Range, Selection, as_flags};
use crate::queries::hints;
use serde_json::value::RawValue;
use show::{Top, View};

/// Nodes give no more apps a curve.
const CURVES_MAX: u16 = 200;

/// Rank all apps: the slowest, the busiest, or those that got slower
///
/// Shows the worst first, and all selected apps merged into one. Without a range it is of the last hour.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark top                                     the slowest of the last hour, by p99
  hourmark top --compare week --by p95_change      which got slower this week
  hourmark top --by count --from yesterday --to today --tz Europe/Paris
  hourmark top --by below --below 300 --slo 99.9 --last 30d --prefix shop-
  watch hourmark top

A change is the `same` if it is within the bounds of both estimates. Few events vary a lot: see
--count-min. Tables are rounded and leave out columns that do not fit; JSON and CSV have all.
`hourmark export` writes all apps to a file. Exit code 3: no events in the range.")]
pub struct Arguments {
    /// count, sum, average, min, median, max, a percentile, below, apdex or name; with --compare also a figure's change, as in
    /// p95_change
    #[arg(long, value_name = "FIGURE", default_value = "p99")]
    by: String,
    /// Compare with the same range an hour, a day or a week before; without a range, of the last one
    #[arg(long, value_enum, value_name = "WITH")]
    compare: Option<Compare>,
    /// How many apps, up to 1000
    #[arg(short = 'n', long, value_name = "NUMBER", default_value_t = 15, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// The smallest or the largest first [default: the worst]
    #[arg(long, value_parser = ["asc", "desc"])]
    order: Option<String>,
    /// Leave out apps with fewer events in the range
    #[arg(long, value_name = "NUMBER")]
    count_min: Option<u64>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    measures: Measures,
    #[command(flatten)]
    asking: QueryFlags,
}

impl Arguments {
    /// What is asked, apart from the range and how many apps.
    fn ranking(&self) -> Parameters {
        let own = vec![
            ("by", Some(self.by.clone()).filter(|by| by != "p99")),
            ("order", self.order.clone()),
            ("count_min", self.count_min.map(|count| count.to_string())),
        ];
        [own, self.selection.parameters(), self.measures.parameters()].concat()
    }
}

/// Asks and prints the answer.
pub async fn run(arguments: &Arguments) -> Outcome {
    let Arguments { by, compare, limit, range, selection, .. } = arguments;
    let (asker, clock) = (QueryClient::new(&arguments.asking)?, range.clock());
    let (format, screen) = (arguments.output.format(), Screen::of_stdout());
    let shown = by.strip_suffix("_change").unwrap_or(by);
    let shown = if Statistic::named(shown).is_some() { shown } else { "p99" };
    let has_curves = format == Format::Table && screen.has_charts && *limit <= CURVES_MAX && compare.is_none();
    let size = vec![("limit", Some(limit.to_string())), ("curve", has_curves.then(|| shown.to_owned()))];
    let answer: Box<RawValue> =
        asker.get("top", [arguments.ranking(), range.parameters(*compare), size].concat()).await?;
    let top: Top = serde_json::from_str(answer.get()).map_err(unreadable)?;
    if top.total.is_none() {
        if let Some(cut) = top.cut.as_ref().filter(|_| top.from == top.to) {
            return Err(Failure::new(Exit::NotFound, format!("nothing was read\n{}", clock.cut(cut))));
        }
        let kept = vec![("compare", compare.map(|compare| compare.name().to_owned())), ("tz", range.zone())];
        let again = format!("top{}{}", as_flags(&kept), as_flags(&arguments.ranking()));
        let hint = hints::for_range(&asker, selection, &clock, *compare, &again).await;
        let range = clock.range(&Times { from: top.from, to: top.to });
        let whose = as_flags(&selection.parameters());
        let whose = if whose.is_empty() { whose } else { format!(" of apps with{whose}") };
        return Err(Failure::new(Exit::NotFound, format!("no events{whose} {range}{hint}")));
    }
    let cut = top.cut.clone();
    let has_quantiles = arguments.measures.quantiles.is_some();
    output::print(&match format {
        Format::Json => json(&answer),
        Format::Csv => show::csv(&top),
        Format::Table => View { by, has_quantiles, clock: &clock, screen }.table(top),
    })?;
    cut.iter().for_each(|cut| tell(clock.cut(cut)));
    // Who has not chosen a question yet may not know what can be asked.
    if screen.is_seen && format == Format::Table && compare.is_none() && as_flags(&arguments.ranking()).is_empty() {
        tell(format_args!("Which got slower: {}", asker.command("top --compare week --by p95_change")));
    }
    Ok(())
}
