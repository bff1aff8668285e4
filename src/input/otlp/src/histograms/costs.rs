//! An export takes the rows that its buckets need, whatever it claims, and they have all of its requests.

use super::collected::collect;
use super::export::Piece;
use super::survey::survey;
use super::tests::switched;
use crate::Encoding;
use hourmark_model::domain::{Minute, Outcome, Quantile, Rollup, SketchConfig};
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::Sink;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const START: Minute = Minute(29_922_480);
const BOUNDS: [f64; 14] = [5., 10., 25., 50., 75., 100., 250., 500., 750., 1000., 2500., 5000., 7500., 10_000.];

/// The share of each bucket in 10,000 requests.
const SHARES: [u64; 15] = [500, 1400, 3500, 2600, 950, 450, 520, 70, 7, 2, 1, 0, 0, 0, 0];

fn point(route: &str, [start_s, end_s]: [u64; 2], counts: &[u64]) -> Value {
    let ns = |seconds: u64| ((u64::from(START.0) * 60 + seconds) * 1_000_000_000).to_string();
    let count: u64 = counts.iter().sum();
    json!({
        "startTimeUnixNano": ns(start_s), "timeUnixNano": ns(end_s), "count": count, "sum": count * 36,
        "explicitBounds": BOUNDS, "bucketCounts": counts, "attributes": [{"key": "http.route", "value": {"stringValue": route}}],
    })
}

fn metric(points: Vec<Value>) -> Value {
    json!({"name": "http.server.duration", "unit": "ms", "histogram": {"aggregationTemporality": 1, "dataPoints": points}})
}

fn export_of(metrics: Vec<Value>) -> Vec<u8> {
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]});
    json!({"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": metrics}]}]}).to_string().into()
}

fn pieces_of(points: Vec<Value>) -> Vec<Arc<Piece>> {
    Piece::all_of(&Arc::new(collect(&export_of(vec![metric(points)]), Encoding::Json, &switched(START)).unwrap()))
}

/// Returns the number of rows, and the rollup of each minute.
fn stored(pieces: &[Arc<Piece>]) -> (usize, Vec<Rollup>) {
    let (mut rows, mut minutes, config) = (0, BTreeMap::<_, Rollup>::new(), SketchConfig::default());
    for piece in pieces {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        assert!(piece.write(&mut sink).is_empty());
        let bytes = sink.finish().0.remove(0).2;
        let batch = Batch::decode(&bytes).unwrap();
        assert!(batch.rows() as u64 <= piece.rows && (!Batch::has_weights(&bytes) || batch.repetitions().is_empty()));
        rows += batch.rows();
        batch.for_each_app_with_details(|_, events, details| {
            for (row, ((time, value), detail)) in events.iter().zip(details).enumerate() {
                let count = batch.repetitions().get(row).map_or(detail.weight.0.into(), |count| count.0);
                minutes.entry(Minute::at(*time)).or_default().record_copies(
                    Outcome::UNKNOWN,
                    *value,
                    count,
                    false,
                    &config,
                );
            }
        });
    }
    (rows, minutes.into_values().collect())
}

#[test]
fn each_minute_has_the_count_and_the_percentiles_of_single_events() {
    let points = || Vec::from_iter((0..10).map(|route| point(&format!("/r{route}"), [20, 80], &SHARES)));
    let collected = Arc::new(collect(&export_of(vec![metric(points())]), Encoding::Json, &switched(START)).unwrap());
    let ((single_rows, single), (rows, repeated)) =
        (stored(&[Piece::whole(&collected).unwrap()]), stored(&pieces_of(points())));
    assert!(single_rows == 100_000 && rows < 4500, "{rows}");
    assert_eq!(repeated.len(), 2);
    let quantiles = [0.1, 0.5, 0.9, 0.95, 0.99, 0.999].map(|q| Quantile::new(q).unwrap());
    for (single, repeated) in single.iter().zip(&repeated) {
        assert!(single.count().abs_diff(repeated.count()) < 30);
        let [single, repeated] =
            [single, repeated].map(|rollup| rollup.quantiles(&quantiles, &SketchConfig::default()));
        for (single, repeated) in single.iter().zip(&repeated) {
            // Each estimate can be a hundredth off, and a quantile beside an edge can jump over the bin that values keep clear.
            assert!((repeated.value_ms / single.value_ms - 1.0).abs() < 0.1, "{single:?} {repeated:?}");
        }
    }
    assert!(repeated.iter().map(Rollup::sum_ns).sum::<u128>().abs_diff(3_600_000_000_000) < 10_000);
}

#[test]
fn more_requests_than_a_batch_can_count_take_several_pieces() {
    let pieces = pieces_of(vec![point("/busy", [0, 3600], &SHARES.map(|share| share * 10_000)); 700]);
    let (rows, minutes) = stored(&pieces);
    assert_eq!(minutes.iter().map(Rollup::count).sum::<u64>(), 70_000_000_000);
    assert!(rows <= 700 * 11 * 16, "{rows}");
}

#[test]
fn many_long_points_fill_one_minute_for_each_slice() {
    for (points, length_s, minute_count) in [(17u32, 3600, 60), (18, 3600, 8), (200, 300, 5)] {
        let (_, minutes) = stored(&pieces_of(vec![point("/", [0, length_s], &SHARES); points as usize]));
        assert_eq!(minutes.len(), minute_count, "{points} points");
        assert_eq!(minutes.iter().map(Rollup::count).sum::<u64>(), u64::from(points) * 10_000);
        let sum_ns: u128 = minutes.iter().map(Rollup::sum_ns).sum();
        assert!(sum_ns.abs_diff(u128::from(points) * 360_000_000_000) < 1_000_000, "{sum_ns}");
    }
}

#[test]
fn a_route_of_megabytes_is_named_once() {
    // Naming it for each request would take hours.
    let points = vec![point(&"/x".repeat(2 << 20), [0, 60], &SHARES.map(|share| share * 19))];
    let collected = Arc::new(collect(&export_of(vec![metric(points)]), Encoding::Json, &switched(START)).unwrap());
    assert_eq!(stored(&[Piece::whole(&collected).unwrap()]).0, 190_000);
}

#[test]
fn only_histograms_with_points_count_against_their_limit() {
    let surveyed = |metric| survey(&export_of(vec![metric; 16_385]), Encoding::Json, &switched(START));
    assert!(!surveyed(metric(Vec::new())).unwrap().has_switched_points());
    assert!(surveyed(metric(vec![json!({})])).unwrap_err().to_string().contains("16,384 request histograms"));
}

proptest! {
    #[test]
    fn any_interval_keeps_every_request_and_stays_within_its_rows(
        start_s in 0u64..120,
        length_s in prop_oneof![Just(0), 0u64..130, 0u64..3600],
        counts in prop::array::uniform15(prop_oneof![Just(0), 1u64..20, 1u64..6_000_000]),
    ) {
        let count: u64 = counts.iter().sum();
        prop_assume!(count > 0);
        let (rows, minutes) = stored(&pieces_of(vec![point("/", [start_s, start_s + length_s], &counts)]));
        prop_assert_eq!(minutes.iter().map(Rollup::count).sum::<u64>(), count);
        prop_assert!(rows <= 4096, "{rows}");
    }
}
