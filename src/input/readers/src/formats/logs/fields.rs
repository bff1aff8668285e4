//! The fields that a splitter has found in one line, and the parts of them that events are made of.

use crate::cells::number::list_items;
use crate::option_values::Unit;
use crate::vector::find;
use memchr::{memchr, memchr3, memmem};

/// Further fields of a line are ignored.
pub const FIELDS_MAX: usize = 64;

/// The positions of the fields in a line. A field that the line does not have is empty.
pub struct Fields<'a> {
    pub line: &'a [u8],
    /// One more than the highest number of a field.
    pub count: usize,
    spans: [[u32; 2]; FIELDS_MAX],
}

/// Where a value is in a line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Field(usize),
    /// The first word of the line, as in Apache's `vhost_combined`.
    First,
    /// The first field in quotes.
    FirstQuoted,
    /// The rest of the field that starts with this text, which ends with `=`.
    Keyed(String),
    /// The text of a field before its first slash.
    BeforeSlash(usize),
    /// The text of a field after its last slash.
    AfterSlash(usize),
    /// The request path without its query.
    Path,
    /// The first segment of the request path.
    Section,
}

/// The method and the path of a request. Both are empty for what scanners and broken connections leave in a log.
#[derive(Debug, Clone, Copy, Default)]
pub struct Request<'a> {
    pub method: &'a [u8],
    pub path: &'a [u8],
}

impl<'a> Fields<'a> {
    #[inline]
    pub fn new(line: &'a [u8]) -> Fields<'a> {
        Fields { line, count: 0, spans: [[0; 2]; FIELDS_MAX] }
    }

    /// Sets the position of a field. `number` is less than [`FIELDS_MAX`], and lines are far shorter than 4 GiB.
    #[inline]
    pub fn set(&mut self, number: usize, start: usize, end: usize) {
        self.spans[number] = [start as u32, end as u32];
        self.count = self.count.max(number + 1);
    }

    /// A field as it is written.
    #[inline]
    pub fn raw(&self, number: usize) -> &'a [u8] {
        self.spans.get(number).map_or(&[], |[start, end]| &self.line[*start as usize..*end as usize])
    }

    /// A field without the punctuation around it.
    #[inline]
    pub fn get(&self, number: usize) -> &'a [u8] {
        bare(self.raw(number))
    }

    /// The text before the first field.
    pub fn prefix(&self) -> &'a [u8] {
        &self.line[..self.spans[0][0] as usize]
    }

    #[inline(always)]
    pub fn part(&self, part: &Part, request: Request<'a>) -> &'a [u8] {
        let is_slash = |byte: &u8| *byte == b'/';
        match part {
            Part::Field(number) => self.get(*number),
            Part::First => self.line.trim_ascii_start().split(u8::is_ascii_whitespace).next().unwrap_or_default(),
            Part::FirstQuoted => self.starting_with(b"\"").map_or(&[], |number| self.get(number)),
            Part::Keyed(key) => {
                self.starting_with(key.as_bytes()).map_or(&[], |number| bare(&self.raw(number)[key.len()..]))
            }
            Part::BeforeSlash(number) => self.get(*number).split(is_slash).next().unwrap_or_default(),
            Part::AfterSlash(number) => self.get(*number).rsplit(is_slash).next().unwrap_or_default(),
            // A request without a path still has a response time, so it gets a placeholder.
            Part::Path | Part::Section if request.path.is_empty() => b"-",
            Part::Path => request.path,
            Part::Section => {
                let path = request.path;
                &path[..path[1..].iter().position(is_slash).map_or(path.len(), |end| end + 1)]
            }
        }
    }

    /// A part together with the next field, if that field is a unit, as in `12.345 ms`.
    pub fn with_unit(&self, part: &Part) -> Option<&'a [u8]> {
        let (number, skipped) = match part {
            Part::Field(number) => (*number, 0),
            Part::Keyed(key) => (self.starting_with(key.as_bytes())?, key.len()),
            _ => return None,
        };
        Unit::named(std::str::from_utf8(self.get(number + 1)).ok()?)?;
        self.line.get(self.spans[number][0] as usize + skipped..self.spans[number + 1][1] as usize).map(bare)
    }

    fn starting_with(&self, start: &[u8]) -> Option<usize> {
        (0..self.count).find(|number| self.raw(*number).starts_with(start))
    }
}

impl<'a> Request<'a> {
    /// Parses a request line such as `GET /cart?a=b HTTP/1.1`.
    #[inline]
    pub fn of_line(line: &'a [u8]) -> Request<'a> {
        let length = line.iter().take_while(|byte| byte.is_ascii_uppercase()).count();
        match line.split_at(length) {
            (method @ [_, ..], [b' ', target @ ..]) => Request { method, ..Request::of_target(target) },
            _ => Request::default(),
        }
    }

    /// Parses a path or a URL.
    #[inline]
    pub fn of_target(target: &'a [u8]) -> Request<'a> {
        let target = &target[..memchr3(b' ', b'?', b'#', target).unwrap_or(target.len())];
        let path: &[u8] = match target {
            [b'/', ..] => target,
            b"-" => b"",
            _ => match memmem::find(target, b"://").map(|scheme| &target[scheme + 3..]) {
                Some(rest) => memchr(b'/', rest).map_or(&b"/"[..], |start| &rest[start..]),
                None => target,
            },
        };
        Request { method: b"", path }
    }
}

/// Removes a comma or semicolon that separates the field from the next one, and then quotes or brackets.
#[inline]
pub fn bare(field: &[u8]) -> &[u8] {
    let field = if let [rest @ .., b',' | b';'] = field { rest } else { field };
    match field {
        [b'"', inside @ .., b'"'] | [b'[', inside @ .., b']'] => inside,
        _ => field,
    }
}

/// The position of the first quote from `at` on that no backslash escapes.
#[inline(always)]
pub fn closing_quote(line: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at = find(line, at, *b"\"\\")?;
        if line[at] == b'"' {
            return Some(at);
        }
        at += 2;
    }
}

#[inline]
pub fn is_whole(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(u8::is_ascii_digit)
}

/// Whether a text is in seconds as nginx, Gunicorn and AWS write them, or is a list of such times.
///
/// nginx's `$msec` has more digits before the point, and `$gzip_ratio` has fewer after it.
pub fn is_seconds(text: &str) -> bool {
    let is_one = |item: &str| {
        item.split_once('.').is_some_and(|(whole, fraction)| {
            is_whole(whole.as_bytes())
                && whole.len() < 7
                && is_whole(fraction.as_bytes())
                && matches!(fraction.len(), 3 | 6)
        })
    };
    list_items(text).next().is_some() && list_items(text).all(is_one)
}
