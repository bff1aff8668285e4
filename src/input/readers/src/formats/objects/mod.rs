//! Finds cells in lines of JSON objects. A field within another is named by its path, such as `data.tags.name`.

mod paths;

use super::target::Target;
use crate::cells::record::{APP, CELLS, CLOCK, Cells, FILTER, KIND, TIME, VALUE};
use crate::columns::tools::Tool;
use crate::columns::{COLUMNS_MAX, Choice, Column, tool_of};
use crate::json::{DEPTH_MAX, scalar};
use crate::json_members::entries;
use crate::labels::LABELS_FIELD;
use crate::optional::{Optional, OptionalField};
use crate::rules::{Detail, RowError};
use crate::{Field, LabelField, LeftOut, Options, Reason, syntax};
use hourmark_model::domain::{LabelName, ResponseTime};
use paths::Paths;
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The longest path that detection lists.
const PATH_BYTES_MAX: usize = 256;

/// Where the parts of an event are in a line.
#[derive(Debug, Clone)]
pub struct Objects {
    /// The paths of the cells.
    names: [Option<String>; CELLS],
    paths: Paths<Target>,
    labels: Vec<LabelName>,
    /// Whether the lines were made from the spans of a document.
    pub are_spans: bool,
}

impl Objects {
    pub fn new(columns: &[Column], choice: &Choice) -> Objects {
        let names = choice.columns.map(|column| column.map(|column| columns[column].name.clone()));
        let mut paths = Paths::new();
        for (place, name) in names.iter().enumerate() {
            if let Some(name) = name {
                paths.add(name, Target::Cell(place));
            }
        }
        for (field, column) in &choice.optional {
            paths.add(&columns[*column].name, Target::Optional(*field));
        }
        for (field, name) in &choice.unseen {
            paths.add(name, Target::Optional(*field));
        }
        for (index, (_, column)) in choice.labels.iter().enumerate() {
            paths.add(&columns[*column].name, Target::Label(index));
        }
        Objects { names, paths, labels: choice.labels.iter().map(|(name, _)| name.clone()).collect(), are_spans: false }
    }

    /// Reads the weight of each event from this field, instead of the tool's own weight field.
    pub fn use_weights(&mut self, path: &str) {
        self.paths.retain(|target| !matches!(target, Target::Optional(OptionalField::Weight)));
        if !self.names[..KIND].iter().flatten().any(|cell| cell == path) {
            self.paths.add(path, Target::Optional(OptionalField::Weight));
        }
    }

    /// Also reads the native object of labels, and these fields.
    pub fn use_labels(&mut self, fields: &[LabelField]) {
        self.paths.retain(|target| !matches!(target, Target::Optional(OptionalField::Labels)));
        self.paths.add(LABELS_FIELD, Target::Optional(OptionalField::Labels));
        for label in fields {
            self.paths.add(&label.field, Target::Label(self.labels.len()));
            self.labels.push(label.name.clone());
        }
    }

    /// Leaves out the lines that have this field.
    pub fn leave_out(&mut self, path: &str, kind: LeftOut) {
        self.paths.add(path, Target::LeftOut(kind));
    }

    /// Returns the paths and their uses. Returns `None` if two fields give the same label, because the result then depends on their order.
    pub fn targets(&self) -> Option<&[(String, Target)]> {
        (BTreeSet::from_iter(&self.labels).len() == self.labels.len()).then(|| self.paths.all())
    }

    /// The cells of a line. Sets its `optional` fields. It allocates only for labels, and for a needed value that has escapes.
    #[inline]
    pub fn cells<'a>(
        &self,
        line: &'a [u8],
        detail: Detail,
        optional: &mut Optional<'a>,
    ) -> Result<Cells<'a>, RowError> {
        let mut values = [""; CELLS];
        let mut repeated = None;
        let mut each = |target: Target, value: &'a str| match target {
            Target::Cell(place) if values[place].is_empty() || place >= KIND => values[place] = value,
            Target::Cell(place) => repeated = Some(place),
            Target::Optional(field) => optional.set_json(field, value),
            Target::Label(index) => optional.labels.add_json(&self.labels[index], value),
            Target::LeftOut(kind) => optional.left_out = Some(kind),
        };
        if !std::str::from_utf8(line).is_ok_and(|object| self.paths.find(object, &mut each)) {
            return Err(not_an_object(line, detail));
        }
        let Some(place) = repeated else {
            let mut cells = values.map(cell);
            if values[VALUE].starts_with('{') {
                cells[VALUE] = duration(values[VALUE]).unwrap_or_else(|| values[VALUE].to_owned()).into_bytes().into();
            }
            if matches!(values[FILTER], "true" | "false") {
                cells[FILTER] = values[FILTER].as_bytes().into();
            }
            return Ok(cells);
        };
        let field = match place {
            APP => Field::AppId,
            TIME | CLOCK => Field::Timestamp,
            _ => Field::ResponseTime,
        };
        let name = self.names[place].as_deref().unwrap_or_default();
        Err(detail.error(Reason::DuplicateField(field), || format!("{name} appears more than once")))
    }
}

