//! Which of a framework's several spans counts for a request or a query.

use super::workers::{child, of, of_file};
use super::{START_NS, decode, read, resource};
use crate::{Encoding, Rules};
use serde_json::{Value, json};

/// A span with a kind, a parent unless that is 0, and a start and an end in ms.
fn timed(id: u64, kind: u64, parent: u64, times: [u64; 2], pairs: &Value) -> Value {
    let mut span = child(id, (kind, parent, 0, &[]), pairs);
    [span["startTimeUnixNano"], span["endTimeUnixNano"]] =
        times.map(|ms| (START_NS + ms * 1_000_000).to_string().into());
    span
}

#[test]
fn a_request_counts_once_in_any_order_in_an_export_and_in_a_file() {
    let bare = json!({"http.method": "GET", "url.path": "/a/b"});
    let routed = json!({"http.method": "GET", "url.path": "/a/b", "http.route": "/a/:x"});
    let page = json!({"http.method": "GET", "http.target": "/a/b?c", "http.route": "/a/[x]", "next.span_type": "a"});
    let redirect = json!({"http.method": "GET", "url.path": "/old", "next.bubble": true, "http.status_code": 307});
    let mut render = timed(3, 1, 2, [4, 8], &json!({}));
    (render["name"], render["status"]) = (json!("render route (app) /a/[x]"), json!({"code": 2}));
    let late = timed(2, 2, 1, [3, 9], &routed);
    let middleware = timed(8, 2, 1, [1, 2], &json!({"http.method": "GET", "url.path": "/a/b", "next.bubble": true}));
    let mut rewritten = page.clone();
    rewritten["http.target"] = json!("/en/a/b");
    let rewritten = timed(2, 2, 8, [3, 9], &rewritten);
    for (mut spans, expected) in [
        (vec![timed(1, 2, 0, [0, 9], &bare), middleware.clone(), rewritten.clone()], vec!["GET /a/[x]|0|ok"]),
        (vec![timed(1, 2, 0, [0, 9], &routed), middleware, rewritten], vec!["GET /a/:x|0|ok"]),
        (vec![timed(1, 2, 0, [0, 2], &bare), late.clone()], vec!["GET /a/:x|0|ok"]),
        (vec![timed(1, 2, 0, [0, 2], &routed), late.clone()], vec!["GET /a/:x|0|ok"; 2]),
        (vec![timed(7, 2, 0, [0, 9], &bare), timed(1, 2, 7, [0, 2], &bare), late], vec!["GET /a/b|0|ok"]),
        (vec![timed(1, 2, 0, [0, 9], &bare), timed(2, 2, 8, [3, 9], &page)], vec!["GET /a/[x]|0|ok"]),
        (vec![timed(1, 2, 0, [0, 9], &routed), timed(2, 2, 8, [3, 9], &page)], vec!["GET /a/:x|0|ok"]),
        (vec![timed(2, 2, 0, [3, 9], &page), render], vec!["GET /a/[x]|0|error"]),
        (vec![timed(1, 2, 0, [0, 2], &redirect)], vec!["GET /old|307|ok"]),
        (vec![timed(1, 1, 0, [0, 2], &json!({"code.function.name": "Jobs.run"}))], vec!["work|0|ok"]),
    ] {
        let expected = Vec::from_iter(expected.iter().map(|event| format!("shop|{event}")));
        for _ in 0..2 {
            assert_eq!(of("shop", &spans).names(), expected, "{spans:?}");
            assert_eq!(of_file("shop", &spans).names(), expected, "{spans:?}");
            spans.reverse();
        }
    }
}

