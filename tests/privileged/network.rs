//! Nodes at addresses beyond loopback, and a stranger at another one. All addresses exist only in a private network namespace.

use crate::small_disk::in_namespace;
use crate::support::{Node, binary, event, eventually, hourmark};
use hourmark_kafka::codec::{ErrorCode, ProducePartition, ProduceRequest, Topic, decode_response, encode_request};
use hourmark_kafka::records::Record;
use hourmark_kafka_testing::BatchSpec;
use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::process::Command;

pub const STRANGER: &str = "10.0.0.9";
const FOUNDERS: &str = "10.0.0.1:3601,10.0.0.2:3601,10.0.0.3:3601";
pub const EVENT: &str = r#"{"app_id":"checkout","timestamp":"2026-11-22T20:15:03Z","response_time_ms":1}"#;

/// The method, the path and the body of each attempt of the stranger.
pub const ATTEMPTS: [(&str, &str, &str); 8] = [
    ("GET", "/", ""),
    ("GET", "/metrics", ""),
    ("GET", "/v1/apps", ""),
    ("POST", "/v1/events", EVENT),
    ("POST", "/v1/traces", "{}"),
    ("POST", "/mcp", r#"{"jsonrpc":"2.0","id":1,"method":"tools/list"}"#),
    ("POST", "/v1/keys", r#"{"name":"stranger","can":["admin"]}"#),
    ("DELETE", "/v1/apps/checkout", ""),
];

/// Runs the test with this name, which begins with its module.
pub fn on_network(test: &str, body: impl FnOnce(&Path)) {
    let setup =
        "PATH=$PATH:/usr/sbin:/sbin && ip link set lo up && for n in 1 2 3 9; do ip address add 10.0.0.$n dev lo; done";
    in_namespace(test, &["--map-root-user", "--net"], setup, body);
}

/// Returns the node at `10.0.0.NUMBER`.
fn machine(directory: &Path, number: u8, join: Option<&str>, flags: &[&str]) -> Node {
    let mut node = Node::new(directory, &format!("node-{number}"), join, flags);
    (node.http, node.cluster) = (format!("10.0.0.{number}:3600"), format!("10.0.0.{number}:3601"));
    node.set("--http-addr", &node.http.clone());
    node.set("--cluster-addr", &node.cluster.clone());
    node
}

/// Returns the status and the body that the stranger gets. The status is 0 without a response.
pub fn from_stranger(base: &str, attempt: (&str, &str, &str)) -> (u16, String) {
    from_stranger_with(&[], base, attempt)
}

/// Like [`from_stranger`] with further flags for curl.
pub fn from_stranger_with(flags: &[&str], base: &str, (method, path, body): (&str, &str, &str)) -> (u16, String) {
    let mut curl = Command::new("curl");
    curl.args(["--disable", "--silent", "--insecure", "--noproxy", "*", "--interface", STRANGER]);
    curl.args(["--write-out", "%{stderr}%{http_code}", "--request", method, "--json", body, &format!("{base}{path}")]);
    let output = curl.args(flags).output().unwrap();
    (String::from_utf8(output.stderr).unwrap().parse().unwrap(), String::from_utf8(output.stdout).unwrap())
}

fn produce_from_stranger(address: &str) -> ErrorCode {
    let connect = async {
        let socket = tokio::net::TcpSocket::new_v4()?;
        socket.bind(format!("{STRANGER}:0").parse().unwrap())?;
        socket.connect(address.parse().unwrap()).await?.into_std()
    };
    let mut stream =
        tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap().block_on(connect).unwrap();
    stream.set_nonblocking(false).unwrap();
    let record = Record { offset: 0, timestamp_ms: 0, key: None, value: Some(EVENT.as_bytes()), ..Record::default() };
    let partitions = vec![ProducePartition { index: 0, records: BatchSpec::default().encode(&[record]) }];
    let request = ProduceRequest { acks: -1, topics: vec![Topic { name: "requests".to_owned(), partitions }] };
    stream.write_all(&encode_request(request, 8, 1, "test")).unwrap();
    let mut size = [0; 4];
    stream.read_exact(&mut size).unwrap();
    let mut frame = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut frame).unwrap();
    decode_response::<ProduceRequest>(frame.into(), 8, 1).unwrap().topics[0].partitions[0].error
}

/// Returns the three blocks of commands with which the manual creates certificates, starts a node, and creates keys.
pub fn documented_commands() -> [String; 3] {
    let page = include_str!("../../docs/start/running-a-cluster.md");
    let blocks = page.split("```console\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let without_prompts =
        |block: &str| block.lines().map(|line| line.strip_prefix("$ ").unwrap_or(line).to_owned() + "\n").collect();
    blocks.take(3).map(without_prompts).collect::<Vec<String>>().try_into().unwrap()
}

/// Returns the three nodes that the manual's command `start` describes. Their certificates are in the current directory.
pub fn documented_nodes(directory: &Path, start: &str) -> [Node; 3] {
    [1, 2, 3].map(|number| {
        let mut node = machine(directory, number, None, &[]);
        let own = start
            .replace("node-1", &format!("node-{number}"))
            .replace("addr 10.0.0.1", &format!("addr 10.0.0.{number}"));
        let words: Vec<&str> = own.split_whitespace().skip(2).filter(|word| *word != "\\").collect();
        words.chunks(2).filter(|pair| pair[0] != "--data-dir").for_each(|pair| node.set(pair[0], pair[1]));
        node
    })
}

pub fn shell(directory: &Path, script: &str) -> String {
    let path = format!("{}:{}", binary().parent().unwrap().display(), std::env::var("PATH").unwrap());
    let output = Command::new("bash")
        .args(["-ec", script])
        .current_dir(directory)
        .env_clear()
        .env("PATH", path)
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_cluster_of_the_manual_never_lets_a_stranger_in() {
    on_network("network::the_cluster_of_the_manual_never_lets_a_stranger_in", |directory| {
        std::env::set_current_dir(directory).unwrap();
        let [certificates, start, first_steps] = documented_commands();
        shell(directory, &certificates);
        shell(directory, "hourmark certs --dir own node-9=10.0.0.9");
        let mut nodes = documented_nodes(directory, &start);
        let mut plain = machine(directory, 9, Some(FOUNDERS), &["--insecure"]);
        let own_files = ["--tls-cert", "own/node-9.pem", "--tls-key", "own/node-9.key", "--cluster-ca", "own/ca.pem"];
        let mut certified = Node::new(directory, "certified", Some(FOUNDERS), &own_files);
        certified.set("--cluster-addr", "10.0.0.9:3611");
        let try_all = || {
            let mut statuses = BTreeSet::new();
            for base in [1, 2, 3].map(|number| format!("https://10.0.0.{number}:3600")) {
                statuses.extend(ATTEMPTS.map(|attempt| from_stranger(&base, attempt).0));
                let (_, probe) = from_stranger(&base, ("GET", "/readyz", ""));
                assert!(!probe.contains("10.0.0."), "{probe}");
            }
            assert!(statuses.is_subset(&[0, 401, 403, 503].into()), "{statuses:?}");
            statuses
        };

        for node in [&mut plain, &mut certified].into_iter().chain(&mut nodes) {
            node.launch();
            try_all();
        }
        eventually("a cluster without keys", || (try_all() == [403].into()).then_some(()));
        let printed = std::thread::scope(|scope| {
            let steps = scope.spawn(|| shell(directory, &(first_steps + "hourmark status; hourmark key list")));
            eventually("the first steps", || (!try_all().is_empty() && steps.is_finished()).then_some(()));
            steps.join().unwrap()
        });
        assert!(printed.contains(r#""accepted":1"#) && printed.contains(r#""nodes_encrypted": true"#), "{printed}");
        assert!(!printed.contains(STRANGER) && !printed.contains("stranger"), "{printed}");
        assert_eq!(try_all(), [401].into());
        for stranger in [&plain, &certified] {
            assert!(stranger.told().contains("waiting to join") && !stranger.told().contains("joined the cluster"));
        }
    });
}

#[test]
fn keys_alone_open_no_cluster_port() {
    on_network("network::keys_alone_open_no_cluster_port", |directory| {
        let mut node = machine(directory, 1, Some(FOUNDERS), &[]);
        node.variables.push(("HOURMARK_ADMIN_KEY", "k".repeat(30)));
        assert_eq!(node.try_start().unwrap_err().code(), Some(2));
        assert!(node.told().contains("hourmark certs node-1=10.0.0.1 node-2=10.0.0.2"), "{}", node.told());
        assert!(!directory.join("node-1").exists());
    });
}

#[test]
fn without_a_key_every_port_serves_only_its_own_machine_unless_the_node_is_insecure() {
    on_network(
        "network::without_a_key_every_port_serves_only_its_own_machine_unless_the_node_is_insecure",
        |directory| {
            let ports = ["--otlp-addr", "0.0.0.0:4318", "--kafka-addr", "0.0.0.0:9092", "--kafka-topics", "requests"];
            let mut node = Node::new(directory, "n1", None, &ports);
            node.set("--http-addr", "0.0.0.0:3600");
            node.http = "10.0.0.1:3600".to_owned();
            node.start();
            node.post_surely("own", 0, EVENT);

            for attempt in ATTEMPTS {
                let (status, body) = from_stranger("http://10.0.0.1:3600", attempt);
                assert!(status == 403 && body.contains("hourmark key create"), "{attempt:?}: {status} {body}");
            }
            assert_eq!(from_stranger("http://10.0.0.1:4318", ("POST", "/v1/traces", "{}")).0, 403);
            assert_eq!(produce_from_stranger("10.0.0.1:9092"), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
            assert_eq!(from_stranger("http://10.0.0.1:3600", ("GET", "/healthz", "")).0, 200);
            assert_eq!(node.query("/v1/apps/checkout/summary")["count"], 1);
            assert!(node.run(0, "status -o table").contains("rejects other machines"));

            node.signal("TERM");
            node.set("--insecure", "true");
            node.start();
            eventually("a query", || {
                (from_stranger("http://10.0.0.1:3600", ("GET", "/v1/apps", "")).0 == 200).then_some(())
            });
            assert!(node.run(0, "status -o table").contains("--insecure is set"));
        },
    );
}

#[test]
fn a_first_node_without_its_volume_acknowledges_nothing() {
    on_network("network::a_first_node_without_its_volume_acknowledges_nothing", |directory| {
        let [mount_point, volume] = ["node-1", "volume"].map(|name| directory.join(name));
        let init = || assert!(hourmark(&["init", "--data-dir", mount_point.to_str().unwrap()]).status.success());
        let body = event("shop", "2026-03-01T10:15:03Z", "1");
        let waits_for_init = |node: &Node| {
            eventually("the reason", || {
                node.get("/readyz").filter(|probe| probe.body.to_string().contains("hourmark init"))
            });
            assert_eq!(node.post(&[], &body).unwrap().status, 503);
        };
        let mut first = machine(directory, 1, None, &["--insecure", "--founding-wait", "1s"]);
        first.launch();
        waits_for_init(&first);
        init();
        let mut others = [2, 3].map(|number| machine(directory, number, Some("10.0.0.1:3601"), &["--insecure"]));
        for node in &mut others {
            node.start();
            eventually("replicas", || node.get("/startupz").filter(|probe| probe.status == 200));
        }
        first.post_surely("test", 0, &body);

        others.iter_mut().chain([&mut first]).for_each(|node| _ = node.signal("KILL"));
        std::fs::rename(&mount_point, &volume).unwrap();
        first.launch();
        waits_for_init(&first);
        others.iter_mut().for_each(Node::start);
        assert!(first.ended().contains("are connecting to this node"));

        std::fs::remove_dir_all(&mount_point).unwrap();
        std::fs::rename(&volume, &mount_point).unwrap();
        init();
        first.start();
        assert_eq!(first.query("/v1/apps/shop/summary")["count"], 1);
    });
}
