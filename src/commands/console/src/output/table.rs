//! Fits a table into the width of a screen, and leaves out the least important columns if they do not fit. Pure.

use crate::escape::escaped;
use crate::output::grid::{self, GAP};
use crate::output::screen::Screen;
use unicode_width::UnicodeWidthStr as _;

/// The rank of columns that are never left out. If these columns do not fit side by side, the table continues in another block below.
pub const NEEDED: u8 = 0;

/// The colour of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Color {
    /// The terminal's default style.
    Plain,
    /// Bold, for column titles.
    Title,
    /// Green, for an improvement or an objective that is met.
    Good,
    /// Red, for a regression or an objective that is missed.
    Bad,
    /// Cyan, for bars and charts.
    Chart,
}

/// A text in a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    /// The content, without padding or escape sequences.
    pub text: String,
    /// The style that is applied if the terminal supports colours.
    pub tone: Color,
}

/// A title, and a cell for each row.
pub struct Column {
    cells: Vec<Cell>,
    is_left: bool,
    /// Columns with a higher rank are left out first.
    pub rank: u8,
}

impl From<String> for Cell {
    fn from(text: String) -> Cell {
        Cell { text, tone: Color::Plain }
    }
}

impl Color {
    /// Returns the text in this colour, or unchanged if the screen has no colours.
    pub fn paint(self, text: &str, screen: &Screen) -> String {
        let code = match self {
            _ if !screen.has_colours || text.is_empty() => return text.to_owned(),
            Color::Plain => return text.to_owned(),
            Color::Title => 1,
            Color::Bad => 31,
            Color::Good => 32,
            Color::Chart => 36,
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }
}

impl Column {
    /// Returns a right-aligned column, for numbers.
    pub fn right(title: impl Into<String>, rank: u8, cells: impl Iterator<Item = impl Into<Cell>>) -> Column {
        let title = Cell { text: title.into(), tone: Color::Title };
        Column { cells: std::iter::once(title).chain(cells.map(Into::into)).collect(), is_left: false, rank }
    }

    /// Returns a left-aligned column, for words.
    pub fn left(title: impl Into<String>, rank: u8, cells: impl Iterator<Item = impl Into<Cell>>) -> Column {
        Column { is_left: true, ..Column::right(title, rank, cells) }
    }

    /// Returns a left-aligned column in the colour of charts, for bars and charts.
    pub fn charts(title: impl Into<String>, rank: u8, charts: impl Iterator<Item = String>) -> Column {
        Column::left(title, rank, charts.map(|text| Cell { text, tone: Color::Chart }))
    }

    fn width(&self) -> usize {
        self.cells.iter().map(|cell| escaped(&cell.text).width()).max().unwrap_or(0)
    }
}

/// Renders a table with `names` as its first column.
///
/// Up to two fifths of the screen's width are reserved for the names. Longer names also get any width that the other columns leave unused,
/// and are clipped beyond that.
pub fn text(names: &Column, columns: &[Column], screen: &Screen) -> String {
    // The names are repeated in each block, so that every block can be read on its own.
    let blocks = blocks(names, columns, screen);
    blocks.iter().map(|block| lines(names, block, screen).concat()).collect::<Vec<_>>().join("\n")
}

/// Renders a table in which each row is followed by an indented sentence from `details`, which is wrapped instead of clipped.
///
/// Needed columns that do not fit are written before the sentence, so their cells must be clear without a title.
pub fn text_with_details(names: &Column, columns: &[Column], details: &[&str], screen: &Screen) -> String {
    assert_eq!(details.len() + 1, names.cells.len(), "each row has one detail");
    let blocks = blocks(names, columns, screen);
    let lines = lines(names, &blocks[0], screen);
    let indented = Screen { width: screen.width - GAP, ..*screen };
    let mut text = lines[0].clone();
    for (row, detail) in (1..).zip(details) {
        text += &lines[row];
        let moved = blocks[1..].iter().flatten().map(|(column, _)| column.cells[row].text.as_str());
        let parts: Vec<_> = moved.chain([*detail]).filter(|part| !part.is_empty()).collect();
        if !parts.is_empty() {
            text.extend(indented.wrap(&parts.join("; ")).lines().map(|line| format!("{:GAP$}{line}\n", "")));
        }
    }
    text
}

/// Returns the columns that are shown, with their widths, in groups that fit beside the names. There is at least one group.
fn blocks<'a>(names: &Column, columns: &'a [Column], screen: &Screen) -> Vec<Vec<(&'a Column, usize)>> {
    let room = screen.width - names.width().min(screen.width * 2 / 5);

    // Choose the columns in order of importance, so that the least important columns are the ones that do not fit.
    let mut ranked: Vec<(usize, usize)> = columns.iter().map(Column::width).enumerate().collect();
    ranked.sort_by_key(|(place, _)| columns[*place].rank);
    let mut used = 0;
    ranked.retain(|(place, width)| {
        let is_kept = columns[*place].rank == NEEDED || used + GAP + width <= room;
        used += if is_kept { GAP + width } else { 0 };
        is_kept
    });

    // Restore the original order. The needed columns may exceed the width, so wrap the columns into blocks.
    ranked.sort_unstable();
    let mut blocks: Vec<Vec<(&Column, usize)>> = vec![Vec::new()];
    for (place, width) in ranked {
        let column = (&columns[place], width.min(room - GAP));
        match blocks.last_mut().filter(|block| width_of(block) + GAP + column.1 <= room) {
            Some(block) => block.push(column),
            None => blocks.push(vec![column]),
        }
    }
    blocks
}

