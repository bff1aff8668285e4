//! Splits a batch that a client encoded into one for each partition.

use super::builder::{Grouped, Optional, encode, scale_of};
use super::label_sets::LabelTable;
use super::{Batch, SCALE_AT, VERSION};
use crate::domain::{ErasedSeries, EventTime, Route, RouteKind, RouteTemplates};
use crate::format::codec;
use bytes::Bytes;

impl Batch<'_> {
    /// Encodes a batch for each share that has events whose app and time `is_taken`. `share_of` tells the share of an app. Returns
    /// (share, number of events, batch), ascending by share. IDs in the names of routes are replaced, as in any other format.
    pub fn split_by(
        self,
        share_of: impl Fn(&str) -> u16,
        is_taken: impl Fn(&str, EventTime) -> bool,
    ) -> Vec<(u16, u32, Bytes)> {
        self.name_and_split(&RouteTemplates::default(), RouteKind::Raw, share_of, is_taken)
    }

    /// Encodes its events without the optional columns; `None` if it has no such columns or no events. Not part of the stable interface.
    #[doc(hidden)]
    pub fn without_details(&self) -> Option<Bytes> {
        if !Batch::has_details(self.bytes) || self.events.is_empty() {
            return None;
        }
        let scale = self.bytes[SCALE_AT] & 15;
        // The scale is the only choice that a writer has.
        if usize::from(scale) != scale_of(&self.events) {
            let none = Optional { details: &[], routes: &[], labels: &[], label_table: &LabelTable::default() };
            return Some(encode(
                self.apps.iter().map(|(app, count)| (app.as_bytes(), *count as u32)),
                &self.events,
                self.plain_end,
                none,
            ));
        }
        let mut out = codec::begin_for(VERSION, self.plain_end);
        out.push(scale);
        out.extend_from_slice(&self.bytes[SCALE_AT + 1..self.plain_end]);
        Some(codec::seal(out))
    }

    /// Encodes the batch again with `(other)` in place of erased routes or values; `None` if it has none. Not part of the stable interface.
    #[doc(hidden)]
    pub fn without_series(mut self, erased: &ErasedSeries) -> Option<Bytes> {
        let routes = self.routes.iter_mut().filter(|route| erased.has_route(route.as_bytes()));
        let labels = self.label_table.labels.iter_mut();
        let labels = labels.filter(|(name, value)| erased.has_label(name.as_bytes(), value.as_bytes()));
        let texts: Vec<_> = routes.chain(labels.map(|(_, value)| value)).collect();
        if texts.is_empty() {
            return None;
        }
        texts.into_iter().for_each(|text| *text = Route::OTHER);
        self.is_changed = true;
        self.name_and_split(&RouteTemplates::default(), RouteKind::Named, |_| 0, |_, _| true)
            .pop()
            .map(|(.., bytes)| bytes)
    }

    /// Like [`Batch::split_by`] with templates, for routes of any kind. Not part of the stable interface.
    #[doc(hidden)]
    pub fn name_and_split(
        self,
        templates: &RouteTemplates,
        kind: RouteKind,
        share_of: impl Fn(&str) -> u16,
        is_taken: impl Fn(&str, EventTime) -> bool,
    ) -> Vec<(u16, u32, Bytes)> {
        let mut groups: Vec<(u16, &str, std::ops::Range<usize>)> = Vec::with_capacity(self.apps.len());
        let mut start = 0;
        for &(app_id, count) in &self.apps {
            groups.push((share_of(app_id), app_id, start..start + count));
            start += count;
        }
        // A stable sort: the apps of a share stay in their order.
        groups.sort_by_key(|(share, _, _)| *share);
        let routes: Vec<String> = self.routes.iter().map(|route| name(templates, kind, route)).collect();
        // Labels are always encoded again, because that applies their limits.
        if let Some((first, last)) = groups.first().zip(groups.last())
            && first.0 == last.0
            && !self.is_changed
            && self.labels.is_empty()
            && routes == self.routes
            && groups
                .iter()
                .all(|(_, app, places)| self.events[places.clone()].iter().all(|(time, _)| is_taken(app, *time)))
        {
            return vec![(first.0, self.events.len() as u32, Bytes::copy_from_slice(self.bytes))];
        }
        let mut events: Vec<Grouped> = Vec::with_capacity(self.events.len());
        let (mut batches, mut details) = (Vec::new(), Vec::with_capacity(self.details.len()));
        let mut labels = Vec::with_capacity(self.labels.len());
        let routes: Vec<&[u8]> = routes.iter().map(String::as_bytes).collect();
        for groups in groups.chunk_by(|one, other| one.0 == other.0) {
            let mut directory: Vec<(&[u8], u32)> = Vec::with_capacity(groups.len());
            events.clear();
            details.clear();
            labels.clear();
            for (_, app_id, places) in groups {
                let before = events.len();
                let mut start = places.start;
                for taken in self.events[places.clone()].split(|(time, _)| !is_taken(app_id, *time)) {
                    let run = start..start + taken.len();
                    start = run.end + 1;
                    events.extend_from_slice(taken);
                    details.extend_from_slice(self.details.get(run.clone()).unwrap_or_default());
                    labels.extend_from_slice(self.labels.get(run).unwrap_or_default());
                }
                let count = u32::try_from(events.len() - before).expect("fewer events than a batch has bytes");
                if count > 0 {
                    directory.push((app_id.as_bytes(), count));
                }
            }
            if !directory.is_empty() {
                let names_bytes = directory.iter().map(|(name, _)| name.len()).sum();
                let count = directory.iter().map(|(_, count)| count).sum();
                let optional =
                    Optional { details: &details, routes: &routes, labels: &labels, label_table: &self.label_table };
                batches.push((groups[0].0, count, encode(directory.iter().copied(), &events, names_bytes, optional)));
            }
        }
        batches
    }
}

/// A blank name stays as it is, because a name must not be empty.
fn name(templates: &RouteTemplates, kind: RouteKind, route: &str) -> String {
    let mut name = String::with_capacity(route.len());
    templates.write_name(kind, "", route, &mut name);
    if name.is_empty() { route.to_owned() } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::ResponseTime;
    use crate::format::BatchBuilder;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn splitting_a_batch_is_building_batches(
            events in prop::collection::vec(("[a-f]{1,2}", 0u64..100, 0u64..1_000_000), 0..100),
            latest in 0u64..120,
        ) {
            let share = |app: &str| u16::from(app.as_bytes()[0]) % 3;
            let (mut whole, mut taken) = (BatchBuilder::default(), BatchBuilder::default());
            for (app, time, value) in &events {
                whole.add(app, EventTime(*time), ResponseTime(*value));
            }
            // Apps keep the order of the whole batch, even if the first event of one is left out. So the expected batches are
            // built from the whole one.
            let bytes = whole.finish();
            let batch = Batch::decode(&bytes).unwrap();
            Batch::decode(&bytes).unwrap().for_each_app(|app, own| {
                own.iter().filter(|(time, _)| time.0 < latest).for_each(|(time, value)| taken.add(app, *time, *value));
            });
            prop_assert_eq!(batch.split_by(share, |_, time| time.0 < latest), taken.finish_by(share));
        }
    }
}
