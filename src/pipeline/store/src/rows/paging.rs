//! Reads a range of rows of any size in bounded memory.

use super::{Row, RowStore};
use crate::error::Error;

/// Rows that are read at a time.
const PAGE_ROWS: usize = 1024;

/// Calls `work` for all rows with `from <= key < to`, in order.
pub fn for_each(
    rows: &dyn RowStore,
    from: &[u8],
    to: &[u8],
    mut work: impl FnMut(Row) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut from = from.to_vec();
    loop {
        let page = rows.scan(&from, to, PAGE_ROWS)?;
        let is_last = page.len() < PAGE_ROWS;
        if let Some((key, _)) = page.last() {
            from = [key, &[0][..]].concat();
        }
        for row in page {
            work(row)?;
        }
        if is_last {
            return Ok(());
        }
    }
}
