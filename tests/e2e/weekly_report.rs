//! The report of a cluster judges all apps and routes before it cuts its lists and tables.

use crate::support::{Node, single};
use serde_json::{Value, json};

const REPORT: &str = "report --cluster --from 2026-03-09 --to 2026-03-10";

/// The requests of a route on one day: their number, their duration in ms, and how many of ten fail.
type Day = (usize, u64, usize);

const NONE: Day = (0, 0, 0);

/// Sends the day before the report and its own day. The requests are spread evenly, so that they have no slow phases.
fn send(node: &Node, routes: &[(String, String, [Day; 2])]) {
    node.wait_for_breakdowns();
    let mut lines = Vec::new();
    for (app, route, days) in routes {
        for (day, &(count, ms, failing)) in (8..).zip(days) {
            lines.extend((0..count).map(|number| {
                let minute = number * 1440 / count;
                let timestamp = format!("2026-03-{day:02}T{:02}:{:02}:00Z", minute / 60, minute % 60);
                let status = if number * failing % 10 < failing { 500 } else { 200 };
                let route = Some(route).filter(|route| !route.is_empty());
                json!({"app_id": app, "timestamp": timestamp, "route": route, "response_time_ms": ms, "status": status})
                    .to_string()
            }));
        }
    }
    for (sequence, part) in (1..).zip(lines.chunks(5000)) {
        node.post_surely("weekly", sequence, &part.join("\n"));
    }
}

fn route(app: &str, route: &str, days: [Day; 2]) -> (String, String, [Day; 2]) {
    (app.to_owned(), route.to_owned(), days)
}

/// Returns a name without digits, which could be taken for an ID.
fn name(number: usize) -> String {
    number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'k')).collect()
}

fn report(node: &Node) -> Value {
    node.run(0, &format!("{REPORT} -o json")).parse().unwrap()
}

fn app<'a>(report: &'a Value, name: &str) -> &'a Value {
    report["apps"].as_array().unwrap().iter().find(|app| app["app_id"] == name).unwrap()
}

fn texts<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap()).collect()
}

#[test]
fn each_app_that_got_worse_is_listed_once_with_its_worst_routes() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let failing = |number| [(240, 50, 0), (240, 50, if number == 7 { 9 } else { 5 })];
    let mut routes =
        Vec::from_iter((0..12).map(|number| route("failing", &format!("/{}", name(number)), failing(number))));
    routes.push(route("slower", "/cart", [(240, 100, 0), (240, 200, 0)]));
    routes.push(route("grown", "/old", [(960, 40, 0); 2]));
    routes.push(route("grown", "/export", [NONE, (240, 900, 0)]));
    routes.push(route("grown", "/ping", [NONE, (240, 40, 0)]));
    routes.extend((0..9).map(|number| route(&format!("little-{number}"), "", [(240, 100, 0), (240, 150, 0)])));
    routes.extend((0..11).map(|number| route(&format!("stopped-{number}"), "", [(24, 100, 0), NONE])));
    send(node, &routes);

    let worse = &report(node)["sections"][1];
    assert_eq!(texts(&worse["items"], "subject")[..4], ["failing", "grown", "slower", "little-0"]);
    assert_eq!(texts(&worse["items"], "status"), [["Worse"; 10], ["Stopped"; 10]].concat());
    assert_eq!(texts(&worse["items"][1]["routes"], "subject"), ["/export"]);
    let markdown = node.run(0, &format!("{REPORT} -o markdown"));
    for part in [
        "; 12 routes got worse, these 3 most:\n  - Worse: `/r` error rate 0.00% → 90.00%\n",
        "  - New: `/export` average 900.0 ms (the app had 40.0 ms)",
        "Not shown: 2 worse.",
        "Not shown: 1 stopped.",
    ] {
        assert!(markdown.contains(part), "{part}:\n{markdown}");
    }
    assert!(markdown.find("What got worse") < markdown.find("Incidents"), "{markdown}");
}

#[test]
fn the_tables_count_all_routes_and_keep_the_rows_with_problems() {
    // One ranking has all routes, or it takes several.
    for busy_apps in [1, 5] {
        let cluster = single(&[]);
        let node = &cluster.nodes[0];
        let mut routes = Vec::new();
        for (app, number) in (0..busy_apps).flat_map(|app| (0..203).map(move |number| (app, number))) {
            routes.push(route(&format!("busy-{app}"), &format!("/{}", name(number)), [(1, 50, 0), (25, 50, 0)]));
        }
        routes.extend((0..11).map(|number| route("small", &format!("/{}", name(number)), [(1, 50, 0); 2])));
        routes.push(route("small", "/broken", [(24, 50, 0), (24, 50, 10)]));
        routes.push(route("small", "", [(7, 50, 0); 2]));
        routes.push(route("busy-0", "/always-broken", [(2, 50, 10); 2]));
        send(node, &routes);

        let report = report(node);
        let small = app(&report, "small");
        assert_eq!((&small["route_count"], &small["count_without_route"]), (&json!(12), &json!(7)));
        assert_eq!(texts(&small["routes"], "route").len(), 12);
        assert_eq!(texts(&report["sections"][1]["items"][0]["routes"], "subject"), ["/broken"]);
        let busy = app(&report, "busy-0");
        assert_eq!((&busy["route_count"], &busy["count_without_route"]), (&json!(204), &json!(0)));
        assert_eq!(texts(&busy["routes"], "route").last(), Some(&"/always-broken"));
        let notes = report["notes"].to_string();
        let shown = 213 + 20 * (busy_apps - 1);
        assert!(notes.contains(&format!("The tables have {shown} of {} routes", 203 * busy_apps + 13)), "{notes}");
        assert!(notes.contains("7 requests without a route"), "{notes}");
    }
}

#[test]
fn an_app_beyond_the_busiest_is_in_the_tables_if_it_got_worse() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let mut routes = Vec::from_iter((0..202).map(|number| route(&name(number), "", [(1, 50, 0), (25, 50, 0)])));
    routes.push(route("small", "/pay", [(24, 50, 0), (24, 500, 0)]));
    send(node, &routes);
    let report = report(node);
    assert_eq!((texts(&report["apps"], "app_id").len(), &report["app_count"]), (201, &json!(203)));
    assert_eq!(texts(&app(&report, "small")["routes"], "route"), ["/pay"]);
    assert_eq!(texts(&report["sections"][1]["items"], "subject"), ["small"]);
}

#[test]
fn the_objective_of_a_prefix_does_not_deny_the_requests_of_an_app_with_its_own() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    send(node, &[route("shop-web", "", [(24, 50, 0); 2])]);
    node.run(0, "slo set --prefix shop- --objective 99");
    node.run(0, "slo set shop-web --objective 90");
    let markdown = node.run(0, &format!("{REPORT} -o markdown"));
    let unused = "- Unused: `shop-*` 99%: applies to no requests: its apps have none, or have their own objectives\n";
    assert!(markdown.contains(unused) && markdown.contains("- Met: `shop-web` 90%"), "{markdown}");
}
