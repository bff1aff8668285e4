//! `hourmark exemplars`: lists the slowest or some failed requests of an app.

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::Range;
use crate::queries::hints;
use hourmark_console::escape::escaped;
use hourmark_console::failure::{Exit, Failure, Outcome, unreadable};
use hourmark_console::output::{self, Format, Output, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::Label;
use hourmark_query::exemplars::{ExemplarView, ExemplarsResponse};
use hourmark_result_rows::csv::Dialect;
use hourmark_result_rows::{Row, to_csv};
use serde_json::value::RawValue;

/// List examples of an app's failed or slowest requests
///
/// Shows their error messages and trace IDs. The cluster keeps two of each kind for each route and five minutes, so the list does
/// not say how often an error occurs. The default range is the last 24 hours.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark exemplars payments --last 1h
  hourmark exemplars checkout --kind slowest --route 'POST /orders'

The exit code is 3 if there is nothing to list in the range.")]
pub struct Arguments {
    /// App name, as listed by `hourmark apps`
    #[arg(value_name = "APP", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    app: String,
    /// Which requests to list
    #[arg(long, value_parser = ["failed", "slowest"], default_value = "failed")]
    kind: String,
    /// List only the requests of this route
    #[arg(long)]
    route: Option<String>,
    /// List only the requests with this label. Repeat it to require several
    #[arg(long, value_name = "NAME:VALUE")]
    label: Vec<Label>,
    /// Number of requests to show, up to 1000
    #[arg(short = 'n', long, value_name = "NUMBER", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    query_flags: QueryFlags,
}

/// Fetches and prints the list.
pub fn run(arguments: &Arguments) -> Outcome {
    arguments.range.tell_if_empty();
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let Arguments { app, kind, route, label, limit, range, .. } = arguments;
    let client = QueryClient::new(&arguments.query_flags)?;
    let clock = range.clock();
    let mut parameters = range.parameters(None);
    parameters.extend([("app_id", Some(app.clone())), ("kind", Some(kind.clone())), ("route", route.clone())]);
    parameters.extend(label.iter().map(|label| ("label", Some(label.to_string()))));
    parameters.push(("limit", Some(limit.to_string())));
    let response: Box<RawValue> = client.get("exemplars", parameters).await?;
    let list: ExemplarsResponse = serde_json::from_str(response.get()).map_err(unreadable)?;
    if !list.error_messages && kind == "failed" {
        tell("note: error messages are not stored; to store them, run `hourmark settings --error-messages on`");
    }
    list.caveats.notes(&clock).rest().for_each(tell);
    let subject = format!("{kind} requests of app {app:?} {}", clock.range(&list.times));
    if list.exemplars.is_empty() {
        let hint = hints::for_app(&client, app, &clock).await;
        let message =
            format!("no examples of {subject}: only recent events with a trace ID or an error message are kept{hint}");
        return Err(Failure::new(Exit::NotFound, message));
    }
    // A table would clip the messages and the trace IDs.
    let lines = |one: &ExemplarView| {
        let message = one.error_message.as_ref().map_or(String::new(), |text| format!("    {}\n", escaped(text)));
        format!("{}  {}\n{message}", clock.at(&one.timestamp).strftime("%F %T"), escaped(&one.summary()))
    };
    output::print(&match arguments.output.format() {
        Format::Json => json(&response),
        Format::Csv => to_csv(Dialect::Unix, &list.exemplars[0].cells(), list.exemplars.iter().map(Row::cells)),
        Format::Table => format!("Examples of {subject}\n{}", list.exemplars.iter().map(lines).collect::<String>()),
    })?;
    if list.truncated {
        tell("note: there are more; use a higher --limit, a --route or a shorter time range");
    }
    Ok(())
}
