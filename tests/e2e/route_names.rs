//! Route names and sampling weights are the same in `report`, `send`, the HTTP API and OTLP. The inputs are in `tests/data/formats/routes`.

use crate::support::{Node, Nodes, eventually, hourmark, request, single, three};
use hourmark_client::encode;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const RANGE: &str = "from=2026-12-22&to=2026-12-23";

type Counts = BTreeMap<String, u64>;

fn file(name: &str) -> String {
    format!("{}/tests/data/formats/routes/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn start(flags: &[&str]) -> Nodes {
    let cluster = single(&[&["--max-future", "off"], flags].concat());
    cluster.nodes[0].wait_for_breakdowns();
    cluster
}

/// Returns stdout and stderr.
fn run(arguments: &[&str]) -> [String; 2] {
    let output = hourmark(arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

/// Collects the rows with a route, wherever they are in a response.
fn counts(json: &Value) -> Counts {
    match (json, json["route"].as_str()) {
        (_, Some(route)) => [(route.to_owned(), json["count"].as_u64().unwrap())].into(),
        (Value::Array(items), _) => items.iter().flat_map(counts).collect(),
        (Value::Object(fields), _) => fields.values().flat_map(counts).collect(),
        _ => Counts::new(),
    }
}

fn stored(node: &Node, app: &str) -> Counts {
    counts(&node.query(&format!("/v1/top?app_id={app}&{RANGE}&group_by=route&by=name&limit=1000")))
}

/// Reports and sends a file as a new app, and returns the routes on which both agree.
fn routes_of(node: &Node, app: &str, path: &str, flags: &[&str]) -> Counts {
    let [report, _] = run(&[&["report", path, "--fixed-app", app, "-o", "json"], flags].concat());
    run(&[&["send", path, "--fixed-app", app, "--again", "--server", &node.http], flags].concat());
    let routes = stored(node, app);
    let mut report: Value = serde_json::from_str(&report).unwrap();
    report.as_object_mut().unwrap().retain(|name, _| name != "slowest" && name != "errors");
    assert_eq!(counts(&report), routes, "{path}");
    routes
}

/// Exports each line of a file, and returns the responses.
fn export(node: &Node, app: &str, path: &str, headers: &[(&str, &str)]) -> String {
    let headers = [&[("content-type", "application/json"), ("hourmark-app", app)], headers].concat();
    let post = |line: &str| {
        eventually("an export", || {
            request(&node.http, "POST", "/v1/traces", &headers, line.as_bytes())
                .filter(|response| response.status == 200)
        })
    };
    std::fs::read_to_string(path).unwrap().lines().map(|line| post(line).body.to_string()).collect()
}

#[test]
fn endpoints_are_neither_merged_nor_split() {
    let cluster = start(&[]);
    let node = &cluster.nodes[0];
    for (name, route_count, route, count) in [
        ("question-mark-in-a-template.json", 3, "GET api/orders/(?P<pk>[^/.]+)/$", 2),
        ("name-taken-for-an-id.json", 4, "POST /shop.orders.v1.OrderService/Get", 2),
        ("personal-data-in-a-path.log", 1, "GET /users/{id}/orders", 5),
        ("token-in-a-path.log", 2, "GET /account/reset/{id}", 3),
        ("ids-that-are-not-replaced.log", 3, "GET /shop/orders/{id}", 20),
        ("unknown-paths-fill-the-routes.log.gz", 102, "POST /checkout", 100),
    ] {
        let routes = routes_of(node, name, &file(name), &[]);
        assert_eq!((routes.len(), routes.get(route)), (route_count, Some(&count)), "{routes:?}");
        let (path, body) =
            (format!("/v1/events?deduplicate=true&fixed_app=http-{name}"), std::fs::read(file(name)).unwrap());
        eventually(name, || request(&node.http, "POST", &path, &[], &body).filter(|response| response.status == 200));
        assert_eq!(stored(node, &format!("http-{name}")), routes);
    }
}

#[test]
fn the_route_of_a_span_keeps_its_text_and_can_be_selected() {
    let cluster = start(&[]);
    let node = &cluster.nodes[0];
    let spans = std::fs::read_to_string(file("question-mark-in-a-template.json")).unwrap();
    let changed = tempfile::NamedTempFile::new().unwrap();
    let path = changed.path().to_str().unwrap();
    // nginx reports its `location` as the route.
    for (app, route) in [("dated", "/2010-04-01/errors/404"), ("optional", "/ab?cd"), ("nginx", "/")] {
        std::fs::write(path, spans.replace("api/orders/(?P<pk>[^/.]+)/$", route)).unwrap();
        export(node, app, path, &[]);
        assert_eq!(stored(node, app), routes_of(node, &format!("file-{app}"), path, &[]));
        let selected = node.query(&format!("/v1/apps/{app}/summary?{RANGE}&route={}", encode(&format!("GET {route}"))));
        assert_eq!(selected["count"], 2, "{route}");
    }
}

#[test]
fn an_app_name_has_no_query() {
    for flags in [&[][..], &["--app", "data.tags.url"]] {
        let [report, _] = run(&[&["report", &file("query-in-an-app-name.json"), "-o", "json"], flags].concat());
        assert!(report.contains("\"https://shop.example/search\"") && !report.contains("api_key"), "{report}");
    }
}

#[test]
fn spans_that_a_caller_has_sampled_have_weights_only_on_request() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("spans.json");
    let roots = std::fs::read_to_string(file("sampled-spans-in-a-file.json")).unwrap();
    std::fs::write(&path, roots.replace(r#""traceState""#, r#""parentSpanId":"00000000000000ff","traceState""#))
        .unwrap();
    let path = path.to_str().unwrap();
    let total = |routes: Counts| routes.values().sum::<u64>();
    for (flags, by_default) in [(&[][..], 5), (&["--otlp-weights"], 50)] {
        let cluster = start(flags);
        let node = &cluster.nodes[0];
        export(node, "default", path, &[]);
        for choice in ["true", "false"] {
            export(node, choice, path, &[("hourmark-weights", choice)]);
        }
        let lost = |app: &str| node.query(&format!("/v1/summary?app_id={app}&{RANGE}"))["coverage"]["lost"].as_u64();
        assert_eq!(["default", "true", "false"].map(lost), [flags.is_empty().then_some(3), None, None]);
        assert_eq!(["default", "true", "false"].map(|app| total(stored(node, app))), [by_default, 50, 5]);
        assert_eq!(total(routes_of(node, "file", path, &[])), 5);
        assert_eq!(total(routes_of(node, "weighted", path, &["--weight-field", "tracestate"])), 50);
    }
    assert!(run(&["report", path])[1].contains("--weight-field tracestate"));
    assert!(!run(&["report", path, "--weight-field", "tracestate"])[1].contains("without weights"));
}

#[test]
fn a_recorded_rate_counts_by_default_and_each_interface_marks_the_estimate() {
    let cluster = start(&[]);
    let node = &cluster.nodes[0];
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("spans.json");
    let span = |id: u64| {
        json!({"traceId": format!("{id:032x}"), "spanId": format!("{id:016x}"), "traceState": "ot=th:e6666666666666", "name": "work",
            "kind": 2, "startTimeUnixNano": "1797969600000000000", "endTimeUnixNano": "1797969600010000000"})
    };
    let spans = json!({"resourceSpans": [{"scopeSpans": [{"spans": Vec::from_iter((1..=100).map(span))}]}]});
    std::fs::write(&path, spans.to_string()).unwrap();
    let path = path.to_str().unwrap();
    assert_eq!(export(node, "shop", path, &[]), "{}");
    export(node, "old", path, &[("hourmark-weights", "false")]);
    export(node, "old", path, &[]);
    assert_eq!(stored(node, "old").values().sum::<u64>(), 100);

    let summary = node.query(&format!("/v1/summary?app_id=shop&{RANGE}"));
    assert_eq!(json!([summary["count"], summary["estimated"], summary["sample_count"]]), json!([1000, true, 100]));

    let has_thousand = |text: &str| text.replace(',', "").contains("1000");
    let range = ["--from", "2026-12-22", "--to", "2026-12-23", "-o", "table", "--server", &node.http];
    for command in [&["query", "shop"][..], &["top"]] {
        let [table, notes] = run(&[command, &range].concat());
        assert!(has_thousand(&table) && notes.contains("estimates from weighted samples"), "{table}{notes}");
    }
    let [report, _] = run(&["report", path, "-o", "table"]);
    assert!(has_thousand(&report) && report.contains("estimates from weighted samples"), "{report}");
    assert_eq!(routes_of(node, "file", path, &[]).values().sum::<u64>(), 1000);

    let expression = encode(r#"sum(increase(hourmark_requests_total{app_id="shop"}[2h]))"#);
    let promql = node.query(&format!("/api/v1/query?query={expression}&time=2026-12-22T21:00:00Z"));
    assert_eq!(promql["data"]["result"][0]["value"][1], "1000", "{promql}");
    assert!(promql["warnings"].to_string().contains("estimates"), "{promql}");

    let arguments = json!({"app": "shop", "from": "2026-12-22", "to": "2026-12-23"});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "statistics", "arguments": arguments}});
    let headers = [("content-type", "application/json")];
    let result = request(&node.http, "POST", "/mcp", &headers, call.to_string().as_bytes()).unwrap().body.to_string();
    assert!(has_thousand(&result) && result.contains("estimates from sampled requests"), "{result}");
}

#[test]
fn a_weight_below_one_is_a_probability() {
    let path = file("weight-is-a-probability.ndjson");
    run(&["report", &path, "--weight-field", "sample_rate", "--fail-if", "count<21", "--fail-if", "count>21"]);
}

#[test]
fn templates_apply_on_every_node_at_once_and_a_retry_counts_once() {
    let cluster = three();
    let nodes = &cluster.nodes;
    nodes.iter().for_each(Node::wait_for_breakdowns);
    let line =
        json!({"app_id": "shop", "timestamp": "2026-12-22T20:00:00Z", "response_time_ms": 1, "route": "/shop/lamp"})
            .to_string();
    let command = |arguments: &[&str]| run(&[arguments, &["--server", &nodes[0].http]].concat());
    nodes[0].post_surely("p", 0, &line);
    eventually("all nodes confirm", || {
        (!command(&["template", "add", "/shop/{slug}"])[1].contains("not confirmed")).then_some(())
    });
    for (sequence, node) in (1..).zip(nodes) {
        node.post_surely("p", sequence, &line);
        assert_eq!(node.post_surely("p", 0, &line).body["duplicate"], 1);
    }
    command(&["settings", "--window", "15m"]);
    assert_eq!(command(&["template", "list", "-o", "csv"])[0].lines().nth(1), Some("/shop/{slug}"));
    command(&["template", "remove", "/shop/{slug}"]);
    nodes[0].post_surely("p", 4, &line);
    assert_eq!(json!(stored(&nodes[1], "shop")), json!({"/shop/lamp": 2, "/shop/{slug}": 3}));

    let routes = routes_of(&nodes[0], "flag", &file("token-in-a-path.log"), &["--route-template", "/account/{*rest}"]);
    assert_eq!(json!(routes), json!({"GET /account/{*rest}": 4}));
}

#[test]
fn a_path_that_is_too_long_does_not_count_in_a_real_route() {
    let cluster = start(&[]);
    let node = &cluster.nodes[0];
    let line = |route: &str| {
        let event = json!({"app_id": "wiki", "timestamp": "2026-12-22T10:00:00Z", "response_time_ms": 1, "method": "GET", "route": route});
        format!("{event}\n")
    };
    node.post_surely("test", 0, &(line("/") + &line(&format!("/{}", "статья-".repeat(30)))));
    let routes = counts(&node.query(&format!("/v1/top?app_id=wiki&{RANGE}&group_by=route")));
    assert_eq!(routes, Counts::from([("GET /".to_owned(), 1), ("GET /{…}".to_owned(), 1)]));
}

#[test]
fn an_excluded_route_is_no_formula_in_csv() {
    let cluster = start(&[]);
    let node = &cluster.nodes[0];
    node.run(0, "otlp exclude --route =SUM(A1)");
    let list = node.run(0, "otlp list -o csv");
    assert!(list.contains(",'=SUM(A1),"), "{list}");
}
