//! Removes credentials, tokens, queries and addresses from an error message.
//!
//! URLs and paths follow the rules for route names. The rules for other words are milder, because codes such as `ORA-00942` and
//! `ECONNREFUSED` are what a reader needs. No rule can recognize a name or a weak password in free text.

use super::ids::{decoded, is_address, is_hex};
use super::randomness::is_random;
use super::url::{ID, SHORT_NUMBER_DIGITS_MAX, Url};
use std::net::Ipv4Addr;

const MESSAGE_BYTES_MAX: usize = 256;

/// No more of a message is read, which bounds the work for it.
const READ_BYTES_MAX: usize = 1024;

const SECRET: &str = "{secret}";

/// Shorter random texts are more often the names of libraries, such as `psycopg2`.
const TOKEN_BYTES_MIN: usize = 12;
const BASE64_BYTES_MIN: usize = 20;

/// A number in groups with this many digits may be that of a card, an account or a phone. A date has fewer.
const GROUPED_DIGITS_MIN: usize = 9;

const TOKEN_PREFIXES: [&str; 9] = ["eyJ", "AKIA", "ASIA", "ghp_", "glpat-", "sk-", "sk_", "whsec_", "xox"];

/// The endings of names whose values are always removed.
const PASSWORD_NAMES: [&str; 6] = ["password", "passwd", "passphrase", "pass", "pwd", "secret"];

/// After these names, a colon can also begin a reason, as in `invalid token: expired`.
const TOKEN_NAMES: [&str; 12] = [
    "token",
    "apikey",
    "accesskey",
    "secretkey",
    "_key",
    "-key",
    "credential",
    "credentials",
    "signature",
    "session",
    "sessionid",
    "authorization",
];

const QUOTES: [char; 3] = ['"', '\'', '`'];

/// Returns a message as one line of at most 256 bytes, with `{id}` or `{secret}` in place of what must not be stored.
pub fn redact(message: &str) -> String {
    let line = one_line(without_traceback(message));
    let mut redacted = String::with_capacity(line.len());
    let mut rest = line.as_str();
    let mut is_sql = false;
    while !rest.is_empty() && redacted.len() < MESSAGE_BYTES_MAX {
        is_sql |= begins_sql(rest);
        let length =
            if is_sql && (rest.starts_with('\'') || (rest.starts_with('"') && redacted.trim_end().ends_with('='))) {
                redacted.push('?');
                quoted_length(rest)
            } else {
                push_next(rest, &mut redacted)
            };
        rest = &rest[length..];
    }
    redacted.truncate(redacted[..redacted.floor_char_boundary(MESSAGE_BYTES_MAX)].trim_end().len());
    redacted
}

/// Python writes the exception after its frames, where the limit would cut it off.
fn without_traceback(message: &str) -> &str {
    let Some(frames) = message.strip_prefix("Traceback (most recent call last):") else { return message };
    let last_frame = frames.rsplit("\n  File ").next().unwrap_or_default();
    last_frame.lines().skip(1).find(|line| line.starts_with(char::is_alphabetic)).unwrap_or(message)
}

/// Removes the color codes of terminals, which would hide the names of secrets.
fn without_colors(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let first = parts.next();
    let rest = parts.map(|part| {
        part.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == ';')
            .strip_prefix('m')
            .unwrap_or(part)
    });
    first.into_iter().chain(rest).collect()
}

