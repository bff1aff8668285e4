//! Tells random tokens from names, by a likelihood ratio.
//!
//! A text has a cost in bits as a name, which consists of words, acronyms and numbers, and another as a string of random characters.
//! `GetOpenOrdersV2` is much cheaper as a name, and `x7Kp2Qw9Lm4Zt8Rb` as a random string.

use std::ops::Range;

/// The row for the start of a word, and the column for its end.
const BOUNDARY: usize = 26;

/// The bits that a letter costs after another one: the negative logarithm of the pair's frequency in the distinct words of Hourmark's
/// manual, with one added to each count, rounded, and at most 11. Changing a number changes the names of routes.
#[rustfmt::skip]
const PAIR_BITS: [[u8; 27]; 27] = [
    [10,  5,  4,  4,  9,  6,  5, 10,  5,  9,  6,  3,  5,  3, 10,  5, 11,  3,  4,  3,  6,  6,  7,  8,  6,  9,  6], // a
    [ 3,  7,  7,  8,  3,  7,  8,  8,  4,  6,  8,  3,  6,  8,  3,  8,  7,  4,  5,  7,  3,  8,  8,  8,  5,  8,  4], // b
    [ 3, 10,  5, 10,  3,  9, 10,  3,  5, 10,  4,  4,  9, 10,  2,  8, 10,  4,  6,  3,  5, 10, 10, 10,  6, 10,  5], // c
    [ 5,  8, 10,  6,  2,  8,  6, 10,  3,  9,  8,  6,  7,  9,  5,  9, 10,  6,  4,  8,  5,  7,  8, 10,  6, 10,  1], // d
    [ 4,  8,  4,  3,  6,  7,  6,  9,  7,  8, 10,  5,  5,  3,  9,  6,  7,  3,  3,  5,  8,  6,  7,  5,  9, 11,  3], // e
    [ 4,  8,  8,  8,  3,  4,  8,  9,  2,  9,  6,  4,  7,  9,  3,  8,  9,  4,  5,  4,  4,  9,  8,  9,  6,  9,  4], // f
    [ 4,  8,  8,  9,  3,  8,  5,  4,  4,  9,  9,  7,  6,  5,  5,  9,  9,  4,  5,  7,  5,  9,  9,  9,  9,  7,  2], // g
    [ 3,  6,  9,  7,  2,  8,  9,  8,  3,  9,  9,  8,  6,  8,  3,  8,  9,  5,  6,  5,  5,  9,  9,  9,  7,  8,  3], // h
    [ 5,  6,  4,  5,  5,  5,  5, 10,  9, 11,  8,  4,  5,  2,  3,  6,  9,  5,  4,  4,  9,  5, 11,  7, 11,  6,  7], // i
    [ 3,  6,  6,  6,  2,  6,  6,  6,  5,  6,  6,  6,  5,  6,  2,  6,  5,  6,  3,  5,  5,  5,  6,  6,  6,  6,  6], // j
    [ 4,  6,  6,  5,  2,  7,  7,  7,  4,  8,  8,  5,  7,  4,  5,  6,  7,  8,  3,  6,  5,  8,  7,  8,  6,  8,  2], // k
    [ 3,  9,  8,  5,  2,  7,  9,  9,  3, 10, 10,  3,  8,  9,  3,  7, 10,  9,  5,  5,  5,  7,  9, 10,  4, 10,  3], // l
    [ 2,  5,  7,  7,  2,  9,  9,  9,  3,  8,  8,  7,  5,  7,  4,  3,  8,  9,  5,  7,  5,  8,  9,  9,  8,  9,  4], // m
    [ 4,  9,  4,  4,  3,  6,  3,  9,  5, 11,  6,  7,  8,  6,  5,  8, 11,  7,  3,  3,  6,  6, 10, 10,  7, 10,  3], // n
    [ 6,  7,  5,  5,  8,  7,  6, 11,  6,  9,  6,  4,  4,  2,  5,  5, 11,  3,  5,  4,  3,  5,  4,  8,  8, 11,  5], // o
    [ 3,  9,  8,  7,  3,  9,  7,  7,  5, 10,  8,  3,  8,  9,  3,  4, 10,  3,  5,  4,  5, 10, 10,  9,  6, 10,  4], // p
    [ 6,  6,  6,  6,  6,  6,  6,  6,  6,  6,  6,  5,  6,  6,  6,  6,  6,  5,  6,  5,  1,  6,  5,  6,  6,  6,  5], // q
    [ 3,  8,  6,  6,  2,  7,  6, 10,  3, 11,  5,  6,  5,  6,  4,  8, 10,  5,  4,  4,  5,  6,  8, 11,  6, 11,  3], // r
    [ 6, 11,  5,  9,  3,  9, 11,  5,  4, 11,  7,  6,  8,  8,  5,  5,  9,  9,  5,  3,  5,  8,  8, 11,  7, 11,  1], // s
    [ 4,  8,  6,  7,  2,  8, 10,  4,  3, 11, 11,  6,  8,  9,  4,  8, 10,  4,  4,  6,  6, 10,  8, 10,  6,  9,  3], // t
    [ 5,  5,  5,  5,  4,  7,  5, 10,  5, 10, 10,  4,  4,  3,  6,  4, 10,  3,  3,  3,  8, 10, 10,  9, 10,  8,  6], // u
    [ 3,  8,  8,  8,  1,  8,  7,  7,  3,  8,  8,  8,  6,  7,  4,  8,  8,  7,  8,  8,  8,  8,  8,  8,  7,  8,  6], // v
    [ 3,  7,  8,  7,  3,  8,  8,  4,  3,  8,  7,  5,  8,  4,  4,  7,  8,  4,  4,  7,  8,  8,  8,  8,  8,  8,  3], // w
    [ 4,  7,  3,  7,  3,  6,  7,  6,  3,  7,  7,  6,  6,  7,  6,  2,  7,  7,  7,  3,  6,  7,  7,  7,  6,  7,  3], // x
    [ 7,  6,  6,  8,  5,  8,  8,  7,  5,  8,  8,  7,  5,  5,  5,  4,  8,  8,  4,  5,  8,  8,  6,  8,  6,  7,  1], // y
    [ 4,  6,  5,  5,  2,  5,  6,  6,  3,  6,  6,  6,  6,  6,  4,  6,  6,  6,  4,  6,  5,  6,  6,  6,  6,  4,  3], // z
    [ 4,  5,  3,  4,  4,  5,  6,  5,  5,  7,  7,  5,  4,  6,  5,  4,  7,  4,  3,  4,  5,  6,  5, 10,  8,  8, 11], // start
];

