//! Incidents and their notifications, objectives and links. Events are backdated, so the next round of the evaluator finds them.

use crate::support::{HANG_GUARD, Node, eventually, hourmark, serve, single, three};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::routing::post;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use jiff::{Timestamp, ToSpan as _};
use ring::hmac;
use serde_json::{Value, json};
use std::sync::mpsc::{Receiver, channel};

/// The secret part of the receivers' URLs.
const TOKEN: &str = "correct-horse-battery";

/// Runs a command against a node, and checks its exit code. Returns its stdout followed by its stderr.
fn run(node: &Node, code: i32, line: &str) -> String {
    let arguments: Vec<&str> = line.split(' ').chain(["--server", node.http.as_str()]).collect();
    let output = hourmark(&arguments);
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && !text.contains(TOKEN), "{line}: {}\n{text}", output.status);
    text
}

/// Runs a command that prints a secret, and returns the secret.
fn create(node: &Node, line: &str) -> String {
    run(node, 0, line).lines().next().unwrap().to_owned()
}

fn events(time: Timestamp, status: u16) -> String {
    let event = json!({"app_id": "cart", "timestamp": time.to_string(), "response_time_ms": 5, "route": "/pay", "status": status});
    format!("{event}\n").repeat(100)
}

/// A receiver on loopback. Its response has [`TOKEN`] as the body, which must not be shown either.
struct Webhook {
    url: String,
    requests: Receiver<(HeaderMap, String)>,
}

impl Webhook {
    fn start(status: StatusCode) -> Webhook {
        let (sender, requests) = channel();
        let handler = move |headers: HeaderMap, body: String| {
            let _ = sender.send((headers, body));
            std::future::ready((status, TOKEN))
        };
        let address = serve(axum::Router::new().route(&format!("/{TOKEN}"), post(handler)));
        Webhook { url: format!("http://{address}/{TOKEN}"), requests }
    }

    /// Waits for a request, and returns its `webhook-id` and its body.
    fn next(&self) -> (Option<HeaderValue>, Value) {
        let (mut headers, body) = self.requests.recv_timeout(HANG_GUARD).unwrap();
        (headers.remove("webhook-id"), serde_json::from_str(&body).unwrap())
    }

    /// Waits for a request, verifies its signature, and returns its first incident.
    fn receive(&self, secret: &str) -> Value {
        let (headers, body) = self.requests.recv_timeout(HANG_GUARD).unwrap();
        let header = |name: &str| headers[name].to_str().unwrap().to_owned();
        let key = BASE64_STANDARD.decode(secret.strip_prefix("whsec_").unwrap()).unwrap();
        let signed = format!("{}.{}.{body}", header("webhook-id"), header("webhook-timestamp"));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), signed.as_bytes());
        assert_eq!(header("webhook-signature"), format!("v1,{}", BASE64_STANDARD.encode(signature)));
        serde_json::from_str::<Value>(&body).unwrap()["incidents"][0].take()
    }
}

