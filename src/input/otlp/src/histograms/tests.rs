//! The conversion of points, and the limits of an export. `tests/e2e/histograms.rs` has the recordings of real senders.

use super::collected::collect;
use super::export::Piece;
use super::flaw::Flaw;
use super::point::{Exemplar, Exponential, Point};
use super::survey::survey;
use super::values::Value;
use crate::{Encoding, Rules};
use hourmark_model::domain::{
    BucketBounds, HistogramPeriod, Minute, OtlpSettings, Outcome, OutcomeKind, Quantile, ResponseTime, Rollup,
    SketchConfig, Statistic,
};
use hourmark_model::format::{Batch, BatchBuilder, WEIGHTED_BATCH_BYTES_MAX};
use hourmark_readers::Sink;
use proptest::prelude::*;
use serde_json::json;
use std::num::NonZeroU16;
use std::sync::Arc;

const MINUTE_NS: u64 = 60_000_000_000;
const START: Minute = Minute(29_922_480);
const START_NS: u64 = START.0 as u64 * MINUTE_NS;

/// OpenTelemetry's default bounds, in ms.
const BOUNDS: [f64; 14] = [5., 10., 25., 50., 75., 100., 250., 500., 750., 1000., 2500., 5000., 7500., 10_000.];

/// How a sender describes its requests.
#[derive(Debug, Clone, Copy)]
struct Sender {
    /// `None` for [`BOUNDS`].
    scale: Option<i32>,
    has_min: bool,
    has_max: bool,
    exemplars: usize,
}

impl Sender {
    fn bucket_of(self, ns: u64) -> i32 {
        let ms = ns as f64 / 1e6;
        match self.scale {
            Some(scale) => (ms.log2() * f64::from(scale).exp2()).ceil() as i32 - 1,
            None => BOUNDS.partition_point(|bound| *bound < ms) as i32,
        }
    }

    fn point(self, requests: &[u64]) -> Point<'static> {
        let ms = |ns: &u64| *ns as f64 / 1e6;
        let buckets = || requests.iter().map(|ns| self.bucket_of(*ns));
        let offset = self.scale.map_or(0, |_| buckets().min().unwrap());
        let mut counts = vec![0; self.scale.map_or(BOUNDS.len(), |_| (buckets().max().unwrap() - offset) as usize) + 1];
        buckets().for_each(|bucket| counts[(bucket - offset) as usize] += 1);
        let exemplar = |ns| Exemplar { value: Some(ms(ns)), time_ns: START_NS, ..Exemplar::default() };
        Point {
            start_ns: START_NS,
            end_ns: START_NS + MINUTE_NS,
            count: requests.len() as u64,
            sum: Some(ms(&requests.iter().sum())),
            min: requests.iter().min().map(ms).filter(|_| self.has_min),
            max: requests.iter().max().map(ms).filter(|_| self.has_max),
            counts,
            bounds: self.scale.map_or(BOUNDS.to_vec(), |_| Vec::new()),
            exponential: self.scale.map(|scale| Exponential { scale, offset, ..Exponential::default() }),
            exemplars: requests.iter().take(self.exemplars).map(exemplar).collect(),
            ..Point::default()
        }
    }

    fn convert(self, requests: &[u64], weight: u16) -> (Vec<Value>, BucketBounds) {
        let (distribution, bounds) = self.point(requests).distribution(1e6).unwrap();
        let values = distribution.values(NonZeroU16::new(weight).unwrap());
        assert!(values.len() as u64 <= distribution.count / u64::from(weight) + distribution.extra_values());
        (values, bounds)
    }
}

fn senders() -> impl Strategy<Value = Sender> {
    (prop::option::of(-1..=6), any::<bool>(), any::<bool>(), 0..4usize)
        .prop_map(|(scale, has_min, has_max, exemplars)| Sender { scale, has_min, has_max, exemplars })
}

/// Response times from 0.1 ms to 10 minutes. They may all be equal, and may lie on a bound.
fn requests() -> impl Strategy<Value = Vec<u64>> {
    let around = |(center, spread): (f64, f64)| {
        let usual = (-1.0..1.0).prop_map(move |step: f64| (center + spread * step).exp() as u64);
        prop::collection::vec(prop_oneof![50 => usual, 1 => Just(250_000_000)], 1..200)
    };
    (15.0..24.0, prop_oneof![Just(0.0), 0.0..3.0]).prop_flat_map(around)
}

