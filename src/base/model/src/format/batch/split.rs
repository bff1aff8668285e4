//! Splits a batch that a client encoded into one for each partition.
//!
//! Each number has only one valid encoding, so the bytes of times and values can be copied.

use super::builder::{Optional, encode, encode_with, put_values, scale_of, time_delta};
use super::label_sets::LabelTable;
use super::{Batch, SCALE_AT, VERSION};
use super::{column, repetitions};
use crate::domain::{ErasedSeries, EventTime, Route, RouteKind, RouteTemplates};
use crate::format::codec::{self, VARINT_BYTES_MAX, put_varint};
use bytes::Bytes;
use std::ops::Range;

/// One or more consecutive events of an app.
struct Run<'a> {
    share: u16,
    /// An index into the directory.
    app: u32,
    places: Range<usize>,
    /// The encoded times, except the first, which depends on the event before it.
    times: &'a [u8],
    /// The encoded values.
    values: &'a [u8],
}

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

    /// Encodes its events without the optional columns; `None` if it has no such columns or no events.
    pub fn without_details(&self) -> Option<Bytes> {
        if !Batch::has_details(self.bytes) || self.events.is_empty() {
            return None;
        }
        let scale = self.scale();
        // The scale is the only choice that a writer has.
        if usize::from(scale) != scale_of(&self.events) {
            let none = Optional {
                details: &[],
                routes: &[],
                labels: &[],
                label_table: &LabelTable::default(),
                annotations: None,
                repetitions: &[],
                overflow: self.overflow,
            };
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

    /// Encodes the batch again with `(other)` in place of erased routes or values; `None` if it has none.
    pub fn without_series(mut self, erased: &ErasedSeries) -> Option<Bytes> {
        let routes = self.routes.iter_mut().filter(|route| erased.has_route(route.as_bytes()));
        let labels = self.label_table.labels.iter_mut();
        let labels = labels.filter(|(name, value)| erased.has_label(name.as_bytes(), value.as_bytes()));
        let texts: Vec<_> = routes.chain(labels.map(|(_, value)| value)).collect();
        if texts.is_empty() {
            return None;
        }
        texts.into_iter().for_each(|text| *text = Route::OTHER);
        // A message may repeat what is erased.
        self.annotations.clear();
        self.is_changed = true;
        self.name_and_split(&RouteTemplates::default(), RouteKind::Named, |_| 0, |_, _| true)
            .pop()
            .map(|(.., bytes)| bytes)
    }

    /// Like [`Batch::split_by`] with templates, for routes of any kind.
    pub fn name_and_split(
        self,
        templates: &RouteTemplates,
        kind: RouteKind,
        share_of: impl Fn(&str) -> u16,
        is_taken: impl Fn(&str, EventTime) -> bool,
    ) -> Vec<(u16, u32, Bytes)> {
        let mut runs = self.runs(share_of, is_taken);
        // A stable sort: the apps of a share stay in their order.
        runs.sort_by_key(|run| run.share);
        let routes: Vec<String> = self.routes.iter().map(|route| name(templates, kind, route)).collect();
        // Labels are always encoded again, because that applies their limits.
        let is_unchanged = !self.is_changed && self.labels.is_empty() && routes == self.routes;
        let routes: Vec<&[u8]> = routes.iter().map(String::as_bytes).collect();
        let batch_of = |runs: &[Run<'_>]| {
            let count = repetitions::events(count_rows(runs), &select(&self.repetitions, runs));
            let is_copy = is_unchanged && u64::from(count) == self.events();
            (runs[0].share, count, if is_copy { Bytes::copy_from_slice(self.bytes) } else { self.join(runs, &routes) })
        };
        runs.chunk_by(|one, other| one.share == other.share).map(batch_of).collect()
    }

    /// Returns the events that are taken, in order.
    fn runs(&self, share_of: impl Fn(&str) -> u16, is_taken: impl Fn(&str, EventTime) -> bool) -> Vec<Run<'_>> {
        let mut runs = Vec::with_capacity(self.apps.len());
        let mut time_column = &self.bytes[self.times_start..self.values_start];
        let mut value_column = &self.bytes[self.values_start..self.plain_end];
        let mut start = 0;
        for (app, &(app_id, count)) in (0..).zip(&self.apps) {
            let share = share_of(app_id);
            let end = start + count;
            while start < end {
                let rejected = self.events[start..end].iter().position(|(time, _)| !is_taken(app_id, *time));
                let length = rejected.unwrap_or(end - start).max(1);
                column::split_off(&mut time_column, 1);
                let times = column::split_off(&mut time_column, length - 1);
                let values = column::split_off(&mut value_column, length);
                if rejected != Some(0) {
                    runs.push(Run { share, app, places: start..start + length, times, values });
                }
                start += length;
            }
        }
        assert!(time_column.is_empty() && value_column.is_empty(), "each column has one varint for each event");
        runs
    }

    /// Encodes one or more runs as a batch.
    fn join(&self, runs: &[Run<'_>], routes: &[&[u8]]) -> Bytes {
        let apps = runs.chunk_by(|one, other| one.app == other.app);
        let directory: Vec<_> =
            apps.map(|runs| (self.apps[runs[0].app as usize].0.as_bytes(), count_rows(runs))).collect();
        let plain_bytes = directory.iter().map(|(name, _)| name.len()).sum::<usize>()
            + runs.iter().map(|run| VARINT_BYTES_MAX + run.times.len() + run.values.len()).sum::<usize>();
        let annotations = select(&self.annotations, runs);
        let optional = Optional {
            details: &select(&self.details, runs),
            routes,
            labels: &select(&self.labels, runs),
            label_table: &self.label_table,
            annotations: Some((&self.annotation_table, &annotations)),
            repetitions: &select(&self.repetitions, runs),
            overflow: self.overflow,
        };
        // A part of the values may allow a larger scale than all of them. Usually the first run rules that out.
        let scales = runs.iter().map(|run| scale_of(&self.events[run.places.clone()]));
        let larger_scale =
            if scales.clone().any(|scale| scale == usize::from(self.scale())) { None } else { scales.min() };
        encode_with(directory.into_iter(), larger_scale.unwrap_or(self.scale().into()), plain_bytes, optional, |out| {
            let mut before = EventTime(0);
            for run in runs {
                put_varint(out, time_delta(before, self.events[run.places.start].0).into());
                out.extend_from_slice(run.times);
                before = self.events[run.places.end - 1].0;
            }
            match larger_scale {
                None => runs.iter().for_each(|run| out.extend_from_slice(run.values)),
                Some(scale) => put_values(out, &select(&self.events, runs), scale),
            }
        })
    }

    fn scale(&self) -> u8 {
        self.bytes[SCALE_AT] & 15
    }
}

fn count_rows(runs: &[Run<'_>]) -> u32 {
    runs.iter().map(|run| run.places.len()).sum::<usize>().try_into().expect("fewer events than a batch has bytes")
}

/// Returns the entries of these runs in a column, or none if the column is empty.
fn select<T: Copy>(column: &[T], runs: &[Run<'_>]) -> Vec<T> {
    runs.iter().map_while(|run| column.get(run.places.clone())).collect::<Vec<_>>().concat()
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
            events in prop::collection::vec(("[a-f]{1,2}", 0u64..100, 0u64..1_000_000), 0..400),
            latest in 0u64..120,
            time_unit in prop::sample::select(vec![1, 1000, 1 << 32]),
            scales in prop::array::uniform6(0u32..8),
        ) {
            let latest = latest * time_unit;
            let share = |app: &str| u16::from(app.as_bytes()[0]) % 3;
            let (mut whole, mut taken) = (BatchBuilder::default(), BatchBuilder::default());
            for (app, time, value) in &events {
                let unit = 10u64.pow(scales[usize::from(app.as_bytes()[0] - b'a')]);
                whole.add(app, EventTime(time * time_unit), ResponseTime(value * unit));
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
