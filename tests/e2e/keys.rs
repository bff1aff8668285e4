//! Keys, their scopes and quotas, and the audit.

use crate::support::{Answer, Node, event, eventually, hourmark, request, reserve_address, single, three};
use serde_json::{Value, json};

const NOON: &str = "2026-01-01T12:00:00Z";
const JSON: (&str, &str) = ("content-type", "application/json");

/// Runs a command at a node, with a key unless that is empty. Returns its exit code, stdout and stderr.
fn run(node: &Node, key: &str, line: &str) -> (i32, String, String) {
    let mut arguments: Vec<&str> = line.split(' ').chain(["--server", &node.http]).collect();
    if !key.is_empty() {
        arguments.extend(["--key", key]);
    }
    let ran = hourmark(&arguments);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    (ran.status.code().unwrap(), text(&ran.stdout), text(&ran.stderr))
}

fn create(node: &Node, admin: &str, what: &str) -> String {
    let (code, secret, told) = run(node, admin, &format!("key create {what}"));
    assert!(code == 0 && secret.starts_with("hm_") && !told.contains(&secret), "{told}");
    secret
}

fn ask(node: &Node, key: &str, line: &str, body: &str) -> Answer {
    let ((method, path), bearer) = (line.split_once(' ').unwrap(), format!("Bearer {key}"));
    let is_events = path == "/v1/events";
    let headers =
        [("authorization", bearer.as_str()), if is_events { ("content-type", "application/x-ndjson") } else { JSON }];
    request(&node.http, method, path, &headers[usize::from(key.is_empty())..], body.as_bytes()).unwrap()
}

fn send(node: &Node, key: &str, apps: &[&str]) -> Answer {
    ask(node, key, "POST /v1/events", &apps.iter().map(|app| event(app, NOON, "1")).collect::<String>())
}

/// Every operation of the description, with something in place of each parameter of its path.
fn operations(description: &Value) -> Vec<String> {
    let paths = description["paths"].as_object().unwrap().iter();
    let operations = paths.flat_map(|(path, item)| item.as_object().unwrap().keys().map(move |method| (method, path)));
    let filled = |path: &str| {
        let segments = path.split('/').map(|segment| match segment {
            "{hour}" => "2026-01-01T12",
            _ if segment.starts_with('{') => "9",
            _ => segment,
        });
        segments.collect::<Vec<_>>().join("/")
    };
    operations.map(|(method, path)| format!("{} {}", method.to_uppercase(), filled(path))).collect()
}

