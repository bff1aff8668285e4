//! Sets of line numbers, as `--lines` takes them: `3,17-20`.

use super::chunk::{Body, Piece};
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// Numbers of lines, from 1.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lines(Vec<RangeInclusive<u64>>);

impl Lines {
    /// Adds a line after all others.
    pub fn push(&mut self, line: u64) {
        match self.0.last_mut() {
            Some(last) if *last.end() + 1 == line => *last = *last.start()..=line,
            _ => self.0.push(line..=line),
        }
    }

    /// How many numbers and ranges it takes to write them.
    pub fn runs(&self) -> usize {
        self.0.len()
    }

    /// The piece with all other lines left blank, so that these keep their numbers; `None` if it has none of them.
    pub fn select(&self, piece: Piece) -> Option<Piece> {
        let has = |line| self.0.iter().any(|run| run.contains(&line));
        let body = match piece {
            Piece::TooLong(line) => return has(line).then_some(piece),
            Piece::Body(body) => body,
        };
        let lines = (body.first_line..).zip(body.bytes.split_inclusive(|byte| *byte == b'\n'));
        let kept: Vec<u8> = lines.flat_map(|(number, line)| if has(number) { line } else { b"\n" }).copied().collect();
        (!kept.trim_ascii().is_empty()).then(|| Piece::Body(Body { bytes: kept.into(), ..body }))
    }
}

impl FromStr for Lines {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Lines, &'static str> {
        let run = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(first.trim().parse().ok()?..=last.trim().parse().ok()?)
                .filter(|run| !run.is_empty() && *run.start() > 0)
        };
        text.split(',').map(run).collect::<Option<_>>().map(Lines).ok_or("write them like 3,17-20")
    }
}

impl fmt::Display for Lines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = self.0.iter().map(|run| match run.start() == run.end() {
            true => run.start().to_string(),
            false => format!("{}-{}", run.start(), run.end()),
        });
        f.write_str(&runs.collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_written_as_they_are_read_and_keep_their_numbers() {
        let mut lines = Lines::default();
        [2, 4, 5].into_iter().for_each(|line| lines.push(line));
        assert_eq!((lines.to_string().as_str(), "2,4-5".parse()), ("2,4-5", Ok(lines.clone())));
        assert!(["", "0", "5-4", "a"].iter().all(|text| text.parse::<Lines>().is_err()));
        let body = |text: &'static str, first_line| Piece::Body(Body { bytes: text.into(), first_line, lines: 3 });
        assert_eq!(lines.select(body("b\r\nc\nd", 2)), Some(body("b\r\n\nd", 2)));
        assert_eq!(lines.select(body("f\ng\nh", 6)), None);
    }
}
