//! Which records are requests and which requests have failed, beyond the files in `tests/data/formats`.

use super::cases::{Results, path, results};
use super::*;

fn case(name: &str) -> String {
    std::fs::read_to_string(path("cases").join(name)).unwrap()
}

#[track_caller]
fn found(input: &str, options: &str) -> Results {
    let (said, found) = results(input.as_bytes(), options).unwrap();
    assert_eq!(found.rejected, 0, "{said}");
    found
}

/// The same records as CSV, JSON and logfmt.
fn in_all_formats(names: &str, rows: &str) -> [String; 3] {
    let names = format!("time,service,latency_ms,{names}");
    let rows = || rows.split(' ').map(|row| format!("2026-12-22T20:00:00Z,shop,1,{row}"));
    let pairs = |row: &str, pair: fn((&str, &str)) -> String| {
        names.split(',').zip(row.split(',')).map(pair).collect::<Vec<_>>()
    };
    [
        rows().fold(format!("{names}\n"), |table, row| table + &row + "\n"),
        rows()
            .map(|row| format!("{{{}}}\n", pairs(&row, |(name, value)| format!("{name:?}:{value:?}")).join(",")))
            .collect(),
        rows().map(|row| pairs(&row, |(name, value)| format!("{name}={value:?}")).join(" ") + "\n").collect(),
    ]
}

#[test]
fn all_formats_agree_on_outcomes_and_warnings() {
    for (names, rows, options, outcomes, warning) in [
        ("status", "200 429 499 500 -1", "", "+++--", ""),
        ("status,error", "200, 404, 429, 499,false", "errors=429,499", "++--", ""),
        ("status", "399 400 499", "errors=4xx", "+--", ""),
        ("status", "200 2xx 5xx ECONNRESET", "", "++--", ""),
        ("status,error.message", "200, 200,boom", "", "+-", ""),
        (
            "span_id,kind,status_code,messaging.operation",
            "a,Consumer,Unset,process b,Consumer,Error,receive",
            "",
            "+",
            "",
        ),
        ("status", "200 0", "", "+-", "status 0"),
        ("status", "0 14", "", "??", "not HTTP statuses"),
        ("status", "OK ERROR Unavailable pending", "", "+--?", "not HTTP statuses"),
        ("status,error", "200,NA 200,NaN 200,#N/A 500,NA 200,boom", "", "+++--", ""),
        ("status,err", "200, 200,boom 500,false", "", "+--", ""),
        ("status,grpc_code", "200,0 200,5 200,14 200,DATA_LOSS 200,Canceled 503,OK", "", "++--+-", ""),
        ("span_id,kind,status_code", "a,Server,Unset b,SPAN_KIND_CONSUMER,STATUS_CODE_ERROR c,2,2", "", "+--", ""),
        ("span_id,kind,parent_id", "a,Server,x b,Client,a", "", "?", ""),
        ("span_kind", "Server Client", "", "??", "--where 'span_kind=VALUE'"),
        ("logger", "http sql", "", "??", "--where 'logger=VALUE'"),
        ("logger", "http sql", "where=logger=http", "?", ""),
        ("path,status", "/a,200 ,", "", "+?", "--where 'status=*'"),
    ] {
        for input in in_all_formats(names, rows) {
            let found = found(&input, options);
            assert_eq!(found.outcomes, outcomes, "{input}");
            assert!(
                found.warnings.concat().contains(warning) && found.warnings.is_empty() == warning.is_empty(),
                "{input}{found:?}"
            );
        }
    }
}

#[test]
fn an_option_does_not_change_the_outcomes_of_native_lines() {
    let fields = [
        r#""status":200"#,
        r#""status":0"#,
        r#""error":{"code":7}"#,
        r#""error":["boom"]"#,
        r#""status":200,"error":{"code":0,"message":""}"#,
        r#""error":[]"#,
    ];
    let lines = fields
        .map(|fields| format!("{{\"app_id\":\"a\",\"timestamp\":1797970503000,\"response_time_ms\":1,{fields}}}\n"))
        .concat();
    for options in ["", "exclude=/health", "fixed=b"] {
        assert_eq!(found(&lines, options).outcomes, "+---+?", "{options}");
    }
}

#[test]
fn envoys_json_log_has_connections_and_requests_without_a_response() {
    let line = |(request, status, flags)| {
        format!(
            "{{\"start_time\":\"2026-12-22T20:00:00Z\",\"duration\":1,{request},\"response_code\":{status},\"response_flags\":\"{flags}\"}}\n"
        )
    };
    let request = r#""method":"GET","path":"/","authority":"shop""#;
    for connection in [r#""method":null,"path":null,"authority":null"#, r#""method":"-","path":"-","authority":"-""#] {
        let log =
            [(connection, 0, "-"), (request, 0, "DC"), (request, 200, "UC"), (request, 200, "DC")].map(line).concat();
        assert_eq!(found(&log, "").totals, ["shop 3 2 3 1", "left out Connection 1"]);
    }
}

#[test]
fn caddys_failed_requests_count_once() {
    let line = |logger| {
        format!(
            "{{\"ts\":1797970503.1,\"logger\":\"{logger}\",\"request\":{{\"host\":\"shop\"}},\"duration\":0.5,\"status\":502}}\n"
        )
    };
    let found = found(
        &["http.log.error", "http.log.access.log0", "http.handlers.reverse_proxy", "http.log.access.log1"]
            .map(line)
            .concat(),
        "",
    );
    assert_eq!(
        (found.totals.join("|"), found.warnings),
        ("shop 2 2 1000 500|left out OtherTimer 2".to_owned(), Vec::new())
    );
}

