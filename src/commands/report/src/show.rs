//! A report as a table, as Markdown or as CSV. Pure.

use super::check::Evaluation;
use super::document::{Document, Entry, Missing, Provenance};
use super::sections::{Highlights, Item};
use hourmark_console::escape::escaped;
use hourmark_console::output::row::{Context, Row};
use hourmark_console::output::screen::Screen;
use hourmark_console::output::statistics::{Statistic, decimals};
use hourmark_console::output::table::{self, Cell, Color, Column, NEEDED};
use hourmark_console::output::times::Clock;
use hourmark_result_rows::csv::Dialect;
use hourmark_result_rows::{Comparison, Judgement, Value, Verdict, to_csv};
use std::collections::BTreeSet;

const P95: Statistic = Statistic::Quantile(0.95);
const P99: Statistic = Statistic::Quantile(0.99);
const LEGEND: &str = "Changes with * are beyond chance.";

/// Explains the other marks.
const UNDECIDED: [(Verdict, &str); 3] = [
    (Verdict::UndecidedBuckets, "Without *, they are undecided where the buckets are too coarse."),
    (Verdict::UndecidedFewRequests, "Changes with ? are undecided, because there are too few requests."),
    (Verdict::UndecidedChance, "Unmarked changes of errors and times are undecided, because chance can explain them."),
];

/// A file has no width, so no name is clipped.
const UNLIMITED_WIDTH: usize = 10_000;

/// Only this many of the missing apps and routes are named.
const MISSING_MAX: usize = 20;

/// A route, an app, or without either, the total.
struct Line<'a> {
    app: Option<&'a str>,
    route: Option<&'a str>,
    rate: Option<f64>,
    row: Row,
}

/// A title, and a cell for each line.
type Cells = (String, Vec<Cell>);

/// Formats the report for a terminal.
pub fn text(document: &Document<'_>, mut screen: Screen) -> String {
    if !screen.is_seen {
        screen.width = UNLIMITED_WIDTH;
    }
    let lines = distinct_lines(document);
    let name = |line: &Line<'_>| match line.route {
        Some(route) => format!("  {route}"),
        None => line.app.unwrap_or("(total)").to_owned(),
    };
    let names = Column::left("app / route", NEEDED, lines.iter().map(name));
    let draw = |columns: Vec<Cells>| {
        let columns: Vec<Column> =
            columns.into_iter().map(|(title, cells)| Column::right(title, NEEDED, cells.into_iter())).collect();
        table::text(&names, &columns, &screen)
    };
    let mut text: String = document.mismatch.iter().map(|mismatch| screen.wrap(mismatch) + "\n").collect();
    text += &screen.wrap(&format!("{}, times in ms", describe(&document.source, escaped)));
    if let Some(highlights) = document.highlights {
        text.extend(summary(highlights, &lines).map(|sentence| screen.wrap(&sentence)));
        for section in highlights.sections_for_people() {
            text += &format!("\n{}\n", section.title);
            text.extend(item_lines(&section.items, escaped).iter().map(|line| screen.wrap(line)));
            text.extend(section.notes.iter().map(|note| screen.wrap(note)));
        }
        text += "\n";
    }
    text += &draw(statistics(&lines));
    text.extend(statistics_notes(&lines).map(|note| screen.wrap(&note)));
    if let Some(baseline) = &document.compared {
        text += "\n";
        text += &screen.wrap(&format!("Compared with {}. {LEGEND}", describe(baseline, escaped)));
        text += &draw(changes(&lines));
        text.extend(legend(&lines).map(|note| screen.wrap(&note)));
        text.extend(document.caveat.map(|caveat| screen.wrap(caveat)));
        text.extend(missing(&document.missing, escaped).map(|note| screen.wrap(&note)));
    }
    for (title, lines) in document.examples.iter().flat_map(|lists| lists.sections()) {
        text += &format!("\n{title}\n");
        text.extend(lines.iter().map(|line| screen.wrap(&escaped(line))));
    }
    text
}

