//! Certificates on both ports, join tokens, and the accidents of operators.

use crate::support::{Node, event, eventually, hourmark, reserve_address, single, three};
use serde_json::{Value, json};
use std::path::Path;

/// The directory `certs` of a test.
struct Certs(String);

impl Certs {
    fn make(directory: &Path, names: &[&str]) -> Certs {
        let certs = Certs(directory.display().to_string());
        assert!(hourmark(&[&["certs", "--dir", &certs.0], names].concat()).status.success());
        certs
    }

    fn file(&self, name: &str) -> String {
        format!("{}/{name}", self.0)
    }

    /// Has a node use a certificate for its HTTP port from its next start on.
    fn for_http(&self, node: &mut Node, name: &str) {
        node.set("--tls-cert", &self.file(&format!("{name}.pem")));
        node.set("--tls-key", &self.file(&format!("{name}.key")));
    }

    fn for_both(&self, node: &mut Node, name: &str) {
        self.for_http(node, name);
        node.set("--cluster-ca", &self.file("ca.pem"));
    }

    /// Runs a command by https. Returns its stdout, or its stderr if it fails.
    fn run(&self, node: &Node, words: &[&str]) -> Result<String, String> {
        outcome(&[words, &["--server", &format!("https://{}", node.http), "--ca", &self.file("ca.pem")]].concat())
    }

    fn wait_encrypted(&self, node: &Node, nodes: usize) {
        eventually("an encrypted cluster", || {
            let status: Value = serde_json::from_str(&self.run(node, &["status"]).ok()?).unwrap();
            let is_whole =
                status["partitions"].as_array()?.iter().all(|it| it["replicas"].as_array().unwrap().len() == nodes);
            (is_whole && status["nodes_encrypted"] == true).then_some(())
        });
    }
}

fn outcome(words: &[&str]) -> Result<String, String> {
    let ran = hourmark(words);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if ran.status.success() { Ok(text(&ran.stdout)) } else { Err(text(&ran.stderr)) }
}

#[track_caller]
fn is_one_line(outcome: Result<String, String>, with: &str) {
    let told = outcome.unwrap_err();
    assert!(told.lines().count() == 1 && told.contains(with), "{told}");
}

#[test]
fn each_mistake_of_a_client_gets_one_line_and_new_files_need_no_restart() {
    let mut cluster = single(&[]);
    let (certs, node) =
        (Certs::make(&cluster.directory.path().join("certs"), &["n1", "--client", "me"]), &mut cluster.nodes[0]);
    let foreign = Certs::make(&cluster.directory.path().join("foreign"), &["--client", "me"]);
    is_one_line(certs.run(node, &["status"]), "the server does not use TLS; try http://");
    node.signal("TERM");
    certs.for_http(node, "n1");
    node.start();
    certs.run(node, &["verify"]).unwrap();
    is_one_line(outcome(&["status", "--server", &node.http]), "this port requires TLS: use https://");
    assert_eq!(node.get("/healthz").unwrap().status, 200);
    let probe = eventually("readiness in plain HTTP", || node.get("/readyz").filter(|probe| probe.status == 200));
    assert_eq!(probe.body, json!({"status": "ready"}));
    is_one_line(foreign.run(node, &["status"]), "not signed by a trusted CA");

    Certs::make(certs.0.as_ref(), &["n1=", "--expires", "0"]);
    let is_about_tls = |message: &String| message.contains("certificate");
    let expired = eventually("the expired certificate", || certs.run(node, &["status"]).err().filter(is_about_tls));
    is_one_line(Err(expired), "the server's certificate has expired");
    is_one_line(outcome(&["certs", "--dir", &certs.0, "n1"]), "renewing it without hosts could lock out clients");
    Certs::make(certs.0.as_ref(), &["n1="]);
    eventually("the new certificate", || certs.run(node, &["status"]).ok());

    node.signal("TERM");
    node.set("--tls-client-ca", &certs.file("ca.pem"));
    node.http = node.http.replace("127.0.0.1", "0.0.0.0");
    node.set("--http-addr", &node.http.clone());
    node.set("--insecure", "true");
    node.start();
    node.http = node.http.replace("0.0.0.0", "127.0.0.1");
    is_one_line(certs.run(node, &["status"]), "pass one with --cert");
    is_one_line(certs.run(node, &["status", "--cert", &foreign.file("me.pem")]), "the server does not trust the CA");
    let status = eventually("leaders", || certs.run(node, &["status", "--cert", &certs.file("me.pem")]).ok());
    assert!(
        status.contains("anyone who can reach 0.0.0.0") && node.told().contains("anyone who can reach 0.0.0.0"),
        "{status}"
    );
    if cfg!(target_os = "linux") {
        node.http = node.http.replace("127.0.0.1", "127.0.0.2");
        is_one_line(certs.run(node, &["status"]), "the server's certificate is for another host name");
    }
}

