//! Chooses the fields of records that have the start and the end of a request instead of its duration.

use super::{Chosen, Fields, has_subseconds};
use crate::cells::record::{CLOCK, TIME, VALUE};
use crate::cells::time::looks_like_time;

/// The first words of the names, without case and separators.
const START_WORDS: [&str; 4] = ["started", "start", "begin", "began"];
const END_WORDS: [&str; 6] = ["ended", "end", "finished", "finish", "completed", "stop"];

/// What may follow the first word, as in `end_time` and `finished_at`.
const TIME_WORDS: [&str; 7] = ["", "time", "timestamp", "ts", "at", "date", "datetime"];

impl Fields<'_> {
    /// Returns the columns of the start and of the end, if no duration is `chosen`, or if the user has named the end as the value.
    pub(super) fn start_and_end(&self, chosen: &Chosen) -> Option<[usize; 2]> {
        let columns = || 0..self.columns.len();
        let start = match self.options.time {
            Some(_) => chosen[TIME].filter(|_| chosen[CLOCK].is_none()),
            None => columns().find(|column| self.is_time_named(*column, &START_WORDS)),
        }?;
        let sample = |column: usize| self.columns[column].sample.as_str();
        let end = match chosen[VALUE] {
            Some(value) => Some(value).filter(|value| self.is_end(*value)),
            // With whole seconds, most web requests would take no time.
            None => columns()
                .find(|end| self.is_end(*end) && (sample(*end) != sample(start) || has_subseconds(sample(*end)))),
        }?;
        (start != end).then_some([start, end])
    }

    pub(super) fn is_end(&self, column: usize) -> bool {
        self.is_time_named(column, &END_WORDS)
    }

    fn is_time_named(&self, column: usize, words: &[&str]) -> bool {
        let mut rests = words.iter().filter_map(|word| self.keys[column].whole.strip_prefix(word));
        rests.any(|rest| TIME_WORDS.contains(&rest)) && looks_like_time(&self.columns[column].sample)
    }
}
