//! All that a user says about an input: its fields, how they are written, the records to leave out, and further failures.

use crate::cells::clock::Clock;
use crate::cells::record::CELLS;
use crate::named_field::NamedField;
use crate::option_values::{DateOrder, DecimalMark, OptionStyle, Unit};
use crate::outcome::{ErrorStatuses, is_missing};
use hourmark_model::domain::{EventTime, LABEL_NAMES_MAX, LabelName, ROUTE_BYTES_MAX, Route};
use hourmark_model::zone::Zone;
use std::fmt;
use std::ops::{Index, IndexMut};
use std::str::FromStr;

/// The most fields that can be selected as labels: as many as an app keeps.
pub const LABEL_FIELDS_MAX: usize = LabelName::STANDARD.len() + LABEL_NAMES_MAX;

/// The options of a reader. What is not given is taken from the input if there is evidence for it, and is an error otherwise.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The field that has the app.
    pub app: Option<String>,
    /// The app of all events; a valid app id.
    pub fixed_app: Option<String>,
    /// The field that has the time, or two of them joined by `+`: date and time of day.
    pub time: Option<String>,
    /// The field that has the response time.
    pub value: Option<String>,
    /// The field that has the weight. Detection ignores it, because the native format can have weights too. The caller passes it to
    /// [`Layout::with_weights`](crate::Layout::with_weights).
    pub weight_field: Option<String>,
    /// The unit of response times that have no unit of their own.
    pub unit: Option<Unit>,
    /// The zone of times that have no zone of their own.
    pub timezone: Option<Zone>,
    /// How to read 01/02/2026.
    pub date_order: Option<DateOrder>,
    /// How to read 1,234 and 1.234.
    pub decimal: Option<DecimalMark>,
    /// How messages name these options.
    pub voice: OptionStyle,
    /// The format string of the nginx or Apache server that has written the log.
    pub log_format: Option<String>,
    /// The start time of an input that has offsets instead of timestamps. It also supplies the year for timestamps that lack it.
    pub start: Option<EventTime>,
    /// The routes whose requests are left out.
    pub exclude: Vec<RoutePattern>,
    /// The condition that a record must meet to be read.
    pub filter: Option<FieldFilter>,
    /// Further statuses that are failures.
    pub error_statuses: ErrorStatuses,
    /// The fields that are read as labels.
    pub labels: Vec<LabelField>,
    /// Supplies the year for timestamps that lack it, unless `start` is set.
    pub clock: Option<Clock>,
    /// The names of the optional fields, which `options[field]` reads and sets.
    pub(crate) named: [Option<String>; NamedField::ALL.len()],
    pub(crate) context: Context,
}

/// What detection knows about the lines that it looks at, apart from their text.
#[derive(Debug, Clone, Default)]
pub(crate) struct Context {
    /// The names of the cells that come from the wrapper.
    pub outer: [Option<String>; CELLS],
    /// Whether the wrapper shows that the lines are those of an application's log.
    pub has_messages: bool,
    /// The fields of labels that only later lines may have.
    pub later_fields: Vec<String>,
    /// Whether the sender has declared that every line is JSON and meant to count.
    pub is_strict: bool,
    /// Whether each line is a record of its own, so that no array within it is opened.
    pub has_no_envelopes: bool,
}

impl Options {
    /// Returns no options, for a user who writes them in this style.
    pub fn new(voice: OptionStyle) -> Options {
        Options { voice, ..Options::default() }
    }

    /// Whether no option is given that needs detection.
    pub fn is_empty(&self) -> bool {
        !self.describes_required_fields()
            && self.log_format.is_none()
            && self.named_fields().next().is_none()
            && self.start.is_none()
            && self.exclude.is_empty()
            && self.filter.is_none()
            && self.labels.is_empty()
            && self.error_statuses.is_empty()
    }

    /// Returns whether an option says where the app, the time or the response time is, or how it is written.
    pub(crate) fn describes_required_fields(&self) -> bool {
        [&self.app, &self.fixed_app, &self.time, &self.value].iter().any(|name| name.is_some())
            || self.unit.is_some()
            || self.timezone.is_some()
            || self.date_order.is_some()
            || self.decimal.is_some()
    }

    /// Returns the options for the object at a path. A field may be named with or without that path.
    pub(crate) fn within(&self, path: &str) -> Options {
        let prefix = format!("{path}.");
        let shorten =
            |name: &mut String| *name = name.strip_prefix(&prefix).unwrap_or(name).replace(&format!("+{prefix}"), "+");
        let mut options = self.clone();
        let Options { app, time, value, .. } = &mut options;
        [app, time, value].into_iter().flatten().for_each(shorten);
        NamedField::ALL.into_iter().for_each(|field| options[field].iter_mut().for_each(shorten));
        options.filter.iter_mut().for_each(|filter| shorten(&mut filter.field));
        options.labels.iter_mut().for_each(|label| shorten(&mut label.field));
        options.context.later_fields.iter_mut().for_each(shorten);
        options
    }

    /// Returns the fields that the user has named, with their names.
    pub(crate) fn named_fields(&self) -> impl Iterator<Item = (NamedField, &String)> {
        NamedField::ALL.into_iter().filter_map(|field| Some((field, self[field].as_ref()?)))
    }
}

impl Index<NamedField> for Options {
    type Output = Option<String>;

    fn index(&self, field: NamedField) -> &Option<String> {
        &self.named[field as usize]
    }
}

impl IndexMut<NamedField> for Options {
    fn index_mut(&mut self, field: NamedField) -> &mut Option<String> {
        &mut self.named[field as usize]
    }
}

