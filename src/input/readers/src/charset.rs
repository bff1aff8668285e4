//! Decodes the text of a cell, whose character set is not declared.

use encoding_rs::WINDOWS_1252;
use std::borrow::Cow;

/// Decodes UTF-8, or else Windows-1252, in which spreadsheets save. Only Windows-1252 needs an allocation.
#[inline]
pub fn text(bytes: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(bytes).map_or_else(|_| Cow::Owned(windows_1252(bytes)), Cow::Borrowed)
}

#[cold]
fn windows_1252(bytes: &[u8]) -> String {
    WINDOWS_1252.decode_without_bom_handling(bytes).0.into_owned()
}