/// What each word, acronym or number costs besides its characters. Names have few of them.
const PART_BITS: i32 = 4;
const DIGIT_BITS: i32 = 4;
/// A letter of an acronym, which need not be pronounceable.
const ACRONYM_LETTER_BITS: i32 = 7;

/// Technical terms that often stand beside digits, and that would be expensive as words.
const TERMS: [&str; 32] = [
    "alpha", "amd64", "arm64", "auth", "b2b", "b2c", "base64", "beta", "csv", "doc", "e2e", "ec2", "fido", "html",
    "http", "i18n", "ipv4", "ipv6", "json", "jwt", "k8s", "log4j", "oauth", "pdf", "saml", "sha256", "sql", "sso",
    "utf8", "web", "x509", "xml",
];
const TERM_BITS: i32 = 10;

/// Shorter texts say too little.
pub const MIXED_BYTES_MIN: usize = 8;
/// Letters of one case may be words of another language, or several words, so they need more evidence.
pub const LETTERS_BYTES_MIN: usize = 16;

/// From this length on, a text with both cases and digits is more often a token than a name, and needs less evidence.
const TOKEN_BYTES_MIN: usize = 12;

/// Shorter texts in capitals are acronyms, and longer ones need no rule of their own.
const CODE_BYTES: Range<usize> = 6..LETTERS_BYTES_MIN;

