//! Which route a call is attributed to.

use super::workers::child;
use super::{read, resource};
use crate::Rules;
use hourmark_model::domain::{CALL_SITE_LABEL, CallSite, HistogramPeriod, Minute, OtlpSettings};
use hourmark_model::format::Batch;
use serde_json::{Value, json};

fn request(id: u64, parent: u64, route: &str) -> Value {
    child(id, (2, parent, 0, &[]), &json!({"http.method": "GET", "http.route": route}))
}

fn internal(id: u64, parent: u64) -> Value {
    child(id, (1, parent, 0, &[]), &json!({}))
}

fn query(id: u64, parent: u64) -> Value {
    child(id, (3, parent, 0, &[]), &json!({"db.system": "mysql", "db.statement": "SELECT * FROM items"}))
}

/// Returns the route of each call, or `?` if it is unattributed.
fn routes(apps: &[(&str, &[Value])], rules: &Rules) -> Vec<String> {
    let resources = apps.iter().map(|(app, spans)| resource(&json!({"service.name": app}), spans));
    let decoded = read(&Vec::from_iter(resources), rules);
    let batch = Batch::decode(&decoded.batches[0].2).unwrap();
    let mut routes = Vec::new();
    batch.for_each_app_with_labels(|app, _, _, sets| {
        for set in sets.iter().filter(|_| app.ends_with('\x1f')) {
            let site = batch.labels().of(*set).find(|(name, _)| *name == CALL_SITE_LABEL);
            routes.push(site.map_or("?", |(_, value)| CallSite::parse(value).unwrap().route).to_owned());
        }
    });
    routes
}

#[test]
fn a_call_belongs_to_its_nearest_request_in_any_order() {
    for (mut spans, expected) in [
        (vec![query(2, 1), request(1, 0, "/orders")], "GET /orders"),
        (vec![query(4, 3), internal(3, 2), internal(2, 1), request(1, 9, "/orders")], "GET /orders"),
        (vec![query(3, 2), request(1, 0, "/orders")], "?"),
        (vec![query(4, 3), internal(3, 2), internal(2, 3)], "?"),
        (vec![query(2, 1), internal(1, 0)], ""),
    ] {
        for _ in 0..2 {
            assert_eq!(routes(&[("caller", &spans)], &Rules::default()), [expected], "{spans:?}");
            spans.reverse();
        }
    }
}

#[test]
fn a_call_never_gets_the_route_of_another_app() {
    let apps: [(_, &[Value]); 2] = [("gateway", &[request(1, 0, "/secret")]), ("caller", &[query(2, 1)])];
    assert_eq!(routes(&apps, &Rules::default()), ["?"]);
}

#[test]
fn the_calls_of_an_excluded_request_belong_to_no_route() {
    let rules = Rules { exclude: vec!["GET /ready".parse().unwrap()], ..Rules::default() };
    assert_eq!(routes(&[("caller", &[query(2, 1), request(1, 0, "/ready")])], &rules), [""]);
}

#[test]
fn the_http_spans_of_an_app_with_histograms_do_not_count_and_keep_their_calls() {
    let histograms = vec![HistogramPeriod::new("call*", Minute(0))];
    let rules = Rules { cluster: OtlpSettings { histograms, ..OtlpSettings::default() }.into(), ..Rules::default() };
    let rpc = child(3, (2, 0, 0, &[]), &json!({"rpc.method": "Cart/Add"}));
    let spans = [query(2, 1), request(1, 0, "/orders"), rpc];
    assert_eq!(routes(&[("caller", &spans)], &rules), ["GET /orders"]);

    let resources = ["caller", "other"].map(|app| resource(&json!({"service.name": app}), &spans));
    let mut requests = read(&resources, &rules).names();
    requests.retain(|name| !name.contains('\x1f'));
    assert_eq!(requests, ["caller|Cart/Add|0|ok", "other|Cart/Add|0|ok", "other|GET /orders|0|ok"]);
}
