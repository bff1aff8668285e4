//! Reads lines of a known form into events.

use super::mapping::{DateOrder, DecimalMark, Mapping};
use crate::cells::number::Marks;
use crate::cells::record::{APP, Cells, KIND, shown};
use crate::cells::rules::{Detail, RowError, Rules, app_fault};
use crate::detect::columns::Choice;
use crate::formats::access_log::AccessLog;
use crate::formats::gatling;
use crate::formats::objects::Objects;
use crate::formats::table::Table;
use crate::ndjson::{AMBIGUOUS_MIN, LINE_BYTES_MAX, Parser};
use crate::optional::Optional;
use crate::sink::Sink;
use crate::stages::encoding::text;
use crate::stages::quoted_lines::BREAK;
use crate::stages::rows::Rows;
use crate::syntax::BYTE_ORDER_MARK;
use crate::text::TextReader;
use crate::{Field, REJECTIONS_LISTED_MAX, Reason, Rejections};
use bytes::Bytes;
use hourmark_model::domain::{AppId, Event, EventTime, ResponseTime, TimeLimits};
use hourmark_model::format::BatchBuilder;
use hourmark_model::zone::Zone;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Rows of a table from which the order in dates and the decimal mark are learned. In other inputs programs write them.
const LEARNED_ROWS: usize = 20_000;
const LEARNED_OTHERS: usize = 50;

/// The form of an input's lines. By default that of the usual lines of NDJSON.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// `None` for the native format.
    mapped: Option<Box<Mapped>>,
    weight_field: Option<String>,
}

#[derive(Debug, Clone)]
struct Mapped {
    shape: Shape,
    rules: Rules,
}

/// Where the cells are in a line.
#[derive(Debug, Clone)]
pub(crate) enum Shape {
    Table(Table),
    Objects(Objects),
    AccessLog(AccessLog),
    Gatling([Option<usize>; 5]),
}

/// The events of some lines.
#[derive(Debug)]
pub struct Encoded {
    /// As a batch, without regard to clocks and retention; empty if there are none.
    pub batch: Bytes,
    /// How many.
    pub events: u64,
    /// The other lines, by their numbers from 1.
    pub rejections: Rejections,
}

/// The lines of a text that are not blank, with their numbers, without their ends and byte-order marks.
pub(crate) fn lines(text: &[u8]) -> impl Iterator<Item = (u64, &[u8])> + Clone {
    let mut start = 0;
    let ends = memchr::memchr_iter(b'\n', text).chain([text.len()]);
    (1..).zip(ends).filter_map(move |(number, end)| {
        let mut line = &text[std::mem::replace(&mut start, end + 1)..end];
        while let [rest @ .., b'\r'] = line {
            line = rest;
        }
        let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
        // DOS ends a file with Ctrl-Z.
        line.iter().any(|byte| !matches!(byte, b' ' | b'\t' | 0x1A)).then_some((number, line))
    })
}

impl Layout {
    /// A layout that has learned from `head` what the mapping leaves open.
    pub(crate) fn new(shape: Shape, choice: &Choice, mapping: &Mapping, head: &[u8]) -> Layout {
        let mut rules = Rules::new(choice, mapping);
        let table = if let Shape::Table(table) = &shape { Some(table) } else { None };
        rules.times.may_be_rounded = table.is_some();
        if table.is_some_and(|table| table.is_w3c) {
            rules.times.zone.get_or_insert_with(Zone::utc);
        }
        let learned = lines(head).take(if table.is_some() { LEARNED_ROWS } else { LEARNED_OTHERS });
        let learned = learned.take_while(|(_, line)| table.is_none_or(|table| !table.is_other_header(line)));
        let records: Vec<Cells<'_>> = learned
            .filter_map(|(_, line)| shape.cells(line, Detail::ReasonOnly, &mut Optional::default()).ok()?)
            .collect();
        rules.learn(&records, table.filter(|table| !table.is_w3c).map(|table| table.separator));
        Layout { mapped: Some(Box::new(Mapped { shape, rules })), weight_field: None }
    }

    /// Also reads the weight of each event from this field or column, if one is given. Where it is missing, the weight is 1.
    pub fn with_weights(mut self, field: Option<&str>) -> Layout {
        let Some(field) = field else { return self };
        match self.mapped.as_deref_mut().map(|mapped| &mut mapped.shape) {
            Some(Shape::Table(table)) => table.use_weights(field),
            Some(Shape::Objects(objects)) => objects.weight_field = Some(field.to_owned()),
            Some(Shape::AccessLog(_) | Shape::Gatling(_)) | None => {}
        }
        Layout { weight_field: Some(field.to_owned()), ..self }
    }

