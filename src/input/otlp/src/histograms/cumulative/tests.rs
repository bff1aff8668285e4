//! Exports of cumulative points against a table in memory. The tests of `hourmark-prometheus` have the scrapes.

use super::stored;
use super::subtraction::Subtraction;
use crate::histograms::tests::switched;
use crate::histograms::{Export, Flaw, Samples as _, survey};
use crate::{Encoding, Rules};
use bytes::Bytes;
use hourmark_model::domain::{EventTime, Minute};
use hourmark_model::format::{Address, golden};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const BEGIN_S: u64 = 1_795_348_800;

struct Table {
    rules: Rules,
    values: BTreeMap<Address, Bytes>,
    has_room: bool,
    /// The seconds, the requests and the total time in ms of each point that has counted.
    counted: Vec<(std::ops::Range<u64>, u64, f64)>,
    lost: BTreeMap<Flaw, u64>,
    rounds: usize,
}

impl Table {
    fn new() -> Table {
        let rules = Rules { stores_points: true, ..switched(Minute::at(EventTime(BEGIN_S * 1000))) };
        Table { rules, values: BTreeMap::new(), has_room: true, counted: Vec::new(), lost: BTreeMap::new(), rounds: 0 }
    }

    fn send(&mut self, body: &Value) {
        let export = Export { message: body.to_string().into(), encoding: Encoding::Json };
        let mut pending = survey(&export.message, Encoding::Json, &self.rules).unwrap().addresses;
        while !pending.is_empty() {
            let find = |address| self.values.get(address).cloned().or(self.has_room.then(Bytes::new));
            let values = pending.iter().map(|address| (*address, find(address))).collect();
            let times = [EventTime(BEGIN_S * 1000), EventTime((BEGIN_S + 200_000) * 1000)];
            let mut subtraction = Subtraction::new(&self.rules, times, values).unwrap();
            export.add_to(&mut subtraction).unwrap();
            let round = subtraction.finish();
            for change in round.changes {
                let value = self.values.entry(change.address).or_default();
                *value = change.apply(value).unwrap().into();
            }
            for point in round.collected.points {
                let [start, end] = [point.interval_ns.start, point.interval_ns.end]
                    .map(|ns| (ns / 1_000_000_000).saturating_sub(BEGIN_S));
                self.counted.push((start..end, point.distribution.count, point.distribution.sum_ns.unwrap() / 1e6));
            }
            round
                .collected
                .losses
                .iter()
                .for_each(|(lost, requests)| *self.lost.entry(lost.flaw).or_default() += requests);
            pending.retain(|address| !round.finished.contains(address));
            self.rounds += 1;
        }
    }

    fn count(&self) -> u64 {
        self.counted.iter().map(|(_, count, _)| count).sum()
    }
}

fn ns(second: i64) -> u64 {
    BEGIN_S.saturating_add_signed(second) * 1_000_000_000
}

/// The requests take 5 ms, 15 ms and 30 ms.
fn point(route: &str, start: i64, end: i64, counts: [u64; 3]) -> Value {
    json!({
        "startTimeUnixNano": ns(start), "timeUnixNano": ns(end), "count": counts.iter().sum::<u64>(),
        "sum": 5 * counts[0] + 15 * counts[1] + 30 * counts[2], "explicitBounds": [10, 25], "bucketCounts": counts,
        "attributes": [{"key": "http.route", "value": {"stringValue": route}}],
    })
}

fn export_of(instance: Option<&str>, name: &str, kind: &str, points: &[Value]) -> Value {
    let pairs = [("service.name", Some("shop")), ("service.instance.id", instance)];
    let attributes = Vec::from_iter(
        pairs.iter().filter_map(|(key, value)| Some(json!({"key": key, "value": {"stringValue": (*value)?}}))),
    );
    let metric = json!({"name": name, "unit": "ms", kind: {"aggregationTemporality": 2, "dataPoints": points}});
    json!({"resourceMetrics": [{"resource": {"attributes": attributes}, "scopeMetrics": [{"metrics": [metric]}]}]})
}

fn export(points: &[Value]) -> Value {
    export_of(Some("pod-1"), "http.server.duration", "histogram", points)
}

