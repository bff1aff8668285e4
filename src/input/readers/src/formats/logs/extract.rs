//! Extracts the cells and the optional fields from each line of a log whose layout is known.

use super::fields::{Fields, Part, Request, is_whole};
use super::pairs::{Family, Pairs};
use super::sentence;
use super::template::Template;
use super::words::Words;
use crate::cells::number::{Marks, list_sum, response_time};
use crate::cells::record::{CELLS, Cell, Cells, VALUE, shown};
use crate::charset::text;
use crate::formats::target::Target;
use crate::option_values::Unit;
use crate::optional::{Optional, OptionalField};
use crate::outcome::{envoy_was_cut_off, haproxy_was_cut_off};
use crate::rules::{Detail, RowError};
use crate::{LeftOut, Reason};
use hourmark_model::domain::{LabelName, parse_rfc3339};
use memchr::memmem;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The first of the three processing times of an AWS load balancer, as a word after the timestamp.
pub const PROCESSING_TIMES: usize = 4;

/// The `request_creation_time` of an Application Load Balancer.
const CREATION_TIME: usize = 20;

/// The layout of a text log.
#[derive(Debug, Clone)]
pub struct Log {
    pub(super) splitter: Splitter,
    pub(super) request: Option<RequestField>,
    pub(super) cells: [Option<Part>; CELLS],
    /// The optional fields. They take precedence over the method and the path of the request.
    pub(super) optional: Vec<(OptionalField, Part)>,
    pub(super) labels: Vec<(LabelName, Part)>,
    pub(super) value: Value,
    pub(super) writer: Writer,
}

#[derive(Debug, Clone)]
pub enum Splitter {
    Words(Words),
    Template(Template),
    Pairs(Pairs),
    Sentence(sentence::Form),
}

/// Where the request is in a line.
#[derive(Debug, Clone)]
pub enum RequestField {
    /// `GET /cart HTTP/1.1`.
    Line(Part),
    /// A path or a URL.
    Target(Part),
}

/// How the response time is read.
#[derive(Debug, Clone, Default)]
pub struct Value {
    /// The unit of the items, if the field can be a list of upstream times.
    pub list_unit: Option<Unit>,
    /// Whether the next word is the unit.
    pub has_unit_word: bool,
    /// Whether the value is the sum of the [`PROCESSING_TIMES`].
    pub is_processing_times: bool,
    /// The expected form of the line. It is set if the field is identified only by its position.
    pub expected: Option<Expected>,
}

/// What the first lines looked like. It detects a later change of the server's format.
#[derive(Debug, Clone)]
pub struct Expected {
    pub spelling: Spelling,
    pub words: usize,
    /// Whether the unit was concluded from the spelling.
    pub is_unit_inferred: bool,
}

/// How a number is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Spelling {
    Whole,
    Fraction,
    WithUnit,
}

/// The programs whose lines need rules beyond the positions of fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Writer {
    Other,
    /// If a log has nothing but TCP connections, they are what the user measures.
    Haproxy {
        has_requests: bool,
    },
    Heroku,
    Lambda,
    /// Rails, whose default format has a time only in the first line of a request.
    TimedAtStart,
    /// `authority` is the number of the word with the authority. `inbound` has the authorities whose own sidecars write to this log.
    Envoy {
        authority: usize,
        inbound: BTreeSet<Vec<u8>>,
    },
}

/// What the proxy-specific fields say about a line.
#[derive(Debug, Clone, Copy)]
pub struct ProxyFlags {
    pub was_cut_off: bool,
    /// Whether the line is a TCP connection of HAProxy, or a request that another Envoy logs too.
    pub is_other: bool,
}

