//! Encodes lines as a batch, and translates the receipt for the batch back to the lines.
//!
//! The lines are parsed by the node's own code, so they are rejected here for the same reasons as there. Checks that depend
//! on the node's clock and limits are left to the node, which names a rejected event by its place in the batch.

use super::contents::Contents;
use bytes::Bytes;
use hourmark_client::{LineError, Receipt};
use hourmark_model::domain::Loss;
use hourmark_model::format::Overflow;
use hourmark_readers as readers;
use hourmark_readers::{Layout, LostLines, Rejections};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Lines of up to this total size fit into one batch, because an event is longer as a line than in a batch.
pub const LINES_BYTES_MAX: usize = hourmark_model::format::BATCH_BYTES_MAX;

/// The events of a body's lines.
#[derive(Debug)]
pub struct Encoded {
    /// The batch; empty if no line is an event.
    pub batch: Bytes,
    lines: Bytes,
    layout: Layout,
    events: u64,
    rejected_lines: Vec<LineError>,
    losses: BTreeMap<Loss, u64>,
    has_environments: bool,
    /// What may be wrong with the events.
    pub warnings: Vec<String>,
}

/// Encodes and counts lines of up to [`LINES_BYTES_MAX`] bytes, a large body, or a single line.
pub fn encode(lines: Bytes, layout: Layout, overflow: Overflow) -> (Encoded, Contents) {
    let mut contents = Contents::default();
    let readers::Encoded { batch, events, rejections, left_out, losses } =
        layout.encode_inspecting(&lines, overflow, &mut |events| contents = Contents::of(events));
    let rejected_lines = list_rejected(&lines, &layout, &rejections);
    let has_environments = contents.has_environments();
    let encoded = Encoded {
        batch,
        lines,
        layout,
        events,
        rejected_lines,
        losses,
        has_environments,
        warnings: rejections.warnings,
    };
    (encoded, contents.with_left_out(left_out))
}

/// Lists all rejected lines. A large body can have more than `rejections` lists, and is then parsed again from the last listed line on.
fn list_rejected(mut lines: &[u8], layout: &Layout, rejections: &Rejections) -> Vec<LineError> {
    let mut all = Vec::new();
    let mut skipped = 0;
    let mut rejections = Cow::Borrowed(rejections);
    while let Some(&(last, _)) = rejections.listed.last() {
        all.extend(rejections.listed.iter().map(|&(line, reason)| LineError {
            line: skipped + line,
            code: reason.code().to_owned(),
            message: rejections.message(line, reason),
        }));
        if rejections.count == rejections.listed.len() as u64 {
            break;
        }
        let end = memchr::memchr_iter(b'\n', lines).nth(last as usize - 1);
        lines = &lines[end.map_or(lines.len(), |end| end + 1)..];
        skipped += last;
        rejections = Cow::Owned(layout.encode(lines).rejections);
    }
    all
}

impl Encoded {
    /// Returns the body of the request: the batch, after the losses among the rejected lines.
    pub fn body(&self) -> Bytes {
        if self.losses.is_empty() {
            return self.batch.clone();
        }
        // Only the cluster knows whether it splits environments.
        let may_be_renamed = self.has_environments || self.events == 0;
        let by_environment = may_be_renamed.then(|| self.layout.losses_by_environment(&self.lines));
        LostLines::new(&self.losses, by_environment.as_ref().unwrap_or(&self.losses)).before(&self.batch)
    }

    /// Translates the receipt for the batch into one for the lines; `None` if the receipt does not fit this batch.
    pub fn receipt(self, of_batch: Receipt) -> Option<Receipt> {
        let Receipt { accepted, duplicate, rejected, errors, token, losses, .. } = of_batch;
        if accepted + duplicate + rejected != self.events {
            return None;
        }
        let mut all = self.rejected_lines;
        let rejected = rejected + all.len() as u64;
        if !errors.is_empty() {
            let places = self.layout.places(&self.lines);
            for error in errors {
                let place = usize::try_from(error.line.checked_sub(1)?).ok()?;
                all.push(LineError { line: *places.get(place)?, ..error });
            }
            all.sort_by_key(|error| error.line);
        }
        Some(Receipt { accepted, duplicate, rejected, errors: all, token, warnings: self.warnings, losses })
    }

    /// Encodes the same lines as 0.8.0 has sent them; `None` if that is the same batch, or if it has sent nothing.
    pub fn legacy(&self) -> Option<Encoded> {
        let (mut legacy, _) = encode(self.lines.clone(), self.layout.legacy(), Overflow::Exceed);
        if legacy.batch == self.batch || (legacy.batch.is_empty() && self.layout.is_usual()) {
            return None;
        }
        for error in &mut legacy.rejected_lines {
            if self.rejected_lines.binary_search_by_key(&error.line, |own| own.line).is_err() {
                error.message =
                    "the earlier import has rejected this failure; send the line alone to count it".to_owned();
            }
        }
        Some(Encoded { warnings: self.warnings.clone(), ..legacy })
    }

