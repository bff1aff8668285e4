//! Logs as log services and syslog hand them out.

use super::cases::results;
use super::*;

const JSON: &str = r#"{"service":"shop","path":"/cart","status":200,"duration_ms":20}"#;
const EVENT: &str = "shop 2026-12-22T20:15:03.000Z 20";
const REPORT: &str =
    "REPORT RequestId: 0b1e4c52-7a10\tDuration: 93.68 ms\tBilled Duration: 94 ms\tInit Duration: 1.5 ms\t";

fn quoted(cell: &str) -> String {
    format!("\"{}\n\"", cell.replace('"', "\"\""))
}

fn export(lines: &[&str]) -> String {
    let rows = lines.iter().map(|line| format!("1797970503000,{},web-1\n", quoted(line)));
    format!("timestamp,message,stream\n{}", String::from_iter(rows))
}

#[test]
fn any_log_can_be_in_a_column() {
    let in_record = format!("{{\"log\":{},\"kubernetes\":{{\"pod\":\"a\"}}}}", serde_json::Value::from(JSON));
    for line in [
        JSON,
        &JSON.replace(',', ",\n  "),
        &in_record,
        &format!("2026-12-22T20:15:03.000Z\t0b1e4c52\tINFO\t{JSON}"),
        "service=shop path=/cart status=200 duration=20ms",
    ] {
        assert_eq!(events(export(&["starting, please wait", line, REPORT, line]), ""), [EVENT; 2], "{line}");
    }
    let entry = r#"192.0.2.7 - - [22/Dec/2026:20:15:03 +0000] "GET /cart HTTP/1.1" 200 5 "-" "curl, 8" 0.020"#;
    assert_eq!(events(format!("Date;Service;Content\n1;shop;{}\n", quoted(entry)), "app=Service"), [EVENT]);
    let halves = [r#"[a1b2c3d4] Started GET "/a,b" for ::1"#, "[a1b2c3d4] Completed 200 OK in 20ms"];
    assert_eq!(events(export(&halves), ""), ["/a%2Cb 2026-12-22T20:15:03.000Z 20"]);
}

#[test]
fn a_broken_row_is_rejected_and_the_advice_is_about_the_lines() {
    let outcome = read(export(&[JSON]) + "1797970503000,cut off\n", "");
    assert_eq!((outcome.events, outcome.rejected.len()), (vec![EVENT.to_owned()], 1));
    assert_unread(export(&[&JSON.replace("_ms", "")]), "", &["the unit of duration is unknown", "--unit"]);
    assert_unread(export(&[JSON]).replace("1797970503000", "2026-12-22 20:15:03"), "", &["--timezone"]);
}

#[test]
fn the_reports_of_lambda_count_if_the_function_logs_no_requests() {
    let lines = ["START RequestId: 0b1e4c52-7a10 Version: $LATEST", "fetched the cart in 3 ms", REPORT];
    assert_eq!(events(export(&lines), "fixed=shop"), ["shop 2026-12-22T20:15:03.000Z 93.68"]);
}

#[test]
fn rows_that_are_not_requests_are_left_out_unless_they_are_failures() {
    let messages = "2026-12-22T20:15:03Z,shop,,,,\"a message\non two lines\"\n".repeat(12);
    let rows = ["https://a.example/cart,200,0.020s,", "/cart,200,-1,", "/cart,502,-1,", "/cart,200,,"];
    let rows = rows.map(|row| format!("2026-12-22T20:15:03Z,shop,{row}\n")).concat();
    let header = "timestamp,service,httpRequest.requestUrl,httpRequest.status,httpRequest.latency,textPayload\n";
    let (_, found) = results([header, &messages, &rows].concat().as_bytes(), "").unwrap();
    assert_eq!(
        (found.totals, found.rejected),
        (vec!["shop 2 1 20 20".to_owned(), "left out Message 13".to_owned()], 1)
    );
}

#[test]
fn a_line_gets_the_time_of_syslog_with_a_year() {
    let now = EventTime(1_798_800_000_000);
    let options = Options { clock: Some(Clock::new(move || now)), ..all_options("zone=+01:00") };
    for line in [JSON, "service=shop path=/cart status=200 duration=20ms", "GET /cart 200 in 20 ms"] {
        for program in ["nginx[12]", "nginx"] {
            let input = format!("Dec 22 21:15:03 web1 {program}: {line}\n");
            let plan = options.recognise(input.as_bytes(), true).unwrap();
            let mut times = Vec::new();
            plan.layout.for_each_event(input.as_bytes(), &mut |_, event| times.push(event.time.to_string()));
            assert_eq!(times, ["2026-12-22T20:15:03.000Z"], "{input}");
        }
    }
}

#[test]
fn the_rows_of_a_request_in_an_export_of_vercel_count_once_in_any_order() {
    let names = ["timestampInMs", "host", "requestPath", "requestId", "type", "responseStatusCode", "durationMs"];
    let rows = [
        ["a", "middleware", "500", "2"],
        ["b", "middleware", "307", "3"],
        ["a", "serverless", "500", ""],
        ["a", "serverless", "500", "80"],
        ["c", "serverless", "504", ""],
        ["c", "serverless", "504", ""],
        ["a", "serverless", "-1", "-1"],
    ];
    for shift in 0..rows.len() {
        let rows = rows.iter().cycle().skip(shift).take(rows.len());
        let rows = Vec::from_iter(rows.map(|row| [&["1797970503000", "shop", "/cart"], &row[..]].concat()));
        let object = |row: &Vec<&str>| serde_json::Value::from_iter(names.into_iter().zip(row.iter().copied()));
        let table = String::from_iter([names.to_vec()].iter().chain(&rows).map(|row| row.join(",") + "\n"));
        for input in [table, serde_json::Value::from_iter(rows.iter().map(object)).to_string()] {
            let (_, found) = super::cases::results(input.as_bytes(), "").unwrap();
            assert_eq!(found.totals, ["shop 3 2 83 80", "left out SameRequest 4"], "{input}");
            // In another log, a retry can have the ID of its first attempt.
            let (_, other) = super::cases::results(input.replace("requestPath", "path").as_bytes(), "").unwrap();
            assert!(!other.totals[0].starts_with("shop 3 "), "{other:?}");
        }
    }
}

#[test]
fn the_row_of_a_function_counts_however_its_duration_is_named_or_written() {
    for (name, duration, flags) in [("lambdaDurationInMs", "1880", ""), ("durationMs", "\"1880,0\"", "decimal=comma")] {
        let row = |kind: &str, duration: &str| format!("1797970503000,shop,/cart,a,{kind},200,{duration}\n");
        let header = format!("timestampInMs,host,requestPath,requestId,type,responseStatusCode,{name}\n");
        let input = [header, row("middleware", "2"), row("function", duration), row("function", "-1")].concat();
        let (_, found) = super::cases::results(input.as_bytes(), flags).unwrap();
        assert_eq!(found.totals, ["shop 1 0 1880 1880", "left out SameRequest 2"], "{input}");
    }
}

#[test]
fn a_column_of_any_name_can_have_the_lines_of_a_log() {
    for (title, name, end) in
        [("", "Output", ""), ("Requests, by time\n\n", "Raw text", ","), ("sep=,\n", "message", ",,")]
    {
        let row = format!("1797970503000,\"INFO GET /cart 200 in 20ms\"{end}\n");
        let input = format!("{title}timestamp,{name}\n1797970502000,ready{end}\n{row}{row}");
        assert_eq!(events(&input, ""), ["/cart 2026-12-22T20:15:03.000Z 20"; 2], "{input}");
    }
}

#[test]
fn a_duration_is_never_the_app_and_a_time_may_precede_its_date() {
    for input in [
        "time,date,app,duration_ms\n20:15:03,2026-12-22,shop,20\n",
        "time,app,date,duration_ms\n20:15:03,shop,2026-12-22,20\n",
        "timestamp,service_ms,host,duration_ms\n2026-12-22 20:15:03,7,shop,20\n",
    ] {
        assert_eq!(events(input, "zone=UTC"), ["shop 2026-12-22T20:15:03.000Z 20"], "{input}");
    }
}

#[test]
fn an_access_log_is_read_from_the_line_where_it_gains_a_response_time() {
    let entry = r#"203.0.113.7 - - [22/Dec/2026:20:15:03 +0000] "GET /cart HTTP/1.1" 200 512 "-" "curl/8""#;
    let timed = entry.replace("/cart", "/orders");
    for untimed in [150, 15_000] {
        let input = format!("{entry}\n").repeat(untimed) + &format!("{timed} rt=0.020\n").repeat(4);
        let (_, found) = super::cases::results(input.as_bytes(), "").unwrap();
        assert_eq!((&found.totals[..], found.rejected), (&["/orders 4 0 80 20".to_owned()][..], untimed as u64));
    }
    assert_unread(format!("{entry} 0.02\n"), "", &["--unit s"]);
}
