//! Reads an input that was cut off, as after a killed load test or in a copy of a log that is being written.

use hourmark_console::process::tell;
use std::io::{self, Cursor, ErrorKind, Read};

/// A longer line is a document, which must not be held in memory. Its reader notices a cut itself.
const UNFINISHED_BYTES_MAX: usize = 1 << 20;

/// Enough for the ends of several lines.
const TAIL_BYTES: usize = 4096;

/// This many earlier lines must show that the last number of a line has a fixed number of decimals.
const EARLIER_LINES_MIN: usize = 2;

/// Makes a number invalid, and shows in the error why.
const CUT_MARK: &[u8] = b"(cut)";

/// Ends a compressed stream before the line in which it is cut off, with a warning.
pub struct UntilCut {
    reader: Box<dyn Read + Send>,
    /// The name of the input; `None` after its end.
    name: Option<String>,
    whole_lines: Cursor<Vec<u8>>,
    unfinished: Vec<u8>,
}

impl UntilCut {
    pub fn new(reader: Box<dyn Read + Send>, name: &str) -> UntilCut {
        UntilCut { reader, name: Some(name.to_owned()), whole_lines: Cursor::default(), unfinished: Vec::new() }
    }

    /// Makes the first `count` unfinished bytes readable.
    fn release(&mut self, count: usize) {
        let rest = self.unfinished.split_off(count);
        self.whole_lines = Cursor::new(std::mem::replace(&mut self.unfinished, rest));
    }
}

impl Read for UntilCut {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.whole_lines.read(buffer)?;
            let Some(name) = self.name.as_ref().filter(|_| count == 0 && !buffer.is_empty()) else { return Ok(count) };
            let held = self.unfinished.len();
            match self.reader.read(buffer) {
                Ok(0) => {
                    self.name = None;
                    self.release(held);
                }
                Ok(count) => {
                    self.unfinished.extend_from_slice(&buffer[..count]);
                    match memchr::memrchr(b'\n', &buffer[..count]) {
                        Some(last) => self.release(held + last + 1),
                        None if held > UNFINISHED_BYTES_MAX => self.release(held + count),
                        None => {}
                    }
                }
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                    tell(format_args!("warning: {name} is cut off, so only the lines before the cut are read"));
                    self.name = None;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

/// Has a log's last line rejected if it ends within a number. `1.8` of `1.880` would otherwise count.
pub struct CheckedEnd {
    lines: Box<dyn Read + Send>,
    tail: Vec<u8>,
    /// What is left to read after `lines`.
    mark: &'static [u8],
}

impl CheckedEnd {
    pub fn new(lines: Box<dyn Read + Send>) -> CheckedEnd {
        CheckedEnd { lines, tail: Vec::new(), mark: &[] }
    }
}

impl Read for CheckedEnd {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.lines.read(buffer)?;
        if count > 0 || buffer.is_empty() {
            self.tail.extend_from_slice(&buffer[count.saturating_sub(TAIL_BYTES)..count]);
            self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
            return Ok(count);
        }
        if ends_within_number(&std::mem::take(&mut self.tail)) {
            self.mark = CUT_MARK;
        }
        self.mark.read(buffer)
    }
}

/// Editors save files without a final line break, so its absence alone proves nothing.
fn ends_within_number(tail: &[u8]) -> bool {
    let mut words = tail.rsplit(|byte| *byte == b'\n').map(last_word);
    let Some(last) = words.next().and_then(decimals) else { return false };
    // The tail may begin within a word.
    if tail.len() == TAIL_BYTES {
        words.next_back();
    }
    let earlier: Vec<&[u8]> = words.filter(|word| decimals(word).is_some()).collect();
    // Without a zero at an end, the numbers may be as short as possible.
    let is_padded = earlier.iter().any(|word| word.ends_with(b"0"));
    earlier.len() >= EARLIER_LINES_MIN
        && is_padded
        && earlier.iter().all(|word| decimals(word) == decimals(earlier[0]) && decimals(word) > Some(last))
}

fn last_word(line: &[u8]) -> &[u8] {
    line.trim_ascii_end().rsplit(|byte| matches!(byte, b' ' | b'\t' | b'=' | b':')).next().unwrap_or_default()
}

/// Returns the number of digits after the point; `None` if the word is not a number.
fn decimals(word: &[u8]) -> Option<usize> {
    let mut parts = word.splitn(2, |byte| *byte == b'.');
    let (whole, fraction) = (parts.next()?, parts.next().unwrap_or_default());
    (!whole.is_empty() && whole.iter().chain(fraction).all(u8::is_ascii_digit)).then_some(fraction.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_number_that_is_shorter_than_a_fixed_format_is_cut() {
        for (earlier, last, is_cut) in [
            ("a 0.020\nb 0.041\n", "c 1", true),
            ("a 0.020\nb 0.041\n", "c 1.", true),
            ("a rt=0.020\r\nb rt=0.041\r\n", "c rt=1.88", true),
            ("a 0.020\nb 0.041\n", "c 1.880", false),
            ("a 0.020\nb 0.041\n", "c 1\n", false),
            ("a 0.021\nb 0.041\n", "c 1.88", false),
            ("a 0.02\nb 0.040\n", "c 1", false),
            ("a 20\nb 40\n", "c 1", false),
        ] {
            let text = format!("first line\n{earlier}{last}");
            let mut read = String::new();
            CheckedEnd::new(Box::new(Cursor::new(text.clone()))).read_to_string(&mut read).unwrap();
            assert_eq!(read, if is_cut { text + "(cut)" } else { text });
        }
    }
}
