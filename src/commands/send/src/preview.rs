//! `hourmark send --dry-run`: shows the first events of each input as they would be read, without a server.

use super::chunk::{Chunker, Piece};
use super::fields::Fields;
use super::input::{Input, name_of};
use super::pipe::Stop;
use hourmark_client::LineError;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::{self, Format, Table};
use hourmark_console::process::{quoted, tell};
use hourmark_model::domain::{Event, OutcomeKind};
use hourmark_model::format::Batch;
use hourmark_readers::{Encoded, HEAD_BYTES, LabelField, Layout, Reason};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The number of events that are shown of each input, and the limit for its rejected and for its left-out lines.
const SHOWN_MAX: usize = 10;

/// The start of an input.
#[derive(Debug, Default, Serialize)]
struct Preview {
    file: String,
    read_as: String,
    events: Vec<Row>,
    rejected: Vec<LineError>,
    left_out: Vec<LeftOutLine>,
    warnings: Vec<String>,
    /// Values for `--label`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    suggested_labels: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Row {
    line: u64,
    timestamp: String,
    app_id: String,
    route: Option<String>,
    status: Option<u16>,
    failed: Option<bool>,
    response_time_ms: Option<f64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<String, String>,
}

#[derive(Debug, Serialize)]
struct LeftOutLine {
    line: u64,
    message: String,
}

/// Prints the previews. Fails if an input cannot be read, or has rejected lines and no event.
pub fn run(paths: &[PathBuf], fields: &Fields, format: Format) -> Outcome {
    let mut previews = Vec::new();
    let mut has_failed = false;
    for path in paths {
        match Preview::of(path, fields) {
            Ok(preview) => {
                preview.tell_other_lines();
                has_failed |= preview.events.is_empty() && !preview.rejected.is_empty();
                previews.push(preview);
            }
            Err(failure) if paths.len() == 1 => return Err(failure),
            Err(failure) => {
                let _ = failure.report();
                has_failed = true;
            }
        }
    }
    output::print(&match format {
        Format::Json => output::json(&serde_json::json!({ "files": previews })),
        Format::Csv => table(&previews).to_csv(),
        Format::Table => table(&previews).to_text(),
    })?;
    tell("This was a dry run, so nothing was sent.");
    if has_failed { Err(Failure::reported(Exit::Failed)) } else { Ok(()) }
}

fn table(previews: &[Preview]) -> Table {
    fn cell(value: Option<impl ToString>) -> String {
        value.map_or(String::new(), |value| value.to_string())
    }
    let mut table =
        Table::new(["file", "line", "timestamp", "app_id", "route", "status", "failed", "response_time_ms"]);
    for Preview { file, events, .. } in previews {
        table.rows.extend(events.iter().map(|row| {
            vec![
                file.clone(),
                row.line.to_string(),
                row.timestamp.clone(),
                row.app_id.clone(),
                cell(row.route.as_ref()),
                cell(row.status),
                cell(row.failed),
                row.response_time_ms.map_or("-".to_owned(), |ms| ms.to_string()),
            ]
        }));
    }
    let rows = || previews.iter().flat_map(|preview| &preview.events);
    if rows().any(|row| !row.labels.is_empty()) {
        table.header.push("labels".to_owned());
        for (cells, row) in table.rows.iter_mut().zip(rows()) {
            let labels: Vec<_> = row.labels.iter().map(|(name, value)| format!("{name}:{value}")).collect();
            cells.push(labels.join(", "));
        }
    }
    table
}

