//! JSON records that hold the program's own record as an object, as log platforms export them.

use crate::formats::wrappers::record::Record;
use crate::json_members::entries;

/// The object below a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Nested {
    /// The keys that lead to it, separated by dots.
    pub path: String,
    /// Whether the records are those of an application's log. A platform may have moved their level out of the object.
    pub has_messages: bool,
}

impl Nested {
    /// Returns the object within a line. A line without it is returned as it is.
    pub fn unwrap<'a>(&self, line: &'a [u8]) -> &'a [u8] {
        str::from_utf8(line).ok().and_then(|object| find(object, &self.path)).map_or(line, str::as_bytes)
    }

    /// Returns the name that a field of the whole line has within the object, if it lies there.
    pub fn inner_name<'n>(&self, name: &'n str) -> Option<&'n str> {
        name.strip_prefix(&self.path)?.strip_prefix('.')
    }

    /// Calls `each` with the path and the text of every field outside the object.
    pub fn for_each_field(&self, line: &[u8], each: &mut dyn FnMut(&str, &str)) {
        Record::for_each_field(line, &mut |name, value| {
            if self.inner_name(name).is_none() {
                each(name, value);
            }
        });
    }
}

/// A key may contain dots itself.
fn find<'a>(object: &'a str, path: &str) -> Option<&'a str> {
    let mut found = None;
    let is_object = entries(object, &mut |name, value| {
        if let Some(rest) = path.strip_prefix(name).filter(|_| found.is_none() && value.starts_with('{')) {
            found =
                if rest.is_empty() { Some(value) } else { rest.strip_prefix('.').and_then(|rest| find(value, rest)) };
        }
    });
    found.filter(|_| is_object)
}
