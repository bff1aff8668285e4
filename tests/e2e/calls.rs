//! Outgoing calls: their counts, the apps behind their targets, and their separation from requests.

use crate::support::{Answer, Node, eventually, is_on_disk, request, single, three, three_with};
use jiff::Timestamp;
use serde_json::{Value, json};

fn post(node: &Node, path: &str, key: &str, body: &Value) -> Answer {
    let bearer = format!("Bearer {}", key.trim());
    let headers = [("content-type", "application/json"), ("authorization", bearer.as_str())];
    let attempt =
        || request(&node.http, "POST", path, &headers[..2 - usize::from(key.is_empty())], body.to_string().as_bytes());
    eventually(path, || attempt().filter(|answer| answer.status != 503))
}

/// Returns 20 traces of an app. Each span has an ID, a parent, and the URL that it calls unless it is a request.
fn resource(app: &str, spans: &[(u64, u64, &str)]) -> Value {
    let start = (Timestamp::now().as_second() - 300) * 1_000_000_000;
    let text = |key: &str, value: &str| json!([{"key": key, "value": {"stringValue": value}}]);
    let span = |trace: u64, (id, parent, url): &(u64, u64, &str)| {
        json!({
            "traceId": format!("{trace:032x}"), "spanId": format!("{id:016x}"), "parentSpanId": format!("{parent:016x}"),
            "kind": if url.is_empty() { 2 } else { 3 }, "attributes": text("http.url", url), "name": format!("op{id}"),
            "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + 2_000_000).to_string(),
            "status": {"code": if trace == 1 { 2 } else { 0 }},
        })
    };
    let spans: Vec<_> = (1..=20).flat_map(|trace| spans.iter().map(move |one| span(trace, one))).collect();
    json!({"resource": {"attributes": text("service.name", app)}, "scopeSpans": [{"spans": spans}]})
}

fn system() -> Value {
    json!({"resourceSpans": [
        resource("cron", &[(1, 0, "http://10.0.0.1/")]),
        resource("shop", &[(2, 1, ""), (3, 2, "http://lb-7.example/"), (4, 2, "https://me:secret@api.bank.example/pay")]),
        resource("api", &[(5, 3, "")]),
    ]})
}

fn edges(list: &Value) -> Value {
    list["calls"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| json!([one["caller"], one["target"], one["app_id"], one["count"]]))
        .collect()
}

fn call(app: &str, target: &str) -> Value {
    let time = Timestamp::now().as_second() / 60 * 60_000 - 300_000;
    json!({"app_id": app, "target": target, "timestamp": time, "response_time_ms": 1, "labels": {"environment": "prod"}})
}

#[test]
fn calls_are_divided_by_the_requests_of_the_time_that_has_calls() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let hour = Timestamp::now().as_second() / 3600 * 3600;
    let line = |minutes_ago: i64, mut fields: Value| {
        fields["app_id"] = "shop".into();
        fields["timestamp"] = (hour - minutes_ago * 60).into();
        fields["response_time_ms"] = 2.into();
        format!("{fields}\n")
    };
    node.post_surely("test", 0, &(1..=1500).map(|ago| line(ago, json!({}))).collect::<String>());
    // The calls begin and end within an hour, and pause for two whole hours.
    let minutes = (25..=120).chain(241..=340);
    let calls: String = minutes.map(|ago| line(ago, json!({"target": "postgresql"})).repeat(5)).collect();
    let sent = request(&node.http, "POST", "/v1/calls", &[("content-type", "application/x-ndjson")], calls.as_bytes());
    assert_eq!(sent.unwrap().status, 200);
    for query in ["app_id=shop&last=2h", "app_id=shop&last=24h", "app_id=shop&last=7d", "last=30d"] {
        let entry = &node.query(&format!("/v1/calls?{query}"))["calls"][0];
        assert_eq!(json!([entry["calls_per_request"], entry["ms_per_request"]]), json!([5.0, 10.0]), "{query}");
    }
}

