//! Results that lack quarantined events, and replays. Only a bug causes a quarantine, so the node runs in this process, where an
//! observer can crash its aggregator.

use crate::support::{Answer, eventually, hourmark, request};
use cluster::environment::Environment;
use cluster::history::{self, Observation};
use hourmark_node_config::Config;
use hourmark_store::Engine;
use serde_json::{Value, json};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tempfile::TempDir;
use tokio::runtime::Runtime;

const DAY: &str = "from=2026-01-01&to=2026-01-02";
const WARNING: &str = "may lack events that are quarantined";

/// While this is set, every entry of events crashes the aggregator.
static HAS_BUG: AtomicBool = AtomicBool::new(false);

fn crash(observation: Observation<'_>) {
    let is_entry = matches!(observation, Observation::EntryConsuming { .. });
    assert!(!(is_entry && HAS_BUG.load(Ordering::Relaxed)), "the test crashes the aggregator");
}

struct BuggyNode {
    http: String,
    _runtime: Runtime,
    _directory: TempDir,
}

impl BuggyNode {
    fn start() -> BuggyNode {
        let directory = tempfile::tempdir().unwrap();
        let config = Config {
            data_dir: directory.path().display().to_string(),
            http_addr: "127.0.0.1:0".into(),
            cluster_addr: "127.0.0.1:0".into(),
            node_name: "n".into(),
            partitions: 1,
            checkpoint_interval: Some(Duration::from_millis(100)),
            ..Config::default()
        };
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.enable_all().on_thread_start(|| history::set_observer(Some(crash))).build().unwrap();
        let (sender, ready) = mpsc::channel();
        runtime.spawn(async move {
            let environment = Environment::system(Path::new(&config.data_dir)).unwrap();
            let read_file: hourmark_node::ReadFile = Arc::new(|path| std::fs::read(path));
            let tell = move |ready: &hourmark_node::Ready| sender.send(ready.http_address.clone()).unwrap();
            hourmark_node::run(
                config,
                hourmark_store::PRODUCER_CAPACITY,
                environment,
                Engine::Journal,
                read_file,
                std::future::pending(),
                tell,
            )
            .await
            .unwrap();
        });
        BuggyNode { http: ready.recv().unwrap(), _runtime: runtime, _directory: directory }
    }

