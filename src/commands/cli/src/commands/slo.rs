//! `hourmark slo`: manages service level objectives.

use crate::alert_targets::{self, warn_of_unmatched};
use crate::confirm::new_key;
use crate::queries::client::{failure, with_query};
use crate::queries::flags::{Range, Schedule, describe_apps};
use crate::queries::notes::FROM_BUCKETS;
use hourmark_admin_api::{ErrorBudget, ObjectiveDefinition, ObjectiveList, ObjectiveStatus, ServiceHours};
use hourmark_client::Method;
use hourmark_console::connection::{Connection, DEFAULT_TIMEOUT};
use hourmark_console::failure::Outcome;
use hourmark_console::output::times::Clock;
use hourmark_console::output::{self, Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::{ms_from_ns, parse_duration};
use hourmark_model::zone::Zone;
use hourmark_result_rows::{SloState, Times, Topic, UndecidedReason};
use std::collections::BTreeSet;

const PATH: &str = "/v1/objectives";

const NO_OUTCOMES: &str = "warning: requests without an outcome may have failed, so an objective is undecided, and their failures open \
                           no incident. Send `status` or `error` with the events.";
const ONLY_STAGING: &str = "warning: an app has only requests in staging, which its objective leaves out. To count them, name their \
                            environment with --environment, or run `hourmark settings --environment NAME=production`.";

/// Set service level objectives, and show error budgets
///
/// An objective is the share of requests that should be good. The cluster opens an incident when an app spends its error budget
/// too quickly. Changes need an admin key.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # 99.9% of requests should succeed in less than 300 ms
  hourmark slo set checkout --objective 99.9 --below 300ms
  # An objective for one route
  hourmark slo set checkout --route 'POST /orders' --objective 99 --below 1s
  # An objective for one environment
  hourmark slo set checkout --environment staging --objective 99
  # Only requests in business hours should count
  hourmark slo set checkout --objective 99.9 \\
    --hours 9-17 --days mon-fri --tz Europe/Berlin
  # In each app of the shop, 99.5% of requests should succeed
  hourmark slo set --prefix shop- --objective 99.5
  # Show the remaining error budgets of an app
  hourmark slo list checkout
  # All budgets of the last 30 days, and of the last calendar month
  hourmark slo list --last 30d
  hourmark slo list --month last --tz Europe/Paris")]
pub struct Arguments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Add or replace an objective
    Set {
        /// Share of requests that should be good: 99.9 or 0.999
        #[arg(long, value_name = "SHARE", value_parser = percent)]
        objective: f64,
        /// A good request must also be faster than this: 300 (ms), 300ms or 0.3s [default: only failures are bad]
        #[arg(long, value_name = "LIMIT", value_parser = milliseconds)]
        below: Option<f64>,
        #[command(flatten)]
        schedule: Schedule,
        /// Time zone of --hours and --days: Europe/Paris or +05:30 [default: UTC]
        #[arg(
            long,
            visible_alias = "timezone",
            value_name = "ZONE",
            allow_hyphen_values = true,
            requires = "Schedule"
        )]
        tz: Option<Zone>,
        #[command(flatten)]
        target: Target,
    },
    /// List objectives, with their error budgets if you give an app or a time range
    List(Listing),
    /// Remove an objective
    Remove(Target),
}

#[derive(Debug, clap::Args)]
struct Listing {
    /// List only the objectives of this app. The default range is then the last 30 days
    app: Option<String>,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    /// One calendar month: 2026-11, this or last
    #[arg(long, help_heading = "Time range", conflicts_with_all = ["date", "hour", "last", "from", "to", "since"])]
    month: Option<String>,
}

#[derive(Debug, clap::Args)]
struct Target {
    /// Name of the app
    #[arg(required_unless_present = "prefix", conflicts_with = "prefix")]
    app: Option<String>,
    /// Each app whose name starts with this. An app's own objective wins, and then the longest prefix
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Only this route, such as 'POST /orders'
    #[arg(long, value_name = "NAME")]
    route: Option<String>,
    /// Only this value of the label environment [default: all except staging]
    #[arg(long, value_name = "NAME")]
    environment: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(async {
        match &arguments.action {
            Action::Set { objective, below, schedule, tz, target } => {
                let service_hours = (!schedule.is_empty()).then(|| ServiceHours {
                    hours: schedule.hours.map(|hours| hours.to_string()),
                    days: schedule.days.map(|days| days.to_string()),
                    tz: tz.as_ref().map(Zone::to_string),
                });
                target.set(*objective, *below, service_hours).await
            }
            Action::List(listing) => listing.list().await,
            Action::Remove(target) => target.remove().await,
        }
    })
}

