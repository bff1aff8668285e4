//! Converts text as Windows and old Macs save it: UTF-16, and lines that end with CR alone.

use super::Stage;
use std::io;

/// Converts UTF-16 to UTF-8. Invalid UTF-16 becomes a NUL, which no field accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Utf16 {
    is_big_endian: bool,
}

impl Utf16 {
    /// Returns the stage for a text that begins with a UTF-16 byte-order mark, or with two ASCII characters in UTF-16.
    pub fn of(head: &[u8]) -> Option<Utf16> {
        match head {
            [0xFF, 0xFE, 0, 0, ..] => None,
            [0xFF, 0xFE, ..] | [9..=126, 0, 9..=126, 0, ..] => Some(Utf16 { is_big_endian: false }),
            [0xFE, 0xFF, ..] | [0, 9..=126, 0, 9..=126, ..] => Some(Utf16 { is_big_endian: true }),
            _ => None,
        }
    }
}

impl Stage for Utf16 {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let unit =
            |pair: &[u8; 2]| if self.is_big_endian { u16::from_be_bytes(*pair) } else { u16::from_le_bytes(*pair) };
        let (mut pairs, odd) = input.as_chunks::<2>();
        if !is_end && pairs.last().is_some_and(|last| (0xD800..0xDC00).contains(&unit(last))) {
            pairs = &pairs[..pairs.len() - 1];
        }
        for letter in char::decode_utf16(pairs.iter().map(unit)) {
            out.extend_from_slice(letter.unwrap_or('\0').encode_utf8(&mut [0; 4]).as_bytes());
        }
        if is_end && !odd.is_empty() {
            out.push(0);
        }
        Ok(if is_end { input.len() } else { 2 * pairs.len() })
    }
}

/// Converts CR and CR LF to LF.
#[derive(Debug, Default)]
pub struct CarriageReturns {
    is_after_one: bool,
}

impl CarriageReturns {
    /// Returns whether more lines end with CR alone than with LF. The CR CR LF that some Windows programs write does not count as CR alone.
    pub fn end_lines_of(head: &[u8]) -> bool {
        let is_alone = |at: &usize| !matches!(head.get(at + 1), Some(b'\r' | b'\n') | None);
        memchr::memchr_iter(b'\r', head).filter(is_alone).count() > memchr::memchr_iter(b'\n', head).count()
    }
}

impl Stage for CarriageReturns {
    fn step(&mut self, input: &[u8], _: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        for byte in input {
            match byte {
                b'\n' if self.is_after_one => {}
                b'\r' => out.push(b'\n'),
                _ => out.push(*byte),
            }
            self.is_after_one = *byte == b'\r';
        }
        Ok(input.len())
    }
}
