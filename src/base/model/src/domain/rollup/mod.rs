//! The numbers of one app and hour: exact count, sum, minimum and maximum, and the distribution of the values.
//!
//! A rollup depends only on which values it holds and how many of them were late. Recording and merging may happen in any order
//! and grouping, and the results are equal to the last bit. Replicas rely on it.
//!
//! The rollup of an hour may also have one for each of its quarters. It has them as long as every value came with its quarter.
//!
//! A sampled event counts as many values as its weight says. [`Rollup::events`] is the number of events that were really received.

mod copies;
mod marking;
mod outcomes;
mod untimed;

pub use marking::Marking;

use super::{BucketBounds, Outcome, QUARTERS, ResponseTime, Sketch, SketchConfig, Weight};
use outcomes::Outcomes;
use std::sync::Arc;

/// Up to this many values are kept one by one, so that quantiles of small rollups are exact.
pub const EXACT_VALUES_MAX: usize = 64;

/// The largest count that is accepted from outside: a trillion events of the largest weight, all in one rollup. Its sum of
/// nanoseconds cannot overflow.
const COUNT_MAX: u64 = 1 << 56;

/// Count, sum, extremes and distribution of a multiset of response times.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rollup {
    count: u64,
    late: u64,
    sum_ns: u128,
    min: ResponseTime,
    max: ResponseTime,
    values: Values,
    /// Together they have exactly the values above, and none has quarters itself.
    quarters: Option<Box<[Rollup; QUARTERS]>>,
    outcomes: Option<Box<Outcomes>>,
    /// The part of `count` that weights have added to the number of events.
    extrapolated: u64,
    has_minutes: bool,
    /// It is never stored or sent. The node that has received a query sets it from the cluster's settings.
    buckets: Option<Arc<BucketBounds>>,
}

/// The distribution of a rollup's values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Values {
    /// All of them, ascending, in ns; at most [`EXACT_VALUES_MAX`].
    Exact(Vec<u64>),
    /// How many of them fell into each bin.
    Sketch(Sketch),
}

impl Default for Values {
    fn default() -> Self {
        Values::Exact(Vec::new())
    }
}

impl Rollup {
    /// A rollup of these values, ascending, in ns. `None` if there are too many, one is too large, they are out of order, or
    /// `late` is larger than their number.
    pub fn of_exact(late: u64, values: Vec<u64>) -> Option<Rollup> {
        let count = values.len() as u64;
        let (min, max) = (values.first().copied().unwrap_or_default(), values.last().copied().unwrap_or_default());
        let is_whole =
            values.len() <= EXACT_VALUES_MAX && values.is_sorted() && max <= ResponseTime::MAX.0 && late <= count;
        is_whole.then(|| Rollup {
            count,
            late,
            sum_ns: values.iter().map(|value| u128::from(*value)).sum(),
            min: ResponseTime(min),
            max: ResponseTime(max),
            values: Values::Exact(values),
            ..Rollup::default()
        })
    }

    /// A rollup whose values are kept as a sketch. `None` if the numbers contradict each other.
    pub fn of_sketch(late: u64, sum_ns: u128, min: ResponseTime, max: ResponseTime, sketch: Sketch) -> Option<Rollup> {
        let count = sketch.count();
        let sums = u128::from(min.0) * u128::from(count)..=u128::from(max.0) * u128::from(count);
        let is_whole =
            (EXACT_VALUES_MAX as u64 + 1..=COUNT_MAX).contains(&count) && min <= max && max <= ResponseTime::MAX;
        let is_whole = is_whole && sums.contains(&sum_ns) && late <= count;
        is_whole.then_some(Rollup {
            count,
            late,
            sum_ns,
            min,
            max,
            values: Values::Sketch(sketch),
            ..Rollup::default()
        })
    }

    /// The rollup of an hour with these quarters, which have none of their own. `sketch`: that of all their values, if
    /// [`Rollup::has_own_sketch`]. `None` if they have no value or contradict it.
    pub fn of_quarters(quarters: [Rollup; QUARTERS], sketch: Option<Sketch>) -> Option<Rollup> {
        let (mut exact, mut merged) = (Vec::new(), Sketch::default());
        let filled = || quarters.iter().filter(|quarter| quarter.count > 0);
        filled().for_each(|quarter| match &quarter.values {
            Values::Exact(values) => exact.extend_from_slice(values),
            Values::Sketch(sketch) => merged.merge(sketch),
        });
        exact.sort_unstable();
        let (count, late) = (filled().map(Rollup::count).sum::<u64>(), filled().map(Rollup::late).sum());
        let (min, max) = (filled().map(Rollup::min).min()?, filled().map(Rollup::max).max()?);
        let had_sketch = sketch.is_some();
        let mut whole = match count <= EXACT_VALUES_MAX as u64 {
            true => Rollup::of_exact(late, exact)?,
            false => Rollup::of_sketch(late, filled().map(Rollup::sum_ns).sum(), min, max, sketch.unwrap_or(merged))?,
        };
        whole.quarters = Some(Box::new(quarters));
        (whole.count == count && whole.has_own_sketch() == had_sketch).then_some(whole)
    }

