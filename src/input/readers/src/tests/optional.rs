//! Routes, outcomes and weights in each format that has them.

use super::*;
use hourmark_model::domain::OutcomeKind;
use hourmark_model::format::Batch;

/// `route|status|kind|weight` of each event, with weights from `weight_field`.
fn details(input: &str, weight_field: Option<&str>) -> Vec<String> {
    let plan = all_options("").recognise(input.as_bytes(), true).unwrap();
    let mut lines = Vec::new();
    plan.lines(input.as_bytes()).read_to_end(&mut lines).unwrap();
    let layout = plan.layout.with_weights(weight_field);
    let encoded = layout.encode(&lines);
    assert_eq!(encoded.rejections.listed, [], "{input}");
    let legacy = layout.legacy().encode(&lines).batch;
    let plain = Batch::decode(&legacy).unwrap().without_details().unwrap_or(legacy.clone());
    assert_eq!(plain, layout.encode_without_details(&lines).batch);
    let batch = Batch::decode(&encoded.batch).unwrap();
    let mut all = Vec::new();
    batch.for_each_app_with_details(|_, events, details| {
        for detail in (0..events.len()).map(|place| details.get(place).copied().unwrap_or_default()) {
            let route = (detail.route as usize).checked_sub(1).map_or("", |place| batch.routes()[place]);
            let status = detail.outcome.status().map_or(String::new(), |status| status.to_string());
            let kind = detail.outcome.kind().map_or("", |kind| if kind == OutcomeKind::Ok { "ok" } else { "error" });
            all.push(format!("{route}|{status}|{kind}|{}", detail.weight.get()));
        }
    });
    all
}

#[test]
fn every_spelling_of_zero_or_false_in_an_error_field_is_a_success() {
    let successes = ["0", "0.0", "0.00", "-0.0", "0,00", "0E-8", "0.000000000000000000e+00", "FALSE", "FALSCH", "FAUX"];
    let failures = ["1.00", "0.01", "-1", "0.000000000000000001", "0.0.0.0", "0 rows were found", "connection reset"];
    // Enough lines for the executor, which must not take a long zero for a message.
    let values = [&failures[..], &successes].concat().repeat(20);
    let expected: Vec<_> =
        values.iter().map(|value| if successes.contains(value) { "||ok|1" } else { "||error|1" }).collect();
    let mut csv = "app;time;took_ms;error\n".to_owned();
    let mut json = String::new();
    for value in values {
        csv += &format!("a;1797970503;1;{value}\n");
        let value = if value.parse::<f64>().is_ok() { value.to_owned() } else { format!("{value:?}") };
        json += &format!("{{\"app\":\"a\",\"time\":1797970503,\"took_ms\":1,\"error\":{value}}}\n");
    }
    assert_eq!(details(&csv, None), expected);
    assert_eq!(details(&json, None), expected);
}

