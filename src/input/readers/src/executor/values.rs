//! Parses times and response times. The most common forms are parsed without a loop, and all other forms go to the rules of the format.

use super::plan::{Cell, Split};
use crate::cells::decimal::fast_short;
use crate::cells::number::{self, Marks};
use crate::cells::record::{CLOCK, Cells, TIME, VALUE};
use crate::cells::time::LastDay;
use crate::cells::timestamp::{Day, ISO_BYTES, thirteen_digits};
use crate::ndjson;
use crate::option_values::{DecimalMark, Unit};
use crate::rules::{Detail, Rules};
use crate::vector::find;
use hourmark_model::domain::{EventTime, ResponseTime};

/// The parsers of one layout. They return `None` for what the reference reader has to decide.
pub struct Values {
    /// `None` for the native format.
    rules: Option<Rules>,
    are_independent: bool,
    /// The unit of response times in ms, if they are written like numbers of JSON.
    unit_ms: Option<u64>,
    day: Day,
    last_day: LastDay,
    /// The last time that the rules have read, because access logs repeat each second many times.
    last: Option<(Ends, EventTime)>,
}

/// A text of 16 to 32 bytes: its start, its end and its length.
type Ends = ([u8; 16], [u8; 16], usize);

impl Values {
    pub fn new(rules: Option<Rules>) -> Values {
        let has_points = |rules: &Rules| matches!(rules.marks, Marks::PointAssumed | Marks::Known(DecimalMark::Point));
        let unit_ms = match rules.as_ref().map(|rules| rules.unit.filter(|_| has_points(rules))) {
            None | Some(Some(Unit::Milliseconds)) => Some(1),
            Some(Some(Unit::Seconds)) => Some(1000),
            Some(_) => None,
        };
        let are_independent = rules.as_ref().is_none_or(Rules::has_independent_cells);
        Values { rules, are_independent, unit_ms, day: Day::default(), last_day: None, last: None }
    }

    /// Returns false if the cells can only be read [together](Values::together).
    #[inline(always)]
    pub fn are_independent(&self) -> bool {
        self.are_independent
    }

    #[inline(always)]
    pub fn time<P: Split>(&mut self, cell: Cell<'_>) -> Option<EventTime> {
        if let Some(ms) = thirteen_digits(cell.bytes()) {
            return Some(EventTime(ms));
        }
        let content = P::content(cell);
        if let Some(time) = content.bytes().as_array()
            && let Some(ms) = self.day.remembered(time)
        {
            return Some(EventTime(ms));
        }
        match &self.last {
            Some((last, time)) if ends(content.bytes()).as_ref() == Some(last) => Some(*time),
            _ => self.any_time::<P>(cell.padded, cell.length),
        }
    }

    #[inline(always)]
    pub fn response_time<P: Split>(&self, cell: Cell<'_>) -> Option<ResponseTime> {
        if let Some(unit_ms) = self.unit_ms
            && let Some(text) = cell.padded.first_chunk()
            && let Some(ns) = fast_short(text, cell.length)
        {
            return Some(ResponseTime(ns * unit_ms));
        }
        self.any_response_time(cell.bytes(), P::content(cell).bytes())
    }

    #[cold]
    #[inline(never)]
    pub fn together(&mut self, time: Cell<'_>, clock: Cell<'_>, value: Cell<'_>) -> Option<(EventTime, ResponseTime)> {
        let mut cells = Cells::default();
        for (place, cell) in [(TIME, time), (CLOCK, clock), (VALUE, value)] {
            cells[place] = without_escapes(cell)?.into();
        }
        self.rules.as_ref()?.read(&cells, &mut self.last_day, Detail::ReasonOnly).ok()
    }

    /// Parses a time in any form. The cell is passed as two arguments, which fit into registers. A whole cell would be written to memory
    /// for every line.
    #[cold]
    #[inline(never)]
    fn any_time<P: Split>(&mut self, padded: &[u8], length: usize) -> Option<EventTime> {
        let cell = Cell { padded, length };
        let content = P::content(cell);
        if (content.length == ISO_BYTES || self.rules.is_none() && content.length != cell.length)
            && let Some(ms) = self.day.rfc3339(content.bytes())
        {
            return Some(EventTime(ms));
        }
        let Some(rules) = &self.rules else {
            return ndjson::time_ms(str::from_utf8(cell.bytes()).ok()?).ok().map(EventTime);
        };
        let time = rules.times.read(without_escapes(content)?, &mut self.last_day).ok()?;
        self.last = ends(content.bytes()).map(|ends| (ends, time));
        Some(time)
    }

    #[cold]
    #[inline(never)]
    fn any_response_time(&self, cell: &[u8], content: &[u8]) -> Option<ResponseTime> {
        match &self.rules {
            // No number has a quote or a backslash, so escapes need no check.
            Some(rules) => number::response_time(content, rules.unit, rules.marks).ok(),
            None => ndjson::response_time(cell).ok(),
        }
    }
}

#[inline(always)]
fn ends(text: &[u8]) -> Option<Ends> {
    (text.len() <= 32).then_some((*text.first_chunk()?, *text.last_chunk()?, text.len()))
}

#[inline]
pub fn without_escapes(cell: Cell<'_>) -> Option<&[u8]> {
    let searched = cell.padded.get(..cell.length.next_multiple_of(16)).unwrap_or(cell.bytes());
    find(searched, 0, *b"\"\\").is_none_or(|at| at >= cell.length).then(|| cell.bytes())
}
