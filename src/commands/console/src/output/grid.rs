//! Aligns the cells of all tables. Pure.

use comfy_table::{CellAlignment, presets};

/// The number of spaces between two columns.
pub const GAP: usize = 2;

/// Returns a line for each row, which ends with its padding. The cells must be escaped. `is_right` gets the index of a column.
pub fn lines(rows: &[Vec<String>], is_right: impl Fn(usize) -> bool) -> Vec<String> {
    let mut table = comfy_table::Table::new();
    table.load_style(presets::NOTHING).add_rows(rows);
    for (index, column) in table.column_iter_mut().enumerate() {
        // The library gives even an empty column a width of 1.
        let is_empty = rows.iter().all(|row| row.get(index).is_none_or(String::is_empty));
        column.set_padding((0, GAP as u16 - u16::from(is_empty)));
        column.set_cell_alignment(if is_right(index) { CellAlignment::Right } else { CellAlignment::Left });
    }
    table.lines().collect()
}