#[test]
fn json_has_the_same_optional_fields_under_native_and_other_names() {
    for (fields, expected) in [
        (r#""route":"/cart/7?x=1","method":"get","status":200,"n":10"#, "GET /cart/{id}|200|ok|10"),
        (r#""route":"\/a","status":500.0"#, "/a|500|error|1"),
        (r#""status":"503","error":false"#, "|503|ok|1"),
        (r#""status":200,"error":"timeout""#, "|200|error|1"),
        (r#""error":"true""#, "||error|1"),
        (r#""error":"false""#, "||ok|1"),
        (r#""error":"<nil>","status":200"#, "|200|ok|1"),
        (r#""error":"\ud83d""#, "||error|1"),
        (r#""error":"""#, "||ok|1"),
        (r#""error":"","status":500"#, "|500|error|1"),
        (r#""error":null,"method":"GET""#, "|||1"),
        (r#""route":7,"status":-1,"error":[1],"n":"five""#, "||error|1"),
        (r#""route":7,"status":-2,"error":[],"n":"five""#, "|||1"),
        (r#""error":1,"n":"5""#, "||error|5"),
        (r#""error":0,"status":500"#, "|500|ok|1"),
        (r#""route":["/a"],"status":200.5,"error":{"status":500},"n":-5"#, "||error|1"),
        (r#""status":200.5,"error":{"code":0,"message":""}"#, "|||1"),
        (r#""route":"/a","route":"/b","status":500,"status":"new","n":2,"n":3"#, "/b|||3"),
    ] {
        for required in [
            r#""app_id":"a","timestamp":1797970503,"response_time_ms":1"#,
            r#""app":"a","time":1797970503,"took_ms":1"#,
        ] {
            let line = format!("{{{required},{fields}}}");
            // The second line is read by the template of the first.
            assert_eq!(details(&format!("{line}\n").repeat(3), Some("n")), [expected; 3], "{line}");
            assert_eq!(details(&format!("[{line}]"), Some("n")), [expected], "{line}");
        }
    }
}

#[test]
fn native_events_have_the_outcomes_of_other_formats() {
    let line = |app: &str, fields: &str| {
        format!(r#"{{"app_id":"{app}","timestamp":1797970503,"response_time_ms":1,{fields}}}"#)
    };
    let kinds = |input: &str| -> String {
        let kinds = details(input, None);
        kinds
            .iter()
            .map(|event| {
                if event.contains("|ok|") {
                    '+'
                } else if event.contains("|error|") {
                    '-'
                } else {
                    '?'
                }
            })
            .collect()
    };
    for (events, expected) in [
        (&[r#""status":200,"success":true"#, r#""status":200,"success":false"#][..], "+-"),
        (&[r#""status":"ok""#, r#""status":"error""#, r#""status":"UNAVAILABLE""#, r#""status":"new""#], "+--?"),
        (&[r#""status":0"#, r#""status":14"#, r#""status":5"#, r#""status":14,"error":false"#], "+-++"),
        (&[r#""status":0"#, r#""host":"a""#, r#""status":0,"error":"""#, r#""status":0,"grpc_status":0"#], "??++"),
        (&[r#""status":14"#, r#""status":0"#, r#""status":200"#], "--+"),
        (&[r#""status":0"#, r#""status":200"#, r#""status":0,"error":false"#, r#""status":-1"#], "-++-"),
        (
            &[r#""status":0,"method":"GET""#, r#""status":0,"route":"POST /pay""#, r#""status":0,"route":"/cart/7""#],
            "---",
        ),
        (
            &[
                r#""status":200"#,
                r#""status":0,"method":"POST","route":"/shop.Cart/Pay""#,
                r#""status":0,"method":"Pay""#,
            ],
            "+++",
        ),
        (&[r#""status":200,"exception":"boom""#, r#""err":"boom""#, r#""err":null"#, r#""grpc_status":13"#], "--?-"),
    ] {
        let lines: Vec<String> = events.iter().map(|fields| line("a", fields)).collect();
        // Repeated lines come from the executor's cache.
        assert_eq!(kinds(&(lines.join("\n") + "\n").repeat(50)), expected.repeat(50), "{events:?}");
        assert_eq!(kinds(&format!("[{}]", lines.join(","))), expected, "{events:?}");
    }
    assert_eq!(kinds(&[line("a", r#""status":200"#), line("b", r#""status":0"#)].join("\n")), "+?");
}

#[test]
fn the_text_of_an_error_means_the_same_in_all_formats() {
    let meanings = [("FALSE f No 0 0.0", "||ok|1"), (r"NULL None nil \N -", "|||1"), ("True t 1 timeout", "||error|1")];
    for (words, expected) in meanings {
        for word in words.split(' ') {
            let native = format!(r#"{{"app_id":"a","timestamp":1797970503,"response_time_ms":1,"error":{word:?}}}"#);
            let other = format!(r#"{{"app":"a","time":1797970503,"took_ms":1,"error":{word:?}}}"#);
            let row = format!("a,1797970503,1,{word}");
            for (header, line) in [("", native), ("", other), ("app,time,took_ms,error\n", row)] {
                assert_eq!(details(&format!("{header}{line}\n{line}\n"), None), [expected; 2], "{line}");
            }
        }
    }
}

#[test]
fn equal_events_round_their_weights_independently_and_alike_in_all_formats() {
    let native = r#"{"app_id":"a","timestamp":1797970503,"response_time_ms":1,"n":1.5}"#;
    let other = r#"{"app":"a","time":1797970503,"took_ms":1,"n":1.5}"#;
    let weights = details(&format!("{native}\n").repeat(200), Some("n"));
    assert!((70..130).contains(&weights.iter().filter(|event| *event == "|||2").count()), "{weights:?}");
    assert_eq!(details(&format!("{other}\n").repeat(200), Some("n")), weights);
}

#[test]
fn weights_are_read_only_on_request_and_may_be_nested() {
    let line = r#"{"app_id":"a","timestamp":1797970503,"response_time_ms":1,"n":4,"sample":{"rate":8}}"#;
    for (field, expected) in [(None, "|||1"), (Some("n"), "|||4"), (Some("sample.rate"), "|||8"), (Some("x"), "|||1")] {
        assert_eq!(details(line, field), [expected]);
    }
}

#[test]
fn a_table_has_optional_fields_in_columns_with_their_names() {
    let table = "status,app,time,took_ms,route,method,error,n\n\
        200,a,1797970503,1,/cart/7,POST,,10\n\
        500.0,a,1797970503,1,\"/a,b\",,False,\n\
        ,a,1797970503,1,,,\"no \"\"x\"\"\",x\n\
        OK,a,1797970503,1,,GET,0,inf\n\
        ,a,1797970503,1,,,,\n";
    assert_eq!(
        details(table, Some("n")),
        ["POST /cart/{id}|200|ok|10", "/a,b|500|ok|1", "||error|1", "||ok|1", "|||1"]
    );
}

#[test]
fn a_field_that_is_the_app_is_not_also_the_route() {
    for input in ["route,time,took_ms\n/a,1797970503,1\n", r#"{"route":"/a","time":1797970503,"took_ms":1}"#] {
        assert_eq!(details(input, None), ["|||1"]);
    }
}

#[test]
fn each_tool_has_its_own_rules_for_failures() {
    let k6 = "metric_name,timestamp,metric_value,error,expected_response,method,name,status\n\
        http_req_duration,1797970503,1,,true,GET,a,404\n\
        http_req_duration,1797970503,1,,false,GET,a,404\n\
        http_req_duration,1797970503,1,,,GET,a,0\n\
        grpc_req_duration,1797970503,1,,,,a,0\n\
        grpc_req_duration,1797970503,1,,,,a,14\n";
    let jmeter = "timeStamp,elapsed,label,responseCode,success,URL,SampleCount,ErrorCount\n\
        1797970503000,1,a,200,FALSE,null,1,1\n\
        1797970503000,1,a,Non HTTP response code,false,http://b/c/7,1,1\n\
        1797970503000,1,a,101,true,,1,0\n\
        1797970503000,50,a,200,false,,5,2\n";
    let locust = "timestamp,request_type,name,response_time_ms,response_length,status_code,exception\n\
        1797970503,GET,/a,1,6,503,\n1797970503,GET,/a,1,6,200,wrong text\n";
    for (input, expected) in [
        (k6, &["GET a|404|ok|1", "GET a|404|error|1", "GET a|0|error|1", "a|0|ok|1", "a|14|error|1"][..]),
        (jmeter, &["|200|error|1", "/c/{id}||error|1", "|101|ok|1", "||ok|3", "||error|2"]),
        (locust, &["GET /a|503|ok|1", "GET /a|200|error|1"]),
        ("REQUEST\tA,B\tlist\t1797970503000\t1797970503020\tKO\tx\n", &["A / B / list||error|1"]),
    ] {
        assert_eq!(details(input, None), expected, "{input}");
    }
    assert_eq!(events(jmeter, "")[3..], ["a 2026-12-22T20:15:03.000Z 10"; 2]);
}

#[test]
fn the_logs_of_known_tools_have_routes_and_statuses() {
    for fields in [
        r#""time":1797970503,"host":"a","remote_addr":"b","request":"GET /cart/7?x=1 HTTP/1.1","status":"503","request_time":"0.002""#,
        r#""ts":1797970503,"logger":"b","request":{"host":"a","method":"GET","uri":"/cart/7"},"status":503,"duration":0.002"#,
        r#""start_time":1797970503,"authority":"a","response_flags":"-","method":"GET","path":"/cart/7","response_code":503,"duration":2"#,
        r#""time":1797970503,"name":"a","req":{"method":"GET","url":"/cart/7"},"res":{"statusCode":503},"responseTime":2"#,
        r#""@timestamp":1797970503,"ecs.version":"8","service.name":"a","url.path":"/cart/7","http.request.method":"GET",
            "http.response.status_code":503,"event.duration":2000000"#,
        r#""EdgeStartTimestamp":1797970503,"ClientRequestHost":"a","ClientRequestMethod":"GET","ClientRequestURI":"/cart/7",
            "EdgeResponseStatus":503,"OriginResponseDurationMs":2"#,
        r#""StartUTC":1797970503,"ServiceName":"a","RequestMethod":"GET","RequestPath":"/cart/7","DownstreamStatus":503,"Duration":2000000"#,
        r#""attack":"","seq":0,"timestamp":1797970503,"name":"a","method":"GET","url":"http://b/cart/7","code":503,"latency":2000000"#,
        r#""@t":1797970503,"Application":"a","RequestMethod":"GET","RequestPath":"/cart/7","StatusCode":503,"Elapsed":2"#,
        r#""Timestamp":1797970503,"Properties":{"Application":"a","RequestMethod":"GET","RequestPath":"/cart/7","StatusCode":503,"Elapsed":2}"#,
        r#""time":1797970503,"app":"a","db":{"status":200},"context":{"method":"GET","url":"/cart/7","status":503,"took_ms":2}"#,
        r#""time":1797970503,"service":"a","status":"info","http":{"method":"GET","url":"/cart/7","status_code":503},"took_ms":2"#,
    ] {
        let line = format!("{{{}}}\n", fields.replace('\n', ""));
        assert_eq!(details(&line, None), ["GET /cart/{id}|503|error|1"], "{line}");
        assert_eq!(events(&line, ""), ["a 2026-12-22T20:15:03.000Z 2"], "{line}");
    }
}

#[test]
fn a_request_that_traefik_answers_itself_counts_under_its_host() {
    let line = |service: &str| format!(r#"{{"Duration":1000000,"RequestHost":"b",{service}"StartUTC":1797970503}}"#);
    let log = format!("{}\n{}\n", line(r#""ServiceName":"a","#), line(""));
    assert_eq!(events(log, ""), ["a 2026-12-22T20:15:03.000Z 1", "b 2026-12-22T20:15:03.000Z 1"]);
    assert_eq!(events(line("").replace(r#""b""#, r#""""#), ""), ["- 2026-12-22T20:15:03.000Z 1"]);
}

#[test]
fn other_messages_of_a_program_are_left_out_and_supply_no_fields() {
    let log = [
        r#"{"time":1797970503,"req":{"method":"GET","url":"/a"}}"#,
        r#"{"time":1797970503,"err":{"name":"Error"}}"#,
        r#"{"time":1797970503,"res":{"statusCode":200},"responseTime":2}"#,
    ]
    .join("\n");
    assert_unread(&log, "", &["--fixed-app"]);
    let outcome = read(&log, "fixed=a");
    assert_rejected(&outcome, &[]);
    assert_eq!(outcome.events, ["a 2026-12-22T20:15:03.000Z 2"]);
    assert!(outcome.warnings.concat().contains("log message"), "{outcome:?}");
}

#[test]
fn a_field_that_looks_like_a_weight_is_named() {
    for (input, name) in [
        ("app,time,took_ms,count\na,1797970503,1,20\n", "count"),
        (r#"{"app":"a","time":1797970503,"took_ms":1,"SampleRate":20}"#, "SampleRate"),
    ] {
        let said = read(input, "").said;
        assert!(said.contains(&format!("--weight-field {name}")), "{said}");
    }
}

#[test]
fn excluded_routes_are_left_out_in_all_formats() {
    let native =
        |route: &str| format!(r#"{{"app_id":"a","timestamp":1797970503,"response_time_ms":1,"route":"{route}"}}"#);
    for (input, options) in [
        (format!("{}\n{}\n", native("/healthz"), native("/cart")), "exclude=/health*"),
        ("path,time,took_ms\n/healthz?a=1,1797970503,1\n/cart,1797970503,1\n".to_owned(), "exclude=/healthz"),
        ("app,time,took_ms,page\na,1797970503,1,/up/7\na,1797970503,1,/\n".to_owned(), "route=page exclude=/up/{id}"),
    ] {
        let layout = all_options(options).recognise(input.as_bytes(), true).unwrap().layout;
        let encoded = layout.encode(input.as_bytes());
        assert_eq!((encoded.events, encoded.left_out.counts[&LeftOut::Excluded]), (1, 1), "{input}");
    }
}

#[test]
fn a_record_is_left_out_only_if_others_stand_for_it() {
    let transactions =
        "timeStamp,elapsed,label,responseMessage\n1797970503000,3,a,Number of samples in transaction : 2\n";
    assert_eq!(events(transactions, "").len(), 1);
    let istio = |(authority, cluster): (&str, &str)| {
        let fields = r#""start_time":1797970503,"response_flags":"-","duration":1"#;
        format!("{{{fields},\"authority\":\"{authority}\",\"upstream_cluster\":\"{cluster}|80||\"}}\n")
    };
    let log = [("a", "outbound"), ("a", "inbound"), ("b", "outbound")].map(istio).concat();
    assert_eq!(events(log, ""), ["a 2026-12-22T20:15:03.000Z 1", "b 2026-12-22T20:15:03.000Z 1"]);
}
