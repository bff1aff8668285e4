//! Removes what platforms and shippers put around each line of a program's output, whatever that output is.
//!
//! Lines are unwrapped one by one, after an import has cut its input into requests. Every version therefore cuts at the same places.

mod column;
mod nested;
mod prefix;
mod record;

pub use nested::Nested;
pub use prefix::cri_part;
pub use record::{DOCKER_LINE_BYTES, docker_part};

use crate::cells::record::{CELLS, FILTER, shown};
use crate::formats::table::Table;
use crate::options::{FieldFilter, LabelField};
use column::Column;
use hourmark_model::domain::LabelName;
use prefix::Prefix;
use record::Record;
use std::ops::Range;

/// Enough for a pod, a timestamp and the prefix of a logger.
const PREFIXES_MAX: usize = 3;

/// The layers around the lines of an input, from the outside in.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Wrapper {
    column: Option<Box<Column>>,
    record: Option<Record>,
    prefixes: Vec<Prefix>,
    /// The innermost layer.
    pub nested: Option<Nested>,
    /// The names of the wrapper's fields that are read as cells.
    pub cells: [Option<String>; CELLS],
    /// The condition for the cell [`FILTER`], if the wrapper supplies that cell.
    pub filter: Option<FieldFilter>,
    /// The wrapper's fields that are read as labels.
    pub labels: Vec<LabelField>,
}

/// What the wrapper of one line adds to the line's own fields.
#[derive(Default)]
pub struct OuterFields {
    pub cells: Vec<(usize, String)>,
    pub labels: Vec<(LabelName, String)>,
}

/// The kinds of container logs in which a line can be split.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runtime {
    Cri,
    Docker,
}

/// A record of a container runtime, which may have only a part of a line.
pub struct Part {
    /// The position of the program's output in the record. The text is not decoded.
    pub text: Range<usize>,
    pub is_stderr: bool,
    pub is_last: bool,
}

impl Wrapper {
    /// Returns the wrapper of a container's log, if most of the lines have it.
    pub fn of_container(lines: &[&[u8]]) -> Option<Wrapper> {
        let mut wrapper = Wrapper::default();
        // Compose prints its progress without a prefix.
        while let Some((inner, count)) = wrapper.with_next_layer(lines)
            && 2 * count >= lines.len()
            && inner.is_of_container()
        {
            wrapper = inner;
        }
        Some(wrapper).filter(|wrapper| *wrapper != Wrapper::default())
    }

    /// Returns a wrapper for each column of a table that may have the lines of a log.
    pub fn of_table(lines: &[&[u8]]) -> Vec<Wrapper> {
        let of_column = |column| Wrapper { column: Some(Box::new(column)), ..Wrapper::default() };
        Column::all(lines).into_iter().map(of_column).collect()
    }

    /// Returns the wrappers with further layers that some lines seem to have. Each has one more layer than the one before it.
    pub fn guesses(&self, lines: &[&[u8]]) -> Vec<Wrapper> {
        // Messages can have another wrapper than requests, so the lines that may have a path are tried first.
        let with_paths = Vec::from_iter(lines.iter().copied().filter(|line| line.contains(&b'/')));
        let next =
            |outer: &Wrapper| Some(outer.with_next_layer(&with_paths).or_else(|| outer.with_next_layer(lines))?.0);
        std::iter::successors(next(self), next).collect()
    }

    /// Removes the wrappers that a line seems to have, layer by layer, and returns the first inner text that `fits`.
    pub fn find_within(line: &[u8], fits: impl Fn(&[u8]) -> bool) -> Option<Vec<u8>> {
        let next = |outer: &Wrapper| Some(outer.with_next_layer(&[line])?.0);
        let mut wrappers = std::iter::successors(next(&Wrapper::default()), next);
        wrappers.find_map(|wrapper| {
            wrapper.unwrap(line, &mut Vec::new()).ok().filter(|inner| fits(inner)).map(<[u8]>::to_vec)
        })
    }

    /// Returns the name of the wrapper for users.
    pub fn name(&self) -> String {
        self.nested
            .as_ref()
            .map_or_else(|| self.outermost_name().to_owned(), |nested| format!("the field {}", shown(&nested.path)))
    }