#[test]
fn many_callers_with_pauses_get_the_same_numbers_as_each_one_alone() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let hour = Timestamp::now().as_second() / 3600 * 3600;
    let line = |app: i64, hours_ago: i64, mut fields: Value| {
        fields["app_id"] = format!("app-{app}").into();
        fields["timestamp"] = (hour - hours_ago * 3600).into();
        fields["response_time_ms"] = 2.into();
        format!("{fields}\n")
    };
    // More callers than are read by name. Each pauses in other hours, and each hour has another number of requests.
    let hours = || (0..70).flat_map(|app| (1..=6).map(move |ago| (app, ago)));
    let requests: String = hours().map(|(app, ago)| line(app, ago, json!({})).repeat(ago as usize)).collect();
    node.post_surely("test", 0, &requests);
    let calls: String = hours()
        .filter(|(app, ago)| (app + ago) % 3 != 0)
        .map(|(app, ago)| line(app, ago, json!({"target": format!("app-{}", app + 1)})).repeat(2 * ago as usize))
        .collect();
    let sent = request(&node.http, "POST", "/v1/calls", &[("content-type", "application/x-ndjson")], calls.as_bytes());
    assert_eq!(sent.unwrap().status, 200);
    let list = |query: &str| node.query(&format!("/v1/calls?{query}"))["calls"].as_array().unwrap().clone();
    for range in ["last=4h", "last=24h"] {
        let all = list(&format!("{range}&limit=100"));
        assert_eq!(all.len(), 70);
        assert!(all.iter().all(|entry| entry["calls_per_request"] == 2.0), "{all:?}");
    }
    let all = list("last=24h&limit=100");
    assert_eq!(list("last=24h&limit=3"), all[..3]);
    assert_eq!(list("last=24h&callee=app-8"), Vec::from_iter(all.into_iter().find(|entry| entry["caller"] == "app-7")));
}

#[test]
fn calls_are_exact_and_apart_from_requests_after_a_crash_a_retry_a_restore_and_an_erasure() {
    let mut cluster = three();
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    let body = system();
    assert_eq!(post(&cluster.nodes[0], "/v1/traces", "", &body).status, 200);
    let all = json!([
        ["cron", "{ip}", "shop", 20],
        ["shop", "api.bank.example", null, 20],
        ["shop", "lb-7.example", "api", 20]
    ]);
    assert_eq!(edges(&cluster.nodes[1].query("/v1/calls")), all);
    cluster.nodes[0].signal("KILL");
    cluster.nodes[0].start();
    let node = &cluster.nodes[1];
    assert_eq!(post(node, "/v1/traces", "", &body).status, 200);
    eventually("it is stored", || (edges(&node.query("/v1/calls?consistency=local")) == all).then_some(()));
    assert_eq!(edges(&node.query("/v1/calls?callee=api")), json!([all[2]]));
    let first = &node.query("/v1/calls?app_id=shop")["calls"][0];
    assert_eq!(
        json!([first["error_count"], first["calls_per_request"], first["ms_per_request"]]),
        json!([1, 1.0, 2.0])
    );
    assert_eq!(node.query("/v1/series?app_id=shop&target=lb-7.example&step=1m&last=1h")["points"][0]["count"], 20);
    assert_eq!(node.query("/v1/top")["total"]["count"], 40);
    assert_eq!(node.query("/v1/apps")["apps"].as_array().unwrap().len(), 2);
    assert!(node.run(0, "calls shop -o table").contains("shop > api "));
    node.run(0, "verify");

    let backups = tempfile::tempdir().unwrap();
    node.run(0, &format!("backup {}", backups.path().display()));
    let restored = single(&[]);
    let copy = &restored.nodes[0];
    copy.wait_for_breakdowns();
    copy.run(0, &format!("restore {}", backups.path().display()));
    assert_eq!(post(copy, "/v1/traces", "", &body).status, 200);
    assert_eq!(edges(&copy.query("/v1/calls?app_id=cron")), json!([["cron", "{ip}", null, 20]]));

    let found: serde_json::Value = serde_json::from_str(&node.run(0, "erase --prefix cr --dry-run -o json")).unwrap();
    assert_eq!([&found["events"], &found["details"]["calls"]], [0, 20]);
    assert_eq!(request(&node.http, "DELETE", "/v1/apps?prefix=sh", &[], b"").unwrap().body["events"], 20);
    assert_eq!(edges(&node.query("/v1/calls")), json!([["cron", "{ip}", null, 20]]));
    node.run(0, "erase cron --yes");
    node.run(3, "calls");
    node.run(0, "verify");
}

