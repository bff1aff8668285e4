//! What HTTP clients meet at the edges of the protocol: pages in browsers, odd bodies, caches, spreadsheets, proxies.

use crate::support::{Answer, HANG_GUARD, Node, event, eventually, request, single, three};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const TIME: &str = "2026-11-22T20:15:03Z";
const HOUR: &str = "/v1/apps/a/hours/2026-11-22T20";

fn connect(node: &Node) -> TcpStream {
    let stream = TcpStream::connect(&node.http).unwrap();
    stream.set_read_timeout(Some(HANG_GUARD)).unwrap();
    stream
}

/// Sends all of a request before it reads, as most clients do. Returns the answer's head in lower case, and its body.
fn raw(node: &Node, request: &[u8]) -> (String, Vec<u8>) {
    let (mut stream, mut bytes) = (connect(node), Vec::new());
    stream.write_all(request).unwrap();
    stream.read_to_end(&mut bytes).unwrap();
    let end = bytes.windows(4).position(|window| window == b"\r\n\r\n").unwrap() + 4;
    (String::from_utf8_lossy(&bytes[..end]).to_lowercase(), bytes[end..].to_vec())
}

/// `request`: method and path. `headers`: lines, each with its end.
fn ask(node: &Node, request: &str, headers: &str) -> (String, Vec<u8>) {
    raw(node, format!("{request} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{headers}\r\n").as_bytes())
}

fn text(node: &Node, path: &str, headers: &str) -> String {
    String::from_utf8(ask(node, &format!("GET {path}"), headers).1).unwrap()
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

fn post_json(node: &Node, body: &str) -> Answer {
    node.post(&[("content-type", "application/json")], body).unwrap()
}

fn has_no_events(node: &Node) -> bool {
    node.get("/v1/apps").unwrap().body["apps"] == json!([])
}

#[test]
fn a_page_of_another_origin_counts_nothing_unless_it_is_allowed() {
    let cluster = single(&["--cors-origins", "HTTPS://Shop.test:443/"]);
    let node = &cluster.nodes[0];
    let post = |origin| {
        let headers = [("origin", origin), ("sec-fetch-site", "cross-site")];
        request(&node.http, "POST", "/v1/events", &headers, event("a", TIME, "1").as_bytes()).unwrap()
    };
    let refused = post("https://other.test");
    assert_eq!((refused.refusal(), refused.header("access-control-allow-origin")), ((403, "foreign_origin"), None));
    assert!(has_no_events(node));
    let taken = post("https://shop.test");
    assert_eq!(
        (&taken.body["accepted"], taken.header("access-control-allow-origin")),
        (&json!(1), Some("https://shop.test"))
    );
    for (origin, shown_to) in [("https://shop.test", Some("https://shop.test")), ("https://other.test", None)] {
        for request in [&format!("GET {HOUR}"), "OPTIONS /v1/events"] {
            let (head, _) = ask(node, request, &format!("origin: {origin}\r\n"));
            assert_eq!(header(&head, "access-control-allow-origin"), shown_to, "{head}");
        }
    }
}

#[test]
fn local_answers_are_young_in_a_quiet_cluster_and_age_without_a_majority() {
    let mut cluster = three();
    cluster.nodes[0].post_surely("p", 1, &event("a", TIME, "1"));
    cluster.wait_identical();
    let age_ms = |node: &Node| node.get(&format!("{HOUR}?consistency=local"))?.body["as_of"]["age_ms"].as_u64();
    let quiet_since = Instant::now();
    for node in &cluster.nodes {
        let is_long_quiet = || quiet_since.elapsed() > Duration::from_secs(3);
        eventually("a young answer", || is_long_quiet().then(|| age_ms(node).filter(|age| *age < 1000))?);
    }
    for node in &mut cluster.nodes[1..] {
        node.signal("KILL");
    }
    eventually("an old answer", || age_ms(&cluster.nodes[0]).filter(|age| *age > 2000));
    // A start makes it no younger.
    cluster.nodes[0].signal("TERM");
    cluster.nodes[0].launch();
    assert!(eventually("any answer", || age_ms(&cluster.nodes[0])) > 2000);
}

#[test]
fn a_local_question_that_finds_nothing_says_how_far_the_node_is() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.post_surely("p", 1, &event("b", TIME, "1"));
    for path in [HOUR, "/v1/apps/a/hours", "/v1/apps/a/summary"] {
        let ask = || node.get(&format!("{path}?consistency=local")).filter(|answer| answer.status != 503);
        let answer = eventually("a replica", ask);
        assert_eq!(answer.refusal(), (404, "unknown_app"));
        assert!(answer.body["detail"].as_str().unwrap().contains("has not stored any events for app"), "{answer:?}");
        assert!(answer.body["as_of"]["age_ms"].is_u64(), "{answer:?}");
    }
}

