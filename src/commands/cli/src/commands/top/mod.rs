//! `hourmark top`: ranks apps, routes or label values by a statistic or by how it has changed.

mod attention;
mod show;

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::{Compare, Filter, Measures, Parameters, Range, Selection, as_flags};
use crate::queries::uncounted::Uncounted;
use crate::queries::{hints, notes};
use hourmark_console::failure::unreadable;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::screen::Screen;
use hourmark_console::output::statistics::Statistic;
use hourmark_console::output::{Format, Output, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_query::response::overview::TopResponse;
use hourmark_result_rows::{Coverage, GapReason, Topic};
use serde_json::value::RawValue;
use show::View;
use std::convert::Infallible;

/// Nodes give no more apps a curve.
const CURVES_MAX: u16 = 200;

/// Rank apps, routes or labels by response time, traffic or errors
///
/// Lists the worst apps first, followed by the total of all selected apps. The default range is the last hour.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # The slowest apps of the last hour, by p99
  hourmark top
  # Apps that have a problem now, and the causes
  hourmark top --attention
  # Apps that got slower this week
  hourmark top --compare week --by p95_change
  # Routes of any app that got slower this week
  hourmark top --group-by route --compare week --by p95_change
  # The routes of one app that failed most in the last 15 minutes
  hourmark top --app checkout --group-by route --by error_rate --last 15m
  # Its versions, and the routes of one version
  hourmark top --app checkout --group-by version
  hourmark top --app checkout --group-by route --label version:1.5.0
  # Yesterday's busiest apps
  hourmark top --by count --from yesterday --to today --tz Europe/Paris
  # SLO report: 99.9% of requests should take less than 300 ms
  hourmark top --by below --below 300 --slo 99.9 --last 30d --prefix shop-
  # Refresh every two seconds
  watch hourmark top

A change is shown as `same` only if there are enough events to rule out a large one. Use --count-min to hide apps with too few \
events for a stable result. Without it or --app, a ranking by change discounts rows with few events. \
Tables round values and omit columns that do not fit, whereas JSON and CSV are complete.

The exit code is 3 if there are no events in the range. With --attention, it is 0 whether or not any app needs attention.")]
pub struct Arguments {
    /// List the apps that are failing, silent, rejecting requests, slower or quieter than usual, or burning their error budget.
    /// With --to, show the list as it was at that time
    #[arg(long, conflicts_with_all = [
        "by", "compare", "order", "count_min", "last", "from", "since", "date", "hour",
        "group_by", "route", "outcome", "quantiles",
        "below", "slo", "apdex", "labels", "hours", "days",
    ])]
    attention: bool,
    /// Rank by count, sum, average (or avg), min, median, max, a percentile such as p95, error_rate, error_count, below, apdex or
    /// name. With --compare, add _change to rank by the change: p95_change
    #[arg(long, value_name = "STATISTIC", default_value = "p99", value_parser = statistic)]
    by: String,
    /// Compare with the previous range of equal length, or with the same range an hour, a day or a week earlier. The default
    /// range is then the last hour, day or week
    #[arg(long, value_enum, value_name = "PERIOD")]
    compare: Option<Compare>,
    /// Number of rows to show, up to 1000
    #[arg(short = 'n', long, value_name = "NUMBER", default_value_t = 15, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// Sort order [default: worst first]
    #[arg(long, value_parser = ["asc", "desc"])]
    order: Option<String>,
    /// Hide rows with fewer events than this in the range
    #[arg(long, value_name = "NUMBER")]
    count_min: Option<u64>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    selection: Selection,
    /// Select only this app
    #[arg(long, value_name = "APP", conflicts_with_all = ["prefix", "contains"], value_parser = clap::builder::NonEmptyStringValueParser::new())]
    app: Option<String>,
    /// Rank the routes of the selected apps (`route`), or their values of a label (such as `version`)
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group_by: Option<String>,
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    measures: Measures,
    #[command(flatten)]
    query_flags: QueryFlags,
}

/// Translates other spellings of `average`. The node validates the name.
fn statistic(name: &str) -> Result<String, Infallible> {
    let alias = ["avg", "mean"].into_iter().find_map(|alias| name.strip_prefix(alias));
    Ok(match alias {
        Some(suffix @ ("" | "_change")) => format!("average{suffix}"),
        _ => name.to_owned(),
    })
}

impl Arguments {
    /// Returns the query parameters, except for the range and the number of apps.
    fn ranking(&self) -> Parameters {
        let own = vec![
            ("by", Some(self.by.clone()).filter(|by| by != "p99")),
            ("order", self.order.clone()),
            ("count_min", self.count_min.map(|count| count.to_string())),
            ("app_id", self.app.clone()),
            ("group_by", self.group_by.clone()),
        ];
        [own, self.selection.parameters(), self.filter.parameters(), self.measures.parameters()].concat()
    }
}

