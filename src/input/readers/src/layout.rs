//! Reads lines of a known form into events.

use crate::Rejections;
use crate::cells::number::Marks;
use crate::columns::likely_labels;
use crate::executor::Pool;
use crate::formats::objects;
use crate::formats::quoted_lines::BREAK;
use crate::formats::request_rows::RequestRows;
use crate::formats::rows::Rows;
use crate::formats::table::Table;
use crate::joins::{Joins, Unfinished};
use crate::kinds::Census;
use crate::left_out::{LeftOut, LeftOutSummary};
use crate::mapped::{Mapped, Shape, lines};
use crate::option_values::{DateOrder, DecimalMark};
use crate::options::LabelField;
use crate::reader::Reader;
use crate::reference::{self, Syntax};
use crate::sink::Sink;
use bytes::Bytes;
use hourmark_model::domain::{Event, Loss, RouteKind, RouteTemplates};
use hourmark_model::format::{BatchBuilder, Overflow};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The form of an input's lines. The default is the native format.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// `None` for the native format.
    reader: Option<Box<Reader>>,
    weight_field: Option<String>,
    templates: RouteTemplates,
    /// What the routes of the native format are.
    route_kind: RouteKind,
    is_retained: bool,
    is_legacy: bool,
    /// Clones of the layout share this pool. The executors of the native format are in a pool of their own.
    pool: Arc<Pool>,
}

/// The events of some lines.
#[derive(Debug)]
pub struct Encoded {
    /// The events as a batch, without checks against the clock or the retention. It is empty if there are no events.
    pub batch: Bytes,
    /// The number of events.
    pub events: u64,
    /// The rejected lines, numbered from 1.
    pub rejections: Rejections,
    /// The valid records that did not become events.
    pub left_out: LeftOutSummary,
    /// The number of requests in each loss among the rejected lines. Only [`Layout::encode_inspecting`] counts them.
    pub losses: BTreeMap<Loss, u64>,
}

impl Layout {
    pub(crate) fn new(reader: Reader, weight_field: Option<String>) -> Layout {
        Layout { reader: Some(Box::new(reader)), weight_field, ..Layout::default() }
    }

    /// Also reads the weight of each event from this field or column, if one is given. Where it is missing, the weight is 1.
    pub fn with_weights(mut self, field: Option<&str>) -> Layout {
        let Some(mut field) = field else { return self };
        if let Some(nested) = self.reader.as_mut().and_then(|reader| reader.wrapper.as_mut()?.nested.as_mut()) {
            field = nested.inner_name(field).unwrap_or(field);
            nested.inherited.push(field.to_owned());
        }
        match self.mapped_mut().map(|mapped| &mut mapped.shape) {
            Some(Shape::Table(table)) => table.use_weights(field),
            Some(Shape::Objects(objects)) => objects.use_weights(field),
            Some(Shape::Log(_) | Shape::Gatling(_)) | None => {}
        }
        if let Some(kinds) = self.reader.as_mut().and_then(|reader| reader.kinds.as_mut()) {
            kinds.weight_field = Some(field.to_owned());
        }
        Layout { weight_field: Some(field.to_owned()), ..self }
    }

    /// Reads the object `labels` and these fields of mapped JSON lines as labels, whether or not the first lines had them.
    /// There must be at most [`LABEL_FIELDS_MAX`](crate::LABEL_FIELDS_MAX) fields.
    pub fn with_labels(mut self, fields: &[LabelField]) -> Layout {
        if let Some(Shape::Objects(objects)) = self.mapped_mut().map(|mapped| &mut mapped.shape) {
            objects.use_labels(fields);
        }
        self
    }

    /// Names the routes in its batches by these templates.
    pub fn with_templates(self, templates: RouteTemplates) -> Layout {
        Layout { templates, ..self }
    }

    /// Says what the routes of the native format are.
    pub fn with_route_kind(self, route_kind: RouteKind) -> Layout {
        Layout { route_kind, ..self }
    }

    /// Says whether its batches will be retained, and so need all trace IDs.
    pub fn with_retention(self, is_retained: bool) -> Layout {
        Layout { is_retained, ..self }
    }

    /// Returns the layout that makes the events of 0.8.0, by which clusters remember files and requests.
    ///
    /// It accepts a failure without a duration only if a log marks its time as missing, and stores a failure of 0 ms as such a failure.
    pub fn legacy(&self) -> Layout {
        Layout { is_legacy: true, ..self.clone() }
    }

    /// Returns whether a node would read the lines as this layout does.
    pub fn is_default(&self) -> bool {
        self.is_usual() && !self.has_weights() && self.templates.is_empty() && self.route_kind == RouteKind::Raw
    }