#[test]
fn a_lost_export_heals_and_repeated_or_older_ones_add_nothing() {
    let mut table = Table::new();
    for (end, counts) in
        [(60, [4, 0, 0]), (60, [4, 0, 0]), (180, [5, 2, 0]), (120, [5, 1, 0]), (240, [5, 2, 0]), (300, [5, 2, 1])]
    {
        table.send(&export(&[point("/a", 10, end, counts)]));
    }
    assert_eq!(table.counted, [(10..60, 4, 20.0), (60..180, 3, 35.0), (240..300, 1, 30.0)]);
    assert!(table.lost.is_empty());
}

#[test]
fn an_old_stream_counts_from_its_second_point_and_loses_only_its_share_of_the_period() {
    let mut table = Table::new();
    table.send(&export(&[point("/a", -3540, 60, [3600, 0, 0])]));
    table.send(&export(&[point("/a", -3540, 120, [3660, 0, 0]), point("/first-error", -3540, 120, [0, 1, 0])]));
    assert_eq!((table.count(), &table.lost), (61, &[(Flaw::Unproven, 60)].into()));
}

#[test]
fn few_requests_from_before_the_period_do_not_count_because_spans_may_have() {
    let mut table = Table::new();
    table.send(&export(&[point("/a", -3540, 60, [60, 0, 0])]));
    assert_eq!(table.count(), 0);
}

#[test]
fn the_young_stream_of_failures_does_not_count_without_the_older_one_of_successes() {
    for (start, flaw) in [(-3540, Flaw::Unproven), (-40, Flaw::BesideSpans)] {
        let mut table = Table::new();
        std::sync::Arc::make_mut(&mut table.rules.cluster).histograms[0].is_automatic = true;
        table.send(&export(&[point("/a", start, 120, [3600, 0, 0]), point("/error", 30, 120, [0, 3, 0])]));
        assert_eq!((table.count(), Vec::from_iter(table.lost.keys())), (0, vec![&flaw]));
        table.send(&export(&[point("/a", start, 180, [3660, 0, 0]), point("/error", 30, 180, [0, 4, 0])]));
        assert_eq!(table.count(), 61);
    }
}

#[test]
fn pods_with_one_resource_and_a_restart_all_count() {
    for instance in [None, Some("pod-1")] {
        let mut table = Table::new();
        for (start, end, count) in
            [(1, 60, 500), (2, 61, 7), (1, 120, 900), (2, 121, 9), (130, 190, 1000), (1, 125, 901)]
        {
            table.send(&export_of(
                instance,
                "http.server.duration",
                "histogram",
                &[point("/a", start, end, [count, 0, 0])],
            ));
        }
        assert_eq!((table.count(), table.lost.len()), (901 + 9 + 1000, 0));
    }
}

#[test]
fn a_restarted_collector_does_not_repeat_what_it_scrapes() {
    let mut table = Table::new();
    for (start, end, count) in [(10, 10, 5000), (10, 25, 5010), (40, 55, 5030)] {
        table.send(&export_of(
            Some("cart:80"),
            "http_request_duration_seconds",
            "histogram",
            &[point("/a", start, end, [count, 0, 0])],
        ));
    }
    assert_eq!(table.count(), 30);
}

#[test]
fn a_stream_that_a_collector_renames_does_not_count_its_lifetime_again() {
    let mut table = Table::new();
    for (route, end, count) in [("/a", 60, 500), ("/a", 600, 5000), ("/b", 660, 5100), ("/b", 720, 5107)] {
        table.send(&export(&[point(route, 0, end, [count, 0, 0])]));
    }
    assert_eq!((table.count(), table.lost.keys().next()), (5007, Some(&Flaw::Unproven)));
}

