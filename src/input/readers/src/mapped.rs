//! Reads the lines of one layout, in any format but the native one.

use crate::app_names::AppNames;
use crate::cells::record::{APP, Cells, FILTER, KIND, KindField, TIME, VALUE, says_utc, shown};
use crate::cells::time::LastDay;
use crate::charset::text;
use crate::columns::tools::CLOUDFRONT;
use crate::columns::{Choice, unknown_unit};
use crate::doubts::{Doubts, Seen};
use crate::formats::gatling;
use crate::formats::jmeter_labels::{self, Labels};
use crate::formats::logs::{Family, Log, Spelling};
use crate::formats::objects::Objects;
use crate::formats::table::Table;
use crate::formats::wrappers::OuterFields;
use crate::left_out::LeftOut;
use crate::ndjson::{LINE_BYTES_MAX, Neighbors};
use crate::optional::Optional;
use crate::options::{LabelField, Options};
use crate::outcome::{ErrorStatuses, HTTP_STATUSES, Status, Statuses, is_missing};
use crate::record::{Each, Record, Skip};
use crate::requests::Requests;
use crate::rules::{Detail, RowError, Rules, app_fault};
use crate::sink::Sink;
use crate::syntax::BYTE_ORDER_MARK;
use crate::{Field, REJECTIONS_LISTED_MAX, Reason, Rejections};
use hourmark_model::domain::{AppId, Details, Event, EventTime, NS_PER_MS, Outcome, ResponseTime, Weight};
use hourmark_model::zone::Zone;
use std::borrow::Cow;
use std::cell::OnceCell;
use std::num::NonZeroU16;

/// How many rows of a table are read to learn the order of dates and the decimal mark. Other formats are written by programs, not
/// spreadsheets, so [`LEARNED_OTHERS`] records are enough.
const LEARNED_ROWS: usize = 20_000;
const LEARNED_OTHERS: usize = 50;

/// How many requests of other formats are read instead if their apps are URLs, or if some are transactions or sidecar records.
const LEARNED_OTHERS_MAX: usize = 2000;

/// The app of a request whose detected app field is empty. Text logs have the same name for a request without a path.
const NO_APP: &str = "-";

/// How the lines of one layout are read.
#[derive(Debug, Clone)]
pub struct Mapped {
    pub shape: Shape,
    pub rules: Rules,
    /// The names of the fields with the route and with the status.
    pub request_fields: [Option<String>; 2],
    /// Whether the format is that of a log with a field for the response time.
    may_lack_duration: bool,
    /// Whether a request counts without an app.
    may_lack_app: bool,
    /// See [`Tool::omits_failures`](crate::columns::tools::Tool::omits_failures).
    pub omits_failures: bool,
    /// See [`Choice::has_request_rows`].
    pub has_request_rows: bool,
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

/// What is kept between the lines of one text.
#[derive(Default)]
pub struct TextState<'t> {
    text: &'t [u8],
    last_day: LastDay,
    seen: Seen,
    labels: OnceCell<Labels>,
    neighbors: Neighbors<'t>,
    /// Scratch memory.
    name: String,
}

/// A line without its wrapper and its end.
#[derive(Clone, Copy)]
pub struct Line<'a> {
    pub number: u64,
    pub text: &'a [u8],
    pub outer: &'a OuterFields,
}

/// Whether other layouts are tried on the same line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    Only,
    /// Other layouts may follow, and get any line that lacks a field.
    First,
    /// The layout was chosen by looking at the whole line, so the result must not be cached by the used fields alone. The line is a
    /// request, and no other layout has its response time.
    Second,
}

/// Why a layout has not read a line.
pub enum Unread {
    /// The line has a response time, but lacks the app, the route or the status.
    Incomplete,
    /// The line has no response time, in a log with messages.
    Message,
    Invalid {
        error: RowError,
        /// Empty if it is unknown.
        app: String,
        time: Option<EventTime>,
        resembles_request: bool,
    },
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
pub fn trimmed(mut line: &[u8]) -> Option<&[u8]> {
    while let [rest @ .., b'\r'] = line {
        line = rest;
    }
    let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
    // DOS ends a file with Ctrl-Z.
    line.iter().any(|byte| !matches!(byte, b' ' | b'\t' | 0x1A)).then_some(line)
}

impl Shape {
    /// Returns the syntax of the lines. The rows of a table count as words, because they do not name their fields.
    pub fn family(&self) -> Family {
        match self {
            Shape::Objects(_) => Family::Json,
            Shape::Log(log) => log.family(),
            Shape::Table(_) | Shape::Gatling(_) => Family::Words,
        }
    }

