//! Trace IDs and error messages in each kind of format.

use crate::{Options, Sink, TextReader};
use hourmark_model::format::{Batch, BatchBuilder};
use std::io::Read as _;

/// Returns the annotations of some lines, after checking that repetitions of them, which the executor reads, have the same ones.
fn read(header: &str, lines: &[String], options: &Options) -> Vec<String> {
    let repeats = 400 / lines.len();
    let count = repeats * lines.len();
    let input = header.to_owned() + &(lines.join("\n") + "\n").repeat(repeats);
    let plan = options.recognise(input.as_bytes(), true).unwrap();
    let mut text = Vec::new();
    plan.lines(std::io::Cursor::new(input)).read_to_end(&mut text).unwrap();
    let mut builder = BatchBuilder::default();
    assert!(plan.layout.read_counting_hits(&text, &mut Sink::unlimited(&mut builder)) > 20);
    let bytes = builder.finish();
    let batch = Batch::decode(&bytes).unwrap();
    assert_eq!(batch.events() as usize, count);
    assert!((0..count).all(|event| batch.annotation(event) == batch.annotation(event % lines.len())));
    (0..lines.len()).map(|event| batch.annotation(event)).map(|(id, message)| format!("{id}|{message}")).collect()
}

#[test]
fn no_value_rejects_a_native_event_and_only_failures_have_messages() {
    let cases = [
        (r#""status":200,"trace_id":"ab12","error_message":"ignored""#, "ab12|"),
        (r#""status":500,"trace_id":77,"error_message":"disk full""#, "77|disk full"),
        (r#""status":500,"trace_id":"a\/b","error_message":"a \"b\"\n""#, "a/b|a \"b\""),
        (r#""status":500,"trace_id":{"message":"x"},"error_message":[1]"#, "|"),
        (r#""status":500,"trace_id":null,"error_message":"\ud800""#, "|"),
        (r#""error":"the first long reason""#, "|the first long reason"),
        (r#""error":"the second long reason""#, "|the second long reason"),
        (r#""error_message":"better","error":"the third long reason""#, "|better"),
        (r#""error":{"code":7,"message":"nested"}"#, "|nested"),
        (r#""error":"true""#, "|"),
    ];
    let lines =
        cases.map(|(fields, _)| format!(r#"{{"app_id":"a","timestamp":1800000000000,"response_time_ms":5,{fields}}}"#));
    assert_eq!(read("", &lines, &Options::default()), cases.map(|(_, expected)| expected));
    for (line, (_, expected)) in lines.iter().zip(cases) {
        for (body, is_json) in [(line.clone(), false), (line.clone(), true), (format!("[{line}]"), true)] {
            let mut builder = BatchBuilder::default();
            let mut sink = Sink::unlimited(&mut builder);
            match is_json {
                true => TextReader::new(&mut sink, None, &mut |_| {}).read_json(body.as_bytes()),
                false => TextReader::new(&mut sink, None, &mut |_| {}).read_lines(body.as_bytes()),
            }
            let bytes = builder.finish();
            let batch = Batch::decode(&bytes).unwrap();
            let (id, message) = batch.annotation(0);
            assert_eq!(format!("{id}|{message}"), expected, "{body}");
        }
    }
}

#[test]
fn fields_are_found_by_their_usual_names_or_by_options() {
    let header = "timeStamp,elapsed,label,responseCode,responseMessage,success,failureMessage,TraceId\n";
    let rows = ["200,OK,true,,a1", "502,Bad Gateway,false,,-", r#"200,OK,false,"no ""cart""", b2"#]
        .map(|row| format!("1800000000000,5,a,{row}"));
    assert_eq!(read(header, &rows, &Options::default()), ["a1|", "|Bad Gateway", "b2|no \"cart\""]);

    let mut options = Options::default();
    options[crate::NamedField::TraceId] = Some("rid".to_owned());
    options[crate::NamedField::ErrorMessage] = Some("why".to_owned());
    for line in [
        r#"time=2027-01-01T00:00:00Z service=a duration=5ms status=500 rid=r-1 why="no stock""#,
        r#"{"time":"2027-01-01T00:00:00Z","service":"a","duration_ms":5,"status":500,"rid":"r-1","why":"no stock"}"#,
    ] {
        assert_eq!(read("", &[line.to_owned()], &options), ["r-1|no stock"]);
        let success = line.replace("rid", "a").replace("why", "b");
        assert_eq!(read("", &[vec![success; 150], vec![line.to_owned()]].concat(), &options)[150], "r-1|no stock");
    }
}

#[test]
fn the_spans_of_a_file_have_them() {
    let span = r#"{"traceId":"ab12","kind":2,"name":"x","startTimeUnixNano":"1800000000000000000","endTimeUnixNano":"1800000000005000000","status":{"code":2,"message":"no stock"}}"#;
    let line = format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{span}]}}]}}]}}"#);
    assert_eq!(read("", &[line], &Options::default()), ["ab12|no stock"]);
}