    /// Returns the rollup of one sampled event.
    pub fn weighted(
        value: ResponseTime,
        weight: Weight,
        outcome: Outcome,
        is_late: bool,
        config: &SketchConfig,
    ) -> Rollup {
        let count = u64::from(weight.get());
        let mut rollup = Rollup::default();
        rollup.add_outcome(outcome, count, |_| {});
        let values = match usize::from(weight.get()) {
            copies @ ..=EXACT_VALUES_MAX => Values::Exact(vec![value.0; copies]),
            _ => Values::Sketch(Sketch::of_copies(value, count, config)),
        };
        let late = if is_late { count } else { 0 };
        let sum_ns = u128::from(value.0) * u128::from(count);
        Rollup { count, late, sum_ns, min: value, max: value, values, extrapolated: count - 1, ..rollup }
    }

    /// Returns a rollup without outcomes from numbers that agree with each other.
    pub(crate) fn of_numbers(
        [count, late, extrapolated]: [u64; 3],
        sum_ns: u128,
        (min, max): (ResponseTime, ResponseTime),
        values: Values,
    ) -> Rollup {
        Rollup { count, late, sum_ns, min, max, values, extrapolated, ..Rollup::default() }
    }

    /// Attaches the decoded part of the count that weights have added. `None` if it would leave no event.
    pub(crate) fn with_extrapolated(self, extrapolated: u64) -> Option<Rollup> {
        (extrapolated < self.count.max(1)).then_some(Rollup { extrapolated, ..self })
    }

    /// Adds one value.
    pub fn record(&mut self, value: ResponseTime, is_late: bool, config: &SketchConfig) {
        self.quarters = None;
        self.has_minutes = false;
        self.add_outcome(Outcome::UNKNOWN, 1, |_| {});
        self.min = if self.count == 0 { value } else { self.min.min(value) };
        self.max = self.max.max(value);
        self.count += 1;
        self.late += u64::from(is_late);
        self.sum_ns += u128::from(value.0);
        match &mut self.values {
            Values::Sketch(sketch) => sketch.add(value, config),
            Values::Exact(exact) => {
                let place = exact.partition_point(|other| *other <= value.0);
                exact.insert(place, value.0);
                if exact.len() > EXACT_VALUES_MAX {
                    self.values = Values::Sketch(Sketch::of(exact, config));
                }
            }
        }
    }

    /// Adds values of one quarter (from 0) or of the whole hour, `late` of which were late. Cheaper than [`Rollup::record`] for each.
    pub fn record_in(
        &mut self,
        quarter: Option<u8>,
        values: impl ExactSizeIterator<Item = ResponseTime> + Clone,
        late: usize,
        config: &SketchConfig,
    ) {
        if values.len() == 0 {
            return;
        }
        if self.count == 0 && quarter.is_some() {
            self.quarters = Some(Box::default());
        }
        match (&mut self.quarters, quarter) {
            (Some(quarters), Some(place)) => {
                quarters[usize::from(place)].record_all(Outcome::UNKNOWN, values.clone(), late, config)
            }
            _ => self.quarters = None,
        }
        self.record_all(Outcome::UNKNOWN, values, late, config);
    }

    /// Adds values that have the same outcome, `late` of which were late. The result has no quarters.
    pub fn record_with(
        &mut self,
        outcome: Outcome,
        values: impl ExactSizeIterator<Item = ResponseTime> + Clone,
        late: usize,
        config: &SketchConfig,
    ) {
        if values.len() > 0 {
            self.quarters = None;
            self.record_all(outcome, values, late, config);
        }
    }

    fn record_all(
        &mut self,
        outcome: Outcome,
        values: impl ExactSizeIterator<Item = ResponseTime> + Clone,
        late: usize,
        config: &SketchConfig,
    ) {
        self.has_minutes = false;
        self.add_outcome(outcome, values.len() as u64, |part| part.record_plain(values.clone(), late, config));
        self.record_plain(values, late, config);
    }

