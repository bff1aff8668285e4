//! Builds batches: numbers the apps, groups the events by these numbers with a counting sort, and writes them column by column.

use super::annotations::{AnnotationRef, AnnotationTable, Annotations};
use super::column;
use super::details::{self, Detail};
use super::label_sets::{LabelSet, LabelSets, LabelTable};
use super::labels;
use super::names::Names;
use super::repetitions::{self, Repetitions};
use super::routes::Routes;
use super::{
    Batch, SCALE_AT, SCALES, VERSION, VERSION_WITH_ANNOTATIONS, VERSION_WITH_BOTH, VERSION_WITH_DETAILS,
    VERSION_WITH_REPETITIONS,
};
use crate::domain::{self, Annotation, Details, EventTime, ResponseTime, RouteKind};
use crate::format::codec::{self, VARINT_BYTES_MAX, put_bytes, put_varint, zigzag};
use bytes::Bytes;

/// A batch may have no room for more annotations, so it then gets only those that can become exemplars.
const ALL_ANNOTATIONS_MAX: usize = 2048;
/// The same if the events are retained. Their trace IDs then take less than half of the largest batch.
const RETAINED_ANNOTATIONS_MAX: usize = 100_000;

/// Collects events and encodes them, as one batch or as one for each share of the apps (a partition's, for example).
#[derive(Default)]
pub struct BatchBuilder {
    names: Names,
    /// How many events each app has.
    counts: Vec<u32>,
    /// In the order in which they were added.
    events: Vec<Numbered>,
    /// The details of the events, up to the last one that has any.
    details: Vec<Detail>,
    routes: Routes,
    /// The labels of the events, up to the last one that has any.
    labels: Vec<LabelSet>,
    label_sets: LabelSets,
    /// The annotations of the events, up to the last one that has any.
    annotation_refs: Vec<AnnotationRef>,
    annotations: Annotations,
    /// The repetitions of the rows, up to the last one that has any.
    repetitions: Vec<Repetitions>,
    keeps_all_annotations: bool,
    keeps_label_sets: bool,
    is_retained: bool,
    overflow: Overflow,
    /// Scratch memory: the events, grouped by app. Like the following fields it is kept only to save allocations.
    grouped: Vec<Grouped>,
    /// Scratch memory: their details, if any event has some.
    grouped_details: Vec<Detail>,
    /// Scratch memory: their labels, if any event has some.
    grouped_labels: Vec<LabelSet>,
    /// Scratch memory: the same for annotations.
    grouped_annotations: Vec<AnnotationRef>,
    /// Scratch memory: the same for repetitions.
    grouped_repetitions: Vec<Repetitions>,
    /// Scratch memory: share and number of each app, in the order in which apps are written.
    order: Vec<(u16, u32)>,
    /// Scratch memory: where the next event of each app goes.
    places: Vec<u32>,
}

/// What becomes of routes and labels that do not fit into a batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Overflow {
    /// The rarest ones are merged into `(other)`. This is for events that would be lost if their batch were rejected.
    #[default]
    Merge,
    /// All are encoded, so the batch exceeds [`Batch::bytes_max`], and its events have to be divided.
    Exceed,
}

/// An event with the number of its app.
#[derive(Clone, Copy)]
struct Numbered {
    app: u32,
    time: EventTime,
    value: ResponseTime,
}

/// Time and response time of an event; its place tells the app.
pub(super) type Grouped = (EventTime, ResponseTime);

/// The optional columns of a batch. Each has an entry for each event, or none.
#[derive(Clone, Copy)]
pub(super) struct Optional<'a> {
    pub details: &'a [Detail],
    /// The names that the details refer to.
    pub routes: &'a [&'a [u8]],
    pub labels: &'a [LabelSet],
    pub label_table: &'a LabelTable<'a>,
    pub annotations: Option<(&'a AnnotationTable<'a>, &'a [AnnotationRef])>,
    pub repetitions: &'a [Repetitions],
    pub overflow: Overflow,
}

impl BatchBuilder {
    /// Returns a builder that also encodes the annotations that cannot become exemplars.
    pub fn keeping_all_annotations() -> BatchBuilder {
        BatchBuilder { keeps_all_annotations: true, ..BatchBuilder::default() }
    }

    /// Says whether its batches will be retained, so that every annotation has a use.
    pub fn set_retained(&mut self, is_retained: bool) {
        self.is_retained = is_retained;
    }

    /// Says what becomes of the routes and labels that do not fit into a batch.
    pub fn set_overflow(&mut self, overflow: Overflow) {
        self.overflow = overflow;
    }

