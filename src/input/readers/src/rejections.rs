//! Collects the rejected lines of one request, with their messages, and warnings about the accepted lines.

use crate::cells::decimal::AMBIGUOUS_MIN;
use crate::option_values::OptionStyle;
use crate::reason::Reason;
use crate::syntax;
use hourmark_model::domain::{AppId, ResponseTime};
use std::collections::BTreeMap;
use std::fmt;

/// Rejected lines that are listed; further ones are only counted. `hourmark send` puts at most this many lines into a body.
pub const REJECTIONS_LISTED_MAX: usize = 16_384;

/// At most this many rejected lines are parsed again for a detailed message about their JSON, their app or their time.
pub(crate) const EXPLAINED_MAX: usize = 100;

/// At most this many pairs of app and reason are counted separately in one request.
const TALLIES_MAX: usize = 100;

/// The lines that were rejected, and warnings about the others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rejections {
    /// The number of rejected lines.
    pub count: u64,
    /// The line number and the reason of the first [`REJECTIONS_LISTED_MAX`] rejected lines.
    pub listed: Vec<(u64, Reason)>,
    /// For some listed lines, the line number and a message that says more than the reason.
    pub explained: Vec<(u64, String)>,
    /// The number of rejected lines by app and reason. The app is empty if it is unknown, or if there are too many pairs.
    pub tallies: BTreeMap<(String, Reason), u64>,
    /// What may be wrong with events that were accepted, once for each kind. The kind stands before the first colon.
    pub warnings: Vec<String>,
}

impl Rejections {
    /// Returns whether any line may have been rejected for this reason: either a listed line was, or some rejected lines are not listed.
    pub fn may_have(&self, reason: Reason) -> bool {
        self.count > self.listed.len() as u64 || self.listed.iter().any(|(_, listed)| *listed == reason)
    }

    /// Why a listed line was rejected, in words.
    pub fn message(&self, line: u64, reason: Reason) -> String {
        let explained = self.explained.binary_search_by_key(&line, |(explained, _)| *explained);
        explained.map_or_else(|_| reason.to_string(), |place| self.explained[place].1.clone())
    }

    /// Adds the position of the JSON error in `text` to the last rejected line, if that line was rejected as invalid JSON or UTF-8. `what`
    /// names the text in the message, such as "the line".
    pub fn explain(&mut self, what: impl fmt::Display, text: &[u8]) {
        if let Some((line, Reason::InvalidJson | Reason::InvalidUtf8)) = self.listed.last()
            && self.count == self.listed.len() as u64
            && self.explained.len() < EXPLAINED_MAX
            && let Some(why) = syntax::explain(text)
        {
            self.explained.push((*line, format!("{what} is not valid JSON: {why}")));
        }
    }

    /// Adds a rejected line of an app.
    pub fn add(&mut self, line: u64, reason: Reason, app: &str) {
        self.count += 1;
        if self.listed.len() < REJECTIONS_LISTED_MAX {
            self.listed.push((line, reason));
        }
        let mut key = (if AppId::check(app).is_ok() { app.to_owned() } else { String::new() }, reason);
        if self.tallies.len() >= TALLIES_MAX && !self.tallies.contains_key(&key) {
            key.0.clear();
        }
        *self.tallies.entry(key).or_default() += 1;
    }

    /// Adds a rejected line with a message of its own.
    pub fn add_explained(&mut self, line: u64, reason: Reason, app: &str, message: String) {
        self.add(line, reason, app);
        if self.count == self.listed.len() as u64 {
            self.explained.push((line, message));
        }
    }

    /// Adds a warning, unless there is one of its kind.
    pub fn warn(&mut self, kind: &str, more: impl FnOnce() -> String) {
        if !self.warnings.iter().any(|warning| warning.starts_with(kind)) {
            self.warnings.push(format!("{kind}: {}", more()));
        }
    }

    /// Warns if the response time of an event is more likely in another unit.
    #[inline]
    pub(crate) fn warn_if_implausible(&mut self, app: &str, value: ResponseTime) {
        if value >= AMBIGUOUS_MIN {
            self.warn_of_days(app, value);
        }
    }

    #[cold]
    fn warn_of_days(&mut self, app: &str, value: ResponseTime) {
        self.warn("a response time is a day or longer", || {
            let (ms, option) = (value.as_ms(), OptionStyle::Both.option("unit", "us|ns"));
            let days = ms / AMBIGUOUS_MIN.as_ms();
            format!(
                "{ms} ms ({days:.1} days) in app {app}. If the unit is wrong, erase these events and send them again \
                 with {option}."
            )
        });
    }
}
