//! The requests, calls and links that a node makes of the spans of workers, queues and meshes.

mod frameworks;

use crate::support::{Node, eventually, hourmark, request, single};
use flate2::read::GzDecoder;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::read_to_string;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name)
}

fn documents(name: &str) -> Vec<Value> {
    let file = std::fs::File::open(path(name)).unwrap();
    let text = if name.ends_with(".gz") { read_to_string(GzDecoder::new(file)) } else { read_to_string(file) }.unwrap();
    serde_json::Deserializer::from_str(&text).into_iter().map(Result::unwrap).collect()
}

fn spans(export: &mut Value) -> impl Iterator<Item = &mut Value> {
    let resources = export["resourceSpans"].as_array_mut().unwrap().iter_mut();
    let scopes = resources.flat_map(|resource| resource["scopeSpans"].as_array_mut().unwrap());
    scopes.flat_map(|scope| scope["spans"].as_array_mut().unwrap())
}

/// Posts the exports of a file as the apps `PREFIX/SERVICE`. Links expire, so the spans are moved to the recent past.
fn export(node: &Node, name: &str, prefix: &str) {
    let time = |value: &Value| value.as_str().map_or_else(|| value.as_u64().unwrap(), |text| text.parse().unwrap());
    let mut exports = documents(name);
    let first = exports.iter_mut().flat_map(spans).map(|span| time(&span["startTimeUnixNano"])).min().unwrap();
    let last = exports.iter_mut().flat_map(spans).map(|span| time(&span["startTimeUnixNano"])).max().unwrap();
    let half_hour = 1800 * 1_000_000_000;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as u64;
    let start = (now / half_hour - 1 - (last - first) / half_hour) * half_hour;
    let template = format!("{prefix}/{{service.name}}");
    let headers = [("Content-Type", "application/json"), ("Hourmark-App", &template)];
    for mut export in exports {
        for span in spans(&mut export) {
            for field in ["startTimeUnixNano", "endTimeUnixNano"] {
                span[field] = (time(&span[field]) - first + start).to_string().into();
            }
        }
        let post = || request(&node.http, "POST", "/v1/traces", &headers, export.to_string().as_bytes());
        let response = eventually("the export is accepted", || post().filter(|response| response.status != 503));
        assert_eq!((response.status, response.body), (200, json!({})), "{name}");
    }
}

/// The count and the failures of some statistics or facts.
fn counts(entry: &Value) -> [u64; 2] {
    [&entry["count"], entry.get("failed").unwrap_or(&entry["error_count"])].map(|number| number.as_u64().unwrap())
}

fn total<'a>(entries: impl IntoIterator<Item = &'a Value>) -> [u64; 2] {
    entries.into_iter().map(counts).fold([0; 2], |sum, next| [sum[0] + next[0], sum[1] + next[1]])
}

fn routes(node: &Node, app: &str) -> BTreeMap<String, [u64; 2]> {
    let top = node.query(&format!("/v1/top?last=3h&group_by=route&app_id={app}"));
    let groups = top["routes"].as_array().unwrap_or_else(|| panic!("{top}"));
    groups.iter().map(|group| (group["route"].as_str().unwrap().to_owned(), counts(group))).collect()
}

fn calls(node: &Node, app: &str) -> Vec<Value> {
    node.query(&format!("/v1/calls?last=3h&app_id={app}"))["calls"].as_array().unwrap().clone()
}

/// The target, the count and the called apps of each of an app's calls, sorted.
fn described_calls(node: &Node, app: &str) -> Vec<String> {
    let describe = |call: &Value| format!("{} {} {}", call["target"], call["count"], call["app_ids"]).replace('"', "");
    sorted(calls(node, app).iter().map(describe))
}

fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort();
    items
}

#[test]
fn each_recorded_library_gives_the_requests_and_calls_that_its_program_made() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    // No attribute marks the server's side of a stream.
    node.run(0, "otlp exclude --route shop.Stock/Watch");
    for library in ["celery", "pika", "kafka", "sqs", "grpc", "graphql", "rails"] {
        export(node, &format!("spans/{library}.json"), library);
        for (service, facts) in documents(&format!("spans/{library}.facts.json"))[0].as_object().unwrap() {
            let app = format!("{library}/{service}");
            let [work, made, consumed] = ["work", "calls", "consumed"].map(|name| facts[name].as_object().unwrap());
            let expected = match library {
                "graphql" => [("POST /graphql".to_owned(), total(work.values()))].into(),
                _ => work.iter().map(|(name, entry)| (name.clone(), counts(entry))).collect(),
            };
            assert_eq!(routes(node, &app), expected, "{app}");
            assert_eq!(sorted(calls(node, &app).iter().map(counts)), sorted(made.values().map(counts)), "{app}");
            let callers = node.query(&format!("/v1/calls?last=3h&callee={app}"));
            let producers: usize = consumed.values().map(|producers| producers.as_object().unwrap().len()).sum();
            assert_eq!(callers["calls"].as_array().unwrap().len(), producers, "{app}: {callers}");
        }
    }
}

