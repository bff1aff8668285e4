//! Gives the requests of counters the times of the histogram beside them, if only the counters have outcomes. Pure.
//!
//! The counters decide how many requests there are, so counts and errors are exact. Each gets the same share of every bucket. That is no
//! claim about the times of failures, because queries show none for [such a histogram](BucketBounds::mixes_outcomes).

use super::cumulative::{Gain, Kind, Requests, Sample, total};
use super::flaw::Flaw;
use super::point::REQUESTS_MAX;
use super::values::{Bucket, Distribution, Group};
use hourmark_model::domain::BucketBounds;
use std::collections::BTreeMap;

/// The average of a bucket comes from this many values.
const VALUES_PER_BUCKET: u64 = 8;

/// The times of some requests and how coarse they are, or why they cannot count.
pub type Times = Result<(Distribution, BucketBounds), Flaw>;

/// The new requests of a histogram and of its counters at one time.
#[derive(Default)]
struct Loan<'g> {
    /// The counts and the sum of the histogram. A client does not read it at the same moment as the counters, so it may have none.
    new: Option<(&'g [u64], Option<f64>)>,
    /// The number of each counter's gain, and its requests.
    counters: Vec<(usize, u64)>,
}

/// Returns the times for the gains of counters, by their number. `times_of` returns those of a reading's new requests, or else of all.
pub fn lend(
    sample: &Sample,
    gains: &[Gain],
    times_of: impl Fn(usize, Option<(&[u64], Option<f64>)>) -> Times,
) -> BTreeMap<usize, Times> {
    let mut loans: BTreeMap<(u64, u64), Loan<'_>> = BTreeMap::new();
    for (number, Gain { place, times_ms, requests }) in gains.iter().enumerate() {
        let (Requests::New(counts, sum), reading) = (requests, &sample.readings[*place]) else { continue };
        match reading.kind {
            Kind::Histogram => {}
            Kind::Lender => loans.entry((reading.series, times_ms.end)).or_default().new = Some((counts, *sum)),
            Kind::Counter { lender, .. } => {
                loans.entry((lender, times_ms.end)).or_default().counters.push((number, total(counts.iter().copied())));
            }
        }
    }
    let lenders = sample.readings.iter().enumerate().filter(|(_, reading)| reading.kind == Kind::Lender);
    let places = BTreeMap::from_iter(lenders.map(|(place, reading)| (reading.series, place)));
    let mut all = BTreeMap::new();
    for ((lender, _), Loan { new, counters }) in loans.into_iter().filter(|(_, loan)| !loan.counters.is_empty()) {
        let (numbers, sizes): (Vec<usize>, Vec<u64>) = counters.into_iter().unzip();
        let count = total(sizes.iter().copied());
        let times = match places.get(&lender) {
            None => Err(Flaw::NoHistogram),
            Some(_) if count > REQUESTS_MAX => Err(Flaw::TooLarge),
            Some(place) => times_of(*place, new),
        };
        match times {
            Ok((times, bounds)) => {
                let lacks_sum = bounds.lacks_sum() || new.is_none() || times.count != count;
                let bounds = bounds.with_lack_of_sum(lacks_sum).with_mixed_outcomes(true);
                all.extend(numbers.into_iter().zip(deal(&times, &sizes).map(|part| Ok((part, bounds.clone())))));
            }
            Err(flaw) => all.extend(numbers.into_iter().map(|number| (number, Err(flaw)))),
        }
    }
    all
}

/// Returns groups of requests with these sizes, none of which is 0. Together, they have the buckets and the average of `times`.
fn deal(times: &Distribution, sizes: &[u64]) -> impl Iterator<Item = Distribution> + use<> {
    let count = total(sizes.iter().copied());
    let counts = share(&Vec::from_iter(times.buckets.iter().map(|bucket| bucket.count)), count);
    let whole = with_counts(times, &counts, times.sum_ns.map(|sum_ns| sum_ns * count as f64 / times.count as f64));
    let averages_ns = averages_ns(&whole);
    let mut left = Vec::from_iter(whole.buckets.iter().map(|bucket| bucket.count));
    let parts = sizes.iter().map(|size| {
        let counts = share(&left, *size);
        left.iter_mut().zip(&counts).for_each(|(left, count)| *left -= count);
        let sum_ns = counts.iter().zip(&averages_ns).map(|(count, ns)| *count as f64 * ns).sum();
        with_counts(&whole, &counts, Some(sum_ns))
    });
    Vec::from_iter(parts).into_iter()
}