impl Target {
    async fn set(&self, objective: f64, below_ms: Option<f64>, service_hours: Option<ServiceHours>) -> Outcome {
        let definition = ObjectiveDefinition {
            app_id: self.app.clone(),
            prefix: self.prefix.clone(),
            route: self.route.clone(),
            environment: self.environment.clone(),
            objective,
            below_ms,
            service_hours,
        };
        let request = json(&definition);
        let client = self.connection.client()?;
        let _: ObjectiveList = client.change_once(Method::Put, PATH, &request, &new_key(), DEFAULT_TIMEOUT).await?;
        let limit = below_ms.map(|ms| format!(" in less than {ms} ms")).unwrap_or_default();
        let hours = during(&definition);
        tell(format_args!(
            "set the objective of {}: {objective}% of requests succeed{limit}{hours}",
            self.description()
        ));
        warn_of_unmatched(&client, [alert_targets::Target::of_objective(&definition)]).await;
        if self.app.is_some() {
            // The objective is stored, so a failure of this query must not fail the command.
            let path = with_query(PATH, vec![("app_id", self.app.clone())]);
            let listed = client.ask::<ObjectiveList>(&path, DEFAULT_TIMEOUT).await.into_iter();
            let is_own =
                |other: &ObjectiveDefinition| other.route == self.route && other.environment == self.environment;
            let own = listed.flat_map(|list| list.objectives).filter(|status| is_own(&status.definition));
            own.filter_map(|status| warning(&status.budget?)).for_each(tell);
        }
        Ok(())
    }

    async fn remove(&self) -> Outcome {
        let target = vec![
            ("app_id", self.app.clone()),
            ("prefix", self.prefix.clone()),
            ("route", self.route.clone()),
            ("environment", self.environment.clone()),
        ];
        let client = self.connection.client()?;
        let _: ObjectiveList = client.change(Method::Delete, &with_query(PATH, target), DEFAULT_TIMEOUT).await?;
        tell(format_args!("removed the objective of {}", self.description()));
        Ok(())
    }

    fn description(&self) -> String {
        let route = self.route.as_ref().map(|route| format!(" (route {route})")).unwrap_or_default();
        describe_apps(self.app.as_deref(), self.prefix.as_deref())
            + &route
            + &in_environment(self.environment.as_deref())
    }
}

impl Listing {
    async fn list(&self) -> Outcome {
        let own = vec![("app_id", self.app.clone()), ("month", self.month.clone())];
        let path = with_query(PATH, [own, self.range.parameters(None)].concat());
        let client = self.connection.client()?;
        let list: ObjectiveList = client.ask(&path, DEFAULT_TIMEOUT).await.map_err(failure)?;
        let format = self.output.format();
        output::print(&match format {
            Format::Table => text(&list, &self.range.clock()),
            Format::Csv => csv(&list),
            Format::Json => json(&list),
        })?;
        let mut notes = list.caveats.notes(&self.range.clock());
        notes.take(Topic::Gap).for_each(tell);
        let has_buckets = lines(&list).iter().any(|line| line.budget.is_some_and(|budget| budget.from_buckets));
        // The other formats mark these budgets themselves.
        if has_buckets && format == Format::Csv {
            tell(format_args!("note: {FROM_BUCKETS}"));
        }
        BTreeSet::from_iter(lines(&list).iter().filter_map(|line| warning(line.budget?))).into_iter().for_each(tell);
        notes.rest().for_each(tell);
        self.range.tell_if_empty();
        warn_of_unmatched(
            &client,
            list.objectives.iter().map(|status| alert_targets::Target::of_objective(&status.definition)),
        )
        .await;
        if format == Format::Table && self.app.is_none() && list.from.is_none() && !list.objectives.is_empty() {
            tell("To see the error budgets, add a time range such as --last 30d or --month last.");
        }
        Ok(())
    }
}

/// A line of the list: an objective, with the budget of one of its apps if there is one.
pub(super) struct Line<'a> {
    pub definition: &'a ObjectiveDefinition,
    pub app: Option<&'a str>,
    pub budget: Option<&'a ErrorBudget>,
}

