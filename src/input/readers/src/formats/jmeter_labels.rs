//! Finds the JMeter samples whose time is also in other samples: transactions whose requests are in the file, and sub-results.
//!
//! A row does not show this by itself, so it is compared with its neighbors in the same thread. Lines are parsed in independent chunks, so
//! each label is decided once, by the majority of its rows in the head of the input. A label that the head lacks is decided by its own
//! chunk.

use crate::cells::record::Cell;
use crate::left_out::LeftOut;
use std::collections::BTreeMap;

/// The requests of a transaction are looked for in this many rows on each side.
const NEIGHBORS_MAX: usize = 100;

/// A row of the results.
pub struct Sample<'a> {
    pub label: Cell<'a>,
    pub thread: Option<&'a [u8]>,
    pub start_ms: u64,
    pub elapsed_ms: u64,
    pub is_transaction: bool,
}

/// For each label, how many more of its rows should be left out than counted.
#[derive(Debug, Clone, Default)]
pub struct Labels {
    transactions: BTreeMap<Vec<u8>, i64>,
    numbered: BTreeMap<Vec<u8>, i64>,
}

impl Labels {
    /// Learns from samples in the order of the file.
    pub fn learn<'a>(samples: impl Iterator<Item = Sample<'a>>) -> Labels {
        let mut labels = Labels::default();
        let mut threads = BTreeMap::<_, Vec<Sample<'a>>>::new();
        for sample in samples {
            let thread = threads.entry(sample.thread).or_default();
            let is_sub_result = thread.last().is_some_and(|parent| sample.is_sub_result_of(parent));
            if is_numbered(&sample.label) && !sample.is_transaction {
                vote(&mut labels.numbered, &sample, is_sub_result);
            }
            thread.extend((!is_sub_result).then_some(sample));
        }
        for thread in threads.values() {
            for (place, sample) in thread.iter().enumerate().filter(|(_, sample)| sample.is_transaction) {
                vote(&mut labels.transactions, sample, sample.has_requests(&thread[..place], &thread[place + 1..]));
            }
        }
        labels
    }

    /// Returns why a sample is left out, if it is. `marked` is the reason that the sample's message suggests. `nearby` decides for labels
    /// that the head of the input lacks.
    #[inline]
    pub fn left_out<'l>(
        &self,
        label: &[u8],
        marked: Option<LeftOut>,
        nearby: impl FnOnce() -> &'l Labels,
    ) -> Option<LeftOut> {
        let kind = marked.or(is_numbered(label).then_some(LeftOut::SubResult))?;
        let votes = |labels: &Labels| {
            if marked.is_some() { &labels.transactions } else { &labels.numbered }.get(label).copied()
        };
        (votes(self).or_else(|| votes(nearby()))? >= 0).then_some(kind)
    }
}

impl Sample<'_> {
    /// Returns whether this sample is a part of `parent`. JMeter names the parts of `Login` as `Login-0` and `Login-1`, and nested parts as
    /// `Login-1-0`.
    fn is_sub_result_of(&self, parent: &Sample<'_>) -> bool {
        let is_suffix =
            |rest: &[u8]| rest.starts_with(b"-") && rest.iter().all(|byte| *byte == b'-' || byte.is_ascii_digit());
        !self.is_transaction
            && self.label.strip_prefix(&*parent.label).is_some_and(is_suffix)
            && (self.starts_before_end_of(parent)
                || self.start_ms + self.elapsed_ms == parent.start_ms + parent.elapsed_ms)
    }

    fn starts_before_end_of(&self, other: &Sample<'_>) -> bool {
        self.start_ms < other.start_ms + other.elapsed_ms.max(1)
    }

    /// Returns whether the file also has the requests of this transaction. A transaction is written after its requests, or before them if
    /// it is their parent.
    fn has_requests(&self, before: &[Sample<'_>], after: &[Sample<'_>]) -> bool {
        let previous = before.iter().rev().take(NEIGHBORS_MAX).find(|sample| !sample.is_transaction);
        let following = || after.iter().take(NEIGHBORS_MAX).filter(|sample| !sample.is_transaction);
        // A transaction's time need not include its pauses, so even its first request can start after that time.
        let mut sums_ms = following().scan(0, |sum_ms, sample| {
            *sum_ms += sample.elapsed_ms;
            Some(*sum_ms)
        });
        previous.is_some_and(|sample| sample.start_ms >= self.start_ms && sample.elapsed_ms > 0)
            || following().next().is_some_and(|sample| sample.starts_before_end_of(self))
            || (after.first().is_some_and(|next| !next.is_transaction || next.starts_before_end_of(self))
                && sums_ms.any(|sum_ms| sum_ms == self.elapsed_ms))
    }
}

fn vote(votes: &mut BTreeMap<Vec<u8>, i64>, sample: &Sample<'_>, is_left_out: bool) {
    *votes.entry(sample.label.to_vec()).or_default() += if is_left_out { 1 } else { -1 };
}

#[inline]
fn is_numbered(label: &[u8]) -> bool {
    let digits = label.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    digits > 0 && label[..label.len() - digits].ends_with(b"-")
}