/// Returns each target of `shop` with its operations, and their counts.
fn operations(node: &Node, parameters: &str) -> Value {
    let list = node.query(&format!("/v1/calls?app_id=shop{parameters}"));
    let of = |target: &Value| {
        let all = target["operations"].as_array().into_iter().flatten();
        Value::from_iter(all.map(|one| (one["operation"].as_str().unwrap().to_owned(), one["count"].clone())))
    };
    let targets = list["calls"].as_array().unwrap().iter();
    Value::from_iter(targets.map(|target| (target["target"].as_str().unwrap().to_owned(), of(target))))
}

#[test]
fn operations_have_no_values_stay_within_their_limit_and_leave_every_disk_when_erased() {
    let cluster = three_with(&["--write-out-interval", "1s"]);
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    let node = &cluster.nodes[0];
    let is_stored = |text| is_on_disk(cluster.directory.path(), text);
    let mut export = resource("shop", &[(1, 0, ""), (2, 1, "query")]);
    for span in export["scopeSpans"][0]["spans"].as_array_mut().unwrap().iter_mut().filter(|span| span["kind"] == 3) {
        let pairs = [("db.system", "mysql"), ("db.statement", "SELECT * FROM invoices WHERE name = 'private value'")];
        span["attributes"] =
            pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect();
    }
    assert_eq!(post(node, "/v1/traces", "", &json!({"resourceSpans": [export]})).status, 200);
    let with_operation = |(target, operation): (&str, &str)| {
        let mut call = call("shop", target);
        call["operation"] = json!(operation);
        call
    };
    let calls =
        [("mysql", "DELETE FROM drafts WHERE id = 7"), ("replica", "SELECT invoices"), ("replica", ""), ("bank", "")];
    assert_eq!(post(node, "/v1/calls", "", &calls.map(with_operation).into_iter().collect()).status, 200);

    let all =
        json!({"mysql": {"SELECT invoices": 20, "DELETE drafts": 1}, "replica": {"SELECT invoices": 1}, "bank": {}});
    assert_eq!(operations(&cluster.nodes[1], ""), all);
    eventually("it is stored", || (operations(&cluster.nodes[2], "&consistency=local") == all).then_some(()));
    assert_eq!(node.query("/v1/calls?app_id=shop&operations=1")["calls"][0]["more_operations"], true);
    assert_eq!(
        node.query("/v1/series?app_id=shop&target=mysql&operation=DELETE+drafts&step=1m&last=1h")["points"][0]["count"],
        1
    );
    assert!(node.run(0, "calls shop -o table").contains("\n  SELECT invoices "));
    assert_eq!(
        ["", " --operations 9"].map(|flag| node.run(0, &format!("calls shop -o csv{flag}")).lines().count()),
        [4, 7]
    );
    assert!(is_stored("invoices") && !is_stored("private value"));
    assert_eq!(node.get("/v1/calls?operations=1").unwrap().refusal(), (400, "bad_parameter"));

    assert_eq!(
        request(&node.http, "DELETE", "/v1/apps/shop?label=operation:DELETE+drafts", &[], b"").unwrap().status,
        200
    );
    assert_eq!(operations(node, "")["mysql"], json!({"SELECT invoices": 20, "(other)": 1}));
    eventually("no file has the operation", || (!is_stored("drafts")).then_some(()));

    let letters = |number: u32| String::from_iter(number.to_string().bytes().map(|digit| char::from(digit + 49)));
    let flood = (0..1500).map(|number| with_operation(("flood", &format!("SELECT {}", letters(number)))));
    assert_eq!(post(node, "/v1/calls", "", &flood.collect()).status, 200);
    let found = operations(node, "&operations=1000");
    let counts = found["flood"].as_object().unwrap();
    assert!(counts["(other)"].as_u64() >= Some(500) && found["mysql"]["SELECT invoices"] == 20, "{found}");
    assert_eq!(counts.values().filter_map(Value::as_u64).sum::<u64>(), 1500);
    node.run(0, "verify");

    node.run(0, "erase shop --yes");
    eventually("no file has an operation", || (!is_stored("invoices")).then_some(()));
}

/// Returns 20 requests of a route that take `ms` each, and their queries. The queries after the first `kept` have no request in it.
fn requests_with_queries(route: &str, ms: u64, queries: u64, kept: u64) -> Value {
    let request = 100 * ms;
    let spans = (0..=queries).map(|n| (request + n, if n == 0 { 0 } else { request + u64::from(n > kept) * 99 }, ""));
    let mut export = resource("shop", &Vec::from_iter(spans));
    let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
    for (span, n) in export["scopeSpans"][0]["spans"].as_array_mut().unwrap().iter_mut().zip((0..=queries).cycle()) {
        if n == 0 {
            let start: u64 = span["startTimeUnixNano"].as_str().unwrap().parse().unwrap();
            span["endTimeUnixNano"] = json!((start + ms * 1_000_000).to_string());
            span["attributes"] = json!([text("http.route", route)]);
        } else {
            span["kind"] = json!(3);
            span["attributes"] = json!([text("db.system", "mysql"), text("db.statement", "SELECT * FROM items")]);
        }
    }
    export
}

