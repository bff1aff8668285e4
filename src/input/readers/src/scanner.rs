//! Reads lines for a caller that aggregates the events itself.

use crate::charset::text;
use crate::executor::{Entries, Executor, Hit, Output, Series};
use crate::layout::Layout;
use crate::record::Record;
use crate::{LeftOutSummary, Rejections, Sink};
use hourmark_model::domain::{Annotation, EventTime, ResponseTime};
use hourmark_model::format::BatchBuilder;

/// Reads the chunks of one input on one thread.
pub struct Scanner {
    layout: Layout,
    executor: Executor,
}

struct Visitor<F> {
    each: F,
    /// Scratch memory for an event of the reference reader.
    series: Series,
}

impl Scanner {
    /// Creates a scanner for lines of this layout.
    pub fn new(layout: &Layout) -> Scanner {
        Scanner {
            layout: layout.clone(),
            executor: Executor::new(layout.syntax(), layout.templates()).without_labels(),
        }
    }

    /// Calls `each` with every event and its [stored](ResponseTime::stored) time, in order. If `each` sets [`Series::numbers`], later
    /// events of that series usually come with these numbers.
    ///
    /// Returns the rejected lines, and how many records of each kind were left out.
    pub fn read(
        &mut self,
        text: &[u8],
        each: impl FnMut(&mut Series, EventTime, ResponseTime, Annotation<'_>),
    ) -> (Rejections, LeftOutSummary) {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.use_templates(self.layout.templates().clone());
        sink.set_route_kind(self.layout.route_kind());
        self.executor.read(self.layout.syntax(), text, &mut sink, &mut Visitor { each, series: Series::default() });
        let left_out = std::mem::take(&mut sink.left_out);
        (sink.finish().1, left_out)
    }
}

impl<F: FnMut(&mut Series, EventTime, ResponseTime, Annotation<'_>)> Output for Visitor<F> {
    fn hits(&mut self, _: u64, hits: &[Hit], text: &[u8], entries: &mut Entries, sink: &mut Sink<'_>) {
        for hit in hits {
            if let Some(series) = entries.series[hit.series as usize].unless_skipped(sink) {
                let annotation =
                    if hit.annotation.is_empty() { Annotation::default() } else { hit.annotation.within(text) };
                let stored = hit.response_time.stored(series.outcome);
                (self.each)(series, hit.time, stored, annotation);
            }
        }
    }

    fn record(&mut self, record: &Record<'_>, sink: &mut Sink<'_>) {
        if let Ok(event) = &record.event {
            sink.rejections.warn_if_implausible(event.app_id, event.response_time);
            self.series.set(record, sink.templates());
            let raw = &record.optional.annotation;
            (self.each)(
                &mut self.series,
                event.time,
                event.stored_time(),
                Annotation { trace_id: &raw.trace_id, message: &text(raw.message()) },
            );
        }
    }
}