/// Drops the word that the limit cuts, because a part of a secret may not look like one.
fn one_line(message: &str) -> String {
    let is_invisible =
        |letter| matches!(letter, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut start = &message[..message.floor_char_boundary(READ_BYTES_MAX)];
    if start.len() < message.len() {
        let whole = start.trim_end_matches(|letter: char| letter.is_ascii_graphic() && letter != ',');
        start = if whole.is_empty() { start } else { whole };
    }
    let start = without_colors(start).replace("\\u0040", "@");
    let words = start.split(|letter: char| letter.is_whitespace() || letter.is_control() || is_invisible(letter));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Appends what remains of the first item of a text, and returns the length of that item.
fn push_next(text: &str, out: &mut String) -> usize {
    let word = run(text, |letter| letter.is_ascii_alphanumeric() || "_-.%+".contains(letter)).trim_end_matches('.');
    let link =
        run(text, |letter| !" \"<>".contains(letter)).trim_end_matches(['\'', '`', ')', ']', ',', '.', ':', ';']);
    if text.starts_with("-----BEGIN") {
        out.push_str(SECRET);
        return text.len();
    }
    if link.starts_with(['?', '&']) && link.contains('=') {
        return link.len();
    }
    if link.starts_with('/') || (!word.is_empty() && text[word.len()..].starts_with("://")) {
        // A password can have any character, so everything before the last `@` goes.
        let after_password =
            link[word.len()..].strip_prefix("://").and_then(|rest| rest.split('?').next()?.rsplit_once('@'));
        let after_password =
            after_password.filter(|(start, _)| start.split('/').next().is_some_and(|user| user.contains('@')));
        let shortened = after_password.map(|(_, rest)| format!("{word}://{rest}"));
        let url = Url::parse(shortened.as_deref().unwrap_or(link));
        url.push_origin(out);
        url.push_path_without_ids(out);
        return link.len();
    }
    if let Some(length) = id_length(text, word) {
        out.push_str(ID);
        return length;
    }
    if let Some((start, end)) = secret_after(word, &text[word.len()..]) {
        out.extend([&text[..word.len() + start], SECRET]);
        return word.len() + end;
    }
    let length = word.len().max(text.ceil_char_boundary(1));
    out.push_str(&text[..length]);
    length
}

/// Returns the length of the address, token or long number with which a text begins. `word` is its first word.
fn id_length(text: &str, word: &str) -> Option<usize> {
    // Chinese and Japanese have no spaces around an address.
    let address =
        run(text, |letter| letter.len_utf8() < 3 && !" \"'`<>()[]{},;=/".contains(letter)).trim_end_matches(['.', ':']);
    // A name such as O'Brien has an apostrophe.
    let rest = text[address.len()..]
        .strip_prefix('\'')
        .filter(|_| address.ends_with(char::is_alphabetic) && !address.contains(['@', '%']));
    let address = &text[..address.len()
        + rest.map_or(0, |rest| 1 + run(rest, |letter| letter.is_alphanumeric() || "@.-".contains(letter)).len())];
    if address.contains(['@', '%']) && is_address(&decoded(address)) {
        return Some(address.len());
    }
    if let Ok(ip) = word.parse::<Ipv4Addr>() {
        return (!ip.is_private() && !ip.is_loopback() && !ip.is_unspecified()).then_some(word.len());
    }
    let base64 = run(text, |letter| letter.is_ascii_alphanumeric() || "+/_-".contains(letter));
    if base64.len() >= BASE64_BYTES_MIN && base64.contains(char::is_uppercase) && is_token(base64) {
        return Some(base64.len().max(word.len()));
    }
    let has_prefix = TOKEN_PREFIXES.iter().any(|prefix| word.starts_with(prefix));
    if word.len() >= TOKEN_BYTES_MIN && (has_prefix || is_hex(word.as_bytes())) {
        return Some(word.len());
    }
    let number =
        run(text, |letter| letter.is_ascii_digit() || "+- ".contains(letter)).trim_end_matches(['+', '-', ' ']);
    let is_time = text[number.len()..].strip_prefix(':').is_some_and(|rest| rest.starts_with(char::is_numeric));
    if !word.is_empty() && !is_time && number.bytes().filter(u8::is_ascii_digit).count() >= GROUPED_DIGITS_MIN {
        return Some(number.len().max(word.len()));
    }
    word.split(|letter: char| !letter.is_ascii_alphanumeric()).any(is_token).then_some(word.len())
}

fn is_token(part: &str) -> bool {
    if part.bytes().all(|byte| byte.is_ascii_digit()) {
        return part.len() > SHORT_NUMBER_DIGITS_MAX;
    }
    let is_name = part.ends_with("Error")
        || part.ends_with("Exception")
        || part.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'_'));
    part.len() >= TOKEN_BYTES_MIN && !is_name && (is_hex(part.as_bytes()) || is_random(part.as_bytes()))
}

