//! Reads the body of a request into one batch for each partition, and the list of refused lines.

use bytes::Bytes;
use cluster_base::PartitionId;
use hourmark_model::domain::{AppKind, EventTime, Hour, TimeLimits, owner_of, slot_of};
use hourmark_model::format::{BATCH_BYTES_MAX, Batch, BatchBuilder, WEIGHTED_BATCH_BYTES_MAX};
use hourmark_readers::{Expired, Format, Rejections, Sink, TextReader};
use std::collections::BTreeSet;

/// The events of one request that go to one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionEvents {
    /// The partition.
    pub partition: PartitionId,
    /// The number of events.
    pub events: u32,
    /// How many of them stand for [losses](hourmark_model::domain::Loss).
    pub losses: u32,
    /// The events as a [batch](hourmark_model::format::Batch); empty if there are none.
    pub batch: Bytes,
}

impl PartitionEvents {
    /// Returns the app and the hour of each of its losses.
    pub(crate) fn lost_hours(&self) -> Vec<(String, Hour)> {
        let mut hours = Vec::new();
        if self.losses > 0
            && let Ok(batch) = Batch::decode(&self.batch)
        {
            batch.for_each_app(|name, rows| {
                if AppKind::of(name) == AppKind::Losses {
                    hours.extend(rows.iter().map(|(time, _)| (owner_of(name).to_owned(), time.hour())));
                }
            });
        }
        hours
    }
}

/// The events and the refused lines of one request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Request {
    /// Ascending by partition. Reading leaves out partitions that get no events.
    pub partitions: Vec<PartitionEvents>,
    /// The lines that were refused.
    pub rejections: Rejections,
}

impl Request {
    /// The number of events in all parts.
    #[cfg(test)]
    fn event_count(&self) -> u64 {
        self.partitions.iter().map(|part| u64::from(part.events)).sum()
    }

    /// The time of its oldest event.
    pub(crate) fn oldest(&self) -> Option<EventTime> {
        self.times().map(|[first, _]| first)
    }

    /// Returns the times of its first and its last event.
    pub(crate) fn times(&self) -> Option<[EventTime; 2]> {
        let batches = Vec::from_iter(self.partitions.iter().filter_map(|part| Batch::decode(&part.batch).ok()));
        let times = || batches.iter().flat_map(Batch::sent_rows).map(|(_, time, _)| time);
        Some([times().min()?, times().max()?])
    }

    /// Removes all events if a line was refused. Returns whether one was.
    pub(crate) fn refuse_unless_whole(&mut self) -> bool {
        if self.rejections.count > 0 {
            self.partitions.clear();
        }
        self.rejections.count > 0
    }

    /// Gives each of these partitions a part, without events if it has none.
    pub(crate) fn include(&mut self, partitions: BTreeSet<PartitionId>) {
        let included: Vec<_> = partitions.into_iter().map(|partition| self.take(partition)).collect();
        self.partitions.extend(included);
        self.partitions.sort_unstable_by_key(|part| part.partition);
    }

    /// Removes and returns the events of one partition; there may be none.
    pub(crate) fn take(&mut self, partition: PartitionId) -> PartitionEvents {
        match self.partitions.iter().position(|part| part.partition == partition) {
            Some(place) => self.partitions.remove(place),
            None => PartitionEvents { partition, events: 0, losses: 0, batch: Bytes::new() },
        }
    }
}

/// A request has more events for one partition than a batch may hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the events for one partition need {bytes} bytes, but the limit is {BATCH_BYTES_MAX}, or {WEIGHTED_BATCH_BYTES_MAX} with weights"
)]
pub struct BatchTooLarge {
    /// The size of their batch.
    pub bytes: usize,
}

