//! Parses an event's time and response time from the cells that a layout has found, or says why the cells are invalid.

use crate::cells::date;
use crate::cells::number::NumberError;
use crate::cells::number::{self, Marks};
use crate::cells::record::{APP, CELLS, CLOCK, Cells, KIND, KindField, TIME, VALUE, shown};
use crate::cells::time::TimeError;
use crate::cells::time::{LastDay, Times};
use crate::charset::text;
use crate::columns::Choice;
use crate::option_values::{DecimalMark, NeededOption, OptionStyle, Unit};
use crate::options::Options;
use crate::{Field, Reason};
use hourmark_model::domain::{APP_ID_BYTES_MAX, AppIdError, EventTime, NS_PER_MS, ResponseTime};
use std::borrow::Cow;

/// Why a record does not become an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowError {
    pub reason: Reason,
    /// Empty for [`Detail::ReasonOnly`].
    pub message: String,
    /// The option that the message asks for.
    pub needs: Option<NeededOption>,
}

/// How much a [`RowError`] says. Formatting a message costs more than parsing a short row, and only the first rejections are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    Message,
    ReasonOnly,
}

impl Detail {
    /// An error with this much detail. `message` is called only if the message is needed.
    pub fn error(self, reason: Reason, message: impl FnOnce() -> String) -> RowError {
        RowError { reason, message: if self == Detail::Message { message() } else { String::new() }, needs: None }
    }
}

/// How the cells of one input are read.
#[derive(Debug, Clone)]
pub struct Rules {
    /// The names of the fields, by the places of their cells.
    pub names: [String; CELLS],
    pub fixed_app: Option<String>,
    /// See [`Choice::has_section_as_app`].
    pub has_section_as_app: bool,
    /// The values of [`KIND`] that make a record a request; empty if all are.
    pub kinds: &'static [&'static str],
    pub times: Times,
    pub marks: Marks,
    pub unit: Option<Unit>,
    /// See [`Choice::is_value_end`].
    is_value_end: bool,
    /// The start and the unit of times that are offsets.
    offsets: Option<(EventTime, Unit)>,
    option_style: OptionStyle,
}

impl Rules {
    pub fn new(choice: &Choice, options: &Options) -> Rules {
        Rules {
            names: choice.names.clone(),
            fixed_app: options.fixed_app.clone(),
            has_section_as_app: choice.has_section_as_app,
            kinds: if let Some(KindField::Metric(metrics)) = choice.kind { metrics } else { &[] },
            is_value_end: choice.is_value_end,
            times: Times {
                zone: options.timezone.clone(),
                order: options.date_order,
                may_be_rounded: false,
                start: options.start,
                clock: options.clock.clone(),
            },
            marks: options.decimal.map_or(Marks::PointAssumed, Marks::Known),
            unit: choice.unit,
            offsets: options.start.zip(choice.offset_unit),
            option_style: options.voice,
        }
    }