/// Returns where a secret starts and ends in the text after a word, if that word announces one.
fn secret_after(word: &str, rest: &str) -> Option<(usize, usize)> {
    let name = word.to_ascii_lowercase();
    let stem = name.trim_end_matches("_confirmation").trim_end_matches(char::is_numeric);
    let is_password = PASSWORD_NAMES.iter().any(|end| stem.ends_with(end)) || name == "-u";
    let is_cookie = name.ends_with("cookie");
    if !(is_password || is_cookie || is_scheme(&name) || TOKEN_NAMES.iter().any(|end| name.ends_with(end))) {
        return None;
    }
    let value = rest.trim_start_matches(['\\', '"', '\'']).trim_start_matches([' ', ':', '=', '>']);
    let separator = &rest[..rest.len() - value.len()];
    let is_assigned = separator.contains([':', '=']) || separator == ">" || (name.starts_with('-') && separator == " ");
    let bare =
        run(value, |letter| letter != ' ' && (is_password || !",;&".contains(letter))).trim_end_matches([',', ';']);
    let is_prose = separator.ends_with(' ') && is_plain(bare.trim_end_matches(['.', ':', ')']));
    let length = if is_cookie && is_assigned {
        value.len()
    } else if value.trim_start_matches('\\').starts_with(QUOTES) && (is_assigned || is_password) {
        quoted_length(value)
    } else if is_assigned
        && (is_scheme(&bare.to_ascii_lowercase())
            || (name.ends_with("authorization") && bare.starts_with(char::is_uppercase)))
    {
        bare.len()
            + value[bare.len()..].strip_prefix(' ').map_or(0, |token| 1 + run(token, |letter| letter != ' ').len())
    } else if value.starts_with(SECRET) {
        0
    } else if (is_assigned && is_password) || (!is_prose && (is_assigned || (is_scheme(&name) && separator == " "))) {
        bare.len()
    } else {
        0
    };
    (length > 0).then_some((separator.len(), separator.len() + length))
}

/// Returns whether a word in lower case is a scheme of the `Authorization` header.
fn is_scheme(word: &str) -> bool {
    matches!(word, "bearer" | "basic")
}

fn is_plain(word: &str) -> bool {
    word.len() < 2 * TOKEN_BYTES_MIN && word.chars().skip(1).all(char::is_lowercase)
}

/// Returns the length of a quoted text. An unclosed one has no end.
fn quoted_length(text: &str) -> usize {
    let quote = &text[..=run(text, |letter| letter == '\\').len()];
    let mut ends = text.match_indices(quote).skip(1).filter(|(at, _)| !text[..*at].ends_with('\\'));
    ends.next().map_or(text.len(), |(at, _)| at + quote.len())
}

fn begins_sql(text: &str) -> bool {
    [("select ", " from "), ("update ", " set "), ("insert ", " into "), ("delete ", " from ")].iter().any(
        |(verb, clause)| {
            text.get(..verb.len()).is_some_and(|start| start.eq_ignore_ascii_case(verb))
                && text.to_ascii_lowercase().contains(clause)
        },
    )
}