#[test]
fn a_plain_probe_of_a_tls_port_gets_the_status_without_the_reason() {
    let directory = tempfile::tempdir().unwrap();
    let certs = Certs::make(&directory.path().join("certs"), &["n1"]);
    let nobody = reserve_address();
    let mut node = Node::new(directory.path(), "n1", Some(&nobody), &["--tls-client-ca", &certs.file("ca.pem")]);
    certs.for_http(&mut node, "n1");
    node.launch();
    eventually("the reason in the log", || node.told().contains(&nobody).then_some(()));
    let probe = node.get("/readyz").unwrap();
    assert_eq!(probe.refusal(), (503, "not_ready"));
    assert!(!probe.body.to_string().contains(&nobody), "{probe:?}");
    assert_eq!(node.get("/metrics").unwrap().refusal(), (400, "tls_required"));
}

#[test]
fn a_running_cluster_gets_certificates_and_then_lets_nodes_in_by_token_only() {
    let mut cluster = three();
    let directory = cluster.directory.path().to_owned();
    let certs = Certs::make(&directory.join("certs"), &["n1", "n2", "n3", "n4", "n5"]);
    for number in 0..3 {
        let node = &mut cluster.nodes[number];
        node.signal("TERM");
        certs.for_both(node, &format!("n{}", number + 1));
        node.set("--allow-plain-http", "true");
        node.start();
        cluster.wait_whole(3);
        for (other, node) in cluster.nodes.iter().enumerate() {
            node.post_surely("p", (3 * number + other) as u64, &event("a", "2026-01-01T12:00:00Z", "1"));
        }
    }
    let first = &cluster.nodes[0];
    certs.wait_encrypted(first, 3);
    assert_eq!(eventually("a count", || first.get("/v1/apps/a/hours/2026-01-01T12")?.body["count"].as_u64()), 9);

    let mut new = Node::new(&directory, "n4", Some(&first.cluster), &[]);
    new.launch();
    eventually("advice", || new.told().contains("the peer requires TLS").then_some(()));
    new.signal("KILL");
    certs.for_both(&mut new, "n4");
    new.launch();
    assert!(new.ended().contains("requires a join token"));
    let token = certs.run(first, &["join-token"]).unwrap();
    new.set("--join-token", &token);
    // `verify` uses plain HTTP below, and asks this node too as soon as it has a replica.
    new.set("--allow-plain-http", "true");
    new.start();
    let mut late = Node::new(&directory, "n5", Some(&first.cluster), &["--join-token", &token]);
    certs.for_both(&mut late, "n5");
    late.launch();
    assert!(late.ended().contains("expired or used up"));
    assert!(certs.run(first, &["audit"]).unwrap().contains("certificate n4, join token"));

    eventually("identical replicas", || outcome(&["verify", "--server", &cluster.nodes[2].http]).ok());

    let second = &mut cluster.nodes[1];
    for extension in ["pem", "key"] {
        std::fs::copy(certs.file(&format!("n3.{extension}")), certs.file(&format!("n2.{extension}"))).unwrap();
    }
    eventually("a warning", || second.told().contains("first DNS name must remain n2").then_some(()));
    assert!(second.signal("TERM").success(), "it has gone on with the files of before");
    second.launch();
    assert!(second.ended().contains("this node needs a certificate for n2"));
    assert!(cluster.nodes.iter().chain([&new, &late]).all(|node| !node.told().contains(&token)));
}