    /// Returns whether the format has no records of some failed requests.
    pub fn omits_failures(&self) -> bool {
        self.mapped().is_some_and(|mapped| mapped.omits_failures)
    }

    /// Returns the fields that look like labels. `head`: the first lines.
    pub fn likely_labels(&self, head: &[u8]) -> Vec<LabelField> {
        const LINES_MAX: usize = 100;
        if let Some(mapped) = self.mapped() {
            return mapped.likely_labels.clone();
        }
        let columns = objects::columns(lines(head).take(LINES_MAX).map(|(_, line)| line));
        likely_labels(&columns.unwrap_or_default())
    }

    /// Whether a field for weights was given, or the format has one.
    pub fn has_weights(&self) -> bool {
        self.weight_field.is_some()
    }

    /// Returns whether the lines are in the native format, which nodes read without conversion.
    pub fn is_usual(&self) -> bool {
        self.reader.is_none()
    }

    /// Describes which fields the events are read from. Returns `None` for native lines.
    pub(crate) fn describe(&self) -> Option<String> {
        self.mapped().map(|mapped| mapped.describe())
    }

    /// Returns the order of dates and the decimal mark, as far as they were given or learned. A part of the input may be too short to show
    /// them.
    pub fn spelling(&self) -> (Option<DateOrder>, Option<DecimalMark>) {
        let Some(Mapped { rules, .. }) = self.mapped() else { return (None, None) };
        (rules.times.order, if let Marks::Known(mark) = rules.marks { Some(mark) } else { None })
    }

    /// Whether events are made of this column of a table, counted from 0.
    pub fn uses(&self, column: usize) -> bool {
        self.table().is_none_or(|table| table.uses(column))
    }

    /// Whether this column of a table has an optional field, such as the route.
    pub fn is_optional(&self, column: usize) -> bool {
        self.table().is_some_and(|table| table.is_optional(column))
    }

    /// Whether this column of a table is read only for the trace ID or the error message.
    pub fn only_annotates(&self, column: usize) -> bool {
        self.table().is_some_and(|table| table.only_annotates(column))
    }

    /// Whether its lines were made from spans, and have their annotations between two tabs.
    pub fn has_tabbed_annotations(&self) -> bool {
        matches!(self.mapped(), Some(Mapped { shape: Shape::Objects(objects), .. }) if objects.are_spans)
    }