/// How much cheaper a text must be as a random string. Merging two endpoints is worse than missing a short token.
const MARGIN_BITS: i32 = 14;
const LETTERS_MARGIN_BITS: i32 = 24;
/// With less, words such as `WEEKLY` would be codes.
const CODE_MARGIN_BITS: i32 = 6;
const CAPITALS_MARGIN_BITS: i32 = 10;

/// Returns whether the letters and digits of a text look random. Other bytes only separate words.
pub fn is_random(text: &[u8]) -> bool {
    if text.len() < MIXED_BYTES_MIN {
        return false;
    }
    let has_both_cases = text[1..].iter().any(u8::is_ascii_uppercase) && text.iter().any(u8::is_ascii_lowercase);
    let has_digits = text.iter().any(u8::is_ascii_digit);
    let length = text.len() as i32;
    let bits_min = match (has_both_cases, has_digits) {
        (false, false) if text.len() < LETTERS_BYTES_MIN => return false,
        (false, false) => 5 * length + LETTERS_MARGIN_BITS,
        (false, true) => 5 * length + MARGIN_BITS,
        (true, true) if text.len() >= TOKEN_BYTES_MIN => 6 * length + MARGIN_BITS / 2,
        (true, _) => 6 * length + MARGIN_BITS,
    };
    // Padding such as `xxxxxxxx` is no word, but not random either.
    let repeats = text.windows(2).filter(|pair| pair[0] == pair[1]).count();
    2 * repeats < text.len() && name_bits(text) >= bits_min
}

/// Returns whether a text is a code of capitals and digits, such as a booking reference. Few names are written so, and those are words.
pub fn is_random_code(text: &[u8]) -> bool {
    let margin = if text.iter().any(u8::is_ascii_digit) { CODE_MARGIN_BITS } else { CAPITALS_MARGIN_BITS };
    CODE_BYTES.contains(&text.len())
        && text.iter().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit())
        && name_bits(text) >= 5 * text.len() as i32 + margin
}

fn name_bits(mut text: &[u8]) -> i32 {
    let mut bits = 0;
    while !text.is_empty() {
        if let Some(term) = TERMS
            .iter()
            .find(|term| text.get(..term.len()).is_some_and(|start| start.eq_ignore_ascii_case(term.as_bytes())))
        {
            bits += TERM_BITS;
            text = &text[term.len()..];
            continue;
        }
        let (part, rest) = text.split_at(part_bytes(text));
        let length = part.len() as i32;
        bits += match part {
            // A version.
            [b'v' | b'V'] if rest.first().is_some_and(u8::is_ascii_digit) && part_bytes(rest) <= 2 => PART_BITS,
            [b'0'..=b'9', ..] => PART_BITS + DIGIT_BITS * length,
            [.., b'a'..=b'z'] => PART_BITS + word_bits(part),
            [_, .., b'A'..=b'Z'] if length <= 5 => PART_BITS + word_bits(part).min(ACRONYM_LETTER_BITS * length),
            [.., b'A'..=b'Z'] => PART_BITS + word_bits(part),
            _ => 0,
        };
        text = rest;
    }
    bits
}

/// Returns the length of the first word, acronym, number or other byte. `HTTPServer` begins with `HTTP`.
fn part_bytes(text: &[u8]) -> usize {
    let count = |from: usize, is_in: fn(&u8) -> bool| text[from..].iter().take_while(|byte| is_in(byte)).count();
    match count(0, u8::is_ascii_uppercase) {
        0 => count(0, u8::is_ascii_lowercase).max(count(0, u8::is_ascii_digit)).max(1),
        1 => 1 + count(1, u8::is_ascii_lowercase),
        capitals => capitals - usize::from(text.get(capitals).is_some_and(u8::is_ascii_lowercase)),
    }
}

fn word_bits(word: &[u8]) -> i32 {
    let mut previous = BOUNDARY;
    let letters = word.iter().map(|letter| usize::from(letter.to_ascii_lowercase() - b'a')).chain([BOUNDARY]);
    letters.map(|letter| i32::from(PAIR_BITS[std::mem::replace(&mut previous, letter)][letter])).sum()
}
