//! The column of repetitions in a batch of version 4 or 5: for each row, a varint that says how many equal events it holds.
//!
//! Unlike a weight, which extrapolates from a sample, each repetition is a request that was observed. A batch never has both columns.

use super::column;
use crate::format::codec::{Error, Reader};
use std::num::NonZeroU32;

/// The number of equal events in one row of a batch. A batch has at most `u32::MAX` events in all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Repetitions(pub NonZeroU32);

impl Repetitions {
    /// An ordinary event.
    pub const ONE: Repetitions = Repetitions(NonZeroU32::MIN);

    /// Returns the number of events.
    #[inline]
    pub fn get(self) -> u32 {
        self.0.get()
    }
}

impl Default for Repetitions {
    #[inline]
    fn default() -> Repetitions {
        Repetitions::ONE
    }
}

/// Returns the number of events in so many rows. `repetitions` has an entry for each row, or none.
pub(super) fn events(rows: u32, repetitions: &[Repetitions]) -> u32 {
    let events = repetitions.iter().try_fold(rows, |events, row| events.checked_add(row.get() - 1));
    events.expect("a batch has at most u32::MAX events")
}

/// Encodes the column, which is empty if no row repeats.
pub(super) fn encode(repetitions: &[Repetitions]) -> Vec<u8> {
    let mut out = Vec::new();
    if repetitions.iter().any(|row| *row != Repetitions::ONE) {
        column::put(&mut out, repetitions, |row| row.get().into());
    }
    out
}

/// Reads the column of so many rows.
pub(super) fn take(reader: &mut Reader<'_>, rows: usize) -> Result<Vec<Repetitions>, Error> {
    let mut repetitions = vec![Repetitions::ONE; rows];
    column::take(reader, &mut repetitions, "repetitions", |row, number| {
        u32::try_from(number).ok().and_then(NonZeroU32::new).map(|number| *row = Repetitions(number)).is_some()
    })?;
    let events: u64 = repetitions.iter().map(|row| u64::from(row.get())).sum();
    if events > u32::MAX.into() { Err(reader.invalid("repetitions")) } else { Ok(repetitions) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Annotation, Details, Event, EventTime, Hour, Outcome, ResponseTime, Selection};
    use crate::format::{Batch, BatchBuilder, codec, golden};
    use bytes::Bytes;

    fn batch(trace_id: &str) -> Bytes {
        let mut builder = BatchBuilder::default();
        for (app, repetitions) in [("shop", 300), ("search", 70_000), ("shop", 1)] {
            let details = Details { route: "/cart", outcome: Outcome::new(Some(200), None), ..Details::default() };
            builder.add_event(&Event::new(app, EventTime(1_795_464_903_123), ResponseTime(12_750_000), details));
            builder.repeat_last(Repetitions(repetitions.try_into().unwrap()));
        }
        builder.annotate_last(Annotation { trace_id: trace_id.as_bytes(), message: "" });
        let (_, events, bytes) = builder.finish_by(|_| 0).remove(0);
        assert_eq!(events, 70_301);
        bytes
    }

    fn column_of(bytes: &[u8]) -> Vec<u32> {
        Batch::decode(bytes).unwrap().repetitions().iter().map(|row| row.get()).collect()
    }

    #[test]
    fn the_layouts_with_repetitions_never_change() {
        for (name, trace_id) in [("batch-v4", ""), ("batch-v5", "0af7")] {
            golden::check(name, &batch(trace_id));
            let bytes = golden::read(name);
            let decoded = Batch::decode(&bytes).unwrap();
            assert_eq!((column_of(&bytes), decoded.events()), (vec![300, 1, 70_000], 70_301));
            assert_eq!(decoded.annotation(1).0.is_none(), trace_id.is_empty());
        }
    }

    #[test]
    fn repetitions_stay_with_their_rows_when_a_batch_is_split_or_erased() {
        let bytes = batch("0af7");
        let parts = Batch::decode(&bytes).unwrap().split_by(|app| u16::from(app == "search"), |_, _| true);
        let found: Vec<_> = parts.iter().map(|(_, events, bytes)| (*events, column_of(bytes))).collect();
        assert_eq!(found, [(301, vec![300, 1]), (70_000, vec![70_000])]);

        let shop = Selection::Prefix("shop".to_owned(), Hour(0)..Hour(u32::MAX));
        assert_eq!(column_of(&Batch::decode(&bytes).unwrap().after_erasing(&shop, None).unwrap()), [70_000]);
    }

    #[test]
    fn a_row_without_events_or_a_batch_with_too_many_is_invalid() {
        let most = [0xff, 0xff, 0xff, 0xff, 0x0f];
        for (column, is_valid) in [(vec![1, 2], true), (vec![1, 0], false), ([&[1], &most[..]].concat(), false)] {
            let mut bytes = codec::begin(4);
            bytes.extend([0, 1, 1, b'a', 2, 0, 0, 7, 7].into_iter().chain(column));
            assert_eq!(Batch::decode(&codec::seal(bytes)).is_ok(), is_valid);
        }
    }
}