#[inline]
fn cell(value: &str) -> Cow<'_, [u8]> {
    match scalar(value) {
        Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
        Cow::Owned(text) => Cow::Owned(text.into_bytes()),
    }
}

/// Reads a duration of Protocol Buffers or serde, such as `{"seconds": "1", "nanos": 5}`, as a number with a unit. A part that is 0 can be missing.
fn duration(object: &str) -> Option<String> {
    let mut total_ns = Some(0_u64);
    entries(object, &mut |name, value| {
        let factor = [("seconds", 1_000_000_000), ("secs", 1_000_000_000), ("nanos", 1)]
            .into_iter()
            .find(|(part, _)| *part == name);
        total_ns = factor
            .and_then(|(_, factor)| scalar(value).parse::<u64>().ok()?.checked_mul(factor)?.checked_add(total_ns?));
    });
    // A timestamp also has seconds and nanos, but exceeds the longest response time.
    total_ns.filter(|ns| *ns <= ResponseTime::MAX.0).map(|ns| format!("{ns}ns"))
}

#[cold]
fn not_an_object(line: &[u8], detail: Detail) -> RowError {
    let reason = match std::str::from_utf8(line) {
        Ok(json) if serde_json::from_str::<IgnoredAny>(json).is_ok() => Reason::NotAnObject,
        Ok(_) => Reason::InvalidJson,
        Err(_) => Reason::InvalidUtf8,
    };
    detail.error(reason, || match syntax::explain(line) {
        Some(why) => format!("the line is not valid JSON: {why}"),
        None => reason.to_string(),
    })
}

/// The fields that these lines have, in the order in which they first occur; `None` if no line is an object.
pub fn columns<'a>(lines: impl Iterator<Item = &'a [u8]>) -> Option<Vec<Column>> {
    let (mut columns, mut numbers) = (Vec::<Column>::new(), BTreeMap::new());
    let mut add = |path: &str, value: &str| match numbers.get(path) {
        None if columns.len() < COLUMNS_MAX => {
            numbers.insert(path.to_owned(), columns.len());
            columns.push(Column { name: path.to_owned(), sample: scalar(value).into_owned(), records: 1 });
        }
        Some(&number) => {
            columns[number].records += 1;
            if columns[number].sample.is_empty() {
                columns[number].sample = scalar(value).into_owned();
            }
        }
        None => {}
    };
    let objects = lines.filter_map(|line| std::str::from_utf8(line).ok()).filter(|line| leaves(line, "", 1, &mut add));
    (objects.count() > 0).then_some(columns)
}

/// The fields of the requests among these lines, and the tool that has written them; `None` if there are no fields.
pub fn sample<'a>(
    lines: impl Iterator<Item = &'a [u8]> + Clone,
    options: &Options,
) -> Option<(Vec<Column>, Option<&'static Tool<'static>>)> {
    let all = columns(lines.clone()).filter(|all| !all.is_empty())?;
    let tool = tool_of(&all);
    // Other messages have fields that no request has, such as `err.name`.
    let of_requests = tool
        .filter(|tool| tool.has_messages && options.value.is_none())
        .and_then(|tool| columns(lines.filter(|line| has_fields(line, &[[tool.value; 2]]))));
    Some((of_requests.unwrap_or(all), tool))
}

/// Whether a line is an object that has all of these fields, each under one of its two names, in any case.
pub fn has_fields(line: &[u8], fields: &[[&str; 2]]) -> bool {
    let mut missing = fields.to_vec();
    let is_object = for_each_field(line, &mut |path, _| {
        missing.retain(|names| !names.iter().any(|name| path.eq_ignore_ascii_case(name)));
    });
    is_object && missing.is_empty()
}

/// Calls `each` with the path and the JSON of every scalar in a line. Returns whether the line is an object.
pub fn for_each_field(line: &[u8], each: &mut dyn FnMut(&str, &str)) -> bool {
    str::from_utf8(line).is_ok_and(|object| leaves(object, "", 1, each))
}

fn leaves(object: &str, prefix: &str, depth: usize, add: &mut dyn FnMut(&str, &str)) -> bool {
    entries(object, &mut |name, value| match value.as_bytes().first() {
        _ if prefix.len() + name.len() > PATH_BYTES_MAX => {}
        Some(b'{') if depth < DEPTH_MAX => {
            if (value.contains("\"seconds\"") || value.contains("\"nanos\""))
                && let Some(duration) = duration(value)
            {
                add(&format!("{prefix}{name}"), &duration);
            }
            leaves(value, &format!("{prefix}{name}."), depth + 1, add);
        }
        Some(b'{' | b'[') => {}
        _ => add(&format!("{prefix}{name}"), value),
    })
}
