//! Queries that name the labels of events, on scans that are computed from a list of events.

use crate::promql::{Budget, Columns, Minutes, Plan, PromqlError, Reading, Shape, Steps, render};
use crate::scan::Scan;
use crate::scan::accumulator::Reduction;
use hourmark_model::domain::{
    AppId, EventTime, Hour, LabelName, LabelValue, NS_PER_MS, Outcome, Resolution, ResponseTime, Rollup, SketchConfig,
};
use hourmark_scan::{RouteFilter, SeriesRollups};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const NAMES: [&str; 2] = ["version", "k8s.pod"];

/// The route, the values of [`NAMES`], the status and the response time in ms.
const EVENTS: [(&str, [&str; 2], u64, u64); 5] = [
    ("cart", ["v1", "p"], 200, 1000),
    ("cart", ["v2", "p"], 500, 2000),
    ("pay", ["v2", "q"], 200, 4000),
    ("pay", ["", "q"], 200, 3000),
    ("", ["v1", ""], 200, 5000),
];

fn scanned(scan: &Scan) -> Vec<SeriesRollups> {
    assert!(scan.labels.is_stored_with(&scan.routes));
    let mut groups: BTreeMap<&str, Rollup> = BTreeMap::new();
    for (route, values, status, ms) in EVENTS {
        let value = |name: &LabelName| values[usize::from(!name.is_version())];
        let group = match (&scan.routes, scan.labels.group()) {
            (RouteFilter::One(one), _) if one.as_str() != route => continue,
            _ if scan.labels.selected().iter().any(|one| one.value.as_str() != value(&one.name)) => continue,
            (RouteFilter::Each, _) => route,
            (_, group) => group.map_or("", value),
        };
        for group in BTreeSet::from(["", group]) {
            let times = std::iter::once(ResponseTime(ms * NS_PER_MS));
            let outcome = Outcome::new(Some(status), None);
            groups.entry(group).or_default().record_with(outcome, times, 0, &SketchConfig::default());
        }
    }
    let series = groups.into_iter().map(|(group, rollup)| SeriesRollups {
        app: AppId::new("a").unwrap(),
        route: LabelValue::new(group),
        rollups: vec![(0, rollup)],
    });
    series.collect()
}

/// Returns each series as the sorted values of its labels and its sample.
fn run(query: &str) -> Result<String, PromqlError> {
    let query = query.replace("ALL", "hourmark_requests_total").replace("ROUTES", "hourmark_route_requests_total");
    let plan = Plan::parse(&query.replace("TIMES", "hourmark_request_duration_seconds"))?;
    let minutes = Minutes { from: Some(Hour(0)), now: EventTime(600_000) };
    let columns = Columns::new(&plan, Steps::instant(600_000), Resolution::Hour, minutes)?;
    let set = |texts: [&str; 2]| BTreeSet::from(texts.map(|text| LabelValue::new(text).unwrap()));
    let values =
        NAMES.iter().zip([["v1", "v2"], ["p", "q"]]).map(|(name, values)| (name.parse().unwrap(), set(values)));
    let values = BTreeMap::from_iter(values);
    let mut read = Vec::new();
    for one in &plan.reads {
        let (mut reading, whole) = Reading::begin(one, &columns, None, &SketchConfig::default(), Budget::default())?;
        let whole = whole.unwrap();
        for pass in one.requests.clone().unwrap().among(&set(NAMES)).passes(&values)? {
            let scan = reading.begin_pass(pass, &whole).unwrap();
            for found in scanned(&scan) {
                if scan.reduction == Reduction::Totals {
                    reading.add_totals(&found.rollups);
                } else {
                    reading.add(&found)?;
                }
            }
        }
        read.push(reading.finish()?.0);
    }
    let body = render(&plan, &columns, (read, Budget::default()), Shape::Instant, Vec::new(), None)?;
    let body: Value = serde_json::from_str(&body).unwrap();
    let series = body["data"]["result"].as_array().unwrap().iter().map(|series| {
        let mut values: Vec<&str> = series["metric"].as_object().unwrap().values().filter_map(Value::as_str).collect();
        values.sort_unstable();
        format!("{}={}", values.join("/"), series["value"][1].as_str().unwrap())
    });
    Ok(series.collect::<Vec<_>>().join(" "))
}