    /// Whether a field for weights was given.
    pub fn has_weights(&self) -> bool {
        self.weight_field.is_some()
    }

    /// Whether these are the lines that nodes read as they are.
    pub fn is_usual(&self) -> bool {
        self.mapped.is_none()
    }

    /// Where the parts of events come from, in words; `None` for the usual lines.
    pub(crate) fn describe(&self) -> Option<String> {
        self.mapped.as_ref().map(|mapped| mapped.rules.describe())
    }

    /// The order in dates and the decimal mark, as far as they were given or learned. A part of the input may not show them.
    pub fn spelling(&self) -> (Option<DateOrder>, Option<DecimalMark>) {
        let Some(Mapped { rules, .. }) = self.mapped.as_deref() else { return (None, None) };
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

    fn table(&self) -> Option<&Table> {
        match &self.mapped.as_ref()?.shape {
            Shape::Table(table) => Some(table),
            _ => None,
        }
    }

    /// The stage that the rows of a table need.
    pub(crate) fn rows(&self) -> Option<Rows> {
        self.table().map(Rows::new)
    }

    /// Whether the lines are those of a table, whose header says what they mean.
    pub fn is_table(&self) -> bool {
        self.table().is_some()
    }

    /// The line that a file of some of these lines must begin with.
    pub fn header(&self) -> Option<&[u8]> {
        self.table()?.top.last().map(Vec::as_slice)
    }

    /// A line as it was in the input.
    pub fn as_written(&self, line: &[u8]) -> Vec<u8> {
        let has_breaks = self.table().is_some_and(|table| !table.is_w3c);
        line.iter().map(|byte| if has_breaks && *byte == BREAK { b'\n' } else { *byte }).collect()
    }

    /// Reads lines into a sink.
    pub fn read(&self, text: &[u8], sink: &mut Sink<'_>) {
        match &self.mapped {
            Some(mapped) => mapped.read(text, sink, |_, _, _, _| {}),
            None => TextReader::new(sink, self.weight_field.as_deref(), &mut |_| {}).read_lines(text),
        }
    }

    /// Like [`Layout::read`], and returns the batch of [`Layout::encode_without_details`], whatever the sink has accepted.
    pub fn read_and_encode(&self, text: &[u8], sink: &mut Sink<'_>) -> Bytes {
        let Some(mapped) = &self.mapped else {
            self.read(text, sink);
            return self.encode_without_details(text).batch;
        };
        let mut builder = BatchBuilder::default();
        mapped.read(text, sink, |_, app, time, value| {
            if !builder.add_known(app, time, value) {
                builder.add(&String::from_utf8_lossy(app), time, value);
            }
        });
        if builder.is_empty() { Bytes::new() } else { builder.finish() }
    }

    /// Reads lines into a batch.
    pub fn encode(&self, text: &[u8]) -> Encoded {
        self.encode_into(text, Sink::unlimited(&mut BatchBuilder::default()))
    }

    /// Like [`Layout::encode`], without routes, outcomes and weights.
    pub fn encode_without_details(&self, text: &[u8]) -> Encoded {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.drop_details();
        self.encode_into(text, sink)
    }

    fn encode_into(&self, text: &[u8], mut sink: Sink<'_>) -> Encoded {
        self.read(text, &mut sink);
        let (mut batches, rejections) = sink.finish();
        let (_, events, batch) = batches.pop().unwrap_or_default();
        Encoded { batch, events: events.into(), rejections }
    }

    /// Calls `each` with the line, the app, the time and the response time of every event.
    pub fn for_each(&self, text: &[u8], each: &mut dyn FnMut(u64, &str, EventTime, ResponseTime)) {
        if let Some(mapped) = &self.mapped {
            let mut builder = BatchBuilder::default();
            mapped.read(text, &mut Sink::unlimited(&mut builder), |line, app, time, value| {
                each(line, &String::from_utf8_lossy(app), time, value);
            });
            return;
        }
        let (mut parser, mut rest, mut number) = (Parser::new(TimeLimits::NONE), text, 0);
        while !rest.is_empty() {
            let (line, next) = parser.first_line(rest);
            (rest, number) = (next, number + 1);
            if let Ok(Some(event)) = line {
                each(number, &event.app_id, event.time, event.response_time);
            }
        }
    }

    /// The line of each event in the batch of a text: apps in the order in which they first occur, the events of an app in the order
    /// of their lines.
    pub fn places(&self, text: &[u8]) -> Vec<u64> {
        let (mut numbers, mut groups) = (BTreeMap::<String, usize>::new(), Vec::<Vec<u64>>::new());
        self.for_each(text, &mut |line, app, _, _| match numbers.get(app) {
            Some(group) => groups[*group].push(line),
            None => {
                numbers.insert(app.to_owned(), groups.len());
                groups.push(vec![line]);
            }
        });
        groups.concat()
    }
}

impl Shape {
    /// The cells of a line; `None` for one that is not meant to be an event. Sets the `optional` fields that the format has.
    #[inline]
    fn cells<'a>(
        &self,
        line: &'a [u8],
        detail: Detail,
        optional: &mut Optional<'a>,
    ) -> Result<Option<Cells<'a>>, RowError> {
        if line.len() > LINE_BYTES_MAX {
            return Err(detail.error(Reason::LineTooLong, || Reason::LineTooLong.to_string()));
        }
        match self {
            Shape::Table(table) => table.cells(line, detail, optional),
            Shape::Objects(objects) => objects.cells(line, detail, optional).map(Some),
            Shape::AccessLog(log) => log.cells(line, detail).map(Some),
            Shape::Gatling(columns) => Ok(gatling::fields(line, detail)?
                .map(|fields| columns.map(|column| column.map(|column| fields[column].clone()).unwrap_or_default()))),
        }
    }
}