/// Returns numbers in the proportions of `counts` that add up to `wanted`. If that is at most their total, none exceeds its count.
fn share(counts: &[u64], wanted: u64) -> Vec<u64> {
    let all = counts.iter().map(|count| u128::from(*count)).sum::<u128>();
    let (mut before, mut given) = (0, 0);
    let next = |count: &u64| {
        before += u128::from(*count);
        let up_to_here = ((before * u128::from(wanted) + all / 2) / all) as u64;
        up_to_here - std::mem::replace(&mut given, up_to_here)
    };
    counts.iter().map(next).collect()
}

fn with_counts(times: &Distribution, counts: &[u64], sum_ns: Option<f64>) -> Distribution {
    let buckets = times.buckets.iter().zip(counts).map(|(bucket, count)| Bucket { count: *count, ..*bucket });
    let buckets = buckets.filter(|bucket| bucket.count > 0).collect();
    let count = total(counts.iter().copied());
    Distribution { buckets, count, sum_ns, has_min: false, has_max: false, exemplars: Vec::new() }
}

/// Returns a time for each bucket, so that all requests have their sum.
fn averages_ns(times: &Distribution) -> Vec<f64> {
    let values = times
        .values_by(|_, count, groups| groups.extend(Group::divide(count, count.div_ceil(VALUES_PER_BUCKET), None)));
    let mut values = values.iter().map(|value| (value.time.0 as f64, u64::from(value.count.get())));
    let average_of = |bucket: &Bucket| {
        let (mut sum_ns, mut count) = (0.0, 0);
        while count < bucket.count {
            let (ns, copies) = values.next().expect("the values have all requests");
            sum_ns += ns * copies as f64;
            count += copies;
        }
        sum_ns / count as f64
    };
    times.buckets.iter().map(average_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::num::NonZeroU16;

    proptest! {
        #[test]
        fn the_groups_have_their_sizes_and_together_the_buckets_and_the_sum(
            requests in prop::collection::vec((1..4000_u64, 0..4_usize), 1..300),
        ) {
            let bucket = |place: u64| {
                let count = requests.iter().filter(|(ns, _)| ns / 1000 == place).count() as u64;
                Bucket { low_ns: 1000 * place, high_ns: 1000 * place + 999, count }
            };
            let buckets = Vec::from_iter((0..4).map(bucket).filter(|bucket| bucket.count > 0));
            let (count, sum_ns) = (requests.len() as u64, requests.iter().map(|(ns, _)| ns).sum::<u64>());
            let times =
                Distribution { buckets, count, sum_ns: Some(sum_ns as f64), has_min: false, has_max: false, exemplars: Vec::new() };
            let size = |group| requests.iter().filter(|(_, own)| *own == group).count() as u64;
            let sizes = Vec::from_iter((0..4).map(size).filter(|size| *size > 0));

            let parts = Vec::from_iter(deal(&times, &sizes));
            prop_assert_eq!(Vec::from_iter(parts.iter().map(|part| part.count)), sizes.clone());
            let values = Vec::from_iter(parts.iter().flat_map(|part| part.values(NonZeroU16::MIN)).map(|value| value.time.0));
            for bucket in &times.buckets {
                let inside = values.iter().filter(|ns| (bucket.low_ns..=bucket.high_ns).contains(ns));
                prop_assert_eq!(inside.count() as u64, bucket.count);
            }
            prop_assert!(values.iter().sum::<u64>().abs_diff(sum_ns) <= count);

            let more = Vec::from_iter(sizes.iter().map(|size| 3 * size + 1));
            prop_assert_eq!(Vec::from_iter(deal(&times, &more).map(|part| part.count)), more);
        }
    }
}
