//! Failures without a duration, and failures of 0 ms.

use super::*;
use hourmark_model::domain::ResponseTime;
use hourmark_model::format::{Batch, BatchBuilder};

/// The stored times of a failure without a duration, of a failure of 0 ms, and of 5 ms.
const UNTIMED: u64 = 0;
const INSTANT: u64 = 1;
const FIVE_MS: u64 = 5_000_000;

fn native(fields: &str) -> String {
    format!("{{\"app_id\":\"a\",\"timestamp\":\"2026-12-22T20:00:00Z\",{fields}}}\n")
}

fn times_in(batch: &[u8]) -> Vec<u64> {
    if batch.is_empty() {
        Vec::new()
    } else {
        Batch::decode(batch).unwrap().sent_rows().map(|(.., time)| time.0).collect()
    }
}

/// Returns the stored times of one app's input, on which all readers must agree, and the times in the batch that identifies the input.
fn stored(input: &str, options: &str) -> (Vec<u64>, Vec<u64>) {
    let plan = all_options(options).recognise(input.as_bytes(), true).unwrap_or_else(|unread| panic!("{unread}"));
    assert!(plan.has_event, "{input}");
    let lines = plan.records(input.as_bytes(), true).lines;
    let times = times_in(&plan.layout.encode(&lines).batch);

    let mut builder = BatchBuilder::default();
    let mut sink = Sink::unlimited(&mut builder);
    plan.layout.read_by_reference(&lines, &mut sink);
    assert_eq!(times_in(&sink.finish().0[0].2), times, "{input}");
    let mut scanned = Vec::new();
    Scanner::new(&plan.layout).read(&lines, |_, _, ResponseTime(ns), _| scanned.push(ns));
    assert_eq!(scanned, times, "{input}");

    let identifying = times_in(&plan.layout.encode_without_details(&lines).batch);
    assert_eq!(times_in(&plan.layout.legacy().encode(&lines).batch), identifying, "{input}");
    (times, identifying)
}

#[test]
fn a_native_failure_needs_no_duration_and_is_not_in_the_identity() {
    let success = native(r#""status":200,"response_time_ms":5"#);
    for time in ["", r#","response_time_ms":null"#, r#","response_time_ms":"-""#] {
        for failure in [r#""status":504"#, r#""error":"timeout""#, r#""status":0"#] {
            let input = success.clone() + &native(&format!("{failure}{time}")) + &success;
            for options in
                ["", "exclude=/health"].into_iter().filter(|options| options.is_empty() || failure.contains("504"))
            {
                assert_eq!(stored(&input, options), (vec![FIVE_MS, UNTIMED, FIVE_MS], vec![FIVE_MS; 2]), "{input}");
            }
        }
        let outage = native(&format!(r#""status":504{time}"#));
        for count in [1, 100] {
            assert_eq!(stored(&outage.repeat(count), ""), (vec![UNTIMED; count], vec![]), "{outage}");
        }
    }
}

#[test]
fn any_other_native_line_needs_a_duration() {
    let lines = [
        r#""response_time_ms":5"#,
        r#""status":200"#,
        r#""status":504,"error":false,"response_time_ms":null"#,
        r#""response_time_ms":null"#,
        r#""status":504,"response_time_ms":"slow""#,
        r#""status":504,"response_time_ms":-1"#,
    ];
    let future = native(r#""status":504"#).replace("2026-12-22T20:00:00Z", "soon");
    let expected = [
        "2 missing_response_time: response_time_ms is missing, which only a failed request may lack",
        "3 bad_response_time: response_time_ms must be a JSON number, or null if the request has failed",
        "4 bad_response_time",
        "5 bad_response_time",
        "6 negative",
        "7 bad_timestamp",
    ];
    assert_rejected(&read(lines.map(native).concat() + &future, ""), &expected);
}

#[test]
fn a_failure_in_a_table_needs_no_duration() {
    let row = |cells: &str| format!("a,2026-12-22T20:00:00Z,{cells}\n");
    let rows = ["200,,5", "504,,-", "429,,", "200,timeout,null", "200,,"].map(row).concat();
    let found = stored(&format!("service,time,status,error,duration_ms\n{rows}"), "errors=429");
    assert_eq!(found, (vec![FIVE_MS, UNTIMED, UNTIMED, UNTIMED], vec![FIVE_MS, 0]));
}

#[test]
fn a_failure_of_0_ms_has_a_duration_and_keeps_its_identity() {
    let nginx = |status: u16, seconds: &str| {
        format!(
            "192.0.2.1 - - [22/Dec/2026:20:00:00 +0000] \"GET /a HTTP/1.1\" {status} 5 \"-\" \"curl/8\" {seconds}\n"
        )
    };
    let event = |status: u16, ms: &str| native(&format!(r#""status":{status},"response_time_ms":{ms}"#));
    for lines in [
        [nginx(200, "0.005"), nginx(200, "0.000"), nginx(502, "0.000")],
        [event(200, "5"), event(200, "0"), event(502, "0")],
    ] {
        // The executor reads the repetitions.
        let found = stored(&lines.concat().repeat(50), "");
        assert_eq!(found, ([FIVE_MS, 0, INSTANT].repeat(50), [FIVE_MS, 0, 0].repeat(50)));
    }
}