/// Runs the query and prints the result.
pub fn run(arguments: &Arguments) -> Outcome {
    arguments.range.tell_if_empty();
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let Arguments { by, compare, limit, range, selection, app, filter, .. } = arguments;
    let (client, clock) = (QueryClient::new(&arguments.query_flags)?, range.clock());
    let (format, screen) = (arguments.output.format(), Screen::of_stdout());
    let is_selected = |name: &str| selection.has(name) && app.as_ref().is_none_or(|app| app == name);
    if arguments.attention {
        let own =
            vec![("app_id", app.clone()), ("at", range.to()), ("tz", range.zone()), ("limit", Some(limit.to_string()))];
        let shown = attention::run(&client, [own, selection.parameters()].concat(), format, &clock).await;
        shown.map_err(|failure| Failure { message: failure.message.replacen("--at:", "--to:", 1), ..failure })?;
        // Detection cannot see an app without events.
        Uncounted::fetch(client.plain(), is_selected).await.tell();
        return Ok(());
    }
    let shown = by.strip_suffix("_change").unwrap_or(by);
    let shown = if Statistic::named(shown).is_some() { shown } else { "p99" };
    let has_curves = format == Format::Table && screen.has_charts && *limit <= CURVES_MAX && compare.is_none();
    let size = vec![("limit", Some(limit.to_string())), ("curve", has_curves.then(|| shown.to_owned()))];
    let response: Box<RawValue> =
        client.get("top", [arguments.ranking(), range.parameters(*compare), size].concat()).await?;
    let mut top: TopResponse = serde_json::from_str(response.get()).map_err(unreadable)?;
    let covered_range = vec![("from", Some(top.times.from.clone())), ("to", Some(top.times.to.clone()))];
    let uncounted = Uncounted::fetch(client.plain(), is_selected).await;
    // The hints of an empty result say where the data begins.
    top.caveats.gaps.retain(|gap| top.total.is_some() || gap.reason != GapReason::Recording);
    let mut caveats = top.caveats.notes(&clock);
    caveats.take(Topic::Hours).for_each(tell);
    let gaps = caveats.take(Topic::Gap);
    let Some(total) = &top.total else {
        gaps.for_each(tell);
        let kept = vec![("compare", compare.map(|compare| compare.name().to_owned())), ("tz", range.zone())];
        let again = format!("top{}{}", as_flags(&kept), as_flags(&arguments.ranking()));
        let hint = match app {
            Some(app) => hints::for_events(&client, app, filter, covered_range, &clock).await,
            None if filter.is_empty() => hints::for_range(&client, selection, &clock, *compare, &again).await,
            None => String::new(),
        };
        let hint = uncounted.hint() + &hint;
        let range = clock.range(&top.times);
        let whose = match (app, as_flags(&selection.parameters())) {
            (Some(app), _) => format!(" for app {app:?}"),
            (None, flags) if flags.is_empty() => flags,
            (None, flags) => format!(" for apps matching{flags}"),
        };
        let none = Coverage::no_events(top.caveats.coverage.as_ref());
        return Err(Failure::new(Exit::NotFound, format!("{none}{whose}{} {range}{hint}", filter.description())));
    };
    let hint = match (app, &top.group_by) {
        (Some(app), Some(name)) if top.group_count == Some(0) => {
            hints::for_label(&client, app, name, &covered_range).await
        }
        _ => String::new(),
    };
    let field = notes::group_field(top.group_by.as_deref().unwrap_or("route"));
    let remarks = [
        top.count_without_route
            .or(top.count_without_label)
            .filter(|count| *count > 0)
            .map(|count| format!("note: events without {field}, included in the total only: {count}{hint}")),
        notes::estimates(&[total]),
        notes::untimed(&[total]),
        notes::overflow(top.overflowed, filter, arguments.group_by.as_deref()),
    ];
    let apps = Vec::from_iter(top.apps.iter().map(|row| (row.app_id.as_str(), &row.measured)));
    let mut notices = output::outcomes::notes_of_apps(Some(total), &apps);
    notices.extend(top.notices.iter().flatten().map(|notice| format!("note: {notice}")));
    let has_quantiles = arguments.measures.quantiles.is_some();
    output::print(&match format {
        Format::Json => json(&response),
        Format::Csv => show::csv(&top),
        Format::Table => View { by, filter, has_quantiles, clock: &clock, screen }.table(&top),
    })?;
    caveats.rest().for_each(tell);
    remarks.into_iter().flatten().chain(notices).for_each(tell);
    gaps.for_each(tell);
    if total.numbers.from_buckets {
        tell(format_args!("note: {}", notes::FROM_BUCKETS));
    }
    uncounted.tell();
    // A user who has not chosen a ranking may not know which ones exist.
    if screen.is_seen && format == Format::Table && compare.is_none() && as_flags(&arguments.ranking()).is_empty() {
        tell(format_args!("To find apps that got slower:\n  {}", client.command("top --compare week --by p95_change")));
    }
    Ok(())
}