#[test]
fn nodes_with_certificates_create_a_cluster_together_at_the_addresses_they_advertise() {
    let directory = tempfile::tempdir().unwrap();
    let certs = Certs::make(&directory.path().join("certs"), &["n0", "n1", "n2"]);
    let mut nodes: Vec<Node> =
        (0..3).map(|number| Node::new(directory.path(), &format!("n{number}"), None, &[])).collect();
    let all: Vec<String> = nodes.iter().map(|node| node.cluster.clone()).collect();
    for (number, node) in nodes.iter_mut().enumerate() {
        certs.for_both(node, &format!("n{number}"));
        node.set("--join", &all.join(","));
        node.set("--cluster-addr", &all[number].replace("127.0.0.1", "0.0.0.0"));
        node.set("--advertise-cluster-addr", &all[number]);
        node.set("--advertise-http-addr", &node.http.replace("127.0.0.1", "localhost"));
        node.launch();
    }
    certs.wait_encrypted(&nodes[0], 3);
    let status = eventually("leaders", || certs.run(&nodes[1], &["status"]).ok());
    assert!(status.contains("\"localhost:") && !status.contains("0.0.0.0"), "{status}");

    // It has lost its settings together with its directory.
    nodes[0].signal("KILL");
    let mut bare = Node::new(directory.path(), "bare", None, &["--founding-wait", "2m"]);
    bare.set("--cluster-addr", &all[0]);
    bare.launch();
    assert!(bare.ended().contains("nodes with different TLS settings are connecting to this node"));
}

/// Launches three founders with the certificates of these names.
fn founders(directory: &Path, certs: &Certs, names: [&str; 3]) -> [Node; 3] {
    let flags = ["--replace-after", "5s", "--allow-plain-http", "true"];
    let mut nodes = ["n0", "n1", "n2"].map(|name| Node::new(directory, name, None, &flags));
    let all = nodes.each_ref().map(|node| node.cluster.as_str()).join(",");
    for (node, name) in nodes.iter_mut().zip(names) {
        certs.for_both(node, name);
        node.set("--join", &all);
        node.launch();
    }
    nodes
}

fn wait_started(node: &Node) {
    eventually("the startup probe", || node.get("/startupz").filter(|probe| probe.status == 200));
}

#[test]
fn founders_that_share_a_certificate_create_no_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let certs = Certs::make(&directory.path().join("certs"), &["own", "shared"]);
    let nodes = founders(directory.path(), &certs, ["own", "shared", "shared"]);
    eventually("the reason", || nodes.iter().find(|node| node.told().contains("both have a certificate for shared")));
    assert!(nodes.iter().all(|node| node.get("/readyz").unwrap().status == 503));
}

#[test]
fn all_volumes_are_replaced_in_turn_without_a_token_or_a_command() {
    let directory = tempfile::tempdir().unwrap();
    let certs = Certs::make(&directory.path().join("certs"), &["n0", "n1", "n2"]);
    let mut nodes = founders(directory.path(), &certs, ["n0", "n1", "n2"]);
    let all = nodes.each_ref().map(|node| node.cluster.as_str()).join(",");
    nodes.iter().for_each(wait_started);
    nodes[0].post_surely("p", 0, &event("a", "2026-01-01T12:00:00Z", "1"));
    for node in &mut nodes {
        node.start_emptied(&all);
        wait_started(node);
    }
    assert_eq!(nodes[0].query("/v1/apps/a/summary")["count"], 1);
    eventually("a healthy cluster of three", || {
        let status: Value = serde_json::from_str(&certs.run(&nodes[0], &["status", "--check"]).ok()?).unwrap();
        (status["nodes"].as_array()?.len() == 3).then_some(())
    });
}

