//! Compares the kinds of request lines in the head of an input, to find programs that log the same requests.

use super::outline::{Kind, Mention, Outline, QUARTER_SECONDS};
use std::collections::{BTreeMap, BTreeSet};

/// The request lines that are compared.
const MENTIONS_MAX: usize = 2000;

/// Two lines can describe the same request only if their times differ by at most this many seconds. Lines without times may be at most
/// [`LINES_APART_MAX`] apart.
const SECONDS_APART_MAX: u64 = 2;
const LINES_APART_MAX: usize = 20;

/// The percentage of the rarer kind's lines that must have a counterpart. Slow requests may have none, because some programs log the start
/// time and others the end.
const MATCHED_PERCENT_MIN: usize = 70;

/// A kind with fewer lines than this percentage of the main kind is more likely damaged lines than a second program.
const LINES_PERCENT_MIN: usize = 25;

/// What the head shows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Census {
    /// The kinds whose requests the main kind has too.
    pub repeating: BTreeSet<Kind>,
    /// Whether another kind would be a better main kind, because it logs the same requests, and has more failures or more requests.
    pub is_outnumbered: bool,
    /// Whether no line of the main kind has a whole URL.
    pub has_only_paths: bool,
}

struct Entry {
    mention: Mention,
    position: usize,
    second: Option<u64>,
}

impl Census {
    /// `is_main` says whether a line is of the main kind.
    pub fn of<'a>(lines: impl Iterator<Item = &'a [u8]>, is_main: impl Fn(&[u8]) -> bool) -> Census {
        let (mut main, mut others) = (Vec::new(), BTreeMap::<Kind, Vec<Entry>>::new());
        let mentions = lines.filter_map(|line| {
            Outline::of(line).and_then(|outline| Some((line, outline.mention()?, outline.second())))
        });
        for (position, (line, mention, second)) in mentions.take(MENTIONS_MAX).enumerate() {
            let entries = if is_main(line) { &mut main } else { others.entry(mention.kind.clone()).or_default() };
            entries.push(Entry { mention, position, second });
        }
        let mut census = Census { is_outnumbered: main.is_empty() && !others.is_empty(), ..Census::default() };
        census.has_only_paths = main.iter().all(|entry| !entry.mention.kind.has_url);
        for (kind, entries) in others.into_iter().filter(|(_, entries)| repeats(entries, &main)) {
            // Failures decide first, because only the proxy logs the requests that fail while the app is down. One extra line does not
            // count, because the head may end between the two lines of a request.
            let failures = |entries: &[Entry]| entries.iter().filter(|entry| entry.mention.has_failed()).count();
            census.is_outnumbered |= (failures(&entries), entries.len()) > (failures(&main), main.len() + 1);
            census.repeating.insert(kind);
        }
        census
    }
}

fn repeats(entries: &[Entry], main: &[Entry]) -> bool {
    if 100 * entries.len() < LINES_PERCENT_MIN * main.len() {
        return false;
    }
    let mut unmatched: Vec<&Entry> = main.iter().collect();
    for entry in entries {
        if let Some(at) = unmatched.iter().position(|other| other.is_same_request(entry)) {
            unmatched.remove(at);
        }
    }
    let matched = main.len() - unmatched.len();
    matched > 1 && 100 * matched >= MATCHED_PERCENT_MIN * entries.len().min(main.len())
}

impl Entry {
    fn is_same_request(&self, other: &Entry) -> bool {
        let is_near = match self.second.zip(other.second).map(|(one, other)| one.abs_diff(other)) {
            Some(apart) => apart.min(QUARTER_SECONDS - apart) <= SECONDS_APART_MAX,
            None => self.position.abs_diff(other.position) <= LINES_APART_MAX,
        };
        let (one, other) = (&self.mention, &other.mention);
        // During a rolling deploy, two versions of one program serve similar requests at the same time.
        let is_same_program =
            || one.statement.is_some() && (one.kind.family, &one.statement) == (other.kind.family, &other.statement);
        is_near
            && one.status.zip(other.status).is_none_or(|(one, other)| one == other)
            && one.has_path_of(other)
            && one.service.as_ref().zip(other.service.as_ref()).is_none_or(|(one, other)| one == other)
            && !is_same_program()
    }
}
