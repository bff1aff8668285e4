//! Bars and curves of block characters. All of them begin at zero, so that twice as long is twice as much. Pure.

use super::statistics::decimals;
use super::table::Color;
use crate::output::screen::Screen;

const WIDER: [char; 9] = [' ', '▏', '▎', '▍', '▌', '▋', '▊', '▉', '█'];
const HIGHER: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Lines of a curve.
const HEIGHT: usize = 6;
/// Columns of one step at most.
const STEP_WIDTH_MAX: usize = 6;

/// Eighths of `cells` for a value; at least one, so that it differs from no value.
fn eighths(value: f64, largest: f64, cells: usize) -> usize {
    ((value / largest * (cells * 8) as f64).round() as usize).clamp(1, cells * 8)
}

fn largest(values: &[Option<f64>]) -> f64 {
    values.iter().flatten().copied().fold(0.0, f64::max)
}

/// A bar for each value, the largest `width` long.
pub fn bars(values: &[Option<f64>], width: usize) -> impl Iterator<Item = String> {
    let largest = largest(values);
    values.iter().map(move |value| {
        let length = value.map_or(0, |value| eighths(value, largest, width));
        (0..length.div_ceil(8)).map(|cell| WIDER[(length - cell * 8).min(8)]).collect()
    })
}

/// A curve in one line, with a blank where there is no value.
pub fn small_curve(values: &[Option<f64>]) -> String {
    let largest = largest(values);
    values.iter().map(|value| HIGHER[value.map_or(0, |value| eighths(value, largest, 1))]).collect()
}

/// A curve of response times, each with the place of its step, ascending. `ends` name the first and the last step. If there are more steps
/// than columns, a column has the largest of its values: a peak is what people look for.
pub fn curve(title: &str, points: &[(i64, f64)], ends: [&str; 2], screen: &Screen) -> String {
    let (Some((first, _)), Some((last, _))) = (points.first(), points.last()) else { return String::new() };
    let top = points.iter().map(|(_, value)| *value).fold(0.0, f64::max);
    let top_label = format!("{top:.0$}", decimals([top].into_iter()));
    let margin = top_label.len();
    let (room, steps) = (screen.width - margin - 2, last.abs_diff(*first) as usize + 1);
    let (steps_each, width_each) = (steps.div_ceil(room), (room / steps).clamp(1, STEP_WIDTH_MAX));
    let mut values = vec![None; steps.div_ceil(steps_each)];
    for (place, value) in points {
        if let Some(held) = values.get_mut(place.abs_diff(*first) as usize / steps_each) {
            *held = Some(value.max(held.unwrap_or(0.0)));
        }
    }
    let merged = if steps_each > 1 { format!(", maximum of every {steps_each} steps") } else { String::new() };
    let mut text = screen.wrap(&format!("{title}{merged}"));
    let gap = usize::from(width_each > 2);
    for line in (0..HEIGHT).rev() {
        let block = |value: &Option<f64>| {
            let height = value.map_or(0, |value| eighths(value, top, HEIGHT));
            HIGHER[height.saturating_sub(line * 8).min(8)].to_string().repeat(width_each - gap) + &" ".repeat(gap)
        };
        let (label, axis) = if line == HEIGHT - 1 { (top_label.as_str(), '┤') } else { ("", '│') };
        let blocks: String = values.iter().map(block).collect();
        text += &format!("{label:>margin$} {axis}{}\n", Color::Chart.paint(blocks.trim_end(), screen));
    }
    let (width, [from, to]) = (values.len() * width_each, ends);
    let names = format!("{from}  {to:>0$}", width.saturating_sub(from.len() + 2));
    text + &format!("{:>margin$} └{}\n{:margin$}  {}\n", 0, "─".repeat(width), "", screen.clip(&names, room))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_as_values_are_and_no_value_has_none() {
        let values = [Some(8.0), Some(3.0), None, Some(0.0)];
        assert_eq!(bars(&values, 4).collect::<Vec<_>>(), ["████", "█▌", "", "▏"]);
        assert_eq!(small_curve(&values), "█▃ ▁");
        assert_eq!(small_curve(&[Some(0.0)]), "▁");
    }

    #[test]
    fn a_curve_has_gaps_where_steps_have_no_events() {
        let text = curve("p99", &[(7, 600.0), (9, 150.0)], ["a", "b"], &Screen::plain(40, true));
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines[..2], ["p99", "600 ┤█████"]);
        assert_eq!(lines[5..8], ["    │█████       ▄▄▄▄▄", "    │█████       █████", "  0 └──────────────────"]);
        assert_eq!(lines[8], "     a                b");
    }

    #[test]
    fn many_steps_fit_and_keep_their_peak() {
        let points: Vec<_> = (0..5000).map(|place| (place, if place == 2500 { 900.0 } else { 1.0 })).collect();
        let text = curve("p99", &points, ["a", "b"], &Screen::plain(80, true));
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        assert!(text.starts_with("p99, maximum of every 67 steps\n") && text.matches('█').count() == HEIGHT, "{text}");
    }
}
