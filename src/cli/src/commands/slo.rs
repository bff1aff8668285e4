//! `hourmark slo`: manages service level objectives.

use crate::alert_targets::{self, warn_of_unmatched};
use crate::confirm::new_key;
use crate::queries::client::{failure, with_query};
use crate::queries::flags::describe_apps;
use hourmark_api::{ErrorBudget, ObjectiveDefinition, ObjectiveList, ObjectiveStatus};
use hourmark_client::Method;
use hourmark_console::connection::{Connection, DEFAULT_TIMEOUT};
use hourmark_console::failure::Outcome;
use hourmark_console::output::{self, Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::{ms_from_ns, parse_duration};
use hourmark_table::csv::escape_formula;

const PATH: &str = "/v1/objectives";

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
  # In each app of the shop, 99.5% of requests should succeed
  hourmark slo set --prefix shop- --objective 99.5
  # Show the remaining error budgets of an app
  hourmark slo list checkout")]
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
        target: Target,
    },
    /// List all objectives, or those of one app with their error budgets
    List {
        /// Name of the app
        app: Option<String>,
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        output: Output,
    },
    /// Remove an objective
    Remove(Target),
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
            Action::Set { objective, below, target } => target.set(*objective, *below).await,
            Action::List { app, connection, output } => list(app.clone(), connection, output.format()).await,
            Action::Remove(target) => target.remove().await,
        }
    })
}

impl Target {
    async fn set(&self, objective: f64, below_ms: Option<f64>) -> Outcome {
        let definition = ObjectiveDefinition {
            app_id: self.app.clone(),
            prefix: self.prefix.clone(),
            route: self.route.clone(),
            environment: self.environment.clone(),
            objective,
            below_ms,
        };
        let request = json(&definition);
        let client = self.connection.client()?;
        let _: ObjectiveList = client.change_once(Method::Put, PATH, &request, &new_key(), DEFAULT_TIMEOUT).await?;
        let limit = below_ms.map(|ms| format!(" in less than {ms} ms")).unwrap_or_default();
        tell(format_args!("set the objective of {}: {objective}% of requests succeed{limit}", self.description()));
        warn_of_unmatched(&client, [alert_targets::Target::of_objective(&definition)]).await;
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

async fn list(app: Option<String>, connection: &Connection, format: Format) -> Outcome {
    let path = with_query(PATH, vec![("app_id", app)]);
    let client = connection.client()?;
    let list: ObjectiveList = client.ask(&path, DEFAULT_TIMEOUT).await.map_err(failure)?;
    output::print(&match format {
        Format::Table => text(&list.objectives),
        Format::Csv => csv(&list.objectives),
        Format::Json => json(&list),
    })?;
    warn_of_unmatched(
        &client,
        list.objectives.iter().map(|status| alert_targets::Target::of_objective(&status.definition)),
    )
    .await;
    Ok(())
}

fn text(objectives: &[ObjectiveStatus]) -> String {
    let mut table = Table::new(["app", "route", "objective", "below_ms"]);
    let has_budgets = objectives.iter().any(|objective| objective.budget.is_some());
    table.header.extend(has_budgets.then(|| "error budget".to_owned()));
    for ObjectiveStatus { definition, budget } in objectives {
        let pattern = || format!("{}*", definition.prefix.as_deref().unwrap_or_default());
        let mut row = vec![
            definition.app_id.clone().unwrap_or_else(pattern) + &in_environment(definition.environment.as_deref()),
            definition.route.clone().unwrap_or_default(),
            format!("{}%", definition.objective),
            cell(definition.below_ms),
        ];
        row.extend(has_budgets.then(|| cell(budget.map(describe_budget))));
        table.rows.push(row);
    }
    table.fitted(2)
}

fn in_environment(environment: Option<&str>) -> String {
    environment.map(|environment| format!(" in {environment}")).unwrap_or_default()
}

fn describe_budget(ErrorBudget { days, count, bad_count, remaining }: ErrorBudget) -> String {
    match remaining {
        Some(remaining) => format!("{:.1}% left ({bad_count} of {count} bad in {days} days)", remaining * 100.0),
        None => format!("no requests in {days} days"),
    }
}

fn csv(objectives: &[ObjectiveStatus]) -> String {
    let mut table =
        Table::new(["app_id", "prefix", "route", "objective", "below_ms", "days", "count", "bad_count", "remaining"]);
    table.rows.extend(objectives.iter().map(|ObjectiveStatus { definition, budget }| {
        vec![
            cell(definition.app_id.as_deref().map(escape_formula)),
            cell(definition.prefix.as_deref().map(escape_formula)),
            cell(definition.route.as_deref().map(escape_formula)),
            definition.objective.to_string(),
            cell(definition.below_ms),
            cell(budget.map(|budget| budget.days)),
            cell(budget.map(|budget| budget.count)),
            cell(budget.map(|budget| budget.bad_count)),
            cell(budget.and_then(|budget| budget.remaining)),
        ]
    }));
    // Scripts that know no environments keep their columns.
    if objectives.iter().any(|objective| objective.definition.environment.is_some()) {
        table.header.push("environment".to_owned());
        for (row, objective) in table.rows.iter_mut().zip(objectives) {
            row.push(cell(objective.definition.environment.as_deref().map(escape_formula)));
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
    fn objectives_and_limits_are_written_as_in_queries() {
        assert_eq!(["99.9", "99.9%", "0.999"].map(percent), [Ok(99.9); 3]);
        assert_eq!(["300", "300ms", "0.3s"].map(milliseconds), [Ok(300.0); 3]);
        assert!(["0", "1", "100", "-5", "NaN"].into_iter().all(|text| percent(text).is_err()));
        assert!(["0", "-5", "inf", "NaN"].into_iter().all(|text| milliseconds(text).is_err()));
    }
}
