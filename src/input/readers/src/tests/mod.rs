//! Inputs of all kinds, from their bytes to their events.

mod annotations;
mod cases;
mod cost;
mod exports;
mod joins;
mod json;
mod kinds;
mod labels;
mod logs;
mod optional;
mod requests;
mod tables;
mod untimed;

use super::*;
use hourmark_model::domain::EventTime;
use std::io::Read;

/// What became of an input: the line about it, its events as `app time ms`, and its refused lines as `line code: message`.
#[derive(Debug, PartialEq)]
struct Outcome {
    said: String,
    events: Vec<String>,
    rejected: Vec<String>,
    warnings: Vec<String>,
}

/// Gives a few bytes at a time, like a pipe.
struct Dribble<'a>(&'a [u8], usize);

impl Read for Dribble<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let count = self.1.min(buffer.len());
        self.0.read(&mut buffer[..count])
    }
}

fn given<'a>(options: &'a str, name: &str) -> Option<&'a str> {
    options.split(' ').find_map(|option| option.strip_prefix(name)?.strip_prefix('='))
}

/// `options`: such as `unit=s app=name`. `start` is in ms since 1970.
fn all_options(options: &str) -> Options {
    let given = |name: &str| given(options, name);
    let mut options = Options {
        app: given("app").map(str::to_owned),
        fixed_app: given("fixed").map(str::to_owned),
        time: given("time").map(str::to_owned),
        value: given("value").map(str::to_owned),
        unit: given("unit").map(|text| text.parse().unwrap()),
        timezone: given("zone").map(|text| text.parse().unwrap()),
        date_order: given("order").map(|text| text.parse().unwrap()),
        decimal: given("decimal").map(|text| text.parse().unwrap()),
        voice: OptionStyle::Flags,
        start: given("start").map(|ms| EventTime(ms.parse().unwrap())),
        exclude: given("exclude").map(|pattern| pattern.parse().unwrap()).into_iter().collect(),
        labels: given("label").map(|label| label.parse().unwrap()).into_iter().collect(),
        filter: given("where").map(|text| text.parse().unwrap()),
        error_statuses: given("errors").map(|text| text.parse().unwrap()).unwrap_or_default(),
        ..Options::default()
    };
    options[NamedField::Route] = given("route").map(str::to_owned);
    options[NamedField::Status] = given("status").map(str::to_owned);
    options
}

fn read(input: impl AsRef<[u8]>, options: &str) -> Outcome {
    let input = input.as_ref();
    let plan = all_options(options).recognise(input, true).unwrap_or_else(|unread| panic!("{unread}"));
    let [lines, dribbled] = [usize::MAX, 1 + input.len() / 300].map(|step| {
        let mut lines = Vec::new();
        plan.lines(Dribble(input, step)).read_to_end(&mut lines).unwrap();
        lines
    });
    assert!(lines == dribbled, "the lines depend on how the bytes arrive");
    let mut events = Vec::new();
    plan.layout.for_each_event(&lines, &mut |_, event| {
        events.push(format!("{} {} {}", event.app_id, event.time, event.response_time.as_ms()))
    });
    let Encoded { events: count, rejections, .. } = plan.layout.encode(&lines);
    assert_eq!(count, events.len() as u64);
    let rejected = rejections
        .listed
        .iter()
        .map(|&(line, reason)| format!("{line} {}: {}", reason.code(), rejections.message(line, reason)));
    Outcome {
        said: plan.describe().unwrap_or_default(),
        events,
        rejected: rejected.collect(),
        warnings: rejections.warnings,
    }
}

/// The events of an input none of whose lines is refused.
fn events(input: impl AsRef<[u8]>, options: &str) -> Vec<String> {
    let outcome = read(input, options);
    assert_eq!(outcome.rejected, [""; 0], "{}", outcome.said);
    outcome.events
}

#[track_caller]
fn assert_unread(input: impl AsRef<[u8]>, options: &str, parts: &[&str]) {
    let Err(unread) = all_options(options).recognise(input.as_ref(), true) else {
        panic!("it is read: {:?}", read(input, options))
    };
    assert!(parts.iter().all(|part| unread.message.contains(part)), "{parts:?} in: {unread}");
}

#[track_caller]
fn assert_rejected(outcome: &Outcome, starts: &[&str]) {
    let fits = outcome.rejected.len() == starts.len()
        && outcome.rejected.iter().zip(starts).all(|(line, start)| line.starts_with(start));
    assert!(fits, "{starts:?}: {outcome:#?}");
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

/// A text as systems and editors save it.
fn saved_again(text: &str) -> Vec<Vec<u8>> {
    let (windows, marked) = (text.replace('\n', "\r\n"), format!("\u{feff}{text}"));
    let texts = [&windows, &marked, &text.replace('\n', "\r"), text.trim_end(), &format!("\n{text}\n\n")];
    let wide = [
        utf16(&marked.replace('\n', "\r\n"), u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        utf16(text, u16::to_le_bytes),
    ];
    texts.into_iter().map(|text| text.as_bytes().to_vec()).chain(wide).collect()
}

/// The input has these events, however it is saved.
#[track_caller]
fn assert_events(text: &str, options: &str, expected: &[&str]) {
    assert_eq!(events(text, options), expected, "{text}");
    for saved in saved_again(text) {
        assert_eq!(events(&saved, options), expected, "{}", saved.escape_ascii());
    }
}

#[test]
fn what_is_something_else_gets_one_message_that_says_what_takes_it() {
    assert_unread(b"PK\x03\x04\x14\0[Content_Types].xml", "", &["spreadsheet", "CSV"]);
    assert_unread(b"PK\x03\x04\x14\0results.jtl", "", &["zip", "unzip"]);
    assert_unread(b"BZh91AY&SY", "", &["bzip2 -dc FILE | hourmark send"]);
    assert_unread(b"\n\x12\x08\x01\x10\x02\x1a\x05\x00\x01", "", &["binary"]);
    assert_unread("<!DOCTYPE html>\n<html>\n", "", &["web page"]);
    assert_unread("Type,Name,Request Count,Median Response Time\nGET,/,5,3\n", "", &["Locust", "csv_request_logger"]);
    assert_unread("{\"root_group\": {\"name\": \"\"},\n\"metrics\": {}}", "", &["k6 run --out"]);
    assert_unread("Dear all\nthe shop was slow\n".repeat(10_000), "", &["unknown format", "\"Dear all\""]);
}
