//! `hourmark compare`: fetches the rollups of two groups, and leaves the output and the conditions to `hourmark-report`.

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::{Parameters, Range, Schedule, parse_label};
use crate::queries::{hints, notes};
use clap::builder::NonEmptyStringValueParser;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::{Label, LabelName, format_duration, parse_duration};
use hourmark_query::response::labels::LabelValuesResponse;
use hourmark_report::{Condition, Format, GroupPair, awaited, compare_groups, label_of};
use hourmark_result_rows::Coverage;
use std::cmp::Reverse;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// An error names at most this many values, the busiest first.
const LISTED_MAX: usize = 20;

/// How often `--wait` counts the requests.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Compare two versions of an app, two label values, or two times
///
/// Prints the same report as `report --baseline`. Routes are compared too, unless a label other than `version` selects the events. The
/// default range is the last 24 hours, or with --at the hour before and the hour after that time.
///
/// The exit code is 1 if a --fail-if condition is true, if missing requests could make it true, or if it cannot be checked. If a group
/// has no events, or too few at the end of --wait, it is 1 with --fail-if, and otherwise 3.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("judged").required(true).args(["current", "value", "at"]), after_help = "\
Conditions:
  See `hourmark help report`. A limit with a sign is relative to the baseline:
  'errors>+50%' is true if an error rate of 2% rises above 3%, and the change
  is beyond chance. For the app's errors and response times, such a condition
  weights the baseline to the new group's mix of routes. The tables do not.

Examples:
  hourmark compare checkout --version 1.5.0 --baseline 1.4.2
  hourmark compare checkout --group-by instance --value pod-3 --baseline pod-1
  hourmark compare checkout --at 14:30 --label region:eu
  # Stop a canary that fails more often or is slower, once it has 1,000 requests
  hourmark compare checkout --version 1.5.0 --baseline 1.4.2 --last 15m \\
    --wait 10m --fail-if 'errors>+1%' --fail-if 'p95>+20%' \\
    --fail-if 'count<1000'")]
pub struct Arguments {
    /// App name, as listed by `hourmark apps`
    #[arg(value_name = "APP", value_parser = NonEmptyStringValueParser::new())]
    app: String,
    /// The new version. `hourmark labels APP version` lists the versions
    #[arg(long = "version", value_name = "NEW", value_parser = NonEmptyStringValueParser::new(), requires = "baseline")]
    current: Option<String>,
    /// Compare two values of this label instead of two versions
    #[arg(long, value_name = "LABEL", conflicts_with_all = ["current", "at"])]
    group_by: Option<String>,
    /// The value of --group-by to judge
    #[arg(long, value_name = "NEW", value_parser = NonEmptyStringValueParser::new(), requires_all = ["group_by", "baseline"])]
    value: Option<String>,
    /// The version or value to compare it with
    #[arg(long, value_name = "OLD", value_parser = NonEmptyStringValueParser::new(), conflicts_with = "at")]
    baseline: Option<String>,
    /// Compare the events after this time with those before it, such as 14:30, -20m or now. The minute that it lies within is left out
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    at: Option<String>,
    /// Include only events with this label in both groups, such as region:eu. Can be repeated
    #[arg(long = "label", value_name = "NAME:VALUE", value_parser = parse_label)]
    labels: Vec<Label>,
    /// Exit with 1 if this condition is true, such as 'errors>+1%' or 'route:p95>+10%'. Can be repeated
    #[arg(long, value_name = "CONDITION")]
    fail_if: Vec<Condition>,
    /// Wait up to this long, such as 10m, for the requests that the conditions need: 100 for p95, 500 for p99, 300 for errors or the
    /// average, and N for 'count<N'
    #[arg(long, value_name = "DURATION", value_parser = parse_wait)]
    wait: Option<Duration>,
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

fn parse_wait(text: &str) -> Result<Duration, &'static str> {
    let wait = parse_duration(text).filter(|wait| *wait <= Duration::from_hours(24 * 7));
    wait.ok_or("expected a duration of up to a week, such as 90s or 10m")
}

