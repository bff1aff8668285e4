//! Recognizes the output of `hourmark events`. It is in the native format, but has weights, and routes that are already named.

use super::has_own_names;
use crate::json_members::entries;
use crate::mapped::lines;
use memchr::{memchr, memmem, memrchr};

/// The fields of an archive, in its order. Each line has the first three.
const FIELDS: [&str; 10] = [
    "app_id",
    "timestamp",
    "response_time_ms",
    "route",
    "status",
    "error",
    "weight",
    "labels",
    "trace_id",
    "error_message",
];

/// The lines whose form is checked.
const LINES_MAX: usize = 1000;

/// How much an input resembles an archive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Archive {
    /// The lines do not have the form of an archive.
    #[default]
    No,
    /// The lines have the form of an archive, but any program might write them.
    Possibly,
    /// The lines have that form, and some also have a weight.
    Yes,
}

impl Archive {
    /// Judges the first whole lines of an input.
    pub(super) fn of(head: &[u8]) -> Archive {
        let mut first = lines(head).take(LINES_MAX).peekable();
        if first.peek().is_none() || !first.all(|(_, line)| has_form(line)) {
            return Archive::No;
        }
        if has_weight(head) { Archive::Yes } else { Archive::Possibly }
    }
}

/// Returns whether a text has a whole line in the native format with a number in the field `weight`.
pub fn has_weight(text: &[u8]) -> bool {
    let mut searched = 0;
    memmem::find_iter(text, b"\"weight\"").take(LINES_MAX).any(|key| {
        // Each line is parsed only once, however often it has the word.
        let Some(before) = text.get(searched..key) else { return false };
        let start = memrchr(b'\n', before).map_or(searched, |end| searched + end + 1);
        searched = memchr(b'\n', &text[key..]).map_or(text.len(), |end| key + end);
        let line = &text[start..searched];
        let mut is_number = false;
        entries(str::from_utf8(line).unwrap_or_default(), &mut |name, value| {
            is_number |= name == "weight" && value.starts_with(|first: char| first.is_ascii_digit());
        });
        is_number && has_own_names(line)
    })
}

fn has_form(line: &[u8]) -> bool {
    let mut expected = FIELDS.iter();
    let mut fits = true;
    let mut lacks_error = false;
    let mut check = |name: &str, value: &str| {
        fits &= expected.any(|field| *field == name);
        match name {
            "timestamp" => fits &= value.len() == r#""2026-12-22T20:15:03.000Z""#.len() && value.ends_with("Z\""),
            // An archive has normalized routes, which never contain a query.
            "route" => fits &= !value.split_once('?').is_some_and(|(_, query)| query.contains('=')),
            "status" | "error" => lacks_error = name == "status",
            _ => {}
        }
    };
    let is_object =
        line.starts_with(b"{\"app_id\":\"") && str::from_utf8(line).is_ok_and(|line| entries(line, &mut check));
    is_object && fits && !lacks_error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_form_with_a_weight_is_an_archive() {
        for (rest, expected) in [
            (r#","weight":3"#, Archive::Yes),
            (r#","route":"GET /cart/{id}","status":200,"error":false,"weight":3"#, Archive::Yes),
            (r#","route":"GET /cart/{id}","status":200,"error":false"#, Archive::Possibly),
            ("", Archive::Possibly),
            (r#","route":"GET /cart/7","labels":{"weight":"3"}"#, Archive::Possibly),
            (r#","labels":{"weight":3}"#, Archive::Possibly),
            (r#","method":"GET","route":"/cart/{id}""#, Archive::No),
            (r#","route":"/cart?token=a","weight":3"#, Archive::No),
            (r#","status":200,"weight":3"#, Archive::No),
            (r#","weight":3,"error":true"#, Archive::No),
        ] {
            let line = format!(r#"{{"app_id":"a","timestamp":"2026-12-22T20:15:03.000Z","response_time_ms":1{rest}}}"#);
            assert_eq!(Archive::of(line.as_bytes()), expected, "{rest}");
            assert_eq!(Archive::of(line.replace(".000Z", "Z").as_bytes()), Archive::No, "{rest}");
        }
    }
}