/// Formats the report as GitHub Flavored Markdown. Names are code, so they cannot become markup, links or mentions.
pub fn markdown(document: &Document<'_>) -> String {
    let lines = distinct_lines(document);
    let mut text = document.mismatch.as_ref().map_or(String::new(), |mismatch| format!("**{mismatch}**\n\n"));
    text += &format!("{}, times in ms\n\n", describe(&document.source, code));
    if let Some(highlights) = document.highlights {
        text.extend(summary(highlights, &lines).map(|sentence| sentence + "\n\n"));
        for section in highlights.sections_for_people() {
            text += &format!("**{}**\n\n", section.title);
            text.extend(item_lines(&section.items, code).into_iter().map(|line| line + "\n"));
            text += if section.items.is_empty() { "" } else { "\n" };
            text.extend(section.notes.iter().map(|note| format!("{note}\n\n")));
        }
        text += "**Apps and routes**\n\n";
    }
    text += &markdown_table(&lines, &statistics(&lines));
    text.extend(statistics_notes(&lines).map(|note| format!("\n{note}\n")));
    if let Some(baseline) = &document.compared {
        text += &format!("\nCompared with {}. {LEGEND}\n\n", describe(baseline, code));
        text += &markdown_table(&lines, &changes(&lines));
        text.extend(legend(&lines).map(|note| format!("\n{note}\n")));
        text.extend(document.caveat.map(|caveat| format!("\n{caveat}\n")));
        text.extend(missing(&document.missing, code).map(|note| format!("\n{note}\n")));
    }
    if !document.conditions.is_empty() {
        text += "\n";
        text.extend(
            document.conditions.iter().flat_map(Evaluation::messages).map(|line| format!("- {}\n", code(&line))),
        );
    }
    for (title, lines) in document.examples.iter().flat_map(|lists| lists.sections()) {
        text += &format!("\n**{title}**\n\n");
        text.extend(lines.iter().map(|line| format!("- {}\n", code(line))));
    }
    text
}

/// Formats the report as CSV, with all digits. The column `scope` tells routes, apps and the total apart.
pub fn csv<'a>(document: &Document<'a>) -> String {
    use hourmark_result_rows::Cell;
    let is_compared = document.compared.is_some();
    let cells = |line: &Line<'a>| {
        let scope = line.route.map(|_| "route").or(line.app.map(|_| "app")).unwrap_or("total");
        let keys = vec![
            Cell::new("scope", Value::text(scope)),
            Cell::nullable("app_id", line.app, Value::text),
            Cell::nullable("route", line.route, Value::text),
            Cell::nullable("rate_per_second", line.rate, Value::Ratio),
        ];
        let mut cells = line.row.cells(keys, is_compared);
        if is_compared {
            let significant = COMPARED.iter().filter(|(_, statistic)| change(*statistic, &line.row).1);
            let names: Vec<&str> = significant.map(|(name, _)| *name).collect();
            cells.push(Cell::new("beyond_chance", Value::text(names.join(" "))));
            cells.extend(Comparison::change_cells(line.row.context.change.as_deref(), &line.row.measured));
        }
        cells
    };
    let lines = all_lines(document);
    to_csv(Dialect::Unix, &cells(&lines[0]), lines.iter().map(cells))
}

/// The statistics whose changes are shown. The counts are compared per unit of time.
const COMPARED: [(&str, Statistic); 6] = [
    ("rate", Statistic::Count),
    ("errors", Statistic::ErrorRate),
    ("average", Statistic::Average),
    ("median", Statistic::Median),
    ("p95", P95),
    ("p99", P99),
];

fn all_lines<'a>(document: &Document<'a>) -> Vec<Line<'a>> {
    let mut lines = Vec::new();
    for app in &document.apps {
        lines.push(Line::new(Some(app.app_id), None, &app.entry, app.change.as_ref()));
        for route in &app.routes {
            lines.push(Line::new(Some(app.app_id), Some(route.route), &route.entry, route.change.as_ref()));
        }
    }
    lines.push(Line::new(None, None, &document.total, document.change.as_ref()));
    lines
}

/// Leaves out a route that only repeats the name and the numbers of its app, as the labels and URLs of load tests do.
fn distinct_lines<'a>(document: &Document<'a>) -> Vec<Line<'a>> {
    let mut lines = all_lines(document);
    let repeats = |(route, app): (&str, &str)| {
        route == app || (app.contains("://") && route.find('/').is_some_and(|path| app.ends_with(&route[path..])))
    };
    lines.dedup_by(|line, app| {
        line.route.zip(app.app).is_some_and(repeats)
            && app.route.is_none()
            && line.row.measured.numbers.count == app.row.measured.numbers.count
    });
    lines
}