    /// Retries a `503`, which a slow machine may return while aggregators crash.
    fn ask(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Answer {
        eventually(path, || {
            request(&self.http, method, path, headers, body.as_bytes()).filter(|answer| answer.status != 503)
        })
    }

    fn get(&self, path: &str) -> Answer {
        self.ask("GET", path, &[], "")
    }

    /// Sends one event for each `(app, route, version)`.
    fn send(&self, sequence: &str, events: &[(&str, &str, &str)]) {
        let line = |(app, route, version): &(&str, &str, &str)| {
            let time = "2026-01-01T12:00:00Z";
            json!({"app_id": app, "timestamp": time, "response_time_ms": 20, "route": route, "labels": {"version": version}, "status": 200})
                .to_string() + "\n"
        };
        let headers =
            [("content-type", "application/x-ndjson"), ("hourmark-producer", "p"), ("hourmark-sequence", sequence)];
        assert_eq!(self.ask("POST", "/v1/events", &headers, &String::from_iter(events.iter().map(line))).status, 200);
    }

    /// Returns the count of a summary, and whether it is marked.
    fn count(&self, selection: &str) -> (u64, bool) {
        let body = self.get(&format!("/v1/summary?{selection}&{DAY}")).body;
        (body["count"].as_u64().unwrap_or(0), body["lacks_quarantined"] == true)
    }

    /// Runs a command, and returns its stdout and stderr.
    fn run(&self, code: i32, line: &str) -> String {
        let output = hourmark(&Vec::from_iter(line.split(' ').chain(["--server", &self.http])));
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {text}");
        text
    }

    fn offsets(&self) -> Vec<u64> {
        let list: Value = serde_json::from_str(&self.run(0, "quarantine list -o json")).unwrap();
        list["entries"].as_array().unwrap().iter().map(|entry| entry["offset"].as_u64().unwrap()).collect()
    }
}

#[test]
fn results_say_that_they_lack_quarantined_events_until_these_are_replayed_once() {
    let node = BuggyNode::start();
    let first = [("shop", "/cart", "1"), ("shop", "/cart", "2"), ("mail", "/send", "1")];
    node.send("1", &first);
    let is_stored = || node.count("app_id=shop&consistency=local") == (2, false);
    eventually("the checkpoint", || is_stored().then_some(()));
    let compare = "compare shop --version 2 --baseline 1 --from 2026-01-01 --to 2026-01-02";
    let gate = format!("{compare} --fail-if count<1");
    assert!(!node.run(0, &gate).contains(WARNING));

    // The first result after the acknowledgement is marked. The second entry is a retry, which no result lacks.
    HAS_BUG.store(true, Ordering::Relaxed);
    node.send("2", &[("shop", "/cart", "2"), ("shop", "/secret", "2"), ("new", "/secret", "1"), ("gone", "/", "1")]);
    assert_eq!(node.count("app_id=shop"), (2, true));
    node.send("1", &first);
    node.send("3", &[("junk", "/", "1")]);
    assert_eq!(node.count("app_id=mail"), (1, false));
    let [lacking, retry, junk] = node.offsets()[..] else { panic!("{:?}", node.offsets()) };
    every_interface_shows_the_mark(&node);
    assert!(node.run(0, compare).contains(WARNING));
    assert!(node.run(1, &gate).contains("cannot be checked"));

    assert!(node.run(1, &format!("quarantine replay 0 {lacking}")).contains("has failed again"));
    assert_eq!(node.offsets(), [lacking, retry, junk]);

    HAS_BUG.store(false, Ordering::Relaxed);
    node.run(0, "erase gone --yes");
    node.run(0, "erase shop --route /secret --yes");
    assert!(node.run(0, &format!("quarantine replay 0 {lacking}")).contains("replayed 3 events"));
    assert!(node.run(3, &format!("quarantine replay 0 {lacking}")).contains("is not quarantined"));
    assert_eq!(node.ask("POST", &format!("/v1/quarantine/0/{retry}/replay"), &[], "").body, json!({"replayed": 0}));
    assert_eq!(node.ask("DELETE", &format!("/v1/quarantine/0/{junk}?dry_run=true"), &[], "").status, 400);
    node.run(2, &format!("quarantine discard 0 {junk}"));
    node.run(0, &format!("quarantine discard 0 {junk} --yes"));
    assert!(node.offsets().is_empty());
    for (selection, count) in
        [("shop", 4), ("shop&route=/secret", 0), ("new&route=/secret", 1), ("mail", 1), ("gone", 0), ("junk", 0)]
    {
        assert_eq!(node.count(&format!("app_id={selection}")), (count, false), "{selection}");
    }
    assert!(!node.run(0, &gate).contains(WARNING));
    node.run(0, "verify");
}

fn every_interface_shows_the_mark(node: &BuggyNode) {
    let is_marked = |answer: &Answer| answer.header("hourmark-lacks-quarantined") == Some("true");
    assert!(is_marked(&node.get("/v1/apps/shop/hours/2026-01-01T12")));
    for path in ["summary?consistency=local", "labels?", "exemplars?", "deploys?", "export?"] {
        for (app, expected) in [("shop", true), ("mail", false)] {
            let answer = node.get(&format!("/v1/{path}&app_id={app}&{DAY}"));
            assert_eq!((answer.status, is_marked(&answer)), (200, expected), "{path} {app}");
        }
    }
    assert!(is_marked(&node.get(&format!("/v1/export?{DAY}"))));
    let missing = node.get(&format!("/v1/summary?app_id=new&{DAY}"));
    assert_eq!((missing.status, &missing.body["lacks_quarantined"]), (404, &json!(true)));
    assert!(node.run(3, "query new --date 2026-01-01").contains(WARNING));

    let promql = node.get("/api/v1/query?query=hourmark_responses&time=2026-01-01T12:30:00Z").body;
    assert!(promql["warnings"].to_string().contains(WARNING), "{promql}");
    let arguments = json!({"app": "shop", "from": "2026-01-01", "to": "2026-01-02"});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "statistics", "arguments": arguments}});
    let mcp = node.ask("POST", "/mcp", &[("content-type", "application/json")], &call.to_string()).body;
    assert!(mcp["result"]["content"][0]["text"].as_str().unwrap().contains(WARNING), "{mcp}");
}