impl Request {
    /// Reads a decompressed body with the memory of `builder`, which is cleared first and empty on return. `slots`: the partition of each
    /// slot.
    ///
    /// A batch needs about a tenth of a line's bytes for an event, but stores each app id as it is. So a body of long app ids that all
    /// differ can exceed the limit of a batch if one partition gets all of them.
    pub fn read(
        builder: &mut BatchBuilder,
        body: &[u8],
        format: Format,
        limits: TimeLimits,
        slots: &[PartitionId],
    ) -> Result<Request, BatchTooLarge> {
        let partition_of = partition_of(slots);
        let mut sink = Sink::new(builder, limits, Expired::default(), &partition_of);
        read_body(body, format, None, &mut sink, &mut |_| {})?;
        Request::finish(sink)
    }

    /// Encodes the events that a sink has accepted.
    pub(crate) fn finish(sink: Sink<'_>) -> Result<Request, BatchTooLarge> {
        let has_losses = sink.has_losses();
        let (batches, rejections) = sink.finish();
        batches.iter().try_for_each(|(_, _, batch)| check_size(batch))?;
        let of = |(partition, events, batch): (u16, u32, Bytes)| {
            let losses = if has_losses { Batch::rows_of_own(&batch, AppKind::Losses) } else { 0 };
            PartitionEvents { partition: PartitionId(partition), events, losses, batch }
        };
        Ok(Request { partitions: batches.into_iter().map(of).collect(), rejections })
    }
}

/// Returns the function that gives the partition of an app. `slots`: the partition of each slot.
pub(crate) fn partition_of(slots: &[PartitionId]) -> impl Fn(&str) -> u16 {
    move |app_id: &str| slots[usize::from(slot_of(app_id))].0
}

/// Reads a decompressed body into a sink. `on_block` is called with the whole body in order, in one or more blocks, before it is read.
pub(crate) fn read_body(
    body: &[u8],
    format: Format,
    weight_field: Option<&str>,
    sink: &mut Sink<'_>,
    on_block: &mut dyn FnMut(&[u8]),
) -> Result<(), BatchTooLarge> {
    match format {
        Format::Lines => TextReader::new(sink, weight_field, on_block).read_lines(body),
        Format::Json => TextReader::new(sink, weight_field, on_block).read_json(body),
        Format::Batch => {
            check_size(body)?;
            on_block(body);
            sink.push_batch(body);
        }
    }
    Ok(())
}