#[test]
fn an_outage_notifies_a_webhook_and_its_incident_survives_a_restart() {
    let mut cluster = single(&[]);
    let node = &mut cluster.nodes[0];
    node.wait_for_breakdowns();
    let webhook = Webhook::start(StatusCode::OK);
    let secret = create(node, &format!("notify add bot --webhook {}", webhook.url));
    run(node, 0, &format!("notify add bot --webhook {} --secret {secret}", webhook.url));
    run(node, 0, "notify test bot");
    assert_eq!(webhook.receive(&secret)["event"], "test");

    let quoting = Webhook::start(StatusCode::OK);
    run(node, 0, &format!("notify add quoting --webhook {} --secret {secret} --exemplars", quoting.url));
    run(node, 0, "link set Trace https://example.com/{trace_id}");

    let start = Timestamp::now() - 8.minutes();
    node.post_surely("test", 1, &events(start, 500).replace('}', r#","trace_id":"ab12","error_message":"no stock"}"#));
    let opened = webhook.receive(&secret);
    assert!(!opened.to_string().contains("no stock"));
    let exemplar = json!({"error_message": "no stock", "trace_id": "ab12", "trace_url": "https://example.com/ab12"});
    assert_eq!(quoting.receive(&secret)["exemplar"], exemplar);
    assert_eq!([&opened["event"], &opened["app_id"], &opened["problem"]], ["opened", "cart", "failing"]);
    let id = opened["id"].as_str().unwrap();
    assert!(run(node, 0, "incidents --open -o table").contains(id));
    assert!(run(node, 0, "top --attention -o csv").contains(id));

    node.signal("KILL");
    node.start();
    // The last events are in the future, so that no minute is empty if the machine is slow.
    let healthy: String = (1..=12_i64).map(|minute| events(start + minute.minutes(), 200)).collect();
    node.post_surely("test", 2, &healthy);
    let mut closed = webhook.receive(&secret);
    // The node may have been killed before it recorded the delivery.
    if closed["event"] == "opened" {
        assert_eq!(closed["id"], id);
        closed = webhook.receive(&secret);
    }
    assert_eq!([&closed["event"], &closed["id"], &closed["ending"]], ["closed", id, "recovered"]);
    assert!(!run(node, 0, "incidents --open").contains(id));

    for text in [run(node, 0, "notify list"), run(node, 0, "audit"), node.told()] {
        assert!(!text.contains(TOKEN) && !text.contains(&secret), "{text}");
    }
    let owner = create(node, "key create owner --can read --apps cart");
    let other = create(node, "key create other --can read --apps mail");
    create(node, "key create operator --can admin");
    assert!(run(node, 0, &format!("incidents --key {owner}")).contains(id));
    assert!(!run(node, 0, &format!("incidents --key {other}")).contains(id));
    let close = format!("incidents close {id}");
    for command in
        [close.as_str(), "notify list", "notify mute cart", "slo set cart --objective 99", "link remove Logs"]
    {
        assert!(run(node, 2, &format!("{command} --key {owner}")).contains("key"), "{command}");
    }
}

#[test]
fn objectives_links_receivers_and_mutes_are_set_listed_and_removed() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.post_surely("test", 1, &events(Timestamp::now() - 2.hours(), 200));

    run(node, 0, "slo set --prefix ca --route /pay --objective 99.9 --below 0.3s");
    assert!(run(node, 0, "slo list cart -o csv").contains("\n,ca,/pay,99.9,300,30,100,0,1,met,0,0\n"));
    assert!(run(node, 0, "slo list cart -o table").contains("100.0% left"));
    assert!(run(node, 0, "slo list --last 7d -o csv").contains("\ncart,ca,/pay,99.9,300,7,100,0,1,met,0,0\n"));
    let month = node.query("/v1/objectives?month=2020-02&app_id=cart");
    assert_eq!(month["to"], "2020-03-01T00:00:00Z");
    assert_eq!(month["objectives"][0]["budget"], json!({"days": 29, "count": 0, "bad_count": 0, "remaining": null}));
    run(node, 0, "slo remove --prefix ca --route /pay");
    assert_eq!(node.query("/v1/objectives"), json!({"objectives": []}));

    run(node, 0, "link set Logs https://logs.example.com/{app}");
    run(node, 2, "link set Logs ftp://logs.example.com/{app}");
    assert!(run(node, 0, "link list -o csv").contains("\nLogs,https://logs.example.com/{app}\n"));
    run(node, 0, "link remove Logs");
    assert_eq!(node.query("/v1/links"), json!({"links": []}));

    let url = Webhook::start(StatusCode::BAD_GATEWAY).url;
    for mistake in [url.clone(), format!("--slack @{url}"), format!("--slack x{url}")] {
        run(node, 2, &format!("notify add team {mistake}"));
    }
    let file = cluster.directory.path().join("url");
    std::fs::write(&file, url + "\n").unwrap();
    run(node, 0, &format!("notify add team --slack @{}", file.display()));
    assert!(run(node, 1, "notify test team").contains("502"));

    run(node, 0, "notify mute --all --for 2h");
    cluster.wait_whole(1);
    assert!(run(node, 0, "status --check").contains("all notifications are muted"));
    run(node, 0, "notify unmute --all");
    let narrow = "cart --problem rejecting --route /pay";
    assert!(run(node, 0, &format!("notify mute {narrow}")).contains("the problem rejecting of route \"/pay\" of app"));
    let mute = json!({"app_id": "cart", "prefix": null, "problem": "rejecting", "route": "/pay", "until": null});
    assert_eq!(node.query("/v1/mutes")["mutes"], json!([mute]));
    run(node, 2, "notify mute cart --problem angry");
    run(node, 3, "notify unmute cart");
    run(node, 0, &format!("notify unmute {narrow}"));
    run(node, 0, "notify remove team");
    assert_eq!(node.query("/v1/receivers"), json!({"receivers": [], "mutes": []}));
    run(node, 3, "notify test team");
    run(node, 3, "incidents close 0123456789abcdef");
}

#[test]
fn targets_that_match_nothing_or_get_disconnected_are_named() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let event = json!({"app_id": "shop-cart", "timestamp": Timestamp::now().to_string(), "response_time_ms": 5,
        "status": 200, "route": "/orders/12345", "labels": {"environment": "prod"}});
    node.post_surely("test", 1, &format!("{event}\n"));
    let url = Webhook::start(StatusCode::OK).url;
    for (line, is_unmatched) in [
        ("slo set shop-cart --route /orders/777 --objective 99", false),
        ("slo set shop-cart --route /typo --objective 99", true),
        (&format!("notify add team --slack {url} --prefix shop-"), false),
        (&format!("notify add all --slack {url}"), false),
        (&format!("notify add later --slack {url} --prefix prod/"), true),
        ("notify mute shop-cart", false),
        ("notify mute typo", true),
    ] {
        assert_eq!(run(node, 0, line).contains("warning"), is_unmatched, "{line}");
    }
    for (line, text, count) in [
        ("slo list", "matches no events", 1),
        ("notify list", "matches no events", 2),
        ("template add /users/{name}", "warning", 0),
        ("template add /orders/{order}", "(route /orders/777) may no longer match", 1),
        ("settings --split-environments on --dry-run", "will not match", 4),
        ("settings --split-environments on", "receiver team for", 1),
    ] {
        let told = run(node, 0, line);
        assert_eq!(told.matches(text).count(), count, "{line}: {told}");
    }
}

