//! The loop that turns the lines of every format but the native one into events.

use crate::app_names::AppNames;
use crate::cells::record::{APP, Cells, KIND, KindField, VALUE, shown};
use crate::cells::rules::{Detail, RowError, Rules, app_fault};
use crate::detect::columns::{Choice, unknown_unit};
use crate::doubts::{Doubts, Seen};
use crate::formats::gatling;
use crate::formats::jmeter_labels::{self, Labels};
use crate::formats::logs::Log;
use crate::formats::objects::Objects;
use crate::formats::table::Table;
use crate::formats::wrappers::Wrapper;
use crate::labels::RawLabels;
use crate::left_out::LeftOut;
use crate::ndjson::{AMBIGUOUS_MIN, LINE_BYTES_MAX};
use crate::optional::Optional;
use crate::options::{LabelField, Options};
use crate::outcome::{ErrorStatuses, HTTP_STATUSES, Statuses};
use crate::requests::Requests;
use crate::sink::Sink;
use crate::stages::encoding::text;
use crate::syntax::BYTE_ORDER_MARK;
use crate::{Field, REJECTIONS_LISTED_MAX, Reason, Rejections};
use hourmark_model::domain::{AppId, Details, Event, EventTime, NS_PER_MS, Outcome, ResponseTime, RouteKind, Weight};
use hourmark_model::zone::Zone;
use std::borrow::Cow;
use std::cell::OnceCell;
use std::num::NonZeroU16;

/// Rows of a table from which the order in dates and the decimal mark are learned. In other inputs programs write them.
const LEARNED_ROWS: usize = 20_000;
const LEARNED_OTHERS: usize = 50;

/// Requests of other inputs that are looked at if their apps are URLs, or if some are transactions or outbound.
const LEARNED_OTHERS_MAX: usize = 2000;

/// How the lines of one input are read.
#[derive(Debug, Clone)]
pub struct Mapped {
    pub shape: Shape,
    pub rules: Rules,
    pub wrapper: Option<Wrapper>,
    /// See [`Tool::omits_failures`](crate::detect::tools::Tool::omits_failures).
    pub omits_failures: bool,
    /// See [`Choice::likely_labels`].
    pub likely_labels: Vec<LabelField>,
    requests: Requests,
    statuses: Statuses,
    error_statuses: ErrorStatuses,
    doubts: Doubts,
    app_names: AppNames,
    /// What the description says after the fields.
    notes: String,
}

/// Where the cells are in a line.
#[derive(Debug, Clone)]
pub enum Shape {
    Table(Table),
    Objects(Objects),
    Log(Log),
    Gatling(gatling::Lines),
}

/// An event whose app has not been checked.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    pub number: u64,
    pub app: &'a [u8],
    pub time: EventTime,
    pub response_time: ResponseTime,
    pub details: Details<'a>,
    pub route_kind: RouteKind,
    labels: &'a RawLabels<'a>,
    detail: Detail,
}

/// A record of the head.
type Sample<'a> = (Cells<'a>, Optional<'a>);

/// The lines of a text that are not blank, with their numbers, without their ends and byte-order marks.
#[inline]
pub fn lines(text: &[u8]) -> impl Iterator<Item = (u64, &[u8])> + Clone {
    let mut start = 0;
    let ends = memchr::memchr_iter(b'\n', text).chain([text.len()]);
    (1..)
        .zip(ends)
        .filter_map(move |(number, end)| Some((number, trimmed(&text[std::mem::replace(&mut start, end + 1)..end])?)))
}

/// A line without its end and its byte-order mark; `None` if it is blank.
#[inline]
fn trimmed(mut line: &[u8]) -> Option<&[u8]> {
    while let [rest @ .., b'\r'] = line {
        line = rest;
    }
    let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
    // DOS ends a file with Ctrl-Z.
    line.iter().any(|byte| !matches!(byte, b' ' | b'\t' | 0x1A)).then_some(line)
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
            Shape::Log(log) => log.cells(line, detail, optional),
            Shape::Gatling(gatling) => gatling.cells(line, detail, optional),
        }
    }
}