#[test]
fn the_description_has_the_types_that_generators_need_and_no_absolute_link() {
    let cluster = single(&[]);
    let api = cluster.nodes[0].get("/openapi.json").unwrap().body;
    let operations = api["paths"].as_object().unwrap().values().flat_map(|item| item.as_object().unwrap().values());
    for parameter in operations.flat_map(|operation| operation["parameters"].as_array().into_iter().flatten()) {
        let schema = &parameter["schema"];
        match parameter["name"].as_str().unwrap() {
            "consistency" => assert_eq!(schema["$ref"], "#/components/schemas/Consistency"),
            "limit" | "Hourmark-Sequence" => assert_eq!(schema["type"], "integer"),
            _ => assert!(schema["type"].is_string(), "{parameter}"),
        }
    }
    let (schemas, bodies) =
        (&api["components"]["schemas"], &api["paths"]["/v1/events"]["post"]["requestBody"]["content"]);
    assert_eq!(schemas["Consistency"]["enum"], json!(["linearizable", "local"]));
    assert_eq!(bodies["application/json"]["schema"]["items"]["$ref"], "#/components/schemas/Event");
    assert_eq!(schemas["Event"]["required"], json!(["app_id", "timestamp"]));
    assert_eq!(schemas["Binary"]["format"], "binary");
    assert!(!schemas.to_string().contains("\"default\":0"));
    assert_eq!(api["servers"][0]["url"], ".");
    let page = text(&cluster.nodes[0], "/", "");
    assert!(page.contains("href=\"v1/apps\"") && !page.contains("href=\"/"));
}

#[test]
fn refusals_of_events_name_the_place_and_the_cause() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let array = |odd: &str| {
        let events: Vec<_> =
            (1..=5000).map(|number| event("a", TIME, if number == 2500 { odd } else { "1" })).collect();
        format!("[{}]", events.join(","))
    };
    let refused = post_json(node, &array("NaN"));
    assert_eq!((refused.refusal(), &refused.body["errors"][0]["line"]), ((400, "all_lines_rejected"), &json!(2500)));
    let detail = refused.body["detail"].as_str().unwrap();
    assert!(
        detail.contains("after 2499 complete elements")
            && detail.contains("NaN and Infinity are not allowed (at line 2500, byte 70)"),
        "{detail}"
    );
    assert!(has_no_events(node));
    assert_eq!(post_json(node, &format!("\u{feff}{}", array("1"))).body["accepted"], 5000);

    let lines =
        ["\u{feff}", &event("b", TIME, "1"), &event("b", TIME, "inf"), &event("b", "2200-01-01T00:00:00Z", "1")];
    let sent_at = jiff::Timestamp::now();
    let answer = node.post(&[], lines.concat()).unwrap();
    let message = |index: usize| answer.body["errors"][index]["message"].as_str().unwrap();
    assert_eq!(answer.body["accepted"], 1);
    assert!(message(0).ends_with("NaN and Infinity are not allowed (at byte 69)"), "{}", message(0));
    let (time, limit) = message(1).split_once("the node's time is ").unwrap().1.split_once(", ").unwrap();
    assert_eq!(limit, "and max_future is 10m");
    let node_second = time.parse::<jiff::Timestamp>().unwrap().as_second();
    assert!((sent_at.as_second()..=jiff::Timestamp::now().as_second()).contains(&node_second), "{time}");
}