impl Log {
    /// The cells of a line. Sets the `optional` fields that the line has.
    #[inline]
    pub fn cells<'a>(
        &self,
        line: &'a [u8],
        detail: Detail,
        optional: &mut Optional<'a>,
    ) -> Result<Cells<'a>, RowError> {
        if self.is_of_other_program(line) {
            optional.left_out = Some(LeftOut::Message);
            return Ok(Cells::default());
        }
        let mut fields = Fields::new(line);
        if !self.split(&mut fields) {
            let mismatch = match self.splitter {
                Splitter::Words(_) => "the line is not an access log entry",
                Splitter::Template(_) => "the line does not match the log format",
                Splitter::Sentence(_) => {
                    "the line does not have a request, a status and a duration as the other requests do"
                }
                Splitter::Pairs(_) => "the line has no key-value pairs",
            };
            return Err(detail.error(Reason::InvalidRow, || mismatch.to_owned()));
        }
        let request = self.request.as_ref().map(|field| field.read(&fields)).unwrap_or_default();
        let mut cells = Cells::default();
        for (cell, part) in cells.iter_mut().zip(&self.cells) {
            if let Some(part) = part {
                *cell = Cow::Borrowed(fields.part(part, request));
            }
        }
        self.finish_value(&fields, &mut cells[VALUE], detail)?;
        optional.set_cell(OptionalField::Method, Cow::Borrowed(request.method));
        optional.set_cell(OptionalField::Route, Cow::Borrowed(request.path));
        for (field, part) in &self.optional {
            match fields.part(part, request) {
                b"" | b"-" | b"<nil>" => {}
                value => optional.set_cell(*field, Cow::Borrowed(value)),
            }
        }
        for (name, part) in &self.labels {
            optional.labels.add_cell(name, fields.part(part, request));
        }
        if let Some(flags) = self.proxy_flags(&fields) {
            self.writer.apply(flags, optional);
        }
        Ok(cells)
    }

    /// Returns the used parts and their uses.
    pub fn targets(&self) -> Vec<(Part, Target)> {
        let mut targets = Vec::new();
        if let Some(RequestField::Line(part) | RequestField::Target(part)) = &self.request {
            targets.push((part.clone(), Target::Optional(OptionalField::Request)));
        }
        targets.extend(
            self.cells.iter().enumerate().filter_map(|(place, part)| Some((part.clone()?, Target::Cell(place)))),
        );
        targets.extend(self.optional.iter().map(|(field, part)| (part.clone(), Target::Optional(*field))));
        targets.extend(self.labels.iter().enumerate().map(|(index, (_, part))| (part.clone(), Target::Label(index))));
        targets
    }

    pub fn family(&self) -> Family {
        if let Splitter::Pairs(pairs) = &self.splitter { pairs.syntax.family() } else { Family::Words }
    }

    /// Returns whether a request can be distinguished from other lines by its request line or by the names of its fields.
    pub fn has_distinct_lines(&self) -> bool {
        // A load balancer writes nothing but requests.
        let is_of_balancer = self.words().is_some_and(|words| words.is_time_bare);
        (self.request.is_some() && !is_of_balancer) || self.family() != Family::Words
    }

    /// Returns whether the path of a request is in an earlier line than its duration.
    pub fn has_halves(&self) -> bool {
        matches!(self.splitter, Splitter::Sentence(sentence::Form::Completed))
    }

    /// Returns whether this layout should be used only if no other fits, because it lacks routes and outcomes, or a time in every line.
    pub fn is_last_resort(&self) -> bool {
        matches!(self.writer, Writer::Lambda | Writer::TimedAtStart)
    }

    /// Returns whether a line is the app's own output in a log of Heroku's router or of Lambda. These log every request, so the app's lines
    /// add no requests.
    #[inline(always)]
    pub fn is_of_other_program(&self, line: &[u8]) -> bool {
        match self.writer {
            Writer::Heroku => memmem::find(line, b" dyno=").is_none() && memmem::find(line, b"[router]").is_none(),
            Writer::Lambda => !line.starts_with(sentence::REPORT),
            _ => false,
        }
    }

    /// Returns false if the line does not have the layout.
    #[inline(always)]
    pub fn split(&self, fields: &mut Fields<'_>) -> bool {
        match &self.splitter {
            Splitter::Words(words) => words.split(fields),
            Splitter::Template(template) => template.split(fields),
            Splitter::Pairs(pairs) => pairs.split(fields),
            Splitter::Sentence(form) => sentence::split(fields) == Some(*form),
        }
    }

    /// Returns the splitter of an access log.
    #[inline(always)]
    pub fn words(&self) -> Option<Words> {
        if let Splitter::Words(words) = self.splitter { Some(words) } else { None }
    }

    /// Returns `None` unless a proxy has written the log.
    #[inline(always)]
    pub fn proxy_flags(&self, fields: &Fields<'_>) -> Option<ProxyFlags> {
        match &self.writer {
            Writer::Other | Writer::Heroku | Writer::Lambda | Writer::TimedAtStart => None,
            Writer::Haproxy { .. } => {
                let is_other = is_haproxy_connection(fields);
                Some(ProxyFlags { was_cut_off: !is_other && haproxy_was_cut_off(fields.raw(8)), is_other })
            }
            Writer::Envoy { authority, inbound } => {
                // With these flags the request has not reached the other sidecar, so no other line logs the request.
                let is_undelivered = |flag: &[u8]| matches!(flag, b"UF" | b"UH" | b"UO" | b"NR" | b"NC");
                let is_other = fields.raw(authority + 2).starts_with(b"outbound|")
                    && inbound.contains(fields.get(*authority))
                    && !fields.raw(3).split(|byte| *byte == b',').any(is_undelivered);
                Some(ProxyFlags { was_cut_off: envoy_was_cut_off(fields.raw(3)), is_other })
            }
        }
    }

    /// Adds the unit to the response time, or replaces it by the sum of several times.
    #[inline(always)]
    pub fn finish_value<'a>(&self, fields: &Fields<'a>, cell: &mut Cell<'a>, detail: Detail) -> Result<(), RowError> {
        let Some(part) = &self.cells[VALUE] else { return Ok(()) };
        if self.value.is_processing_times {
            *cell = balancer_time(fields, detail)?.map_or("-1".to_owned(), |ns| format!("{ns}ns")).into_bytes().into();
            return Ok(());
        }
        if self.value.has_unit_word
            && let Some(value) = fields.with_unit(part)
        {
            *cell = Cow::Borrowed(value);
            return Ok(());
        }
        let Some(spelling) = Spelling::of(cell) else {
            if let Some(sum) = self.value.list_unit.and_then(|unit| list_sum(cell, unit)) {
                *cell = Cow::Owned(format!("{sum}ns").into_bytes());
            }
            return Ok(());
        };
        match &self.value.expected {
            Some(expected) if expected.is_violated(fields, part, cell, spelling) => {
                Err(detail.error(Reason::InvalidRow, || {
                    format!(
                        "the line has a different format from the first lines, so {} may not be the response time; \
                         send such lines separately",
                        shown(&text(cell))
                    )
                }))
            }
            _ => Ok(()),
        }
    }
}