#[test]
fn a_route_has_its_calls_and_its_part_of_the_unattributed_ones_until_it_is_erased() {
    let cluster = three_with(&["--write-out-interval", "1s"]);
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    let node = &cluster.nodes[0];
    node.run(0, "settings --event-retention 1d");
    let both = [requests_with_queries("/confidential", 2000, 35, 25), requests_with_queries("/fast", 4, 5, 5)];
    assert_eq!(post(node, "/v1/traces", "", &json!({"resourceSpans": both})).status, 200);
    let mut named = call("shop", "bank");
    named["route"] = json!("/fast");
    assert_eq!(post(node, "/v1/calls", "", &json!([named, call("shop", "cache")])).status, 200);
    let per_request = |node: &Node, route: &str| {
        let list = node.query(&format!("/v1/calls?app_id=shop&route={route}"));
        let query = &list["calls"][0]["operations"][0];
        assert_eq!((&query["operation"], &query["unattributed_share"]), (&json!("SELECT items"), &json!(0.25)));
        ["calls_per_request", "ms_per_request"].map(|field| query[field].as_f64().unwrap().round())
    };
    assert_eq!(["/confidential", "/fast"].map(|route| per_request(node, route)), [[35.0, 70.0], [5.0, 10.0]]);
    assert_eq!(node.query("/v1/calls?app_id=shop&route=/fast")["unattributed_share"], 201.0 / 802.0);
    assert_eq!(operations(node, "&route=/fast"), json!({"mysql": {"SELECT items": 100}, "bank": {}}));
    // No export explains these calls, so no route may be blamed for them.
    let unnamed = Value::from(vec![call("shop", "bank"); 100]);
    assert_eq!(post(node, "/v1/calls", "", &unnamed).status, 200);
    assert_eq!(node.query("/v1/calls?app_id=shop&route=/fast")["calls"][1]["calls_per_request"], 1.0 / 20.0);
    assert_eq!(operations(node, "&route=/unknown"), json!({}));
    assert_eq!(operations(node, "")["mysql"], json!({"SELECT items": 800}));
    assert!(node.run(0, "calls shop --route /fast -o csv").lines().next().unwrap().ends_with(",unattributed_share"));
    assert_eq!(node.get("/v1/calls?route=/fast").unwrap().refusal(), (400, "bad_parameter"));

    let erased_calls = |route| {
        let found = node.run(0, &format!("erase shop --route {route} --dry-run -o json"));
        serde_json::from_str::<Value>(&found).unwrap()["details"]["calls"].clone()
    };
    assert_eq!(["/confidential", "mysql"].map(erased_calls), [500, 800]);
    node.run(0, "erase shop --route /confidential --yes");
    assert_eq!(operations(node, "&route=/confidential"), json!({}));
    assert_eq!(["(other)", "/fast"].map(|route| per_request(&cluster.nodes[1], route)), [[35.0, 70.0], [5.0, 10.0]]);
    eventually("no file has the route", || (!is_on_disk(cluster.directory.path(), "confidential")).then_some(()));
    node.run(0, "verify");
}

#[test]
fn promql_has_calls_by_target() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    post(node, "/v1/traces", "", &system());
    for (query, expected) in [
        ("sum(increase(hourmark_calls_total[1h]))", json!([[{}, "60"]])),
        ("sum(increase(hourmark_requests_total[1h]))", json!([[{}, "40"]])),
        (
            "sum+by(target,version)(increase(hourmark_calls_total{app_id='cron'}[1h]))",
            json!([[{"target": "{ip}"}, "20"]]),
        ),
        (
            "sum+by(app_id)(increase(hourmark_calls_total{target='{ip}',outcome='error'}[1h]))",
            json!([[{"app_id": "cron"}, "1"]]),
        ),
        ("histogram_quantile(1,sum(rate(hourmark_call_duration_seconds{target=~'lb.*'}[1h])))", json!([[{}, "0.002"]])),
    ] {
        let result = &node.query(&format!("/api/v1/query?query={query}"))["data"]["result"];
        let found: Value =
            result.as_array().unwrap().iter().map(|one| json!([one["metric"], one["value"][1]])).collect();
        assert_eq!(found, expected, "{query}");
    }
    let targets = node.query("/api/v1/label/target/values?match[]=hourmark_calls_total");
    assert_eq!(targets["data"], json!(["api.bank.example", "lb-7.example", "{ip}"]));
    let selector = "match[]=hourmark_calls_total{target='{ip}'}";
    assert_eq!(node.query(&format!("/api/v1/label/app_id/values?{selector}"))["data"], json!(["cron"]));
    assert_eq!(node.query(&format!("/api/v1/series?{selector}"))["data"][0]["app_id"], "cron");
}