    /// Returns what [`BatchBuilder::set_overflow`] has set.
    pub fn overflow(&self) -> Overflow {
        self.overflow
    }

    /// Says whether the sets of labels outlive a batch, so that their texts are parsed only once. [`BatchBuilder::labels`] then also has
    /// the sets of earlier batches. A node must not keep them, because labels can be erased.
    pub fn set_keeps_label_sets(&mut self, keeps_label_sets: bool) {
        self.keeps_label_sets = keeps_label_sets;
    }

    /// Adds an event. `app_id` must be valid ([`crate::domain::AppId::check`]).
    pub fn add(&mut self, app_id: &str, time: EventTime, value: ResponseTime) {
        let app = self.names.number(app_id.as_bytes());
        self.push(app, time, value);
    }

    /// Adds an event of an app that already has events here; false, with nothing added, if it has none. Needs no check of the app
    /// id.
    // With a plain hint, the parser's loop in another crate pays for a call per event.
    #[inline(always)]
    pub fn add_known(&mut self, app_id: &[u8], time: EventTime, value: ResponseTime) -> bool {
        let found = self.names.find(app_id);
        if let Some(app) = found {
            self.push(app, time, value);
        }
        found.is_some()
    }

    /// Adds an event with its optional fields.
    #[inline]
    pub fn add_event(&mut self, event: &domain::Event<'_>) {
        self.add(event.app_id, event.time, event.stored_time());
        self.describe_last(&event.details);
        if event.labels != LabelSet::EMPTY {
            self.label_last(event.labels);
        }
        if !event.annotation.is_empty() {
            self.annotate_last(event.annotation);
        }
        if let Some(hash) = event.link {
            self.link_last(hash);
        }
    }

    /// Sets the optional fields of the event that was added last. There must be one (asserted).
    #[inline]
    pub fn describe_last(&mut self, details: &Details<'_>) {
        self.describe_last_as(RouteKind::Raw, details);
    }

    /// Returns what names and numbers the routes. The numbers are valid until the builder is emptied.
    pub fn routes(&mut self) -> &mut Routes {
        &mut self.routes
    }

    /// Like [`BatchBuilder::describe_last`] for any kind of route.
    #[inline]
    pub fn describe_last_as(&mut self, kind: RouteKind, details: &Details<'_>) {
        let route = self.routes.number(kind, details.method, details.route);
        self.set_last_detail(Detail { route, outcome: details.outcome, weight: details.weight });
    }

    /// Gives the last event a route whose name is final, or empty. Returns the numbers of its app and its route, for
    /// [`BatchBuilder::add_numbered`].
    pub fn name_last(&mut self, route: &str) -> [u32; 2] {
        let app = self.events.last().expect("an event was added").app;
        let route = self.routes.number_of_name(route);
        self.route_last(route);
        [app, route]
    }

    /// Gives the last event the route with this number in [`BatchBuilder::routes`].
    #[inline]
    pub fn route_last(&mut self, route: u32) {
        self.set_last_detail(Detail { route, ..self.details.get(self.events.len() - 1).copied().unwrap_or_default() });
    }

    /// Makes the last event a row of so many equal events. If any row repeats, no event may have a weight.
    #[inline]
    pub fn repeat_last(&mut self, repetitions: Repetitions) {
        if repetitions != Repetitions::ONE {
            set_last(&mut self.repetitions, self.events.len(), repetitions);
        }
    }

    /// Adds an event whose app and route have these numbers in this builder.
    #[inline(always)]
    pub fn add_numbered(&mut self, app: u32, time: EventTime, value: ResponseTime, detail: Detail) {
        self.push(app, time, value);
        self.set_last_detail(detail);
    }

    /// Returns what numbers the sets of labels. The numbers are valid until their [numbering](LabelSets::numbering) changes.
    #[inline]
    pub fn label_sets(&mut self) -> &mut LabelSets {
        &mut self.label_sets
    }

    /// Sets the labels of the event that was added last. There must be one (asserted).
    #[inline]
    pub fn label_last(&mut self, set: LabelSet) {
        set_last(&mut self.labels, self.events.len(), set);
    }

    /// Sets the annotation of the event that was added last. There must be one (asserted).
    #[inline]
    pub fn annotate_last(&mut self, annotation: Annotation<'_>) {
        set_last(&mut self.annotation_refs, self.events.len(), self.annotations.add(annotation));
    }

    /// Sets the link of the event that was added last, after its annotation. There must be one (asserted).
    #[inline]
    pub fn link_last(&mut self, hash: u64) {
        self.annotation_refs.resize(self.events.len(), AnnotationRef::default());
        self.annotations.add_link(self.annotation_refs.last_mut().expect("an event was added"), hash);
    }

