//! Removes what identifies someone by its own form: addresses, tokens, long numbers, and the credentials, queries and IDs of URLs.
//!
//! URLs and paths follow the rules for route names. The rules for other words are milder, because codes such as `ORA-00942` and
//! `ECONNREFUSED` are what a reader needs.

use super::super::ids::{decoded, is_address, is_hex};
use super::super::randomness::is_random;
use super::super::url::{ID, SHORT_NUMBER_DIGITS_MAX, Url};
use super::run;
use std::net::{Ipv4Addr, Ipv6Addr};

/// Shorter random texts are more often the names of libraries, such as `psycopg2`.
const TOKEN_BYTES_MIN: usize = 12;
const BASE64_BYTES_MIN: usize = 20;

/// A number in groups with this many digits may be that of a card, an account or a phone. A date has fewer.
const GROUPED_DIGITS_MIN: usize = 9;

const TOKEN_PREFIXES: [&str; 9] = ["eyJ", "AKIA", "ASIA", "ghp_", "glpat-", "sk-", "sk_", "whsec_", "xox"];

/// The runs of characters that can extend over several words.
#[derive(Clone, Copy)]
enum Run {
    Query,
    Address,
    Ipv6,
    Base64,
    Number,
}

struct Scanner<'t> {
    text: &'t str,
    at: usize,
    /// Where the last run of each kind has ended. A run is examined only from its start, which keeps the time linear.
    examined_until: [usize; Run::Number as usize + 1],
}

/// Appends a text without its identifiers, and with spaces for its line breaks.
pub fn remove(text: &str, out: &mut String) {
    let mut scanner = Scanner { text, at: 0, examined_until: Default::default() };
    while scanner.at < text.len() {
        scanner.at += scanner.push_next(out);
    }
}

impl<'t> Scanner<'t> {
    /// Appends what remains of the next item, and returns the length of that item.
    #[inline]
    fn push_next(&mut self, out: &mut String) -> usize {
        let text = &self.text[self.at..];
        match text.as_bytes() {
            [b' ' | b'\n', ..] => {
                out.push(' ');
                return 1;
            }
            [b'?' | b'&', b'A'..=b'Z' | b'a'..=b'z' | b'_', ..] => {
                if let Some(query) = self.first(Run::Query, link).filter(|query| query.contains('=')) {
                    return query.len();
                }
            }
            [b'/', ..] => return push_url("", text, out),
            _ => {}
        }
        let whole = run(text, |byte| byte.is_ascii_alphanumeric() || b"_-.%+".contains(&byte));
        let word = whole.trim_end_matches('.');
        if !word.is_empty() && text[word.len()..].starts_with("://") {
            return push_url(word, text, out);
        }
        if let Some(length) = self.address_length().or_else(|| self.id_length(word)) {
            out.push_str(ID);
            return length;
        }
        let length = whole.len().max(text.ceil_char_boundary(1));
        out.push_str(&text[..length]);
        length
    }

    /// Returns the run that `find` finds here, unless that is the rest of one that has been examined.
    #[inline]
    fn first(&mut self, kind: Run, find: impl FnOnce(&'t str) -> &'t str) -> Option<&'t str> {
        (self.at >= self.examined_until[kind as usize]).then(|| {
            let found = find(&self.text[self.at..]);
            self.examined_until[kind as usize] = self.at + found.len();
            found.trim_end_matches(['\'', '`', ')', ']', ',', '.', ':', ';'])
        })
    }

    /// Returns the length of the email address, or of `user:password@host`, that begins here.
    #[inline]
    fn address_length(&mut self) -> Option<usize> {
        let found = self.first(Run::Address, address)?;
        (found.bytes().any(|byte| byte == b'@' || byte == b'%') && is_address(&decoded(found))).then_some(found.len())
    }

    /// Returns the length of the public IP address, token or long number that begins here with `word`.
    #[inline]
    fn id_length(&mut self, word: &str) -> Option<usize> {
        let first = *word.as_bytes().first()?;
        if (first.is_ascii_digit() || first == b'+')
            && let Some(length) = self.number_length(word)
        {
            return Some(length);
        }
        let base64 =
            self.first(Run::Base64, |text| run(text, |byte| byte.is_ascii_alphanumeric() || b"+/_-".contains(&byte)));
        let base64 = base64.filter(|base64| base64.len() >= BASE64_BYTES_MIN && base64.contains(char::is_uppercase));
        if let Some(token) = base64.filter(|base64| is_token(base64)) {
            return Some(token.len().max(word.len()));
        }
        if word.len() <= SHORT_NUMBER_DIGITS_MAX {
            return None;
        }
        let is_whole_token = word.len() >= TOKEN_BYTES_MIN
            && (TOKEN_PREFIXES.iter().any(|prefix| word.starts_with(prefix)) || is_hex(word.as_bytes()));
        let parts = word.split(|letter: char| !letter.is_ascii_alphanumeric());
        (is_whole_token || parts.filter(|part| base64 != Some(part)).any(is_token)).then_some(word.len())
    }