/// Returns the labels in the batch of one line.
fn labels_of(batch: &[u8]) -> BTreeMap<String, String> {
    let Ok(batch) = Batch::decode(batch) else { return BTreeMap::new() };
    batch.labels().labels().iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

impl Preview {
    fn of(path: &Path, fields: &Fields) -> Result<Preview, Failure> {
        let file = name_of(Some(path));
        let stop = (path == Path::new("-") || !path.is_file()).then(Stop::default);
        let input = Input::open_quietly(Some(path), None, fields, stop)?;
        let read_as = input.plan.describe().unwrap_or_else(|| "NDJSON in the native format".to_owned());
        tell(format_args!("reading {file} as {read_as}"));
        let mut preview = Preview { file, read_as, ..Preview::default() };
        let mut chunker = Chunker::new(input.lines, HEAD_BYTES).joining(&input.plan.layout);
        // One body with events is enough. A live pipe may never have more.
        while preview.events.is_empty() && preview.rejected.len() < SHOWN_MAX {
            match chunker.next_piece().map_err(|error| Failure::io(format!("reading {}", preview.file), &error))? {
                None => break,
                Some(Piece::TooLong(line)) => {
                    preview.reject(line, Reason::LineTooLong, Reason::LineTooLong.to_string())
                }
                Some(Piece::Body(body)) => {
                    for (number, line) in (body.first_line..).zip(body.bytes.split_inclusive(|byte| *byte == b'\n')) {
                        if preview.events.len() < SHOWN_MAX {
                            preview.read_line(number, line, &input.plan.layout);
                        }
                    }
                    preview.suggest(&input.plan.layout.likely_labels(&body.bytes));
                }
            }
        }
        Ok(preview)
    }

    /// Suggests the labels that the events do not have already.
    fn suggest(&mut self, likely: &[LabelField]) {
        let is_new = |label: &&LabelField| self.events.iter().all(|row| !row.labels.contains_key(label.name.as_str()));
        self.suggested_labels = likely.iter().filter(is_new).map(LabelField::to_string).collect();
    }

    fn read_line(&mut self, number: u64, line: &[u8], layout: &Layout) {
        let Encoded { batch, rejections, left_out, .. } = layout.encode(line);
        layout.for_each_named(line, |event, route| self.events.push(Row::of(number, event, route, labels_of(&batch))));
        for &(place, reason) in &rejections.listed {
            self.reject(number, reason, rejections.message(place, reason));
        }
        if !left_out.counts.is_empty() {
            self.left_out
                .extend(left_out.counts.keys().map(|kind| LeftOutLine { line: number, message: kind.describe(1) }));
            self.left_out.truncate(SHOWN_MAX);
            // The only warning says the same.
            return;
        }
        for warning in rejections.warnings {
            if !self.warnings.iter().any(|known| known.split(':').next() == warning.split(':').next()) {
                self.warnings.push(warning);
            }
        }
    }

    fn reject(&mut self, line: u64, reason: Reason, message: String) {
        if self.rejected.len() < SHOWN_MAX {
            self.rejected.push(LineError { line, code: reason.code().to_owned(), message });
        }
    }

    fn tell_other_lines(&self) {
        self.rejected
            .iter()
            .for_each(|LineError { line, code, message }| tell(format_args!("line {line}: {code}: {message}")));
        self.left_out.iter().for_each(|LeftOutLine { line, message }| tell(format_args!("line {line}: {message}")));
        self.warnings.iter().for_each(|warning| tell(format_args!("warning: {warning}")));
        if !self.suggested_labels.is_empty() {
            let flags: Vec<_> =
                self.suggested_labels.iter().map(|label| format!("--label {}", quoted(label))).collect();
            tell(format_args!("Some fields look like labels. To store them, add:\n  {}", flags.join(" ")));
        }
    }
}

impl Row {
    fn of(line: u64, event: &Event<'_>, route: &str, labels: BTreeMap<String, String>) -> Row {
        Row {
            line,
            timestamp: event.time.to_string(),
            app_id: event.app_id.to_owned(),
            route: (!route.is_empty()).then(|| route.to_owned()),
            status: event.details.outcome.status(),
            failed: event.details.outcome.kind().map(|kind| kind == OutcomeKind::Error),
            response_time_ms: event.duration().map(|duration| duration.as_ms()),
            labels,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_shows_the_labels_and_suggests_only_others() {
        let line = br#"{"app_id":"a","timestamp":0,"response_time_ms":1,"host":"h","labels":{"version":2,"x":[]}}"#;
        let mut preview = Preview::default();
        preview.read_line(1, line, &Layout::default());
        preview.suggest(&Layout::default().likely_labels(line));
        assert_eq!(preview.suggested_labels, ["instance=host"]);
        assert_eq!(preview.warnings.len(), 1);
        assert!(table(&[preview]).to_csv().ends_with(",version:2\n"));
    }
}
