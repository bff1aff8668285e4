//! Bounds the text that the store repeats for a batch.
//!
//! A batch has each app, route and label once, but the store has their text in every day and hour in which they have events. So an event
//! of a sparse history can take hundreds of times its size in the batch.
//!
//! Every replica runs this for every batch. It therefore reads only the names and the times, and checks nothing.

use super::{Batch, LAYOUT, SCALE_AT, column, details, labels};
use crate::domain::{EVENT_LABELS_MAX, LABEL_SETS_MAX, LabelName, MS_PER_HOUR};
use crate::format::codec::{Error, Reader, unzigzag};

/// What a series takes besides its text: lengths, separators, and the head of its chunk.
const SERIES_BYTES: u64 = 16;

/// Repeating a name of this size costs little compared with the time of an event in another hour, which takes at least four bytes.
const SHORT_NAME_BYTES: usize = 32;

/// An hour has room for new sets of labels whenever it puts a label apart.
const HOUR_SETS_MAX: usize = LABEL_SETS_MAX * EVENT_LABELS_MAX;

/// The routes or the labels of a batch, in bytes of their series.
#[derive(Default)]
struct Texts {
    count: u64,
    total_bytes: u64,
    /// The most that one event can have.
    event_bytes_max: u64,
}

/// The labels that share the series of routes, see [`LabelName::per_route`]. Each route can occur with each of them.
#[derive(Default)]
struct PerRoute {
    count: u64,
    bytes_max: u64,
}

impl Batch<'_> {
    /// Returns the most bytes by which the series of an encoded batch, hour by hour, exceed the text in the batch. The result is 0 for
    /// short names without routes and labels, and may be anything for a damaged batch.
    pub fn repeated_bytes(bytes: &[u8]) -> u64 {
        read_repeated_bytes(bytes).unwrap_or(0)
    }
}

fn read_repeated_bytes(bytes: &[u8]) -> Result<u64, Error> {
    let mut reader = Reader::new(LAYOUT, bytes);
    let head = reader.take(SCALE_AT + 1)?;
    let columns = if Batch::has_details(bytes) { head[SCALE_AT] >> 4 } else { 0 };
    let apps = reader.length()?;
    let mut directory = Reader::new(LAYOUT, reader.peek());
    let mut events = 0usize;
    let mut name_bytes_max = 0;
    for _ in 0..apps {
        name_bytes_max = name_bytes_max.max(reader.bytes()?.len());
        events = events.saturating_add(reader.length()?);
    }
    if columns & (details::ROUTES | labels::LABELS) == 0 && name_bytes_max <= SHORT_NAME_BYTES {
        return Ok(0);
    }

    // The tables of routes and labels follow the columns of times, values, outcomes and weights.
    let mut times = Reader::new(LAYOUT, reader.peek());
    for _ in 0..2 + (columns & (details::OUTCOMES | details::WEIGHTS)).count_ones() {
        column::skip(&mut reader, events)?;
    }
    let mut routes = Texts::default();
    if columns & details::ROUTES != 0 {
        routes = read_routes(&mut reader)?;
        column::skip(&mut reader, events)?;
    }
    let (labels, per_route, sets) =
        if columns & labels::LABELS != 0 { read_labels(&mut reader)? } else { Default::default() };

    // An event adds at most its own series to an hour, and an hour has at most all series.
    let event_bytes = routes.event_bytes_max + labels.event_bytes_max + per_route.bytes_max;
    let route_bytes = (routes.total_bytes + routes.count * per_route.bytes_max).saturating_mul(per_route.count + 1);
    let set_bytes = sets.min(HOUR_SETS_MAX) as u64 * labels.event_bytes_max;
    let hour_bytes = route_bytes.saturating_add(labels.total_bytes + set_bytes);
    let mut time_ms = 0;
    let mut repeated_names = 0;
    let mut series_bytes = 0;
    for _ in 0..apps {
        let name_bytes = directory.bytes()?.len() as u64;
        let events = directory.length()?;
        let hours = read_hours(&mut times, events, &mut time_ms)?;
        repeated_names += hours.saturating_sub(1) * name_bytes;
        series_bytes += hours.saturating_mul(hour_bytes).min(events as u64 * event_bytes);
    }
    Ok(repeated_names + series_bytes.saturating_sub(routes.total_bytes + labels.total_bytes))
}

fn read_routes(reader: &mut Reader<'_>) -> Result<Texts, Error> {
    let mut routes = Texts { count: reader.varint()?, ..Texts::default() };
    for _ in 0..routes.count {
        let bytes = reader.bytes()?.len() as u64 + SERIES_BYTES;
        routes.total_bytes += bytes;
        routes.event_bytes_max = routes.event_bytes_max.max(bytes);
    }
    Ok(routes)
}

