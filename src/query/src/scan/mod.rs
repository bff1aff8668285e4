//! Questions over many apps at the node that was asked: it reads the partitions page by page, and keeps little of each page.
//!
//! Each page is read like any other question, so the whole has every event that was acked before it began, and none twice. It is no
//! snapshot: a later page may have events that were acked meanwhile.

pub mod accumulator;
mod app_lists;
mod pages;
mod scrape;

use accumulator::Reduction;
use hourmark_auth::Scope;
use hourmark_model::format::{AppFilter, Periods};

/// The most periods of a scan. An answer between nodes has all of them for at least one app.
pub const PERIODS_MAX: usize = 2500;

/// A question over many apps.
#[derive(Debug, Clone, PartialEq)]
pub struct Scan {
    /// The apps. None fits two of the filters.
    pub apps: Vec<AppFilter>,
    /// At most [`PERIODS_MAX`].
    pub periods: Periods,
    /// What is wanted of them.
    pub keep: Reduction,
}

/// The filters for the apps of a key (`None`: all) whose names begin with `prefix` and have `part` in them.
pub fn filters(scope: Option<&Scope>, prefix: &str, part: &str) -> Vec<AppFilter> {
    let patterns = scope.unwrap_or(&Scope::all()).within(prefix).into_iter();
    patterns
        .map(|pattern| AppFilter { text: pattern.text, is_prefix: pattern.is_prefix, part: part.to_owned() })
        .collect()
}