impl Mapped {
    /// Learns from `head` what the options leave open. The error says why the unit is unknown.
    pub fn new(shape: Shape, choice: &Choice, options: &Options, head: &[u8]) -> Result<Mapped, String> {
        let mut mapped = Mapped {
            shape,
            rules: Rules::new(choice, options),
            wrapper: None,
            omits_failures: choice.omits_failures,
            likely_labels: choice.likely_labels.clone(),
            requests: Requests::new(choice, options),
            statuses: Statuses::Unknown,
            error_statuses: options.error_statuses.clone(),
            doubts: Doubts::new(choice, options),
            app_names: AppNames::Verbatim,
            notes: choice.weight_name.as_ref().map_or(String::new(), |name| format!("; requests per record: {name}")),
        };
        let (records, optionals): (Vec<_>, Vec<_>) = mapped.samples(head).into_iter().unzip();
        if choice.needs_fractions
            && let Some(sample) = whole_number(&records)
        {
            return Err(unknown_unit(&choice.names[VALUE], &text(sample), options.mapping.voice));
        }
        let table = mapped.table().map(|table| (table.is_w3c, table.separator));
        mapped.rules.times.may_be_rounded = table.is_some();
        if matches!(table, Some((true, _))) {
            mapped.rules.times.zone.get_or_insert_with(Zone::utc);
        }
        mapped.rules.learn(&records, table.filter(|(is_w3c, _)| !is_w3c).map(|(_, separator)| separator));

        let requests = records.iter().zip(&optionals).filter(|(cells, _)| mapped.is_wanted_metric(cells));
        let requests: Vec<_> =
            requests.filter(|(cells, _)| cells[VALUE].first().is_some_and(u8::is_ascii_digit)).collect();
        if choice.kind == Some(KindField::Label) {
            mapped.requests.labels = mapped.labels(head);
        }
        if !matches!(mapped.shape, Shape::Log(_)) {
            let inbound = requests.iter().filter(|(_, optional)| optional.is_inbound);
            mapped.requests.inbound_apps = Some(inbound.map(|(cells, _)| cells[APP].to_vec()).collect());
        }
        let has_http_status =
            optionals.iter().filter_map(Optional::status).any(|status| HTTP_STATUSES.contains(&status));
        mapped.statuses = choice.statuses.unwrap_or(if has_http_status { Statuses::Http } else { Statuses::Unknown });
        mapped.notes.extend(choice.caveat.map(|caveat| format!("; {caveat}")));
        mapped.app_names = match options.mapping.app {
            _ if choice.names[APP] == Field::AppId.name() => AppNames::Verbatim,
            Some(_) => AppNames::WithoutQuery,
            None => AppNames::learn(&requests.iter().map(|(cells, _)| &cells[APP][..]).collect()),
        };
        if mapped.app_names == AppNames::WithoutIds {
            mapped.notes.push_str("; IDs in app names become {id}");
        }
        let has_group = |optional: &Optional<'_>| optional.route().contains(gatling::GROUP_SEPARATOR);
        if choice.tool == Some(gatling::NAME) && options.mapping.app.is_none() && optionals.iter().any(has_group) {
            let option = options.mapping.voice.option("app", "path");
            mapped.notes.push_str(&format!("; each group of a request is a route, or an app with {option}"));
        }
        if let Some(name) = &choice.unread_weight
            && !matches!(mapped.shape, Shape::Log(_))
        {
            let option = options.mapping.voice.option("weight-field", name);
            mapped.notes.push_str(&format!("; each record is one request, unless you pass {option}"));
        }
        Ok(mapped)
    }

