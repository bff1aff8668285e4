//! Recognizes the output of `hourmark events`. It is in the native format, but has weights, and routes that are already named.

use crate::json_members::entries;
use crate::mapped::lines;
use memchr::memmem;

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

/// How much an input resembles an archive. Not part of the stable interface.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Archive {
    /// Its lines have another form.
    #[default]
    No,
    /// Its lines have that form, but any program might write them.
    Possibly,
    /// Its lines also have a weight, or a placeholder in a route.
    Yes,
}

impl Archive {
    /// Judges the first whole lines of an input.
    pub(super) fn of(head: &[u8]) -> Archive {
        let mut has_placeholder = false;
        let mut first = lines(head).take(LINES_MAX).peekable();
        if first.peek().is_none() || !first.all(|(_, line)| has_form(line, &mut has_placeholder)) {
            return Archive::No;
        }
        if has_placeholder || has_weight(head) { Archive::Yes } else { Archive::Possibly }
    }
}

/// Returns whether some lines of JSON have a field `weight` with a number. A label of that name has text.
pub fn has_weight(lines: &[u8]) -> bool {
    const KEY: &[u8] = b"\"weight\":";
    memmem::find_iter(lines, KEY)
        .any(|key| lines[key + KEY.len()..].trim_ascii_start().first().is_some_and(u8::is_ascii_digit))
}

fn has_form(line: &[u8], has_placeholder: &mut bool) -> bool {
    let mut expected = FIELDS.iter();
    let mut fits = true;
    let mut check = |name: &str, value: &str| {
        fits &= expected.any(|field| *field == name);
        match name {
            "timestamp" => fits &= value.len() == r#""2026-12-22T20:15:03.000Z""#.len() && value.ends_with("Z\""),
            "route" => *has_placeholder |= value.contains('{'),
            _ => {}
        }
    };
    line.starts_with(b"{\"app_id\":\"") && str::from_utf8(line).is_ok_and(|line| entries(line, &mut check)) && fits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_form_with_a_weight_or_a_placeholder_is_an_archive() {
        for (rest, expected) in [
            (r#","weight":3"#, Archive::Yes),
            (r#","route":"GET /cart/{id}","status":200,"error":false"#, Archive::Yes),
            ("", Archive::Possibly),
            (r#","route":"GET /cart/7","labels":{"weight":"3"}"#, Archive::Possibly),
            (r#","method":"GET","route":"/cart/{id}""#, Archive::No),
            (r#","weight":3,"status":200"#, Archive::No),
        ] {
            let line = format!(r#"{{"app_id":"a","timestamp":"2026-12-22T20:15:03.000Z","response_time_ms":1{rest}}}"#);
            assert_eq!(Archive::of(line.as_bytes()), expected, "{rest}");
            assert_eq!(Archive::of(line.replace(".000Z", "Z").as_bytes()), Archive::No, "{rest}");
        }
    }
}
