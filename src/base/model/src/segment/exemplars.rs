//! The chunk of a route in a bucket of exemplars: the byte 128, and then for each [`Exemplar`], ascending:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | time | varint | ms after the exemplar before it, or after the epoch |
//! | response time, outcome | varints | in ns; the [code](Outcome::code) |
//! | trace ID | | see [`TraceId`] |
//! | message, labels | each | 0 if it repeats that of the exemplar before; otherwise 1 more than its length (varint), and its bytes |
//!
//! A chunk with [links](Link) begins with the byte 129, their number (varint), and for each, ascending, the distance of its window from the
//! one before (varint) and its hash (8 bytes, little endian).
//!
//! Unlike cells, exemplars do not add up, so they are in no digest. The checksums of their pages protect them.

use super::chunk::Chunk;
use crate::domain::{EventTime, Exemplar, ExemplarKind, Hour, LINKS_KEPT, Link, Outcome, ResponseTime, TraceId};
use crate::format::Error;
use crate::format::codec::{Reader, put_varint};

const LAYOUT: &str = "chunk of exemplars";

/// No chunk of cells has this flag.
const EXEMPLARS: u8 = 128;
const WITH_LINKS: u8 = 129;

const FIRST: Exemplar<'static> = Exemplar {
    time: EventTime(0),
    response_time: ResponseTime(0),
    outcome: Outcome::UNKNOWN,
    trace_id: TraceId::NONE,
    message: "",
    labels: "",
};

impl<'a> Chunk<'a> {
    /// Returns whether it has exemplars instead of cells.
    pub fn has_exemplars(self) -> bool {
        matches!(self.0, [EXEMPLARS | WITH_LINKS, ..])
    }

    /// Calls `each` with its links.
    pub fn links(self, each: impl FnMut(Link)) -> Result<(), Error> {
        self.after_links(each).map(drop)
    }

    fn after_links(self, mut each: impl FnMut(Link)) -> Result<Reader<'a>, Error> {
        let mut reader = Reader::new(LAYOUT, self.0);
        let count = match reader.byte()? {
            EXEMPLARS => 0,
            WITH_LINKS => reader.length()?,
            _ => return Err(reader.invalid("flags")),
        };
        let mut window = 0_u64;
        for _ in 0..count {
            window = window.saturating_add(reader.varint()?);
            let hash = reader.take(size_of::<u64>())?.try_into().expect("it has this length");
            each(Link { window, hash: u64::from_le_bytes(hash) });
        }
        Ok(reader)
    }

    /// Calls `each` with its exemplars.
    pub fn exemplars(self, mut each: impl FnMut(Exemplar<'a>)) -> Result<(), Error> {
        let mut reader = self.after_links(|_| {})?;
        let mut last = FIRST;
        while reader.remaining() > 0 {
            let time =
                Some(EventTime(last.time.0.saturating_add(reader.varint()?))).filter(|time| *time < EventTime::end());
            last = Exemplar {
                time: time.ok_or_else(|| reader.invalid("time"))?,
                response_time: ResponseTime(reader.varint()?),
                outcome: Outcome::from_code(reader.varint()?).ok_or_else(|| reader.invalid("outcome"))?,
                trace_id: TraceId::take(&mut reader)?,
                message: take_text(&mut reader, last.message)?,
                labels: take_text(&mut reader, last.labels)?,
            };
            each(last);
        }
        Ok(())
    }

    pub(super) fn has_exemplars_of(self, hour: Hour) -> bool {
        let mut is_within = true;
        self.exemplars(|exemplar| is_within &= exemplar.time.hour() == hour).is_ok()
            && self.links(|link| is_within &= (hour.start()..hour.end()).contains(&link.time())).is_ok()
            && is_within
    }

    /// Selects among the events and the links of one route and hour, and encodes the result in `out`. Leaves both lists empty.
    pub fn select_exemplars(events: &mut Vec<Exemplar<'_>>, links: &mut Vec<Link>, out: &'a mut Vec<u8>) -> Chunk<'a> {
        events.sort();
        events.dedup();
        out.clear();
        if links.is_empty() {
            out.push(EXEMPLARS)
        } else {
            put_lowest(links, out)
        }
        let mut last = &FIRST;
        for window in events.chunk_by(|one, next| one.window() == next.window()) {
            let selected = (window.len() > 2).then(|| ExemplarKind::ALL.map(|kind| kind.select(window)));
            let is_kept =
                |index: &usize| selected.is_none_or(|selected| selected.as_flattened().contains(&Some(*index)));
            for exemplar in (0..window.len()).filter(is_kept).map(|index| &window[index]) {
                put_varint(out, (exemplar.time.0 - last.time.0).into());
                put_varint(out, exemplar.response_time.0.into());
                put_varint(out, exemplar.outcome.code().into());
                out.extend_from_slice(exemplar.trace_id.bytes());
                put_text(out, exemplar.message, last.message);
                put_text(out, exemplar.labels, last.labels);
                last = exemplar;
            }
        }
        events.clear();
        Chunk(out)
    }
}