pub(crate) fn check_size(batch: &[u8]) -> Result<(), BatchTooLarge> {
    if batch.len() > Batch::bytes_max(batch) { Err(BatchTooLarge { bytes: batch.len() }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{EventTime, ResponseTime, SLOTS};
    use hourmark_readers::{REJECTIONS_LISTED_MAX, Reason};

    fn line(app_id: &str, time: u64, response_time: u64) -> String {
        let time = EventTime(time);
        format!(r#"{{"app_id":"{app_id}","timestamp":"{time}","response_time_ms":{response_time}}}"#)
    }

    fn slots(partitions: u16) -> Vec<PartitionId> {
        (0..SLOTS).map(|slot| PartitionId(slot % partitions)).collect()
    }

    fn read(body: &str, format: Format, partitions: u16) -> Result<Request, BatchTooLarge> {
        Request::read(&mut BatchBuilder::default(), body.as_bytes(), format, TimeLimits::NONE, &slots(partitions))
    }

    fn events(batch: &[u8]) -> Vec<(String, u64, u64)> {
        let mut all = Vec::new();
        Batch::decode(batch).unwrap().for_each_app(|app_id, events| {
            all.extend(events.iter().map(|(time, value)| (app_id.to_owned(), time.0, value.0)));
        });
        all
    }

    #[test]
    fn a_batch_is_read_as_its_lines_are() {
        let lines: Vec<_> = (0..300).map(|i| (format!("app-{}", i % 17), 1000 + i, i * i)).collect();
        let text: Vec<String> = lines.iter().map(|(app, time, value)| line(app, *time, *value)).collect();
        let mut batch = BatchBuilder::default();
        for (app, time, value) in &lines {
            batch.add(app, EventTime(*time), ResponseTime(value * 1_000_000));
        }
        let batch = batch.finish();
        let limits = TimeLimits { latest: EventTime(1200), ..TimeLimits::NONE };
        for (limits, rejected) in [(TimeLimits::NONE, 0), (limits, 99)] {
            let of = |body: &[u8], format| {
                Request::read(&mut BatchBuilder::default(), body, format, limits, &slots(4)).unwrap()
            };
            let (from_text, from_batch) = (of(text.join("\n").as_bytes(), Format::Lines), of(&batch, Format::Batch));
            assert_eq!(from_batch.partitions, from_text.partitions);
            assert_eq!((from_batch.rejections.count, from_text.rejections.count), (rejected, rejected));
        }
        let request = Request::read(&mut BatchBuilder::default(), &batch, Format::Batch, limits, &slots(4)).unwrap();
        let (number, reason) = request.rejections.listed[0];
        let mut times = Batch::decode(&batch).unwrap().times().map(|time| time.0).collect::<Vec<_>>().into_iter();
        assert_eq!(times.position(|time| time > 1200).unwrap() as u64 + 1, number);
        assert_eq!(reason, Reason::TimestampInFuture);
    }

    #[test]
    fn what_is_no_batch_counts_nothing() {
        let mut builder = BatchBuilder::default();
        builder.add("a", EventTime(1), ResponseTime(1));
        let good = builder.finish();
        let empty =
            Request::read(&mut BatchBuilder::default(), &[], Format::Batch, TimeLimits::NONE, &slots(4)).unwrap();
        assert_eq!(empty, Request::default());
        for damaged in [&good[..good.len() - 1], &b"{}"[..], &[1]] {
            let request =
                Request::read(&mut BatchBuilder::default(), damaged, Format::Batch, TimeLimits::NONE, &slots(4))
                    .unwrap();
            assert!(request.partitions.is_empty());
            assert_eq!(request.rejections.listed, [(1, Reason::InvalidBatch)]);
        }
        let large = vec![1; BATCH_BYTES_MAX + 1];
        assert!(
            Request::read(&mut BatchBuilder::default(), &large, Format::Batch, TimeLimits::NONE, &slots(4)).is_err()
        );
    }

    #[test]
    fn each_event_goes_to_the_partition_of_its_app() {
        let lines: Vec<String> = (0..100).map(|i| line(&format!("app-{}", i % 10), i, i)).collect();
        let request = read(&lines.join("\n"), Format::Lines, 4).unwrap();
        assert_eq!(request.event_count(), 100);
        assert_eq!(request.rejections, Rejections::default());
        let mut seen = 0;
        for part in &request.partitions {
            let events = events(&part.batch);
            assert_eq!(events.len(), part.events as usize);
            seen += events.len();
            for (app_id, time, value) in events {
                assert_eq!(slot_of(&app_id) % 4, part.partition.0);
                assert_eq!((app_id, value), (format!("app-{}", time % 10), time * 1_000_000));
            }
        }
        assert_eq!(seen, 100);
    }

    #[test]
    fn all_rejections_are_counted_and_the_first_ones_listed() {
        let bad = REJECTIONS_LISTED_MAX + 50;
        let body = format!("{}\n{}\n{}", line("a", 0, 1), "x\n".repeat(bad), line("a", 0, 1));
        let request = read(&body, Format::Lines, 4).unwrap();
        assert_eq!((request.event_count(), request.rejections.count), (2, bad as u64));
        let expected: Vec<_> = (0..REJECTIONS_LISTED_MAX as u64).map(|line| (line + 2, Reason::InvalidJson)).collect();
        assert!(request.rejections.listed == expected);
    }

    #[test]
    fn every_byte_is_shown_once_and_in_order_whatever_is_read() {
        let lines: Vec<String> = (0..5000).map(|i| line(&format!("app-{}", i % 17), i, i)).collect();
        let spaced = format!("{}{}", " ".repeat(200_000), lines.join("\n"));
        let mut batch = BatchBuilder::default();
        (0..300).for_each(|time| batch.add("a", EventTime(time), ResponseTime(time)));
        let batch = batch.finish();
        let bodies = [
            (lines.join("\n").as_bytes(), Format::Lines, 5000),
            (spaced.as_bytes(), Format::Lines, 5000),
            (format!("[{}]", lines.join(",")).as_bytes(), Format::Json, 5000),
            (format!("[{},", lines[0]).as_bytes(), Format::Json, 0),
            (&batch, Format::Batch, 300),
            (&[], Format::Batch, 0),
        ]
        .map(|(body, format, events)| (body.to_vec(), format, events));
        for (body, format, events) in bodies {
            let mut shown = Vec::new();
            let on_block = &mut |block: &[u8]| shown.extend_from_slice(block);
            let builder = &mut BatchBuilder::default();
            let mut sink = Sink::new(builder, TimeLimits::NONE, Expired::default(), &|_| 0);
            read_body(&body, format, None, &mut sink, on_block).unwrap();
            let request = Request::finish(sink).unwrap();
            assert!(shown == body, "{format:?} of {events}");
            assert_eq!(request.event_count(), events);
        }
    }

    #[test]
    fn lines_of_a_large_body_keep_their_numbers() {
        let text = |number: u64| if number.is_multiple_of(700) { "x".to_owned() } else { line("a", number, number) };
        let lines: Vec<String> = (1..=5000).map(text).collect();
        let request = read(&lines.join("\n"), Format::Lines, 4).unwrap();
        assert_eq!(request.event_count(), 4993);
        let rejected: Vec<_> = (1..=7).map(|times| (times * 700, Reason::InvalidJson)).collect();
        assert_eq!(request.rejections.listed, rejected);
    }

    #[test]
    fn a_flawed_array_leaves_no_events() {
        let body = format!("[{},", line("a", 0, 1));
        let request = read(&body, Format::Json, 4).unwrap();
        assert_eq!(request.partitions, []);
        assert_eq!(request.rejections.listed, [(2, Reason::InvalidJson)]);
    }

    #[test]
    fn a_builder_carries_nothing_over() {
        let (mut builder, limits, slots) = (BatchBuilder::default(), TimeLimits::NONE, slots(4));
        let long: Vec<String> = (0..300).map(|i| line(&format!("long-{i}"), i, i)).collect();
        let (long, malformed) = (long.join("\n"), format!("[{},", line("a", 0, 1)));
        let short = format!("{}\n{}", line("a", 7, 1), line("long-3", 8, 2));
        for (body, format) in
            [(&long, Format::Lines), (&short, Format::Lines), (&malformed, Format::Json), (&short, Format::Lines)]
        {
            let again = Request::read(&mut builder, body.as_bytes(), format, limits, &slots);
            assert_eq!(again, Request::read(&mut BatchBuilder::default(), body.as_bytes(), format, limits, &slots));
            assert!(builder.is_empty());
        }
        builder.add("left", EventTime(1), ResponseTime(1));
        let again = Request::read(&mut builder, short.as_bytes(), Format::Lines, limits, &slots).unwrap();
        assert_eq!(again.event_count(), 2);
    }

    #[test]
    fn long_names_that_are_all_different_may_be_too_much_for_one_partition() {
        let lines: Vec<String> = (0..50_000).map(|i| line(&format!("{i:0256}"), i, i)).collect();
        let body = lines.join("\n");
        assert!(body.len() < 16 << 20);
        assert!(read(&body, Format::Lines, 1).unwrap_err().bytes > BATCH_BYTES_MAX);
        assert_eq!(read(&body, Format::Lines, 4).unwrap().event_count(), 50_000);
    }

    #[test]
    fn short_names_fit_a_batch_however_many() {
        let mut body = String::new();
        for i in 0.. {
            // Times that jump and values with all digits are the most an event can take.
            let line = line(&format!("{i:x}"), i * 7_919_000_017 % 9_000_000_000_000, i * 77_777_777 % 99_999_999_999);
            if body.len() + line.len() >= 16 << 20 {
                break;
            }
            body.push_str(&line);
            body.push('\n');
        }
        let request = read(&body, Format::Lines, 1).unwrap();
        assert!(request.event_count() > 170_000);
        assert!(request.partitions[0].batch.len() < BATCH_BYTES_MAX);
    }
}