    /// Returns the cells of a line, and sets the `optional` fields that the format has. Returns `None` for a line that is not meant to be
    /// an event.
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
            Shape::Log(log) => log.cells(line, detail, optional).map(Some),
            Shape::Gatling(gatling) => gatling.cells(line, detail, optional),
        }
    }
}

impl Mapped {
    /// Learns from `head` what the options leave open. The error says why the unit is unknown.
    pub fn new(shape: Shape, choice: &Choice, options: &Options, head: &[u8]) -> Result<Mapped, String> {
        let is_log = choice.is_log();
        let mut mapped = Mapped {
            shape,
            rules: Rules::new(choice, options),
            request_fields: [choice.route_name.clone(), choice.status_name.clone()],
            may_lack_duration: is_log && !choice.is_value_end,
            may_lack_app: is_log && options.app.is_none() && choice.names[APP] != Field::AppId.name(),
            omits_failures: choice.omits_failures,
            has_request_rows: choice.has_request_rows,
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
            return Err(unknown_unit(&choice.names[VALUE], &text(sample), options.voice));
        }
        let table = mapped.table().map(|table| (table.is_w3c, table.separator));
        mapped.rules.times.may_be_rounded = table.is_some();
        mapped.requests.has_other_rows =
            (table.is_some() || choice.has_request_rows) && is_log && mapped.request_fields.iter().all(Option::is_some);
        if matches!(table, Some((true, _))) || choice.tool == Some(CLOUDFRONT) || says_utc(&choice.names[TIME]) {
            // People also give a zone to see local hours, or for another file of the same run. That must not move these times.
            if mapped.rules.times.zone.replace(Zone::utc()).is_some_and(|given| given != Zone::utc()) {
                mapped.notes.push_str("; its times are in UTC");
            }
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
        mapped.app_names = match options.app {
            _ if choice.names[APP] == Field::AppId.name() => AppNames::Verbatim,
            _ if choice.is_app_section => AppNames::Section,
            Some(_) => AppNames::WithoutQuery,
            None => AppNames::learn(&requests.iter().map(|(cells, _)| &cells[APP][..]).collect()),
        };
        if mapped.app_names == AppNames::WithoutIds {
            mapped.notes.push_str("; IDs in app names become {id}");
        }
        if choice.is_app_section {
            mapped.notes.push_str("; host has the addresses of clients, so the app is the first path segment");
        }
        if matches!(&mapped.shape, Shape::Log(log) if log.has_halves()) {
            mapped.doubts.needs_routes = true;
        }
        let has_group = |optional: &Optional<'_>| optional.route().contains(gatling::GROUP_SEPARATOR);
        if choice.tool == Some(gatling::NAME) && options.app.is_none() && optionals.iter().any(has_group) {
            let option = options.voice.option("app", "path");
            mapped.notes.push_str(&format!("; each group of a request is a route, or an app with {option}"));
        }
        if let Some(name) = &choice.unread_weight
            && !matches!(mapped.shape, Shape::Log(_))
        {
            let option = options.voice.option("weight-field", name);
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

    /// Names apps by the rules of another layout of the same input.
    pub fn naming_apps_like(self, main: &Mapped) -> Mapped {
        Mapped { app_names: main.app_names, may_lack_app: main.may_lack_app, ..self }
    }

    pub fn has_messages(&self) -> bool {
        self.requests.has_messages
    }

    /// Returns whether a line has a number as its response time, and is not excluded by the user's filter.
    pub fn is_request(&self, line: &[u8]) -> bool {
        self.sample(line).is_some_and(|(cells, _)| {
            cells[VALUE].first().is_some_and(u8::is_ascii_digit)
                && (cells[FILTER].is_empty() || !self.requests.is_filtered(&cells))
        })
    }

    /// Returns whether a line has the key of the response time, whatever else it has.
    pub fn names_response_time(&self, line: &[u8]) -> bool {
        memchr::memmem::find(line, self.shape.family().key(&self.rules.names[VALUE]).as_bytes()).is_some()
    }

    /// Calls `each` with the record of a line, and tells `sink` if it is left out.
    pub fn read(
        &self,
        line: Line<'_>,
        attempt: Attempt,
        state: &mut TextState<'_>,
        sink: &mut Sink<'_>,
        each: &mut Each<'_>,
    ) -> Result<(), Unread> {
        let Line { number, text: line, outer } = line;
        let TextState { text, last_day, seen, labels, neighbors, name } = state;

        // Split the line into cells. An error gets a message only while the list of rejections has room for it.
        let is_listed = sink.rejections.listed.len() < REJECTIONS_LISTED_MAX;
        let detail = if is_listed { Detail::Message } else { Detail::ReasonOnly };
        let mut optional = Optional::default();
        // Matched by reference, because moving the cells would copy 120 bytes for each line.
        let mut found = self.shape.cells(line, detail, &mut optional);
        let cells = match &mut found {
            Ok(Some(cells)) => cells,
            Ok(None) => return Ok(()),
            Err(error) => {
                let has_other_syntax = matches!(
                    error.reason,
                    Reason::InvalidRow | Reason::InvalidJson | Reason::InvalidUtf8 | Reason::NotAnObject
                );
                let cells = self.table().map(|table| table.misplaced_cells(line)).unwrap_or_default();
                let time = self.rules.time(&cells, last_day, Detail::ReasonOnly).ok();
                // If the time is not in its place, the app need not be either.
                let app =
                    if time.is_some() { self.app_of(&cells, &Optional::default(), name).to_vec() } else { Vec::new() };
                return self.invalid(line, &app, time, error.clone(), !has_other_syntax);
            }
        };

        // Add the fields from outside the line, and give a request that no server has answered the value 0.
        outer.cells.iter().for_each(|(place, value)| cells[*place] = value.as_bytes().into());
        outer.labels.iter().for_each(|(name, value)| optional.labels.add_cell(name, value.as_bytes()));
        let is_special = optional.correct_unhandled(&cells[VALUE])
            || (self.statuses == Statuses::Native && neighbors.complete(&mut optional, line, &mut sink.rejections));
        let lacks_value = !cells[VALUE].first().is_some_and(u8::is_ascii_digit)
            && (is_missing(&cells[VALUE]) || &cells[VALUE][..] == b"-1");
        let is_unanswered = lacks_value && self.is_unanswered(line, &cells[VALUE], &optional);
        if is_unanswered {
            cells[VALUE] = if self.rules.unit.is_some() { "0" } else { "0ms" }.as_bytes().into();
        }
        let cells = &*cells;

        // Skip the lines of other metrics.
        let is_repeatable = optional.has_whole_weight()
            && !optional.lacks_weight()
            && optional.samples <= 1
            && attempt != Attempt::Second
            && !is_special;
        let mut record =
            Record { number, event: Err(Skip::OtherMetric), optional: &optional, profile: None, is_repeatable };
        if !self.is_wanted_metric(cells) {
            each(sink, &record);
            return Ok(());
        }

        // Leave out what is not a request. A decision that depends on nearby lines cannot be repeated for another line.
        let nearby = || {
            record.is_repeatable = false;
            labels.get_or_init(|| self.labels(text))
        };
        match self.requests.left_out(cells, &optional, nearby, name) {
            Some(_) if !self.is_record(line) => return Ok(()),
            Some(LeftOut::Message) if optional.left_out != Some(LeftOut::Message) => return Err(Unread::Message),
            Some(kind) => {
                sink.leave_out_line(kind, line);
                each(sink, &Record { event: Err(Skip::LeftOut(kind)), ..record });
                return Ok(());
            }
            None if attempt == Attempt::First && self.is_incomplete(cells, &optional) => {
                return Err(Unread::Incomplete);
            }
            None => {}
        }

        // Parse the cells into an event. A line that sums up several samples becomes several events.
        let is_grpc_metric = !self.rules.kinds.is_empty() && cells[KIND].starts_with(b"grpc");
        let statuses = if is_grpc_metric { Statuses::GrpcClient } else { self.statuses };
        let app = self.app_of(cells, &optional, name);
        let outcome = self.error_statuses.apply(optional.status(), optional.outcome(statuses));
        let may_be_untimed = lacks_value && attempt == Attempt::Second && optional.samples <= 1 && !sink.is_legacy;
        let is_untimed = (is_unanswered || may_be_untimed) && outcome.is_failure();
        let read = match is_untimed {
            true => self.rules.time(cells, last_day, detail).map(|time| (time, ResponseTime(0))),
            false => self.rules.read(cells, last_day, detail),
        };
        let added = read.and_then(|(time, response_time)| {
            let profile = self.doubts.profile(cells, &optional, statuses);
            self.doubts.check(&profile, seen, &mut sink.rejections);
            let app_id = &self.checked_app(app, detail, &mut sink.rejections)?;
            let details = optional.details_with(outcome, number, time, response_time);
            let event = Event { is_untimed, ..Event::new(app_id, time, response_time, details) };
            let mut add = |event| each(sink, &Record { event: Ok(event), profile: Some(&profile), ..record });
            match optional.samples {
                0 | 1 => add(event),
                _ => split_sum(event, &optional).into_iter().for_each(add),
            }
            Ok(())
        });
        added.or_else(|error| {
            let time = self.rules.time(cells, last_day, Detail::ReasonOnly).ok();
            self.invalid(line, app, time, error, self.resembles_request(cells, &optional))
        })
    }

    /// Returns whether a line without a response time is surely that of a request which no server has answered.
    #[cold]
    fn is_unanswered(&self, line: &[u8], value: &[u8], optional: &Optional<'_>) -> bool {
        // A line that lacks the field altogether may have another layout, or be a message about a request that has its own line.
        let has_field = || !value.is_empty() || self.table().is_some() || self.names_response_time(line);
        self.may_lack_duration && matches!(optional.status(), Some(500..600)) && has_field()
    }

    #[inline]
    fn is_incomplete(&self, cells: &Cells<'_>, optional: &Optional<'_>) -> bool {
        let [route, status] = &self.request_fields;
        !cells[VALUE].is_empty()
            && !cells[TIME].is_empty()
            && ((route.is_some() && optional.route().is_empty())
                || (status.is_some() && optional.evidence.status == Status::Missing)
                || (cells[APP].is_empty() && self.rules.fixed_app.is_none() && optional.other_app.is_none()))
    }

    /// Returns whether an invalid line has fields that only requests have.
    fn resembles_request(&self, cells: &Cells<'_>, optional: &Optional<'_>) -> bool {
        match self.shape.family() {
            Family::Words => {
                !optional.method().is_empty() || optional.status().is_some() || Spelling::of(&cells[VALUE]).is_some()
            }
            _ if !cells[VALUE].is_empty() || optional.has_request() => true,
            _ => self.request_fields == [None, None] && !(cells[APP].is_empty() && cells[TIME].is_empty()),
        }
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
            None if cells[APP].is_empty() => optional
                .other_app
                .or((self.may_lack_app && optional.has_request()).then_some(NO_APP))
                .unwrap_or_default()
                .as_bytes(),
            None => self.app_names.apply(&cells[APP], name),
        }
    }

    /// The app of a row, if it is valid.
    #[inline]
    fn checked_app<'a>(
        &self,
        app: &'a [u8],
        detail: Detail,
        rejections: &mut Rejections,
    ) -> Result<Cow<'a, str>, RowError> {
        let app = text(app);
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

    /// Returns false for the header and the comments of a table.
    fn is_record(&self, line: &[u8]) -> bool {
        !self.table().is_some_and(|table| table.is_no_row(line))
    }

    #[cold]
    fn invalid(
        &self,
        line: &[u8],
        app: &[u8],
        time: Option<EventTime>,
        error: RowError,
        resembles_request: bool,
    ) -> Result<(), Unread> {
        if self.is_record(line) {
            Err(Unread::Invalid { error, app: text(app).into_owned(), time, resembles_request })
        } else {
            Ok(())
        }
    }
}

impl TextState<'_> {
    pub fn new(text: &[u8]) -> TextState<'_> {
        TextState { text, neighbors: Neighbors::new(text), ..TextState::default() }
    }
}