/// A field that is read as a label, written as `NAME=FIELD` or `NAME:FIELD`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LabelField {
    /// The name of the label.
    pub name: LabelName,
    /// The name, the path or the column number of the field with its values.
    pub field: String,
}

impl FromStr for LabelField {
    type Err = String;

    fn from_str(text: &str) -> Result<LabelField, String> {
        const FIELD_BYTES_MAX: usize = 256;
        let parts =
            text.split_once(['=', ':']).filter(|(_, field)| (1..=FIELD_BYTES_MAX).contains(&field.trim().len()));
        let (name, field) =
            parts.ok_or("expected NAME=FIELD with a field of up to 256 bytes, such as instance=host")?;
        let name = name.trim().parse::<LabelName>().map_err(|error| error.to_string())?;
        Ok(LabelField { name, field: field.trim().to_owned() })
    }
}

impl fmt::Display for LabelField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.field)
    }
}

/// A pattern for routes, such as `/health*` or `OPTIONS *`. A `*` matches any text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoutePattern(String);

impl RoutePattern {
    /// Whether the pattern matches the whole path of a request, with `{id}` for IDs and without the query. A pattern that begins with a
    /// method is compared with `METHOD path`.
    pub fn matches(&self, method: &str, route: &str) -> bool {
        let mut name = String::new();
        Route::write_name(method, route, &mut name);
        self.matches_name(&name)
    }

    /// Like [`RoutePattern::matches`] for a result of [`Route::write_name`].
    pub(crate) fn matches_name(&self, name: &str) -> bool {
        matches_route(&self.0, name)
    }
}

/// Like [`RoutePattern::matches_name`] for the text of a pattern.
pub(crate) fn matches_route(pattern: &str, name: &str) -> bool {
    let text = if after_method(pattern).is_some() { name } else { after_method(name).unwrap_or(name) };
    !name.is_empty() && matches_wildcards(pattern, text)
}

/// A condition on one field of a record: `FIELD=VALUE` or `FIELD!=VALUE`. In the value, `*` matches any text, and `|` separates choices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldFilter {
    pub(crate) field: String,
    patterns: String,
    is_negated: bool,
}

impl FieldFilter {
    /// Returns the name of the field.
    pub fn field(&self) -> &str {
        &self.field
    }

    /// Returns whether a value meets the condition. A `*` alone tests whether the record has the field.
    pub(crate) fn matches(&self, value: &str) -> bool {
        let matches = |pattern: &str| {
            if pattern == "*" { !is_missing(value.as_bytes()) } else { matches_wildcards(pattern, value) }
        };
        self.patterns.split('|').any(matches) != self.is_negated
    }
}

impl FromStr for FieldFilter {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<FieldFilter, Self::Err> {
        const BYTES_MAX: usize = 256;
        const EXPECTED: &str =
            "expected FIELD=VALUE or FIELD!=VALUE in up to 256 bytes, such as msg=request or status=*";
        let (field, patterns) = text.split_once('=').ok_or(EXPECTED)?;
        let (field, is_negated) = field.strip_suffix('!').map_or((field, false), |field| (field, true));
        if field.trim().is_empty() || patterns.trim().is_empty() || patterns.starts_with('=') || text.len() > BYTES_MAX
        {
            return Err(EXPECTED);
        }
        Ok(FieldFilter { field: field.trim().to_owned(), patterns: patterns.trim().to_owned(), is_negated })
    }
}

impl fmt::Display for FieldFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}={}", self.field, if self.is_negated { "!" } else { "" }, self.patterns)
    }
}

pub(crate) fn matches_wildcards(pattern: &str, text: &str) -> bool {
    let Some((start, last)) = pattern.rsplit_once('*') else { return pattern == text };
    after_wildcards(start, text).is_some_and(|rest| rest.ends_with(last))
}

/// Returns what follows the shortest start of a text that matches a pattern.
pub(crate) fn after_wildcards<'t>(pattern: &str, text: &'t str) -> Option<&'t str> {
    let mut parts = pattern.split('*');
    let rest = text.strip_prefix(parts.next()?)?;
    parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))
}

/// The text after a method in upper case and a space.
fn after_method(text: &str) -> Option<&str> {
    let length = text.bytes().take_while(u8::is_ascii_uppercase).count();
    text[length..].strip_prefix(' ').filter(|_| length > 0)
}

impl FromStr for RoutePattern {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<RoutePattern, Self::Err> {
        const _: () = assert!(ROUTE_BYTES_MAX == 256);
        match text.trim() {
            text if Route::is_valid(text) => Ok(RoutePattern(text.to_owned())),
            _ => Err("expected a route pattern of 1 to 256 bytes, such as /health* or \"GET /ping\""),
        }
    }
}

impl fmt::Display for RoutePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_the_whole_templated_path() {
        for (pattern, method, route, expected) in [
            ("/health", "GET", "/health?full=1", true),
            ("/health", "GET", "/healthz", false),
            ("/health*", "", "https://shop.example/healthz", true),
            ("/health", "", "GET /health", true),
            ("GET /health", "get", "/health", true),
            ("GET /health", "HEAD", "/health", false),
            ("OPTIONS *", "OPTIONS", "/a", true),
            ("/cart/{id}", "GET", "/cart/7", true),
            ("*/static/*.js", "GET", "/a/static/b.js", true),
            ("/a*a", "GET", "/a", false),
            ("*", "GET", "", false),
        ] {
            assert_eq!(pattern.parse::<RoutePattern>().unwrap().matches(method, route), expected, "{pattern} {route}");
        }
        assert!(" ".parse::<RoutePattern>().is_err());
    }
}
