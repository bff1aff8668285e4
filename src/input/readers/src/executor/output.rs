//! Where the executor's events go.

use super::annotations::Locations;
use super::cache::Entries;
use crate::record::Record;
use crate::sink::Sink;
use hourmark_model::domain::{Details, Event, EventTime, ResponseTime};
use hourmark_model::format::{Detail, LabelSet};

/// A line that was found in the cache.
pub struct Hit {
    /// The time, which is within the limits of the sink.
    pub time: EventTime,
    /// The response time, which needs no warning.
    pub response_time: ResponseTime,
    /// An index into [`Entries::series`].
    pub series: u32,
    /// An index into [`Entries::labels`], or beyond them for a line without labels.
    pub labels: u32,
    pub annotation: Locations,
}

/// Receives the valid lines of a text, in order.
pub trait Output {
    /// Receives consecutive lines, of which the first has the number `first`. Their annotations are located in `text`.
    fn hits(&mut self, first: u64, hits: &[Hit], text: &[u8], entries: &mut Entries, sink: &mut Sink<'_>);

    /// Receives a line from the reference reader.
    fn record(&mut self, record: &Record<'_>, sink: &mut Sink<'_>);

    /// Is called at the end of the text.
    fn finish(&mut self, _entries: &mut Entries) {}
}

/// Appends to the columns of the sink's batch.
#[derive(Default)]
pub struct Columns {
    /// The names in the cache that hold numbers of this batch, so that they can be reset.
    names: Vec<u32>,
}

impl Columns {
    /// Appends a line that is left out, or whose names the batch may not have yet. Returns whether it has become an event.
    #[cold]
    #[inline(never)]
    fn push_named(&mut self, number: u64, hit: &Hit, entries: &mut Entries, sink: &mut Sink<'_>) -> bool {
        let Some(series) = entries.series[hit.series as usize].unless_skipped(sink) else { return false };
        let labels = entries.label_sets.get_mut(hit.labels as usize).map_or(LabelSet::EMPTY, |set| {
            *set.get_or_insert_with(|| {
                entries.numbered_sets.push(hit.labels);
                sink.label_set(&entries.labels[hit.labels as usize])
            })
        });
        let details = Details { outcome: series.outcome, weight: series.weight, ..Details::default() };
        let event = Event { labels, ..Event::new(series.app(), hit.time, hit.response_time, details) };
        let numbers = sink.push_named(number, &event, series.route());
        if let Some(numbers) = numbers.filter(|_| !sink.needs_app(hit.time, labels)) {
            for (index, number) in series.name_indexes.into_iter().zip(numbers) {
                if entries.names[index as usize].replace(number).is_none() {
                    self.names.push(index);
                }
            }
        }
        numbers.is_some()
    }
}

impl Output for Columns {
    fn hits(&mut self, first: u64, hits: &[Hit], text: &[u8], entries: &mut Entries, sink: &mut Sink<'_>) {
        entries.use_numbering(sink.label_sets().numbering());
        for (number, hit) in (first..).zip(hits) {
            let series = &entries.series[hit.series as usize];
            if let [Some(Some(app)), Some(Some(route))] =
                series.name_indexes.map(|index| entries.names.get(index as usize).copied())
                && let Some(labels) =
                    entries.label_sets.get(hit.labels as usize).copied().unwrap_or(Some(LabelSet::EMPTY))
                && !sink.needs_app(hit.time, labels)
            {
                let detail = Detail { route, outcome: series.outcome, weight: series.weight };
                sink.push_numbered(app, hit.time, hit.response_time, detail, labels);
            } else if !self.push_named(number, hit, entries, sink) {
                continue;
            }
            if !hit.annotation.is_empty() {
                sink.annotate_last(hit.annotation.within(text));
            }
        }
    }

    fn record(&mut self, record: &Record<'_>, sink: &mut Sink<'_>) {
        record.push_to(sink);
    }

    fn finish(&mut self, entries: &mut Entries) {
        self.names.iter().for_each(|index| entries.names[*index as usize] = None);
    }
}
