//! Decides which redacted messages describe the same error. Statuses and error codes tell errors apart, and other numbers and IDs do not.

use super::super::url::ID;
use super::{ends_with_any, is_any, run};

/// What stands for a number or an ID.
const NUMBER: char = '#';

/// A number after a word with one of these endings is a code.
const BEFORE_CODE: [&str; 8] = ["code", "errno", "error", "exception", "http", "signal", "sqlstate", "status"];

/// The same for a number that can be a failing HTTP status.
const BEFORE_STATUS: [&str; 8] = ["actual", "failed", "got", "received", "responded", "response", "returned", "with"];

/// Such a number is also a status a few words after these, as in `HTTP/1.1 502`.
const NEAR_STATUS: [&str; 2] = ["http", "status"];

/// A number before one of these words is an amount.
const UNITS: [&str; 6] = ["bytes", "milliseconds", "ms", "rows", "s", "seconds"];

/// SQLSTATE and the codes of MySQL and SQL Server have no more characters.
const CODE_BYTES_MAX: usize = 5;

/// The longest code that has letters too, such as `AADSTS700016`.
const NAMED_CODE_BYTES_MAX: usize = 12;

/// The last part of a pod's name has this many random characters.
const POD_SUFFIX_BYTES: usize = 5;

/// A run of letters and digits, and what is between it and the one before.
#[derive(Clone, Copy, Default)]
struct Word<'t> {
    separator: &'t str,
    text: &'t str,
    begins_clause: bool,
}

/// Returns a redacted message with `#` for its IDs and numbers, apart from statuses and error codes.
pub fn error_group(message: &str) -> String {
    let message = message.replace(ID, "0");
    let mut group = String::with_capacity(message.len());
    // The latest is first.
    let mut earlier = [Word::default(); 3];
    let mut rest = message.as_str();
    while !rest.is_empty() {
        let separator = run(rest, |byte| !byte.is_ascii_alphanumeric());
        let text = run(&rest[separator.len()..], |byte| byte.is_ascii_alphanumeric());
        rest = &rest[separator.len() + text.len()..];
        let word = Word { separator, text, begins_clause: earlier[0].text.is_empty() || separator.contains(": ") };
        let has_digits = text.bytes().any(|byte| byte.is_ascii_digit());
        // Java writes the hash of an object after `@`.
        let is_hex =
            text.bytes().all(|byte| byte.is_ascii_hexdigit()) && (has_digits || (separator == "@" && !text.is_empty()));
        let is_id = is_hex || (separator == "-" && text.len() == POD_SUFFIX_BYTES && group.ends_with(NUMBER));
        if !(has_digits || is_id) || is_code(earlier, word, rest) {
            group.extend([separator, text]);
        } else if separator != "." || !group.ends_with(NUMBER) {
            group.push_str(separator);
            push_without_numbers(text, is_id, &mut group);
        } else {
            // A duration may or may not have decimals.
            group.push_str(text.trim_start_matches(|letter: char| letter.is_ascii_digit()));
        }
        earlier = [word, earlier[0], earlier[1]];
    }
    group
}

fn is_code(earlier: [Word<'_>; 3], word: Word<'_>, rest: &str) -> bool {
    let previous = earlier[0];
    let is_upper_case = |text: &str| text.starts_with(char::is_uppercase) && !text.contains(char::is_lowercase);
    if is_any(run(rest.trim_start(), |byte| byte.is_ascii_alphabetic()), &UNITS) {
        return false;
    }
    let is_status = matches!(word.text.as_bytes(), [b'4' | b'5', b'0'..=b'9', b'0'..=b'9'])
        && (word.begins_clause
            || ends_with_any(previous.text, &BEFORE_STATUS)
            || (word.separator.starts_with(' ') && earlier.iter().any(|near| is_any(near.text, &NEAR_STATUS)))
            // As in `503 Service Unavailable`.
            || matches!(rest.as_bytes(), [b' ', b'A'..=b'Z', b'a'..=b'z', ..]));
    match word.separator {
        _ if is_status => true,
        // As in `ORA-00942:`.
        "-" => previous.begins_clause && is_upper_case(previous.text) && rest.starts_with(':'),
        // As in `SQLSTATE[HY000] [2002]`.
        "] [" if ends_with_any(earlier[1].text, &BEFORE_CODE) => true,
        _ if word.begins_clause && is_upper_case(word.text) => word.text.len() <= NAMED_CODE_BYTES_MAX,
        separator => {
            word.text.len() <= CODE_BYTES_MAX && ends_with_any(previous.text, &BEFORE_CODE) && !separator.contains(',')
        }
    }
}

/// A name such as `worker12` and a unit such as `30ms` keep their letters.
fn push_without_numbers(word: &str, is_id: bool, group: &mut String) {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let letters = word.trim_matches(is_digit);
    if is_id || letters.contains(is_digit) || word.starts_with("0x") {
        group.push(NUMBER);
    } else {
        group.extend(word.starts_with(is_digit).then_some(NUMBER));
        group.push_str(letters);
        group.extend(word.ends_with(is_digit).then_some(NUMBER));
    }
}
