//! Decodes the text of a cell, whose character set is not declared.

use std::borrow::Cow;

/// What Windows-1252 has at 0x80 to 0x9F. All its other bytes are the code points of Unicode.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// Decodes UTF-8, or else Windows-1252, in which spreadsheets save. Only Windows-1252 needs an allocation.
#[inline]
pub fn text(bytes: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(bytes).map_or_else(|_| Cow::Owned(windows_1252(bytes)), Cow::Borrowed)
}

#[cold]
fn windows_1252(bytes: &[u8]) -> String {
    let letter = |byte: &u8| {
        let special = usize::from(*byte).checked_sub(0x80).and_then(|place| WINDOWS_1252.chars().nth(place));
        special.unwrap_or(char::from(*byte))
    };
    bytes.iter().map(letter).collect()
}
