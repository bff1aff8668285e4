//! The lists that come before the tables of a report. Pure.

use serde::Serialize;
use std::collections::BTreeMap;

/// The title of the list that people see first.
pub const WORSE: &str = "What got worse";

/// The lists come before the tables, so each is short.
const ITEMS_MAX: usize = 10;

/// What the report of a cluster says before its tables.
#[derive(Serialize)]
pub struct Highlights {
    /// The time zone of its texts.
    pub tz: String,
    /// What limits the meaning of its numbers. These sentences have no stored text.
    pub notes: Vec<String>,
    /// Its lists, in the order that programs know.
    pub sections: Vec<Section>,
}

/// A list, such as that of the incidents.
#[derive(Serialize)]
pub struct Section {
    /// Its heading.
    pub title: &'static str,
    /// The most important first.
    pub items: Vec<Item>,
    /// Sentences about what it lacks. They have no stored text.
    pub notes: Vec<String>,
}

/// An entry of a [`Section`].
#[derive(Serialize)]
pub struct Item {
    /// One or two words, such as `Missed`.
    pub status: &'static str,
    /// The color of the status.
    pub tone: Tone,
    /// What it is about. Only this field may have stored text, which every output must keep from becoming markup.
    pub subject: String,
    /// Its numbers or times.
    pub detail: String,
    /// The worst routes of an app that got worse.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Item>,
}

/// Whether an [`Item`] is good news.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Tone {
    /// It is known to be bad.
    Bad,
    /// It may be bad.
    Warn,
    /// It is known to be good.
    Good,
}

impl Highlights {
    /// Returns its lists, beginning with what got worse.
    pub(crate) fn sections_for_people(&self) -> Vec<&Section> {
        let mut sections = Vec::from_iter(&self.sections);
        sections.sort_by_key(|section| section.title != WORSE);
        sections
    }
}

impl Section {
    /// Keeps the first items, and counts the others in a note. `advice` is a sentence that says where to find them.
    pub fn of_first(title: &'static str, mut items: Vec<Item>, advice: &str) -> Section {
        let mut counts: BTreeMap<_, usize> = BTreeMap::new();
        for item in items.drain(ITEMS_MAX.min(items.len())..) {
            *counts.entry((item.tone, item.status)).or_default() += 1;
        }
        let counts =
            Vec::from_iter(counts.iter().map(|((_, status), count)| format!("{count} {}", status.to_lowercase())));
        let note = (!counts.is_empty()).then(|| format!("Not shown: {}. {advice}", counts.join(", ")));
        Section { title, items, notes: Vec::from_iter(note) }
    }
}

impl Item {
    /// Returns one without routes.
    pub fn new(status: &'static str, tone: Tone, subject: String, detail: String) -> Item {
        Item { status, tone, subject, detail, routes: Vec::new() }
    }
}