    /// How many events it holds, without their repetitions.
    pub fn len(&self) -> usize {
        self.events.len()
    }

    /// Whether it holds none.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Returns each app with the number of its events.
    pub fn apps(&self) -> impl Iterator<Item = (&str, u32)> {
        let names = self.names.iter().map(|name| str::from_utf8(name).expect("only texts are taken in"));
        names.zip(self.counts.iter().copied())
    }

    /// Returns whether an app has events here.
    pub fn has_app(&mut self, app_id: &str) -> bool {
        self.names.find(app_id.as_bytes()).is_some()
    }

    /// Returns the app, the time and the weight of the event that was added at this place.
    pub fn event(&self, place: usize) -> Option<(&str, EventTime, domain::Weight)> {
        let Numbered { app, time, .. } = self.events.get(place)?;
        let name = str::from_utf8(self.names.name(*app)).expect("only texts are taken in");
        Some((name, *time, self.details.get(place).copied().unwrap_or_default().weight))
    }

    /// Returns the times of all events.
    pub fn times(&self) -> impl Iterator<Item = EventTime> {
        self.events.iter().map(|event| event.time)
    }

    /// Returns the details of the events, up to the last one that has any.
    pub fn details(&self) -> &[Detail] {
        &self.details
    }

    /// Returns what its sets of labels stand for.
    pub fn labels(&self) -> LabelTable<'_> {
        self.label_sets.table()
    }

    /// Bytes of memory that it keeps allocated, even while it is empty.
    pub fn memory_bytes(&self) -> usize {
        self.names.memory_bytes()
            + self.counts.capacity() * size_of::<u32>()
            + self.events.capacity() * size_of::<Numbered>()
            + self.routes.memory_bytes()
            + self.label_sets.memory_bytes()
            + self.annotations.memory_bytes()
            + (self.annotation_refs.capacity() + self.grouped_annotations.capacity()) * size_of::<AnnotationRef>()
            + (self.labels.capacity() + self.grouped_labels.capacity()) * size_of::<LabelSet>()
            + (self.details.capacity() + self.grouped_details.capacity()) * size_of::<Detail>()
            + (self.repetitions.capacity() + self.grouped_repetitions.capacity()) * size_of::<Repetitions>()
            + self.grouped.capacity() * size_of::<Grouped>()
            + self.order.capacity() * size_of::<(u16, u32)>()
            + self.places.capacity() * size_of::<u32>()
    }

    /// Encodes all events and leaves the builder empty.
    pub fn finish(&mut self) -> Bytes {
        let mut batches = self.finish_by(|_| 0);
        let none = Optional {
            details: &[],
            routes: &[],
            labels: &[],
            label_table: &LabelTable::default(),
            annotations: None,
            repetitions: &[],
            overflow: self.overflow,
        };
        batches.pop().map_or_else(|| encode(std::iter::empty(), &[], 0, none), |(_, _, batch)| batch)
    }

    /// Encodes a batch for each share that has events, and leaves the builder empty. `share_of` tells the share of an app.
    /// Returns (share, number of events, batch), ascending by share.
    pub fn finish_by(&mut self, share_of: impl Fn(&str) -> u16) -> Vec<(u16, u32, Bytes)> {
        let apps = (0u32..).take(self.names.len());
        let share = |app| share_of(std::str::from_utf8(self.names.name(app)).expect("only texts are taken in"));
        self.order.clear();
        self.order.extend(apps.map(|app| (share(app), app)));
        // The apps are ascending already. With only a few distinct keys, a stable sort needs only a few passes.
        self.order.sort_by_key(|(share, _)| *share);
        self.group();
        let routes = self.routes.names();
        let label_table = self.label_sets.table();
        let annotation_table = self.annotations.redacted();
        let annotations_max = if self.is_retained { RETAINED_ANNOTATIONS_MAX } else { ALL_ANNOTATIONS_MAX };
        if self.annotations.count > annotations_max && !self.keeps_all_annotations {
            // A node may still divide an app by its environments.
            let labels = if label_table.has_environments() { &self.grouped_labels[..] } else { &[] };
            for (end, count) in self.places.iter().zip(&self.counts) {
                let of_app = (end - count) as usize..*end as usize;
                annotation_table.keep_candidates(
                    &mut self.grouped_annotations[of_app.clone()],
                    &self.grouped[of_app.clone()],
                    self.grouped_details.get(of_app.clone()).unwrap_or_default(),
                    labels.get(of_app).unwrap_or_default(),
                );
            }
        }
        let (mut batches, mut start) = (Vec::new(), 0);
        for apps in self.order.chunk_by(|one, other| one.0 == other.0) {
            let directory = apps.iter().map(|(_, app)| (self.names.name(*app), self.counts[*app as usize]));
            let count: u32 = directory.clone().map(|(_, count)| count).sum();
            let places = start..start + count as usize;
            start = places.end;
            let optional = Optional {
                details: self.grouped_details.get(places.clone()).unwrap_or_default(),
                routes: &routes,
                labels: self.grouped_labels.get(places.clone()).unwrap_or_default(),
                label_table: &label_table,
                annotations: Some(&annotation_table).zip(self.grouped_annotations.get(places.clone())),
                repetitions: self.grouped_repetitions.get(places.clone()).unwrap_or_default(),
                overflow: self.overflow,
            };
            let batch = encode(directory, &self.grouped[places], self.names.total_bytes(), optional);
            batches.push((apps[0].0, repetitions::events(count, optional.repetitions), batch));
        }
        self.clear();
        batches
    }

    /// Forgets all events, but keeps the memory.
    pub fn clear(&mut self) {
        self.names.clear();
        self.counts.clear();
        self.events.clear();
        self.details.clear();
        self.routes.clear();
        self.labels.clear();
        if !(self.keeps_label_sets && self.label_sets.can_be_kept()) {
            self.label_sets.clear();
        }
        self.annotation_refs.clear();
        self.annotations.clear();
        self.repetitions.clear();
    }

    #[inline(always)]
    fn set_last_detail(&mut self, detail: Detail) {
        if detail != Detail::default() {
            set_last(&mut self.details, self.events.len(), detail);
        }
    }

    #[inline(always)]
    fn push(&mut self, app: u32, time: EventTime, value: ResponseTime) {
        match self.counts.get_mut(app as usize) {
            Some(count) => *count += 1,
            None => self.counts.push(1),
        }
        self.events.push(Numbered { app, time, value });
    }

    /// Groups the events by app. A counting sort: one pass, and the events of an app stay in their order.
    fn group(&mut self) {
        self.places.resize(self.counts.len(), 0);
        let mut start = 0;
        for (_, app) in &self.order {
            self.places[*app as usize] = start;
            start += self.counts[*app as usize];
        }
        // Filling the memory in order brings it into the cache much faster than the scattered writes would.
        self.grouped.clear();
        self.grouped.resize(self.events.len(), (EventTime(0), ResponseTime(0)));
        group_column(&self.labels, &self.events, &self.places, &mut self.grouped_labels);
        group_column(&self.annotation_refs, &self.events, &self.places, &mut self.grouped_annotations);
        group_column(&self.repetitions, &self.events, &self.places, &mut self.grouped_repetitions);
        self.grouped_details.clear();
        if !self.details.is_empty() {
            self.grouped_details.resize(self.events.len(), Detail::default());
        }
        for (index, Numbered { app, time, value }) in self.events.iter().enumerate() {
            let place = &mut self.places[*app as usize];
            if let Some(detail) = self.details.get(index) {
                self.grouped_details[*place as usize] = *detail;
            }
            self.grouped[*place as usize] = (*time, *value);
            *place += 1;
        }
    }
}

