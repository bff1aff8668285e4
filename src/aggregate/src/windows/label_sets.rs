//! Resolves the label sets of one batch to series, so that an event needs one lookup for all its labels. Pure.

use super::labels::HashedLabel;
use super::series::{Admission, SeriesName, SeriesNumbers};
use hourmark_model::domain::{AppId, Hour, LabelName};
use hourmark_model::format::{LabelSet, LabelTable};
use std::ops::Range;

/// The label sets of a batch, and what they mean for the app whose events are being aggregated.
pub struct ResolvedSets<'a> {
    table: &'a LabelTable<'a>,
    labels: Vec<HashedLabel<'a>>,
    /// Counts the apps so far. Results of earlier apps are outdated.
    app_number: u32,
    /// The name of the label that shares the series of the app's routes.
    per_route: &'static str,
    /// By the number of the set.
    sets: Vec<ResolvedSet>,
    /// The numbers of the series of all sets. A set has the same places here as its labels have in the table.
    series: Vec<u32>,
    /// For each label, its series, and the app and hour for which that was looked up. Many sets share a label such as the region.
    of_labels: Vec<Option<(u32, Hour, u32)>>,
}

#[derive(Clone, Default)]
struct ResolvedSet {
    app_number: u32,
    /// The index of the label that shares the series of routes.
    per_route: Option<u32>,
    /// The hour for which `series` was looked up, and whether that event had a route.
    context: Option<(Hour, bool)>,
    series: Range<u32>,
}

impl<'a> ResolvedSets<'a> {
    /// Returns the sets of a batch, of which none is resolved yet.
    pub fn new(table: &'a LabelTable<'a>) -> ResolvedSets<'a> {
        ResolvedSets {
            table,
            labels: table.labels().iter().map(|(name, value)| HashedLabel::new(name, value)).collect(),
            app_number: 0,
            per_route: "",
            sets: vec![ResolvedSet::default(); table.set_count()],
            series: vec![0; table.member_count()],
            of_labels: vec![None; table.labels().len()],
        }
    }

    /// Returns what the sets stand for.
    pub fn table(&self) -> &'a LabelTable<'a> {
        self.table
    }

    /// Returns the label with this index.
    pub fn label(&self, index: u32) -> &HashedLabel<'a> {
        &self.labels[index as usize]
    }

    /// Forgets what the sets meant for the previous app.
    #[inline]
    pub fn begin_app(&mut self, app: &str) {
        self.app_number += 1;
        self.per_route = LabelName::per_route(app);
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

    /// Returns what a set means for the current app; `None` for the empty set.
    #[inline(always)]
    fn current(&mut self, set: LabelSet) -> Option<&ResolvedSet> {
        let resolved = &mut self.sets[set.index()?];
        if resolved.app_number != self.app_number {
            let mut members = self.table.members(set).iter().copied();
            let per_route = members.rfind(|label| self.labels[*label as usize].name == self.per_route);
            *resolved = ResolvedSet { app_number: self.app_number, per_route, ..ResolvedSet::default() };
        }
        Some(resolved)
    }

    fn look_up(
        &mut self,
        set: LabelSet,
        (hour, has_route): (Hour, bool),
        app: &AppId,
        numbers: &mut SeriesNumbers,
        admission: &mut Admission<'_>,
    ) -> Range<u32> {
        let resolved = &mut self.sets[set.index().expect("the empty set has no series")];
        let start = self.table.places(set).start as u32;
        let mut end = start;
        let in_route = resolved.per_route.filter(|_| has_route);
        for label in self.table.members(set).iter().filter(|label| Some(**label) != in_route) {
            let known = &mut self.of_labels[*label as usize];
            let series = match *known {
                Some((app_number, known_hour, series)) if (app_number, known_hour) == (self.app_number, hour) => series,
                _ => {
                    let name = SeriesName { route: None, label: Some(&self.labels[*label as usize]) };
                    numbers.number(app, name, hour, admission)
                }
            };
            *known = Some((self.app_number, hour, series));
            self.series[end as usize] = series;
            end += 1;
        }
        resolved.context = Some((hour, has_route));
        resolved.series = start..end;
        start..end
    }
}