#[test]
fn labels_select_and_divide_events_exactly() {
    for (query, expected) in [
        ("sum by (version) (increase(ALL[5m]))", "=1 v1=2 v2=2"),
        ("sum by (version) (2 * sum without (status) (increase(ALL[5m])))", "=2 v1=4 v2=4"),
        ("sum by (version) (increase(ALL{outcome='error'}[5m]))", "=0 v1=0 v2=1"),
        ("sum by (version) (increase(ALL{version='v2'}[5m]))", "v2=2"),
        ("sum(increase(ALL{version!='v2'}[5m]))", "=3"),
        ("sum(increase(ALL{version=~'v.'}[5m]))", "=4"),
        ("increase(ALL{version!~'v.'}[5m])", "a/error=0 200/a/ok=1"),
        (r#"sum by ("k8s.pod") (increase(ALL{version=~".*"}[5m]))"#, "=1 p=2 q=2"),
        ("sum by (route, version) (increase(ROUTES[5m]))", "cart/v1=1 cart/v2=1 pay=1 pay/v2=1"),
        ("sum by (version) (increase(ROUTES{route='pay'}[5m]))", "=1 v2=1"),
        ("sum by (route, cluster) (increase(ROUTES{job=''}[5m]))", "cart=2 pay=2"),
        ("sum(increase(ALL{job='x'}[5m]))", ""),
        ("histogram_quantile(1, sum by (le, job, version) (rate(TIMES[5m])))", "=3 v1=5 v2=4"),
        ("histogram_sum(sum by (app_id) (increase(TIMES{version!='v1'}[5m])))", "a=9"),
        ("histogram_sum(increase(TIMES[5m])) and on (version) rate(ALL{status='500'}[5m])", "a/v2=6"),
        ("sum by (version) (increase(ALL{status=~'5..'}[5m]))", "=0 v1=0 v2=1"),
        ("sum(increase(ALL{version='v1', status='500'}[5m]))", "=0"),
        ("sum(increase(ALL{version='v3', status='500'}[5m]))", ""),
        ("sum by (version) (increase(TIMES_sum[5m])) / sum by (version) (increase(TIMES_count[5m]))", "=3 v1=3 v2=3"),
        ("sum(increase(TIMES_sum{version!='v1'}[5m]))", "=9"),
        ("absent_over_time(ALL{version='v3'}[5m])", "v3=1"),
        (r#"sum(increase(ALL{version="v2", "k8s.pod"="p"}[5m]))"#, "=1"),
        (r#"sum by (version) (increase(ALL{"k8s.pod"="q"}[5m]))"#, "=1 v2=1"),
        (r#"sum(increase(ALL{version=~"v.", "k8s.pod"=~"p|q"}[5m]))"#, "=3"),
        (r#"sum(increase(ALL{version!="v1", "k8s.pod"!="p"}[5m]))"#, "=2"),
        (r#"sum by (version, "k8s.pod") (increase(ALL[5m]))"#, "p/v1=1 p/v2=1 q=1 q/v2=1 v1=1"),
        (r#"sum by (version) (increase(ALL{"k8s.pod"!="p"}[5m]))"#, "=1 v1=1 v2=1"),
        (r#"histogram_sum(sum by (version, "k8s.pod") (increase(TIMES[5m])))"#, "p/v1=1 p/v2=2 q=3 q/v2=4 v1=5"),
    ] {
        assert_eq!(run(query).unwrap(), expected, "{query}");
    }
}

#[test]
fn other_combinations_and_too_many_scans_or_names_are_errors() {
    let names: Vec<String> = (0..65).map(|number| format!("n{number}")).collect();
    let many_names = format!("sum by ({}) (rate(ALL[5m]))", names.join(","));
    for (query, expected) in [
        (r#"sum by ("k8s.pod") (rate(ROUTES[5m]))"#, "route with k8s.pod"),
        (many_names.as_str(), "more than 64 labels"),
    ] {
        assert!(run(query).unwrap_err().to_string().contains(expected), "{query}");
    }
    let plan = Plan::parse("sum by (version) (rate(hourmark_route_requests_total[5m]))").unwrap();
    let versions: BTreeSet<_> = names.iter().map(|name| LabelValue::new(name).unwrap()).collect();
    assert!(plan.reads[0].requests.as_ref().unwrap().passes(&[(LabelName::version(), versions)].into()).is_err());
}