/// Groups an optional column by app. `starts` has the first place of each app.
fn group_column<T: Copy + Default>(column: &[T], events: &[Numbered], starts: &[u32], grouped: &mut Vec<T>) {
    grouped.clear();
    if !column.is_empty() {
        grouped.resize(events.len(), T::default());
        let mut places = starts.to_vec();
        for (event, value) in events.iter().zip(column) {
            let place = &mut places[event.app as usize];
            grouped[*place as usize] = *value;
            *place += 1;
        }
    }
}

/// Sets the entry of the last of so many events in an optional column.
#[inline(always)]
fn set_last<T: Clone + Default>(column: &mut Vec<T>, events: usize, value: T) {
    if column.len() + 1 != events {
        column.resize(events.checked_sub(1).expect("an event was added"), T::default());
    }
    column.push(value);
}

/// Encodes a batch. `directory`: apps with the number of their events; `events`: all events, app by app; `names_bytes`: at least
/// the bytes of all names.
pub(super) fn encode<'a>(
    directory: impl ExactSizeIterator<Item = (&'a [u8], u32)> + Clone,
    events: &[Grouped],
    names_bytes: usize,
    optional: Optional<'_>,
) -> Bytes {
    let scale = scale_of(events);
    encode_with(directory, scale, names_bytes + events.len() * 6, optional, |out| {
        let mut before = EventTime(0);
        column::put(out, events, |(time, _)| time_delta(std::mem::replace(&mut before, *time), *time));
        put_values(out, events, scale);
    })
}

