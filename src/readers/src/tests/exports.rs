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
            plan.layout.for_each(input.as_bytes(), &mut |_, _, time, _| times.push(time.to_string()));
            assert_eq!(times, ["2026-12-22T20:15:03.000Z"], "{input}");
        }
    }
}
