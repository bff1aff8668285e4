//! Applies an erasure to single events of a batch. Only the names that events refer to are encoded, so no erased text stays behind.

use super::Batch;
use super::label_sets::{LabelSet, LabelTable};
use crate::domain::{AppKind, ErasedSeries, EventTime, Hour, LabelValue, Route, RouteKind, RouteTemplates, Selection};
use bytes::Bytes;
use std::collections::BTreeMap;

impl Batch<'_> {
    /// Encodes the batch without the selected events, or with `(other)` in place of their erased `series`. Returns `None` if that changes
    /// nothing, and no bytes if no event is left.
    pub fn after_erasing(mut self, selection: &Selection, series: Option<&ErasedSeries>) -> Option<Bytes> {
        if self.match_erasure(|app, hour| selection.contains(app, hour), series) == 0 {
            return None;
        }
        self.is_changed = true;
        let is_kept = |app: &str, time: EventTime| series.is_some() || !selection.contains(app, time.hour());
        let rest = self.name_and_split(&RouteTemplates::default(), RouteKind::Named, |_| 0, is_kept).pop();
        Some(rest.map(|(.., bytes)| bytes).unwrap_or_default())
    }

    /// Returns how many events [`Batch::after_erasing`] would remove or change. Losses are no events.
    pub fn count_erased(mut self, selection: &Selection, series: Option<&ErasedSeries>) -> usize {
        self.match_erasure(|app, hour| AppKind::of(app) != AppKind::Losses && selection.contains(app, hour), series)
    }

    /// Returns how many events an erasure affects, and renames its `series` in them.
    fn match_erasure(&mut self, is_selected: impl Fn(&str, Hour) -> bool, series: Option<&ErasedSeries>) -> usize {
        let apps = self.apps.iter().flat_map(|(app, count)| std::iter::repeat_n(*app, *count));
        let events = apps.zip(self.times()).enumerate();
        let selected =
            Vec::from_iter(events.filter_map(|(index, (app, time))| is_selected(app, time.hour()).then_some(index)));
        match series {
            Some(series) if !selected.is_empty() => self.rename(&selected, series),
            _ => selected.len(),
        }
    }

    /// Renames the erased series in these events, and returns how many had one.
    fn rename(&mut self, events: &[usize], series: &ErasedSeries) -> usize {
        self.routes.push(Route::OTHER);
        let sets = self.label_table.add_renamed(series);
        let mut renamed_events = 0;
        for &event in events {
            let route = self.details.get(event).and_then(|detail| detail.route.checked_sub(1));
            let has_route = route.is_some_and(|route| series.has_route(self.routes[route as usize].as_bytes()));
            let labels = self.labels.get(event).and_then(|set| sets[set.0 as usize]);
            if !has_route && labels.is_none() {
                continue;
            }
            // The target of a call is both its route and a part of its site.
            if has_route {
                self.details[event].route = self.routes.len() as u32;
            }
            if let Some(renamed) = labels {
                self.labels[event] = renamed;
            }
            renamed_events += 1;
            // The message may repeat what is erased.
            if let Some(annotation) = self.annotations.get_mut(event) {
                annotation.drop_message();
            }
        }
        renamed_events
    }
}

impl LabelTable<'_> {
    /// Adds a copy with `(other)` of each set that has an erased value. Returns the copies by the number of their original.
    fn add_renamed(&mut self, series: &ErasedSeries) -> Vec<Option<LabelSet>> {
        let numbers = 0..=self.ends.len() as u32;
        let is_erased = |(name, value): (&str, &str)| series.has_label(name.as_bytes(), value.as_bytes());
        let mut others = BTreeMap::new();
        let add_copy = |set| {
            if !self.of(set).any(is_erased) {
                return None;
            }
            let mut members = self.members(set).to_vec();
            for member in &mut members {
                let (name, value) = self.labels[*member as usize];
                if is_erased((name, value)) {
                    *member = *others.entry(name).or_insert_with(|| {
                        self.labels.push((name, LabelValue::OTHER));
                        self.labels.len() as u32 - 1
                    });
                }
            }
            self.members.extend(members);
            self.ends.push(self.members.len());
            Some(LabelSet(self.ends.len() as u32))
        };
        numbers.map(LabelSet).map(add_copy).collect()
    }
}