/// Like [`encode`], but `put_events` writes the times and the values. `plain_bytes` estimates their size together with that of the names.
pub(super) fn encode_with<'a>(
    directory: impl ExactSizeIterator<Item = (&'a [u8], u32)> + Clone,
    scale: usize,
    plain_bytes: usize,
    optional: Optional<'_>,
    put_events: impl FnOnce(&mut Vec<u8>),
) -> Bytes {
    /// Scale, number of apps, and the first time, which is longer than the others because it is no difference.
    const HEAD_BYTES: usize = 2 * VARINT_BYTES_MAX;
    let details = optional.details;
    let counts = directory.clone().map(|(_, count)| count);
    let columns = details::columns(details);
    let repetitions = repetitions::encode(optional.repetitions);
    let version = match columns {
        _ if !repetitions.is_empty() => VERSION_WITH_REPETITIONS,
        0 => VERSION,
        _ => VERSION_WITH_DETAILS,
    };
    let bytes = plain_bytes + directory.len() * 4 + details.len() * 3 + repetitions.len() + HEAD_BYTES;
    let mut out = codec::begin_for(version, bytes);
    out.push(u8::try_from(scale).expect("a scale index") | columns << 4);
    put_varint(&mut out, directory.len() as u128);
    for (name, count) in directory {
        put_bytes(&mut out, name);
        put_varint(&mut out, u128::from(count));
    }
    put_events(&mut out);
    let bytes_max = Batch::bytes_max(&out);
    let names_end_max = match optional.overflow {
        Overflow::Merge => bytes_max.saturating_sub(repetitions.len()),
        Overflow::Exceed => usize::MAX,
    };
    // The URLs of a scanner must leave room for the labels.
    let reserved = if optional.labels.is_empty() { 0 } else { bytes_max / 4 };
    details::put(&mut out, details, columns, optional.routes, names_end_max.saturating_sub(reserved));
    if let Some(column) =
        labels::encode(optional.label_table, optional.labels, &counts, names_end_max.saturating_sub(out.len()))
    {
        out[0] = version.max(VERSION_WITH_DETAILS);
        out[SCALE_AT] |= labels::LABELS << 4;
        out.extend(column);
    }
    out.extend_from_slice(&repetitions);
    if optional.annotations.is_some_and(|(table, column)| table.put(&mut out, column, details, bytes_max)) {
        out[0] = if repetitions.is_empty() { VERSION_WITH_ANNOTATIONS } else { VERSION_WITH_BOTH };
    }
    codec::seal(out)
}

/// Returns the entry of a time in its column.
#[inline]
pub(super) fn time_delta(before: EventTime, time: EventTime) -> u64 {
    zigzag(time.0.wrapping_sub(before.0).cast_signed())
}

/// Writes the column of values. The compiler turns divisions by constants into multiplications, so each scale has a line of its
/// own.
pub(super) fn put_values(out: &mut Vec<u8>, events: &[Grouped], scale: usize) {
    match scale {
        6 => column::put(out, events, |(_, value)| value.0 / SCALES[6]),
        5 => column::put(out, events, |(_, value)| value.0 / SCALES[5]),
        4 => column::put(out, events, |(_, value)| value.0 / SCALES[4]),
        3 => column::put(out, events, |(_, value)| value.0 / SCALES[3]),
        2 => column::put(out, events, |(_, value)| value.0 / SCALES[2]),
        1 => column::put(out, events, |(_, value)| value.0 / SCALES[1]),
        _ => column::put(out, events, |(_, value)| value.0),
    }
}

/// The largest scale that divides all values.
pub(super) fn scale_of(events: &[Grouped]) -> usize {
    fn divides<const UNIT: u64>(events: &[Grouped]) -> bool {
        events.iter().all(|(_, value)| value.0.is_multiple_of(UNIT))
    }
    let divides: [fn(&[Grouped]) -> bool; 7] = [
        divides::<{ SCALES[0] }>,
        divides::<{ SCALES[1] }>,
        divides::<{ SCALES[2] }>,
        divides::<{ SCALES[3] }>,
        divides::<{ SCALES[4] }>,
        divides::<{ SCALES[5] }>,
        divides::<{ SCALES[6] }>,
    ];
    divides.iter().rposition(|divides| divides(events)).expect("one divides everything")
}