impl Line<'_> {
    /// Names its app or its prefix, and its environment.
    pub fn apps(&self) -> String {
        let apps = match (self.app, &self.definition.prefix) {
            (Some(app), Some(prefix)) => format!("{app} ({prefix}*)"),
            (Some(app), None) => app.to_owned(),
            (None, prefix) => format!("{}*", prefix.as_deref().unwrap_or_default()),
        };
        apps + &in_environment(self.definition.environment.as_deref())
    }
}

pub(super) fn lines(list: &ObjectiveList) -> Vec<Line<'_>> {
    let mut lines = Vec::new();
    for ObjectiveStatus { definition, budget, budgets } in &list.objectives {
        match budgets.as_deref().unwrap_or_default() {
            [] => lines.push(Line { definition, app: definition.app_id.as_deref(), budget: budget.as_ref() }),
            apps => lines.extend(apps.iter().map(|app| Line {
                definition,
                app: Some(&app.app_id),
                budget: Some(&app.budget),
            })),
        }
    }
    lines
}

fn text(list: &ObjectiveList, clock: &Clock) -> String {
    let range = list.from.clone().zip(list.to.clone()).map(|(from, to)| clock.range(&Times { from, to }));
    let mut table = Table::new(["app", "route", "objective", "below_ms"]);
    let has_budgets = range.is_some() || list.objectives.iter().any(|objective| objective.budget.is_some());
    table.header.extend(has_budgets.then(|| "error budget".to_owned()));
    for line @ &Line { definition, budget, .. } in &lines(list) {
        let mut row = vec![
            line.apps(),
            definition.route.clone().unwrap_or_default(),
            format!("{}%{}", definition.objective, during(definition)),
            cell(definition.below_ms),
        ];
        let period = budget.filter(|_| range.is_none()).map(|budget| format!(" in {} days", budget.days));
        row.extend(has_budgets.then(|| describe_budget(line, &period.unwrap_or_default())));
        table.rows.push(row);
    }
    range.map(|range| format!("error budgets {range}\n")).unwrap_or_default() + &table.fitted(2)
}

fn in_environment(environment: Option<&str>) -> String {
    environment.map(|environment| format!(" in {environment}")).unwrap_or_default()
}

pub(super) fn during(definition: &ObjectiveDefinition) -> String {
    definition.service_hours.as_ref().map(|hours| format!(" during {hours}")).unwrap_or_default()
}

/// Returns what the user must change before a budget can have a verdict.
fn warning(budget: &ErrorBudget) -> Option<&'static str> {
    if budget.undecided_reason == Some(UndecidedReason::UnknownOutcomes) {
        return Some(NO_OUTCOMES);
    }
    (budget.state.is_none() && budget.staging_count.is_some()).then_some(ONLY_STAGING)
}

fn describe_budget(line: &Line<'_>, period: &str) -> String {
    let verdict = match line.budget.and_then(|budget| budget.state) {
        Some(SloState::Missed) => "missed: ",
        Some(SloState::WithinBounds) => "undecided: ",
        Some(SloState::Met) | None => "",
    };
    format!("{verdict}{}", describe_spending(line, period))
}

/// Says how much of a budget is left or spent, or why that is unknown.
pub(super) fn describe_spending(line: &Line<'_>, period: &str) -> String {
    let Some(budget @ &ErrorBudget { count, bad_count, .. }) = line.budget else {
        return "applies to no requests: its apps have none, or have their own objectives".to_owned();
    };
    let [low, high] = budget.bad_bounds();
    let may_have_staging = line.definition.route.is_some() && count > 0 && budget.staging_count.is_some();
    let (headline, mut details) = match budget.remaining {
        None if budget.state.is_none() && count == 0 => (format!("no requests{period}"), Vec::new()),
        None => {
            let reason = budget.undecided_reason.unwrap_or(UndecidedReason::Bounds).words();
            let bad = if low < high { format!("between {low} and {high}") } else { low.to_string() };
            (reason.to_owned(), vec![format!("{bad} bad"), format!("{count} counted{period}")])
        }
        Some(remaining) => {
            let about = if low < high || may_have_staging { "about " } else { "" };
            let share = match remaining < 0.0 {
                true => format!("{about}{:.1}% spent", (1.0 - remaining) * 100.0),
                false => format!("{about}{:.1}% left", remaining * 100.0),
            };
            let mut details = vec![format!("{bad_count} of {count} bad{period}")];
            details.extend((low < high).then(|| format!("between {low} and {high}")));
            (share, details)
        }
    };
    let staging = if may_have_staging { "with up to" } else { "without" };
    let read_until = budget.coverage.as_ref().and_then(|coverage| coverage.read_until.as_ref());
    details.extend(budget.lost().map(|lost| format!("{lost} lost")));
    details.extend(budget.without_outcome.map(|unknown| format!("{unknown} without an outcome")));
    details.extend(read_until.map(|until| format!("read until {until}")));
    details.extend(budget.staging_count.map(|count| format!("{staging} {count} in staging")));
    details.extend(budget.from_buckets.then(|| "from buckets".to_owned()));
    if details.is_empty() { headline } else { format!("{headline} ({})", details.join(", ")) }
}

