//! JSON in all its shapes, and JMeter's XML, which becomes JSON.

use super::*;

const A: &str =
    r#"{"app_id": "é \"}]", "timestamp": "2026-12-22T20:15:03Z", "response_time_ms": 10, "tags": [{"a": [1]}]}"#;
const B: &str = r#"{"app_id": "🚀", "timestamp": 1797970504, "response_time_ms": 11.5}"#;
const BOTH: [&str; 2] = ["é \"}] 2026-12-22T20:15:03.000Z 10", "🚀 2026-12-22T20:15:04.000Z 11.5"];

fn pretty(json: &str) -> String {
    serde_json::to_string_pretty(&serde_json::from_str::<serde_json::Value>(json).unwrap()).unwrap()
}

#[test]
fn events_are_the_same_however_they_are_put_together() {
    for text in [
        format!("{A}\n{B}\n"),
        format!("{A}{B}"),
        format!("{A},\n{B},\n"),
        format!("{}\n{}\n", pretty(A), pretty(B)),
        format!("[{A},{B}]"),
        format!("[\n{A},\n{B}\n]\n"),
        format!("[{A}]\n[]\n[{B}]\n"),
        pretty(&format!("[{A},{B}]")),
        format!(r#"{{"names": ["x"], "events": [{A},{B}], "next": null}}"#),
        pretty(&format!(r#"{{"data": {{"rows": [{A},{B}]}}}}"#)),
    ] {
        assert_events(&text, "", &BOTH);
    }
    assert_eq!(read(format!("{A}\n{B}"), "").said, "", "the usual lines need no word");
    assert_eq!(events("[ ]", ""), [""; 0]);
}

#[test]
fn a_broken_value_costs_only_itself_and_a_cut_is_told() {
    let outcome = read(format!("[{A},{},17,{B}", B.replace("11.5", "NaN")), "");
    assert_eq!(outcome.events, BOTH);
    assert_rejected(&outcome, &["2 invalid_json", "3 not_an_object", "5 invalid_json"]);
    let outcome = read(format!("{}\n{{\n  \"app_id\": \"cut\",\n{}", pretty(A), pretty(B)), "");
    assert_eq!(outcome.events, BOTH);
    assert_rejected(&outcome, &["2 invalid_json"]);
}

#[test]
fn among_usual_lines_each_is_judged_alone() {
    let outcome = read(format!("[{A}]\n{A}\n{}\n{B}\n", B.replace("timestamp", "time")), "");
    assert_eq!(outcome.events, BOTH);
    assert_rejected(&outcome, &["1 not_an_object", "3 missing_timestamp"]);
}

#[test]
fn an_invalid_app_is_rejected_with_its_cause() {
    let long = format!("\"{}\"", "x".repeat(257));
    let lines = ["\"a\"", "\"\"", &long, "\"a\\tb\"", "17"].map(|app| B.replace("\"🚀\"", app)).join("\n");
    assert_rejected(
        &read(lines, ""),
        &[
            "2 bad_app_id: app_id is empty",
            "3 bad_app_id: app_id is longer than the 256 bytes",
            "4 bad_app_id: app_id contains a control character",
            "5 bad_app_id: app_id must be a JSON string",
        ],
    );
}

#[test]
fn other_names_are_found_or_given_or_asked_for() {
    let line =
        "{\"@timestamp\":\"2026-12-22T20:15:03Z\",\"service\":{\"name\":\"shop\"},\"event.took\":\"0.25\",\"n\":1}\n";
    let expected = ["shop 2026-12-22T20:15:03.000Z 250"];
    assert_unread(line, "", &["the unit of event.took is unknown", "--unit"]);
    assert_events(line, "unit=s", &expected);
    assert_events(&line.replace("took", "durationSeconds"), "", &expected);
    let outcome = read(format!("starting\n{}", line.replace("0.25", "250ms")), "");
    assert_eq!(outcome.events, expected);
    assert_rejected(&outcome, &[]);
    assert_eq!(events(line, "fixed=x value=n unit=us"), ["x 2026-12-22T20:15:03.000Z 0.001"]);
    assert_unread(line, "app=checkout", &["--app checkout", "service.name, event.took, n", "--fixed-app checkout"]);
    assert_unread("{\"a\":1,\"b\":2}\n".repeat(500), "", &["NDJSON", "no field has a timestamp", "a, b"]);
}

#[test]
fn own_lines_whose_times_need_help_get_one_question() {
    let lines = |time: &str| B.replace("1797970504", time).replace('}', "}\n").repeat(50);
    assert_unread(lines("\"2026-12-22 21:15:04\""), "", &["Line 1", "no time zone", "--timezone"]);
    assert_eq!(events(lines("\"2026-12-22 21:15:04\""), "zone=+01:00"), [BOTH[1]; 50]);
    assert_unread(lines("86400"), "", &["seconds or milliseconds"]);
    assert_unread(lines("20261222201504"), "", &["milliseconds after 2261 or in microseconds"]);
}

#[test]
fn a_response_time_of_days_is_taken_with_a_warning() {
    let lines = format!("{B}\n{B}\n{}\n{B}\n", B.replace("11.5", "433331475"));
    let outcome = read(&lines, "");
    assert_eq!((outcome.events.len(), outcome.warnings.len()), (4, 1));
    assert!(outcome.warnings[0].contains("5.0 days") && outcome.warnings[0].contains("--unit"), "{outcome:?}");
    assert_eq!(read(&lines, "unit=ms").warnings, outcome.warnings);
    let outcome = read(&lines, "unit=ns");
    assert_eq!((outcome.events[2].as_str(), outcome.warnings.len()), ("🚀 2026-12-22T20:15:04.000Z 433.331475", 0));
}

#[test]
fn of_k6_only_the_durations_of_requests_count() {
    let point = |metric: &str, value: &str| {
        let data = format!(r#"{{"time":"2026-12-22T20:15:03.123456+01:00","value":{value},"tags":{{"name":"cart"}}}}"#);
        format!("{{\"metric\":\"{metric}\",\"type\":\"Point\",\"data\":{data}}}\n")
    };
    let declared = "{\"type\":\"Metric\",\"data\":{\"name\":\"http_req_duration\",\"submetrics\":null},\"metric\":\"http_req_duration\"}\n";
    let text =
        [declared, &point("http_reqs", "1"), &point("http_req_duration", "12.75"), &point("http_req_waiting", "9")]
            .concat();
    assert_events(&text, "", &["cart 2026-12-22T19:15:03.123Z 12.75"]);
}

#[test]
fn of_a_trace_each_request_counts_once() {
    let span = |kind: &str, parent: &str, end: &str| {
        let route = r#""attributes":[{"key":"http.route","value":{"stringValue":"/cart"}}]"#;
        let times = format!(r#""startTimeUnixNano":"1797970503123000000","endTimeUnixNano":"1797970503{end}""#);
        format!(r#"{{"name":"GET","kind":{kind},"parentSpanId":"{parent}",{times},{route}}}"#)
    };
    let spans =
        [span("2", "ab", "135750000"), span("3", "ab", "124000000"), span("\"SPAN_KIND_INTERNAL\"", "", "125000000")];
    let resource = r#"{"attributes":[{"key":"service.name","value":{"stringValue":"checkout"}}]}"#;
    let document =
        format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{}]}}],"resource":{resource}}}]}}"#, spans.join(","));
    let expected = ["checkout 2026-12-22T20:15:03.123Z 12.75", "checkout 2026-12-22T20:15:03.123Z 2"];
    assert_events(&pretty(&document), "", &expected);
    assert_events(&format!("{document}\n{document}\n"), "", &expected.repeat(2));
    let large = document.replace(&spans[0], &vec![spans[0].as_str(); 8000].join(","));
    assert!(large.len() > HEAD_BYTES);
    assert_eq!(
        events(large, "app=http.route")[7999..],
        ["/cart 2026-12-22T20:15:03.123Z 12.75", "/cart 2026-12-22T20:15:03.123Z 2"]
    );
}

