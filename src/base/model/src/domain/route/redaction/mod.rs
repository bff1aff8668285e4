//! Turns an error message into one short line that has the cause, but not the personal data or the secrets.
//!
//! ```text
//!  message ─▶ stack_trace ─▶ values, secrets ─▶ identifiers ─▶ shortening
//!             drops frames   by what is         by their       keeps the start
//!                            around them        own form       and the end
//! ```
//!
//! Each step reads its input a fixed number of times, so the time is linear. The whole message is read, because the start of a value may be
//! far from the end that is kept. No rule can recognize a name or a weak password in free text.

mod groups;
mod identifiers;
mod quote;
mod secrets;
mod shortening;
mod stack_trace;
#[cfg(test)]
mod tests;
mod values;

pub use groups::error_group;
pub use stack_trace::{CAUSED_BY, innermost_cause};

/// The longest result of [`redact`].
pub const MESSAGE_BYTES_MAX: usize = 256;

/// Stands for the middle of a long message.
const GAP: &str = " … ";

/// A pass changes its own result only if a cut or a placeholder has made a new form, so two are nearly always enough.
const PASSES_MAX: usize = 4;

/// Returns a message as one line of at most 256 bytes, with `?`, `{id}` or `{secret}` in place of what must not be stored.
///
/// The result does not change if it is redacted again, as a node does with the messages that a client has redacted.
pub fn redact(message: &str) -> String {
    let mut result = pass(message);
    if result == message {
        return result;
    }
    for _ in 1..PASSES_MAX {
        let next = pass(&result);
        if next == result {
            return result;
        }
        result = next;
    }
    secrets::SECRET.to_owned()
}

fn pass(message: &str) -> String {
    let text = plain(&stack_trace::without_frames(message));
    let mut line = String::with_capacity(text.len());
    let mut without_values = String::with_capacity(text.len());
    // A value that has no end, such as an unclosed quote, ends with its part.
    for part in text.split_inclusive(CAUSED_BY).flat_map(|part| part.split_inclusive(GAP)) {
        let content = part.strip_suffix(CAUSED_BY).or(part.strip_suffix(GAP)).unwrap_or(part).trim_end();
        without_values.clear();
        values::remove(content, &mut without_values);
        without_values.push_str(&part[content.len()..]);
        identifiers::remove(&without_values, &mut line);
    }
    shortening::shorten(line.trim())
}

/// Removes the color codes of terminals, which would hide the names of secrets. Each run of spaces or of invisible characters becomes one
/// space, or one line break.
fn plain(message: &str) -> String {
    let is_invisible =
        |letter| matches!(letter, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut text = String::with_capacity(message.len());
    let mut separator = None;
    let mut letters = message.chars();
    while let Some(mut letter) = letters.next() {
        let rest = letters.as_str();
        if letter == '\u{1b}'
            && let Some(code) = rest.strip_prefix('[')
        {
            let after_numbers = code.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == ';');
            letters = after_numbers.strip_prefix('m').unwrap_or(code).chars();
            continue;
        }
        if letter == '\\'
            && let Some(after) = rest.strip_prefix("u0040")
        {
            letters = after.chars();
            letter = '@';
        }
        if letter == '\n' {
            separator = Some('\n');
        } else if letter.is_whitespace() || letter.is_control() || is_invisible(letter) {
            separator = separator.or(Some(' '));
        } else {
            text.extend(separator.take().filter(|_| !text.is_empty()));
            text.push(letter);
        }
    }
    text
}

/// Returns the longest start of a text whose bytes all fit. `fits` must treat all bytes that are not ASCII alike.
#[inline]
fn run(text: &str, fits: impl Fn(u8) -> bool) -> &str {
    &text[..text.bytes().position(|byte| !fits(byte)).unwrap_or(text.len())]
}

/// Like [`str::starts_with`], and quick for a text that differs in its first byte.
#[inline]
fn starts_with(text: &str, start: &str) -> bool {
    text.as_bytes().first() == start.as_bytes().first() && text.starts_with(start)
}

#[inline]
fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-'
}

#[inline]
fn is_any(word: &str, known: &[&str]) -> bool {
    known.iter().any(|known| known.eq_ignore_ascii_case(word))
}

#[inline]
fn ends_with_any(word: &str, endings: &[&str]) -> bool {
    let last = |length: usize| word.len().checked_sub(length).map(|start| &word.as_bytes()[start..]);
    endings.iter().any(|ending| last(ending.len()).is_some_and(|last| last.eq_ignore_ascii_case(ending.as_bytes())))
}
