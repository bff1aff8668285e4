//! A batch: events in columns, grouped by app. The node that receives events writes it; it is in every replica's log.
//!
//! | field | size | meaning |
//! |---|---|---|
//! | version | 1 | 1; 2 if it has optional columns; 3 if it has annotations; 4 if it has repetitions; 5 if it has both |
//! | checksum | 4 | CRC32C of the version and of all that follows, little endian |
//! | scale | 1 | 0..=6: values are in units of 10^scale ns; from version 2 on, plus 16 times the bits of the optional columns |
//! | apps | varint | how many groups follow in the directory |
//! | directory | per app | length (varint) and bytes of the app id, number of its events (varint, at least 1) |
//! | times | per event | ms since the epoch, difference to the one before (first: to 0), zigzag varint; app by app |
//! | values | per event | response time in units of the scale, varint; app by app |
//! | optional columns | | [outcomes, weights and routes](details), and [labels] |
//! | further columns | | in versions 4 and 5: [repetitions]; then, in versions 3 and 5: [annotations] |
//!
//! The events of an app are in the order in which they were added. The builder lists each app once, but readers do not rely on
//! it. With repetitions, the directory and the columns have *rows*, each of which holds one or more equal events.

mod annotations;
mod builder;
mod column;
mod details;
mod erase;
mod label_sets;
mod labels;
mod names;
mod repeats;
mod repetitions;
mod routes;
mod split;

pub use builder::{BatchBuilder, Overflow};
pub use details::Detail;
pub use label_sets::{LabelSet, LabelSets, LabelTable};
pub use repetitions::Repetitions;

use super::codec::{self, Error, Reader, unzigzag};
use crate::domain::{
    AnnotationPolicy, AppId, AppKind, EventTime, LOSSES_SUFFIX, ResponseTime, TraceId, owner_of, redact,
};
use annotations::{AnnotationRef, AnnotationTable};

const LAYOUT: &str = "batch";
const VERSION: u8 = 1;
const VERSION_WITH_DETAILS: u8 = 2;
const VERSION_WITH_ANNOTATIONS: u8 = 3;
const VERSION_WITH_REPETITIONS: u8 = 4;
const VERSION_WITH_BOTH: u8 = 5;

/// The position of the scale, after the version and the checksum.
const SCALE_AT: usize = 5;

/// Largest batch in bytes. A typical body of 16 MiB takes less than 3 MiB, for all partitions together. Only a body with very
/// many long app ids of one partition takes more, and is refused as too large.
pub const BATCH_BYTES_MAX: usize = 4 << 20;

/// The largest batch that has weights or repetitions: about 100,000 rows. Such a row takes more space in a checkpoint than any other.
pub const WEIGHTED_BATCH_BYTES_MAX: usize = 1 << 20;

/// The size of an app with a name of one byte and one event.
const APP_BYTES_MIN: usize = 5;

/// Units that values may be stored in: 1 ns to 1 ms.
const SCALES: [u64; 7] = [1, 10, 100, 1000, 10_000, 100_000, 1_000_000];

/// A batch that was decoded and checked.
pub struct Batch<'a> {
    /// What it was decoded from.
    bytes: &'a [u8],
    /// Where the times, the values and the optional columns begin in `bytes`.
    times_start: usize,
    values_start: usize,
    plain_end: usize,
    /// Whether `bytes` are outdated.
    is_changed: bool,
    /// Applies when it is encoded again.
    overflow: Overflow,
    has_companions: bool,
    /// Each app with the number of its events.
    apps: Vec<(&'a str, usize)>,
    events: Vec<(EventTime, ResponseTime)>,
    /// One for each event, or none at all.
    details: Vec<Detail>,
    routes: Vec<&'a str>,
    /// One for each event, or none at all.
    labels: Vec<LabelSet>,
    label_table: LabelTable<'a>,
    /// One for each event, or none at all.
    annotations: Vec<AnnotationRef>,
    annotation_table: AnnotationTable<'a>,
    /// One for each row, or none at all.
    repetitions: Vec<Repetitions>,
}

