//! The lines of a run whose keys have not been looked up yet.
//!
//! A lookup in a large cache waits for memory three times in a row, and parsing a line takes too many instructions for the processor to
//! reach the next lookup meanwhile. So the keys of a run are collected, and each of the three steps is a short loop over them.

use super::cache::{Cache, Guess, Keys};
use super::key::Word;
use super::output::Hit;
use std::ops::Range;

/// The keys of some lines, in the order of the lines.
#[derive(Default)]
pub struct Deferred {
    lines: Vec<Line>,
    words: Vec<Word>,
    /// One guess for each line, once the lookups have begun.
    guesses: Vec<Guess>,
    /// How many of `lines` have been looked up.
    done: usize,
}

struct Line {
    /// The line's index among the hits of the run.
    hit: usize,
    /// The line's position in the text of the run.
    span: Range<usize>,
    /// Three positions in `words`: the start of the series key, its end, and the end of the labels' key.
    key_borders: [u32; 3],
    is_other_metric: bool,
}

/// A line whose keys are not in the cache.
pub struct Miss<'a> {
    /// The line's index among the hits of the run.
    pub hit: usize,
    /// The line's position in the text of the run.
    pub span: Range<usize>,
    pub keys: Keys<'a>,
    /// Whether its key has only the name of a metric.
    pub is_other_metric: bool,
}

impl Deferred {
    /// Forgets all lines.
    pub fn clear(&mut self) {
        self.lines.clear();
        self.words.clear();
        self.guesses.clear();
        self.done = 0;
    }

    /// Adds a line after all others.
    #[inline(always)]
    pub fn push(&mut self, Miss { hit, span, keys, is_other_metric }: Miss<'_>) {
        let start = self.words.len() as u32;
        // A copy of a constant length needs no call of `memcpy`.
        match keys.series.as_array::<4>() {
            Some(four) => self.words.extend_from_slice(four),
            None => self.words.extend_from_slice(keys.series),
        }
        let end = self.words.len() as u32;
        if !keys.labels.is_empty() {
            self.words.extend_from_slice(keys.labels);
        }
        self.lines.push(Line { hit, span, key_borders: [start, end, self.words.len() as u32], is_other_metric });
    }

    /// Completes the hits of the next lines. Stops after the first line that is not in the cache, and returns it.
    // Within its large caller, these loops would not get enough registers.
    #[inline(never)]
    pub fn look_up(&mut self, cache: &Cache, hits: &mut [Hit]) -> Option<Miss<'_>> {
        let Deferred { lines, words, guesses, done } = self;
        if *done == 0 {
            guesses.extend(lines.iter().map(|line| cache.guess(line.keys(words))));
            std::hint::black_box(guesses.iter().fold(0, |all, guess| all ^ cache.load(guess)));
        }
        let confirmed = lines[*done..].iter().zip(&guesses[*done..]).take_while(|(line, guess)| {
            let Some((series, labels)) = cache.confirm(line.keys(words), guess) else { return false };
            let hit = &mut hits[line.hit];
            (hit.series, hit.labels) = (series, labels);
            true
        });
        *done += confirmed.count();
        let line = lines.get(*done)?;
        *done += 1;
        Some(Miss {
            hit: line.hit,
            span: line.span.clone(),
            keys: line.keys(words),
            is_other_metric: line.is_other_metric,
        })
    }
}

impl Line {
    #[inline(always)]
    fn keys<'a>(&self, words: &'a [Word]) -> Keys<'a> {
        let [start, middle, end] = self.key_borders.map(|border| border as usize);
        Keys { series: &words[start..middle], labels: if middle == end { &[] } else { &words[middle..end] } }
    }
}
