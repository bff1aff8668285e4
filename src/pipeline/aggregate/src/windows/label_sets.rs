//! Resolves the label sets of one batch to series, so that an event needs one lookup for all its labels. Pure.

use super::exemplars::{Candidates, Text};
use super::labels::{HashedLabel, Place};
use super::series::{Admission, SeriesName, SeriesNumbers};
use hashbrown::HashTable;
use hourmark_model::domain::{AppId, Hour, LabelName};
use hourmark_model::format::{LabelSet, LabelTable};
use std::ops::Range;

/// The label sets of a batch, and what they mean for the app whose events are being aggregated.
pub struct ResolvedSets<'a> {
    table: &'a LabelTable<'a>,
    labels: Vec<BatchLabel<'a>>,
    /// Counts the apps so far. Results for earlier apps are outdated.
    app_number: u32,
    /// Counts the apps, and the labels that were put apart. Earlier places of labels are outdated.
    round: u32,
    /// The role of the label that shares the series of the app's routes.
    per_route: Role,
    /// The labels of the set that is being looked up, and their indexes.
    joined: Vec<HashedLabel<'a>>,
    indexes: Vec<u32>,
    /// Those of this round.
    remainders: HashTable<Remainder>,
    /// By the index of the set.
    sets: Vec<ResolvedSet>,
    /// The numbers of the series of all sets. A set begins at the same place here as its labels do in the table.
    series: Vec<u32>,
}

struct BatchLabel<'a> {
    label: HashedLabel<'a>,
    role: Role,
    /// The round and the hour for which its place was looked up, and that place.
    place: Option<(u32, Hour, LabelPlace<'a>)>,
}

/// What remains of sets without their labels that are apart. With a request ID, each event has its own set, but few remain, and their
/// indexes are faster to compare than their texts.
struct Remainder {
    hash: u64,
    indexes: Vec<u32>,
    hour: Hour,
    series: u32,
}

/// Where the events with a label count.
#[derive(Clone, Copy)]
enum LabelPlace<'a> {
    /// In the series with this number, which is 0 if the label has no place.
    Apart(u32),
    /// In the series of a set with this label, which may be the `(other)` of their own.
    InSet(HashedLabel<'a>),
}

/// The series of one app in one hour.
struct Target<'t, 'h> {
    app: &'t AppId,
    hour: Hour,
    numbers: &'t mut SeriesNumbers,
    admission: &'t mut Admission<'h>,
}

/// The names that can share the series of a route. Comparing these is faster than comparing texts.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Version,
    Operation,
    Other,
}

#[derive(Clone, Default)]
struct ResolvedSet {
    app_number: u32,
    /// The index of the label that shares the series of routes.
    per_route: Option<u32>,
    /// The hour for which `series` was looked up, and whether that event had a route.
    context: Option<(Hour, bool)>,
    series: Range<u32>,
    /// Where the app's candidates have the set as text.
    text: Option<Text>,
}

impl Role {
    fn of(name: &str) -> Role {
        match name {
            LabelName::VERSION => Role::Version,
            LabelName::OPERATION => Role::Operation,
            _ => Role::Other,
        }
    }
}