    /// Learns the order of dates and the decimal mark from the first records, unless the user has given them. `separator` is the separator
    /// of a table.
    pub fn learn(&mut self, records: &[Cells<'_>], separator: Option<u8>) {
        let times = records
            .iter()
            .filter(|cells| !cells[TIME].get(..4).is_some_and(|year| year.iter().all(u8::is_ascii_digit)));
        let orders = times.filter_map(|cells| date::spelled(&text(&time_of(cells)))?.date.shown_order());
        self.times.order = self.times.order.or_else(|| all_alike(orders).flatten());
        if self.marks != Marks::PointAssumed {
            return;
        }
        let values = records.iter().map(|cells| &cells[VALUE]);
        self.marks = match (all_alike(values.filter_map(|value| number::shown_mark(&text(value)))), separator) {
            (Some(Some(mark)), _) => Marks::Known(mark),
            // Spreadsheets also use these separators where the comma is the decimal mark. A value such as 1.020 is then ambiguous, and the
            // first rows of a pipe or a file of rejected rows may have no other values.
            (Some(None), _) | (None, Some(b';' | b'\t' | b'|')) => Marks::Unknown,
            (None, _) => Marks::PointAssumed,
        };
    }

    /// Returns whether the time is a timestamp and the response time a duration, so that each can be read alone.
    pub fn has_independent_cells(&self) -> bool {
        self.offsets.is_none() && !self.is_value_end
    }

    /// The time and the response time of a record.
    #[inline]
    pub fn read(
        &self,
        cells: &Cells<'_>,
        last_day: &mut LastDay,
        detail: Detail,
    ) -> Result<(EventTime, ResponseTime), RowError> {
        let time = self.time(cells, last_day, detail)?;
        let value = match self.is_value_end {
            true => self.until_end(cells, time),
            false => number::response_time(&cells[VALUE], self.unit, self.marks),
        };
        Ok((time, value.map_err(|error| self.value_error(&cells[VALUE], error, detail))?))
    }

    /// The time of a record.
    #[inline]
    pub fn time(&self, cells: &Cells<'_>, last_day: &mut LastDay, detail: Detail) -> Result<EventTime, RowError> {
        let time = match self.offsets {
            Some((start, unit)) => self.after_start(&cells[TIME], start, unit),
            None if cells[CLOCK].is_empty() => self.times.read(&cells[TIME], last_day),
            None => self.times.read(&time_of(cells), last_day),
        };
        time.map_err(|error| self.time_error(cells, error, detail))
    }

    /// Returns the time from `start` to the end time in the value's cell. Unix times in nanoseconds keep their full precision, and other
    /// timestamps keep milliseconds.
    fn until_end(&self, cells: &Cells<'_>, start: EventTime) -> Result<ResponseTime, NumberError> {
        let end = self.times.read(&cells[VALUE], &mut None).map_err(|_| NumberError::NoNumber)?;
        let ns = |cell: &[u8], time: EventTime| {
            text(cell).parse().ok().filter(|ns: &u64| ns / NS_PER_MS == time.0).unwrap_or(time.0 * NS_PER_MS)
        };
        let elapsed = ns(&cells[VALUE], end)
            .checked_sub(ns(&cells[TIME], start))
            .ok_or(NumberError::Invalid(Reason::Negative))?;
        Some(ResponseTime(elapsed))
            .filter(|elapsed| *elapsed <= ResponseTime::MAX)
            .ok_or(NumberError::Invalid(Reason::ResponseTimeOutOfRange))
    }

    fn after_start(&self, offset: &[u8], start: EventTime, unit: Unit) -> Result<EventTime, TimeError> {
        let offset = number::response_time(offset, Some(unit), self.marks).map_err(|_| TimeError::NoTime)?;
        let time = EventTime(start.0.saturating_add(offset.0 / NS_PER_MS));
        if time < EventTime::end() { Ok(time) } else { Err(TimeError::OutOfRange) }
    }

    #[cold]
    fn time_error(&self, cells: &Cells<'_>, error: TimeError, detail: Detail) -> RowError {
        if cells[TIME].is_empty() {
            return self.missing(Field::Timestamp, TIME, detail);
        }
        let reason = match error {
            TimeError::NoTime
            | TimeError::Rounded
            | TimeError::NoYear
            | TimeError::NoZone
            | TimeError::AmbiguousZone
            | TimeError::SkippedByDst => Reason::BadTimestamp,
            TimeError::OutOfRange | TimeError::AmbiguousUnit => Reason::TimestampOutOfRange,
            TimeError::TooSmall
            | TimeError::AmbiguousDigits
            | TimeError::AmbiguousDateOrder
            | TimeError::AmbiguousDst => Reason::AmbiguousTimestamp,
        };
        let needs = match error {
            TimeError::NoZone | TimeError::AmbiguousZone => Some(NeededOption::Timezone),
            TimeError::AmbiguousDateOrder => Some(NeededOption::DateOrder),
            _ => None,
        };
        let message = || time_message(&self.names[TIME], &text(&time_of(cells)), error, self.option_style);
        RowError { needs, ..detail.error(reason, message) }
    }

    #[cold]
    fn value_error(&self, cell: &[u8], error: NumberError, detail: Detail) -> RowError {
        if cell.is_empty() {
            return self.missing(Field::ResponseTime, VALUE, detail);
        }
        let reason = if let NumberError::Invalid(reason) = error { reason } else { Reason::BadResponseTime };
        let needs = match error {
            NumberError::AmbiguousDecimalMark => Some(NeededOption::Decimal),
            NumberError::NoUnit => Some(NeededOption::Unit),
            NumberError::NoNumber | NumberError::Invalid(_) => None,
        };
        let message = || {
            let why = match error {
                NumberError::NoNumber => "is not a number".to_owned(),
                NumberError::AmbiguousDecimalMark => {
                    let option = self.option_style.option("decimal", "point|comma");
                    format!("could contain a decimal mark or a thousands separator; set the decimal mark with {option}")
                }
                NumberError::NoUnit => format!("has no unit; pass {}", self.option_style.option("unit", "s|ms|us|ns")),
                NumberError::Invalid(Reason::Negative) => "is negative".to_owned(),
                NumberError::Invalid(_) => "is greater than 1e11 ms".to_owned(),
            };
            format!("{} {} {why}", self.names[VALUE], shown(&text(cell)))
        };
        RowError { needs, ..detail.error(reason, message) }
    }

    /// The error for a record without a field.
    pub fn missing(&self, field: Field, place: usize, detail: Detail) -> RowError {
        detail.error(Reason::MissingField(field), || format!("{} is missing or empty", self.names[place]))
    }

    /// Where the parts of events come from, in words.
    pub fn describe(&self) -> String {
        let names = &self.names;
        let app = self.fixed_app.as_ref().map_or(names[APP].clone(), |app| format!("always {}", shown(app)));
        let clock = if names[CLOCK].is_empty() { String::new() } else { format!(" and {}", names[CLOCK]) };
        let order = self.times.order.map_or(String::new(), |order| format!(" as {order}"));
        let zone = self.times.zone.as_ref().map_or(String::new(), |zone| format!(" in {zone}"));
        let start = self.offsets.map_or(String::new(), |(start, unit)| format!(" in {unit} after {start}"));
        let unit = match self.unit {
            _ if self.is_value_end => format!(" minus {}", names[TIME]),
            Some(unit) => format!(" in {unit}"),
            None => " in the unit of each value".to_owned(),
        };
        let comma = if self.marks == Marks::Known(DecimalMark::Comma) { " with decimal commas" } else { "" };
        let only = match self.kinds {
            [] => String::new(),
            kinds => format!("; only where {} is {}", names[KIND], kinds.join(" or ")),
        };
        let (time, value) = (&names[TIME], &names[VALUE]);
        format!("app: {app}; timestamp: {time}{clock}{order}{zone}{start}; response time: {value}{unit}{comma}{only}")
    }
}

/// The time of a record, also if it has two cells for it.
pub fn time_of<'a>(cells: &'a Cells<'_>) -> Cow<'a, [u8]> {
    match &cells[CLOCK][..] {
        [] => Cow::Borrowed(&cells[TIME]),
        clock => Cow::Owned([&cells[TIME][..], b" ", clock].concat()),
    }
}

/// `None` without items, `Some(None)` if they differ.
fn all_alike<T: PartialEq>(mut items: impl Iterator<Item = T>) -> Option<Option<T>> {
    let first = items.next()?;
    Some(items.all(|item| item == first).then_some(first))
}

fn time_message(name: &str, time: &str, error: TimeError, option_style: OptionStyle) -> String {
    let write = "use a format such as 2026-11-22T20:15:03Z";
    let why = match error {
        TimeError::NoTime => format!("is not a valid date and time; {write}"),
        TimeError::OutOfRange => "is outside the years 1970 to 2261".to_owned(),
        TimeError::TooSmall => {
            format!("could be a Unix time before 1974 in seconds or milliseconds, or a spreadsheet date; {write}")
        }
        TimeError::AmbiguousUnit => {
            let digits = time.bytes().take_while(u8::is_ascii_digit).count();
            let (large, small) =
                if digits < 16 { ("milliseconds", "microseconds") } else { ("microseconds", "nanoseconds") };
            format!("could be a Unix time in {large} after 2261 or in {small} before 1974; {write}")
        }
        TimeError::AmbiguousDigits => {
            format!("could be a Unix time in milliseconds (in 1976) or a date without separators; {write}")
        }
        TimeError::Rounded => {
            "has lost its last digits, probably in a spreadsheet; save the column as integers, or send the original \
             file"
                .to_owned()
        }
        TimeError::NoYear => format!("has no year; {write}"),
        TimeError::NoZone => {
            let option = option_style.option("timezone", "UTC");
            format!("has no time zone; pass {option}, or another zone such as Europe/Berlin or +01:00")
        }
        TimeError::AmbiguousZone => {
            let option = option_style.option("timezone", "America/Chicago");
            format!("has a time zone abbreviation; pass a zone that uses the abbreviation, such as {option}")
        }
        TimeError::AmbiguousDateOrder => {
            let option = option_style.option("date-order", "dmy|mdy");
            format!("could start with the day or the month; set the order with {option}")
        }
        TimeError::AmbiguousDst => {
            "occurs twice in this time zone because daylight saving time ends; add a UTC offset".to_owned()
        }
        TimeError::SkippedByDst => "does not exist in this time zone because daylight saving time starts".to_owned(),
    };
    format!("{name} {} {why}", shown(time))
}

/// What is wrong with an app name, as the end of a sentence that starts with the name of the field.
pub fn app_fault(error: AppIdError) -> String {
    match error {
        AppIdError::Empty => "is empty".to_owned(),
        AppIdError::TooLong => format!("is longer than the {APP_ID_BYTES_MAX} bytes allowed for an app name"),
        AppIdError::ControlCharacter => "contains a control character, such as a tab or a line break".to_owned(),
    }
}

/// Explains what is wrong with the `timestamp` of a rejected native line. Returns `None` if the general message is enough.
pub fn explain_time(time: &str) -> Option<String> {
    match Times::default().read(time.as_bytes(), &mut None) {
        Ok(_) | Err(TimeError::NoTime | TimeError::OutOfRange) => None,
        Err(error) => Some(time_message("timestamp", time, error, OptionStyle::Both)),
    }
}
