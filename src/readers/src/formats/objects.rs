//! Finds cells in lines of JSON objects. A field within another is named by its path, such as `data.tags.name`.

use crate::cells::record::{APP, CLOCK, Cells, TIME};
use crate::cells::rules::{Detail, RowError};
use crate::detect::columns::{COLUMNS_MAX, Choice, Column};
use crate::optional::{Optional, OptionalField};
use crate::{Field, Reason, syntax};
use serde::de::{Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

/// How deep fields are looked for, and how long their paths may be. Each level parses the text of its object again.
const DEPTH_MAX: usize = 6;
const PATH_BYTES_MAX: usize = 256;

/// The paths of the cells.
#[derive(Debug, Clone)]
pub struct Objects {
    paths: [Option<String>; 5],
    pub weight_field: Option<String>,
}

impl Objects {
    pub fn new(columns: &[Column], choice: &Choice) -> Objects {
        let paths = choice.columns.map(|column| column.map(|column| columns[column].name.clone()));
        Objects { paths, weight_field: None }
    }

    /// The cells of a line. Sets its `optional` fields.
    pub fn cells<'a>(
        &self,
        line: &'a [u8],
        detail: Detail,
        optional: &mut Optional<'a>,
    ) -> Result<Cells<'a>, RowError> {
        let weight_field = self.weight_field.as_deref();
        let mut found = Found { cells: Default::default(), repeated: None, weight_field, optional };
        let paths = self.paths.each_ref().map(Option::as_deref);
        if std::str::from_utf8(line).is_ok_and(|object| find(object, paths, 1, &mut found)) {
            let Some(place) = found.repeated else { return Ok(found.cells.map(Option::unwrap_or_default)) };
            let field = match place {
                APP => Field::AppId,
                TIME | CLOCK => Field::Timestamp,
                _ => Field::ResponseTime,
            };
            let name = paths[place].unwrap_or_default();
            return Err(detail.error(Reason::DuplicateField(field), || format!("{name} appears more than once")));
        }
        let reason = match std::str::from_utf8(line) {
            Ok(json) if serde_json::from_str::<IgnoredAny>(json).is_ok() => Reason::NotAnObject,
            Ok(_) => Reason::InvalidJson,
            Err(_) => Reason::InvalidUtf8,
        };
        Err(detail.error(reason, || match syntax::explain(line) {
            Some(why) => format!("the line is not valid JSON: {why}"),
            None => reason.to_string(),
        }))
    }
}

struct Found<'a, 'f> {
    cells: [Option<Cow<'a, [u8]>>; 5],
    repeated: Option<usize>,
    weight_field: Option<&'f str>,
    optional: &'f mut Optional<'a>,
}

/// Looks for paths in an object; false if it is none.
fn find<'a>(object: &'a str, paths: [Option<&str>; 5], depth: usize, found: &mut Found<'a, '_>) -> bool {
    entries(object, &mut |name, value| {
        let rests = paths.map(|path| path?.strip_prefix(name));
        // A field that is the app, for example, is not also the route.
        if depth == 1 && !rests.contains(&Some("")) {
            read_optional(name, value, found.weight_field, found.optional);
        }
        for place in (0..rests.len()).filter(|place| rests[*place] == Some("")) {
            let cell = match scalar(value) {
                Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
                Cow::Owned(text) => Cow::Owned(text.into_bytes()),
            };
            if found.cells[place].replace(cell).is_some() {
                found.repeated = Some(place);
            }
        }
        let within = rests.map(|rest| rest?.strip_prefix('.'));
        if depth < DEPTH_MAX && within.iter().any(Option::is_some) {
            find(value, within, depth + 1, found);
        }
    })
}

/// Reads a top-level field of an object, if it is an optional field or contains the weight.
pub fn read_optional<'a>(name: &str, value: &'a str, weight_field: Option<&str>, optional: &mut Optional<'a>) {
    match (OptionalField::named(name.as_bytes(), weight_field), weight_field) {
        (Some(field), _) => optional.set_json(field, value),
        (None, Some(path)) => read_nested_weight(name, value, path, 1, optional),
        (None, None) => {}
    }
}

fn read_nested_weight<'a>(name: &str, value: &'a str, path: &str, depth: usize, optional: &mut Optional<'a>) {
    let Some(rest) = path.strip_prefix(name) else { return };
    if rest.is_empty() {
        optional.set_json(OptionalField::Weight, value);
    } else if let Some(within) = rest.strip_prefix('.').filter(|_| depth < DEPTH_MAX) {
        entries(value, &mut |name, value| read_nested_weight(name, value, within, depth + 1, optional));
    }
}

/// The text of a string, a number as it is written, nothing for all else.
pub fn scalar(value: &str) -> Cow<'_, str> {
    match value.as_bytes() {
        [b'"', ..] if value.contains('\\') => Cow::Owned(serde_json::from_str(value).unwrap_or_default()),
        [b'"', .., b'"'] => Cow::Borrowed(&value[1..value.len() - 1]),
        [b'-' | b'0'..=b'9', ..] => Cow::Borrowed(value),
        _ => Cow::Borrowed(""),
    }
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

/// Whether a line is an object that has all of these fields, each under one of its two names, in any case.
pub fn has_fields(line: &[u8], fields: &[[&str; 2]]) -> bool {
    let Ok(object) = std::str::from_utf8(line) else { return false };
    let mut missing = fields.to_vec();
    let is_object = leaves(object, "", 1, &mut |path, _| {
        missing.retain(|names| !names.iter().any(|name| path.eq_ignore_ascii_case(name)));
    });
    is_object && missing.is_empty()
}

fn leaves(object: &str, prefix: &str, depth: usize, add: &mut dyn FnMut(&str, &str)) -> bool {
    entries(object, &mut |name, value| match value.as_bytes().first() {
        _ if prefix.len() + name.len() > PATH_BYTES_MAX => {}
        Some(b'{') if depth < DEPTH_MAX => drop(leaves(value, &format!("{prefix}{name}."), depth + 1, add)),
        Some(b'{' | b'[') => {}
        _ => add(&format!("{prefix}{name}"), value),
    })
}

/// Calls `each` with the name and the JSON of every field; false if the text is not one object.
pub fn entries<'a>(object: &'a str, each: &mut dyn FnMut(&str, &'a str)) -> bool {
    // The parser would format an error message that nobody reads.
    if !object.trim_ascii_start().starts_with('{') {
        return false;
    }
    let mut json = serde_json::Deserializer::from_str(object);
    json.deserialize_map(Each(each)).and_then(|()| json.end()).is_ok()
}

/// Calls `each` with the JSON of every element, if the text is an array.
pub fn elements<'a>(array: &'a str, each: &mut dyn FnMut(&'a str)) {
    let _ = serde_json::Deserializer::from_str(array).deserialize_seq(Each(&mut |_, element| each(element)));
}

struct Each<'f, 'a>(&'f mut dyn FnMut(&str, &'a str));

impl<'a> Visitor<'a> for Each<'_, 'a> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<(), A::Error> {
        while let Some((name, value)) = object.next_entry::<&'a RawValue, &'a RawValue>()? {
            (self.0)(&scalar(name.get()), value.get());
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut array: A) -> Result<(), A::Error> {
        while let Some(element) = array.next_element::<&'a RawValue>()? {
            (self.0)("", element.get());
        }
        Ok(())
    }
}
