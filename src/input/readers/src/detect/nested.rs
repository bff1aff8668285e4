//! Finds the object that holds the request, if a platform has put it below a key. That object is the record, and the rest is a wrapper.
//!
//! A program can also put only some fields of its record into an object, such as `http`. So an object is the record only if nothing of the
//! request lies outside it, and if it is a whole record or tells more about the request than the line as a whole does.

use super::plan::Plan;
use super::{DetectError, Head, SAMPLED, SAMPLED_MAX};
use crate::cells::record::{APP, TIME, VALUE, shown};
use crate::columns::{Choice, Column, Role, choose, role_of, tool_of};
use crate::formats::objects;
use crate::formats::wrappers::Nested;
use crate::option_values::Unit;
use crate::optional::OptionalField::{self, Error, Exception, GrpcStatus, OtherError, Request, Route, Status, Success};
use crate::options::Options;
use std::borrow::Cow;

/// Bounds the work for a line with very many objects. The outermost ones are tried first.
const OBJECTS_MAX: usize = 64;

const ROUTES: &[OptionalField] = &[Route, Request];
const STATUSES: &[OptionalField] = &[Status, GrpcStatus];
const FAILURES: &[OptionalField] = &[Error, Exception, OtherError, Success];

/// How the fields of one object would be read.
struct Reading {
    /// Empty for the whole line.
    path: String,
    /// By their names within the object.
    columns: Vec<Column>,
    choice: Choice,
}

/// The readings of a whole line, if it has one, and of the record within it.
type Unwrapping = (Option<Reading>, Reading);

impl Head<'_> {
    /// Returns the plan for the records below a key, or `None` if each line is the record.
    pub(super) fn nested(&self) -> Option<Result<Plan, DetectError>> {
        let outer = self.wrapped.map(|(wrapper, _)| wrapper);
        if self.all_kinds.is_some() || outer.is_some_and(|wrapper| wrapper.nested.is_some()) {
            return None;
        }
        let (whole, record) = match [SAMPLED, SAMPLED_MAX].into_iter().find_map(|count| self.find_record(count))? {
            Ok(found) => found?,
            Err(error) => return Some(Err(error)),
        };
        let has_messages = whole.as_ref().is_some_and(|whole| whole.choice.has_messages);
        let mut wrapper = outer.cloned().unwrap_or_default();
        wrapper.nested = Some(Nested::new(&record.path, has_messages));
        if self.options.app.is_none() && self.options.fixed_app.is_none() {
            let app = whole.as_ref().and_then(|whole| record.app_in(whole));
            wrapper.cells[APP] = wrapper.cells[APP].take().or(app.map(str::to_owned));
        }
        let head =
            Head { bytes: Cow::Borrowed(self.original_lines()), steps: self.steps.clone(), wrapped: None, ..*self };
        Some(head.within(&wrapper))
    }

    /// Returns the readings of the whole line and of its record, if they differ. `None` if the first `count` lines have no request.
    fn find_record(&self, count: usize) -> Option<Result<Option<Unwrapping>, DetectError>> {
        let lines = || self.lines().take(count);
        let has_object = |line: &[u8]| memchr::memrchr(b'{', line).is_some_and(|at| at > 0);
        if !lines().any(has_object) {
            return Some(Ok(None));
        }
        let columns = objects::columns(lines())?;
        // Some programs write dots into the names of flat fields.
        let is_object = |path: &str| lines().any(|line| Nested::new(path, false).object(line).is_some());
        let whole = Reading::of("", &columns, self.options);
        let mut record: Option<Reading> = None;
        loop {
            let current = record.as_ref().or(whole.as_ref());
            if current.is_some_and(Reading::is_final) {
                break;
            }
            let mut found: Vec<Reading> = Vec::new();
            for path in paths_below(current.map_or("", |current| &current.path), &columns) {
                if !found.iter().any(|outer| within(path, &outer.path).is_some())
                    && let Some(inner) = Reading::of(path, &columns, self.options)
                    && (inner.replaces(current) || inner.is_rival_of(current))
                    && is_object(path)
                {
                    found.push(inner);
                }
            }
            if found.iter().any(Reading::has_request) {
                found.retain(Reading::has_request);
            }
            if let [one, other, ..] = &found[..] {
                return Some(Err(self.ambiguity(one, other)));
            }
            let Some(inner) = found.pop().filter(|inner| inner.replaces(current)) else { break };
            record = Some(inner);
        }
        (whole.is_some() || record.is_some()).then(|| Ok(record.map(|record| (whole, record))))
    }

    fn ambiguity(&self, one: &Reading, other: &Reading) -> DetectError {
        let option = |reading: &Reading| {
            let value = reading.name_of(reading.choice.columns[VALUE]).unwrap_or_default();
            self.options.voice.option("value", &format!("{}.{value}", reading.path))
        };
        DetectError::new(&format!(
            "JSON in which two objects could be the request, {} and {}; pass {} or {}",
            shown(&one.path),
            shown(&other.path),
            option(one),
            option(other)
        ))
    }
}