    fn record_plain(
        &mut self,
        values: impl ExactSizeIterator<Item = ResponseTime> + Clone,
        late: usize,
        config: &SketchConfig,
    ) {
        let count = values.len();
        let (mut sum_ns, mut min, mut max) = (0u128, ResponseTime(u64::MAX), ResponseTime(0));
        for value in values.clone() {
            sum_ns += u128::from(value.0);
            min = min.min(value);
            max = max.max(value);
        }
        self.min = if self.count == 0 { min } else { self.min.min(min) };
        self.max = self.max.max(max);
        self.count += count as u64;
        self.late += late as u64;
        self.sum_ns += sum_ns;
        match &mut self.values {
            Values::Sketch(sketch) => values.for_each(|value| sketch.add(value, config)),
            Values::Exact(exact) if exact.len() + count <= EXACT_VALUES_MAX => {
                exact.extend(values.map(|value| value.0));
                exact.sort_unstable();
            }
            Values::Exact(exact) => {
                let mut sketch = Sketch::of(exact, config);
                values.for_each(|value| sketch.add(value, config));
                self.values = Values::Sketch(sketch);
            }
        }
    }

    /// Adds all values of `other`, which must be of the same configuration.
    pub fn merge(&mut self, other: &Rollup, config: &SketchConfig) {
        let quarters = match (self.quarters.take(), &other.quarters) {
            (Some(mut own), Some(others)) => {
                own.iter_mut().zip(others.iter()).for_each(|(own, other)| own.merge_whole(other, config));
                Some(own)
            }
            (own, _) if other.count == 0 => own,
            (_, others) if self.count == 0 => others.clone(),
            _ => None,
        };
        let has_minutes = match (self.count, other.count) {
            (_, 0) => self.has_minutes,
            (0, _) => other.has_minutes,
            _ => self.has_minutes && other.has_minutes,
        };
        self.merge_whole(other, config);
        self.quarters = quarters;
        self.has_minutes = has_minutes;
    }

    /// Adds all values of `other` to one quarter (from 0), or to the whole hour.
    pub fn merge_in(&mut self, quarter: Option<u8>, other: &Rollup, config: &SketchConfig) {
        if other.count == 0 {
            return;
        }
        let quarters = if self.count == 0 { quarter.map(|_| Box::default()) } else { self.quarters.take() };
        self.merge_whole(other, config);
        self.quarters = quarters.zip(quarter).map(|(mut quarters, place)| {
            quarters[usize::from(place)].merge_whole(other, config);
            quarters
        });
    }

    /// Like [`Rollup::merge`] for a rollup of another hour or app: the result has no quarters or minutes.
    pub fn merge_whole(&mut self, other: &Rollup, config: &SketchConfig) {
        self.quarters = None;
        self.has_minutes = false;
        if self.count == 0 && other.count > 0 {
            *self = other.without_quarters();
        } else if other.count > 0 {
            self.merge_outcomes(other, config);
            self.merge_plain(other, config);
        }
    }

    /// Returns a copy without quarters and minutes.
    pub(crate) fn without_quarters(&self) -> Rollup {
        Rollup { outcomes: self.outcomes.clone(), ..self.plain() }
    }

    /// Returns a copy without quarters, outcomes and minutes.
    pub(crate) fn plain(&self) -> Rollup {
        Rollup {
            values: self.values.clone(),
            quarters: None,
            outcomes: None,
            has_minutes: false,
            buckets: self.buckets.clone(),
            ..*self
        }
    }

    fn merge_plain(&mut self, other: &Rollup, config: &SketchConfig) {
        self.extrapolated += other.extrapolated;
        if let Some(bounds) = &other.buckets {
            self.widen(bounds);
        }
        self.min = if self.count == 0 { other.min } else { self.min.min(other.min) };
        self.max = self.max.max(other.max);
        self.count += other.count;
        self.late += other.late;
        self.sum_ns += other.sum_ns;
        let own = std::mem::take(&mut self.values);
        self.values = match (own, &other.values) {
            (Values::Exact(mut own), Values::Exact(others)) => {
                merge_sorted(&mut own, others);
                if own.len() > EXACT_VALUES_MAX { Values::Sketch(Sketch::of(&own, config)) } else { Values::Exact(own) }
            }
            (Values::Exact(own), Values::Sketch(others)) => {
                let mut sketch = Sketch::of(&own, config);
                sketch.merge(others);
                Values::Sketch(sketch)
            }
            (Values::Sketch(mut sketch), Values::Exact(others)) => {
                others.iter().for_each(|value| sketch.add(ResponseTime(*value), config));
                Values::Sketch(sketch)
            }
            (Values::Sketch(mut sketch), Values::Sketch(others)) => {
                sketch.merge(others);
                Values::Sketch(sketch)
            }
        };
    }

