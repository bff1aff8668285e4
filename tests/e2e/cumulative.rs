//! Cumulative histograms from OTLP, which count with no command while their app has no spans.

use crate::support::{Node, eventually, request, single, three_with};
use serde_json::{Value, json};

/// The exports of a test lie in the past, a minute apart, so that no test waits for real minutes.
struct Service {
    app: &'static str,
    start_s: u64,
}

impl Service {
    fn new(app: &'static str) -> Service {
        Service { app, start_s: std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() / 60 * 60 - 3600 }
    }

    fn ns(&self, second: u64) -> String {
        format!("{}000000000", self.start_s + second)
    }

    fn resource(&self) -> Value {
        json!({"attributes": attributes(&[("service.name", self.app), ("service.instance.id", "pod-1")])})
    }

    /// Exports its successes and its failures so far.
    fn export(&self, node: &Node, second: u64, counts: [u64; 2]) {
        let point = |(status, count): (&str, u64)| {
            json!({
                "startTimeUnixNano": self.ns(0), "timeUnixNano": self.ns(second), "count": count, "sum": count as f64 * 0.02,
                "explicitBounds": [0.01, 0.025], "bucketCounts": [0, count, 0],
                "attributes": attributes(&[("http.route", "/cart"), ("http.response.status_code", status)]),
            })
        };
        let points = Vec::from_iter(["200", "500"].into_iter().zip(counts).map(point));
        let histogram = json!({"aggregationTemporality": 2, "dataPoints": points});
        let metric = json!({"name": "http.server.request.duration", "unit": "s", "histogram": histogram});
        post(
            node,
            "metrics",
            &json!({"resourceMetrics": [{"resource": self.resource(), "scopeMetrics": [{"metrics": [metric]}]}]}),
        );
    }

    fn span(&self, node: &Node, second: u64) {
        let span = json!({
            "name": "GET /cart", "kind": 2, "startTimeUnixNano": self.ns(second), "endTimeUnixNano": self.ns(second + 1),
            "attributes": attributes(&[("http.request.method", "GET"), ("http.route", "/cart")]),
        });
        post(
            node,
            "traces",
            &json!({"resourceSpans": [{"resource": self.resource(), "scopeSpans": [{"spans": [span]}]}]}),
        );
    }

    fn summary(&self, node: &Node) -> Value {
        let to = jiff::Timestamp::from_second(self.start_s as i64 + 7200).unwrap();
        node.query(&format!("/v1/summary?app_id={}&from=-3h&to={to}", self.app))
    }

    fn counts(&self, node: &Node) -> [u64; 2] {
        ["count", "error_count"].map(|field| self.summary(node)[field].as_u64().unwrap())
    }
}

fn attributes(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
}

fn post(node: &Node, signal: &str, body: &Value) {
    let post = || {
        request(
            &node.http,
            "POST",
            &format!("/v1/{signal}"),
            &[("Content-Type", "application/json")],
            body.to_string().as_bytes(),
        )
    };
    let answer = eventually("the export is answered", || post().filter(|answer| answer.status != 503));
    assert_eq!(answer.status, 200, "{}", answer.body);
}

fn periods(node: &Node) -> Value {
    node.query("/v1/otlp/settings")["histograms"].take()
}

#[test]
fn each_request_counts_once_at_any_node_and_after_a_restart_a_restore_and_an_erasure() {
    let (mut cluster, restored) = (three_with(&[]), single(&[]));
    cluster.nodes.iter().chain(&restored.nodes).for_each(Node::wait_for_breakdowns);
    let shop = Service::new("shop");
    shop.export(&cluster.nodes[0], 60, [500, 0]);
    // These race, and one of them is a retry.
    std::thread::scope(|scope| {
        for (node, second, counts) in [(0, 120, [700, 3]), (1, 180, [900, 4]), (2, 180, [900, 4]), (1, 60, [500, 0])] {
            let (shop, node) = (&shop, &cluster.nodes[node]);
            scope.spawn(move || shop.export(node, second, counts));
        }
    });
    assert_eq!(shop.counts(&cluster.nodes[1]), [904, 4]);

    let target = cluster.directory.path().join("backup");
    cluster.nodes[0].run(0, &format!("backup {}", target.display()));
    restored.nodes[0].run(0, &format!("restore {}", target.display()));
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("KILL"));
    cluster.nodes.iter_mut().for_each(Node::start);
    for node in [&cluster.nodes[2], &restored.nodes[0]] {
        shop.export(node, 900, [2000, 4]);
        assert_eq!(shop.counts(node), [2004, 4]);
        assert_eq!(
            (&shop.summary(node)["from_buckets"], &shop.summary(node)["coverage"]),
            (&json!(true), &Value::Null)
        );
    }
    cluster.nodes[0].run(0, "verify");

    cluster.nodes[0].run(0, "erase shop --yes");
    shop.export(&cluster.nodes[1], 960, [2010, 5]);
    assert_eq!(shop.counts(&cluster.nodes[1]), [11, 1]);
}

#[test]
fn an_app_with_spans_counts_from_them_until_they_stop() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let (busy, silenced) = (Service::new("busy"), Service::new("silenced"));
    [&busy, &silenced].into_iter().for_each(|service| service.span(node, 10));
    busy.export(node, 60, [1, 0]);
    assert_eq!((busy.counts(node)[0], periods(node)), (1, Value::Null));

    // A deploy has turned the traces off. The old process's request is not among these.
    let deployed = Service { start_s: silenced.start_s + 600, ..Service::new("silenced") };
    deployed.export(node, 60, [300, 2]);
    assert_eq!((silenced.counts(node), &periods(node)[0]["automatic"]), ([303, 2], &json!(true)));
}

#[test]
fn spans_take_over_without_counting_a_request_twice() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let shop = Service::new("shop");
    shop.export(node, 60, [100, 0]);
    shop.span(node, 70);
    let end = eventually("the period has an end", || periods(node)[0]["to"].as_str().map(str::to_owned));
    let end = u64::try_from(end.parse::<jiff::Timestamp>().unwrap().as_second()).unwrap() - shop.start_s;
    shop.export(node, end - 30, [101, 0]);

    // All requests of the export that spans the end are after it, so their spans count.
    (1..=20).for_each(|second| shop.span(node, end + second));
    shop.export(node, end + 30, [121, 0]);
    let summary = shop.summary(node);
    assert_eq!(summary["count"], 121);
    assert!(summary["coverage"]["lost_by_reason"]["histogram"].as_u64() > Some(0), "{summary}");
}
