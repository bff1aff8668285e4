//! Decides which redacted messages describe the same error. Statuses and error codes tell errors apart, and other numbers and IDs do not.

use super::super::url::ID;
use super::{ends_with_any, run};

/// What stands for a number or an ID.
const NUMBER: char = '#';

/// A number after a word with one of these endings is a code.
const BEFORE_CODE: [&str; 8] = ["code", "errno", "error", "exception", "http", "signal", "sqlstate", "status"];

/// The same for a number that can be a failing HTTP status.
const BEFORE_STATUS: [&str; 6] = ["got", "received", "responded", "response", "returned", "with"];

/// SQLSTATE and the codes of MySQL and SQL Server have no more characters.
const CODE_BYTES_MAX: usize = 5;

/// Returns a redacted message with `#` for its IDs and numbers, apart from statuses and error codes.
pub fn error_group(message: &str) -> String {
    let message = message.replace(ID, "0");
    let mut group = String::with_capacity(message.len());
    let mut previous = "";
    let mut rest = message.as_str();
    while !rest.is_empty() {
        let separator = run(rest, |byte| !byte.is_ascii_alphanumeric());
        let word = run(&rest[separator.len()..], |byte| byte.is_ascii_alphanumeric());
        rest = &rest[separator.len() + word.len()..];
        let has_digits = word.bytes().any(|byte| byte.is_ascii_digit());
        // Java writes the hash of an object after `@`.
        let is_hex =
            word.bytes().all(|byte| byte.is_ascii_hexdigit()) && (has_digits || (separator == "@" && !word.is_empty()));
        if !(has_digits || is_hex) || is_code(previous, separator, word, rest) {
            group.extend([separator, word]);
        } else if separator != "." || !group.ends_with(NUMBER) {
            group.push_str(separator);
            push_without_numbers(word, is_hex, &mut group);
        } else {
            // A duration may or may not have decimals.
            group.push_str(word.trim_start_matches(|letter: char| letter.is_ascii_digit()));
        }
        previous = word;
    }
    group
}

fn is_code(previous: &str, separator: &str, word: &str, rest: &str) -> bool {
    let begins_clause = previous.is_empty() || separator.contains(':') && separator.contains(' ');
    let is_upper_case = |text: &str| !text.bytes().any(|byte| byte.is_ascii_lowercase());
    match word.as_bytes() {
        [b'4' | b'5', b'0'..=b'9', b'0'..=b'9'] if begins_clause || ends_with_any(previous, &BEFORE_STATUS) => true,
        // `503 Service Unavailable`.
        [b'4' | b'5', b'0'..=b'9', b'0'..=b'9'] if matches!(rest.as_bytes(), [b' ', b'A'..=b'Z', b'a'..=b'z', ..]) => {
            true
        }
        // `ORA-00942:`.
        _ if separator == "-" && is_upper_case(previous) => {
            rest.starts_with(':') && previous.starts_with(char::is_alphabetic)
        }
        // `E11000`, and `P2002`.
        [b'A'..=b'Z', ..] if begins_clause && is_upper_case(word) => word.len() <= CODE_BYTES_MAX + 1,
        _ => word.len() <= CODE_BYTES_MAX && ends_with_any(previous, &BEFORE_CODE) && !separator.contains(','),
    }
}

/// A name such as `worker12` and a unit such as `30ms` keep their letters.
fn push_without_numbers(word: &str, is_hex: bool, group: &mut String) {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let letters = word.trim_matches(is_digit);
    if is_hex || letters.contains(is_digit) || word.starts_with("0x") {
        group.push(NUMBER);
    } else {
        group.extend(word.starts_with(is_digit).then_some(NUMBER));
        group.push_str(letters);
        group.extend(word.ends_with(is_digit).then_some(NUMBER));
    }
}
