//! `hourmark report`: leaves files to `hourmark-report`, and fetches for it the report of a cluster.

mod fetch;
mod sections;
mod tables;

use crate::queries::client::QueryFlags;
use crate::queries::flags::{Range, Schedule, Selection};
use clap::{ArgGroup, Args as _};
use fetch::Request;
use hourmark_console::failure::Outcome;
use hourmark_console::runtime::block_on;
use hourmark_query::request::calendar::Day;

/// The flags of [`hourmark_report::Arguments`] that also apply to a cluster, by their IDs.
const SHARED_FLAGS: [&str; 6] = ["format", "html", "from", "to", "below", "timezone"];

/// The length of a range without a start.
const LAST_DEFAULT: &str = "7d";

/// Summarize files without a server, or a week of a cluster
///
/// Prints the count, rate, errors, average, median, p95, p99 and maximum of each app and route. Reads the same formats as `send`.
/// Several files are read as one run. A file that another one repeats or continues is skipped, even if it is compressed.
///
/// With --cluster, --last or --date, it reads a cluster instead, and also lists the incidents, what got worse since the period before, and
/// the objectives.
///
/// The exit code is 1 if a --fail-if condition is true or cannot be checked, or if lines were rejected.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Conditions:
  A statistic, one of > >= < <=, and a limit, in quotes. The statistics are
  p95 or any other percentile, median, average, min, max, errors, count and
  rate (per second). A condition applies to the total. With the prefix app:
  or route:, it applies to each app or each route. With app=NAME: or
  route=NAME:, it applies to one.

  A limit with a sign, such as +10% or -5%, is a change from --baseline. It
  fails the run only if the change is beyond chance.

Examples:
  hourmark report results.jtl
  zcat access.log.*.gz | hourmark report --exclude '/health*' -o csv
  # Skip the warm-up, and write a page with charts
  hourmark report results.jtl --from 2m --html report.html
  # Compare two runs
  hourmark report new.jtl --baseline old.jtl -o markdown
  # Fail a CI job
  hourmark report k6.json --fail-if 'p95>300ms' --fail-if 'app:errors>1%'
  hourmark report new.json --baseline old.json --fail-if 'route:p95>+10%'
  # Monday to Sunday of a cluster
  hourmark report --date last-week --tz Europe/Berlin --html week.html")]
#[command(
    group = ArgGroup::new("cluster_range").args(["cluster", "last", "date"]).multiple(true).conflicts_with_all(file_flags()),
    group = ArgGroup::new("cluster_filter").args(["prefix", "contains", "hours", "days"]).multiple(true).requires("cluster_range"),
)]
pub struct Arguments {
    #[command(flatten)]
    report: hourmark_report::Arguments,
    /// Read a cluster instead of files. The default range is the last 7 days
    #[arg(long, help_heading = "Cluster")]
    cluster: bool,
    /// Read this time range of a cluster, ending now: 24h, 7d, 2w
    #[arg(long, value_name = "DURATION", help_heading = "Cluster", conflicts_with_all = ["from", "to"])]
    last: Option<String>,
    /// Read one day, week or month of a cluster: 2026-11-22, today, yesterday, last-week (Monday to Sunday) or last-month
    #[arg(long, help_heading = "Cluster", conflicts_with_all = ["last", "from", "to"])]
    date: Option<Day>,
    #[command(flatten)]
    query_flags: QueryFlags,
    #[command(flatten)]
    schedule: Schedule,
    #[command(flatten)]
    selection: Selection,
}

/// Prints the report. For `--html`, `render_page` turns the JSON data of the page into a document.
pub fn run(arguments: &Arguments, render_page: fn(&str) -> String) -> Outcome {
    let Arguments { report, cluster, last, date, query_flags, schedule, selection } = arguments;
    if !cluster && last.is_none() && date.is_none() {
        return hourmark_report::run(report, render_page);
    }
    let is_open = date.is_none() && report.from.is_none() && report.to.is_none();
    let last = last.clone().or(is_open.then(|| LAST_DEFAULT.to_owned()));
    let range = Range::new(*date, report.from.clone(), report.to.clone(), last, report.fields.timezone.clone());
    block_on(async {
        let request = Request::new(query_flags, report, &range, schedule, selection)?;
        let found = request.report().await?;
        found.print(report.format)?;
        let Some(path) = &report.html else { return Ok(()) };
        let curves = request.curves(&found).await?;
        hourmark_report::write_page(path, &render_page(&found.page_data(curves)), &[])
    })
}

/// Returns the IDs of the flags that only apply to files.
fn file_flags() -> Vec<clap::Id> {
    let command = hourmark_report::Arguments::augment_args(clap::Command::new("report"));
    command
        .get_arguments()
        .map(|flag| flag.get_id().clone())
        .filter(|id| !SHARED_FLAGS.contains(&id.as_str()))
        .collect()
}