    /// How many values there are.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns how many events were received. It is less than the count if some of them had weights.
    pub fn events(&self) -> u64 {
        self.count - self.extrapolated
    }

    /// Returns whether weights have added to the count, so that all its numbers are estimates.
    pub fn is_estimated(&self) -> bool {
        self.extrapolated > 0
    }

    /// Returns the bounds of the histograms that its values may come from; `None` if all were measured.
    pub fn buckets(&self) -> Option<&BucketBounds> {
        self.buckets.as_deref()
    }

    /// Records that its values may come from histograms, which widens the bounds of its statistics.
    pub fn mark_buckets(&mut self, bounds: &Arc<BucketBounds>) {
        self.widen(bounds);
        self.quarters.iter_mut().flat_map(|quarters| &mut **quarters).for_each(|quarter| quarter.mark_buckets(bounds));
        self.outcomes.iter_mut().flat_map(|outcomes| outcomes.parts_mut()).for_each(|part| part.widen(bounds));
    }

    fn widen(&mut self, bounds: &Arc<BucketBounds>) {
        match &self.buckets {
            Some(own) if own == bounds => {}
            Some(own) => self.buckets = Some(Arc::new(own.union(bounds))),
            None => self.buckets = Some(bounds.clone()),
        }
    }

    /// Returns whether each value of this hour was also stored in the rollup of its minute. The minutes may have expired since.
    pub fn has_minutes(&self) -> bool {
        self.has_minutes
    }

    /// Sets what [`Rollup::has_minutes`] returns.
    pub fn set_has_minutes(&mut self, has_minutes: bool) {
        self.has_minutes = has_minutes;
    }

    /// How many values arrived after their window had been sealed.
    pub fn late(&self) -> u64 {
        self.late
    }

    /// The exact sum of the stored values in ns. Results show [`Rollup::timed_sum_ns`].
    pub fn sum_ns(&self) -> u128 {
        self.sum_ns
    }

    /// The smallest stored value; zero if there is none. Results show [`Rollup::timed_min`].
    pub fn min(&self) -> ResponseTime {
        self.min
    }

    /// The largest stored value; zero if there is none. Results show [`Rollup::timed_max`].
    pub fn max(&self) -> ResponseTime {
        self.max
    }

    /// The distribution of the stored values. See also [`Rollup::timed_values`].
    pub fn values(&self) -> &Values {
        &self.values
    }

    /// Its quarters, if all values came with one.
    pub fn quarters(&self) -> Option<&[Rollup; QUARTERS]> {
        self.quarters.as_deref()
    }

    /// Whether it has a sketch that does not follow from those of its quarters, because some of them keep their values one by one.
    pub fn has_own_sketch(&self) -> bool {
        let is_exact = |quarter: &Rollup| matches!(&quarter.values, Values::Exact(values) if !values.is_empty());
        matches!(self.values, Values::Sketch(_)) && self.quarters().into_iter().flatten().any(is_exact)
    }

    /// Bytes it takes in memory.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Rollup>()
            + self.quarters().into_iter().flatten().map(Rollup::memory_bytes).sum::<usize>()
            + self.outcomes.as_ref().map_or(0, |outcomes| outcomes.memory_bytes())
            + match &self.values {
                Values::Exact(exact) => exact.capacity() * size_of::<u64>(),
                Values::Sketch(sketch) => sketch.memory_bytes(),
            }
    }
}

/// Merges ascending values into ascending values. A scan adds many minutes to a rollup, and sorting after each took a tenth of its time.
fn merge_sorted(own: &mut Vec<u64>, others: &[u64]) {
    let mut unmoved = own.len();
    own.extend_from_slice(others);
    for (smaller, value) in others.iter().enumerate().rev() {
        while unmoved > 0 && own[unmoved - 1] > *value {
            own[unmoved + smaller] = own[unmoved - 1];
            unmoved -= 1;
        }
        own[unmoved + smaller] = *value;
    }
}

#[cfg(test)]
mod tests;
