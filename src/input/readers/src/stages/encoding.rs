//! Converts text as Windows and old Macs save it: UTF-16, and lines that end with CR alone.

use super::Stage;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_16BE, UTF_16LE};
use std::io;

/// Converts UTF-16 to UTF-8. Invalid UTF-16 becomes a NUL, which no field accepts.
pub struct Utf16(Decoder);

impl Utf16 {
    /// Returns the encoding of a text that begins with a UTF-16 byte-order mark, or with two ASCII characters in UTF-16.
    pub fn encoding_of(head: &[u8]) -> Option<&'static Encoding> {
        match head {
            [0xFF, 0xFE, 0, 0, ..] => None,
            [0xFF, 0xFE, ..] | [9..=126, 0, 9..=126, 0, ..] => Some(UTF_16LE),
            [0xFE, 0xFF, ..] | [0, 9..=126, 0, 9..=126, ..] => Some(UTF_16BE),
            _ => None,
        }
    }

    pub fn new(encoding: &'static Encoding) -> Utf16 {
        Utf16(encoding.new_decoder_without_bom_handling())
    }
}

impl Stage for Utf16 {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let mut buffer = [0; 4096];
        let mut rest = input;
        loop {
            let (result, read, written) = self.0.decode_to_utf8_without_replacement(rest, &mut buffer, is_end);
            out.extend_from_slice(&buffer[..written]);
            rest = &rest[read..];
            match result {
                DecoderResult::InputEmpty => return Ok(input.len()),
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => out.push(0),
            }
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_utf16_becomes_nul_and_keeps_the_line_ends_however_the_bytes_arrive() {
        let long = "\u{20ac}\u{1f680}".repeat(1000);
        let (high, low, feed) = (0xD83D, 0xDE80, u16::from(b'\n'));
        let units = Vec::from_iter(long.encode_utf16().chain([high, feed, low, feed, high, high, low, high, 0, feed]));
        let expected = format!("{long}\0\n\0\n\0\u{1f680}\0\0\n\0");
        let little: Vec<u8> = units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        for (encoding, bytes) in [(UTF_16LE, little), (UTF_16BE, big)] {
            for length in [1, 2, 3, 7, bytes.len()] {
                let (mut stage, mut out) = (Utf16::new(encoding), Vec::new());
                for part in bytes.chunks(length) {
                    assert_eq!(stage.step(part, false, &mut out).unwrap(), part.len());
                }
                stage.step(b"x", true, &mut out).unwrap();
                assert_eq!(String::from_utf8(out).unwrap(), expected, "{length} bytes at a time");
            }
        }
    }
}
