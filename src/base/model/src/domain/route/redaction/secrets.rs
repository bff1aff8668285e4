//! Finds the secret that follows a name such as `password=` or `Bearer`, and tells it from a reason such as `token: expired`.

use super::quote::Quote;
use super::{ends_with_any, is_any, run};

/// What stands for a secret.
pub const SECRET: &str = "{secret}";

/// The endings of the names of secrets that people choose, and that can therefore be ordinary words.
const PASSWORD_NAMES: [&str; 6] = ["password", "passwd", "passphrase", "pass", "pwd", "secret"];

/// The endings of the names of generated secrets.
const TOKEN_NAMES: [&str; 11] = [
    "token",
    "key",
    "auth",
    "credential",
    "credentials",
    "signature",
    "sig",
    "session",
    "sessionid",
    "session_id",
    "authorization",
];

/// A password can be any word, so only these common ones are taken for a part of a reason.
const REASON_WORDS: [&str; 33] = [
    "access",
    "can't",
    "cannot",
    "connection",
    "context",
    "could",
    "does",
    "doesn't",
    "error",
    "expected",
    "failed",
    "field",
    "has",
    "invalid",
    "is",
    "length",
    "may",
    "missing",
    "must",
    "no",
    "not",
    "path",
    "permission",
    "rejected",
    "required",
    "rpc",
    "should",
    "size",
    "string",
    "than",
    "too",
    "unexpected",
    "value",
];

/// A longer word in lower case is more likely a token.
const PLAIN_BYTES_MAX: usize = 23;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Name {
    Password,
    Token,
    /// A scheme of the `Authorization` header.
    Scheme,
    Cookie,
}

/// Returns where a secret starts and ends in the text after a word, if that word announces one.
#[inline]
pub fn after(word: &str, rest: &str) -> Option<(usize, usize)> {
    let name = Name::of(word)?;
    let value = rest.trim_start_matches(['\\', '"', '\'']).trim_start_matches([' ', ':', '=', '>']);
    // The next element of a list can be the value of an option, and a form has a list of values for each name.
    let listed = value.strip_prefix(if word.starts_with('-') { ", " } else { "[" });
    let listed = listed.filter(|element| Quote::at(element).is_some() || element.starts_with(SECRET));
    let value = listed.unwrap_or(value);
    let separator = &rest[..rest.len() - value.len()];
    let is_assigned =
        separator.contains([':', '=']) || separator == ">" || (word.starts_with('-') && separator.ends_with(' '));
    let is_announced = is_assigned || (name == Name::Scheme && separator == " ");
    // A key on its own is more often that of a row or of a map.
    if value.starts_with(SECRET) || (word.eq_ignore_ascii_case("key") && separator != "=") {
        return None;
    }
    let length = match Quote::at(value) {
        _ if name == Name::Cookie && is_assigned && !is_wrapped_error(value) => value.len(),
        // A validator has a list of messages for each name.
        Some(_) if listed.is_some() && value.splitn(5, ' ').take(4).skip(1).any(|word| is_any(word, &REASON_WORDS)) => {
            0
        }
        Some(quote) if is_assigned || (name == Name::Password && separator == " ") => quote.length(value),
        _ if is_announced => unquoted_length(word, name, separator, value),
        _ => 0,
    };
    (length > 0).then_some((separator.len(), separator.len() + length))
}

fn unquoted_length(word: &str, name: Name, separator: &str, value: &str) -> usize {
    let is_space = |byte: u8| matches!(byte, b' ' | b'\n');
    let first = run(value, |byte| !is_space(byte) && (name == Name::Password || !b",;&\"".contains(&byte)));
    let second = value[first.len()..].strip_prefix(' ').map_or("", |rest| run(rest, |byte| !is_space(byte)));
    let is_header = ends_with_any(word, &["authorization"]) && first.starts_with(char::is_uppercase);
    if name != Name::Scheme && !second.is_empty() && (is_header || Name::of(first) == Some(Name::Scheme)) {
        return first.len() + 1 + second.len();
    }
    let is_reason = match name {
        _ if !separator.ends_with(' ') || separator.contains('=') || word.starts_with('-') => false,
        _ if is_error_code(first) => true,
        Name::Password if ends_with_any(first, &["Exception:", "Error:"]) => true,
        Name::Password => {
            (is_plain(first) && first.ends_with(':')) || (!second.is_empty() && is_any(first, &REASON_WORDS))
        }
        _ if is_wrapped_error(value) => true,
        // As in `JWT expired`.
        _ if is_plain(second)
            && !second.is_empty()
            && first.len() <= 8
            && first.bytes().all(|byte| byte.is_ascii_uppercase()) =>
        {
            true
        }
        _ => is_plain(first.trim_end_matches(['.', ')'])),
    };
    if is_reason { 0 } else { first.trim_end_matches([',', ';']).len() }
}

/// Go begins the text of a cause with the name of its package or type, as in `x509: `.
fn is_wrapped_error(text: &str) -> bool {
    let name = run(text, |byte| byte.is_ascii_alphanumeric() || byte == b'/');
    text[name.len()..].starts_with(": ") && name.starts_with(char::is_alphabetic) && name.len() <= PLAIN_BYTES_MAX
}

fn is_plain(word: &str) -> bool {
    let mut letters = word.trim_end_matches(':').chars();
    word.len() <= PLAIN_BYTES_MAX
        && letters.next().is_none_or(char::is_alphabetic)
        && letters.all(|letter| letter.is_lowercase() || letter == '\'' || letter == '/')
}

/// Recognizes `EOF`, `ECONNRESET` and a failing HTTP status.
fn is_error_code(word: &str) -> bool {
    match word.trim_end_matches([':', ',', '.']).as_bytes() {
        [b'4' | b'5', b'0'..=b'9', b'0'..=b'9'] | b"HTTP" => true,
        [b'E', rest @ ..] => (2..=12).contains(&rest.len()) && rest.iter().all(u8::is_ascii_uppercase),
        _ => false,
    }
}

impl Name {
    #[inline]
    fn of(word: &str) -> Option<Name> {
        let stem = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let stem = stem.strip_suffix("_confirmation").unwrap_or(stem);
        match stem {
            "-u" => Some(Name::Password),
            _ if stem.len() < "key".len() => None,
            _ if ends_with_any(stem, &PASSWORD_NAMES) => Some(Name::Password),
            _ if ends_with_any(word, &TOKEN_NAMES) => Some(Name::Token),
            _ if is_any(word, &["bearer", "basic"]) => Some(Name::Scheme),
            _ if ends_with_any(word, &["cookie"]) => Some(Name::Cookie),
            _ => None,
        }
    }
}