/// `method|route|status|kind` of each event, and the number of records that are left out.
fn requests(input: &str) -> (Vec<String>, u64) {
    let plan = all_options("").recognise(input.as_bytes(), true).unwrap();
    let (mut lines, mut all) = (Vec::new(), Vec::new());
    plan.lines(input.as_bytes()).read_to_end(&mut lines).unwrap();
    let (rejections, left_out) = plan.layout.for_each_event(&lines, &mut |_, event| {
        let (details, outcome) = (&event.details, event.details.outcome);
        let status = outcome.status().unwrap_or(0);
        all.push(format!("{}|{}|{status}|{:?}", details.method, details.route, outcome.kind().unwrap()));
    });
    assert_eq!(rejections.count, 0);
    (all, left_out.values().sum())
}

/// An OTLP resource with one server span that takes `id` milliseconds.
fn resource(service: &str, id: u32, parent: &str) -> String {
    let times = format!(r#""startTimeUnixNano":"1797970503000000000","endTimeUnixNano":"1797970503{id:03}000000""#);
    let ids = format!(r#""traceId":"a","spanId":"{id}","parentSpanId":"{parent}""#);
    let span = format!(r#"{{{ids},"name":"job","kind":2,{times},"status":{{"code":2}}}}"#);
    let service = format!(r#"{{"key":"service.name","value":{{"stringValue":"{service}"}}}}"#);
    format!(r#"{{"resource":{{"attributes":[{service}]}},"scopeSpans":[{{"spans":[{span}]}}]}}"#)
}

#[test]
fn otlp_is_read_within_wrappers_and_among_other_signals() {
    let web = resource("web", 100, "");
    let plain = format!(r#"{{"resourceSpans":[{web}]}}"#);
    let metrics = r#"{"resourceMetrics":[{"resource":{},"scopeMetrics":[{"metrics":[]}]}]}"#;
    for text in [
        format!(r#"{{"batches":[{web}]}}"#),
        pretty(&format!(r#"{{"result":{plain}}}"#)),
        format!(r#"{{"trace":{plain},"metrics":{{}}}}"#),
        format!("[{plain}]"),
        format!("{metrics}\n{{}}\n{plain}\n{{\"resourceSpans\":[]}}\n"),
    ] {
        assert_events(&text, "", &["web 2026-12-22T20:15:03.000Z 100"]);
    }
    assert_eq!(requests(&plain).0, ["|job|0|Error"]);
    let outcome = read(format!("{plain}\n{}", &plain[..plain.len() - 10]), "");
    assert_eq!((outcome.events.len(), outcome.rejected.len()), (1, 1));
}

#[test]
fn a_server_span_within_another_of_its_service_is_left_out_in_any_order() {
    let mut lines = [resource("web", 96, "100"), resource("stock", 40, "96"), resource("web", 100, "7")]
        .map(|resource| format!("{{\"resourceSpans\":[{resource}]}}\n"));
    let mut expected = ["stock 2026-12-22T20:15:03.000Z 40", "web 2026-12-22T20:15:03.000Z 100"];
    for _ in 0..2 {
        assert_eq!(events(lines.concat(), ""), expected);
        assert_eq!(requests(&lines.concat()).1, 1);
        lines.reverse();
        expected.reverse();
    }
}

#[test]
fn spans_that_wait_for_their_parents_are_written_when_a_pipe_pauses() {
    struct Pause;
    impl Read for Pause {
        fn read(&mut self, _: &mut [u8]) -> std::io::Result<usize> {
            Err(std::io::ErrorKind::WouldBlock.into())
        }
    }
    let input = format!("{{\"resourceSpans\":[{}]}}\n", resource("web", 100, "7"));
    let plan = all_options("").recognise(input.as_bytes(), false).unwrap();
    assert!(plan.has_event);
    let mut lines = plan.lines(input.as_bytes().chain(Pause));
    assert!((0..50).any(|_| lines.read(&mut [0; 8]).is_ok_and(|count| count > 0)));
}

#[test]
fn zipkin_and_jaeger_have_the_requests_of_servers() {
    let expected = ["web 2026-12-22T20:15:03.000Z 120", "stock 2026-12-22T20:15:03.000Z 40"];
    let spans = [("web", "server", 120, 0), ("web", "client", 45, 120), ("stock", "server", 40, 45)];
    let zipkin = spans.map(|(service, kind, id, parent)| {
        format!(
            r#"{{"traceId":"a","id":"{id}","parentId":"{parent}","name":"get","kind":"{}","timestamp":1797970503000000,
            "duration":{id}000,"localEndpoint":{{"serviceName":"{service}"}},"tags":{{"http.path":"/a","error":""}}}}"#,
            kind.to_uppercase()
        )
    });
    let zipkin = format!("[{}]", zipkin.join(","));
    for (text, options) in [(&zipkin, ""), (&zipkin, "unit=us"), (&format!("[{zipkin}]"), "")] {
        assert_events(text, options, &expected);
    }
    assert_eq!(requests(&zipkin).0, ["|/a|0|Error"; 2]);
    let jaeger = spans.map(|(service, kind, id, parent)| {
        format!(
            r#"{{"traceID":"a","spanID":"{id}","operationName":"get","startTime":1797970503000000,"duration":{id}000,
            "references":[{{"refType":"CHILD_OF","traceID":"a","spanID":"{parent}"}}],"processID":"p{service}",
            "tags":[{{"key":"span.kind","value":"{kind}"}},{{"key":"http.status_code","value":200}}]}}"#
        )
    });
    let processes = r#"{"pweb":{"serviceName":"web"},"pstock":{"serviceName":"stock"}}"#;
    let trace = format!(r#"{{"traceID":"a","spans":[{}],"processes":{processes}}}"#, jaeger.join(","));
    assert_events(&trace, "", &expected);
    assert_events(&format!(r#"{{"data":[{trace}],"total":0,"errors":null}}"#), "", &expected);
    assert_eq!(requests(&trace).0, ["|get|200|Ok"; 2]);
}

#[test]
fn a_har_file_has_the_requests_of_its_entries() {
    let entries = [("https://me:pw@shop/a?b", 200), ("data:,a", 200), ("wss://shop/live", 101), ("http://shop", 0)];
    let entries = entries.map(|(url, status)| {
        let exchange = format!(r#""request":{{"method":"GET","url":"{url}"}},"response":{{"status":{status}}}"#);
        format!(r#"{{"startedDateTime":"2026-12-22T20:15:03Z","time":20.5,{exchange}}}"#)
    });
    let pages = r#"[{"startedDateTime":"2026-12-22T20:15:00Z","pageTimings":{"onLoad":900}}]"#;
    let har = format!(r#"{{"log":{{"pages":{pages},"entries":[{}]}}}}"#, entries.join(","));
    assert_events(&pretty(&har), "", &["shop 2026-12-22T20:15:03.000Z 20.5"; 2]);
    let (all, left_out) = requests(&har);
    assert_eq!(all, ["GET|https://me:pw@shop/a?b|200|Ok", "GET|http://shop|0|Error"]);
    assert_eq!(left_out, 1);
}

#[test]
fn samples_of_jmeter_are_read_whatever_stands_between_them() {
    let xml = "<?xml version=\"1.0\"?>\n<testResults version=\"1.2\">\n<!-- <sample t='1' ts='1797970503000' lb='no'/> -->\n\
        <httpSample t=\"120\" lt=\"9\" ts=\"1797970503123\" lb=\"Caf&#xe9; &amp; a>b\" rm=\"&#x0;\">\n\
        <httpSample t=\"100\" ts=\"1797970503123\" lb=\"Café &amp; a>b\"/>\n\
        <sample t='20'\n ts='1797970503223' lb='part'></sample>\n\
        <responseData><![CDATA[<sample t=\"1\">]]> it's &lt;html></responseData>\n</httpSample>\n</testResults>\n";
    assert_events(xml, "", &["Café & a>b 2026-12-22T20:15:03.123Z 120", "part 2026-12-22T20:15:03.223Z 20"]);
    assert_rejected(&read(&xml[..xml.find("lb='part'").unwrap()], ""), &["2 invalid_json"]);
}

#[test]
fn a_field_is_not_the_response_time_for_having_a_unit_or_standing_within_another() {
    let line = |fields: &str| format!("{{\"time\":1797970503,{fields}}}\n");
    for name in ["pause_ms", "timeout_ms", "response_timeout_ms", "startup_ms"] {
        assert_unread(line(&format!(r#""name":"a","{name}":3"#)), "", &["the response time", "--value", name]);
    }
    assert_unread("app,timestamp,timeout_ms,dauer\na,1797970503,30000,12\n", "", &["--value"]);
    for fields in [
        r#""service":"a","db":{"duration_ms":5},"took_ms":100"#,
        r#""upstream":{"service":"db"},"route":"a","took_ms":100"#,
        r#""name":"tail","tags":{"service":"a"},"fields":{"took_ms":100}"#,
        r#""service":"a","server_latency_ms":100"#,
    ] {
        assert_eq!(events(line(fields), ""), ["a 2026-12-22T20:15:03.000Z 100"], "{fields}");
    }
    let outcome =
        read(line(r#""service":"a","elapsed_ms":9000"#) + &line(r#""service":"a","took_ms":1"#).repeat(2), "");
    assert_eq!(outcome.events, ["a 2026-12-22T20:15:03.000Z 1"; 2]);
}

#[test]
fn named_fields_are_found_after_any_number_of_other_lines() {
    let request = r#"{"service":"a","at":1797970503,"day":"2026-12-22","clock":"20:15:03Z","http":{"took":5}}"#;
    let other = format!(r#"{{"service":"a","message":"{}"}}"#, "x".repeat(1000));
    let (long, many) = (format!("{other}\n").repeat(1200), "{\"n\":1}\n".repeat(6000));
    assert!(long.len() > HEAD_BYTES);
    let options = "app=service time=at value=http.took unit=ms";
    for (before, after, options, rejected) in [
        (long.clone(), "", options, 1200),
        (many, "", "time=day+clock value=HTTP.took unit=ms", 0),
        (format!("[{}", long.replace('\n', ",")), "]", options, 1200),
        (long.replace('{', "INFO "), "", options, 1200),
    ] {
        let outcome = read(format!("{before}{request}{after}"), options);
        assert_eq!(outcome.events, ["a 2026-12-22T20:15:03.000Z 5"], "{}", outcome.said);
        assert_eq!(outcome.rejected.len(), rejected);
    }
    let body = format!("{long}{request}\n");
    assert!(all_options(options).recognise_lines(body.as_bytes(), true).unwrap().has_event);
    assert_unread(&body, "value=http.tok unit=ms", &["--value http.tok does not match any field"]);
    assert_unread(&body, "time=at value=http.took", &["the unit of http.took is unknown"]);
    assert_unread(body.replace(":5}", ":-5}"), options, &["Line 1201", "negative"]);
}
