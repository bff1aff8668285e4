//! Explains where and why a text is not valid JSON, for the message of a rejection.

use serde::de::IgnoredAny;

/// The byte-order mark, which programs on Windows put before UTF-8.
pub const BYTE_ORDER_MARK: &[u8] = b"\xEF\xBB\xBF";

/// The place and the cause of the first error in `text`; `None` if it is one JSON value.
pub fn explain(text: &[u8]) -> Option<String> {
    if let [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [0, 1..=255, 0, ..] | [1..=255, 0, 1..=255, 0, ..] = text {
        return Some("the text looks like UTF-16; convert it to UTF-8".to_owned());
    }
    let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text).trim_ascii_end();
    let (at, cause) = match std::str::from_utf8(text) {
        Err(error) => (error.valid_up_to(), "invalid UTF-8, possibly Latin-1 or Windows-1252".to_owned()),
        Ok(json) => {
            let error = serde_json::from_str::<IgnoredAny>(json).err()?;
            let lines_before = json.split_inclusive('\n').take(error.line().saturating_sub(1));
            let at = (lines_before.map(str::len).sum::<usize>() + error.column()).saturating_sub(1).min(text.len());
            (at, cause(&error, text, at))
        }
    };
    let before = &text[..at];
    let column = before.iter().rev().take_while(|byte| **byte != b'\n').count() + 1;
    let place = match text.contains(&b'\n') {
        true => format!("line {}, byte {column}", before.iter().filter(|byte| **byte == b'\n').count() + 1),
        false => format!("byte {column}"),
    };
    Some(format!("{cause} (at {place})"))
}

fn cause(error: &serde_json::Error, text: &[u8], at: usize) -> String {
    // serde_json exposes the cause of a syntax error only as text.
    let said = error.to_string();
    let said = said.split(" at line ").next().unwrap_or_default();
    // The parser may have read into the word: `nan` begins like `null`.
    let word = &text[text[..at].iter().rposition(|byte| !byte.is_ascii_alphabetic()).map_or(0, |before| before + 1)..];
    let word = word.split(|byte| !byte.is_ascii_alphabetic()).next().unwrap_or_default().to_ascii_lowercase();
    match text.get(at) {
        _ if error.is_eof() => "the text ends in the middle of a value",
        _ if matches!(&word[..], b"nan" | b"inf" | b"infinity") => "NaN and Infinity are not allowed",
        Some(b'x') if said == "invalid escape" => {
            r"\x is not an escape of JSON; in nginx, add escape=json to the log_format"
        }
        Some(b'\'') => "strings need double quotes",
        Some(b'{') if said == "trailing characters" => {
            "found a second object; send one object per line as application/x-ndjson"
        }
        _ => said,
    }
    .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_mistakes_are_named_with_their_place() {
        for (text, expected) in [
            (&br#"{"a":NaN}"#[..], "NaN and Infinity are not allowed (at byte 6)"),
            (br#"{"a":nan}"#, "NaN and Infinity are not allowed (at byte 7)"),
            (b"[\n 1,\n -Infinity]", "NaN and Infinity are not allowed (at line 3, byte 3)"),
            (b"[info]", "expected value (at byte 2)"),
            (b"{'a':1}", "strings need double quotes (at byte 2)"),
            (b"{\"a\":1\n", "the text ends in the middle of a value (at byte 6)"),
            (b"{}\n{}", "found a second object; send one object per line as application/x-ndjson (at line 2, byte 1)"),
            (b"\xEF\xBB\xBF[1 2]", "expected `,` or `]` (at byte 4)"),
            (b"\"caf\xE9\"", "invalid UTF-8, possibly Latin-1 or Windows-1252 (at byte 5)"),
            (b"\xFF\xFE{\0", "the text looks like UTF-16; convert it to UTF-8"),
        ] {
            assert_eq!(explain(text).as_deref(), Some(expected));
        }
        assert_eq!(explain(b"[1]"), None);
    }
}
