//! A Collector's whole batch of histogram points counts exactly, however busy its apps are.

use crate::support::{Node, eventually, hourmark, request, single, three_with};
use serde_json::{Value, json};
use std::time::{SystemTime, UNIX_EPOCH};

const BOUNDS_MS: [f64; 14] = [5., 10., 25., 50., 75., 100., 250., 500., 750., 1000., 2500., 5000., 7500., 10_000.];

/// The share of each bucket in 100 requests.
const SHARES: [u64; 15] = [5, 14, 35, 26, 9, 4, 5, 1, 1, 0, 0, 0, 0, 0, 0];

fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut out = vec![number << 3 | 2];
    let mut length = content.len();
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
    out.extend_from_slice(content);
    out
}

fn attribute(number: u8, key: &str, value: &str) -> Vec<u8> {
    field(number, &[field(1, key.as_bytes()), field(2, &field(1, value.as_bytes()))].concat())
}

/// Returns an export of 64 routes and two statuses for each pod. Its points have `hundreds` of requests in the last 15 seconds.
fn export(app: &str, pods: usize, hundreds: u64) -> Vec<u8> {
    let now_ns = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as u64;
    let fixed = |number: u8, value: u64| [&[number << 3 | 1][..], &value.to_le_bytes()].concat();
    let numbers = [
        fixed(2, now_ns - 15_000_000_000),
        fixed(3, now_ns),
        fixed(4, 100 * hundreds),
        fixed(5, (4500.0 * hundreds as f64).to_bits()),
        field(6, SHARES.map(|share| (share * hundreds).to_le_bytes()).as_flattened()),
        field(7, BOUNDS_MS.map(f64::to_le_bytes).as_flattened()),
    ];
    let point = |number: u8| {
        let route = attribute(9, "http.route", &format!("/route{}", number / 2));
        let status = attribute(9, "http.response.status_code", ["200", "500"][usize::from(number % 2)]);
        field(1, &[numbers.concat(), route, status].concat())
    };
    let delta = [2 << 3, 1];
    let histogram: Vec<u8> = (0..128).flat_map(point).chain(delta).collect();
    let metric = [field(1, b"http.server.duration"), field(3, b"ms"), field(9, &histogram)].concat();
    let pod = |pod: usize| {
        let resource = [attribute(1, "service.name", app), attribute(1, "service.instance.id", &format!("pod-{pod}"))];
        field(1, &[field(1, &resource.concat()), field(2, &field(2, &metric))].concat())
    };
    (0..pods).flat_map(pod).collect()
}

/// Returns `None` if an exporter would try again.
fn post(address: &str, body: &[u8]) -> Option<()> {
    let answer = request(address, "POST", "/v1/metrics", &[("Content-Type", "application/x-protobuf")], body)?;
    assert!(
        [200, 429, 503].contains(&answer.status) && !answer.body.to_string().contains("rejected"),
        "{}",
        answer.body
    );
    (answer.status == 200).then_some(())
}

fn switch(nodes: &[Node], apps: &str) {
    nodes.iter().for_each(Node::wait_for_breakdowns);
    nodes[0].run(0, &format!("otlp histograms --app {apps} --from -1h"));
    let has_switch = |node: &Node| node.query("/v1/otlp/settings")["histograms"].is_array();
    eventually("all nodes have the switch", || nodes.iter().all(has_switch).then_some(()));
}

fn counts(node: &Node, app: &str) -> Value {
    let summary = node.query(&format!("/v1/summary?app_id={app}&from=-3h"));
    json!([summary["count"], summary["error_count"], summary["sample_count"]])
}

#[test]
fn a_batch_of_8192_points_counts_exactly_when_it_is_retried_through_a_leaders_death() {
    let mut cluster = three_with(&["--partitions", "1"]);
    switch(&cluster.nodes, "shop-*");
    for (app, hundreds) in [("shop-quiet", 1), ("shop-busy", 100)] {
        let body = export(app, 64, hundreds);
        let leader =
            eventually("a leader", || cluster.nodes[0].query("/v1/cluster")["partitions"][0]["leader"].as_u64());
        let [leader, other] = [leader as usize - 1, leader as usize % 3];
        let address = cluster.nodes[leader].http.clone();
        std::thread::scope(|scope| {
            scope.spawn(|| post(&address, &body));
            let has_app = || cluster.nodes[other].query("/v1/apps").to_string().contains(app);
            eventually("the first piece counts", || has_app().then_some(()));
            cluster.nodes[leader].signal("KILL");
        });
        let survivor = &cluster.nodes[other];
        eventually("the retry is answered", || post(&survivor.http, &body));
        assert_eq!(counts(survivor, app), json!([819_200 * hundreds, 409_600 * hundreds, null]));
        cluster.nodes[leader].start();
        cluster.wait_whole(3);
    }
    cluster.wait_identical();
    cluster.nodes[0].run(0, "verify");
}

#[test]
fn repeated_events_are_retained_backed_up_and_erased_with_their_counts() {
    let (original, restored) = (single(&[]), single(&[]));
    let (old, new) = (&original.nodes[0], &restored.nodes[0]);
    switch(&original.nodes, "shop");
    old.run(0, "settings --event-retention 1h --yes");
    let body = export("shop", 1, 3000);
    eventually("the export is answered", || post(&old.http, &body));
    let retained = || -> u64 {
        let output = hourmark(&["events", "--app", "shop", "--from", "earliest", "--server", &old.http]);
        let lines = String::from_utf8(output.stdout).unwrap();
        lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["weight"].as_u64().unwrap_or(1)).sum()
    };
    eventually("all requests are retained", || (retained() == 38_400_000).then_some(()));
    old.run(0, "erase shop --route /route7 --yes");
    assert_eq!(retained(), 38_400_000);

    let target = original.directory.path().join("backup");
    old.run(0, &format!("backup {}", target.display()));
    new.run(0, &format!("restore {}", target.display()));
    eventually("the retry is answered", || post(&new.http, &body));
    assert_eq!(counts(new, "shop"), json!([38_400_000, 19_200_000, null]));

    let erased = hourmark(&["erase", "shop", "--yes", "--server", &old.http]);
    assert!(String::from_utf8_lossy(&erased.stderr).contains("a switch to histograms keeps the name"), "{erased:?}");
    assert_eq!(retained(), 0);
    old.run(0, "verify");
}
