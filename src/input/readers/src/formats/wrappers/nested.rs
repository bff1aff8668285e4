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
    /// The fields that the record takes from the wrapper if it has none of these names itself.
    pub inherited: Vec<String>,
}

impl Nested {
    /// Returns the object at a path. The wrapper can say that its request has failed.
    pub fn new(path: &str, has_messages: bool) -> Nested {
        Nested { path: path.to_owned(), has_messages, inherited: vec!["error".to_owned()] }
    }

    /// Returns the object within a line.
    pub fn object<'a>(&self, line: &'a [u8]) -> Option<&'a str> {
        find(str::from_utf8(line).ok()?, &self.path).filter(|value| value.starts_with('{'))
    }

    /// Returns the object within a line, with the inherited fields that it lacks. A line without the object is returned as it is.
    pub fn record(&self, line: &[u8]) -> Vec<u8> {
        let (Ok(text), Some(object)) = (str::from_utf8(line), self.object(line)) else { return line.to_vec() };
        let mut record = object.to_owned();
        for name in &self.inherited {
            let last_key = name.rsplit('.').next().unwrap_or_default();
            if text.contains(last_key)
                && let Some(value) = find(text, name).filter(|_| find(object, name).is_none())
            {
                record.pop();
                let comma = if record.trim_end() == "{" { "" } else { "," };
                record += &format!("{comma}\"{name}\":{value}}}");
            }
        }
        record.into_bytes()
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

/// Returns the JSON at a path. A key may contain dots itself.
fn find<'a>(object: &'a str, path: &str) -> Option<&'a str> {
    let mut found = None;
    let is_object = entries(object, &mut |name, value| {
        if let Some(rest) = path.strip_prefix(name).filter(|_| found.is_none()) {
            found =
                if rest.is_empty() { Some(value) } else { rest.strip_prefix('.').and_then(|rest| find(value, rest)) };
        }
    });
    found.filter(|_| is_object)
}