/// Also returns the number of sets.
fn read_labels(reader: &mut Reader<'_>) -> Result<(Texts, PerRoute, usize), Error> {
    let mut labels = Texts { count: reader.varint()?, ..Texts::default() };
    let mut per_route = PerRoute::default();
    let mut sizes = Vec::with_capacity(reader.remaining().min(labels.count as usize));
    for _ in 0..labels.count {
        let name = reader.bytes()?;
        let bytes = (name.len() + reader.bytes()?.len()) as u64 + SERIES_BYTES;
        if name == LabelName::VERSION.as_bytes() || name == LabelName::OPERATION.as_bytes() {
            per_route = PerRoute { count: per_route.count + 1, bytes_max: per_route.bytes_max.max(bytes) };
        }
        labels.total_bytes += bytes;
        sizes.push(bytes);
    }
    let sets = reader.length()?;
    for _ in 0..sets {
        let mut set_bytes = 0;
        for _ in 0..reader.length()? {
            set_bytes += sizes.get(reader.length()?).ok_or(reader.invalid("set of labels"))?;
        }
        labels.event_bytes_max = labels.event_bytes_max.max(set_bytes.min(labels.total_bytes));
    }
    Ok((labels, per_route, sets))
}

/// Reads the times of an app's events, and returns in how many hours they lie at most. `time_ms` is the time of the last event read.
fn read_hours(times: &mut Reader<'_>, events: usize, time_ms: &mut u64) -> Result<u64, Error> {
    let mut hour = 0..0;
    let mut changes = 0;
    let mut first = u64::MAX;
    let mut last = 0;
    column::take(times, &mut vec![(); events], "time", |(), delta| {
        *time_ms = time_ms.wrapping_add_signed(unzigzag(delta));
        if !hour.contains(time_ms) {
            let number = *time_ms / MS_PER_HOUR;
            hour = number * MS_PER_HOUR..(number + 1).saturating_mul(MS_PER_HOUR);
            changes += 1;
            first = first.min(number);
            last = last.max(number);
        }
        true
    })?;
    // Unordered events change between the same hours many times.
    Ok(changes.min(last.saturating_sub(first) + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Details, Event, EventTime, Outcome, ResponseTime};
    use crate::format::BatchBuilder;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn add(builder: &mut BatchBuilder, app_id: &str, time_ms: u64, route: &str, labels: &[(&str, &str)]) {
        let details = Details { route, outcome: Outcome::new(Some(200), None), ..Details::default() };
        builder.add_event(&Event::new(app_id, EventTime(time_ms), ResponseTime(1), details));
        let set = builder.label_sets().number(labels.iter().copied());
        builder.label_last(set);
    }

    fn repeated(app: &str, step_ms: u64, labels: &[(&str, &str)]) -> u64 {
        let mut builder = BatchBuilder::default();
        (0..1000).for_each(|number| add(&mut builder, app, number * step_ms, "", labels));
        Batch::repeated_bytes(&builder.finish())
    }

    #[test]
    fn the_text_is_repeated_for_each_hour_and_not_for_each_event() {
        let region = [("region", "eu-central")];
        assert_eq!(repeated("shop", 1000, &region), 16 + SERIES_BYTES);
        assert_eq!(repeated("shop", 24 * MS_PER_HOUR, &region), 999 * (4 + 16 + SERIES_BYTES));
        assert_eq!(repeated("shop", 24 * MS_PER_HOUR, &[]), 0);
        assert_eq!(repeated(&"s".repeat(200), 24 * MS_PER_HOUR, &[]), 999 * 200);
    }

    proptest! {
        #[test]
        fn the_series_of_all_hours_fit_into_the_bound(
            events in prop::collection::vec(("[ab]", 0..5 * MS_PER_HOUR, "/[xy]", "[12]", "[p-t]{2}"), 1..600),
        ) {
            let mut builder = BatchBuilder::default();
            let mut series = BTreeSet::new();
            for (app, time_ms, route, version, others) in &events {
                let (version, pod, tier) = (version.repeat(40), others[..1].repeat(90), others[1..].repeat(90));
                add(&mut builder, app, *time_ms, route, &[("version", &version), ("instance", &pod), ("tier", &tier)]);
                let texts = [format!("{route}version{version}"), format!("instance{pod}tier{tier}version{version}")];
                series.extend(texts.map(|text| (app, time_ms / MS_PER_HOUR, text)));
            }
            let bytes = builder.finish();
            let text_bytes: usize = series.iter().map(|(.., text)| text.len()).sum();
            prop_assert!(text_bytes as u64 <= Batch::repeated_bytes(&bytes) + bytes.len() as u64);
        }

        #[test]
        fn a_damaged_batch_is_read_without_panic(place: prop::sample::Index, byte: u8, length: prop::sample::Index) {
            let mut builder = BatchBuilder::default();
            (0..200).for_each(|number| add(&mut builder, "a", number << 20, "/cart", &[("version", "1")]));
            let mut bytes = builder.finish().to_vec();
            Batch::repeated_bytes(&bytes[..length.index(bytes.len())]);
            *place.get_mut(&mut bytes) = byte;
            Batch::repeated_bytes(&bytes);
        }
    }
}