    fn outermost_name(&self) -> &'static str {
        match self.record {
            _ if let Some(table) = self.table() => table.name(),
            Some(Record::Docker) => "a Docker json-file log",
            Some(Record::Shipper(_)) => "the records of a log shipper",
            None => self.prefixes.first().map_or("", |prefix| prefix.name()),
        }
    }

    /// Returns the table that is the outermost layer.
    pub fn table(&self) -> Option<&Table> {
        Some(&self.column.as_ref()?.table)
    }

    /// Returns the container runtime that has written the outermost layer.
    pub fn runtime(&self) -> Option<Runtime> {
        match (self.record, self.prefixes.first()) {
            _ if self.column.is_some() => None,
            (Some(Record::Docker), _) => Some(Runtime::Docker),
            (None, Some(Prefix::Cri)) => Some(Runtime::Cri),
            _ => None,
        }
    }

    /// Returns the line that the program wrote, which may be empty. The error is the message for a rejected line.
    #[inline]
    pub fn unwrap<'a>(&self, line: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<&'a [u8], &'static str> {
        let Some(nested) = &self.nested else { return self.peel(line, scratch, |_, _| {}) };
        *scratch = nested.record(self.peel(line, scratch, |_, _| {})?);
        Ok(scratch)
    }

    /// Calls `each` with the name and the value of every field around a line.
    pub fn for_each_field(&self, line: &[u8], each: &mut dyn FnMut(&str, &str)) {
        if let Some(column) = &self.column {
            column.for_each_field(line, each);
        }
        if self.record.is_some() {
            let cell = self.column.as_ref().and_then(|column| column.unwrap(line).ok());
            Record::for_each_field(cell.as_deref().unwrap_or(line), each);
        }
        // A line that cannot be unwrapped is rejected, so its fields do not matter.
        let mut scratch = Vec::new();
        let peeled = self.peel(line, &mut scratch, |prefix, text| prefix.for_each_field(text, each));
        if let (Some(nested), Ok(line)) = (&self.nested, peeled) {
            nested.for_each_field(line, each);
        }
    }

    /// Returns whether any field of the wrapper is used for events.
    pub fn has_used_fields(&self) -> bool {
        !self.labels.is_empty() || self.cells.iter().any(Option::is_some)
    }

    /// Returns the used fields around a line.
    pub fn fields(&self, line: &[u8]) -> OuterFields {
        let mut outer = OuterFields::default();
        if self.has_used_fields() {
            self.for_each_field(line, &mut |name, value| {
                let places = (0..CELLS).filter(|place| self.cells[*place].as_deref() == Some(name));
                outer.cells.extend(places.map(|place| (place, value.to_owned())));
                let labels = self.labels.iter().filter(|label| label.field == name);
                outer.labels.extend(labels.map(|label| (label.name.clone(), value.to_owned())));
            });
        }
        outer
    }

    /// Returns whether the user's condition leaves out a line with these fields, whatever is within it.
    pub fn excludes(&self, outer: &OuterFields) -> bool {
        let value = || outer.cells.iter().find(|(place, _)| *place == FILTER).map_or("", |(_, value)| value);
        self.filter.as_ref().is_some_and(|filter| !filter.matches(value()))
    }

    /// Removes all layers but [`Wrapper::nested`], and calls `each` with every prefix that the line has.
    #[inline]
    fn peel<'a>(
        &self,
        line: &'a [u8],
        scratch: &'a mut Vec<u8>,
        mut each: impl FnMut(Prefix, &[u8]),
    ) -> Result<&'a [u8], &'static str> {
        let mut line = match &self.column {
            Some(column) => self.unwrap_row(column, line, scratch)?,
            None => self.record.map_or(Ok(line), |record| record.unwrap(line, scratch))?,
        };
        for &prefix in &self.prefixes {
            let rest = prefix.strip(line).unwrap_or(line);
            let removed = &line[..line.len() - rest.len()];
            if prefix == Prefix::Cri && removed.ends_with(b" P ") {
                return Err(record::PARTIAL);
            }
            each(prefix, removed);
            line = rest;
        }
        Ok(line)
    }

    /// Returns what is within a row, and within the record in that row.
    fn unwrap_row<'a>(&self, column: &Column, row: &[u8], scratch: &'a mut Vec<u8>) -> Result<&'a [u8], &'static str> {
        let cell = column.unwrap(row)?;
        *scratch = match self.record.filter(|_| !cell.is_empty()) {
            Some(record) => record.unwrap(&cell, &mut Vec::new())?.to_vec(),
            None => cell,
        };
        Ok(scratch)
    }

    fn is_of_container(&self) -> bool {
        match (self.record, &self.prefixes[..]) {
            (Some(record), []) => record == Record::Docker,
            (None, [only]) => only.is_distinctive(),
            (record, prefixes) => {
                record.is_none() && matches!(prefixes, [Prefix::Compose | Prefix::Kubectl, Prefix::Timestamp])
            }
        }
    }

    /// Adds the most common layer within this wrapper, and also returns how many lines have that layer.
    fn with_next_layer(&self, lines: &[&[u8]]) -> Option<(Wrapper, usize)> {
        let mut scratch = Vec::new();
        let may_have_record = self.record.is_none() && self.prefixes.is_empty();
        let layers = lines.iter().filter_map(|line| match self.unwrap(line, &mut scratch).ok()? {
            object @ [b'{', ..] => may_have_record.then(|| Some((Some(Record::of(object)?), None)))?,
            text => Some((self.record, Some(Prefix::of(text).filter(|_| self.prefixes.len() < PREFIXES_MAX)?))),
        });
        let mut counts = Vec::new();
        for layer in layers {
            match counts.iter_mut().find(|(known, _)| *known == layer) {
                Some((_, count)) => *count += 1,
                None => counts.push((layer, 1)),
            }
        }
        let ((record, prefix), count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        let prefixes = self.prefixes.iter().copied().chain(prefix).collect();
        Some((Wrapper { column: self.column.clone(), record, prefixes, ..Wrapper::default() }, count))
    }
}
