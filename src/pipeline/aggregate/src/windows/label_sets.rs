//! Resolves the label sets of one batch to series, so that an event needs one lookup for all its labels. Pure.

use super::exemplars::{Candidates, Text};
use super::labels::HashedLabel;
use super::series::{Admission, SeriesName, SeriesNumbers};
use hourmark_model::domain::{AppId, Hour, LabelName};
use hourmark_model::format::{LabelSet, LabelTable};
use std::ops::Range;

/// A region shares the series of its instances while their app has at most this many. A query by region adds up all these series.
const SHARING_INSTANCES_MAX: usize = 32;

/// The label sets of a batch, and what they mean for the app whose events are being aggregated.
pub struct ResolvedSets<'a> {
    table: &'a LabelTable<'a>,
    labels: Vec<BatchLabel<'a>>,
    /// Counts the apps so far. Results for earlier apps are outdated.
    app_number: u32,
    /// The role of the label that shares the series of the app's routes.
    per_route: Role,
    /// The hour for which it was last decided whether the app's regions share series, and that decision.
    shares: Option<(Hour, bool)>,
    /// By the index of the set.
    sets: Vec<ResolvedSet>,
    /// The numbers of the series of all sets. A set begins at the same place here as its labels do in the table.
    series: Vec<u32>,
}

struct BatchLabel<'a> {
    label: HashedLabel<'a>,
    role: Role,
    /// The number of the app and the hour for which the label's own series was looked up, and that series.
    series: Option<(u32, Hour, u32)>,
}

/// The names that matter for sharing series. Comparing these is faster than comparing texts.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Version,
    Operation,
    Instance,
    Region,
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
            LabelName::INSTANCE => Role::Instance,
            LabelName::REGION => Role::Region,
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
            series: None,
        };
        ResolvedSets {
            table,
            labels: table.labels().iter().map(label).collect(),
            app_number: 0,
            per_route: Role::Version,
            shares: None,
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
            self.per_route = Role::of(LabelName::per_route(app));
            self.shares = None;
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
            self.look_up(set, context, app, numbers, admission)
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

    fn look_up(
        &mut self,
        set: LabelSet,
        (hour, has_route): (Hour, bool),
        app: &AppId,
        numbers: &mut SeriesNumbers,
        admission: &mut Admission<'_>,
    ) -> Range<u32> {
        let index = set.index().expect("the empty set has no series");
        let in_route = self.sets[index].per_route.filter(|_| has_route);
        let pair = self.member(set, Role::Instance).zip(self.member(set, Role::Region));
        let pair = pair.filter(|_| self.shares(app, hour, admission));
        let start = self.table.places(set).start as u32;
        let mut end = start;
        for &label in self.table.members(set) {
            self.series[end as usize] = match pair {
                _ if Some(label) == in_route => continue,
                Some((_, region)) if label == region => continue,
                Some((instance, region)) if label == instance => {
                    let name =
                        SeriesName { route: None, label: Some(self.label(label)), region: Some(self.label(region)) };
                    numbers.number(app, name, hour, admission)
                }
                _ => self.own_series(label, hour, app, numbers, admission),
            };
            end += 1;
        }
        self.sets[index].context = Some((hour, has_route));
        self.sets[index].series = start..end;
        start..end
    }

    /// Returns whether the app's regions share the series of their instances in this hour.
    fn shares(&mut self, app: &AppId, hour: Hour, admission: &mut Admission<'_>) -> bool {
        if self.shares.is_none_or(|(decided, _)| decided != hour) {
            let instances = admission.labels.instances(app, hour, admission.stored_labels);
            self.shares = Some((hour, instances <= SHARING_INSTANCES_MAX));
        }
        self.shares.is_some_and(|(_, shares)| shares)
    }

    /// Returns the series that has only this label. Many sets have the same label, so the result is remembered.
    fn own_series(
        &mut self,
        label: u32,
        hour: Hour,
        app: &AppId,
        numbers: &mut SeriesNumbers,
        admission: &mut Admission<'_>,
    ) -> u32 {
        let BatchLabel { label, series: known, .. } = &mut self.labels[label as usize];
        let series = match *known {
            Some((app_number, known_hour, series)) if (app_number, known_hour) == (self.app_number, hour) => series,
            _ => numbers.number(app, SeriesName { route: None, label: Some(label), region: None }, hour, admission),
        };
        *known = Some((self.app_number, hour, series));
        series
    }
}
