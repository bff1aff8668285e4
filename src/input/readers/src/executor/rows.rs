//! Splits the rows of a table, 64 bytes at a time.
//!
//! Source: Langdale and Lemire, "Parsing Gigabytes of JSON per Second", VLDB Journal 2019, sections 3.1.1 and 3.1.4.

use super::plan::{Cell, Plan, SLOTS, Split};
use crate::formats::table::Table;
use crate::syntax::BYTE_ORDER_MARK;
use crate::vector::{between_pairs, first, load_64};
use fearless_simd::Simd;

/// Wider tables are left to the reference reader. A fixed limit saves the bounds checks for each cell.
const WIDTH_MAX: usize = 1024;

/// The splitter. It declines a quote that is neither at an end of a cell nor doubled within a quoted cell.
pub struct Rows {
    separator: u8,
    width: usize,
    /// The column of each slot.
    columns: [usize; SLOTS],
    /// The start of each cell, and the position at which a further cell would start after the row. The array has room for one extra block.
    starts: [u32; WIDTH_MAX + 1 + 64],
}

/// The state of quoting at the first byte of the next block.
struct Quotes {
    /// All ones within quotes, or else 0.
    inside: u64,
    /// 1 after the start of the line, a separator or a closing quote.
    may_open: u64,
    /// 1 after a closing quote.
    has_closed: u64,
}

impl Rows {
    pub fn compile(table: &Table) -> Option<(Plan, Rows)> {
        let (plan, columns) = Plan::compile(&table.targets())?;
        (table.width <= WIDTH_MAX).then(|| (plan, Rows::new(table.separator, table.width, &columns)))
    }

    fn new(separator: u8, width: usize, columns: &[usize]) -> Rows {
        let columns = std::array::from_fn(|slot| columns.get(slot).copied().unwrap_or(0));
        Rows { separator, width, columns, starts: [0; _] }
    }
}

impl Split for Rows {
    #[inline(always)]
    fn split<S: Simd>(&mut self, simd: S, text: &[u8]) -> Option<usize> {
        if text.starts_with(b"#") || text.starts_with(BYTE_ORDER_MARK) {
            return None;
        }
        let mut quotes = Quotes { inside: 0, may_open: 1, has_closed: 0 };
        let mut count = 0;
        let mut at = 0;
        loop {
            let block = load_64(simd, text, at)?;
            let line_ends = block.any_of(*b"\n\r");
            // The mask covers all bytes up to and including the first line end, which counts as a separator.
            let row = line_ends ^ line_ends.wrapping_sub(1);
            let mut ends =
                quotes.outside((block.any_of([self.separator]) | line_ends) & row, block.any_of(*b"\"") & row)?;
            let starts = self.starts.get_mut(count + 1..)?.first_chunk_mut::<64>()?;
            count += ends.count_ones() as usize;
            // Writing a few positions too many is faster than a branch for each.
            for group in starts.as_chunks_mut::<4>().0 {
                for start in group {
                    *start = (at + 1 + first(ends)) as u32;
                    ends &= ends.wrapping_sub(1);
                }
                if ends == 0 {
                    break;
                }
            }
            if line_ends != 0 {
                let end = at + first(line_ends);
                let line_feed =
                    if text[end] == b'\n' { end } else { text[end..].starts_with(b"\r\n").then_some(end + 1)? };
                return (count == self.width && quotes.inside == 0).then_some(line_feed + 1);
            }
            at += 64;
        }
    }

    #[inline(always)]
    fn cell<'a>(&'a self, text: &'a [u8], slot: usize) -> Cell<'a> {
        let column = self.columns[slot % SLOTS] % WIDTH_MAX;
        Cell::new(text, self.starts[column] as usize, self.starts[column + 1] as usize - 1)
    }

    #[inline(always)]
    fn content(cell: Cell<'_>) -> Cell<'_> {
        match cell.bytes() {
            [b'"', .., b'"'] => Cell::new(cell.padded, 1, cell.length - 1),
            [b'!'..=u8::MAX, .., b'!'..=u8::MAX] => cell,
            plain => Cell {
                padded: &cell.padded[plain.len() - plain.trim_ascii_start().len()..],
                length: plain.trim_ascii().len(),
            },
        }
    }
}

impl Quotes {
    /// Returns the separators of the next block that are not within quotes; `None` if a quote is misplaced.
    #[inline(always)]
    fn outside(&mut self, separators: u64, quotes: u64) -> Option<u64> {
        if quotes | self.inside | self.has_closed == 0 {
            self.may_open = separators >> 63;
            return Some(separators);
        }
        let inside = between_pairs(quotes) ^ self.inside;
        let (opening, closing, separators) = (quotes & inside, quotes & !inside, separators & !inside);
        let may_open = ((separators | closing) << 1) | self.may_open;
        let after_closing = (closing << 1) | self.has_closed;
        *self = Quotes {
            inside: (inside >> 63).wrapping_neg(),
            may_open: (separators | closing) >> 63,
            has_closed: closing >> 63,
        };
        (opening & !may_open == 0 && after_closing & !(separators | opening) == 0).then_some(separators)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::table::split;
    use fearless_simd::{Level, dispatch};
    use proptest::prelude::*;

    /// Plain, quoted and malformed cells, long enough to cross the blocks at every place.
    const CELL: &str = r#"[a1 ]{1,40}|"([a,; ]|""){0,40}"|"[a,]{0,70}"|[a1]{0,3}|[a" ]{0,3}"#;

    #[test]
    fn the_widest_table_is_split_and_longer_rows_are_declined() {
        let mut rows = Rows::new(b',', WIDTH_MAX, &[WIDTH_MAX - 1]);
        for width in [WIDTH_MAX, WIDTH_MAX + 1, 3 * WIDTH_MAX] {
            let text = format!("{}last\n{:64}", ",".repeat(width - 1), "").into_bytes();
            let last = dispatch!(Level::new(), simd => rows.split(simd, &text)).map(|_| rows.cell(&text, 0).bytes());
            assert_eq!(last, (width == WIDTH_MAX).then_some(b"last".as_slice()));
        }
    }

    proptest! {
        #[test]
        fn rows_are_split_like_the_reference_does(
            row in prop::collection::vec(CELL, 3..9),
            separator in prop::sample::select(vec![",", ";", " "]),
        ) {
            let line = row.join(separator);
            let separator = separator.as_bytes()[0];
            let mut expected = Vec::new();
            let width = split(line.as_bytes(), separator, |_, cell| expected.push(String::from_utf8(cell.into_owned()).unwrap()));
            let text = format!("{line}\r\n{:64}", "").into_bytes();
            let mut rows = Rows::new(separator, expected.len(), &Vec::from_iter(0..SLOTS));
            let length = dispatch!(Level::new(), simd => rows.split(simd, &text));
            let is_quoted = |cell: &str| {
                let inner = cell.strip_prefix('"').and_then(|cell| cell.strip_suffix('"'));
                inner.is_some_and(|inner| !inner.replace("\"\"", "").contains('"'))
            };
            prop_assert!(length.is_some() || row.iter().any(|cell| cell.contains('"') && !is_quoted(cell)));
            if let Some(length) = length {
                prop_assert_eq!((length, width), (line.len() + 2, Ok(expected.len())));
                for (slot, cell) in expected.into_iter().enumerate().take(SLOTS) {
                    let found = str::from_utf8(Rows::content(rows.cell(&text, slot)).bytes()).unwrap();
                    prop_assert_eq!(found.replace("\"\"", "\""), cell);
                }
            }
        }
    }
}