#[test]
fn the_requests_of_one_trace_keep_their_own_outcomes() {
    let outer = |id, times, status: u16| {
        timed(id, 2, 0, times, &json!({"http.method": "GET", "url.path": "/a/b", "http.status_code": status}))
    };
    let pairs = json!({"http.method": "GET", "http.target": "/a/b", "http.route": "/a/[x]", "next.span_type": "a"});
    let page = |id, parent, times| timed(id, 2, parent, times, &pairs);
    let mut render = timed(4, 1, 3, [4, 5], &json!({}));
    (render["name"], render["status"]) = (json!("render route (app) /a/[x]"), json!({"code": 2}));
    let own_call = timed(2, 3, 1, [2, 7], &json!({}));
    let [ok, failed] = ["shop|GET /a/[x]|0|ok", "shop|GET /a/[x]|0|error"];
    for (mut spans, expected) in [
        (vec![outer(1, [0, 9], 200), page(2, 8, [3, 9]), outer(3, [10, 19], 500), page(4, 9, [13, 19])], [failed, ok]),
        (vec![outer(1, [0, 9], 500), page(2, 8, [3, 9]), outer(3, [10, 19], 200), page(4, 9, [13, 19])], [failed, ok]),
        (vec![outer(1, [0, 9], 500), page(2, 8, [3, 9]), outer(3, [10, 19], 500), page(4, 9, [13, 19])], [failed; 2]),
        (vec![outer(1, [0, 9], 200), page(2, 8, [3, 9]), outer(3, [1, 9], 200), page(4, 9, [4, 9])], [ok; 2]),
        (vec![outer(1, [0, 9], 401), outer(3, [10, 19], 200), page(4, 9, [13, 19])], [ok, "shop|GET /a/b|401|ok"]),
        (vec![page(1, 0, [0, 9]), own_call, page(3, 2, [3, 6]), render], [failed, ok]),
    ] {
        for _ in 0..2 {
            for mut names in [of("shop", &spans).names(), of_file("shop", &spans).names()] {
                names.retain(|name| name.starts_with("shop|"));
                names.sort();
                assert_eq!(names, expected, "{spans:?}");
            }
            spans.reverse();
        }
    }
}

#[test]
fn the_recorded_requests_of_next_count_once_wherever_an_export_is_cut() {
    for (name, exceptions) in [("nextjs", 0), ("nextjs-node-sdk", 9)] {
        let path = format!("{}/../../../tests/data/spans/frameworks/{name}.json", env!("CARGO_MANIFEST_DIR"));
        let export: Value = serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
        let list = |value: &Value, name: &str| value[name].as_array().unwrap().clone();
        let scopes = list(&export, "resourceSpans").into_iter().flat_map(|resource| list(&resource, "scopeSpans"));
        let mut spans = Vec::from_iter(scopes.flat_map(|scope| list(&scope, "spans")).filter(|span| span["kind"] == 2));
        spans.sort_by_key(|span| span["endTimeUnixNano"].to_string());
        let requests = |spans: &[Value]| {
            let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).to_string();
            decode(body.as_bytes(), Encoding::Json, &Rules::default()).unwrap().names().len()
        };
        // The manual's exception is a cut between a page and the span of `node:http` around it, which end together.
        let is_of_middleware = |span: &Value| span.to_string().contains("next.bubble");
        let is_exception =
            |cut: &usize| spans[cut - 1]["traceId"] == spans[*cut]["traceId"] && !is_of_middleware(&spans[cut - 1]);
        let (skipped, cuts): (Vec<_>, Vec<_>) = (1..spans.len()).partition(is_exception);
        assert_eq!(skipped.len(), exceptions, "{name}");
        for cut in cuts {
            assert_eq!(requests(&spans[..cut]) + requests(&spans[cut..]), 9, "{name}, cut at {cut}");
        }
    }
}

#[test]
fn a_query_counts_once_whichever_libraries_report_it() {
    let pairs = json!({"db.system": "mysql", "db.statement": "SELECT * FROM stock"});
    let query = |id, times| timed(id, 3, 9, times, &pairs);
    let mut skipped = query(1, [0, 1]);
    skipped["status"] = json!({"code": 2, "message": "driver: skip fast-path; continue as if unimplemented"});
    let internal = timed(9, 1, 8, [0, 9], &pairs);
    let commented = json!({"db.system": "mysql", "db.statement": "SELECT * FROM stock /*db_driver='a'*/"});
    for (orm, driver, count) in [
        (vec![query(1, [0, 9])], vec![timed(2, 3, 9, [1, 8], &commented)], 1),
        (vec![query(1, [0, 9])], vec![query(2, [1, 8])], 1),
        (vec![query(1, [0, 9]), query(2, [1, 9])], vec![query(3, [2, 8]), query(4, [3, 8])], 2),
        (vec![query(1, [0, 4])], vec![query(2, [5, 9]), query(3, [6, 8])], 3),
        (vec![], vec![skipped, query(2, [1, 8])], 1),
        (vec![internal.clone()], vec![], 1),
        (vec![internal], vec![query(1, [1, 4]), query(2, [5, 8])], 2),
    ] {
        let mut caller = resource(&json!({"service.name": "caller"}), &[]);
        caller["scopeSpans"] =
            json!([{"scope": {"name": "driver"}, "spans": driver}, {"scope": {"name": "orm"}, "spans": orm}]);
        assert_eq!(
            read(&[caller], &Rules::default()).names(),
            vec!["caller\x1f|mysql|0|ok"; count],
            "{orm:?} {driver:?}"
        );
    }
}
