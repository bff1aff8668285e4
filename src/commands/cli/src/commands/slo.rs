//! `hourmark slo`: manages service level objectives.

use crate::alert_targets::{self, warn_of_unmatched};
use crate::confirm::new_key;
use crate::queries::client::{failure, with_query};
use crate::queries::flags::{Range, Schedule, describe_apps};
use crate::queries::uncounted::Uncounted;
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
use hourmark_result_rows::{SloState, Times, Topic};

const PATH: &str = "/v1/objectives";

const CANNOT_BURN: &str = "warning: an objective without --below judges only outcomes, so it can never burn while no request has one. Send \
                           `status` or `error` with the events, or add --below.";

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
  # Errors in staging should not spend the budget
  hourmark slo set checkout --environment production --objective 99.9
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
    /// Only this value of the label environment, such as production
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
        if self.app.is_some() && below_ms.is_none() {
            // The objective is stored, so a failure of this query must not fail the command.
            let path = with_query(PATH, vec![("app_id", self.app.clone())]);
            let listed = client.ask::<ObjectiveList>(&path, DEFAULT_TIMEOUT).await.into_iter();
            let is_own =
                |other: &ObjectiveDefinition| other.route == self.route && other.environment == self.environment;
            let mut own = listed.flat_map(|list| list.objectives).filter(|status| is_own(&status.definition));
            if own.any(|status| status.budget.is_some_and(cannot_burn)) {
                tell(CANNOT_BURN);
            }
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
        let shown = lines(&list);
        // An app whose requests are all discarded has no budget from buckets, and needs the warning most.
        if shown.iter().any(|line| line.budget.is_some()) {
            let has_objective = |name: &str| shown.iter().any(|line| line.app.is_none_or(|app| app == name));
            let is_selected = |name: &str| self.app.as_ref().is_none_or(|app| app == name) && has_objective(name);
            let uncounted = Uncounted::fetch(&client, is_selected).await;
            let has_buckets = shown.iter().any(|line| line.budget.is_some_and(|budget| budget.from_buckets));
            // The other formats mark these budgets themselves.
            if has_buckets && format == Format::Csv { uncounted.tell_with_buckets() } else { uncounted.tell() }
        }
        if lines(&list).iter().any(|line| line.budget.is_some_and(cannot_burn)) {
            tell(CANNOT_BURN);
        }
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
    pub budget: Option<ErrorBudget>,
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
            [] => lines.push(Line { definition, app: definition.app_id.as_deref(), budget: *budget }),
            apps => lines.extend(apps.iter().map(|app| Line {
                definition,
                app: Some(&app.app_id),
                budget: Some(app.budget),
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
        row.extend(has_budgets.then(|| describe_budget(budget, &period.unwrap_or_default())));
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

fn cannot_burn(budget: ErrorBudget) -> bool {
    budget.count > 0 && budget.remaining.is_none()
}

fn describe_budget(budget: Option<ErrorBudget>, period: &str) -> String {
    let verdict = match budget.and_then(|budget| budget.state) {
        Some(SloState::Missed) => "missed: ",
        Some(SloState::WithinBounds) => "undecided: ",
        Some(SloState::Met) | None => "",
    };
    format!("{verdict}{}", describe_spending(budget, period))
}

/// Says how much of a budget is left or spent, or why that is unknown.
pub(super) fn describe_spending(budget: Option<ErrorBudget>, period: &str) -> String {
    let budget @ ErrorBudget { count, bad_count, .. } = budget.unwrap_or_default();
    let Some(remaining) = budget.remaining else {
        return match count {
            0 => format!("no requests{period}"),
            _ => format!("unknown (none of {count} requests{period} has an outcome)"),
        };
    };
    let [low, high] = [budget.bad_count_low, budget.bad_count_high].map(|bound| bound.unwrap_or(bad_count));
    let about = if low < high { "about " } else { "" };
    let share = match remaining < 0.0 {
        true => format!("{:.1}% spent", (1.0 - remaining) * 100.0),
        false => format!("{:.1}% left", remaining * 100.0),
    };
    let details = [
        Some(format!("{bad_count} of {count} bad{period}")),
        (low < high).then(|| format!("between {low} and {high}")),
        budget.without_outcome.map(|unknown| format!("{unknown} without an outcome")),
        budget.from_buckets.then(|| "from buckets".to_owned()),
    ];
    format!("{about}{share} ({})", Vec::from_iter(details.into_iter().flatten()).join(", "))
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
            cell(budget.filter(|budget| !cannot_burn(*budget)).map(|budget| budget.bad_count)),
            cell(budget.and_then(|budget| budget.remaining)),
        ]
    }));
    // Scripts that know no environments keep their columns.
    if lines.iter().any(|line| line.definition.environment.is_some()) {
        table.header.push("environment".to_owned());
        for (row, line) in table.rows.iter_mut().zip(&lines) {
            row.push(cell(line.definition.environment.as_deref()));
        }
    }
    table.header.extend(["state", "bad_count_low", "bad_count_high"].map(str::to_owned));
    for (row, line) in table.rows.iter_mut().zip(&lines) {
        let judged = line.budget.filter(|budget| budget.remaining.is_some());
        row.push(cell(judged.and_then(|budget| budget.state).map(SloState::as_str)));
        row.push(cell(judged.map(|budget| budget.bad_count_low.unwrap_or(budget.bad_count))));
        row.push(cell(judged.map(|budget| budget.bad_count_high.unwrap_or(budget.bad_count))));
    }
    if lines.iter().any(|line| line.definition.service_hours.is_some()) {
        table.header.push("service_hours".to_owned());
        for (row, line) in table.rows.iter_mut().zip(&lines) {
            row.push(cell(line.definition.service_hours.as_ref()));
        }
    }
    table.to_csv()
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
                "mail-* 99% no requests",
            ]
        );
        assert_eq!(
            csv(&list).lines().skip(1).collect::<Vec<_>>(),
            ["shop-a,shop-,,50,,30,8,1,0.75,met,1,1", "shop-b,shop-,,50,,30,8,1,0.75,met,1,1", ",mail-,,99,,,,,,,,"]
        );
    }

    #[test]
    fn a_budget_says_what_is_not_known() {
        let unjudged = ErrorBudget { count: 1000, without_outcome: Some(1000), ..ErrorBudget::default() };
        let missed = ErrorBudget {
            count: 1000,
            bad_count: 50,
            remaining: Some(-4.0),
            state: Some(SloState::Missed),
            ..ErrorBudget::default()
        };
        let undecided = ErrorBudget { bad_count_low: Some(1), state: Some(SloState::WithinBounds), ..missed };
        assert_eq!(
            [unjudged, missed, undecided].map(|budget| describe_budget(Some(budget), "")),
            [
                "unknown (none of 1000 requests has an outcome)",
                "missed: 500.0% spent (50 of 1000 bad)",
                "undecided: about 500.0% spent (50 of 1000 bad, between 1 and 50)",
            ]
        );
    }

    #[test]
    fn objectives_and_limits_are_written_as_in_queries() {
        assert_eq!(["99.9", "99.9%", "0.999"].map(percent), [Ok(99.9); 3]);
        assert_eq!(["300", "300ms", "0.3s"].map(milliseconds), [Ok(300.0); 3]);
        assert!(["0", "1", "100", "-5", "NaN"].into_iter().all(|text| percent(text).is_err()));
        assert!(["0", "-5", "inf", "NaN"].into_iter().all(|text| milliseconds(text).is_err()));
    }
}
