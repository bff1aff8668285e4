//! Applies an erasure to single events of a batch. Only the names that events refer to are encoded, so no erased text stays behind.

use super::Batch;
use super::label_sets::{LabelSet, LabelTable};
use crate::domain::{ErasedSeries, EventTime, LabelValue, Route, RouteKind, RouteTemplates, Selection};
use bytes::Bytes;

impl Batch<'_> {
    /// Encodes the batch without the selected events, or with `(other)` in place of their erased `series`. Returns `None` if that changes
    /// nothing, and no bytes if no event is left. Not part of the stable interface.
    #[doc(hidden)]
    pub fn after_erasing(mut self, selection: &Selection, series: Option<&ErasedSeries>) -> Option<Bytes> {
        if self.match_erasure(selection, series) == 0 {
            return None;
        }
        self.is_changed = true;
        let is_kept = |app: &str, time: EventTime| series.is_some() || !selection.contains(app, time.hour());
        let rest = self.name_and_split(&RouteTemplates::default(), RouteKind::Named, |_| 0, is_kept).pop();
        Some(rest.map(|(.., bytes)| bytes).unwrap_or_default())
    }

    /// Returns how many events [`Batch::after_erasing`] would remove or change. Not part of the stable interface.
    #[doc(hidden)]
    pub fn count_erased(mut self, selection: &Selection, series: Option<&ErasedSeries>) -> usize {
        self.match_erasure(selection, series)
    }

    /// Returns how many events an erasure affects, and renames its `series` in them.
    fn match_erasure(&mut self, selection: &Selection, series: Option<&ErasedSeries>) -> usize {
        let apps = self.apps.iter().flat_map(|(app, count)| std::iter::repeat_n(*app, *count));
        let events = apps.zip(self.times()).enumerate();
        let selected = Vec::from_iter(
            events.filter_map(|(index, (app, time))| selection.contains(app, time.hour()).then_some(index)),
        );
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
            if let Some(detail) = self.details.get_mut(event)
                && detail
                    .route
                    .checked_sub(1)
                    .is_some_and(|route| series.has_route(self.routes[route as usize].as_bytes()))
            {
                detail.route = self.routes.len() as u32;
            } else if let Some(renamed) = self.labels.get(event).and_then(|set| sets[set.0 as usize]) {
                self.labels[event] = renamed;
            } else {
                continue;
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
        let mut other = None;
        let add_copy = |set| {
            let (place, (name, _)) = self
                .of(set)
                .enumerate()
                .find(|(_, (name, value))| series.has_label(name.as_bytes(), value.as_bytes()))?;
            let mut members = self.members(set).to_vec();
            members[place] = *other.get_or_insert_with(|| {
                self.labels.push((name, LabelValue::OTHER));
                self.labels.len() as u32 - 1
            });
            self.members.extend(members);
            self.ends.push(self.members.len());
            Some(LabelSet(self.ends.len() as u32))
        };
        numbers.map(LabelSet).map(add_copy).collect()
    }
}