#[test]
fn a_removed_pager_is_resolved_and_a_retry_keeps_its_id() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.post_surely("test", 1, &events(Timestamp::now() - 8.minutes(), 500));
    let [old, new, broken] = [StatusCode::ACCEPTED, StatusCode::ACCEPTED, StatusCode::BAD_GATEWAY].map(Webhook::start);
    for (name, pager) in [("old", &old), ("new", &new), ("broken", &broken)] {
        run(node, 0, &format!("notify add {name} --pagerduty {} --pagerduty-url {}", "k".repeat(32), pager.url));
        assert_eq!(pager.next().1["event_action"], "trigger");
    }
    eventually("the delivery", || (node.query("/v1/receivers")["receivers"][1]["pending"] == 0).then_some(()));
    assert!(!run(node, 0, "notify remove old").contains("warning"));
    assert_eq!(old.next().1["event_action"], "resolve");
    let again = new.next().1;
    assert_eq!(again["event_action"], "trigger", "both keys may belong to one service");
    assert!(run(node, 0, "notify remove broken").contains("1 alert could not be resolved"));

    let failing = Webhook::start(StatusCode::BAD_GATEWAY);
    create(node, &format!("notify add bot --webhook {}", failing.url));
    let id = failing.next().0;
    run(node, 0, &format!("incidents close {}", again["dedup_key"].as_str().unwrap()));
    failing.requests.try_iter().for_each(drop);
    assert_eq!(failing.next().0, id, "the closing must wait for the next message");
}

#[test]
fn status_shows_which_environments_page_by_their_names_or_by_the_setting() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let event = |environment: &str| {
        let time = Timestamp::now().to_string();
        json!({"app_id": "shop", "timestamp": time, "response_time_ms": 5, "labels": {"environment": environment}})
            .to_string()
            + "\n"
    };
    node.post_surely("test", 1, &["pr-eu1", "sandbox"].map(event).concat());
    let shows = |paging: &str, warning: &str| {
        let lines = format!("environments that page: {paging}\nenvironments that only warn: {warning}\n");
        eventually(&lines, || run(node, 0, "status -o table").contains(&lines).then_some(()));
    };
    shows("sandbox", "pr-eu1");
    run(node, 0, "settings --environment pr-eu1=production --environment sandbox=staging --yes");
    // Another change must keep the setting.
    run(node, 0, "settings --window 15m --yes");
    shows("pr-eu1 (set)", "sandbox (set)");
    run(node, 0, "settings --environment pr-eu1=auto --environment sandbox=auto --yes");
    shows("sandbox", "pr-eu1");
    assert!(run(node, 2, "settings --environment sandbox").contains("NAME=production"));
}