#[test]
fn the_setting_and_the_scope_of_a_key_limit_calls_without_rejecting_requests() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, "settings --calls off");
    post(node, "/v1/traces", "", &json!({"resourceSpans": [resource("early", &[(9, 0, "http://a")])]}));
    assert_eq!(post(node, "/v1/calls", "", &call("shop", "a")).status, 415);
    node.run(0, "settings --calls on");
    let writer = node.run(0, "key create writer --can write --apps shop,api");
    let reader = node.run(0, "key create reader --can read --apps shop,cron,early");
    node.run(0, "key create operator --can admin");
    assert_eq!(post(node, "/v1/traces", &writer, &system()).status, 200);
    assert_eq!(post(node, "/v1/calls", &writer, &call("cron", "a")).status, 403);
    let text = node.run(0, &format!("calls -o json --key {}", reader.trim()));
    assert!(!text.contains("\"api\""), "{text}");
    let expected = json!([["shop", "api.bank.example", null, 20], ["shop", "lb-7.example", null, 20]]);
    assert_eq!(edges(&serde_json::from_str(&text).unwrap()), expected);
    node.run(2, &format!("calls api --route op5 --key {}", reader.trim()));
    node.run(2, &format!("calls api --callers --key {}", reader.trim()));
}

#[test]
fn json_calls_stay_in_their_environment_and_many_hosts_leave_room_for_other_targets() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, "settings --split-environments on --yes");
    post(node, "/v1/events", "", &call("cart", "a request"));
    assert_eq!(post(node, "/v1/calls", "", &json!([call("shop", "a"), call("shop", "")])).status, 400);
    let public = (0..1500).map(|number| format!("https://site{number}.example/a"));
    let pods = (0..1500).map(|number| format!("worker-{number}:81"));
    let template = call("shop", "");
    let to = |target: String| {
        let mut one = template.clone();
        one["target"] = target.into();
        one
    };
    let body =
        public.chain(["cart.shop.svc:81".to_owned()]).chain(pods).chain(["postgresql".to_owned()]).map(to).collect();
    for field in ["accepted", "duplicate"] {
        assert_eq!(post(node, "/v1/calls?deduplicate=true", "", &body).body[field], 3002);
    }
    let found = edges(&node.query("/v1/calls"));
    assert_eq!(
        json!([found[0], found[1], found[2]]),
        json!([
            ["prod/shop", "(other)", null, 2251],
            ["prod/shop", "cart.shop.svc:81", "prod/cart", 1],
            ["prod/shop", "postgresql", null, 1]
        ])
    );
}

#[test]
fn routes_with_links_with_only_exemplars_and_with_neither_are_stored_together() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let mut shop = resource("shop", &[(2, 1, ""), (3, 0, ""), (4, 0, "")]);
    for (index, span) in shop["scopeSpans"][0]["spans"].as_array_mut().unwrap().iter_mut().enumerate() {
        span["attributes"] = json!([{"key": "http.route", "value": {"stringValue": (["/a", "/b", "/c"][index % 3])}}]);
        for name in &["parentSpanId", "traceId"][..index % 3] {
            span.as_object_mut().unwrap().remove(*name);
        }
    }
    assert_eq!(post(node, "/v1/traces", "", &json!({"resourceSpans": [shop]})).status, 200);
    let is_stored = |partition: &Value| partition["lag_events"] == 0;
    eventually("a checkpoint", || {
        node.query("/v1/cluster")["partitions"].as_array()?.iter().all(is_stored).then_some(())
    });
    node.run(0, "verify");
    assert_eq!(node.query("/v1/top?app_id=shop&group_by=route")["total"]["count"], 60);
}