impl<'a> ResolvedSets<'a> {
    /// Returns the sets of a batch, of which none is resolved yet.
    pub fn new(table: &'a LabelTable<'a>) -> ResolvedSets<'a> {
        let label = |(name, value): &(&'a str, &'a str)| BatchLabel {
            label: HashedLabel::new(name, value),
            role: Role::of(name),
            place: None,
        };
        ResolvedSets {
            table,
            labels: table.labels().iter().map(label).collect(),
            app_number: 0,
            round: 0,
            per_route: Role::Version,
            joined: Vec::new(),
            indexes: Vec::new(),
            remainders: HashTable::new(),
            sets: vec![ResolvedSet::default(); table.set_count()],
            series: vec![0; table.member_count()],
        }
    }

    /// Returns the label with this index.
    pub fn label(&self, index: u32) -> &HashedLabel<'a> {
        &self.labels[index as usize].label
    }

    /// Forgets what the sets meant for the previous app.
    #[inline]
    pub fn begin_app(&mut self, app: &str) {
        if !self.sets.is_empty() {
            self.app_number += 1;
            self.begin_round();
            self.per_route = Role::of(LabelName::per_route(app));
        }
    }

    /// Returns the index of the set's label that shares the series of routes, see [`LabelName::per_route`].
    #[inline(always)]
    pub fn per_route(&mut self, set: LabelSet) -> Option<u32> {
        self.current(set)?.per_route
    }

    /// Returns the series in which an event with this set counts, besides that of its route. The number 0 is a label without a place.
    #[inline(always)]
    pub fn series(
        &mut self,
        set: LabelSet,
        context: (Hour, bool),
        app: &AppId,
        numbers: &mut SeriesNumbers,
        admission: &mut Admission<'_>,
    ) -> &[u32] {
        let Some(resolved) = self.current(set) else { return &[] };
        let places = if resolved.context == Some(context) {
            resolved.series.clone()
        } else {
            self.look_up(set, context.1, Target { app, hour: context.0, numbers, admission })
        };
        &self.series[places.start as usize..places.end as usize]
    }

    /// Returns where the app's candidates have a set as text, and adds it there if it is missing.
    #[inline]
    pub fn text(&mut self, set: LabelSet, candidates: &mut Candidates) -> Text {
        let labels = self.table.of(set);
        let Some(resolved) = self.current(set) else { return Text::default() };
        *resolved.text.get_or_insert_with(|| candidates.add_labels(labels))
    }

    /// Returns what a set means for the current app; `None` for the empty set.
    #[inline(always)]
    fn current(&mut self, set: LabelSet) -> Option<&mut ResolvedSet> {
        let index = set.index()?;
        if self.sets[index].app_number != self.app_number {
            let per_route = self.member(set, self.per_route);
            self.sets[index] = ResolvedSet { app_number: self.app_number, per_route, ..ResolvedSet::default() };
        }
        Some(&mut self.sets[index])
    }

    /// Returns the index of the set's label with this role.
    fn member(&self, set: LabelSet, role: Role) -> Option<u32> {
        self.table.members(set).iter().copied().find(|label| self.labels[*label as usize].role == role)
    }

    fn look_up(&mut self, set: LabelSet, has_route: bool, mut target: Target<'_, '_>) -> Range<u32> {
        let index = set.index().expect("the empty set has no series");
        let (members, per_route) = (self.table.members(set), self.sets[index].per_route);
        let start = self.table.places(set).start;
        let mut end = start;
        if let Some(label) = per_route.filter(|_| !has_route) {
            let name = SeriesName::new(None, Some(self.label(label)));
            self.series[end] = target.numbers.number(target.app, name, target.hour, target.admission);
            end += 1;
        }
        if members.len() > usize::from(per_route.is_some()) {
            end = self.add_others(members, end, &mut target);
        }
        self.sets[index].context = Some((target.hour, has_route));
        self.sets[index].series = start as u32..end as u32;
        self.sets[index].series.clone()
    }

    /// Writes the series of a set and of its labels that are apart from `start` on, and returns where they end.
    fn add_others(&mut self, members: &[u32], start: usize, target: &mut Target<'_, '_>) -> usize {
        // Usually, no label is apart, and the table has the whole set already.
        if self.remainders.is_empty() {
            self.joined.clear();
            self.joined.extend(members.iter().map(|label| self.labels[*label as usize].label));
            if let Some(series) = target.numbers.current(SeriesName::of_set(&self.joined), target.hour) {
                self.series[start] = series;
                return start + 1;
            }
        }
        loop {
            self.joined.clear();
            self.indexes.clear();
            let mut end = start;
            for &index in members {
                match self.place(index, target) {
                    LabelPlace::InSet(label) => {
                        self.joined.push(label);
                        self.indexes.push(index);
                    }
                    LabelPlace::Apart(0) => {}
                    LabelPlace::Apart(series) => {
                        self.series[end] = series;
                        end += 1;
                    }
                }
            }
            if self.joined.iter().all(|label| label.name == LabelName::VERSION) {
                return end;
            }
            let is_whole = self.joined.len() == members.len();
            if let Some(series) = if is_whole { target.series_of_set(&self.joined) } else { self.remainder(target) } {
                self.series[end] = series;
                return end + 1;
            }
            self.begin_round();
        }
    }

    /// Like [`Target::series_of_set`] for the joined labels, but remembers the result.
    fn remainder(&mut self, target: &mut Target<'_, '_>) -> Option<u32> {
        let hour = target.hour;
        let hash = self.indexes.iter().fold(u64::from(hour.0), |hash, index| hash ^ self.label(*index).hash);
        if let Some(known) = self.remainders.find(hash, |known| known.hour == hour && known.indexes == self.indexes) {
            return Some(known.series);
        }
        let series = target.series_of_set(&self.joined)?;
        let remainder = Remainder { hash, indexes: self.indexes.clone(), hour, series };
        self.remainders.insert_unique(hash, remainder, |known| known.hash);
        Some(series)
    }

    fn begin_round(&mut self) {
        self.round += 1;
        self.remainders.clear();
    }

    /// Many sets have the same label, so the result is remembered.
    fn place(&mut self, label: u32, target: &mut Target<'_, '_>) -> LabelPlace<'a> {
        let BatchLabel { label, role, place: known } = &mut self.labels[label as usize];
        let place = match *known {
            Some((round, hour, place)) if (round, hour) == (self.round, target.hour) => place,
            _ if *role == self.per_route => target.place_in_set(*label),
            _ => target.place(*label),
        };
        *known = Some((self.round, target.hour, place));
        place
    }
}

impl Target<'_, '_> {
    fn place<'l>(&mut self, label: HashedLabel<'l>) -> LabelPlace<'l> {
        if let Some(series) = self.numbers.current(SeriesName::new(None, Some(&label)), self.hour) {
            return LabelPlace::Apart(series);
        }
        match self.admit(label) {
            None => LabelPlace::Apart(0),
            Some(Place { label, is_apart: false }) => LabelPlace::InSet(label),
            Some(Place { label, is_apart: true }) => LabelPlace::Apart(self.numbers.number_admitted(
                self.app,
                SeriesName::new(None, Some(&label)),
                self.hour,
            )),
        }
    }

    /// Like [`Target::place`] for the label that counts with the route, and so needs no further series of its own.
    fn place_in_set<'l>(&mut self, label: HashedLabel<'l>) -> LabelPlace<'l> {
        let place = (label.name == LabelName::VERSION).then(|| self.admit(label)).flatten();
        place.filter(|place| !place.is_apart).map_or(LabelPlace::Apart(0), |place| LabelPlace::InSet(place.label))
    }

    fn admit<'l>(&mut self, label: HashedLabel<'l>) -> Option<Place<'l>> {
        self.admission.labels.admit(self.app, self.hour, label, self.admission.stored_labels)
    }

    /// Returns `None` if the hour has too many sets, so that a label has been put apart.
    fn series_of_set(&mut self, labels: &[HashedLabel<'_>]) -> Option<u32> {
        let name = SeriesName::of_set(labels);
        self.numbers.current(name, self.hour).or_else(|| {
            let has_place = self.admission.labels.admit_set(self.app, self.hour, labels, self.admission.stored_labels);
            has_place.then(|| self.numbers.number_admitted(self.app, name, self.hour))
        })
    }
}
