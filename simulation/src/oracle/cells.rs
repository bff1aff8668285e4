//! Numbers of events by app, minute, route, labels and outcome, and the bounds that they put on a response.

use super::details::{Details, Labels};
use crate::counts::{Counts, Kind, Minute};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// Events of an app that no query can tell apart, except by their values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cell {
    /// Their minute.
    pub minute: Minute,
    /// The name of their route.
    pub route: Option<&'static str>,
    /// Their labels.
    pub labels: Labels,
    /// How their requests ended.
    pub kind: Kind,
    /// Their status.
    pub status: Option<u16>,
}

/// The number of events in each cell of one app.
pub type AppCells = BTreeMap<Cell, u64>;

/// The cells of all apps.
#[derive(Debug, Default)]
pub struct Cells(BTreeMap<String, AppCells>);

/// What the responses to some queries about one app may contain.
#[derive(Debug)]
pub struct Bounds {
    /// The events that were acknowledged before the first query.
    pub least: AppCells,
    /// The events that were sent before the last response.
    pub most: AppCells,
    /// Whether no event can have been counted between two of the queries.
    pub is_final: bool,
}

impl Cells {
    /// Adds an event.
    pub fn add(&mut self, app: &str, time_ms: u64, value_ns: u64) {
        let details = Details::of(app, time_ms, value_ns);
        let minute = Minute(time_ms / 60_000);
        let cell = Cell {
            minute,
            route: details.route(),
            labels: details.labels(),
            kind: details.kind(),
            status: details.status(),
        };
        *self.0.entry(app.to_owned()).or_default().entry(cell).or_default() += 1;
    }

    /// Removes the events of an hour. The app stays in [`Cells::apps`].
    pub fn erase(&mut self, app: &str, hour: u64) {
        if let Some(cells) = self.0.get_mut(app) {
            cells.retain(|cell, _| cell.minute.hour() != hour);
        }
    }

    /// Removes the apps that have this prefix.
    pub fn forget_apps(&mut self, prefix: &str) {
        self.0.retain(|app, _| !app.starts_with(prefix));
    }

    /// Returns a copy of an app's cells.
    pub fn of(&self, app: &str) -> AppCells {
        self.0.get(app).cloned().unwrap_or_default()
    }

    /// Returns all apps that ever had events.
    pub fn apps(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

impl Bounds {
    /// Checks the counts that a response has for groups of events. `group` returns the group of a cell, or `None` if the query leaves
    /// the cell out. A group that is not in `found` has no events.
    pub fn check<K: Ord + Debug>(
        &self,
        found: impl IntoIterator<Item = (K, u64)>,
        group: impl Fn(&Cell) -> Option<K>,
    ) -> Result<(), String> {
        let mut groups: BTreeMap<K, [u64; 3]> = BTreeMap::new();
        for (place, cells) in [(0, &self.least), (2, &self.most)] {
            for (key, count) in cells.iter().filter_map(|(cell, count)| Some((group(cell)?, *count))) {
                groups.entry(key).or_default()[place] += count;
            }
        }
        for (key, count) in found {
            groups.entry(key).or_default()[1] += count;
        }
        match groups.into_iter().find(|(_, counts)| !counts.is_sorted()) {
            None => Ok(()),
            Some((key, [least, found, most])) => Err(format!("{key:?} has {found} events, expected {least} to {most}")),
        }
    }

    /// Returns the bounds for a query that selects only some events.
    pub fn filtered(&self, is_selected: impl Fn(&Cell) -> bool) -> Bounds {
        let select = |cells: &AppCells| -> AppCells {
            cells.iter().map(|(cell, count)| (*cell, *count)).filter(|(cell, _)| is_selected(cell)).collect()
        };
        Bounds { least: select(&self.least), most: select(&self.most), is_final: self.is_final }
    }

    /// Returns the bounds for queries by label, if any event of these hours may have lost its labels.
    pub fn with_optional_labels(&self, hours: &BTreeSet<u64>) -> Bounds {
        let may_lose = |cell: &Cell| cell.labels != Labels::default() && hours.contains(&cell.minute.hour());
        let mut most = self.most.clone();
        for (cell, count) in self.most.iter().filter(|(cell, _)| may_lose(cell)) {
            *most.entry(Cell { labels: Labels::default(), ..*cell }).or_default() += count;
        }
        Bounds { most, ..self.filtered(|cell| !may_lose(cell)) }
    }

    /// Returns whether `parts` add up to `whole`. The whole was queried later, so it may have more events while clients still send.
    pub fn add_up(&self, parts: Counts, whole: Counts) -> bool {
        if self.is_final { parts == whole } else { whole.without(parts).is_some() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unacknowledged_events_may_count_and_no_others_may_be_missing_or_added() {
        let cell =
            Cell { minute: Minute(0), route: Some("/a"), labels: Labels::default(), kind: Kind::Failure, status: None };
        let bounds = Bounds { least: [(cell, 2)].into(), most: [(cell, 3)].into(), is_final: false };
        let holds = |found: &[(&'static str, u64)]| bounds.check(found.iter().copied(), |cell| cell.route).is_ok();
        assert!(holds(&[("/a", 2)]) && holds(&[("/a", 3)]));
        assert!(!holds(&[]) && !holds(&[("/a", 1)]) && !holds(&[("/a", 4)]) && !holds(&[("/a", 2), ("/b", 1)]));
    }

    #[test]
    fn only_the_events_of_the_excused_hours_may_lose_their_labels() {
        let labels = Labels { version: Some("1"), instance: None };
        let cell =
            |hour: u64| Cell { minute: Minute(60 * hour), route: None, labels, kind: Kind::Failure, status: None };
        let cells = AppCells::from([(cell(0), 2), (cell(1), 3)]);
        let bounds = Bounds { least: cells.clone(), most: cells, is_final: true }.with_optional_labels(&[0].into());
        let holds = |with: u64, without: u64| {
            bounds.check([(Some("1"), with), (None, without)], |cell| Some(cell.labels.version)).is_ok()
        };
        assert!(holds(5, 0) && holds(4, 1) && holds(3, 2));
        assert!(!holds(2, 3) && !holds(6, 0));
    }
}