    fn sample<'a>(&self, line: &'a [u8]) -> Option<Sample<'a>> {
        let mut optional = Optional::default();
        let cells = self.shape.cells(line, Detail::ReasonOnly, &mut optional).ok()??;
        Some((cells, optional))
    }

    #[cold]
    fn labels(&self, text: &[u8]) -> Labels {
        Labels::learn(lines(text).filter_map(|(_, line)| {
            let (mut cells, optional) = self.sample(line)?;
            let (start, elapsed) = self.rules.read(&cells, &mut None, Detail::ReasonOnly).ok()?;
            Some(jmeter_labels::Sample {
                label: std::mem::take(&mut cells[KIND]),
                thread: optional.thread,
                start_ms: start.0,
                elapsed_ms: elapsed.0 / NS_PER_MS,
                is_transaction: optional.left_out == Some(LeftOut::Transaction),
            })
        }))
    }

    fn samples<'a>(&self, head: &'a [u8]) -> Vec<Sample<'a>> {
        let sample = |(_, line): (u64, &'a [u8])| self.sample(line);
        if let Some(table) = self.table() {
            let rows = lines(head).take(LEARNED_ROWS).take_while(|(_, line)| !table.is_other_header(line));
            return rows.filter_map(sample).collect();
        }
        let mut requests = lines(head)
            .filter_map(sample)
            .filter(|(cells, _)| self.is_wanted_metric(cells) && !cells[VALUE].is_empty());
        let mut samples: Vec<Sample<'a>> = requests.by_ref().take(LEARNED_OTHERS).collect();
        let needs_more = |(cells, optional): &Sample<'_>| {
            cells[APP].contains(&b'/') || optional.left_out.is_some() || optional.is_inbound
        };
        if !matches!(self.shape, Shape::Log(_)) && samples.iter().any(needs_more) {
            samples.extend(requests.take(LEARNED_OTHERS_MAX - LEARNED_OTHERS));
        }
        samples
    }

    pub fn table(&self) -> Option<&Table> {
        if let Shape::Table(table) = &self.shape { Some(table) } else { None }
    }

    /// Where the parts of events come from, in words.
    pub fn describe(&self) -> String {
        self.rules.describe() + &self.notes
    }

    /// Calls `each` with every request, and tells `sink` of the lines that are rejected or left out.
    #[inline]
    pub fn read<'s>(
        &self,
        text: &[u8],
        sink: &mut Sink<'s>,
        mut each: impl FnMut(&mut Sink<'s>, &Row<'_>) -> Result<(), RowError>,
    ) {
        let mut last_day = None;
        let mut unwrapped = Vec::new();
        let mut seen = Seen::default();
        let labels = OnceCell::new();
        let mut name = String::new();
        for (number, line) in lines(text) {
            let is_listed = sink.rejections.listed.len() < REJECTIONS_LISTED_MAX;
            let detail = if is_listed { Detail::Message } else { Detail::ReasonOnly };
            let line = match &self.wrapper {
                None => line,
                Some(wrapper) => match wrapper.unwrap(line, &mut unwrapped).map(trimmed) {
                    Ok(Some(inner)) => inner,
                    Ok(None) => continue,
                    Err(why) => {
                        self.reject(sink, number, line, b"", detail.error(Reason::InvalidRow, || why.to_owned()));
                        continue;
                    }
                },
            };
            let mut optional = Optional::default();
            // Matched by reference, because moving the cells would copy 120 bytes for each line.
            let found = self.shape.cells(line, detail, &mut optional);
            let cells = match &found {
                Ok(Some(cells)) if self.is_wanted_metric(cells) => cells,
                Ok(_) => continue,
                Err(row_error) => {
                    self.reject(sink, number, line, b"", row_error.clone());
                    continue;
                }
            };
            if let Some(kind) =
                self.requests.left_out(cells, &optional, || labels.get_or_init(|| self.labels(text)), &mut name)
            {
                if self.is_record(line) {
                    sink.leave_out(kind);
                }
                continue;
            }
            let is_grpc_metric = !self.rules.kinds.is_empty() && cells[KIND].starts_with(b"grpc");
            let statuses = if is_grpc_metric { Statuses::GrpcClient } else { self.statuses };
            let app = self.app_of(cells, &optional, &mut name);
            let added = self.rules.read(cells, &mut last_day, detail).and_then(|(time, response_time)| {
                self.doubts.check(cells, &optional, statuses, &mut seen, &mut sink.rejections);
                let outcome = self.error_statuses.apply(optional.status(), optional.evidence.outcome(statuses));
                let details = optional.details_with(outcome, number, time, response_time);
                let row = Row {
                    number,
                    app,
                    time,
                    response_time,
                    details,
                    route_kind: optional.route_kind,
                    labels: &optional.labels,
                    detail,
                };
                match optional.samples {
                    0 | 1 => each(sink, &row),
                    _ => split_sum(&row, &optional).iter().try_for_each(|part| each(sink, part)),
                }
            });
            if let Err(row_error) = added {
                self.reject(sink, number, line, app, row_error);
            }
        }
    }

    /// Gives the sink the event of a row.
    #[inline]
    pub fn push(&self, sink: &mut Sink<'_>, row: &Row<'_>) -> Result<(), RowError> {
        sink.set_route_kind(row.route_kind);
        if row.response_time < AMBIGUOUS_MIN
            && !sink.may_rename(row.labels)
            && sink.push_known(row.app, row.time, row.response_time)
        {
            sink.describe_last(&row.details);
            sink.label_last(row.labels);
        } else {
            let app = self.checked_app(row, &mut sink.rejections)?;
            let labels = sink.label_set(row.labels);
            sink.push_labeled(row.number, &row.event(&app), labels);
        }
        Ok(())
    }

    #[inline]
    fn is_wanted_metric(&self, cells: &Cells<'_>) -> bool {
        let kinds = self.rules.kinds;
        // k6 declares each metric in a line without a time.
        let is_declaration =
            || matches!(self.shape, Shape::Objects(_)) && cells[..KIND].iter().all(|cell| cell.is_empty());
        kinds.is_empty() || (kinds.iter().any(|kind| kind.as_bytes() == &cells[KIND][..]) && !is_declaration())
    }

    /// The app of a record, which may be written to `name`.
    #[inline]
    fn app_of<'a>(&'a self, cells: &'a Cells<'_>, optional: &'a Optional<'_>, name: &'a mut String) -> &'a [u8] {
        match &self.rules.fixed_app {
            Some(app) => app.as_bytes(),
            None if cells[APP].is_empty() => optional.other_app.unwrap_or_default().as_bytes(),
            None => self.app_names.apply(&cells[APP], name),
        }
    }

    /// The app of a row, if it is valid.
    #[inline]
    pub fn checked_app<'a>(&self, row: &Row<'a>, rejections: &mut Rejections) -> Result<Cow<'a, str>, RowError> {
        let app = text(row.app);
        if app.is_empty() {
            return Err(self.rules.missing(Field::AppId, APP, row.detail));
        }
        if let Err(error) = AppId::check(&app) {
            let message = || format!("{} {} {}", self.rules.names[APP], shown(&app), app_fault(error));
            return Err(row.detail.error(Reason::BadAppId, message));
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

    /// Returns false for the header and the comments of a table.
    fn is_record(&self, line: &[u8]) -> bool {
        !self.table().is_some_and(|table| table.is_no_row(line))
    }

    #[cold]
    fn reject(&self, sink: &mut Sink<'_>, number: u64, line: &[u8], app: &[u8], row_error: RowError) {
        if self.is_record(line) {
            sink.rejections.add_explained(number, row_error.reason, &text(app), row_error.message);
        }
    }
}