#[test]
fn a_client_that_leaves_is_no_failure_of_the_server() {
    for (state, outcomes) in [("sD--", "+++-"), ("CD--", "++++")] {
        assert_eq!(
            found(&case("87-response-cut-off-by-the-server.log").replace("SD--", state), "zone=UTC").outcomes,
            outcomes
        );
    }
}

#[test]
fn jmeter_samples_count_unless_others_have_their_time() {
    let row = |&(start_ms, elapsed, label, thread): &(u64, u64, &str, u8)| {
        let message = if label == "T" { "Number of samples in transaction : 2" } else { "OK" };
        format!("{},{elapsed},{label},{message},{thread}\n", 1_797_970_503_000 + start_ms)
    };
    for (rows, left_out) in [
        (&[(0, 10, "step", 1), (10, 5, "step-1", 1)][..], ""),
        (&[(0, 10, "step", 1), (2, 5, "step-1", 2)], ""),
        (&[(0, 10, "a", 1), (0, 9, "b", 2), (0, 5, "a-0", 1), (5, 2, "a-1-0", 1)], "left out SubResult 2"),
        (&[(0, 4, "a", 1), (4, 6, "b", 1), (0, 10, "T", 1)], "left out Transaction 1"),
        (&[(0, 10, "T", 1), (900, 4, "a", 1), (1900, 6, "b", 1)], "left out Transaction 1"),
        (&[(0, 10, "T", 1), (2, 4, "a", 2), (10, 7, "b", 1)], ""),
    ] {
        // The labels are decided alike if they first appear after the head.
        for padding in [0].into_iter().chain(std::env::var_os("EXHAUSTIVE").map(|_| HEAD_BYTES / 20)) {
            let rows = row(&(0, 1, "other", 9)).repeat(padding) + &rows.iter().map(row).collect::<String>();
            let table = format!("timeStamp,elapsed,label,responseMessage,threadName\n{rows}");
            assert_eq!(found(&table, "fixed=shop").totals[1..].concat(), left_out, "{}", &rows[rows.len() - 50..]);
        }
    }
}

#[test]
fn a_unit_needs_evidence() {
    let bare = case("80-w3c-in-milliseconds.log").replace("#Start-Date", "#Date");
    assert_unread(bare, "", &["--unit"]);
    assert_unread("time,app,latency.seconds,latency.nanos\n2026-12-22T20:00:00Z,shop,1,5\n", "", &["--value"]);
    let seconds = r#"{"ClientRequestHost":"shop","EdgeStartTimestamp":1797970500,"EdgeEndTimestamp":1797970501}"#;
    assert_unread(seconds, "", &["--value"]);
    assert!(read(seconds.replace('}', r#","OriginResponseDurationMs":0}"#), "").said.contains("cache hits"));
}

#[test]
fn a_duration_may_lack_a_part_and_an_integer_may_be_a_double() {
    let line =
        |latency| format!("{{\"timestamp\":\"2026-12-22T20:00:00Z\",\"httpRequest\":{{\"latency\":{latency}}}}}\n");
    assert_eq!(
        found(&[r#"{"nanos":5000000}"#, r#"{"seconds":"2"}"#, "{}"].map(line).concat(), "fixed=a").totals,
        ["a 3 0 2005 2000"]
    );
    let span = r#"[{"traceId":"1","id":"1","localEndpoint":{"serviceName":"a"},"timestamp":1797970503000000.0,"duration":1500.0}]"#;
    assert_eq!(found(span, "").totals, ["a 1 0 1.5 1.5"]);
}

#[test]
fn rejected_logs_get_advice_that_helps() {
    assert!(read(case("89-nginx-escapes-in-json.log"), "").rejected.concat().contains("escape=json"));
    for line in ["2026-12-22T20:00:00Z | INFO | GET /cart | took=14ms\n", "[web] 2026/12/22 - 20:00:00 | 200 | 1ms\n"] {
        assert_unread(line.repeat(5), "", &["unknown format", "--log-format"]);
    }
}

#[test]
fn a_failure_late_in_a_log_is_counted() {
    let line = |fields: &str| {
        format!(r#"{{"time":"2026-12-22T20:00:00Z","level":"info","msg":"m","service":"shop","path":"/a",{fields}}}"#)
            + "\n"
    };
    let head = line(r#""duration_ms":1,"status":200"#).repeat(200);
    for fields in
        [r#""duration_ms":1,"status":200,"grpc_status":14"#, r#""duration_ms":1,"status":"503 Service Unavailable""#]
    {
        assert_eq!(found(&(head.clone() + &line(fields)), "").totals, ["shop 201 1 201 1"], "{fields}");
    }
    for fields in [r#""status":504"#, r#""duration_ms":null,"status":504"#] {
        assert_eq!(found(&(head.clone() + &line(fields)), "").totals, ["shop 201 1 200 1"], "{fields}");
    }
}

#[test]
fn the_parts_of_a_serde_duration_are_added() {
    let line = r#"{"time":"2026-12-22T20:00:00Z","service":"shop","latency":{"secs":2,"nanos":5000000}}"#;
    assert_eq!(found(line, "").totals, ["shop 1 0 2005 2005"]);
}