/// Returns a response time other than 0 as an example, if no response time has a fraction or a unit.
fn whole_number<'a>(records: &'a [Cells<'_>]) -> Option<&'a [u8]> {
    let mut numbers =
        records.iter().map(|cells| &cells[VALUE][..]).filter(|value| value.first().is_some_and(u8::is_ascii_digit));
    let are_whole = numbers.clone().all(|value| value.iter().all(u8::is_ascii_digit));
    numbers.find(|value| are_whole && value.iter().any(|digit| *digit != b'0'))
}

/// Splits a row that has the sum of several response times into one event for its successes and one for its failures. Both get the average
/// time. For example, 10 samples with 2 failures in 500 ms become two events of 50 ms, with the weights 8 and 2.
#[cold]
fn split_sum<'a>(sum: Event<'a>, optional: &Optional<'_>) -> Vec<Event<'a>> {
    let Optional { samples, failures, .. } = *optional;
    let response_time = ResponseTime(sum.response_time.0 / u64::from(samples));
    let part = |count: u32, outcome: Outcome| {
        let weight = NonZeroU16::new(u16::try_from(count).unwrap_or(u16::MAX)).map_or(Weight::ONE, Weight);
        Event { response_time, details: Details { outcome, weight, ..sum.details }, ..sum }
    };
    if (1..samples).contains(&failures) {
        vec![part(samples - failures, Outcome::new(None, Some(false))), part(failures, Outcome::new(None, Some(true)))]
    } else {
        vec![part(samples, sum.details.outcome)]
    }
}