#[test]
fn a_body_without_an_end_and_a_huge_one_get_a_refusal_that_the_client_reads() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let events = event("a", TIME, "1").repeat(100_000);
    for version in ["1.0", "1.1\r\nconnection: close"] {
        let (head, _) =
            raw(node, format!("POST /v1/events HTTP/{version}\r\nhost: localhost\r\n\r\n{events}").as_bytes());
        assert!(head.contains(" 411 "), "{head}");
    }
    let huge = vec![b'\n'; 100_000_000];
    let framings = [
        ("content-length: 100000000\r\n\r\n".to_owned(), ""),
        (format!("transfer-encoding: chunked\r\n\r\n{:x}\r\n", huge.len()), "\r\n0\r\n\r\n"),
    ];
    for (framing, end) in framings {
        let head = format!("POST /v1/events HTTP/1.1\r\nhost: localhost\r\n{framing}");
        let (head, _) = raw(node, &[head.as_bytes(), &huge, end.as_bytes()].concat());
        assert!(head.contains(" 413 "), "{head}");
    }
    assert!(has_no_events(node));
}

#[test]
fn exact_numbers_have_every_digit() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.post_surely("p", 1, &event("a", TIME, "12345678901.234567").repeat(3));
    node.post_surely("p", 2, &event("many", TIME, "12345678901.234567").repeat(100));
    for (app, sum) in [("a", "37037036703.703701"), ("many", "1234567890123.4567")] {
        let answer = text(node, &format!("/v1/apps/{app}/summary?q=0.9"), "");
        for field in ["average_ms", "min_ms", "max_ms", "high_ms"] {
            assert!(answer.contains(&format!("\"{field}\":12345678901.234567")), "{field}: {answer}");
        }
        assert!(answer.contains(&format!("\"sum_ms\":{sum},")), "{answer}");
    }
}

#[test]
fn an_answer_that_is_not_modified_claims_no_length() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.post_surely("p", 1, &event("a", TIME, "1"));
    for method in ["HEAD", "GET"] {
        let (head, _) = ask(node, &format!("{method} /v1/apps/a/summary"), "if-none-match: *\r\n");
        assert!(head.contains(" 304 ") && header(&head, "content-length").is_none(), "{head}");
    }
}

#[test]
fn numbers_and_flags_in_urls_are_refused_in_plain_words() {
    let cluster = single(&[]);
    for (method, path, status, detail) in [
        (
            "GET",
            "/v1/quarantine/2147483646/0",
            404,
            "this node has no quarantined entry at offset 0 of partition 2147483646",
        ),
        ("GET", "/v1/quarantine/0/x", 400, "parameter offset: \"x\" is not a non-negative integer"),
        ("PUT", "/v1/nodes/99999999999999999999/drain", 404, "the cluster has no node 99999999999999999999"),
        ("DELETE", "/v1/nodes/1?force=maybe", 400, "parameter force: must be true or false, not \"maybe\""),
        ("DELETE", "/v1/apps/%FF", 400, "parameter app_id: the path is not percent-encoded UTF-8"),
    ] {
        let answer = request(&cluster.nodes[0].http, method, path, &[], &[]).unwrap();
        assert_eq!((answer.status, &answer.body["detail"]), (status, &json!(detail)));
    }
}

