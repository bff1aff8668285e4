//! Detects a log whose requests are [sentences](super::sentence).

use super::extract::{Log, RequestField, Splitter, Value, Writer};
use super::fields::{Fields, Part};
use super::select::{Candidates, Recognised, SECTION, unclear};
use super::sentence::{self, DURATION, METHOD, PATH, STATUS, TIME};
use super::words::split_entry;
use crate::Options;
use crate::cells::record;
use crate::charset::text;
use crate::optional::OptionalField;

const NAME: &str = "an application's text log";
const REPORTS_NAME: &str = "the REPORT lines of AWS Lambda";
const NO_DATE: &str =
    "its requests have no date; add one to the log's format, or get the log with --timestamps from docker or kubectl";

/// Returns `None` if no line is such a sentence, or if the user has named a field for the response time.
pub fn recognise(lines: &[&[u8]], options: &Options) -> Option<Result<Recognised, String>> {
    let split = |line| {
        let mut fields = Fields::new(line);
        Some((sentence::split(&mut fields)?, fields))
    };
    // An access log has stricter rules, because clients choose some of its words.
    let sentences = lines
        .iter()
        .copied()
        .filter(|line| !split_entry(&mut Fields::new(line)))
        .filter_map(split)
        .filter(|_| options.value.is_none());
    let (form, fields) = sentences.max_by_key(|(form, fields)| (!fields.get(TIME).is_empty(), *form))?;
    let request = RequestField::Target(Part::Field(PATH));
    let numbered = [("time", TIME), ("method", METHOD), ("status", STATUS), ("duration", DURATION)]
        .map(|(name, number)| (name, Part::Field(number)));
    let mut candidates = Candidates::default();
    let (name, mut writer) =
        if form == sentence::Form::Report { (REPORTS_NAME, Writer::Lambda) } else { (NAME, Writer::Other) };
    if fields.get(TIME).is_empty() && options.context.outer[record::TIME].is_none() && options.time.is_none() {
        let Some(time) = lines.iter().find_map(|line| start_time(line)).filter(|_| form == sentence::Form::Completed)
        else {
            return Some(Err(unclear(name, NO_DATE)));
        };
        candidates.add("time", Part::Field(TIME), &text(time), None);
        writer = Writer::TimedAtStart;
    }
    for (name, part) in numbered.into_iter().chain([(SECTION, Part::Section), ("path", Part::Path)]) {
        let sample = text(fields.part(&part, request.read(&fields)));
        // The method is in an earlier line.
        if !sample.is_empty() || (name == "method" && form == sentence::Form::Completed) {
            candidates.add(name, part, &sample, None);
        }
    }
    let chosen = candidates.choose(&candidates.complete(options, [Some(SECTION), None, Some("duration")]));
    let optional = vec![(OptionalField::Method, Part::Field(METHOD)), (OptionalField::Status, Part::Field(STATUS))];
    Some(chosen.map_err(|why| unclear(name, &why)).map(|choice| {
        let (cells, labels) = (candidates.cells(&choice), candidates.labels(&choice));
        let log = Log {
            splitter: Splitter::Sentence(form),
            request: Some(request),
            cells,
            optional,
            labels,
            value: Value::default(),
            writer,
        };
        Recognised { log, choice, name: name.to_owned() }
    }))
}

/// Returns the time in a line such as `Started GET "/" for ::1 at 2026-12-22 20:15:03 +0000`.
fn start_time(line: &[u8]) -> Option<&[u8]> {
    sentence::first_time(&line[memchr::memmem::find(line, sentence::STARTED.as_bytes())?..])
}
