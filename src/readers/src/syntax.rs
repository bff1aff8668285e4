//! Says where and why a text is not JSON, for the message of a refusal.

use serde::de::IgnoredAny;

/// The byte-order mark, which programs on Windows put before UTF-8.
pub const BYTE_ORDER_MARK: &[u8] = b"\xEF\xBB\xBF";

/// The place and the cause of the first error in `text`; `None` if it is one JSON value.
pub fn explain(text: &[u8]) -> Option<String> {
    if let [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [0, 1..=255, 0, ..] | [1..=255, 0, 1..=255, 0, ..] = text {
        return Some("it looks like UTF-16; send it as UTF-8".to_owned());
    }
    let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text).trim_ascii_end();
    let (at, cause) = match std::str::from_utf8(text) {
        Err(error) => (error.valid_up_to(), "this is not UTF-8; it may be Latin-1 or Windows-1252".to_owned()),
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
    Some(format!("at {place}: {cause}"))
}

fn cause(error: &serde_json::Error, text: &[u8], at: usize) -> String {
    let said = error.to_string();
    let said = said.split(" at line ").next().unwrap_or_default();
    // The parser may have read into the word: `nan` begins like `null`.
    let word = &text[text[..at].iter().rposition(|byte| !byte.is_ascii_alphabetic()).map_or(0, |before| before + 1)..];
    let word = word.split(|byte| !byte.is_ascii_alphabetic()).next().unwrap_or_default().to_ascii_lowercase();
    match text.get(at) {
        _ if error.is_eof() => "it ends in the middle of a value",
        _ if matches!(&word[..], b"nan" | b"inf" | b"infinity") => "JSON has no NaN and no Infinity",
        Some(b'\'') => "strings in JSON have double quotes",
        Some(b'{') if said == "trailing characters" => {
            "another object follows; send one a line, as application/x-ndjson"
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
            (&br#"{"a":NaN}"#[..], "at byte 6: JSON has no NaN and no Infinity"),
            (br#"{"a":nan}"#, "at byte 7: JSON has no NaN and no Infinity"),
            (b"[\n 1,\n -Infinity]", "at line 3, byte 3: JSON has no NaN and no Infinity"),
            (b"[info]", "at byte 2: expected value"),
            (b"{'a':1}", "at byte 2: strings in JSON have double quotes"),
            (b"{\"a\":1\n", "at byte 6: it ends in the middle of a value"),
            (b"{}\n{}", "at line 2, byte 1: another object follows; send one a line, as application/x-ndjson"),
            (b"\xEF\xBB\xBF[1 2]", "at byte 4: expected `,` or `]`"),
            (b"\"caf\xE9\"", "at byte 5: this is not UTF-8; it may be Latin-1 or Windows-1252"),
            (b"\xFF\xFE{\0", "it looks like UTF-16; send it as UTF-8"),
        ] {
            assert_eq!(explain(text).as_deref(), Some(expected));
        }
        assert_eq!(explain(b"[1]"), None);
    }
}
