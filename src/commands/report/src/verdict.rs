//! Prints a report, and turns its conditions into an exit code. `hourmark report` and `hourmark compare` share this.

use super::baseline::Baseline;
use super::check::Evaluation;
use super::condition::Condition;
use super::document::Document;
use super::run::{Run, measures};
use super::show;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::{self, screen::Screen};
use hourmark_console::process::tell;
use hourmark_model::domain::SketchConfig;

/// The output format of a report.
#[allow(missing_docs, reason = "clap would print the comments of the variants")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    Table,
    Json,
    Csv,
    Markdown,
}

/// A file with many apps may show the same sign in each of them.
const NOTICES_MAX: usize = 5;

/// Checks the conditions, and prints the report to stdout.
pub fn print(
    run: &Run,
    baseline: Option<&Baseline>,
    conditions: &[Condition],
    below: Option<&str>,
    format: Option<Format>,
    sketch: &SketchConfig,
) -> Result<Vec<Evaluation>, Failure> {
    let evaluations: Vec<Evaluation> =
        conditions.iter().map(|condition| condition.check(run, baseline, sketch)).collect();
    let document = Document::new(run, baseline, &evaluations, &measures(None, below, sketch));
    print_document(&document, format)?;
    document.notices().take(NOTICES_MAX).for_each(|notice| tell(format_args!("note: {notice}")));
    Ok(evaluations)
}

/// Prints a report to stdout, and to stderr what its format has no place for.
pub fn print_document(document: &Document<'_>, format: Option<Format>) -> Outcome {
    let screen = Screen::of_stdout();
    let format = format.unwrap_or(if screen.is_seen { Format::Table } else { Format::Json });
    if let (Some(mismatch), Format::Json | Format::Csv) = (&document.mismatch, format) {
        tell(format_args!("warning: {mismatch}"));
    }
    if let (Some(caveat), Format::Json | Format::Csv) = (document.caveat, format) {
        tell(format_args!("note: {caveat}"));
    }
    if let (Some(highlights), Format::Csv) = (document.highlights, format) {
        highlights.notes.iter().for_each(|note| tell(format_args!("note: {note}")));
    }
    output::print(&match format {
        Format::Table => show::text(document, screen),
        Format::Json => output::json(document),
        Format::Csv => show::csv(document),
        Format::Markdown => show::markdown(document),
    })?;
    let apps = Vec::from_iter(document.apps.iter().map(|app| (app.app_id, &app.entry.measured)));
    output::outcomes::notes(Some(&document.total.measured), &apps).into_iter().for_each(tell);
    Ok(())
}

/// Prints the result of each condition to stderr, and fails if any has failed.
pub fn conclude(evaluations: &[Evaluation]) -> Outcome {
    evaluations.iter().flat_map(Evaluation::messages).for_each(tell);
    if evaluations.iter().any(|evaluation| evaluation.failed) { Err(Failure::reported(Exit::Failed)) } else { Ok(()) }
}