    pub(crate) fn syntax(&self) -> Syntax<'_> {
        self.reader.as_deref().map_or(Syntax::Native { weight_field: self.weight_field.as_deref() }, Syntax::Mapped)
    }

    pub(crate) fn route_kind(&self) -> RouteKind {
        self.route_kind
    }

    pub(crate) fn templates(&self) -> &RouteTemplates {
        &self.templates
    }

    /// Returns whether both layouts leave out the same kinds of lines as repetitions.
    pub fn has_same_repetitions(&self, other: &Layout) -> bool {
        self.census().map(|census| &census.repeating) == other.census().map(|census| &census.repeating)
    }

    /// Returns whether the lines are those of a log in plain text.
    pub fn is_text_log(&self) -> bool {
        self.log().is_some()
    }

    /// Returns a text that is equal for two layouts of this process if they read their main kind of line alike.
    pub(crate) fn fingerprint(&self) -> String {
        format!("{:?}", self.reader.as_ref().map(|reader| (&reader.wrapper, &reader.main, reader.kinds.is_some())))
    }

    /// Returns whether the lines so far suggest that another kind of line would be a better basis.
    pub(crate) fn is_doubtful(&self) -> bool {
        self.reader.as_ref().is_some_and(|reader| reader.kinds.as_ref().is_some_and(|kinds| kinds.doubts(&reader.main)))
    }

    /// See [`Log::is_last_resort`](crate::formats::logs::Log::is_last_resort).
    pub(crate) fn is_last_resort(&self) -> bool {
        matches!(self.mapped(), Some(Mapped { shape: Shape::Log(log), .. }) if log.is_last_resort())
    }

    /// Returns the main layout of a log, which may have other kinds of lines too.
    pub(crate) fn log(&self) -> Option<&Mapped> {
        Some(&self.reader.as_ref().filter(|reader| reader.kinds.is_some())?.main)
    }

    fn census(&self) -> Option<&Census> {
        Some(self.reader.as_ref()?.kinds.as_ref()?.census(self.mapped()?))
    }

    /// Returns whether the app is the first segment of a log's paths, which any visitor can choose.
    pub fn has_section_as_app(&self) -> bool {
        self.mapped().is_some_and(|mapped| mapped.rules.has_section_as_app && mapped.rules.fixed_app.is_none())
    }

    fn mapped(&self) -> Option<&Mapped> {
        Some(&self.reader.as_ref()?.main)
    }

    /// Returns the main layout for a change. Also drops the cached executors, which the change would make stale.
    fn mapped_mut(&mut self) -> Option<&mut Mapped> {
        self.pool = Arc::default();
        Some(&mut self.reader.as_mut()?.main)
    }

    /// Returns the table whose rows are the lines. Returns `None` within a wrapper, where each line is read on its own.
    fn table(&self) -> Option<&Table> {
        self.reader.as_ref().filter(|reader| reader.wrapper.is_none())?.main.table()
    }

    /// Like [`Layout::table`], or the table that is the wrapper.
    fn outer_table(&self) -> Option<&Table> {
        self.table().or_else(|| self.reader.as_ref()?.wrapper.as_ref()?.table())
    }

    /// The stage that the rows of a table need.
    pub(crate) fn rows(&self) -> Option<Rows> {
        self.outer_table().map(Rows::new)
    }

    /// The stage that follows [`Layout::rows`] if a request can have several rows.
    pub(crate) fn request_rows(&self) -> Option<RequestRows> {
        let reader = self.reader.as_ref().filter(|reader| reader.wrapper.is_none() && reader.main.has_request_rows)?;
        Some(RequestRows::new(reader.main.table()))
    }

    /// Whether the lines are those of a table, whose header says what they mean.
    pub fn is_table(&self) -> bool {
        self.outer_table().is_some()
    }

    /// The line that a file of some of these lines must begin with.
    pub fn header(&self) -> Option<&[u8]> {
        self.outer_table()?.top.last().map(Vec::as_slice)
    }

    /// A line as it was in the input.
    pub fn as_written(&self, line: &[u8]) -> Vec<u8> {
        let has_breaks = self.outer_table().is_some_and(|table| !table.is_w3c);
        line.iter().map(|byte| if has_breaks && *byte == BREAK { b'\n' } else { *byte }).collect()
    }

    /// Returns whether a line can depend on earlier ones, so that [`Layout::join`] is needed.
    pub fn has_joins(&self) -> bool {
        self.joins().are_needed()
    }

    /// Completes each line with information from earlier lines. The caller must pass all lines of an input, in order. The result has the
    /// same number of lines.
    pub fn join<'t>(&self, lines: &'t [u8], unfinished: &mut Unfinished) -> Cow<'t, [u8]> {
        self.joins().apply(lines, unfinished)
    }

    pub(crate) fn joins(&self) -> Joins<'_> {
        self.reader.as_deref().map_or_else(Joins::default, |reader| Joins {
            wrapper: reader.wrapper.as_ref(),
            has_halves: matches!(&reader.main.shape, Shape::Log(log) if log.has_halves()),
        })
    }

    /// Reads lines into a sink.
    pub fn read(&self, text: &[u8], sink: &mut Sink<'_>) {
        self.read_counting_hits(text, sink);
    }

    /// Like [`Layout::read`], and returns how many lines did not need the reference reader.
    pub fn read_counting_hits(&self, text: &[u8], sink: &mut Sink<'_>) -> u64 {
        sink.is_legacy |= self.is_legacy;
        let pool = if self.is_usual() { Pool::native() } else { &self.pool };
        pool.read(self.syntax(), text, sink)
    }

    /// Like [`Layout::read`] with the reference reader alone.
    pub fn read_by_reference(&self, text: &[u8], sink: &mut Sink<'_>) {
        sink.is_legacy |= self.is_legacy;
        reference::read(self.syntax(), text, sink, &mut |sink, record| record.push_to(sink));
    }

    /// Like [`Layout::read`], and returns the batch of [`Layout::encode_without_details`], whatever the sink has accepted.
    pub fn read_and_encode(&self, text: &[u8], sink: &mut Sink<'_>) -> Bytes {
        self.read(text, sink);
        self.encode_without_details(text).batch
    }

    /// Reads lines into a batch.
    pub fn encode(&self, text: &[u8]) -> Encoded {
        self.with_sink(|sink| self.encode_into(text, sink, &mut |_| {}))
    }

    /// Like [`Layout::encode`] for one of many parts of an input, and passes the events to `inspect` before it encodes them. The
    /// sets of labels are [kept](BatchBuilder::set_keeps_label_sets) for the next parts.
    pub fn encode_inspecting(
        &self,
        text: &[u8],
        overflow: Overflow,
        inspect: &mut dyn FnMut(&BatchBuilder),
    ) -> Encoded {
        self.pool.with_builder(|builder| {
            builder.set_retained(self.is_retained);
            builder.set_keeps_label_sets(true);
            let mut sink = Sink::unlimited(builder);
            sink.set_overflow(overflow);
            sink.keep_lost_lines();
            self.encode_into(text, sink, &mut |sink| inspect(sink.events()))
        })
    }

    /// Returns [`Encoded::losses`] for a cluster that splits environments.
    pub fn losses_by_environment(&self, text: &[u8]) -> BTreeMap<Loss, u64> {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.split_environments();
        sink.keep_lost_lines();
        self.read(text, &mut sink);
        sink.take_losses()
    }

    /// Like [`Layout::encode`] for detection, and passes the sink to `inspect` before it encodes the events. The events are the
    /// [legacy](Layout::legacy) ones, because a failure without a duration would also fit a layout with the wrong response time.
    pub(crate) fn try_on(&self, text: &[u8], inspect: &mut dyn FnMut(&Sink<'_>)) -> Encoded {
        self.with_sink(|mut sink| {
            sink.is_legacy = true;
            self.encode_into(text, sink, inspect)
        })
    }

    fn with_sink(&self, encode: impl FnOnce(Sink<'_>) -> Encoded) -> Encoded {
        self.pool.with_builder(|builder| {
            builder.set_retained(self.is_retained);
            builder.set_keeps_label_sets(false);
            encode(Sink::unlimited(builder))
        })
    }

    /// Like [`Layout::encode`], with this builder.
    pub fn encode_with(&self, builder: &mut BatchBuilder, text: &[u8]) -> Encoded {
        self.encode_into(text, Sink::unlimited(builder), &mut |_| {})
    }

    /// Encodes the [legacy](Layout::legacy) events without routes, outcomes, weights and labels. Their batch identifies a request.
    pub fn encode_without_details(&self, text: &[u8]) -> Encoded {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.drop_details();
        self.encode_into(text, sink, &mut |_| {})
    }

    fn encode_into(&self, text: &[u8], mut sink: Sink<'_>, inspect: &mut dyn FnMut(&Sink<'_>)) -> Encoded {
        sink.use_templates(self.templates.clone());
        sink.set_route_kind(self.route_kind);
        self.read(text, &mut sink);
        inspect(&sink);
        let left_out = std::mem::take(&mut sink.left_out);
        let losses = sink.take_losses();
        let (mut batches, rejections) = sink.finish();
        let (_, events, batch) = batches.pop().unwrap_or_default();
        Encoded { batch, events: events.into(), rejections, left_out, losses }
    }

    /// Calls `each` with the line and the event of every request, without building a batch. Routes are as the input has them,
    /// and labels and annotations are not read.
    ///
    /// Returns the rejected lines, and how many records of each kind were left out.
    pub fn for_each_event(
        &self,
        text: &[u8],
        each: &mut dyn FnMut(u64, &Event<'_>),
    ) -> (Rejections, BTreeMap<LeftOut, u64>) {
        self.for_each_with_kind(text, &mut |line, event, _| each(line, event))
    }

    /// Like [`Layout::for_each_event`], and also passes the name of the route, which may be empty.
    pub fn for_each_named(
        &self,
        text: &[u8],
        mut each: impl FnMut(&Event<'_>, &str),
    ) -> (Rejections, BTreeMap<LeftOut, u64>) {
        let mut name = String::new();
        self.for_each_with_kind(text, &mut |_, event, kind| {
            self.templates.write_name(kind, event.details.method, event.details.route, &mut name);
            each(event, &name);
        })
    }

    fn for_each_with_kind(
        &self,
        text: &[u8],
        each: &mut dyn FnMut(u64, &Event<'_>, RouteKind),
    ) -> (Rejections, BTreeMap<LeftOut, u64>) {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.set_route_kind(self.route_kind);
        sink.is_legacy = self.is_legacy;
        reference::read(self.syntax(), text, &mut sink, &mut |sink, record| {
            if let Ok(event) = &record.event {
                sink.rejections.warn_if_implausible(event.app_id, event.response_time);
                each(record.number, event, record.optional.route_kind);
            }
        });
        let left_out = sink.left_out().clone();
        (sink.finish().1, left_out)
    }

    /// Returns the line number of each event, in the order of the text's batch. Apps are in the order of their first occurrence, and each
    /// app's events are in the order of their lines.
    pub fn places(&self, text: &[u8]) -> Vec<u64> {
        let (mut numbers, mut groups) = (BTreeMap::<String, usize>::new(), Vec::<Vec<u64>>::new());
        self.for_each_event(text, &mut |line, event| match numbers.get(event.app_id) {
            Some(group) => groups[*group].push(line),
            None => {
                numbers.insert(event.app_id.to_owned(), groups.len());
                groups.push(vec![line]);
            }
        });
        groups.concat()
    }
}