#[test]
fn a_report_has_the_same_requests_as_a_node() {
    for library in ["celery", "pika", "kafka", "sqs", "graphql", "rails"] {
        let facts = documents(&format!("spans/{library}.facts.json")).remove(0);
        let work =
            facts.as_object().unwrap().values().flat_map(|service| service["work"].as_object().unwrap().values());
        let output = hourmark(&["report", "-o", "json", path(&format!("spans/{library}.json")).to_str().unwrap()]);
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(counts(&report["total"]), total(work), "{library}");
    }
}

#[test]
fn each_unit_of_work_is_one_request() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    for (case, service, expected) in [
        ("125-handler-in-a-receive-span", "billing", vec![("invoices", [4, 1])]),
        ("126-tasks-share-a-queue", "worker", vec![("mail.send", [3, 0]), ("report.build", [1, 1])]),
        ("127-spans-within-an-invocation", "shop", vec![("GET /cart", [4, 1])]),
        ("127-spans-within-an-invocation", "mailer", vec![("jobs", [2, 0])]),
        ("131-graphql-error-with-status-200", "shop", vec![("POST /graphql", [4, 1])]),
        ("164-jobs-of-rails", "shop", vec![("MailJob", [3, 0]), ("ExportJob", [1, 1])]),
        ("164-jobs-of-rails", "shop-b", vec![("MailJob", [3, 0]), ("ExportJob", [1, 1])]),
        ("165-worker-of-laravel", "shop", vec![(r"App\Jobs\SendMail", [3, 0]), (r"App\Jobs\Export", [1, 1])]),
        (
            "166-grpc-and-websockets-in-asp-net",
            "shop",
            vec![("POST /shop.Items/Get", [3, 0]), ("POST /shop.Orders/Add", [1, 1])],
        ),
        ("166-grpc-and-websockets-in-asp-net", "shop-b", vec![("GET /items/{id}", [3, 0]), ("POST /orders", [1, 1])]),
    ] {
        let prefix = format!("{}-{service}", &case[..3]);
        export(node, &format!("formats/cases/{case}.json"), &prefix);
        let expected = expected.into_iter().map(|(route, counts)| (route.to_owned(), counts)).collect();
        assert_eq!(routes(node, &format!("{prefix}/{service}")), expected, "{case}");
    }
}

#[test]
fn calls_lead_through_span_links_and_sidecars_and_leave_out_waits_and_excluded_targets() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    export(node, "spans/cases/128-consumer-with-a-link.json", "a");
    export(node, "spans/cases/129-waiting-counts-as-a-call.json", "a");
    export(node, "spans/cases/130-call-through-sidecars.json", "a");
    assert_eq!(described_calls(node, "a/orders"), ["kafka placed 12 [a/billing]"]);
    assert_eq!(described_calls(node, "a/shop"), ["aws.sqs jobs 4 []", "redis cache 4 []"]);
    assert_eq!(described_calls(node, "a/web"), ["cart-svc:8080 12 [a/cart.shop]"]);
    assert_eq!(described_calls(node, "a/cart.shop"), ["(own app) 12 [a/cart]"]);

    node.run(0, "otlp exclude --target redis* --target shop.Stock/Reserve");
    assert!(node.run(0, "otlp list").contains("shop.Stock/Reserve"));
    export(node, "spans/cases/129-waiting-counts-as-a-call.json", "b");
    export(node, "spans/grpc.json", "c");
    assert_eq!(described_calls(node, "b/shop"), ["aws.sqs jobs 4 []"]);
    assert_eq!(described_calls(node, "c/shop"), ["shop.Stock 4 [c/stock]"]);
    node.run(0, "otlp include --target redis* --target shop.Stock/Reserve");
    assert_eq!(node.query("/v1/otlp/settings")["exclude"], json!({"routes": [], "user_agents": []}));
}

#[test]
fn routes_that_look_wrong_get_advice_from_a_node_and_in_a_report() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let directory = tempfile::tempdir().unwrap();
    for (number, (route, last_route, last_ms, advice)) in [
        ("/api/*", "/health", 5, Some("http.route")),
        ("/api", "/health", 5, Some("http.route")),
        ("/cart", "/updates", 900_000, Some("on /updates took 15 minutes")),
        ("/cart", "/files/*", 60_000, None),
    ]
    .into_iter()
    .enumerate()
    {
        let app = format!("app-{number}");
        let line = |route: &str, ms: u64| {
            format!(
                "{}\n",
                json!({"app_id": app, "timestamp": "2026-03-01T10:00:00Z", "response_time_ms": ms, "route": route})
            )
        };
        let events = line(route, 20).repeat(19) + &line(last_route, last_ms);
        node.post_surely(&app, 0, &events);
        let file = directory.path().join(&app);
        std::fs::write(&file, events).unwrap();
        let top = ["top", "--app", &app, "--group-by", "route", "--date", "2026-03-01", "--server", &node.http];
        for output in [hourmark(&top), hourmark(&["report", file.to_str().unwrap()])] {
            let told = String::from_utf8(output.stderr).unwrap();
            assert!(output.status.success(), "{told}");
            assert!(advice.map_or(!told.contains("note:"), |advice| told.contains(advice)), "{route}: {told}");
        }
    }
}