#[test]
fn http_2_is_spoken_to_who_begins_with_it() {
    let cluster = single(&[]);
    let mut stream = connect(&cluster.nodes[0]);
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream], payload].concat()
    };
    // Empty settings, then the headers of a GET that end their stream.
    let (settings, get) = (frame(4, 0, 0, b""), frame(1, 5, 1, b"\x82\x86\x04\x08/healthz\x01\x01x"));
    stream.write_all(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &settings[..], &get].concat()).unwrap();
    let data = loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).unwrap();
        let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
        stream.read_exact(&mut payload).unwrap();
        if head[3] == 0 {
            break payload;
        }
    };
    assert_eq!(data, br#"{"status":"ok"}"#);
}

#[test]
fn answers_are_compressed_for_who_asks() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let line = |hour: u64| format!("{{\"app_id\":\"a\",\"timestamp\":{},\"response_time_ms\":1}}\n", hour * 3_600_000);
    let token = node.post_surely("p", 1, &(400_000..400_500).map(line).collect::<String>()).body["token"].clone();
    let get = format!("GET /v1/apps/a/hours?consistency=local&after={}", token.as_str().unwrap());
    let counts = |json: &[u8]| {
        let page: Value = serde_json::from_slice(json).unwrap();
        page["hours"].as_array().unwrap().iter().map(|hour| hour["count"].as_u64().unwrap()).sum::<u64>()
    };
    for (accepted, encoding) in [
        ("gzip, deflate", Some("gzip")),
        ("gzip, zstd", Some("gzip")),
        ("gzip;q=0.5, zstd", Some("zstd")),
        ("br, gzip;q=0", None),
    ] {
        let (head, body) = ask(node, &get, &format!("accept-encoding: {accepted}\r\n"));
        assert_eq!(header(&head, "content-encoding"), encoding);
        let mut plain = Vec::new();
        match encoding {
            Some("gzip") => drop(flate2::read::GzDecoder::new(&body[..]).read_to_end(&mut plain).unwrap()),
            Some(_) => plain = zstd::decode_all(&body[..]).unwrap(),
            None => plain.clone_from(&body),
        }
        assert_eq!((counts(&plain), body.len() < plain.len() / 10), (500, encoding.is_some()));
    }
    let (head, _) = ask(node, "GET /v1/apps/a/hours", "accept-encoding: gzip\r\n");
    assert!(header(&head, "etag").unwrap().starts_with("w/") && header(&head, "vary") == Some("accept-encoding"));
}

#[test]
fn csv_has_times_and_names_as_spreadsheets_need_them() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let events = [event("a", TIME, "1.5"), event("a", "2026-11-22T21:00:00Z", "2.5"), event("=1+1,é", TIME, "1")];
    node.post_surely("p", 1, &events.concat());
    let accept = "accept: text/csv, application/json;q=0.5\r\n";
    assert_eq!(
        text(node, "/v1/apps/a/summary?from=2026-11-22&to=2026-11-23&q=1", accept),
        "from,to,hours,count,late,average_ms,min_ms,max_ms,median_ms,sum_ms,q1,\
         error_count,error_rate,outcome_count,statuses,sample_count\r\n\
         2026-11-22 00:00:00,2026-11-23 00:00:00,2,2,0,2.0,1.5,2.5,2.0,4.0,2.5,,,,,\r\n"
    );
    let apps = text(node, "/v1/apps", accept);
    assert_eq!(apps.lines().nth(1), Some("\"'=1+1,é\",2026-11-22 20:00:00,2026-11-22 20:00:00"));
    let (head, page) = ask(node, "GET /v1/apps/a/hours?limit=1", accept);
    assert_eq!(header(&head, "content-type"), Some("text/csv; charset=utf-8"));
    assert_eq!(header(&head, "hourmark-next"), Some("2026-11-22t21"));
    for table in [String::from_utf8(page).unwrap(), text(node, HOUR, accept)] {
        let lines: Vec<_> = table.lines().collect();
        assert!(
            matches!(lines[..], [header, row] if header.starts_with("hour,state,") && row.starts_with("2026-11-22 20:00:00,"))
        );
    }
    assert!(text(node, HOUR, "accept: application/json, text/csv\r\n").starts_with('{'));
}