impl Reading {
    /// Returns `None` if the object has no response time, or lacks a field that the user has named.
    fn of(path: &str, all: &[Column], given: &Options) -> Option<Reading> {
        let renamed = |column: &Column| Some(Column { name: within(&column.name, path)?.to_owned(), ..column.clone() });
        let columns: Vec<Column> = all.iter().filter_map(renamed).collect();

        // The wrapper may have the app, the time, the labels and the filter's field, and the user may still give the unit.
        let mut options = Options { labels: Vec::new(), filter: None, ..given.within(path) };
        (options.app, options.fixed_app, options.time) = (None, None, None);
        options.unit.get_or_insert(Unit::Milliseconds);
        let lent: [&[usize]; 4] = [&[], &[APP], &[TIME], &[APP, TIME]];
        let choice = lent.into_iter().find_map(|places| {
            options.context.outer = std::array::from_fn(|place| places.contains(&place).then(String::new));
            choose(&columns, tool_of(&columns), &options).ok()
        })?;
        Some(Reading { path: path.to_owned(), columns, choice })
    }

    /// Returns whether no object within it can be the record.
    fn is_final(&self) -> bool {
        self.choice.tool.is_some() || self.name_of(self.choice.columns[VALUE]).is_some_and(|name| !name.contains('.'))
    }

    /// Returns whether this object, and not the one around it, is the record.
    fn replaces(&self, outer: Option<&Reading>) -> bool {
        let Some(outer) = outer else { return self.is_whole() || self.has_request() };
        let is_outside = |column: usize| !self.contains(outer, column);
        // A wrapper's `status` is the level of a message.
        let is_code = |column: usize| outer.columns[column].sample.starts_with(|first: char| first.is_ascii_digit());
        let lacks = |fields: &[OptionalField]| {
            outer.column_of(fields).is_some_and(is_outside) && self.column_of(fields).is_none()
        };
        if outer.column_of(STATUSES).is_some_and(|column| is_outside(column) && is_code(column))
            || lacks(ROUTES)
            || lacks(FAILURES)
        {
            return false;
        }
        let adds = |fields| self.column_of(fields).is_some() && outer.column_of(fields).is_none_or(is_outside);
        let loses_any = outer.choice.optional.iter().any(|(field, _)| lacks(std::slice::from_ref(field)));
        self.choice.tool.is_some()
            || [ROUTES, STATUSES, FAILURES].into_iter().any(adds)
            || (self.is_whole() && !loses_any)
    }

    /// Returns whether it is a request too, although the response time of the object around it lies elsewhere.
    fn is_rival_of(&self, outer: Option<&Reading>) -> bool {
        let is_elsewhere =
            |outer: &Reading| outer.choice.columns[VALUE].is_some_and(|value| !self.contains(outer, value));
        self.is_whole() && self.has_request() && outer.is_some_and(is_elsewhere)
    }

    /// Returns whether a column of an object around it lies within it.
    fn contains(&self, outer: &Reading, column: usize) -> bool {
        within(&outer.columns[column].name, within(&self.path, &outer.path).unwrap_or_default()).is_some()
    }

    /// Returns whether it has what a part of a record lacks.
    fn is_whole(&self) -> bool {
        self.is_logged_alone() || self.service().is_some()
    }

    fn is_logged_alone(&self) -> bool {
        self.choice.tool.is_some() || self.choice.columns[TIME].is_some() || self.choice.has_messages
    }

    /// Returns the field of the whole line that is a better app than the record's own.
    fn app_in<'w>(&self, whole: &'w Reading) -> Option<&'w str> {
        // In an object such as `rpc`, the service is the one that was called.
        if self.choice.tool.is_some() || (self.service().is_some() && self.is_logged_alone()) {
            return None;
        }
        let is_outside = |name: &&str| within(name, &self.path).is_none();
        let has_path_as_app = self.name_of(self.choice.columns[APP]).and_then(role_of) == Some(Role::Route);
        let is_container = |name: &&str| name.ends_with("container_name") || name.ends_with("container.name");
        let names = whole.columns.iter().map(|column| column.name.as_str());
        let container = names.filter(is_outside).find(is_container).filter(|_| has_path_as_app);
        whole.service().filter(is_outside).or(container)
    }

    fn has_request(&self) -> bool {
        self.column_of(ROUTES).or(self.column_of(STATUSES)).is_some()
    }

    /// Returns the field of its app, if the field's name says that it is one.
    fn service(&self) -> Option<&str> {
        let is_service = |name: &&str| role_of(name) == Some(Role::Service) || name.ends_with("app_id");
        self.name_of(self.choice.columns[APP]).filter(is_service)
    }

    fn column_of(&self, fields: &[OptionalField]) -> Option<usize> {
        self.choice.optional.iter().find(|(field, _)| fields.contains(field)).map(|(_, column)| *column)
    }

    fn name_of(&self, column: Option<usize>) -> Option<&str> {
        Some(&self.columns[column?].name)
    }
}

/// Returns the paths of the objects within `outer`, the shortest first.
fn paths_below<'c>(outer: &str, columns: &'c [Column]) -> Vec<&'c str> {
    let names = columns.iter().map(|column| column.name.as_str());
    let paths = names.flat_map(|name| name.match_indices('.').map(|(dot, _)| &name[..dot]));
    let mut paths: Vec<&str> = paths.filter(|path| !path.is_empty() && within(path, outer).is_some()).collect();
    paths.sort_unstable_by_key(|path| (path.matches('.').count(), *path));
    paths.dedup();
    paths.truncate(OBJECTS_MAX);
    paths
}

/// Returns what is left of a name within the object at `path`.
fn within<'n>(name: &'n str, path: &str) -> Option<&'n str> {
    if path.is_empty() { Some(name) } else { name.strip_prefix(path)?.strip_prefix('.') }
}