impl Row<'_> {
    /// The event of the row, with its app as text.
    #[inline]
    pub fn event<'e>(&'e self, app_id: &'e str) -> Event<'e> {
        Event { app_id, time: self.time, response_time: self.response_time, details: self.details }
    }
}

/// A response time other than 0, if none of them has a fraction or a unit.
fn whole_number<'a>(records: &'a [Cells<'_>]) -> Option<&'a [u8]> {
    let mut numbers =
        records.iter().map(|cells| &cells[VALUE][..]).filter(|value| value.first().is_some_and(u8::is_ascii_digit));
    let are_whole = numbers.clone().all(|value| value.iter().all(u8::is_ascii_digit));
    numbers.find(|value| are_whole && value.iter().any(|digit| *digit != b'0'))
}

/// The events of a row that has the sum of several response times: one for its successes and one for its failures, with the average.
#[cold]
fn split_sum<'a>(row: &Row<'a>, optional: &Optional<'_>) -> Vec<Row<'a>> {
    let Optional { samples, failures, .. } = *optional;
    let response_time = ResponseTime(row.response_time.0 / u64::from(samples));
    let part = |count: u32, outcome: Outcome| {
        let weight = NonZeroU16::new(u16::try_from(count).unwrap_or(u16::MAX)).map_or(Weight::ONE, Weight);
        Row { response_time, details: Details { outcome, weight, ..row.details }, ..*row }
    };
    if (1..samples).contains(&failures) {
        vec![part(samples - failures, Outcome::new(None, Some(false))), part(failures, Outcome::new(None, Some(true)))]
    } else {
        vec![part(samples, row.details.outcome)]
    }
}
