//! Senders whose writes keep being rejected, and the key that would lock them out.

use crate::support::terminal::answer_in_terminal;
use crate::support::{Node, binary, event, eventually, request, three_with};
use serde_json::Value;
use std::process::Command;

const NOON: &str = "2026-01-01T12:00:00Z";

fn warnings(node: &Node, key: &str) -> (u16, Value) {
    let bearer = format!("Bearer {key}");
    let answer =
        request(&node.http, "GET", "/v1/cluster/warnings?all=true", &[("authorization", &bearer)], b"").unwrap();
    (answer.status, answer.body)
}

/// Runs `key create` on a terminal, and returns its exit code and its output.
fn create_admin_key(node: &Node, typed: &str) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    command.args(["key", "create", "ops", "--can", "admin", "--server", &node.http]);
    let (status, shown) = answer_in_terminal(command, typed);
    (status.code(), shown)
}

#[test]
fn the_first_key_asks_and_then_every_node_reports_the_senders_that_it_has_locked_out() {
    let cluster = three_with(&["--partitions", "1"]);
    let [first, _, last] = &cluster.nodes[..] else { unreachable!() };
    let scoped = first.run(0, "key create team --can read,write --apps mail");
    let scoped = scoped.split_whitespace().find(|word| word.starts_with("hm_")).unwrap();
    last.post_surely("test", 0, &event("cart", NOON, "1"));

    let (code, shown) = create_admin_key(first, "n\n");
    assert!(code == Some(1) && shown.contains("without an API key have just arrived from 127.0.0.1"), "{shown}");
    assert_eq!(first.get("/v1/keys").unwrap().status, 200, "authentication is still disabled");
    let (code, shown) = create_admin_key(first, "y\n");
    assert_eq!(code, Some(0), "{shown}");
    let admin = shown.split_whitespace().find(|word| word.starts_with("hm_")).unwrap();

    let bearer = format!("Bearer {scoped}");
    let with_key = [("authorization", bearer.as_str())];
    let senders = [
        (&[][..], "cart", "key_required"),
        (&with_key, "cart", "app_not_allowed"),
        (&with_key, "", "all_lines_rejected"),
    ];
    let causes = eventually("a warning for each cause", || {
        for (headers, app, code) in senders {
            assert_eq!(last.post(headers, event(app, NOON, "1"))?.refusal().1, code);
        }
        let (_, body) = warnings(first, admin);
        let rejections = body["warnings"].as_array()?.iter().filter(|warning| warning["code"] == "senders_rejected");
        Some(rejections.cloned().collect::<Vec<_>>()).filter(|found| found.len() == senders.len())
    });
    assert!(causes.iter().all(|warning| warning["node"] == "n3"), "{causes:?}");

    let status = first.run(0, &format!("status --check -o table --key {admin}"));
    assert!(status.contains("the latest from 127.0.0.1: an API key is required"), "{status}");
    let (code, body) = warnings(first, scoped);
    assert!(code == 403 && !body.to_string().contains("cart"), "{body}");
}