/// Returns the longest start of a text whose letters all fit.
fn run(text: &str, fits: impl Fn(char) -> bool) -> &str {
    &text[..text.len() - text.trim_start_matches(fits).len()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_explains_a_failure_stays() {
        for message in [
            "RuntimeError: signing key has expired",
            "psycopg2.OperationalError: password authentication failed for user \"shop\"",
            "connect ECONNREFUSED 10.0.3.7:5432",
            "ORA-00942: table or view does not exist; SQLSTATE[42S02], E11000, ERR_TLS_CERT_ALTNAME_INVALID",
            "org.postgresql.util.PSQLException: timed out after 30000ms at 2026-11-22 20:15:03",
            "HTTPSConnectionPool(host='bank', port=443): Read timed out. (read timeout=0.5)",
            "invalid token: expired, Bearer token missing, Unexpected token '<'",
            "read tcp: i/o timeout in /app/src/orders.py",
            "データベースに接続できません",
        ] {
            assert_eq!(redact(message), message);
        }
    }

    #[test]
    fn secrets_go_and_a_second_pass_changes_nothing() {
        for (message, expected) in [
            ("cannot reach postgres://shop:p(a,s/s@db:5432/shop?ssl=1.", "cannot reach postgres://db:5432/shop."),
            (
                "Get \"https://api.example.com/users/4711?key=abc\": EOF",
                "Get \"https://api.example.com/users/{id}\": EOF",
            ),
            ("dial shop:hunter2@tcp(db)", "dial {id}(db)"),
            (
                "Key (email)=(jörg.b@example.com) exists, as does a%40example.org.",
                "Key (email)=({id}) exists, as does {id}.",
            ),
            ("Server=db;Password=hun;ter failed", "Server=db;Password={secret} failed"),
            (
                r#"{"password": "two \" words", "api_key":"x","n":1}"#,
                r#"{"password": {secret}, "api_key":{secret},"n":1}"#,
            ),
            (r#"{\"secret\":\"two words\"}"#, r#"{\"secret\":{secret}}"#),
            ("Authorization: Bearer abcdef was refused", "Authorization: {secret} was refused"),
            (
                "sent Basic YTpi, token=abc and Cookie: a=1; b=2",
                "sent Basic {secret}, token={secret} and Cookie: {secret}",
            ),
            ("jwt eyJhbGciOiJIUzI1NiJ9.e30.abc is bad", "jwt {id} is bad"),
            ("x7Kp2Qw9Lm4Zt8Rb or qJ8lrXUt/K7MzQNG/bPxRfiCY0w", "{id} or {id}"),
            ("order 550e8400-e29b-41d4-a716-446655440000 of 203.0.113.9", "order {id} of {id}"),
            ("card 4111 1111 1111 1111 declined, call +49 30 1234567", "card {id} declined, call {id}"),
            ("postgres://app:Summer@home/24@db/shop", "postgres://db/shop"),
            ("Authorization: ApiKey hunter2 failed", "Authorization: {secret} failed"),
            ("password_confirmation=a password1=b", "password_confirmation={secret} password1={secret}"),
            ("mysql --password hunter2; curl -u ann:abc", "mysql --password {secret}; curl -u {secret}"),
            ("<password>hunter2</password>", "<password>{secret}"),
            ("\u{1b}[1mpassword\u{1b}[0;31m=hunter2", "password={secret}"),
            ("sean.o'brien@example.com, 'ann\\u0040example.com'", "{id}, '{id}'"),
            ("/s?q=a b&code=abc", "/s b"),
            ("SELECT \"a\" FROM b WHERE c=\"Paris\"", "SELECT \"a\" FROM b WHERE c=?"),
            ("Traceback (most recent call last):\n  File \"a.py\"\n    sign()\nKeyError: 'a'\n", "KeyError: 'a'"),
            ("in search?q=private", "in search"),
            ("SELECT * FROM users WHERE name = 'Ann' failed", "SELECT * FROM users WHERE name = ? failed"),
            ("bad key -----BEGIN PRIVATE KEY-----\nabc", "bad key {secret}"),
            (" two\r\n\tlines\u{202e}\0", "two lines"),
        ] {
            assert_eq!([redact(message), redact(expected)], [expected; 2]);
        }
    }

    proptest! {
        #[test]
        fn any_text_becomes_a_short_line(text in r#"(password|token|Bearer|select |from |://|[ -/:-@\\a1é語\n]){0,600}"#) {
            let redacted = redact(&text);
            prop_assert!(redacted.len() <= MESSAGE_BYTES_MAX && !redacted.contains(char::is_control));
        }
    }
}
