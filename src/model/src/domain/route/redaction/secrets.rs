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

/// These words rarely follow the first word of a reason, but often follow a value.
const AFTER_VALUE: [&str; 14] =
    ["and", "at", "does", "failed", "for", "from", "in", "is", "on", "rejected", "to", "was", "were", "with"];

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
    let separator = &rest[..rest.len() - value.len()];
    let is_assigned = separator.contains([':', '=']) || separator == ">" || (word.starts_with('-') && separator == " ");
    let is_announced = is_assigned || (name == Name::Scheme && separator == " ");
    // A key on its own is more often that of a row or of a map.
    if value.starts_with(SECRET) || (word.eq_ignore_ascii_case("key") && separator != "=") {
        return None;
    }
    let length = match Quote::at(value) {
        _ if name == Name::Cookie && is_assigned => value.len(),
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
        Name::Password => {
            let continues = !second.is_empty() && !second.ends_with(':') && !second.contains('=');
            is_plain(first) && (first.ends_with(':') || (continues && !is_any(second, &AFTER_VALUE)))
        }
        _ => is_plain(first.trim_end_matches(['.', ')'])),
    };
    if is_reason { 0 } else { first.trim_end_matches([',', ';']).len() }
}

fn is_plain(word: &str) -> bool {
    let mut letters = word.trim_end_matches(':').chars();
    word.len() <= PLAIN_BYTES_MAX
        && letters.next().is_none_or(char::is_alphabetic)
        && letters.all(|letter| letter.is_lowercase() || letter == '\'')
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
