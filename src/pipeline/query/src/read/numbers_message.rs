//! The statistics of a rollup, as a leader sends them in place of the rollup. No I/O.
//!
//! The leader then need not encode a sketch, and the receiver need not rebuild one. The bytes are a [`WireNumbers`] in postcard.
//! [`Numbers`] itself is not sent, because its serialized form is the JSON of responses, which gains fields.
//!
//! Version 2 appends `untimed_count` in postcard. It is used only if there is such a count, and if the cluster is upgraded.

use bytes::Bytes;
use hourmark_model::domain::{Quantile, Rollup, SketchConfig};
use hourmark_model::format::codec::with_value;
use hourmark_result_rows::{Milliseconds, Numbers, QuantileResponse};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Enough for the default quantiles, so that encoding allocates once.
const BYTES_USUAL: usize = 256;

/// The newest layout that the receiver reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Version {
    V1,
    V2,
}

/// The fields of [`Numbers`] that the receiver does not know.
#[derive(Serialize, Deserialize)]
struct WireNumbers {
    count: u64,
    late: u64,
    average: WireMs,
    min: WireMs,
    max: WireMs,
    median: WireMs,
    sum: WireMs,
    /// The estimate, the lower bound and the upper bound of each requested quantile.
    quantiles: Vec<[WireMs; 3]>,
    error_count: Option<u64>,
    error_rate: Option<f64>,
    outcome_count: Option<u64>,
    statuses: Option<BTreeMap<u16, u64>>,
    sample_count: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct WireMs(#[serde(with = "MillisecondsLayout")] Milliseconds);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Milliseconds")]
enum MillisecondsLayout {
    Exact(u128),
    Near(f64),
}

/// Computes the statistics of a rollup that is not empty, and encodes them in at most this version.
pub fn encode(rollup: &Rollup, quantiles: &[Quantile], sketch: &SketchConfig, version: Version) -> Bytes {
    let numbers = Numbers::in_table(rollup, quantiles, sketch);
    let estimates = numbers.quantiles.iter().map(|found| [found.value_ms, found.low_ms, found.high_ms].map(WireMs));
    let wire = WireNumbers {
        count: numbers.count,
        late: numbers.late,
        average: WireMs(numbers.average_ms),
        min: WireMs(numbers.min_ms),
        max: WireMs(numbers.max_ms),
        median: WireMs(numbers.median_ms),
        sum: WireMs(numbers.sum_ms),
        quantiles: estimates.collect(),
        error_count: numbers.error_count,
        error_rate: numbers.error_rate,
        outcome_count: numbers.outcome_count,
        statuses: numbers.statuses,
        sample_count: numbers.sample_count,
    };
    let bytes = with_value(Vec::with_capacity(BYTES_USUAL), &wire);
    match numbers.untimed_count.filter(|_| version == Version::V2) {
        Some(count) => with_value(bytes, &count).into(),
        None => bytes.into(),
    }
}

/// Decodes what [`encode`] wrote for these quantiles. Returns `None` for any other bytes.
pub fn decode(bytes: &[u8], quantiles: &[Quantile], sketch: &SketchConfig) -> Option<Numbers> {
    let (wire, rest): (WireNumbers, _) = postcard::take_from_bytes(bytes).ok()?;
    let (untimed_count, rest) =
        postcard::take_from_bytes(rest).map_or((None, rest), |(count, rest)| (Some(count), rest));
    if !rest.is_empty() || wire.quantiles.len() != quantiles.len() {
        return None;
    }
    let estimates = quantiles.iter().zip(wire.quantiles).map(|(quantile, [value, low, high])| QuantileResponse {
        q: quantile.value(),
        value_ms: value.0,
        low_ms: low.0,
        high_ms: high.0,
    });
    Some(Numbers {
        count: wire.count,
        late: wire.late,
        average_ms: wire.average.0,
        min_ms: wire.min.0,
        max_ms: wire.max.0,
        median_ms: wire.median.0,
        sum_ms: wire.sum.0,
        quantiles: estimates.collect(),
        relative_accuracy: sketch.relative_accuracy(),
        error_count: wire.error_count,
        error_rate: wire.error_rate,
        outcome_count: wire.outcome_count,
        statuses: wire.statuses,
        estimated: wire.sample_count.map(|_| true),
        sample_count: wire.sample_count,
        // Leaders do not measure the apps that have histograms.
        from_buckets: false,
        min_unknown: false,
        max_unknown: false,
        sum_estimated: false,
        untimed_count,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{Outcome, ResponseTime, Weight};
    use hourmark_model::format::golden;
    use proptest::prelude::*;

    fn rollup(events: impl IntoIterator<Item = (u64, Option<u64>, u16)>) -> Rollup {
        let (mut rollup, sketch) = (Rollup::default(), SketchConfig::default());
        for (ns, status, weight) in events {
            let (weight, outcome) = (Weight(weight.try_into().unwrap()), Outcome::new(status, None));
            rollup.merge(&Rollup::weighted(ResponseTime(ns), weight, outcome, ns % 7 == 0, &sketch), &sketch);
        }
        rollup
    }

    #[test]
    fn layout_never_changes() {
        let (sketch, quantiles) = (SketchConfig::default(), [Quantile::new(0.9).unwrap()]);
        let rollup = rollup([(7_000_000, Some(200), 1), (9_000_001, Some(503), 2), (1_000, None, 1)]);
        golden::check("answer-numbers-v1", &encode(&rollup, &quantiles, &sketch, Version::V2));
        let decoded = decode(&golden::read("answer-numbers-v1"), &quantiles, &sketch);
        assert_eq!(decoded, Some(Numbers::new(&rollup, &quantiles, &sketch)));
    }

    #[test]
    fn only_version_2_has_the_failures_without_a_duration() {
        let (sketch, quantiles) = (SketchConfig::default(), [Quantile::MEDIAN]);
        let rollup = rollup([(7_000_000, Some(200), 1), (0, Some(504), 300)]);
        let [first, second] = [Version::V1, Version::V2].map(|version| encode(&rollup, &quantiles, &sketch, version));
        assert_eq!(second, [&first[..], &[0xac, 0x02]].concat());
        let numbers = Numbers::new(&rollup, &quantiles, &sketch);
        assert_eq!(decode(&second, &quantiles, &sketch).as_ref(), Some(&numbers));
        assert_eq!(decode(&first, &quantiles, &sketch), Some(Numbers { untimed_count: None, ..numbers }));
    }

    proptest! {
        #[test]
        fn the_receiver_gets_what_it_would_have_computed(
            events in prop::collection::vec(
                (0..=ResponseTime::MAX.0, prop::option::of(200u64..600), prop_oneof![30 => Just(1u16), 1 => 2u16..100]),
                1..130,
            ),
            quantiles in prop::collection::vec((0.0..=1.0).prop_map(|q| Quantile::new(q).unwrap()), 1..6),
        ) {
            let (rollup, sketch) = (rollup(events), SketchConfig::default());
            let bytes = encode(&rollup, &quantiles, &sketch, Version::V2);
            prop_assert_eq!(decode(&bytes, &quantiles, &sketch), Some(Numbers::new(&rollup, &quantiles, &sketch)));
            prop_assert_eq!(decode(&bytes, &quantiles[1..], &sketch), None);
            prop_assert_eq!(decode(&bytes[..bytes.len() - 1], &quantiles, &sketch), None);
        }
    }
}