    fn number_length(&mut self, word: &str) -> Option<usize> {
        let rest = &self.text[self.at..];
        if let Ok(ip) = word.parse::<Ipv4Addr>() {
            return (!ip.is_private() && !ip.is_loopback() && !ip.is_unspecified()).then_some(word.len());
        }
        // Public addresses are those of 2000::/3.
        if matches!(rest.as_bytes(), [b'2' | b'3', _, _, _, b':', ..])
            && let Some(ip) = self.first(Run::Ipv6, |text| run(text, |byte| byte.is_ascii_hexdigit() || byte == b':'))
        {
            // Java writes the port after all eight groups.
            let without_port = ip.rsplit_once(':').map_or(ip, |(start, _)| start);
            let with_zeros = rest.get(..ip.len() + "::".len()).unwrap_or(ip);
            if let Some(ip) = [ip, without_port, with_zeros].into_iter().find(|ip| ip.parse::<Ipv6Addr>().is_ok()) {
                return Some(ip.len());
            }
        }
        let number =
            self.first(Run::Number, |text| run(text, |byte| byte.is_ascii_digit() || b"+- ".contains(&byte)))?;
        let number = number.trim_end_matches(['+', '-', ' ']);
        let is_time = rest[number.len()..].strip_prefix(':').is_some_and(|rest| rest.starts_with(char::is_numeric));
        let is_long = number.bytes().filter(u8::is_ascii_digit).count() >= GROUPED_DIGITS_MIN;
        (is_long && !is_time).then_some(number.len().max(word.len()))
    }
}

fn link(text: &str) -> &str {
    run(text, |byte| !b" \n\"<>".contains(&byte))
}

/// Returns the start of a text that may be an address.
#[inline]
fn address(text: &str) -> &str {
    let bytes = text.as_bytes();
    let mut has_host = false;
    let mut is_end = |at: usize| {
        has_host |= matches!(bytes[at], b'@' | b'%');
        match bytes[at] {
            b' ' | b'\n' | b'"' | b'`' | b'<' | b'>' | b'(' | b')' | b'[' | b']' | b'{' | b'}' => true,
            b',' | b';' | b'=' | b'/' => true,
            // A name such as O'Brien has an apostrophe.
            b'\'' => has_host || at == 0 || !bytes[at - 1].is_ascii_alphabetic(),
            // Chinese and Japanese, whose characters have three bytes, have no spaces around an address.
            byte => byte >= 0xe0,
        }
    };
    &text[..(0..bytes.len()).find(|at| is_end(*at)).unwrap_or(bytes.len())]
}

/// Appends the URL or the path at the start of a text, and returns its length. A path has no scheme.
fn push_url(scheme: &str, text: &str, out: &mut String) -> usize {
    let link = link(text).trim_end_matches(['\'', '`', ')', ']', ',', '.', ':', ';']);
    // A password can have any character, so everything before the last `@` goes.
    let after_password =
        link[scheme.len()..].strip_prefix("://").and_then(|rest| rest.split('?').next()?.rsplit_once('@'));
    let after_password =
        after_password.filter(|(start, _)| start.split('/').next().is_some_and(|user| user.contains('@')));
    let shortened = after_password.map(|(_, rest)| format!("{scheme}://{rest}"));
    let url = Url::parse(shortened.as_deref().unwrap_or(link));
    url.push_origin(out);
    url.push_path_without_ids(out);
    link.len()
}

fn is_token(part: &str) -> bool {
    if part.bytes().all(|byte| byte.is_ascii_digit()) {
        return part.len() > SHORT_NUMBER_DIGITS_MAX;
    }
    let is_name = || {
        part.ends_with("Error")
            || part.ends_with("Exception")
            || part.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'_'))
    };
    part.len() >= TOKEN_BYTES_MIN && !is_name() && (is_hex(part.as_bytes()) || is_random(part.as_bytes()))
}