#[test]
fn no_operation_passes_without_a_key_that_is_meant_for_it() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let all = operations(&node.get("/openapi.json").unwrap().body);
    assert!(all.len() > 25, "{all:?}");
    let writer = create(node, "", "writer --can write");
    assert_eq!(send(node, "", &["9"]).status, 200, "the cluster is open until it has an admin key");
    let admin = create(node, "", "ops --can admin");
    let (reader, tenant) =
        (create(node, &admin, "reader --can read"), create(node, &admin, "tenant --can admin --apps x*"));
    let others = ["GET /openapi.json", "HEAD /metrics", "GET /nowhere", "PATCH /v1/events"].map(str::to_owned);
    for line in all.iter().chain(&others).filter(|line| *line != "GET /healthz") {
        let (without, wrong) = (ask(node, "", line, ""), ask(node, &admin[..admin.len() - 1], line, ""));
        if line == "GET /readyz" || line == "GET /startupz" {
            assert_eq!(wrong.status, 401);
            eventually("readiness without a key", || (ask(node, "", line, "").status == 200).then_some(()));
            continue;
        }
        assert_eq!((without.status, wrong.status), (401, 401), "{line}");
        assert!(without.header("www-authenticate").unwrap().starts_with("Basic"));
    }
    assert_eq!(ask(node, "", "GET /healthz", "").status, 200);
    let passing = |key: &str| {
        let is_let_in = |line: &&String| {
            !["GET /", "GET /healthz", "GET /readyz", "GET /startupz"].contains(&line.as_str())
                && ask(node, key, line, "").status != 403
        };
        all.iter().filter(is_let_in).map(String::as_str).collect::<Vec<_>>()
    };
    assert_eq!(
        passing(&writer),
        ["POST /v1/calls", "POST /v1/events", "POST /v1/logs", "POST /v1/metrics", "POST /v1/traces"]
    );
    assert!(passing(&reader).iter().all(|line| line.starts_with("GET")
        && !["keys", "audit", "quarantine", "receivers"].iter().any(|word| line.contains(word))));
    let readable = passing(&reader);
    let mut actions = passing(&create(node, &admin, "responder --can respond"));
    actions.retain(|line| !readable.contains(line));
    assert_eq!(
        actions,
        [
            "POST /v1/incidents/9/acknowledge",
            "POST /v1/incidents/9/close",
            "DELETE /v1/mutes",
            "PUT /v1/mutes",
            "PUT /v1/objectives"
        ]
    );
    // Those that name the app 9 are refused. These name none, or fail for their parameters.
    let unnamed = [
        "DELETE /v1/apps",
        "GET /v1/apps",
        "GET /v1/attention",
        "GET /v1/availability",
        "GET /v1/calls",
        "POST /v1/calls",
        "GET /v1/compare",
        "GET /v1/deploys",
        "POST /v1/erase",
        "GET /v1/events",
        "POST /v1/events",
        "GET /v1/exemplars",
        "GET /v1/export",
        "GET /v1/hours",
        "GET /v1/hours/2026-01-01T12",
        "GET /v1/incidents",
        "GET /v1/incidents/9",
        "POST /v1/incidents/9/acknowledge",
        "POST /v1/incidents/9/close",
        "GET /v1/labels",
        "GET /v1/labels/values",
        "GET /v1/links",
        "POST /v1/logs",
        "POST /v1/metrics",
        "DELETE /v1/mutes",
        "GET /v1/mutes",
        "PUT /v1/mutes",
        "GET /v1/notifications/uncovered",
        "GET /v1/objectives",
        "PUT /v1/objectives",
        "GET /v1/otlp/metrics-only",
        "GET /v1/series",
        "GET /v1/summary",
        "GET /v1/top",
        "POST /v1/traces",
    ];
    assert_eq!(passing(&tenant), unnamed);
    assert_eq!(ask(node, &reader, "GET /v1/apps/9/hours/2026-01-01T12", "").body["count"], 1);
}

