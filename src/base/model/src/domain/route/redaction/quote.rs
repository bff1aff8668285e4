//! Finds the end of a quoted text.

use super::starts_with;

/// The opening and the closing text of each kind of quote. JSON within a string has escaped ones.
pub const QUOTES: [(&str, &str); 6] =
    [("\"", "\""), ("'", "'"), ("`", "`"), ("\\\"", "\\\""), ("\\'", "\\'"), ("“", "”")];

/// An index of [`QUOTES`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Quote(pub usize);

impl Quote {
    /// Returns the quote with which a text begins.
    #[inline]
    pub fn at(text: &str) -> Option<Quote> {
        QUOTES.iter().position(|(opening, _)| starts_with(text, opening)).map(Quote)
    }

    /// Returns the length of the quoted text at the start, with its quotes. An unclosed one has no end.
    pub fn length(self, text: &str) -> usize {
        let (opening, closing) = QUOTES[self.0];
        let (bytes, closing) = (text.as_bytes(), closing.as_bytes());
        let mut at = opening.len();
        while at < bytes.len() {
            if bytes[at] != closing[0] || !bytes[at..].starts_with(closing) {
                at += if bytes[at] == b'\\' { 2 } else { 1 };
                continue;
            }
            at += closing.len();
            match bytes.get(at) {
                // SQL doubles a quote within a value, and other libraries do not escape the one in O'Brien at all.
                Some(b'\'') if closing == b"'" => at += 1,
                Some(next) if next.is_ascii_alphanumeric() => {}
                _ => return at,
            }
        }
        text.len()
    }
}