    /// The receipt for lines without a single event or loss, which are never sent.
    pub fn without_events(self) -> Receipt {
        let rejected = self.rejected_lines.len() as u64;
        Receipt { rejected, errors: self.rejected_lines, warnings: self.warnings, ..Receipt::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::PartitionId;
    use hourmark_ingest::Request;
    use hourmark_model::domain::{EventTime, SLOTS, TimeLimits};
    use hourmark_model::format::BatchBuilder;
    use hourmark_readers::Format;

    /// Routes all events into a single batch.
    const SLOTS_ALL_ALIKE: [PartitionId; SLOTS as usize] = [PartitionId(0); SLOTS as usize];

    fn encode(lines: Bytes) -> Encoded {
        super::encode(lines, Layout::default(), Overflow::Exceed).0
    }

    fn line(app: &str, time: u64) -> String {
        let time = EventTime(time);
        format!("{{\"app_id\":\"{app}\",\"timestamp\":\"{time}\",\"response_time_ms\":1}}\n")
    }

    /// The receipt of a node that accepts events up to time `latest`.
    fn node(body: &[u8], format: Format, latest: u64) -> Receipt {
        let limits = TimeLimits { latest: EventTime(latest), ..TimeLimits::NONE };
        let request = Request::read(&mut BatchBuilder::default(), body, format, limits, &SLOTS_ALL_ALIKE).unwrap();
        let error = |(line, reason): (u64, hourmark_readers::Reason)| LineError {
            line,
            code: reason.code().into(),
            message: request.rejections.message(line, reason),
        };
        Receipt {
            accepted: request.partitions.iter().map(|part| u64::from(part.events)).sum(),
            rejected: request.rejections.count,
            errors: request.rejections.listed.iter().copied().map(error).collect(),
            ..Receipt::default()
        }
    }

    #[test]
    fn a_receipt_is_the_one_that_the_lines_themselves_get() {
        let mut lines = String::new();
        for number in 0..300u64 {
            lines += &match number {
                50 | 120 => "broken\n".to_owned(),
                60 => " \n".to_owned(),
                70 => line("a\\u0001", 1),
                _ => line(["b", "a", "c\\n", "d"][(number * number % 4) as usize], number * 7919 % 1000),
            };
        }
        for latest in [1000, 500, 0] {
            let encoded = encode(lines.clone().into());
            let of_batch = node(&encoded.batch, Format::Batch, latest);
            assert_eq!(encoded.receipt(of_batch).unwrap(), node(lines.as_bytes(), Format::Lines, latest), "{latest}");
        }
    }

    #[test]
    fn rejected_lines_go_before_the_batch_and_do_not_change_it() {
        let good = line("a", 60_000);
        let (losses, batch) = LostLines::split(&encode(format!("x\n{good}y\n").into()).body());
        assert_eq!(batch, encode(good.into()).body());
        assert_eq!(losses, "{\"losses\":[{\"app_id\":\"a\",\"minute\":1,\"reason\":\"invalid\",\"requests\":2}]}\n");
    }

    #[test]
    fn lines_without_events_need_no_node() {
        let encoded = encode("x\n\n".into());
        assert!(encoded.batch.is_empty());
        assert_eq!(encoded.without_events(), node(b"x\n\n", Format::Lines, 0));
    }

    #[test]
    fn more_rejected_lines_than_a_reader_lists_are_all_listed() {
        let count = readers::REJECTIONS_LISTED_MAX as u64 + 2;
        let receipt = encode(format!("\n{}", "x\n".repeat(count as usize)).into()).without_events();
        assert!(receipt.errors.iter().map(|error| error.line).eq(2..count + 2));
    }

    #[test]
    fn a_receipt_for_another_batch_is_not_translated() {
        let encoded = || encode(line("a", 5).into());
        let receipt = |accepted, rejected, lines: &[u64]| {
            let error = |line: &u64| LineError { line: *line, code: "invalid_batch".into(), message: String::new() };
            Receipt { accepted, rejected, errors: lines.iter().map(error).collect(), ..Receipt::default() }
        };
        assert!(encoded().receipt(receipt(1, 0, &[])).is_some());
        for wrong in [receipt(2, 0, &[]), receipt(0, 0, &[]), receipt(0, 1, &[2]), receipt(0, 1, &[0])] {
            assert_eq!(encoded().receipt(wrong), None);
        }
    }

    #[test]
    fn the_lines_with_the_longest_batches_fit() {
        let mut lines = String::new();
        for number in 0.. {
            let next = format!(
                "{{\"app_id\":\"{number:x}\",\"timestamp\":{},\"response_time_ms\":{}}}\n",
                number * 7_919_000_017_u64 % 9_000_000_000_000,
                number * 77_777_777 % 99_999_999_999
            );
            if lines.len() + next.len() > LINES_BYTES_MAX {
                break;
            }
            lines += &next;
        }
        assert!(encode(lines.into()).batch.len() < LINES_BYTES_MAX / 2);
    }
}
