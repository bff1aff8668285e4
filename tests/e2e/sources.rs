//! The commands and routes for sources, as far as they need no broker. `tests/acceptance/kafka_source.py` tests them with real brokers.

use crate::support::{Node, hourmark, request, single};
use serde_json::json;
use std::net::TcpListener;

const PASSWORD: &str = "correct-horse-battery";

/// Runs a command against a node. Returns its exit code, and its stdout followed by its stderr.
fn run(node: &Node, line: &str) -> (i32, String) {
    let arguments: Vec<&str> = line.split(' ').chain(["--server", node.http.as_str()]).collect();
    let output = hourmark(&arguments);
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Returns the address of a server that closes every connection.
fn failing_broker() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    address
}

#[test]
fn a_source_that_cannot_be_read_is_not_added_and_its_password_is_never_shown() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let broker = failing_broker();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), PASSWORD).unwrap();
    let path = file.path().to_str().unwrap();

    let login_in_address = format!("alice:{PASSWORD}@{broker}");
    for (brokers, password_file, expected_code, expected_text) in [
        (broker.as_str(), path, 1, broker.as_str()),
        (login_in_address.as_str(), path, 2, "without a scheme or a login"),
        (broker.as_str(), PASSWORD, 2, "--sasl-password-file"),
    ] {
        let login = format!("--sasl plain --sasl-user alice --sasl-password-file {password_file}");
        let (code, output) = run(node, &format!("source add shop --kafka {brokers} --topic requests {login}"));
        assert_eq!(code, expected_code, "{output}");
        assert!(output.contains(expected_text) && !output.contains(PASSWORD), "{output}");
    }

    let sasl = json!({"mechanism": "PLAIN", "username": "alice", "password": PASSWORD});
    let body = json!({"brokers": [broker], "topic": "requests", "sasl": sasl}).to_string();
    let headers = [("content-type", "application/json")];
    let response = request(&node.http, "PUT", "/v1/sources/shop", &headers, body.as_bytes()).unwrap();
    assert_eq!(response.refusal(), (422, "kafka_failed"));

    for route in ["/v1/sources", "/v1/cluster/sources"] {
        assert_eq!(node.query(route), json!({"sources": []}));
    }
    let audit = node.query("/v1/audit").to_string();
    assert!(audit.contains("add source shop"), "{audit}");
    for text in [response.body.to_string(), audit, node.told()] {
        assert!(!text.contains(PASSWORD), "{text}");
    }
}

#[test]
fn only_an_admin_key_for_all_apps_manages_sources() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let create_key = |arguments: &str| {
        let (code, output) = run(node, &format!("key create {arguments}"));
        assert_eq!(code, 0, "{output}");
        output.lines().next().unwrap().to_owned()
    };
    let admin = create_key("operator --can admin");
    let user = create_key(&format!("user --can read,write --key {admin}"));
    let tenant = create_key(&format!("tenant --can admin --apps shop* --key {admin}"));

    let broker = failing_broker();
    let add = format!("add shop --kafka {broker} --topic requests");
    for (command, admin_code, admin_text) in [
        (add.as_str(), 1, broker.as_str()),
        ("list", 0, "\"sources\""),
        ("pause shop", 3, "source shop does not exist"),
        ("resume shop", 3, "source shop does not exist"),
        ("remove shop", 3, "source shop does not exist"),
    ] {
        for key in [&user, &tenant] {
            let (code, output) = run(node, &format!("source {command} --key {key}"));
            assert!(code == 2 && output.contains("key"), "{command}: {output}");
        }
        let (code, output) = run(node, &format!("source {command} --key {admin}"));
        assert!(code == admin_code && output.contains(admin_text), "{command}: {output}");
    }

    // `hourmark status` and the dashboard show the lag to every key that can read all apps.
    let bearer = format!("Bearer {user}");
    let response =
        request(&node.http, "GET", "/v1/cluster/sources", &[("authorization", bearer.as_str())], &[]).unwrap();
    assert_eq!((response.status, response.body), (200, json!({"sources": []})));
}

#[test]
fn a_prometheus_that_cannot_be_read_is_not_added_and_remote_write_names_the_command() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let server = failing_broker();
    for (flags, expected_code, expected_text) in [
        (format!("http://{server} --prometheus-header X-Token:{PASSWORD}"), 1, "cannot reach Prometheus"),
        (format!("http://alice:{PASSWORD}@{server}"), 2, "--prometheus-user"),
        (format!("http://{server} --prometheus-header {PASSWORD}"), 2, "a name and a value"),
        (format!("http://{server} --from soon"), 2, "such as 7d"),
        (format!("http://{server} --value duration"), 2, "is for Kafka"),
    ] {
        let (code, output) = run(node, &format!("source add shop --prometheus {flags}"));
        assert!(code == expected_code && output.contains(expected_text), "{flags}: {code} {output}");
        assert!(!output.contains(PASSWORD), "{output}");
    }
    assert_eq!(node.query("/v1/sources"), json!({"sources": []}));
    assert!(!node.query("/v1/audit").to_string().contains(PASSWORD) && !node.told().contains(PASSWORD));

    let response = request(&node.http, "POST", "/api/v1/write", &[], b"").unwrap();
    assert_eq!(response.refusal(), (404, "not_found"));
    assert!(response.body["detail"].as_str().unwrap().contains("source add NAME --prometheus"));
}