impl RequestField {
    #[inline]
    pub fn read<'a>(&self, fields: &Fields<'a>) -> Request<'a> {
        match self {
            RequestField::Line(part) => Request::of_line(fields.part(part, Request::default())),
            RequestField::Target(part) => Request::of_target(fields.part(part, Request::default())),
        }
    }
}

impl Expected {
    /// Returns whether the format seems to have changed, so that another number may be at the position of the response time.
    #[inline]
    fn is_violated(&self, fields: &Fields<'_>, part: &Part, value: &[u8], spelling: Spelling) -> bool {
        match part {
            Part::Field(number) if fields.count != self.words => {
                spelling != self.spelling
                    || Spelling::of(fields.get(number + 1)) == Some(self.spelling)
                    || fields.with_unit(part).is_some()
            }
            _ => self.is_unit_inferred && spelling != self.spelling && spelling != Spelling::WithUnit && value != b"0",
        }
    }
}

impl Spelling {
    /// `None` if the text is not a single number.
    #[inline]
    pub fn of(value: &[u8]) -> Option<Spelling> {
        let digits = |text: &[u8]| text.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (spelling, rest) = match value.split_at(digits(value)) {
            ([], _) => return None,
            (_, [b'.', fraction @ ..]) if digits(fraction) > 0 => (Spelling::Fraction, &fraction[digits(fraction)..]),
            (_, rest) => (Spelling::Whole, rest),
        };
        if rest.is_empty() {
            return Some(spelling);
        }
        let unit = std::str::from_utf8(rest).ok()?.trim_start();
        Unit::named(unit).or_else(|| Unit::named(&unit.to_lowercase())).map(|_| Spelling::WithUnit)
    }
}

impl Writer {
    fn apply(&self, flags: ProxyFlags, optional: &mut Optional<'_>) {
        optional.evidence.add_fault(flags.was_cut_off.then_some(true));
        match self {
            _ if !flags.is_other => {}
            // In TCP mode, the size stands in the place of the status.
            Writer::Haproxy { has_requests } => {
                optional.set_cell(OptionalField::Status, Cow::Borrowed(b""));
                optional.left_out = has_requests.then_some(LeftOut::Connection);
            }
            _ => optional.left_out = Some(LeftOut::OutboundSidecar),
        }
    }
}

/// Whether a line of HAProxy has the three timers of its TCP mode.
pub fn is_haproxy_connection(fields: &Fields<'_>) -> bool {
    fields.raw(3).split(|byte| *byte == b'/').count() == 3
}

fn nanoseconds(number: &[u8], unit: Unit) -> Option<u64> {
    response_time(number, Some(unit), Marks::PointAssumed).ok().map(|time| time.0)
}

/// The response time of an AWS load balancer in nanoseconds. A Classic Load Balancer has none if no target has responded.
fn balancer_time(fields: &Fields<'_>, detail: Detail) -> Result<Option<u64>, RowError> {
    let times = [0, 1, 2].map(|number| fields.raw(PROCESSING_TIMES + number));
    if !times.iter().any(|time| *time == b"-1") {
        let sum = times.iter().map(|time| nanoseconds(time, Unit::Seconds)).sum::<Option<u64>>();
        let message = || "a processing time is not a number".to_owned();
        return sum.map(Some).ok_or_else(|| detail.error(Reason::BadResponseTime, message));
    }
    // No target has responded, so the time runs from the creation of the request to the line's timestamp, when the balancer itself
    // responded.
    let [end, start] = [0, CREATION_TIME].map(|number| microseconds(fields.raw(number)));
    let elapsed = end.zip(start).and_then(|(end, start)| u64::try_from(end - start).ok());
    Ok(elapsed.map(|us| us.saturating_mul(1000)))
}

/// A timestamp such as `2026-11-22T20:15:03.123456Z` as microseconds since 1970.
fn microseconds(time: &[u8]) -> Option<i64> {
    let (seconds, ms) = parse_rfc3339(time)?;
    let digits = time.get(23..26).filter(|digits| is_whole(digits)).unwrap_or_default();
    let rest = digits.iter().fold(0_i64, |sum, digit| sum * 10 + i64::from(digit - b'0'));
    Some(seconds * 1_000_000 + ms.cast_signed() * 1000 + rest)
}

/// Whether a text is an HTTP status.
pub fn is_status(text: &[u8]) -> bool {
    text.len() == 3 && is_whole(text)
}