impl<'a> Line<'a> {
    fn new(app: Option<&'a str>, route: Option<&'a str>, entry: &Entry, change: Option<&Comparison>) -> Line<'a> {
        let context = Context { change: change.cloned().map(Box::new), ..Context::default() };
        let row = Row { measured: entry.measured.clone(), context };
        Line { app, route, rate: entry.rate_per_second, row }
    }
}

/// Returns the statistics of the total, which is the last line, and then the notes. The table can be too long to start with.
fn summary(highlights: &Highlights, lines: &[Line<'_>]) -> impl Iterator<Item = String> {
    let columns = statistics(&lines[lines.len() - 1..]);
    let total = Vec::from_iter(columns.iter().map(|(title, cells)| format!("{title} {}", cells[0].text)));
    [format!("Total: {}", total.join(", "))].into_iter().chain(highlights.notes.clone())
}

fn item_lines(items: &[Item], quote: fn(&str) -> String) -> Vec<String> {
    let mut lines = Vec::new();
    for Item { status, subject, detail, routes, .. } in items {
        lines.push(format!("- {status}: {} {detail}", quote(subject)).trim_end().to_owned());
        lines.extend(item_lines(routes, quote).iter().map(|line| format!("  {line}")));
    }
    lines
}

/// Returns the sentences that limit the statistics of these lines, of which the last one is the total.
fn statistics_notes(lines: &[Line<'_>]) -> impl Iterator<Item = String> {
    let is_estimated = lines.iter().any(|line| line.row.measured.numbers.sample_count.is_some());
    let sampling = is_estimated.then(|| "These numbers are estimates from weighted samples.".to_owned());
    sampling
        .into_iter()
        .chain(hourmark_result_rows::untimed_note(lines.last().map(|total| &total.row.measured.numbers)))
}

fn statistics(lines: &[Line<'_>]) -> Vec<Cells> {
    let column = |title: &str, statistic: Statistic| -> Cells {
        let decimals = decimals(lines.iter().filter_map(|line| statistic.of(&line.row.measured)));
        (title.to_owned(), lines.iter().map(|line| statistic.cell(Some(&line.row.measured), decimals)).collect())
    };
    let rate_decimals = decimals(lines.iter().filter_map(|line| line.rate));
    let rate = |line: &Line<'_>| Cell::from(line.rate.map_or("-".to_owned(), |rate| format!("{rate:.rate_decimals$}")));
    let errors = |line: &Line<'_>| {
        let numbers = &line.row.measured.numbers;
        Cell::from(numbers.error_count.zip(numbers.error_rate).map_or("-".to_owned(), |(count, rate)| match count {
            0 => "0".to_owned(),
            _ => format!("{count} ({})", Statistic::ErrorRate.text(rate, 0)),
        }))
    };
    let mut columns = vec![
        column("count", Statistic::Count),
        ("rate/s".to_owned(), lines.iter().map(rate).collect()),
        ("errors".to_owned(), lines.iter().map(errors).collect()),
        column("average", Statistic::Average),
        column("median", Statistic::Median),
        column("p95", P95),
        column("p99", P99),
        column("max", Statistic::Max),
    ];
    let with_limit = lines.first().filter(|line| line.row.measured.below.is_some());
    columns.extend(with_limit.map(|line| column(&Statistic::Below.title(&line.row), Statistic::Below)));
    columns
}

fn changes(lines: &[Line<'_>]) -> Vec<Cells> {
    let mut columns: Vec<Cells> = Vec::new();
    for (name, statistic) in COMPARED {
        if statistic == P95 {
            let before: Vec<_> = lines.iter().map(|line| line.row.before()).collect();
            let decimals = decimals(before.iter().flatten().filter_map(|row| P95.of(row)));
            columns.push(("p95 before".to_owned(), before.iter().map(|row| P95.cell(*row, decimals)).collect()));
        }
        let marked = |line: &Line<'_>| {
            let (cell, is_significant) = change(statistic, &line.row);
            let mark = match statistic.verdict(&line.row) {
                _ if is_significant => '*',
                Some(Verdict::UndecidedFewRequests) => '?',
                _ => ' ',
            };
            Cell { text: format!("{}{mark}", cell.text), ..cell }
        };
        columns.push((format!("{name} "), lines.iter().map(marked).collect()));
    }
    columns
}

/// Returns the sentences that explain the estimated and the undecided changes in these lines.
fn legend(lines: &[Line<'_>]) -> impl Iterator<Item = String> {
    let of_line = |line: &Line<'_>| COMPARED.map(|(_, statistic)| statistic.judgement(&line.row));
    let judgements = Vec::from_iter(lines.iter().flat_map(of_line).flatten());
    let has = |verdict: Verdict| judgements.contains(&Judgement::new(verdict, None));
    let reasons = BTreeSet::from_iter(judgements.iter().filter_map(|judgement| judgement.undecided_reason));
    let reasons = reasons.into_iter().map(|reason| format!("Changes with ? are undecided ({}).", reason.words()));
    let has_buckets = |line: &Line<'_>| {
        line.row.before().into_iter().chain([&line.row.measured]).any(|side| side.numbers.from_buckets)
    };
    let estimates = lines.iter().any(has_buckets).then_some("Changes with ≈ are estimated from histogram buckets.");
    let others = UNDECIDED.map(|(verdict, note)| has(verdict).then_some(note));
    estimates.into_iter().chain(others.into_iter().flatten()).map(str::to_owned).chain(reasons)
}

/// Returns the change of a statistic, and whether it is beyond chance.
fn change(statistic: Statistic, row: &Row) -> (Cell, bool) {
    let cell = statistic.change(row);
    // More traffic is neither good nor bad, so it never has a color.
    let count = row.context.change.as_ref().map(|change| &change.count).filter(|_| statistic == Statistic::Count);
    let is_significant = cell.tone != Color::Plain || count.is_some_and(|count| count.is_significant);
    (cell, is_significant)
}

/// Returns `a.jtl from 2026-11-22 20:15:00 to 20:25:00 UTC (600 s with events)`.
fn describe(source: &Provenance<'_>, quote: fn(&str) -> String) -> String {
    let files = match source.files {
        [file] => quote(file),
        files => format!("{} files", files.len()),
    };
    if let Some(period) = source.period {
        return format!("{files} {period}");
    }
    let clock = Clock::new(source.tz.cloned());
    let [from, to] = [&source.from, &source.to].map(|time| clock.at(time).strftime("%F %T").to_string());
    let to = to.trim_start_matches(&from[.."2026-11-22 ".len()]);
    format!(
        "{files} from {from} to {to} {} ({} s with events)",
        clock.zone(),
        source.active_seconds.unwrap_or_default()
    )
}

fn missing(missing: &[Missing<'_>], quote: fn(&str) -> String) -> Option<String> {
    let name = |missing: &Missing<'_>| match missing.route {
        Some(route) => format!("{} in {}", quote(route), quote(missing.app_id)),
        None => quote(missing.app_id),
    };
    let mut names: Vec<String> = missing.iter().take(MISSING_MAX).map(name).collect();
    names.extend((missing.len() > MISSING_MAX).then(|| format!("and {} more", missing.len() - MISSING_MAX)));
    (!names.is_empty()).then(|| format!("Only in the baseline: {}", names.join(", ")))
}

fn markdown_table(lines: &[Line<'_>], columns: &[Cells]) -> String {
    // A pipe ends a cell even in code, and renderers disagree about a backslash before an escaped pipe.
    let name = |name: &str| code(name).replace("\\|", "\\u{5c}|").replace('|', "\\|");
    let titles: Vec<&str> = columns.iter().map(|(title, _)| title.trim_end()).collect();
    let mut text = format!("| app | route | {} |\n|---|---|{}\n", titles.join(" | "), "--:|".repeat(titles.len()));
    for (index, line) in lines.iter().enumerate() {
        let app = line.app.map_or("**total**".to_owned(), name);
        let route = line.route.map(name).unwrap_or_default();
        let cells: Vec<String> =
            columns.iter().map(|(_, cells)| cells[index].text.trim_end().replace('*', "\\*")).collect();
        text += &format!("| {app} | {route} | {} |\n", cells.join(" | "));
    }
    text
}

/// Returns a code span, whose fence is longer than any run of backticks in the text.
fn code(text: &str) -> String {
    let longest = text.split(|character: char| character != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest + 1);
    let padding = if longest > 0 { " " } else { "" };
    format!("{fence}{padding}{}{padding}{fence}", escaped(text))
}