/// Prints the comparison, and checks the conditions.
pub fn run(arguments: &Arguments) -> Outcome {
    arguments.range.tell_if_empty();
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let Arguments { app, fail_if, range, .. } = arguments;
    let client = QueryClient::new(&arguments.query_flags)?;
    let (pair, too_early) = arguments.fetch_enough(&client).await?;
    // A report is not printed, because its conditions could say that they have passed.
    if client.lacks_quarantined() && !fail_if.is_empty() {
        return Err(Failure::new(Exit::Failed, "the conditions cannot be checked while events are quarantined"));
    }
    let leaves_out_hours = Coverage::leaves_out_hours(pair.caveats.coverage.as_ref());
    let clock = range.clock();
    let selected = if arguments.schedule.is_empty() { "" } else { "in the selected hours " };
    let times = format!("{selected}{}", clock.range(&pair.times));
    pair.caveats.notes(&clock).rest().for_each(tell);
    let exit = if fail_if.is_empty() { Exit::NotFound } else { Exit::Failed };
    let label = label_of(&pair).map(str::to_owned);
    if let Some(lacking) = too_early {
        let has_events = pair.current.total.is_some() && pair.baseline.total.is_some();
        let hint = if has_events { String::new() } else { hint(&client, app, label.as_deref(), range).await };
        return Err(Failure::new(exit, format!("it is too early to tell: {lacking} {times}{hint}")));
    }
    if pair.current.has_overflow || pair.baseline.has_overflow {
        tell("note: some events of the app count in (other) instead of their route or label");
    }
    if pair.buckets.is_some() {
        tell(format_args!("note: {}", notes::FROM_BUCKETS));
    }
    if pair.lacks_routes {
        tell("note: routes are stored only with the label version, so another mix of routes may explain a difference");
    }
    match compare_groups(pair, &arguments.noise.applied_to(fail_if), arguments.format) {
        Err(Failure { exit: Exit::NotFound, message }) if leaves_out_hours => {
            Err(Failure::new(exit, format!("{message} {times}")))
        }
        Err(Failure { exit: Exit::NotFound, message }) => {
            let hint = hint(&client, app, label.as_deref(), range).await;
            Err(Failure::new(exit, format!("{message} {times}{hint}\nIf it is too early, add --wait 10m.")))
        }
        outcome => outcome,
    }
}

impl Arguments {
    /// Fetches the two groups, with `--wait` until they have enough requests. Also returns what they still lack when that time is over.
    async fn fetch_enough(&self, client: &QueryClient<'_>) -> Result<(GroupPair, Option<String>), Failure> {
        let deadline = self.wait.map(|wait| (Instant::now() + wait, wait));
        let (mut at, mut told) = (self.at.as_deref().map(|at| self.range.with_date(at)), None);
        loop {
            let pair: GroupPair = client.get("compare", self.parameters(at)).await?;
            if pair.lacks_routes && self.fail_if.iter().any(Condition::has_routes) {
                let why = "--fail-if: routes are stored only together with the label version, so remove the conditions on routes";
                return Err(Failure::new(Exit::Usage, why));
            }
            // No further request can decide what the hours that are left out leave undecided.
            let lacking = awaited(&pair, &self.fail_if).filter(|_| !pair.current.missing.has_labels_apart);
            let Some(((deadline, wait), lacking)) = deadline.zip(lacking) else {
                return Ok((pair, None));
            };
            if Instant::now() >= deadline {
                return Ok((pair, Some(format!("after {}, {lacking}", format_duration(wait)))));
            }
            if told.as_ref() != Some(&lacking) {
                // A misspelled name should not cost the whole wait.
                let is_doubtful = told.is_none() && pair.baseline.total.is_none();
                let hint = if is_doubtful {
                    hint(client, &self.app, label_of(&pair), &self.range).await
                } else {
                    String::new()
                };
                tell(format_args!("waiting: {lacking}{hint}"));
            }
            // A time such as `now` must not move on.
            (at, told) = (pair.at, Some(lacking));
            sleep_until(deadline.min(Instant::now() + POLL_INTERVAL)).await;
        }
    }

    fn parameters(&self, at: Option<String>) -> Parameters {
        let mut parameters = [self.range.parameters(None), self.schedule.parameters()].concat();
        parameters.extend(self.labels.iter().map(|label| ("label", Some(label.to_string()))));
        parameters.extend([
            ("app_id", Some(self.app.clone())),
            ("version", self.current.clone()),
            ("group_by", self.group_by.clone()),
            ("value", self.value.clone()),
            ("baseline", self.baseline.clone()),
            ("at", at),
            ("rollups", Some("true".to_owned())),
        ]);
        parameters
    }
}

/// Returns lines that name the values of the compared label in the range, or say when the app has events. Each begins with its line break.
async fn hint(client: &QueryClient<'_>, app: &str, label: Option<&str>, range: &Range) -> String {
    let Some(label) = label else { return hints::for_app(client, app, &range.clock()).await };
    let list = client.labels(app, Some(label), range.parameters(None)).await;
    let Ok(LabelValuesResponse { values: mut entries, .. }) = list else { return String::new() };
    if entries.is_empty() {
        let hint = hints::for_app(client, app, &range.clock()).await;
        return format!(
            "\nNo event of the app has the label {label:?} in this range. To compare two times, use --at.{hint}"
        );
    }
    entries.sort_by_key(|entry| Reverse(entry.count));
    let names: Vec<String> = entries.iter().take(LISTED_MAX).map(|entry| format!("{:?}", entry.value)).collect();
    let rest = if entries.len() > LISTED_MAX { ", and more" } else { "" };
    let noun = if label == LabelName::VERSION { "Versions" } else { "Values" };
    format!("\n{noun} in this range: {}{rest}", names.join(", "))
}