fn csv(list: &ObjectiveList) -> String {
    let lines = lines(list);
    let mut table =
        Table::new(["app_id", "prefix", "route", "objective", "below_ms", "days", "count", "bad_count", "remaining"]);
    table.rows.extend(lines.iter().map(|Line { definition, app, budget }| {
        vec![
            cell(*app),
            cell(definition.prefix.as_deref()),
            cell(definition.route.as_deref()),
            definition.objective.to_string(),
            cell(definition.below_ms),
            cell(budget.map(|budget| budget.days)),
            cell(budget.map(|budget| budget.count)),
            // Without a limit and without any outcome, nothing is known about the requests.
            cell(
                budget
                    .filter(|budget| definition.below_ms.is_some() || budget.without_outcome != Some(budget.count))
                    .map(|budget| budget.bad_count),
            ),
            cell(budget.and_then(|budget| budget.remaining)),
        ]
    }));
    add_if_used(&mut table, "environment", lines.iter().map(|line| line.definition.environment.as_deref()));
    table.header.extend(["state", "bad_count_low", "bad_count_high"].map(str::to_owned));
    for (row, line) in table.rows.iter_mut().zip(&lines) {
        let judged = line.budget.filter(|budget| budget.state.is_some());
        row.push(cell(judged.and_then(|budget| budget.state).map(SloState::as_str)));
        row.extend([0, 1].map(|end| cell(judged.map(|budget| budget.bad_bounds()[end]))));
    }
    add_if_used(&mut table, "service_hours", lines.iter().map(|line| line.definition.service_hours.as_ref()));
    let reasons = lines.iter().map(|line| line.budget?.undecided_reason.map(UndecidedReason::name));
    add_if_used(&mut table, "undecided_reason", reasons);
    add_if_used(&mut table, "lost", lines.iter().map(|line| line.budget?.lost()));
    add_if_used(&mut table, "staging_count", lines.iter().map(|line| line.budget?.staging_count));
    table.to_csv()
}

/// Adds a column only if a row has a value, so that scripts that do not know it keep their columns.
fn add_if_used(table: &mut Table, title: &str, values: impl Iterator<Item = Option<impl ToString>>) {
    let values = Vec::from_iter(values);
    if values.iter().any(Option::is_some) {
        table.header.push(title.to_owned());
        table.rows.iter_mut().zip(values).for_each(|(row, value)| row.push(cell(value)));
    }
}

fn cell(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// Reads `99.9`, `99.9%` or `0.999`, as `--slo` of the query commands does.
fn percent(text: &str) -> Result<f64, &'static str> {
    // Moving the point in the text avoids the rounding error of a multiplication.
    let of_fraction = format!("{text}e2").parse::<f64>().ok().filter(|percent| *percent <= 100.0);
    let percent = of_fraction.or_else(|| text.trim_end_matches('%').parse().ok());
    percent.filter(|percent| *percent > 0.0 && *percent < 100.0).ok_or("expected an objective below 100%, such as 99.9")
}