fn each_request(values: &[Value]) -> Vec<u64> {
    values.iter().flat_map(|value| std::iter::repeat_n(value.time.0, value.count.get() as usize)).collect()
}

fn sorted(mut values: Vec<u64>) -> Vec<u64> {
    values.sort_unstable();
    values
}

#[test]
fn a_limit_on_an_edge_of_the_buckets_is_exact() {
    let requests: Vec<u64> = (0..12_000).map(|number| 20_000_000 + number * number * 2).collect();
    let sender = Sender { scale: None, has_min: false, has_max: false, exemplars: 0 };
    let ((values, bounds), sketch) = (sender.convert(&requests, 1), SketchConfig::default());
    let mut rollup = Rollup::default();
    rollup.record_with(Outcome::UNKNOWN, each_request(&values).into_iter().map(ResponseTime), 0, &sketch);
    rollup.mark_buckets(&bounds.into());
    let truth = requests.partition_point(|ns| *ns < 250_000_000) as u64;
    let on_edge = rollup.below(ResponseTime(250_000_000), &sketch);
    assert_eq!([on_edge.low, on_edge.count, on_edge.high], [truth; 3]);
    let beside = rollup.below(ResponseTime(200_000_000), &sketch);
    assert!(beside.low < beside.high);

    let other = BucketBounds::new(2.0, 100.0, 200.0).unwrap().with_edges_ns(Some([100_000_000, 200_000_000]));
    rollup.mark_buckets(&other.into());
    assert!(rollup.below(ResponseTime(250_000_000), &sketch).low < truth, "the other sender lacks this edge");
}

#[test]
fn the_bounds_of_a_percentile_and_of_a_share_are_the_edges_of_their_bucket() {
    // The default buckets of Express, in ms.
    let point = Point {
        start_ns: START_NS,
        end_ns: START_NS + MINUTE_NS,
        count: 1000,
        sum: Some(32_000.0),
        bounds: vec![3.0, 30.0, 100.0, 300.0, 1500.0, 10_000.0],
        counts: vec![0, 550, 446, 4, 0, 0, 0],
        ..Point::default()
    };
    let (distribution, bounds) = point.distribution(1e6).unwrap();
    let sketch = SketchConfig::default();
    let mut rollup = Rollup::default();
    let events = each_request(&distribution.values(NonZeroU16::MIN));
    rollup.record_with(Outcome::UNKNOWN, events.into_iter().map(ResponseTime), 0, &sketch);
    rollup.mark_buckets(&bounds.into());
    for (statistic, expected) in [
        (Statistic::Quantile(Quantile::new(0.95).unwrap()), [30.0, 100.0]),
        (Statistic::Quantile(Quantile::MEDIAN), [3.0, 30.0]),
        (Statistic::Below(50_000_000), [0.55, 0.996]),
        (Statistic::Below(100_000_000), [0.996, 0.996]),
        (Statistic::Apdex(30_000_000), [0.773, 0.775]),
    ] {
        let found = statistic.of(&rollup, &sketch);
        assert_eq!([found.low, found.high], expected, "{statistic:?}");
    }
}