#[test]
fn a_scope_holds_for_events_questions_lists_and_erasing() {
    let cluster = single(&["--checkpoint-interval", "100ms"]);
    let node = &cluster.nodes[0];
    assert_eq!(run(node, "", "key create early --can admin --apps a*").0, 1, "it would close the cluster for good");
    let admin = create(node, "", "ops --can admin");
    let shop = create(node, &admin, "shop --can admin --apps cart,checkout*,search");
    assert_eq!(
        send(node, &admin, &["billing", "cart", "cart-2", "checkout", "checkout-eu", "login", "search"]).status,
        200
    );
    assert_eq!(send(node, &shop, &["checkout", "cart-2"]).refusal(), (403, "app_not_allowed"));
    assert_eq!(
        ask(node, &shop, "GET /v1/apps/checkout/hours/2026-01-01T12", "").body["count"],
        1,
        "nothing of it counts"
    );
    for line in [
        "GET /v1/apps/cart-2/hours/2026-01-01T12",
        "GET /v1/summary?app_id=login",
        "GET /v1/apps/%6Cogin/hours",
        "DELETE /v1/apps?prefix=c",
        "DELETE /v1/apps?all=true",
        "DELETE /v1/apps/login?dry_run=true",
    ] {
        assert_eq!(ask(node, &shop, line, "").refusal(), (403, "app_not_allowed"), "{line}");
    }
    assert_eq!(ask(node, &shop, "POST /v1/erase", r#"{"ranges":[{"app_id":"cart"},{"app_id":"login"}]}"#).status, 403);
    for limit in 1..=5 {
        let (mut listed, mut cursor) = (Vec::new(), Some(String::new()));
        while let Some(after) = cursor {
            let page = ask(node, &shop, &format!("GET /v1/apps?limit={limit}&cursor={after}"), "").body;
            listed
                .extend(page["apps"].as_array().unwrap().iter().map(|app| app["app_id"].as_str().unwrap().to_owned()));
            cursor = page["next"].as_str().map(str::to_owned);
        }
        assert_eq!(listed, ["cart", "checkout", "checkout-eu", "search"], "pages of {limit}");
    }
    assert_eq!(ask(node, &shop, "DELETE /v1/apps?prefix=checkout&dry_run=true", "").body["events"], 2);
    assert_eq!(ask(node, &shop, "DELETE /v1/apps?prefix=checkout-&to=2026-02-01", "").body["events"], 1);
    assert_eq!(ask(node, &shop, "DELETE /v1/apps/cart", "").body["events"], 1);
    let audit = ask(node, &admin, "GET /v1/audit", "").body;
    let records = audit["records"].as_array().unwrap().iter();
    let told: Vec<String> = records
        .map(|record| ["who", "what", "outcome"].map(|field| record[field].as_str().unwrap()).join(" | "))
        .collect();
    let expected = [
        "anybody | create key early: admin for a* | refused: 409 Conflict",
        "anybody | create key ops: admin for * | done",
        "key ops | create key shop: admin for cart,checkout*,search | done",
        "key shop | erase apps with prefix \"checkout-\" to 2026-02-01T00:00:00Z | done",
        "key shop | erase app sha256:1c42ddc0 | done",
    ];
    assert_eq!(told, expected);
}

#[test]
fn a_key_over_its_quota_is_refused_and_others_are_not() {
    let cluster = single(&["--apps-max", "6"]);
    let node = &cluster.nodes[0];
    let (hasty, sprawling) = (
        create(node, "", "hasty --can write --events-per-second 1"),
        create(node, "", "sprawling --can write --new-apps-per-hour 2"),
    );
    assert_eq!(send(node, &hasty, &["a"; 500]).status, 200);
    let refused = send(node, &hasty, &["a"]);
    assert_eq!(refused.refusal(), (429, "over_quota"));
    assert!((400..=500).contains(&refused.header("retry-after").unwrap().parse().unwrap()));
    assert_eq!(send(node, &sprawling, &["a", "b", "c"]).status, 200);
    assert_eq!(send(node, &sprawling, &["a", "d"]).refusal(), (429, "over_quota"));
    assert_eq!(send(node, &sprawling, &["a", "b"]).status, 200);
    eventually("room for six apps", || (send(node, "", &["d", "e", "f"]).status == 200).then_some(()));
    assert_eq!(send(node, "", &["a", "g"]).refusal(), (429, "too_many_apps"));
    assert_eq!(send(node, "", &["a", "f"]).status, 200);
    assert_eq!(node.get("/v1/apps/a/hours/2026-01-01T12").unwrap().body["count"], 503);
}

#[test]
fn keys_hold_on_every_node_at_once_and_after_a_restart() {
    let mut cluster = three();
    let nodes = &mut cluster.nodes;
    eventually("the feature level", || {
        (nodes[0].get("/v1/cluster")?.body["feature_level"] == hourmark_model::features::FEATURE_LEVEL).then_some(())
    });
    let admin = create(&nodes[0], "", "ops --can admin");
    let brief = create(&nodes[1], &admin, "brief --can read --expires 1s");
    let writer = create(&nodes[2], &admin, "writer --can write");
    assert!(nodes.iter().all(|node| send(node, &writer, &["a"]).status == 200 && send(node, "", &["a"]).status == 401));
    assert_eq!(run(&nodes[0], &admin, "key remove writer").0, 0);
    assert!(nodes.iter().all(|node| send(node, &writer, &["a"]).refusal() == (401, "unknown_key")));
    eventually("the end of a key", || {
        (ask(&nodes[0], &brief, "GET /", "").refusal() == (401, "key_expired")).then_some(())
    });
    assert_eq!(run(&nodes[1], &admin, "verify").0, 0);

    let (code, _, told) = run(&nodes[0], "", "status");
    assert!(code == 2 && told.lines().count() == 1 && told.contains("HOURMARK_KEY"), "{told}");
    let (code, _, told) = run(&nodes[0], &admin, &format!("key remove {writer}"));
    assert!(code == 2 && !told.contains(&writer), "{told}");
    for line in [format!("key list {writer}"), format!("status --server http://127.0.0.1:1/?key={writer}")] {
        let (code, _, told) = run(&nodes[0], &admin, &line);
        assert!(code == 2 && told.contains("***") && !told.contains(&writer), "{told}");
    }
    assert!(run(&nodes[0], &admin, "key remove ops").2.contains("--open"));
    let listed = run(&nodes[2], &admin, "key list -o csv").1;
    assert!(listed.contains("\nops,admin,*,") && !listed.contains("writer"), "{listed}");

    nodes.iter_mut().for_each(|node| _ = node.signal("KILL"));
    nodes[0].start();
    assert_eq!(ask(&nodes[0], "", "GET /v1/apps?consistency=local", "").status, 401, "also without a majority");
    let readiness = |key: &str| ask(&nodes[0], key, "GET /readyz", "");
    eventually("the reason", || readiness(&admin).body["detail"].as_str()?.contains("partition").then_some(()));
    let probe = readiness("");
    assert_eq!(probe.refusal(), (503, "not_ready"));
    assert!(!probe.body.to_string().contains("partition"), "only a key gets the reason: {probe:?}");
    nodes[1].start();
    assert_eq!(run(&nodes[0], &admin, "key remove ops --open").0, 0);
    assert_eq!(ask(&nodes[1], "", "GET /v1/keys", "").status, 200);
    assert!(nodes.iter().all(|node| [&admin, &writer, &brief].iter().all(|secret| !node.told().contains(*secret))));
}

#[test]
fn a_node_that_has_not_joined_yet_calls_no_key_invalid() {
    let directory = tempfile::tempdir().unwrap();
    let nobody = reserve_address();
    let mut node = Node::new(directory.path(), "n1", Some(&nobody), &["--admin-key", "a-secret-of-the-settings"]);
    node.launch();
    eventually("the reason in the log", || node.told().contains(&nobody).then_some(()));
    assert_eq!(ask(&node, "a-key-of-its-cluster", "POST /v1/events", "").refusal(), (503, "not_ready"));
    assert_eq!(ask(&node, "", "POST /v1/events", "").refusal(), (401, "key_required"));
}

#[test]
fn a_node_with_an_admin_key_of_its_own_is_closed_from_its_start() {
    let own = "a-secret-of-the-settings";
    let cluster = single(&["--admin-key", own]);
    let node = &cluster.nodes[0];
    assert_eq!(ask(node, "", "GET /v1/cluster", "").refusal(), (401, "key_required"));
    let made = ask(node, own, "POST /v1/keys", r#"{"name":"curl","can":["read"]}"#).body;
    assert_eq!(made["closed"], true);
    let with_password = format!("http://anybody:{}@{}", made["secret"].as_str().unwrap(), node.http);
    assert!(hourmark(&["verify", "--server", &with_password]).status.success());
    let refused = hourmark(&["start", "--admin-key", "too-short"]);
    assert!(refused.status.code() == Some(2) && !String::from_utf8_lossy(&refused.stderr).contains("too-short"));
}

#[test]
fn the_first_admin_key_comes_with_a_warning_about_the_open_cluster_port() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::new(directory.path(), "n1", None, &["--insecure"]);
    assert!(hourmark(&["init", "--data-dir", directory.path().join("n1").to_str().unwrap()]).status.success());
    let open = node.cluster.replace("127.0.0.1", "0.0.0.0");
    node.set("--cluster-addr", &open);
    node.set("--advertise-cluster-addr", &node.cluster.clone());
    node.start();
    let (code, _, told) = run(&node, "", "key create ops --can admin");
    assert!(code == 0 && told.contains(&format!("anyone who can reach {open} can act as a node")), "{told}");
}

#[test]
fn a_node_without_keys_rejects_a_foreign_host_name_also_for_reads() {
    let cluster = single(&["--cors-origins", "http://proxy.test:8080"]);
    let node = &cluster.nodes[0];
    let status = |host: &str, path: &str, key: &str| {
        let mut curl = std::process::Command::new("curl");
        curl.args(["--disable", "--silent", "--noproxy", "*", "--output", "/dev/null", "--write-out", "%{http_code}"]);
        curl.args([
            "--header",
            &format!("Host: {host}"),
            "--oauth2-bearer",
            key,
            &format!("http://{}{path}", node.http),
        ]);
        String::from_utf8(curl.output().unwrap().stdout).unwrap()
    };
    for path in ["/", "/v1/cluster", "/v1/audit", "/metrics"] {
        assert_eq!(
            ["rebound.test:3600", "proxy.test:8080", "localhost"].map(|host| status(host, path, "x")),
            ["403", "403", "200"]
        );
    }
    assert_eq!(status("rebound.test:3600", "/healthz", "x"), "200");
    let admin = create(node, "", "ops --can admin");
    assert_eq!(status("any.test", "/v1/cluster", &admin), "200");
}

#[test]
fn a_scoped_key_sees_no_route_of_a_mute_that_covers_other_apps() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let admin = create(node, "", "ops --can admin");
    let shop = create(node, &admin, "shop --can read --apps shop*");
    for mute in [r#"{"prefix":"","route":"GET /payroll"}"#, r#"{"prefix":"shop","route":"GET /cart"}"#] {
        eventually("the mute", || (ask(node, &admin, "PUT /v1/mutes", mute).status == 200).then_some(()));
    }
    let routes = |key: &str| {
        let listed = ask(node, key, "GET /v1/mutes", "").body;
        listed["mutes"].as_array().unwrap().iter().map(|mute| mute["route"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(routes(&admin), ["GET /payroll", "GET /cart"]);
    assert_eq!(routes(&shop), ["(hidden)", "GET /cart"]);
}

#[test]
fn a_scoped_key_is_not_told_the_namespace_of_another_app() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let admin = create(node, "", "ops --can admin");
    let shop = create(node, &admin, "shop --can write --apps shop");
    let switch = r#"{"histograms":{"staff":{"enabled":true}}}"#;
    let switched = eventually("the switch", || {
        Some(ask(node, &admin, "POST /v1/otlp/settings", switch)).filter(|answer| answer.status == 200)
    });
    // From this time on, the spans of the app are not stored, so its name alone does not get an export rejected.
    let from: jiff::Timestamp = switched.body["histograms"][0]["from"].as_str().unwrap().parse().unwrap();
    let export = |key: &str, namespace: &str| {
        let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
        let span = json!({"name": "GET", "kind": 2, "attributes": [text("http.request.method", "GET")],
            "startTimeUnixNano": from.as_nanosecond().to_string(), "endTimeUnixNano": (from.as_nanosecond() + 1000).to_string()});
        let resource = json!({"attributes": [text("service.name", "staff"), text("service.namespace", namespace)]});
        let body = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]});
        let answer = ask(node, key, "POST /v1/traces", &body.to_string());
        assert_eq!(answer.status, 200, "{}", answer.body);
        answer.body["partialSuccess"]["errorMessage"].as_str().unwrap_or_default().to_owned()
    };
    assert_eq!([export(&admin, "payroll"), export(&shop, "guess")], ["", ""]);
    let warning = export(&admin, "hiring");
    assert!(warning.contains(r#""payroll" and "hiring""#), "{warning}");
}

#[test]
fn a_scoped_key_sees_a_name_in_an_objective_of_other_apps_only_if_its_own_apps_have_it() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let admin = create(node, "", "ops --can admin");
    let shop = create(node, &admin, "shop --can read --apps shop*");
    for (app, route, environment) in [("shop", "/cart", "live"), ("staff", "/payroll", "acme")] {
        let event = json!({"app_id": app, "timestamp": NOON, "response_time_ms": 1, "route": route, "labels": {"environment": environment}});
        eventually("the event", || {
            (ask(node, &admin, "POST /v1/events", &event.to_string()).status == 200).then_some(())
        });
    }
    for (prefix, field, name) in [
        ("", "environment", "acme"),
        ("s", "environment", "live"),
        ("sh", "route", "/payroll"),
        ("sho", "route", "/cart"),
        ("shop", "route", "/idle"),
    ] {
        let objective = json!({"prefix": prefix, field: name, "objective": 99}).to_string();
        eventually("the objective", || {
            (ask(node, &admin, "PUT /v1/objectives", &objective).status == 200).then_some(())
        });
    }
    let names = |key: &str, query: &str| {
        let listed = ask(node, key, &format!("GET /v1/objectives?{query}"), "").body;
        let mut objectives = listed["objectives"].as_array().unwrap().clone();
        objectives.sort_by_key(|objective| objective["prefix"].as_str().unwrap().len());
        Vec::from_iter(objectives.iter().map(|one| one.get("environment").unwrap_or(&one["route"]).clone()))
    };
    assert_eq!(names(&admin, ""), ["acme", "live", "/payroll", "/cart", "/idle"]);
    assert_eq!(names(&shop, ""), ["(hidden)", "(hidden)", "(hidden)", "(hidden)", "/idle"]);
    for query in ["month=2026-01", "month=2026-01&app_id=shop"] {
        assert_eq!(names(&shop, query), ["(hidden)", "live", "(hidden)", "/cart", "/idle"], "{query}");
    }
    let (code, _, told) = run(node, &shop, "slo list");
    assert!(code == 0 && told.contains("/idle") && !told.contains("(hidden)"), "{told}");
}