fn put_lowest(links: &mut Vec<Link>, out: &mut Vec<u8>) {
    links.sort_unstable();
    links.dedup();
    let lowest = links.chunk_by(|one, next| one.window == next.window).flat_map(|all| all.iter().take(LINKS_KEPT));
    out.push(WITH_LINKS);
    put_varint(out, lowest.clone().count() as u128);
    let mut last = 0;
    for link in lowest {
        put_varint(out, (link.window - last).into());
        out.extend(link.hash.to_le_bytes());
        last = link.window;
    }
    links.clear();
}

#[inline]
fn put_text(out: &mut Vec<u8>, text: &str, last: &str) {
    if text.len() == last.len() && (text.is_empty() || text == last) {
        out.push(0);
    } else {
        put_varint(out, text.len() as u128 + 1);
        out.extend_from_slice(text.as_bytes());
    }
}

#[inline]
fn take_text<'a>(reader: &mut Reader<'a>, last: &'a str) -> Result<&'a str, Error> {
    let Some(length) = reader.length()?.checked_sub(1) else { return Ok(last) };
    str::from_utf8(reader.take(length)?).map_err(|_| reader.invalid("text"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::golden;
    use proptest::prelude::*;

    #[test]
    fn the_lowest_distinct_links_of_each_window_are_kept_beside_the_exemplars() {
        let link = |(window, hash)| Link { window, hash };
        let mut links = [(1, 9), (0, 5), (0, 1), (0, 4), (0, 1), (0, 3), (0, 2)].map(link).to_vec();
        let (mut bytes, mut exemplars) = (Vec::new(), Vec::new());
        let chunk = Chunk::select_exemplars(&mut vec![event((1, 2, 3))], &mut links, &mut bytes);
        golden::check("exemplars-with-links-v1", chunk.0);
        chunk.links(|link| links.push(link)).unwrap();
        chunk.exemplars(|exemplar| exemplars.push(exemplar)).unwrap();
        assert_eq!(links, [(0, 1), (0, 2), (0, 3), (0, 4), (1, 9)].map(link));
        assert_eq!(exemplars, [event((1, 2, 3))]);
    }

    fn event((minute, ns, message): (u64, u64, usize)) -> Exemplar<'static> {
        Exemplar {
            time: EventTime(60_000 * minute),
            response_time: ResponseTime(ns),
            outcome: Outcome::new(None, Some(message > 0)),
            trace_id: TraceId::at(&[0x81, 7]),
            message: ["", "", "order 1 is late", "order 22 is late", "no stock"][message],
            labels: "version:1\n",
        }
    }

    fn encode(events: &[Exemplar<'_>]) -> Vec<u8> {
        Chunk::select_exemplars(&mut events.to_vec(), &mut Vec::new(), &mut Vec::new()).0.to_vec()
    }

    fn decode(bytes: &[u8]) -> Vec<Exemplar<'_>> {
        let mut all = Vec::new();
        Chunk(bytes).exemplars(|exemplar| all.push(exemplar)).unwrap();
        all
    }

    #[test]
    fn the_slowest_and_a_rare_message_are_kept_and_the_layout_never_changes() {
        let common = (0..900).map(|ns| (0, ns, ns as usize % 4));
        let events: Vec<_> = common.chain([(1, 1, 4), (2, 901, 0), (4, 902, 0), (5, 1, 0)]).map(event).collect();
        golden::check("exemplars-v1", &encode(&events));
        let bytes = golden::read("exemplars-v1");
        assert!(decode(&bytes)[0].message.ends_with("is late"));
        assert_eq!(decode(&bytes)[1..], events[900..]);
    }

    proptest! {
        #[test]
        fn merging_parts_in_any_order_and_twice_equals_selecting_from_the_whole(
            parts in prop::collection::vec(prop::collection::vec((3..7_u64, 0..4_u64, 0..5_usize).prop_map(event), 0..12), 1..5),
        ) {
            let mut merged = encode(&[]);
            for part in parts.iter().rev().chain(&parts[..1]) {
                merged = encode(&[decode(&merged), decode(&encode(part))].concat());
            }
            prop_assert_eq!(merged, encode(&parts.concat()));
        }
    }
}
