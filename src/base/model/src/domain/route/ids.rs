//! Finds the ID in a segment of a raw path.

use super::randomness::{LETTERS_BYTES_MIN, MIXED_BYTES_MIN, is_random, is_random_code};
use percent_encoding::percent_decode;
use std::borrow::Cow;
use std::ops::Range;

/// An abbreviated Git hash. Shorter hexadecimal texts may be words, such as `b2b`.
const HEX_BYTES_MIN: usize = 7;

/// No word has this many hexadecimal digits in a row. A MAC address has exactly as many.
const HASH_BYTES_MIN: usize = 12;

/// Shorter numbers beside a word are often part of a name, such as `top-100` or `x509`.
const NUMBER_DIGITS_MIN: usize = 4;

/// The longest extension that is kept after an ID, without its dot.
const EXTENSION_BYTES_MAX: usize = 5;

/// No name is this long. The limit also bounds the work for a segment.
const NAME_BYTES_MAX: usize = 1024;

/// A number after one of these names a version or a standard.
const STANDARDS: [&str; 14] =
    ["v", "aes", "covid", "curve", "ed", "ieee", "iso", "pkcs", "rfc", "rsa", "sha", "tls", "utf", "windows"];

/// `icon@2x.png` is a file, but has the form of an email address.
const FILE_EXTENSIONS: [&str; 10] = ["avif", "css", "gif", "jpeg", "jpg", "js", "png", "svg", "tgz", "webp"];

/// The classes of bytes, as bits. Hyphens and underscores count as lower case.
const LOWER: u8 = 1;
const UPPER: u8 = 2;
const DIGIT: u8 = 4;
const OTHER: u8 = 8;
const WORD: u8 = LOWER | UPPER;
const LOWER_AND_DIGIT: u8 = LOWER | DIGIT;

static CLASSES: [u8; 256] = {
    let mut classes = [OTHER; 256];
    let mut byte = 0;
    while byte < classes.len() {
        classes[byte] = match byte as u8 {
            b'a'..=b'z' | b'_' | b'-' => LOWER,
            b'A'..=b'Z' => UPPER,
            b'0'..=b'9' => DIGIT,
            _ => OTHER,
        };
        byte += 1;
    }
    classes
};

/// Returns the bytes of a segment that are an ID. An extension, a `:verb`, and the name in `name=ID` or `Name(ID)` are not part of it.
#[inline]
pub fn find(segment: &str) -> Option<Range<usize>> {
    // Most segments are short words or numbers, which one pass shows.
    match segment.bytes().fold(0, |classes, byte| classes | CLASSES[usize::from(byte)]) {
        DIGIT => Some(0..segment.len()),
        LOWER if segment.len() < LETTERS_BYTES_MIN => None,
        LOWER if segment.len() <= NAME_BYTES_MAX => has_random_word(segment).then_some(0..segment.len()),
        WORD if segment.len() < MIXED_BYTES_MIN => None,
        LOWER_AND_DIGIT if segment.len() <= NUMBER_DIGITS_MIN && segment.as_bytes()[0].is_ascii_lowercase() => None,
        _ => find_by_rules(segment),
    }
}

/// The only rule that can apply to lower-case words, such as `notification-settings`.
fn has_random_word(segment: &str) -> bool {
    segment.as_bytes().split(|byte| !byte.is_ascii_lowercase()).any(is_random)
}

fn find_by_rules(segment: &str) -> Option<Range<usize>> {
    if segment.len() > NAME_BYTES_MAX || is_hex(segment.as_bytes()) {
        return Some(0..segment.len());
    }
    let is_name =
        |name: &str| !name.is_empty() && !is_placeholder(name) && !is_address(&decoded(name)) && !is_id(&decoded(name));
    if let Some((name, key)) = segment.strip_suffix(')').and_then(|call| call.split_once('('))
        && is_name(name)
    {
        return (key.starts_with('\'') || !is_name(key) && !key.is_empty() && !is_placeholder(key))
            .then(|| name.len() + 1..segment.len() - 1);
    }
    if is_address(&decoded(segment)) {
        return Some(0..before_verb(segment).len());
    }
    if is_placeholder(segment) {
        // Raw paths have brackets too, around GUIDs and sessions, or in JSON.
        let is_token = |part: &[u8]| part.len() >= HASH_BYTES_MIN && (is_hex(part) || is_random(part));
        return segment
            .as_bytes()
            .split(|byte| !byte.is_ascii_alphanumeric())
            .any(is_token)
            .then_some(0..segment.len());
    }
    if let Some((name, value)) = segment.split_once('=')
        && is_name(name)
        && !value.trim_matches('=').is_empty()
    {
        return Some(name.len() + 1..segment.len());
    }
    let stem = before_extension(before_verb(segment));
    is_id(&decoded(stem)).then_some(0..stem.len())
}

/// Returns whether a segment is, or is a part of, a parameter in the syntax of any framework.
pub fn is_placeholder(segment: &str) -> bool {
    let is_phone_number = matches!(segment.as_bytes(), [b'(', b'0'..=b'9' | b'+', .., b'0'..=b'9']);
    (segment.starts_with([':', '<', '[', '(', '*']) && !is_phone_number) || segment.contains(['{', ']', '\\'])
}