#[test]
fn nothing_waits_for_nodes_that_were_replaced_but_not_yet_removed() {
    let mut cluster = three();
    let all = Vec::from_iter(cluster.nodes.iter().map(|node| node.cluster.as_str())).join(",");
    for node in &mut cluster.nodes {
        node.start_emptied(&all);
        wait_started(node);
    }
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("KILL"));
    cluster.nodes.iter_mut().for_each(|node| _ = node.launch());
    cluster.nodes.iter().for_each(wait_started);
    let node = &cluster.nodes[0];
    eventually("a confirmed time", || {
        let status = node.get("/v1/cluster")?.body;
        (status["nodes"].as_array()?.len() == 6 && !status.to_string().contains("expiry_held")).then_some(())
    });
    let told = hourmark(&["key", "create", "root", "--can", "admin", "--server", &node.http]).stderr;
    let told = String::from_utf8(told).unwrap();
    assert!(told.contains("created API key") && (1..=3).all(|id| !told.contains(&format!("(node {id})"))), "{told}");
}

#[test]
fn the_check_fails_while_a_renewed_ca_would_split_the_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let certs = Certs::make(&directory.path().join("certs"), &["n0", "n1", "n2"]);
    let renewed = Certs::make(&directory.path().join("renewed"), &["n0"]);
    let nodes = founders(directory.path(), &certs, ["n0", "n1", "n2"]);
    nodes.iter().for_each(wait_started);
    let check = || outcome(&["status", "--check", "--server", &nodes[1].http]);
    let both = [&certs, &renewed].map(|certs| std::fs::read(certs.file("ca.pem")).unwrap()).concat();

    // The other nodes keep their old files, because the new CA has not signed their own certificates.
    for file in ["ca.pem", "n0.pem", "n0.key"] {
        std::fs::copy(renewed.file(file), certs.file(file)).unwrap();
    }
    eventually("the warning", || check().err().filter(|message| message.contains("restart no node")));
    std::fs::write(certs.file("ca.pem"), both).unwrap();
    eventually("its end", || check().ok());
}

#[test]
fn a_first_node_that_has_lost_its_directory_takes_nothing() {
    let mut cluster = three();
    let data = cluster.directory.path().join("n1");
    let first = &mut cluster.nodes[0];
    first.signal("KILL");
    std::fs::remove_dir_all(&data).unwrap();
    first.set("--founding-wait", "2m");
    first.launch();
    assert!(first.ended().contains("restart this node with --join"));
    assert!(!data.join("identity").exists());

    // The others are away while it starts.
    cluster.nodes[1..].iter_mut().for_each(|node| _ = node.signal("KILL"));
    cluster.nodes[0].set("--founding-wait", "1s");
    cluster.nodes[0].start();
    cluster.nodes[1].set("--join", &reserve_address());
    cluster.nodes[1].start();
    let first = &cluster.nodes[0];
    let is_told = |answer: &crate::support::Answer| {
        answer.body["detail"].as_str().is_some_and(|detail| detail.contains("--join"))
    };
    eventually("the refusal", || first.get("/readyz").filter(is_told));
    let refused = first.post(&[], event("a", "2026-01-01T12:00:00Z", "1")).unwrap();
    assert!(refused.status == 503 && is_told(&refused), "{refused:?}");
    // A healthy single-node cluster gets the same message, so the advice that keeps its data must come first.
    let (first_advice, _) = refused.body["detail"].as_str().unwrap().split_once("move this directory").unwrap();
    assert!(first_advice.contains("separate cluster, keep this directory"), "{refused:?}");
}