fn milliseconds(text: &str) -> Result<f64, &'static str> {
    let limit = parse_duration(text).or_else(|| parse_duration(&format!("{text}ms"))).filter(|limit| !limit.is_zero());
    limit.map(|limit| ms_from_ns(limit.as_nanos())).ok_or("expected a response time such as 300 (ms), 300ms or 0.3s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_app_of_a_prefix_has_a_line_and_a_prefix_without_requests_stays_listed() {
        let budget = |app| serde_json::json!({"app_id": app, "days": 30, "count": 8, "bad_count": 1, "remaining": 0.75, "state": "met"});
        let list = serde_json::json!({"from": "2026-11-01T00:00:00Z", "to": "2026-12-01T00:00:00Z", "objectives": [
            {"prefix": "shop-", "objective": 50.0, "budgets": [budget("shop-a"), budget("shop-b")]},
            {"prefix": "mail-", "objective": 99.0, "budgets": []},
        ]});
        let list: ObjectiveList = serde_json::from_value(list).unwrap();
        let table = text(&list, &Clock::new(None));
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            table.lines().map(words).collect::<Vec<_>>(),
            [
                "error budgets from 2026-11-01 00:00 to 2026-12-01 00:00 UTC",
                "app route objective below_ms error budget",
                "shop-a (shop-*) 50% 75.0% left (1 of 8 bad)",
                "shop-b (shop-*) 50% 75.0% left (1 of 8 bad)",
                "mail-* 99% applies to no requests: its apps have none, or have their own objectives",
            ]
        );
        assert_eq!(
            csv(&list).lines().skip(1).collect::<Vec<_>>(),
            ["shop-a,shop-,,50,,30,8,1,0.75,met,1,1", "shop-b,shop-,,50,,30,8,1,0.75,met,1,1", ",mail-,,99,,,,,,,,"]
        );
    }

    #[test]
    fn a_budget_says_what_is_not_known() {
        let budget = |app: &str, mut fields: serde_json::Value| {
            fields["app_id"] = app.into();
            fields["days"] = 30.into();
            fields
        };
        let list = serde_json::json!({"objectives": [
            {"prefix": "", "objective": 99.0, "budgets": [
                budget("a", serde_json::json!({"count": 1000, "bad_count": 50, "remaining": -4.0, "state": "missed", "staging_count": 7})),
                budget("b", serde_json::json!({"count": 1000, "bad_count": 0, "bad_count_high": 1000, "without_outcome": 1000,
                    "state": "within_bounds", "undecided_reason": "unknown_outcomes"})),
                budget("c", serde_json::json!({"count": 0, "bad_count": 0, "bad_count_high": 9, "coverage": {"lost": 9},
                    "state": "within_bounds", "undecided_reason": "lost_requests"})),
                budget("d", serde_json::json!({"count": 0, "bad_count": 0, "staging_count": 7})),
            ]},
            {"app_id": "e", "route": "/pay", "objective": 99.0, "budgets": [
                budget("e", serde_json::json!({"count": 1000, "bad_count": 5, "remaining": 0.5, "state": "met", "staging_count": 7})),
            ]},
        ]});
        let list: ObjectiveList = serde_json::from_value(list).unwrap();
        assert_eq!(
            Vec::from_iter(lines(&list).iter().map(|line| describe_budget(line, ""))),
            [
                "missed: 500.0% spent (50 of 1000 bad, without 7 in staging)",
                "undecided: unknown outcomes (between 0 and 1000 bad, 1000 counted, 1000 without an outcome)",
                "undecided: lost requests (between 0 and 9 bad, 0 counted, 9 lost)",
                "no requests (without 7 in staging)",
                "about 50.0% left (5 of 1000 bad, with up to 7 in staging)",
            ]
        );
        let csv = csv(&list);
        let rows = Vec::from_iter(csv.lines());
        assert!(rows[0].ends_with(",state,bad_count_low,bad_count_high,undecided_reason,lost,staging_count"), "{csv}");
        assert_eq!(rows[2], "b,,,99,,30,1000,,,within_bounds,0,1000,unknown_outcomes,,");
        assert_eq!(rows[3], "c,,,99,,30,0,0,,within_bounds,0,9,lost_requests,9,");
    }

    #[test]
    fn objectives_and_limits_are_written_as_in_queries() {
        assert_eq!(["99.9", "99.9%", "0.999"].map(percent), [Ok(99.9); 3]);
        assert_eq!(["300", "300ms", "0.3s"].map(milliseconds), [Ok(300.0); 3]);
        assert!(["0", "1", "100", "-5", "NaN"].into_iter().all(|text| percent(text).is_err()));
        assert!(["0", "-5", "inf", "NaN"].into_iter().all(|text| milliseconds(text).is_err()));
    }
}