/// Returns the line of titles, and a line for each row.
fn lines(names: &Column, others: &[(&Column, usize)], screen: &Screen) -> Vec<String> {
    let first = (names, names.width().min(screen.width - width_of(others)));
    let all = [&[first][..], others].concat();
    let texts = |row: usize| all.iter().map(|(column, width)| screen.clip(&column.cells[row].text, *width)).collect();
    let rows = Vec::from_iter((0..names.cells.len()).map(texts));
    let lines = grid::lines(&rows, |index| !all[index].0.is_left);
    let colors = |row: usize| all.iter().map(move |(column, _)| column.cells[row].tone);
    lines.iter().enumerate().map(|(row, line)| painted(line, rows[row].iter().zip(colors(row)), screen)).collect()
}

fn width_of(columns: &[(&Column, usize)]) -> usize {
    columns.iter().map(|(_, width)| GAP + width).sum()
}

/// Colours the cells of an aligned line, and ends it. The layout would count escape sequences as text.
fn painted<'a>(mut rest: &str, cells: impl Iterator<Item = (&'a String, Color)>, screen: &Screen) -> String {
    let mut line = String::new();
    for (text, color) in cells {
        let Some((padding, after)) = rest.split_once(text.as_str()) else { break };
        line += padding;
        line += &color.paint(text, screen);
        rest = after;
    }
    (line + rest).trim_end().to_owned() + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn column(title: &str, rank: u8, cell: &str) -> Column {
        Column::right(title, rank, [cell.to_owned()].into_iter())
    }

    fn names(name: &str) -> Column {
        Column::left("app", NEEDED, [name.to_owned()].into_iter())
    }

    #[test]
    fn what_would_be_missed_least_makes_room() {
        let columns = [column("min", 2, "1234567890"), column("count", NEEDED, "7"), column("p99", 1, "1234567890")];
        assert_eq!(
            text(&names("決済サービス-checkout-europe-17"), &columns, &Screen::plain(40, true)),
            "app                    count         p99\n決済サービ…-europe-17      7  1234567890\n"
        );
    }

    #[test]
    fn a_column_is_wide_enough_for_an_escaped_name() {
        let text = text(&names("a\u{202e}b"), &[column("n", 1, "12")], &Screen::plain(40, true));
        assert_eq!(text, "app          n\na\\u{202e}b  12\n");
    }

    #[test]
    fn colours_take_no_room() {
        let screen = Screen { has_colours: true, ..Screen::plain(40, true) };
        assert_eq!(
            text(&names("a"), &[column("n", 1, "12")], &screen),
            "\x1b[1mapp\x1b[0m   \x1b[1mn\x1b[0m\na    12\n"
        );
    }

    #[test]
    fn an_empty_column_takes_only_its_gap() {
        let columns = [column("", 1, ""), column("n", 1, "1")];
        assert_eq!(text(&names("a"), &columns, &Screen::plain(40, true)), "app    n\na      1\n");
    }

    proptest! {
        #[test]
        fn every_line_fits_and_needed_columns_are_there(
            name in "[a決😀]{1,120}",
            cells in prop::collection::vec((0..3u8, "[0-9]{1,12}"), 0..40),
            width in 40..140usize,
        ) {
            let columns: Vec<_> = cells.iter().map(|(rank, cell)| column(&format!("r{rank}"), *rank, cell)).collect();
            let text = text(&names(&name), &columns, &Screen::plain(width, true));
            prop_assert!(text.lines().all(|line| line.width() <= width), "{}", text);
            prop_assert_eq!(text.matches("r0").count(), cells.iter().filter(|(rank, _)| *rank == NEEDED).count());
        }
    }
}