#[test]
fn status_names_the_app_that_has_filled_the_budget_for_minutes() {
    let cluster = single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    run(node, 0, "settings --minute-disk-max 4KiB --yes");
    let now = Timestamp::now();
    let of_crawler = |number: i64| {
        let time = (now - (number % 300).minutes()).to_string();
        json!({"app_id": "crawler", "timestamp": time, "response_time_ms": number, "labels": {"site": format!("s{}", number % 97)}})
    };
    let body: String = (0..5000).map(|number| of_crawler(number).to_string() + "\n").collect();
    node.post_surely("test", 1, &(body + &events(now, 200)));
    eventually("the warning", || {
        run(node, 0, "status -o table").contains("its largest apps are crawler (").then_some(())
    });
    eventually("the metric", || node.metric("node_evaluator_partitions_lacking_history").filter(|count| *count == 1.0));
}

#[test]
fn a_receiver_has_a_list_of_apps_and_the_apps_without_a_receiver_are_named() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let team = Webhook::start(StatusCode::OK);
    let added = run(node, 0, &format!("notify add team --webhook {} --apps shop-*,cart --apps chekout", team.url));
    assert!(added.contains(r#"receiver team for app "chekout" matches no events"#), "{added}");
    for wrong in ["--apps a*b", "--apps cart --prefix shop-"] {
        run(node, 2, &format!("notify add other --webhook {} {wrong}", team.url));
    }

    let failing = |app: &str| events(Timestamp::now() - 2.minutes(), 500).replace("cart", app);
    let retired = events(Timestamp::now() - 5.hours(), 200).replace("cart", "retired");
    node.post_surely("test", 1, &(["cart", "cart-2", "shop-web", "login"].map(failing).concat() + &retired));
    let mut announced = Vec::new();
    while announced.len() < 2 {
        announced
            .extend(team.next().1["incidents"].as_array().unwrap().iter().map(|entry| entry["app_id"].to_string()));
    }
    announced.sort();
    assert_eq!(announced, [r#""cart""#, r#""shop-web""#]);

    let listed = run(node, 0, "notify list -o csv");
    assert!(
        listed.contains("cart,chekout,shop-*")
            && listed.contains("no receiver covers 2 apps with traffic: cart-2, login"),
        "{listed}"
    );
    assert!(run(node, 0, "apply --export").contains(r#"apps = ["cart", "chekout", "shop-*"]"#));
    let key = create(node, "key create login --can read --apps log*");
    create(node, "key create operator --can admin");
    let authorization = format!("Bearer {key}");
    let own = crate::support::request(
        &node.http,
        "GET",
        "/v1/notifications/uncovered",
        &[("authorization", &authorization)],
        b"",
    );
    assert_eq!(own.unwrap().body, json!({"apps": ["login"], "count": 1, "receivers": 1}));
}

#[test]
fn each_node_of_a_large_cluster_lists_the_latest_round_within_the_scope_of_the_key() {
    let cluster = three();
    let first = &cluster.nodes[0];
    first.wait_for_breakdowns();
    let time = Timestamp::now() - 8.minutes();
    let mut body = events(time, 500);
    for (app, route) in (0..250).flat_map(|app| (0..100_u8).map(move |route| (app, route))) {
        let route = format!("/{}{}", char::from(b'a' + route / 10), char::from(b'a' + route % 10));
        let event = json!({"app_id": format!("app-{app}"), "timestamp": time.to_string(), "response_time_ms": 5, "route": route});
        body += &format!("{event}\n");
    }
    first.post_surely("test", 1, &body);

    for node in &cluster.nodes {
        let list = eventually("the list of a round", || {
            node.get("/v1/attention").filter(|list| list.body["latest_round"] == true && list.body["app_count"] == 251)
        });
        assert_eq!(list.body["apps"][0]["app_id"], "cart");
    }
    let checked =
        eventually("a check", || first.get("/v1/attention?app_id=cart&at=now").filter(|list| list.status == 200));
    assert!(checked.body["latest_round"].is_null() && checked.body["flagged_count"] == 1, "{}", checked.body);

    let key = create(first, "key create team --can read --apps app-1*");
    let list = eventually("the list of a round", || {
        // Notes follow the JSON.
        let printed = run(first, 0, &format!("top --attention -o json --key {key}"));
        let list: Value = serde_json::from_str(printed.lines().next().unwrap()).unwrap();
        (list["latest_round"] == true).then_some(list)
    });
    assert_eq!([&list["app_count"], &list["flagged_count"]], [111, 0]);
}