impl Mapped {
    /// Calls `observe` with the line, the app (valid UTF-8), the time and the response time of each event, even if the sink rejects it.
    fn read(&self, text: &[u8], sink: &mut Sink<'_>, mut observe: impl FnMut(u64, &[u8], EventTime, ResponseTime)) {
        let rules = &self.rules;
        let mut last_day = None;
        for (number, line) in lines(text) {
            let is_listed = sink.rejections.listed.len() < REJECTIONS_LISTED_MAX;
            let detail = if is_listed { Detail::Message } else { Detail::ReasonOnly };
            let mut optional = Optional::default();
            let cells = match self.shape.cells(line, detail, &mut optional) {
                Ok(Some(cells)) if self.is_request(&cells) => cells,
                Ok(_) => continue,
                Err(row_error) => {
                    self.reject(&mut sink.rejections, number, line, b"", row_error);
                    continue;
                }
            };
            let app = rules.fixed_app.as_ref().map_or(&cells[APP][..], String::as_bytes);
            let added = rules.read(&cells, &mut last_day, detail).and_then(|(time, response_time)| {
                let details = optional.details(number, time, response_time);
                if response_time < AMBIGUOUS_MIN && sink.push_known(app, time, response_time) {
                    sink.describe_last(&details);
                    observe(number, app, time, response_time);
                } else {
                    let app = self.app(app, &mut sink.rejections, detail)?;
                    sink.push(number, &Event { app_id: &app, time, response_time, details });
                    observe(number, app.as_bytes(), time, response_time);
                }
                Ok(())
            });
            if let Err(row_error) = added {
                self.reject(&mut sink.rejections, number, line, app, row_error);
            }
        }
    }

    #[inline]
    fn is_request(&self, cells: &Cells<'_>) -> bool {
        let kinds = self.rules.kinds;
        // k6 declares each metric in a line without a time.
        let is_declaration =
            || matches!(self.shape, Shape::Objects(_)) && cells[..KIND].iter().all(|cell| cell.is_empty());
        kinds.is_empty() || (kinds.iter().any(|kind| kind.as_bytes() == &cells[KIND][..]) && !is_declaration())
    }

    fn app<'a>(&self, cell: &'a [u8], rejections: &mut Rejections, detail: Detail) -> Result<Cow<'a, str>, RowError> {
        let app = text(cell);
        if app.is_empty() {
            return Err(self.rules.missing(Field::AppId, APP, detail));
        }
        if let Err(error) = AppId::check(&app) {
            let message = || format!("{} {} {}", self.rules.names[APP], shown(&app), app_fault(error));
            return Err(detail.error(Reason::BadAppId, message));
        }
        if matches!(app, Cow::Owned(_)) {
            rejections.warn("the input is not valid UTF-8", || {
                format!(
                    "decoding it as Windows-1252 gives the app name {}. If that is wrong, save the file as UTF-8.",
                    shown(&app)
                )
            });
        }
        Ok(app)
    }

    #[cold]
    fn reject(&self, rejections: &mut Rejections, number: u64, line: &[u8], app: &[u8], row_error: RowError) {
        if !matches!(&self.shape, Shape::Table(table) if table.is_no_row(line)) {
            rejections.add_explained(number, row_error.reason, &text(app), row_error.message);
        }
    }
}
