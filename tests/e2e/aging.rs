//! What only time brings about: limits that come near, and a long history in each backup.

use crate::support::{Node, eventually, hourmark, single};
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::BTreeSet;

fn line(app: &str, route: &str, days_ago: i64) -> String {
    let timestamp = Timestamp::now().as_second() - days_ago * 86_400;
    format!("{}\n", json!({"app_id": app, "timestamp": timestamp, "response_time_ms": 5, "route": route}))
}

#[test]
fn limits_that_are_near_appear_in_status_and_in_the_metrics() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| directory.path().join(name).display().to_string();
    // The certificate is valid from a day ago, so it is in the last quarter of its 30 hours.
    assert!(hourmark(&["certs", "n1=127.0.0.1", "--expires", "6h", "--dir", &file("")]).status.success());
    let mut node = Node::new(directory.path(), "n1", None, &["--apps-max", "5"]);
    for (flag, name) in [("--cluster-cert", "n1.pem"), ("--cluster-key", "n1.key"), ("--cluster-ca", "ca.pem")] {
        node.set(flag, &file(name));
    }
    node.start();
    node.wait_for_breakdowns();
    node.run(0, "key create shop --can write --expires 1s");
    node.run(0, "key create lasting --can write --expires 7d");
    let letters = |number: u32| {
        String::from_iter([number / 400, number / 20 % 20, number % 20].map(|digit| char::from(b'g' + digit as u8)))
    };
    let routes = (0..1100).map(|number| line("wide", &format!("/{}", letters(number)), 0));
    node.post_surely("test", 1, &routes.chain(["a", "b", "c"].map(|app| line(app, "/", 0))).collect::<String>());

    // A node must find the limits again by itself.
    node.signal("TERM");
    node.start();

    let codes = ["apps_near_limit", "certificate_expiring", "key_expiring", "routes_overflowed"];
    for code in codes {
        eventually(code, || node.metric(&format!("node_warning{{code=\"{code}\"}}")));
    }
    let response = node.query("/v1/cluster/warnings?all=true");
    let listed: BTreeSet<_> =
        response["warnings"].as_array().unwrap().iter().filter_map(|one| one["code"].as_str()).collect();
    assert!(listed.is_superset(&codes.into()), "{response}");
    let status = node.run(0, "status --check -o table");
    let certificate = "the certificate of its cluster port expires in less than a day";
    for part in [certificate, "warning: the API key shop expire", "4 apps", "\"wide\""] {
        assert!(status.contains(part) && !status.contains("lasting"), "{status}");
    }
    assert!(node.metric("access_cluster_ca_expiry_seconds") > node.metric("access_cluster_certificate_expiry_seconds"));
    assert_eq!(node.metric("access_cluster_certificate_lifetime_seconds"), Some(30.0 * 3600.0));
}

#[test]
fn a_backup_that_shares_days_stays_complete_after_late_events_erasures_damage_and_pruning() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let history =
        (1..30).flat_map(|day| [line("kept", "/cart", day), line("kept", "/pay", day), line("erased", "/", day % 5)]);
    node.post_surely("test", 1, &history.collect::<String>());
    let [shared, fresh] = ["shared", "fresh"].map(|name| cluster.directory.path().join(name));
    let back_up = |target: &std::path::Path| {
        node.run(0, &format!("backup {} --keep 1", target.display()));
        let file = std::fs::read_dir(target.join("backups")).unwrap().next().unwrap().unwrap();
        serde_json::from_slice::<Value>(&std::fs::read(file.path()).unwrap()).unwrap()["manifest"].take()
    };
    let first = back_up(&shared);
    let contents = first["inventory"]["chunks"].as_array().unwrap();
    let old_day = contents.iter().position(|chunk| chunk["source"].is_array()).expect("days can be shared");
    let old_day = shared.join("chunks").join(first["chunks"][old_day]["sha256"].as_str().unwrap());

    let changes: [&dyn Fn(); 5] = [
        &|| {},
        &|| _ = node.post_surely("test", 2, &line("kept", "/late", 20)),
        &|| _ = node.run(0, "erase erased --yes"),
        &|| std::fs::write(&old_day, "damaged").unwrap(),
        &|| _ = node.run(0, "erase kept --route /pay --yes"),
    ];
    for (number, change) in changes.iter().enumerate() {
        change();
        let [next, full] = [back_up(&shared), back_up(&fresh.with_extension(number.to_string()))];
        assert_eq!([&next["totals"], &next["chunks"]], [&full["totals"], &full["chunks"]], "change {number}");
        assert_eq!(next["inventory"]["apps"].to_string().contains("erased"), number < 2);
    }
}