/// Decodes twice, because clients encode parameters that are encoded already.
pub fn decoded(text: &str) -> Cow<'_, [u8]> {
    match percent_decode(text.as_bytes()).into() {
        Cow::Owned(once) => percent_decode(&once).collect(),
        unchanged => unchanged,
    }
}

fn before_verb(segment: &str) -> &str {
    let is_verb = |verb: &str| {
        verb.len() > 2 && verb.bytes().all(|byte| byte.is_ascii_alphabetic()) && !is_random(verb.as_bytes())
    };
    segment.rsplit_once(':').filter(|(_, verb)| is_verb(verb)).map_or(segment, |(stem, _)| stem)
}

fn before_extension(segment: &str) -> &str {
    let is_extension = |text: &str| {
        text.len() <= EXTENSION_BYTES_MAX
            && text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    segment.rsplit_once('.').filter(|(_, extension)| is_extension(extension)).map_or(segment, |(stem, _)| stem)
}

/// Returns whether a text has an email address or `user:password@host`, unlike `@scope` or `react@18.2.0`.
pub fn is_address(text: &[u8]) -> bool {
    let Some(at) = text.iter().rposition(|byte| *byte == b'@').filter(|at| *at > 0) else { return false };
    let (user, host) = text.split_at(at);
    let top_level = host.split(|byte| *byte == b'.').skip(1).last();
    let is_domain = |name: &[u8]| name.len() > 1 && name[0].is_ascii_alphabetic() && !is_any(name, &FILE_EXTENSIONS);
    let has_password = user[1..].contains(&b':') && !user.windows(2).any(|pair| pair == b"::");
    !matches!(user, [.., b'}' | b']' | b'+' | b'^' | b'>']) && (has_password || top_level.is_some_and(is_domain))
}

fn is_id(text: &[u8]) -> bool {
    let parts = || text.split(|byte| !byte.is_ascii_alphanumeric());
    if text.is_ascii() && !text.iter().any(u8::is_ascii_alphabetic) {
        // A number, a date, a phone number or an IP address.
        return text.iter().any(u8::is_ascii_digit) && !is_version(text);
    }
    // Base64 has hyphens and underscores within its tokens.
    let is_token = || text.is_ascii() && text.iter().any(u8::is_ascii_uppercase) && is_random(text);
    let has_hash =
        || text.split(|byte| !byte.is_ascii_hexdigit()).any(|run| run.len() >= HASH_BYTES_MIN && is_hex(run));
    // An encoded query, or the padding of Base64.
    text.contains(&b'=')
        || has_hash()
        || is_hex(text)
        || is_random_code(text)
        || is_key(text)
        || has_serial_number(text)
        || parts().any(|part| is_hex(part) || is_random(part))
        || is_token()
}

/// `1.2` or `1.20.3`.
fn is_version(text: &[u8]) -> bool {
    let mut numbers = text.split(|byte| *byte == b'.');
    (2..=3).contains(&numbers.clone().count())
        && numbers.all(|number| (1..=3).contains(&number.len()) && number.iter().all(u8::is_ascii_digit))
}

/// Also with separators, as in a UUID, a MAC address or an IPv6 address.
pub fn is_hex(text: &[u8]) -> bool {
    let is_separator = |byte: &u8| matches!(byte, b'-' | b':') && text.len() > HASH_BYTES_MIN;
    text.len() >= HEX_BYTES_MIN
        && text.iter().all(|byte| byte.is_ascii_hexdigit() || is_separator(byte))
        && text.iter().any(u8::is_ascii_digit)
        && text != b"ed25519"
}

/// Returns whether a text has a long number, as in `user_10230`.
fn has_serial_number(text: &[u8]) -> bool {
    let mut before: &[u8] = &[];
    text.chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit()).any(|chunk| {
        let before = std::mem::replace(&mut before, chunk);
        let word = before.rsplit(|byte| !byte.is_ascii_alphabetic()).find(|word| !word.is_empty()).unwrap_or_default();
        let digits_min = match before {
            // As in `win2019`.
            [.., b'a'..=b'z'] => NUMBER_DIGITS_MIN + 1,
            _ => NUMBER_DIGITS_MIN,
        };
        chunk[0].is_ascii_digit() && chunk.len() >= digits_min && !is_any(word, &STANDARDS)
    })
}

/// Returns whether a text is a key such as `PROJ-7`.
fn is_key(text: &[u8]) -> bool {
    let digits = text.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let [prefix @ .., b'-'] = &text[..text.len() - digits] else { return false };
    digits > 0
        && matches!(prefix, [b'A'..=b'Z', _, ..])
        && !prefix.iter().any(u8::is_ascii_lowercase)
        && !is_any(prefix, &STANDARDS)
}

fn is_any(text: &[u8], words: &[&str]) -> bool {
    words.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortcuts_agree_with_the_rules() {
        let parts = ["", "-", "_", "7", "v2", "Id", "deadbeefcafe", "notification", "qzxkvbjwpfmgxqzt"];
        for first in parts {
            for second in parts {
                for segment in parts.map(|third| [first, second, third].concat()) {
                    assert_eq!(find(&segment), find_by_rules(&segment), "{segment}");
                }
            }
        }
    }
}
