//! `hourmark labels`: lists the labels of an app, or the values of one label.

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::Range;
use crate::queries::{hints, notes};
use hourmark_console::failure::{Exit, Failure, Outcome, unreadable};
use hourmark_console::output;
use hourmark_console::output::screen::Screen;
use hourmark_console::output::table::{Column, NEEDED};
use hourmark_console::output::{Format, Output, Table, json, table};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::LabelName;
use hourmark_query::response::labels::{LabelValuesResponse, LabelsResponse};
use hourmark_result_rows::Topic;
use serde_json::value::RawValue;

/// List an app's labels, or the values of one label
///
/// Shows how many events have each label or value. The default range is the last 24 hours.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark labels checkout
  hourmark labels checkout version --last 7d

Use `hourmark top --app APP --group-by NAME` to rank the values of a label.

The exit code is 3 if there is nothing to list in the range.")]
pub struct Arguments {
    /// App name, as listed by `hourmark apps`
    #[arg(value_name = "APP", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    app: String,
    /// List the values of this label
    #[arg(value_name = "NAME")]
    name: Option<LabelName>,
    /// Number of rows to show, in name order, up to 10000
    #[arg(short = 'n', long, value_name = "NUMBER", default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..=10_000))]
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
    let Arguments { app, limit, range, .. } = arguments;
    let name = arguments.name.as_ref().map(LabelName::as_str);
    let client = QueryClient::new(&arguments.query_flags)?;
    let clock = range.clock();
    let parameters = [range.parameters(None), vec![("limit", Some(limit.to_string()))]].concat();
    let response: Box<RawValue> = client.labels(app, name, parameters).await?;
    let (times, entries, truncated, caveats) = if name.is_some() {
        let list: LabelValuesResponse = serde_json::from_str(response.get()).map_err(unreadable)?;
        let values = Vec::from_iter(list.values.into_iter().map(|entry| (entry.value, entry.count)));
        (list.times, values, list.truncated, list.caveats)
    } else {
        let list: LabelsResponse = serde_json::from_str(response.get()).map_err(unreadable)?;
        // Hourmark adds this label itself, and only programs need it.
        let is_shown = |name: &str| name != LabelName::FROM_BUCKETS || arguments.output.format() != Format::Table;
        let labels = list.labels.into_iter().filter(|entry| is_shown(&entry.name));
        let names = Vec::from_iter(labels.map(|entry| (entry.name, entry.count)));
        (list.times, names, list.truncated, list.caveats)
    };
    let times = clock.range(&times);
    if entries.is_empty() {
        caveats.notes(&clock).take(Topic::Gap).for_each(tell);
        let mut hint = hints::for_app(&client, app, &clock).await;
        if let Some(name) = name {
            hint += &hints::for_label(&client, app, name, &range.parameters(None)).await;
        }
        let field = name.map_or_else(|| "labels".to_owned(), notes::group_field);
        return Err(Failure::new(Exit::NotFound, format!("no events with {field} for app {app:?} {times}{hint}")));
    }
    output::print(&match arguments.output.format() {
        Format::Json => json(&response),
        Format::Csv => csv(&entries, if name.is_some() { "value" } else { "name" }),
        Format::Table => table(&entries, &format!("{app} {times}"), name.unwrap_or("label"), &Screen::of_stdout()),
    })?;
    caveats.notes(&clock).rest().for_each(tell);
    if name.is_none()
        && let Some(note) = notes::label_limit(entries.iter().map(|(text, _)| text.as_str()))
    {
        tell(note);
    }
    if truncated {
        tell(format_args!("note: the list has more than {limit} rows; use a higher --limit or a shorter time range"));
    }
    Ok(())
}

fn csv(entries: &[(String, u64)], column: &str) -> String {
    let mut table = Table::new([column, "count"]);
    table.rows.extend(entries.iter().map(|(text, count)| vec![text.clone(), count.to_string()]));
    table.to_csv()
}

fn table(entries: &[(String, u64)], title: &str, heading: &str, screen: &Screen) -> String {
    let names = Column::left(heading, NEEDED, entries.iter().map(|(text, _)| text.clone()));
    let counts = Column::right("count", NEEDED, entries.iter().map(|(_, count)| count.to_string()));
    screen.wrap(title) + &table::text(&names, &[counts], screen)
}
