//! Detects logfmt and LTSV, whose fields are chosen by name like those of JSON.

use super::extract::{Log, RequestField, Splitter, Value, Writer};
use super::fields::{Part, Request, bare, is_seconds};
use super::pairs::{LINE_TIME, Pairs, Syntax};
use super::select::{Candidates, Recognised, SECTION, unclear};
use crate::Options;
use crate::charset::text;
use crate::columns::{COLUMNS_MAX, Column, add_later_fields, choose, tool_of};
use crate::option_values::Unit;
use std::collections::BTreeMap;

/// The conventional labels of LTSV for the response time, in order of preference.
const LTSV_VALUES: [&str; 4] = ["reqtime", "reqtime_microsec", "request_time", "apptime"];

/// Keys under which nginx's times are logged.
const NGINX_TIMES: [&str; 5] = ["reqtime", "request_time", "rt", "apptime", "upstream_response_time"];

/// Returns `None` if the lines do not have this syntax.
pub fn recognise(syntax: Syntax, lines: &[&[u8]], options: &Options) -> Option<Result<Recognised, String>> {
    let mut records: Vec<&[u8]> = lines.iter().copied().filter(|line| is_record(syntax, line)).collect();
    let is_heroku = records.iter().any(|line| !line.starts_with(b"{") && is_router(line));
    let objects = lines.iter().filter(|line| line.starts_with(b"{")).count();
    if is_heroku {
        records.retain(is_router);
    } else if records.len() <= objects || 4 * records.len() < lines.len() {
        return None;
    }
    let name = match syntax {
        _ if is_heroku => "a Heroku router log",
        Syntax::Logfmt => "logfmt",
        Syntax::Ltsv => "LTSV",
    };
    let writer = if is_heroku { Writer::Heroku } else { Writer::Other };
    Some(build(name, syntax, writer, &records, options).map_err(|why| unclear(name, &why)))
}

/// Whether Heroku's router has written a line.
pub fn is_router(line: &&[u8]) -> bool {
    [" dyno=", " connect=", " service="].iter().all(|key| memchr::memmem::find(line, key.as_bytes()).is_some())
}

/// Returns whether a line consists mostly of pairs. A row of a table can have pairs in one cell, but is recognized by the separators
/// outside of the pairs.
pub fn is_record(syntax: Syntax, line: &[u8]) -> bool {
    let (mut pairs, mut others, mut separators) = (0, 0, 0);
    syntax.for_each(line, |key, value| {
        if !key.is_empty() {
            pairs += 1;
        } else if !value.is_empty() {
            others += 1;
            separators += line[value].iter().filter(|byte| matches!(byte, b',' | b';' | b'|')).count();
        }
    });
    match syntax {
        Syntax::Logfmt => pairs >= 2 && 2 * pairs >= others && separators < 2,
        Syntax::Ltsv => pairs >= 2 && others == 0,
    }
}

fn build(
    name: &str,
    syntax: Syntax,
    writer: Writer,
    records: &[&[u8]],
    options: &Options,
) -> Result<Recognised, String> {
    let mut candidates = candidates(syntax, records);
    let first_of = |names: &[&str]| names.iter().find_map(|name| candidates.find(name));
    let has_method =
        |column: &usize| !Request::of_line(candidates.columns[*column].sample.as_bytes()).method.is_empty();
    let request_line = first_of(&["req", "request"]).filter(has_method);
    let target = first_of(&["path", "uri", "request_uri", "url"]);
    if request_line.or(target).is_some() {
        candidates.add(SECTION, Part::Section, "/", None);
    }
    let completed = candidates.complete(options, defaults(syntax, &writer, &candidates));
    add_later_fields(
        &mut candidates.columns,
        options
            .named_fields()
            .filter(|(field, _)| field.is_of_failures() || field.optional().only_annotates())
            .map(|(_, name)| name),
        options,
    );
    let mut choice = choose(&candidates.columns, tool_of(&candidates.columns), &completed)?;
    candidates.explain_section(&mut choice);
    choice.add_unseen(&mut candidates.columns);

    let mut keys: Vec<Vec<u8>> = Vec::new();
    let mut part = |column: usize| {
        if candidates.parts.get(column) == Some(&Part::Section) {
            return Part::Section;
        }
        let key = candidates.columns[column].name.as_bytes();
        Part::Field(keys.iter().position(|known| known[..] == *key).unwrap_or_else(|| {
            keys.push(key.to_vec());
            keys.len() - 1
        }))
    };
    let cells = choice.columns.map(|column| column.map(&mut part));
    let request = match request_line {
        Some(column) => Some(RequestField::Line(part(column))),
        None => target.map(|column| RequestField::Target(part(column))),
    };
    let others = choice.optional.iter().copied().filter(|(_, column)| Some(*column) != request_line.or(target));
    let optional = others.map(|(field, column)| (field, part(column))).collect();
    let labels = choice.labels.iter().map(|(name, column)| (name.clone(), part(*column))).collect();
    let value = Value { list_unit: choice.unit, ..Value::default() };
    let log =
        Log { splitter: Splitter::Pairs(Pairs { syntax, keys }), request, cells, optional, labels, value, writer };
    Ok(Recognised { log, choice, name: name.to_owned() })
}

/// Returns the default fields for the app, the timestamp and the response time, where the format's conventions differ from those of JSON
/// logs.
fn defaults(syntax: Syntax, writer: &Writer, candidates: &Candidates) -> [Option<&'static str>; 3] {
    let first_of = |names: &[&'static str]| names.iter().copied().find(|name| candidates.find(name).is_some());
    if *writer == Writer::Heroku {
        return [first_of(&["host"]), first_of(&[LINE_TIME]), Some("service")];
    }
    let has_unit = |name: &&str| candidates.find(name).is_some_and(|column| candidates.units[column].is_some());
    let records = |name: &str| candidates.find(name).map_or(0, |column| candidates.columns[column].records);
    let most = LTSV_VALUES.into_iter().map(records).max().unwrap_or(0);
    let common_value = LTSV_VALUES.into_iter().find(|name| 2 * records(name) > most);
    match syntax {
        Syntax::Logfmt => [None, None, first_of(&["request_time", "rt"]).filter(has_unit)],
        // In LTSV, `host` is by convention the client.
        Syntax::Ltsv => [first_of(&["app", "service", "vhost", SECTION]), None, common_value],
    }
}

fn candidates(syntax: Syntax, records: &[&[u8]]) -> Candidates {
    let mut columns: Vec<Column> = Vec::new();
    let mut numbers: BTreeMap<&[u8], usize> = BTreeMap::new();
    for &line in records {
        syntax.for_each(line, |key, value| {
            if key.is_empty() || (columns.len() == COLUMNS_MAX && !numbers.contains_key(key)) {
                return;
            }
            let number = *numbers.entry(key).or_insert_with(|| {
                columns.push(Column::new(text(key).into_owned(), String::new()));
                columns.len() - 1
            });
            let column = &mut columns[number];
            column.records += 1;
            if matches!(column.sample.as_str(), "" | "-") {
                column.sample = text(bare(&line[value])).into_owned();
            }
        });
    }
    let unit = |column: &Column| match column.name.as_str() {
        "reqtime_microsec" => Some(Unit::Microseconds),
        name => (NGINX_TIMES.contains(&name) && is_seconds(&column.sample)).then_some(Unit::Seconds),
    };
    Candidates {
        parts: (0..columns.len()).map(Part::Field).collect(),
        units: columns.iter().map(unit).collect(),
        columns,
    }
}