#[test]
fn an_exponential_histogram_can_gain_buckets_and_become_coarser() {
    let mut table = Table::new();
    let points = [
        (60, 1, 2, json!([3, 4]), 20.0),
        (120, 1, 1, json!([1, 3, 5]), 25.0),
        (180, 0, 0, json!([1, 8, 0, 0, 2]), 65.0),
    ];
    for (end, scale, offset, counts, sum) in points {
        let count: u64 = counts.as_array().unwrap().iter().filter_map(Value::as_u64).sum();
        let point = json!({
            "startTimeUnixNano": ns(0), "timeUnixNano": ns(end), "count": count, "sum": sum, "scale": scale,
            "positive": {"offset": offset, "bucketCounts": counts},
        });
        table.send(&export_of(Some("pod-1"), "http.server.duration", "exponentialHistogram", &[point]));
    }
    assert_eq!(table.counted, [(0..60, 7, 20.0), (60..120, 2, 5.0), (120..180, 2, 40.0)]);
}

#[test]
fn a_flawed_stream_loses_each_request_once() {
    let mut table = Table::new();
    for (end, count) in [(60, 10), (120, 25), (120, 25)] {
        table.send(&export(&[json!({"startTimeUnixNano": ns(0), "timeUnixNano": ns(end), "count": count, "sum": 1})]));
    }
    assert_eq!(table.lost, [(Flaw::NoBuckets, 25)].into());
}

#[test]
fn without_room_the_recent_requests_are_lost() {
    let mut table = Table { has_room: false, ..Table::new() };
    table.send(&export(&[point("/a", 0, 120, [50, 0, 0])]));
    assert_eq!((table.count(), table.lost, table.values.len()), (0, [(Flaw::NoRoom, 25)].into(), 0));
}

#[test]
fn a_point_from_the_future_does_not_hide_the_later_ones() {
    let mut table = Table::new();
    for (end, count) in [(60, 1), (900_000, 2), (180, 3)] {
        table.send(&export(&[point("/a", 0, end, [count, 0, 0])]));
    }
    assert_eq!(table.counted, [(0..60, 1, 5.0), (60..180, 2, 10.0)]);
}

#[test]
fn a_process_with_more_than_a_batch_of_requests_counts_in_several_rounds() {
    let mut table = Table::new();
    table.send(&export(&Vec::from_iter((0..1000).map(|route| point(&format!("/{route}"), 0, 60, [50, 50, 50])))));
    assert!(table.rounds > 1);
    assert_eq!((table.count(), table.lost.len()), (150_000, 0));
    assert!(table.counted.iter().all(|(times, ..)| *times == (0..60)));
}

#[test]
fn the_layout_never_changes() {
    let mut table = Table::new();
    for (end, counts) in [(60, [400, 0, 1]), (120, [410, 3, 1]), (180, [300, 0, 0])] {
        table.send(&export(&[point("/a", 0, end, counts), point(&format!("/{end}"), 0, end, [1, 0, 0])]));
    }
    let (address, value) = table.values.pop_first().unwrap();
    golden::check("stored-points", &[&address.to_bytes()[..], &value].concat());
    assert_eq!(stored::encode(&stored::decode(&value).unwrap()), value);
}

proptest! {
    #[test]
    fn any_order_repetition_and_regrouping_of_exports_counts_the_highest_points(
        rises in prop::collection::vec(prop::array::uniform3(prop::array::uniform3(0..200u64)), 1..5),
        deliveries in prop::collection::vec((any::<prop::sample::Index>(), 1..8u8), 1..20),
    ) {
        let mut totals = [[0; 3]; 3];
        let exports = Vec::from_iter(rises.iter().map(|rise| {
            totals.as_flattened_mut().iter_mut().zip(rise.as_flattened()).for_each(|(total, rise)| *total += rise);
            totals
        }));
        let mut table = Table::new();
        let mut highest = [0; 3];
        for (index, routes) in deliveries {
            let place = index.index(exports.len());
            let routes = Vec::from_iter((0..3).filter(|route| routes >> route & 1 == 1));
            let of_route = |route: &usize| point(&format!("/{route}"), 0, 60 * (place as i64 + 1), exports[place][*route]);
            table.send(&export(&Vec::from_iter(routes.iter().map(of_route))));
            routes.iter().for_each(|route| highest[*route] = highest[*route].max(exports[place][*route].iter().sum()));
            prop_assert_eq!(table.count(), highest.iter().sum::<u64>());
        }
        prop_assert!(table.lost.is_empty());
    }
}
