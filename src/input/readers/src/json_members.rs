//! Visits the members of a JSON object or array without parsing their values.

use crate::json::{self, scalar, spaces};

/// Calls `each` with the name and the JSON of every field; false if the text is not one object.
pub fn entries<'a>(object: &'a str, each: &mut dyn FnMut(&str, &'a str)) -> bool {
    members(object, each) == Some(object.len())
}

/// Calls `each` with the JSON of every element, if the text is an array.
pub fn elements<'a>(array: &'a str, each: &mut dyn FnMut(&'a str)) {
    list(array.as_bytes(), *b"[]", |at| json::value(array.as_bytes(), at).inspect(|end| each(&array[at..*end])));
}

/// Like [`elements`], but `read` gets the text from each element on, and returns the element's length. It can therefore look into an
/// element without scanning it twice.
#[inline]
pub fn read_elements<'a>(array: &'a str, mut read: impl FnMut(&'a str) -> Option<usize>) {
    list(array.as_bytes(), *b"[]", |at| Some(at + read(&array[at..])?));
}

/// Like [`entries`] for the object at the start of a text. Returns the position after it and its spaces.
#[inline]
pub fn members<'a>(text: &'a str, mut each: impl FnMut(&str, &'a str)) -> Option<usize> {
    list(text.as_bytes(), *b"{}", |at| {
        let name = json::name(text.as_bytes(), at)?;
        let end = json::value(text.as_bytes(), name.value)?;
        let decoded = if name.has_escapes { scalar(&text[at..name.end]) } else { text[at + 1..name.end - 1].into() };
        each(&decoded, &text[name.value..end]);
        Some(end)
    })
}

/// Reads the items between two brackets. `item` gets the start of one, and returns its end.
#[inline]
fn list(text: &[u8], [open, close]: [u8; 2], mut item: impl FnMut(usize) -> Option<usize>) -> Option<usize> {
    let after = |at: usize, byte: u8| (text.get(at) == Some(&byte)).then(|| spaces(text, at + 1));
    let mut at = after(spaces(text, 0), open)?;
    if let Some(end) = after(at, close) {
        return Some(end);
    }
    loop {
        let end = spaces(text, item(at)?);
        let Some(next) = after(end, b',') else { return after(end, close) };
        at = next;
    }
}
