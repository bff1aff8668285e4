//! Parses the counts by outcome, route and minute out of JSON responses.

use crate::answer::{hour_of_text, hour_text};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// How a request ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// It succeeded.
    Success,
    /// It failed.
    Failure,
    /// Its event has neither a status nor an error field.
    Unknown,
}

/// Minutes since the Unix epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Minute(pub u64);

/// Numbers of events by how their requests ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Events of [`Kind::Success`].
    pub successes: u64,
    /// Events of [`Kind::Failure`].
    pub failures: u64,
    /// Events of [`Kind::Unknown`].
    pub unknown: u64,
}

/// A response of `/v1/series`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Series {
    /// The first hour that it covers, in hours since the Unix epoch.
    pub first_hour: u64,
    /// The steps that have events, by their first minute.
    pub points: BTreeMap<Minute, Counts>,
}

impl Minute {
    /// Returns its hour, in hours since the Unix epoch.
    pub fn hour(self) -> u64 {
        self.0 / 60
    }

    fn read(time: &Value) -> Result<Minute, String> {
        let parse = |text: &str| Some(hour_of_text(text)? * 60 + text.get(14..16)?.parse::<u64>().ok()?);
        time.as_str().and_then(parse).map(Minute).ok_or_else(|| format!("the response has the invalid time {time}"))
    }
}

impl fmt::Debug for Minute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:02}", hour_text(self.hour()), self.0 % 60)
    }
}

impl Counts {
    /// Parses an object with numbers, or `null` for no events.
    pub fn read(numbers: &Value) -> Result<Counts, String> {
        if numbers.is_null() {
            return Ok(Counts::default());
        }
        match ["count", "outcome_count", "error_count"].map(|name| numbers[name].as_u64()) {
            [Some(count), None, None] => Ok(Counts { unknown: count, ..Counts::default() }),
            [Some(count), Some(known), Some(failures)] if (1..=count).contains(&known) && failures <= known => {
                Ok(Counts { successes: known - failures, failures, unknown: count - known })
            }
            _ => Err(format!("count, outcome_count and error_count contradict each other: {numbers}")),
        }
    }

    /// Returns the number of all events.
    pub fn total(self) -> u64 {
        self.successes + self.failures + self.unknown
    }

    /// Returns each of its numbers under `key` and the kind.
    pub fn by_kind<K: Copy>(self, key: K) -> [((K, Kind), u64); 3] {
        [(Kind::Success, self.successes), (Kind::Failure, self.failures), (Kind::Unknown, self.unknown)]
            .map(|(kind, count)| ((key, kind), count))
    }

    /// Returns the events that are not in `part`; `None` if `part` has more of any kind.
    pub fn without(self, part: Counts) -> Option<Counts> {
        Some(Counts {
            successes: self.successes.checked_sub(part.successes)?,
            failures: self.failures.checked_sub(part.failures)?,
            unknown: self.unknown.checked_sub(part.unknown)?,
        })
    }
}

impl std::iter::Sum for Counts {
    fn sum<I: Iterator<Item = Counts>>(parts: I) -> Counts {
        parts.fold(Counts::default(), |sum, part| Counts {
            successes: sum.successes + part.successes,
            failures: sum.failures + part.failures,
            unknown: sum.unknown + part.unknown,
        })
    }
}

impl Series {
    /// Returns a series without events.
    pub fn empty(first_hour: u64) -> Series {
        Series { first_hour, points: BTreeMap::new() }
    }

    /// Parses a series.
    pub fn read(response: &Value) -> Result<Series, String> {
        let mut series = Series::empty(Minute::read(&response["from"])?.hour());
        for point in response["points"].as_array().ok_or_else(|| format!("the response has no points: {response}"))? {
            series.points.insert(Minute::read(&point["from"])?, Counts::read(point)?);
        }
        Ok(series)
    }
}
