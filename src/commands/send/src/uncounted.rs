//! The parts of generated lines that do not count towards the size of a body.
//!
//! Earlier releases did not write these parts. If they counted, a file that such a release has sent would be cut into more bodies, and the
//! additional ones would count twice.

use memchr::{memchr, memrchr};

/// The parts of each line.
#[derive(Debug, Clone, Default)]
pub enum Uncounted {
    #[default]
    Nothing,
    /// The marked columns of a Parquet file, for small and for large bodies. Large bodies came with a release that read more columns.
    Columns { small: Vec<bool>, large: Vec<bool> },
    /// Everything from the first tab to the last.
    Tabbed,
}

impl Uncounted {
    pub fn is_nothing(&self, is_large: bool) -> bool {
        !matches!(self, Uncounted::Tabbed) && !self.columns(is_large).contains(&true)
    }

    /// Returns the length of the rest of a line. Lines are numbered from 1.
    pub fn counted_bytes(&self, number: u64, line: &[u8], is_large: bool) -> usize {
        match self {
            Uncounted::Columns { .. } if number > 1 => without_columns(line, self.columns(is_large)),
            Uncounted::Tabbed => {
                line.len() - memchr(b'\t', line).zip(memrchr(b'\t', line)).map_or(0, |(first, last)| last + 1 - first)
            }
            _ => line.len(),
        }
    }

    fn columns(&self, is_large: bool) -> &[bool] {
        match self {
            Uncounted::Columns { large, .. } if is_large => large,
            Uncounted::Columns { small, .. } => small,
            _ => &[],
        }
    }
}

/// The length that a row of CSV would have if the marked columns were empty.
fn without_columns(row: &[u8], uncounted_columns: &[bool]) -> usize {
    let mut column = 0;
    let mut is_quoted = false;
    let mut counted = 0;
    for byte in row {
        is_quoted ^= *byte == b'"';
        let ends_cell = !is_quoted && matches!(byte, b',' | b'\n');
        counted += usize::from(ends_cell || uncounted_columns.get(column) != Some(&true));
        column += usize::from(ends_cell);
    }
    counted
}