proptest! {
    #[test]
    fn the_count_the_sum_the_extremes_the_exemplars_and_every_bucket_survive(
        sender in senders(), requests in requests(), weight in prop_oneof![3 => Just(1u16), 1 => 2..40u16],
    ) {
        let (values, _) = sender.convert(&requests, weight);
        for (place, ns) in requests.iter().enumerate().take(sender.exemplars) {
            let found: Vec<_> = values.iter().filter(|value| value.exemplar == Some(place)).collect();
            prop_assert_eq!(found.iter().map(|value| (value.time.0, value.count.get())).collect::<Vec<_>>(), [(*ns, 1)]);
        }
        let (made, real) = (sorted(each_request(&values)), sorted(requests));
        prop_assert_eq!(made.len(), real.len());
        for (made, real) in made.iter().zip(&real) {
            // An edge is rounded to a nanosecond.
            let near = sender.bucket_of(made.saturating_sub(1).max(1))..=sender.bucket_of(made + 1);
            prop_assert!(near.contains(&sender.bucket_of(*real)), "{made} for {real}");
        }
        prop_assert!(made.iter().sum::<u64>().abs_diff(real.iter().sum()) <= u64::from(weight));
        prop_assert!(!sender.has_min || made.first() == real.first());
        prop_assert!(!sender.has_max || made.last() == real.last());
    }

    #[test]
    fn the_bounds_of_mixed_apps_contain_the_true_statistics(
        apps in prop::collection::vec((prop::option::weighted(0.7, senders()), requests()), 1..4),
        limit_ns in (13.0..27.0).prop_map(|power: f64| power.exp() as u64),
    ) {
        let sketch = SketchConfig::default();
        let mut total = Rollup::default();
        for (sender, requests) in &apps {
            let converted = sender.map(|sender| sender.convert(requests, 1));
            let stored = converted.as_ref().map_or(requests.clone(), |(values, _)| each_request(values));
            let mut rollup = Rollup::default();
            rollup.record_with(Outcome::new(Some(200), None), stored.into_iter().map(ResponseTime), 0, &sketch);
            converted.into_iter().for_each(|(_, bounds)| rollup.mark_buckets(&bounds.into()));
            total.merge_whole(&rollup, &sketch);
        }
        let total = total.only(OutcomeKind::Ok).unwrap();
        prop_assert_eq!(total.buckets().is_some(), apps.iter().any(|(sender, _)| sender.is_some()));

        let real = sorted(apps.into_iter().flat_map(|(_, requests)| requests).collect());
        for quantile in [0.0, 0.1, 0.5, 0.95, 0.99, 1.0].map(|q| Quantile::new(q).unwrap()) {
            let (rank, part) = quantile.place(real.len() as u64);
            let [one, next] = [rank as usize, (rank as usize + 1).min(real.len() - 1)].map(|rank| real[rank] as f64 / 1e6);
            let (truth, found) = (one + part * (next - one), total.quantiles(&[quantile], &sketch)[0]);
            prop_assert!(found.low_ms - 1e-5 <= truth && truth <= found.high_ms + 1e-5, "{truth} {quantile:?} {found:?}");
            prop_assert!(found.low_ms <= found.value_ms && found.value_ms <= found.high_ms, "{found:?}");
        }
        for limit_ns in [limit_ns, 5_000_000, 249_999_999, 250_000_000, 250_000_001, 10_000_000_000] {
            let (truth, found) = (real.partition_point(|ns| *ns < limit_ns) as u64, total.below(ResponseTime(limit_ns), &sketch));
            // A bucket cannot tell a request at its end from a faster one.
            let is_edge = total.buckets().is_some_and(|buckets| buckets.has_edge(ResponseTime(limit_ns)));
            let most = if is_edge { real.partition_point(|ns| *ns <= limit_ns) as u64 } else { truth };
            prop_assert!(found.low <= most.min(found.count) && truth.max(found.count) <= found.high, "{truth} {found:?}");
        }
    }

    #[test]
    fn any_numbers_give_their_count_or_a_flaw(
        counts in prop::collection::vec(prop_oneof![20 => 0..9u64, 1 => any::<u64>()], 0..5),
        bounds in prop::collection::vec(prop_oneof![0.0..99.0, prop::num::f64::ANY], 0..4),
        exponential in prop::option::of((-12..24, prop_oneof![-99..99, any::<i32>()], 0..3u64, prop_oneof![Just(0.0), prop::num::f64::ANY])),
        [sum, min, max, exemplar] in prop::array::uniform4(prop::option::of(prop_oneof![0.0..999.0, prop::num::f64::ANY])),
    ) {
        let count = counts.iter().fold(0u64, |sum, count| sum.wrapping_add(*count));
        let exponential = exponential
            .map(|(scale, offset, zero_count, zero_threshold)| Exponential { scale, offset, zero_count, zero_threshold });
        let exemplars = vec![Exemplar { value: exemplar, time_ns: 1, ..Exemplar::default() }];
        let point = Point { start_ns: 1, end_ns: 2, count, sum, min, max, counts, bounds, exponential, exemplars, ..Point::default() };
        if let Ok((distribution, _)) = point.distribution(1e6) {
            prop_assert!(distribution.values(NonZeroU16::MIN).iter().all(|value| value.time <= ResponseTime::MAX));
        }
    }
}

