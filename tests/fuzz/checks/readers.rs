//! Files of any kind: what is recognised is read alike however its bytes arrive and wherever its lines are cut, into a valid batch.
//! The executor must agree with the reference reader.
//!
//! The length of the input chooses the options and a wrapper, so that the corpus is of plain files.

use super::compare_readers;
use hourmark_model::domain::EventTime;
use hourmark_model::format::Batch;
use hourmark_readers::{NamedField, Options, Plan};
use std::io::{self, Read};

const LOG_FORMATS: [&str; 2] = [
    r#"$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent "$http_referer" "$http_user_agent" $request_time"#,
    r#"%h %l %u %t "%r" %>s %b %D"#,
];

/// What CRI, `docker compose logs` and `kubectl logs --prefix` write before each line.
const PREFIXES: [&str; 3] = ["2026-11-22T20:15:03.123456789Z stdout F ", "web-1  | ", "[pod/web-1/app] "];

/// What stands around the requests of OTLP, Tempo, Jaeger, Zipkin and HAR. A fuzzer would hardly find these keys.
const DOCUMENTS: [(&str, &str); 5] = [
    (r#"{"resourceSpans":[{"scopeSpans":[{"spans":["#, "]}]}]}"),
    (r#"{"batches":[{"scopeSpans":[{"spans":["#, "]}]}]}"),
    (r#"{"data":[{"traceID":"1","spans":["#, r#"],"processes":{"p1":{"serviceName":"web"}}}]}"#),
    (
        r#"[{"traceId":"1","id":"1","kind":"SERVER","timestamp":1795378503000000,"duration":5,"localEndpoint":{"serviceName":"web"}},"#,
        "]",
    ),
    (r#"{"log":{"version":"1.2","creator":{},"entries":["#, "]}}"),
];

pub fn check(input: &[u8]) {
    let mut options = options(input.len());
    check_with(input, &options);
    let choice = input.len() / 11;
    match input.len() % 11 {
        0 => {
            options.log_format = Some(LOG_FORMATS[choice % LOG_FORMATS.len()].to_owned());
            check_with(input, &options);
        }
        1 => {
            // The first line is the format of the others.
            let end = input.iter().position(|byte| *byte == b'\n').unwrap_or(input.len());
            options.log_format = Some(String::from_utf8_lossy(&input[..end]).into_owned());
            check_with(&input[end..], &options);
        }
        2 => check_with(
            &each_line(input, |line| [PREFIXES[choice % PREFIXES.len()].as_bytes(), line].concat()),
            &options,
        ),
        3 => check_with(&each_line(input, docker_line), &options),
        4 => {
            let (before, after) = DOCUMENTS[choice % DOCUMENTS.len()];
            check_with(&[before.as_bytes(), input, after.as_bytes()].concat(), &options);
        }
        _ => {}
    }
}

fn each_line(input: &[u8], wrap: impl Fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
    input.split_inclusive(|byte| *byte == b'\n').flat_map(wrap).collect()
}

/// A line as Docker's json-file driver writes it.
fn docker_line(line: &[u8]) -> Vec<u8> {
    let escape = |byte: &u8| match byte {
        b'"' | b'\\' => vec![b'\\', *byte],
        b'\n' => br"\n".to_vec(),
        ..b' ' => format!("\\u{byte:04x}").into_bytes(),
        _ => vec![*byte],
    };
    let mut wrapped = br#"{"log":""#.to_vec();
    wrapped.extend(line.iter().flat_map(escape));
    wrapped.extend_from_slice(b"\",\"stream\":\"stdout\",\"time\":\"2026-11-22T20:15:03.123456789Z\"}\n");
    wrapped
}

fn check_with(input: &[u8], options: &Options) {
    let recognised = if input.len() % 7 == 6 {
        options.recognise_lines(input, true)
    } else {
        options.recognise(input, !input.len().is_multiple_of(7))
    };
    let Some(mut plan) = recognised.map_or_else(|unread| unread.plan.map(|plan| *plan), Some) else { return };
    plan.layout = plan.layout.with_weights(Some("weight"));
    let lines = lines_of(&plan, input, usize::MAX);
    assert_eq!(lines, lines_of(&plan, input, 1 + input.len() / 5));
    let Some(lines) = lines else { return };
    compare_readers(&plan.layout, &lines);
    let whole = plan.layout.encode(&lines);
    // `--dry-run` and `report` must see what `send` sends.
    let mut visited = 0;
    let (rejections, skipped) = plan.layout.for_each_event(&lines, &mut |_, _| visited += 1);
    assert_eq!((visited, rejections.count, skipped), (whole.events, whole.rejections.count, whole.left_out.counts));
    if whole.events > 0 {
        assert_eq!(Batch::decode(&whole.batch).expect("what was made here can be read here").events(), whole.events);
    }
    // The hash of a request must not depend on the optional fields.
    let legacy = plan.layout.legacy().encode(&lines).batch;
    let plain = Batch::decode(&legacy).ok().and_then(|batch| batch.without_details()).unwrap_or_else(|| legacy.clone());
    assert_eq!(plain, plan.layout.encode_without_details(&lines).batch);
    let places = plan.layout.places(&lines);
    assert_eq!(places.len() as u64, whole.events);
    assert!(whole.rejections.listed.iter().all(|(line, _)| !places.contains(line)));
    let alone = lines.split_inclusive(|byte| *byte == b'\n').map(|line| plan.layout.encode(line));
    let sums = alone.fold((0, 0), |(events, refused), line| (events + line.events, refused + line.rejections.count));
    assert_eq!(sums, (whole.events, whole.rejections.count));
}

fn options(choice: usize) -> Options {
    let number = |number: &str| (choice % 5 == 4).then(|| number.to_owned());
    let mut options = Options::default();
    options.timezone = (choice % 2 == 1).then(|| "+01:00".parse().expect("an offset"));
    options.unit = (choice % 3 == 2).then(|| "us".parse().expect("a unit"));
    options.time = number("1");
    options.value = number("2");
    options.fixed_app = number("3");
    match choice % 13 {
        0 => options.start = Some(EventTime(1_795_378_503_000)),
        1 => (options[NamedField::Route], options[NamedField::Status]) = (Some("3".to_owned()), Some("4".to_owned())),
        2 => options.exclude = ["/*a*", "GET */{id}"].iter().map(|text| text.parse().expect("a pattern")).collect(),
        _ => {}
    }
    options
}

/// `None` if the input is refused midway.
fn lines_of(plan: &Plan, input: &[u8], step: usize) -> Option<Vec<u8>> {
    let mut lines = Vec::new();
    plan.lines(Dribble(input, step)).read_to_end(&mut lines).ok().map(|_| lines)
}

/// Gives a few bytes at a time, like a pipe.
struct Dribble<'a>(&'a [u8], usize);

impl Read for Dribble<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.1.min(buffer.len());
        self.0.read(&mut buffer[..count])
    }
}