impl<'a> Batch<'a> {
    /// Reads and checks the whole batch, so that folding it cannot fail.
    pub fn decode(bytes: &'a [u8]) -> Result<Batch<'a>, Error> {
        if bytes.len() > Batch::bytes_max(bytes) {
            return Err(Error::TooLarge(LAYOUT, Batch::bytes_max(bytes)));
        }
        let has_details = Batch::has_details(bytes);
        let mut reader = codec::open(LAYOUT, if has_details { bytes[0] } else { VERSION }, bytes)?;
        let byte = reader.byte()?;
        let (scale, columns) = if has_details { (byte & 15, byte >> 4) } else { (byte, 0) };
        let scale = *SCALES.get(usize::from(scale)).ok_or(reader.invalid("scale"))?;
        let app_count = reader.length()?;
        let mut apps = Vec::with_capacity(app_count.min(reader.remaining() / APP_BYTES_MIN));
        let mut count = 0u64;
        let mut has_companions = false;
        for _ in 0..app_count {
            let app_id = reader.text()?;
            if AppId::check(app_id).is_err() {
                AppId::check(owner_of(app_id)).map_err(|_| reader.invalid("app id"))?;
                has_companions = true;
            }
            let events = reader.varint()?;
            count = count.checked_add(events).ok_or(reader.invalid("count"))?;
            if events == 0 || count > reader.remaining() as u64 {
                return Err(reader.invalid("count"));
            }
            apps.push((app_id, events as usize));
        }
        let times_start = bytes.len() - reader.remaining();
        let mut events = take_times(&mut reader, count)?;
        let values_start = bytes.len() - reader.remaining();
        take_values(&mut reader, &mut events, scale)?;
        let plain_end = bytes.len() - reader.remaining();
        let (details, routes) = details::take(
            &mut reader,
            columns,
            if columns == 0 && bytes[0] <= VERSION_WITH_DETAILS { 0 } else { events.len() },
        )?;
        let (label_table, labels) =
            if Batch::has_labels(bytes) { labels::take(&mut reader, events.len())? } else { Default::default() };
        let repetitions = match Batch::has_repetitions(bytes) {
            true if Batch::has_weights(bytes) => return Err(reader.invalid("columns")),
            true => repetitions::take(&mut reader, events.len())?,
            false => Vec::new(),
        };
        let (annotation_table, annotations) = if Batch::has_annotations(bytes) {
            annotations::take(&mut reader, events.len())?
        } else {
            Default::default()
        };
        reader.end()?;
        Ok(Batch {
            bytes,
            times_start,
            values_start,
            plain_end,
            is_changed: false,
            overflow: Overflow::Merge,
            has_companions,
            apps,
            events,
            details,
            routes,
            labels,
            label_table,
            annotations,
            annotation_table,
            repetitions,
        })
    }

    /// Returns whether an encoded batch has the version with optional columns.
    pub fn has_details(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION_WITH_DETAILS..=VERSION_WITH_BOTH, ..])
    }

    /// Returns whether an encoded batch has trace IDs or error messages.
    pub fn has_annotations(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION_WITH_ANNOTATIONS | VERSION_WITH_BOTH, ..])
    }

    /// Returns whether an encoded batch has the column of repetitions, which only nodes may write.
    pub fn has_repetitions(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION_WITH_REPETITIONS | VERSION_WITH_BOTH, ..])
    }

    /// Returns the repetitions of each row, app by app, or none if each row is one event.
    pub fn repetitions(&self) -> &[Repetitions] {
        &self.repetitions
    }

    /// Returns the trace ID and the message of an event. Events are numbered from 0, app by app.
    #[inline]
    pub fn annotation(&self, event: usize) -> (TraceId<'_>, &str) {
        self.annotation_table.get(self.annotations.get(event).copied().unwrap_or_default())
    }

    /// Returns the hash of an event's [link](crate::domain::Link).
    #[inline]
    pub fn link(&self, event: usize) -> Option<u64> {
        self.annotation_table.link(*self.annotations.get(event)?)
    }

    /// Returns whether it has outgoing calls or links, which only nodes may write.
    pub fn has_calls_or_links(&self) -> bool {
        self.has_companions || self.annotation_table.has_links
    }

    /// Drops what the policy does not keep, and redacts the remaining messages.
    pub fn restrict_annotations(&mut self, policy: AnnotationPolicy) {
        self.is_changed |= Batch::has_annotations(self.bytes);
        let messages = &mut self.annotation_table.messages;
        match policy {
            AnnotationPolicy::Nothing => self.annotations.clear(),
            AnnotationPolicy::TraceIds => messages.clear(),
            AnnotationPolicy::All => messages.iter_mut().for_each(|message| *message = redact(message).into()),
        }
    }

    /// Returns whether an encoded batch has the column of weights.
    pub fn has_weights(bytes: &[u8]) -> bool {
        Batch::has_details(bytes) && bytes.get(SCALE_AT).is_some_and(|byte| byte >> 4 & details::WEIGHTS != 0)
    }

    /// Returns whether an encoded batch has the column of labels.
    pub fn has_labels(bytes: &[u8]) -> bool {
        Batch::has_details(bytes) && bytes.get(SCALE_AT).is_some_and(|byte| byte >> 4 & labels::LABELS != 0)
    }

    /// Returns the size limit of an encoded batch that begins with these bytes.
    pub fn bytes_max(bytes: &[u8]) -> usize {
        if Batch::has_weights(bytes) || Batch::has_repetitions(bytes) {
            WEIGHTED_BATCH_BYTES_MAX
        } else {
            BATCH_BYTES_MAX
        }
    }

    /// Says what becomes of the routes and labels that no longer fit when it is encoded again.
    pub fn set_overflow(&mut self, overflow: Overflow) {
        self.overflow = overflow;
    }

    /// Returns what it was decoded from.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Returns what its sets of labels stand for.
    pub fn labels(&self) -> &LabelTable<'a> {
        &self.label_table
    }

    /// Returns the names of the routes that [`Detail::route`] refers to. They are valid, but may repeat.
    pub fn routes(&self) -> &[&'a str] {
        &self.routes
    }

    /// The apps of a batch that this process has just made, without checking or decoding the rest. No bytes have no apps.
    pub fn apps_of_own(bytes: &'a [u8]) -> impl Iterator<Item = &'a str> {
        Batch::directory_of_own(bytes).map(|(app_id, _)| app_id)
    }

    /// Returns how many rows of such a batch belong to apps of this kind.
    pub fn rows_of_own(bytes: &[u8], kind: AppKind) -> u32 {
        let of_kind = Batch::directory_of_own(bytes).filter(|(app_id, _)| AppKind::of(app_id) == kind);
        of_kind.map(|(_, rows)| rows as u32).sum()
    }

    /// Returns whether unchecked bytes look like a batch with losses. It reads only the names of the apps.
    pub fn may_have_losses(bytes: &[u8]) -> bool {
        let mut directory = Reader::new(LAYOUT, bytes.get(SCALE_AT + 1..).unwrap_or_default());
        let mut search = || {
            for _ in 0..directory.length()? {
                if directory.bytes()?.last() == Some(&(LOSSES_SUFFIX as u8)) {
                    return Ok(true);
                }
                directory.varint()?;
            }
            Ok::<_, Error>(false)
        };
        search().unwrap_or(false)
    }

    fn directory_of_own(bytes: &'a [u8]) -> impl Iterator<Item = (&'a str, u64)> {
        const OWN: &str = "this process has made the batch";
        let mut directory = Reader::new(LAYOUT, bytes.get(SCALE_AT + 1..).unwrap_or(&[0]));
        (0..directory.length().expect(OWN)).map(move |_| (directory.text().expect(OWN), directory.varint().expect(OWN)))
    }

    /// How many events it holds, with their repetitions.
    pub fn events(&self) -> u64 {
        repetitions::events(self.events.len() as u32, &self.repetitions).into()
    }

    /// How many entries each of its columns has.
    pub fn rows(&self) -> usize {
        self.events.len()
    }

    /// The times of all events, app by app.
    pub fn times(&self) -> impl Iterator<Item = EventTime> + '_ {
        self.events.iter().map(|(time, _)| *time)
    }

    /// Returns the place, the time and the response time of each row, apart from those of losses, which no sender has written.
    pub fn sent_rows(&self) -> impl Iterator<Item = (usize, EventTime, ResponseTime)> + '_ {
        let kinds = self.apps.iter().flat_map(|(app_id, rows)| std::iter::repeat_n(AppKind::of(app_id), *rows));
        let rows = self.events.iter().enumerate().zip(kinds).filter(|(_, kind)| *kind != AppKind::Losses);
        rows.map(|((place, (time, value)), _)| (place, *time, *value))
    }

    /// Calls `fold` with each app and its events.
    pub fn for_each_app(&self, mut fold: impl FnMut(&'a str, &[(EventTime, ResponseTime)])) {
        self.for_each_app_with_details(|app_id, events, _| fold(app_id, events));
    }

    /// Calls `fold` with each app, its events, and their details: one for each event, or none if the batch has no optional columns.
    pub fn for_each_app_with_details(&self, mut fold: impl FnMut(&'a str, &[(EventTime, ResponseTime)], &[Detail])) {
        self.for_each_app_with_labels(|app_id, events, details, _| fold(app_id, events, details));
    }

    /// Like [`Batch::for_each_app_with_details`], with the labels of each event, or none.
    pub fn for_each_app_with_labels(
        &self,
        mut each: impl FnMut(&'a str, &[(EventTime, ResponseTime)], &[Detail], &[LabelSet]),
    ) {
        let mut start = 0;
        for &(app_id, count) in &self.apps {
            let places = start..start + count;
            start = places.end;
            let details = self.details.get(places.clone()).unwrap_or_default();
            each(app_id, &self.events[places.clone()], details, self.labels.get(places).unwrap_or_default());
        }
    }
}

/// Reads the column of times; values are zero for now. `count` must be at most the number of remaining bytes, which bounds the
/// memory.
fn take_times(reader: &mut Reader<'_>, count: u64) -> Result<Vec<(EventTime, ResponseTime)>, Error> {
    let end = EventTime::end().0;
    let count = usize::try_from(count).map_err(|_| reader.invalid("count"))?;
    // Fresh memory each time: reusing it was no faster.
    let mut events = vec![(EventTime(0), ResponseTime(0)); count];
    let mut before = 0i64;
    column::take(reader, &mut events, "time", |(time, _), delta| {
        before = before.wrapping_add(unzigzag(delta));
        *time = EventTime(before.cast_unsigned());
        time.0 < end
    })?;
    Ok(events)
}

/// Reads the column of values into `events`.
fn take_values(reader: &mut Reader<'_>, events: &mut [(EventTime, ResponseTime)], scale: u64) -> Result<(), Error> {
    let most = ResponseTime::MAX.0 / scale;
    column::take(reader, events, "value", |(_, value), scaled| {
        *value = ResponseTime(scaled.wrapping_mul(scale));
        scaled <= most
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Details, Event, Outcome, Route, Weight};
    use crate::format::golden;
    use bytes::Bytes;
    use proptest::prelude::*;

    type Events = Vec<(String, u64, u64)>;

    fn encode(events: &Events) -> Bytes {
        let mut builder = BatchBuilder::default();
        for (app, time, value) in events {
            builder.add(app, EventTime(*time), ResponseTime(*value));
        }
        builder.finish()
    }

    fn decode(bytes: &[u8]) -> Result<Events, Error> {
        let mut events = Vec::new();
        Batch::decode(bytes)?.for_each_app(|app, group| {
            events.extend(group.iter().map(|(time, value)| (app.to_owned(), time.0, value.0)));
        });
        Ok(events)
    }

    fn events() -> impl Strategy<Value = Events> {
        let time = 0u64..EventTime::end().0;
        let value = (0u64..=100_000_000_000, 0usize..7).prop_map(|(value, scale)| value * SCALES[scale]);
        prop::collection::vec(("[a-c]{1,2}", time, value), 0..100)
    }

    #[test]
    fn layout_never_changes() {
        let events = vec![
            ("checkout".to_owned(), 1_795_464_903_123, 12_750_000),
            ("search".to_owned(), 1_795_464_903_125, 900_000),
            ("checkout".to_owned(), 1_795_464_903_001, 0),
        ];
        golden::check("batch-v1", &encode(&events));
        assert_eq!(decode(&golden::read("batch-v1")).unwrap()[2], events[1]);
    }

    fn event<'a>(app_id: &'a str, route: &'a str, status: Option<u64>, weight: u16) -> Event<'a> {
        let weight = Weight(weight.try_into().unwrap());
        let details = Details { method: "GET", route, outcome: Outcome::new(status, None), weight };
        Event::new(app_id, EventTime(1_795_464_903_123), ResponseTime(12_750_000), details)
    }

    /// The app, route, status and weight of each event.
    fn details(bytes: &[u8]) -> Vec<(String, String, Option<u16>, u16)> {
        let (batch, mut all) = (Batch::decode(bytes).unwrap(), Vec::new());
        batch.for_each_app_with_details(|app, _, details| {
            all.extend(details.iter().map(|detail| {
                let route = (detail.route as usize).checked_sub(1).map_or("", |place| batch.routes()[place]);
                (app.to_owned(), route.to_owned(), detail.outcome.status(), detail.weight.get())
            }));
        });
        all
    }

    #[test]
    fn the_layout_with_details_never_changes() {
        let mut builder = BatchBuilder::default();
        builder.add("search", EventTime(1_795_464_903_125), ResponseTime(900_000));
        builder.add_event(&event("checkout", "/cart/7", Some(200), 1));
        builder.add_event(&event("search", "", Some(503), 10));
        builder.add("checkout", EventTime(1_795_464_903_001), ResponseTime(0));
        golden::check("batch-v2", &builder.finish());
        let expected = [
            ("search", "", None, 1),
            ("search", "", Some(503), 10),
            ("checkout", "GET /cart/{id}", Some(200), 1),
            ("checkout", "", None, 1),
        ];
        let expected = expected.map(|(app, route, status, weight)| (app.to_owned(), route.to_owned(), status, weight));
        assert_eq!(details(&golden::read("batch-v2")), expected);
    }

    #[test]
    fn events_without_details_keep_the_released_version() {
        let mut builder = BatchBuilder::default();
        builder.add_event(&event("a", "", None, 1));
        assert!(!Batch::has_details(&builder.finish()));
        builder.add_event(&event("a", "/cart", Some(200), 1));
        let plain = Batch::decode(&builder.finish()).unwrap().without_details().unwrap();
        assert!(!Batch::has_details(&plain));
    }

    #[test]
    fn too_many_names_cost_the_rarest_routes_their_names_but_no_event() {
        let mut builder = BatchBuilder::default();
        for url in 0..30_000 {
            builder.add_event(&event(
                "a",
                &format!("/{}/x{}/x{}", "y".repeat(200), url / 100, url % 100),
                Some(404),
                1,
            ));
        }
        (0..2).for_each(|_| builder.add_event(&event("a", "/cart", Some(200), 1)));
        let details = details(&builder.finish());
        let count = |route: &str| details.iter().filter(|detail| detail.1 == route).count();
        assert_eq!((details.len(), count("GET /cart")), (30_002, 2));
        assert!((1..15_000).contains(&count(Route::OTHER)));
    }

    proptest! {
        #[test]
        fn details_stay_with_their_events_when_a_batch_is_split(
            events in prop::collection::vec(("[a-f]", "(/[a-c7]){0,2}", prop::option::of(0u64..999), 1u16..3), 0..60),
        ) {
            let share = |app: &str| u16::from(app.as_bytes()[0]) % 3;
            let (mut whole, mut parts) = (BatchBuilder::default(), BatchBuilder::default());
            for (app, route, status, weight) in &events {
                whole.add_event(&event(app, route, *status, *weight));
                parts.add_event(&event(app, route, *status, *weight));
            }
            let read = |batches: Vec<(u16, u32, Bytes)>| -> Vec<_> { batches.iter().map(|batch| details(&batch.2)).collect() };
            let split = Batch::decode(&whole.finish()).unwrap().split_by(share, |_, _| true);
            prop_assert_eq!(read(split), read(parts.finish_by(share)));
        }

        #[test]
        fn events_come_back_grouped_by_app(events in events()) {
            let bytes = encode(&events);
            let mut expected = Vec::new();
            let mut seen = Vec::new();
            for (app, _, _) in &events {
                if !seen.contains(app) {
                    seen.push(app.clone());
                    expected.extend(events.iter().filter(|event| event.0 == *app).cloned());
                }
            }
            prop_assert_eq!(decode(&bytes), Ok(expected));
        }

        #[test]
        fn any_flipped_bit_is_refused(events in events(), place: prop::sample::Index, bit in 0u8..8) {
            let mut bytes = encode(&events).to_vec();
            let place = place.index(bytes.len());
            bytes[place] ^= 1 << bit;
            prop_assert!(decode(&bytes).is_err());
        }

        #[test]
        fn any_bytes_behind_a_good_checksum_are_read_without_panic(bytes: Vec<u8>, version in 1u8..=5) {
            let mut sealed = codec::begin(version);
            sealed.extend_from_slice(&bytes);
            let _ = decode(&codec::seal(sealed));
        }
    }
}