#[test]
fn an_absurd_point_is_rejected_with_its_reason() {
    let sender = Sender { scale: None, has_min: true, has_max: true, exemplars: 0 };
    let valid = sender.point(&[7_000_000, 9_000_000]);
    let with_scale = |scale, offset| Some(Exponential { scale, offset, ..Exponential::default() });
    for (point, flaw) in [
        (Point { start_ns: 0, ..valid.clone() }, Flaw::NoStartTime),
        (Point { start_ns: START_NS - 60 * MINUTE_NS, ..valid.clone() }, Flaw::LongInterval),
        (Point { end_ns: 1, ..valid.clone() }, Flaw::Invalid),
        (Point { count: u64::MAX, ..valid.clone() }, Flaw::TooLarge),
        (Point { counts: vec![u64::MAX; 15], ..valid.clone() }, Flaw::Invalid),
        (Point { counts: vec![0; 16_385], ..valid.clone() }, Flaw::TooLarge),
        (Point { counts: vec![2], bounds: Vec::new(), ..valid.clone() }, Flaw::NoBuckets),
        (Point { counts: vec![2, 0], ..valid.clone() }, Flaw::Invalid),
        (Point { counts: vec![2, 0, 0], bounds: vec![10.0, 1001.0], ..valid.clone() }, Flaw::TooWide),
        (Point { sum: Some(f64::NAN), ..valid.clone() }, Flaw::Invalid),
        (Point { sum: None, max: None, counts: vec![0, 2], bounds: vec![1.0], ..valid.clone() }, Flaw::Invalid),
        (Point { sum: Some(-1.0), ..valid.clone() }, Flaw::Invalid),
        (Point { sum: Some(1e300), ..valid.clone() }, Flaw::Invalid),
        (Point { exponential: with_scale(i32::MIN, 0), ..valid.clone() }, Flaw::Invalid),
        (Point { exponential: with_scale(-3, 0), ..valid.clone() }, Flaw::TooWide),
        (Point { exponential: with_scale(0, i32::MAX), ..valid.clone() }, Flaw::Invalid),
    ] {
        assert_eq!(point.distribution(1e6).unwrap_err(), flaw, "{point:?}");
    }
}

#[test]
fn one_very_slow_request_does_not_make_the_others_slow() {
    let sender = Sender { scale: None, has_min: false, has_max: false, exemplars: 0 };
    let requests: Vec<u64> = (0..100).map(|step| 101_000_000 + step * 1_000_000).chain([300_000_000_000]).collect();
    let made = sorted(each_request(&sender.convert(&requests, 1).0));
    // Their bucket ends at 250 ms.
    assert!(made[50] < 200_000_000 && made[100] > 290_000_000_000, "{made:?}");
}

/// Returns rules under which `shop` is switched from `from` on.
pub(super) fn switched(from: Minute) -> Rules {
    let period = HistogramPeriod::new("shop", from);
    Rules {
        cluster: Arc::new(OtlpSettings { histograms: vec![period], ..OtlpSettings::default() }),
        ..Rules::default()
    }
}

/// Returns an export of `shop` whose points last two minutes. Each has a number of requests, and attributes.
fn export_of(points: &[(u64, serde_json::Value)]) -> Vec<u8> {
    let attributes = |pairs: &serde_json::Value| -> Vec<_> {
        let pairs = pairs.as_object().unwrap().iter();
        pairs.map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
    };
    let points = points.iter().map(|(count, pairs)| {
        json!({
            "startTimeUnixNano": START_NS.to_string(), "timeUnixNano": (START_NS + 2 * MINUTE_NS).to_string(),
            "count": count, "sum": *count as f64 * 0.2, "explicitBounds": [0.1, 0.25], "bucketCounts": [0, count, 0],
            "attributes": attributes(pairs),
        })
    });
    let histogram = json!({"aggregationTemporality": 1, "dataPoints": points.collect::<Vec<_>>()});
    let metrics = json!([{"name": "http_request_duration_seconds", "histogram": histogram}]);
    let resource = json!({"attributes": attributes(&json!({"service.name": "shop", "service.version": "1.0"}))});
    json!({"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": metrics}]}]}).to_string().into()
}

