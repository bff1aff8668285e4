//! Sets of line numbers, as `--lines` takes them: `3,17-20`, or `@FILE` for those in a file that `--rejects` wrote.

use super::chunk::{Body, Piece};
use hourmark_client::LineError;
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader};
use std::ops::RangeInclusive;
use std::str::FromStr;

/// Numbers of lines, from 1. The runs are ascending, and no two touch.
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

    fn of(mut runs: Vec<RangeInclusive<u64>>) -> Lines {
        runs.sort_unstable_by_key(|run| *run.start());
        runs.dedup_by(|next, last| {
            let touches = *next.start() <= last.end().saturating_add(1);
            if touches {
                *last = *last.start()..=*last.end().max(next.end());
            }
            touches
        });
        Lines(runs)
    }

    fn of_rejects(path: &str) -> io::Result<Lines> {
        let errors = serde_json::Deserializer::from_reader(BufReader::new(File::open(path)?)).into_iter::<LineError>();
        Ok(Lines::of(errors.map(|error| error.map(|error| error.line..=error.line)).collect::<Result<_, _>>()?))
    }

    /// Returns the number of ranges, counting a single line as a range.
    pub fn runs(&self) -> usize {
        self.0.len()
    }

    /// Blanks the unselected lines of a piece, so that line numbers are preserved. Returns `None` if no line is selected.
    pub fn select(&self, piece: Piece) -> Option<Piece> {
        let has = |line: u64| {
            self.0.get(self.0.partition_point(|run| *run.end() < line)).is_some_and(|run| run.contains(&line))
        };
        let body = match piece {
            Piece::TooLong(line) => return has(line).then_some(piece),
            Piece::Body(body) => body,
        };
        let lines = (body.first_line..).zip(body.bytes.split_inclusive(|byte| *byte == b'\n'));
        let kept: Vec<u8> = lines.flat_map(|(number, line)| if has(number) { line } else { b"\n" }).copied().collect();
        (!kept.trim_ascii().is_empty()).then(|| Piece::Body(Body { bytes: kept.into(), ..body }))
    }
}

/// The value of `--lines`.
#[derive(Debug, Clone)]
pub struct Selected {
    /// The argument as the user wrote it, because the numbers in a file may be too many for a command line.
    pub text: String,
    pub lines: Lines,
}

impl FromStr for Selected {
    type Err = String;

    fn from_str(text: &str) -> Result<Selected, String> {
        text.parse().map(|lines| Selected { text: text.to_owned(), lines })
    }
}

impl FromStr for Lines {
    type Err = String;

    fn from_str(text: &str) -> Result<Lines, String> {
        if let Some(path) = text.strip_prefix('@') {
            return Lines::of_rejects(path)
                .map_err(|error| format!("cannot read the file as --rejects output: {error}"));
        }
        let run = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(first.trim().parse().ok()?..=last.trim().parse().ok()?)
                .filter(|run| !run.is_empty() && *run.start() > 0)
        };
        text.split(',')
            .map(run)
            .collect::<Option<_>>()
            .map(Lines::of)
            .ok_or_else(|| "expected line numbers such as 3,17-20".to_owned())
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
        assert_eq!("5,2,4-5,4".parse(), Ok(lines.clone()));
        assert!(["", "0", "@", "5-4", "a"].iter().all(|text| text.parse::<Lines>().is_err()));
        let body = |text: &'static str, first_line| Piece::Body(Body { bytes: text.into(), first_line, lines: 3 });
        assert_eq!(lines.select(body("b\r\nc\nd", 2)), Some(body("b\r\n\nd", 2)));
        assert_eq!(lines.select(body("f\ng\nh", 6)), None);
    }
}