/// Returns the route, the status, the failure and the weight of each event, and the size of their batch.
pub(super) fn events_of(body: &[u8], rules: &Rules) -> (Vec<(String, u64)>, usize) {
    let whole = Piece::whole(&Arc::new(collect(body, Encoding::Json, rules).unwrap())).unwrap();
    let mut builder = BatchBuilder::default();
    let mut sink = Sink::unlimited(&mut builder);
    assert!(whole.write(&mut sink).is_empty());
    let (batches, _) = sink.finish();
    let batch = Batch::decode(&batches[0].2).unwrap();
    let mut events = Vec::new();
    batch.for_each_app_with_details(|_, _, details| {
        events.extend(details.iter().map(|detail| {
            let route = (detail.route as usize).checked_sub(1).map_or("", |index| batch.routes()[index]);
            let (status, kind) = (detail.outcome.status().unwrap_or(0), detail.outcome.kind());
            (
                format!("{route}|{status}|{}", kind.map_or("Unknown".to_owned(), |kind| format!("{kind:?}"))),
                u64::from(detail.weight.get()),
            )
        }));
    });
    assert!(events.len() as u64 <= whole.rows);
    (events, batches[0].2.len())
}

#[test]
fn the_labels_of_prometheus_clients_and_micrometer_give_the_route_and_the_outcome() {
    let rules = Rules { exclude: vec!["/metrics".parse().unwrap()], ..switched(START) };
    let points = [
        json!({"handler": "/a/{id}", "method": "get", "code": "503"}),
        json!({"handler": "/b", "method": "POST", "status": "5xx"}),
        json!({"path": "/c/17", "status": "2xx", "error": ""}),
        json!({"http.route": "/d", "route": "/other", "http.response.status_code": "200", "code": "500"}),
        json!({"uri": "/e", "method": "GET", "status": "200", "outcome": "SUCCESS", "error": "none"}),
        json!({"uri": "NOT_FOUND", "method": "GET", "status": "404", "outcome": "CLIENT_ERROR", "error": "none"}),
        json!({"handler": "/metrics"}),
        json!({}),
    ];
    let (events, _) = events_of(&export_of(&points.map(|pairs| (1, pairs))), &rules);
    let mut names: Vec<_> = events.iter().map(|(name, _)| name.as_str()).collect();
    names.sort_unstable();
    let expected = [
        "(unmatched)|404|Ok",
        "/c/{id}|0|Ok",
        "/d|200|Ok",
        "GET /a/{id}|503|Error",
        "GET /e|200|Ok",
        "POST /b|0|Error",
        "|0|Unknown",
    ];
    assert_eq!(names, expected);
}

#[test]
fn only_the_part_of_a_point_after_the_switch_counts() {
    let body = export_of(&[(1000, json!({}))]);
    let (events, _) = events_of(&body, &switched(Minute(START.0 + 1)));
    assert!(events.len().abs_diff(500) <= 3, "{}", events.len());
    for rules in [switched(Minute(START.0 + 3)), Rules::default()] {
        let survey = survey(&body, Encoding::Json, &rules).unwrap();
        assert!(!survey.has_switched_points() && survey.widened.is_empty());
        assert_eq!(survey.histogram_senders, [("shop".to_owned(), None)].into());
    }
}

#[test]
fn without_repetitions_a_large_export_gets_weights_for_its_largest_points_and_fits_into_a_batch() {
    let point = |count, route| (count, json!({"handler": route, "code": "200"}));
    let (events, bytes) =
        events_of(&export_of(&[point(100_000_000, "/large"), point(900, "/small")]), &switched(START));
    assert_eq!(events.iter().map(|(_, weight)| weight).sum::<u64>(), 100_000_900);
    assert_eq!(events.iter().filter(|(name, _)| name.starts_with("/small")).count(), 900);
    assert!(events.len() <= 50_000 && bytes <= WEIGHTED_BATCH_BYTES_MAX, "{} events in {bytes} bytes", events.len());

    let (events, _) = events_of(&export_of(&[point(200_000, "/large")]), &switched(START));
    assert_eq!(events.len(), 200_000);

    let absurd = export_of(&vec![point(100_000_000, "/large"); 700]);
    let error = Piece::whole(&Arc::new(collect(&absurd, Encoding::Json, &switched(START)).unwrap())).err().unwrap();
    assert!(error.to_string().contains("send fewer points"), "{error}");
}
