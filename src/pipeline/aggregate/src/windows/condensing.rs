//! Condenses the events that a later command in the log erases anyway. Pure.
//!
//! A command takes effect only after all earlier events are in checkpoints. If a full disk has no room for these checkpoints, the command
//! that would free the disk could never run. So the selected events lose their routes, labels and response times, and those of an app
//! move into one of its selected hours. They then take almost no space, but still count, so the checkpoint accounts for every event.
//!
//! Only the leader decides this, and replicas apply an ordinary checkpoint. After the command, they have the same rollups as without
//! condensing. The command's outcome has the same apps and events, but fewer hours.

use cluster_base::Offset;
use hourmark_model::domain::{Acceptance, ResponseTime, Selection};
use hourmark_model::format::{Batch, BatchBuilder, EventsEntry, Part};
use std::sync::Arc;

/// The committed erasures whose events are condensed, each with the offset of its command, in the order of the log. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Condensing(pub Arc<[(Offset, Selection)]>);

impl Condensing {
    /// Returns the offset of the last command. Until then, the rollups may have condensed events.
    pub fn end(&self) -> Option<Offset> {
        self.0.last().map(|(offset, _)| *offset)
    }

    /// Condenses the entry at `offset`, by moving the selected events into further parts. Returns the entry and which of its parts count,
    /// or `None` if no command follows the entry.
    pub fn apply(
        &self,
        offset: Offset,
        entry: &EventsEntry,
        acceptance: &Acceptance,
    ) -> Option<(EventsEntry, Acceptance)> {
        self.end().filter(|end| *end > offset)?;
        let mut entry = entry.clone();
        let counts = |index: usize| acceptance.counts(index);
        let original_parts = entry.parts.len();
        let mut condensed = Vec::new();
        for (_, selection) in self.0.iter().filter(|(command, _)| *command > offset) {
            let counted = entry.parts.iter_mut().enumerate().filter(|(index, _)| counts(*index));
            condensed.extend(counted.filter_map(|(_, part)| split_off(part, selection)));
        }
        entry.parts.extend(condensed);
        let flags = (0..entry.parts.len()).map(|index| index >= original_parts || counts(index)).collect();
        Some((entry, Acceptance::Some(flags)))
    }
}

/// Removes the selected events from a part, and returns them condensed. A damaged part stays as it is, so that it is quarantined.
fn split_off(part: &mut Part, selection: &Selection) -> Option<Part> {
    let batch = Batch::decode(&part.batch).ok().filter(|batch| batch.events() == u64::from(part.events))?;
    let mut builder = BatchBuilder::default();
    let mut repetitions = batch.repetitions().iter().copied();
    batch.for_each_app(|app, events| {
        let mut first = None;
        for (time, _) in events {
            let repetitions = repetitions.next().unwrap_or_default();
            if selection.contains(app, time.hour()) {
                builder.add(app, *first.get_or_insert(*time), ResponseTime(0));
                builder.repeat_last(repetitions);
            }
        }
    });
    let rest = batch.after_erasing(selection, None)?;
    let (_, events, batch) = builder.finish_by(|_| 0).pop()?;
    let condensed = Part { identity: part.identity.clone(), events, batch };
    // The differences between the times have changed, so a batch at the limit may have grown beyond it.
    if rest.len() > Batch::bytes_max(&rest) || condensed.batch.len() > Batch::bytes_max(&condensed.batch) {
        return None;
    }
    part.events -= condensed.events;
    part.batch = rest;
    Some(condensed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::Hour;

    fn part(events: &[(&str, u32)]) -> Part {
        let mut builder = BatchBuilder::default();
        events.iter().for_each(|(app, hour)| builder.add(app, Hour(*hour).start(), ResponseTime(7)));
        Part { identity: None, events: events.len() as u32, batch: builder.finish() }
    }

    /// Returns the app, the hour and the response time of each event that counts.
    fn counted((entry, acceptance): (EventsEntry, Acceptance)) -> Vec<String> {
        let mut all = Vec::new();
        for (_, part) in entry.parts.iter().enumerate().filter(|(index, _)| acceptance.counts(*index)) {
            let batch = Batch::decode(&part.batch).unwrap();
            assert_eq!(batch.events(), u64::from(part.events));
            batch.for_each_app(|app, events| {
                all.extend(events.iter().map(|(time, value)| format!("{app} {} {}", time.hour().0, value.0)));
            });
        }
        all
    }

    #[test]
    fn only_counted_events_that_a_later_command_selects_are_condensed() {
        let parts = vec![part(&[("a", 1), ("a", 3), ("a", 4), ("a", 9), ("b", 3)]), part(&[("a", 3)])];
        let entry = EventsEntry { edge: 1, edge_sequence: 0, stamp_ms: 0, parts };
        let prefix = |prefix: &str, hours| Selection::Prefix(prefix.to_owned(), hours);
        let commands = [(Offset(5), prefix("b", Hour(0)..Hour(9))), (Offset(9), prefix("a", Hour(2)..Hour(5)))];
        let condensing = Condensing(commands.into());
        let at =
            |offset| condensing.apply(Offset(offset), &entry, &Acceptance::Some([true, false].into())).map(counted);
        assert_eq!(at(4).unwrap(), ["a 1 7", "a 9 7", "b 3 0", "a 3 0", "a 3 0"]);
        assert_eq!(at(6).unwrap(), ["a 1 7", "a 9 7", "b 3 7", "a 3 0", "a 3 0"]);
        assert_eq!(at(10), None);
    }

    #[test]
    fn repeated_events_all_count_after_condensing() {
        let mut builder = BatchBuilder::default();
        for (hour, repetitions) in [(1, 5), (3, 700)] {
            builder.add("a", Hour(hour).start(), ResponseTime(7));
            builder.repeat_last(hourmark_model::format::Repetitions(repetitions.try_into().unwrap()));
        }
        let mut rest = Part { identity: None, events: 705, batch: builder.finish() };
        let condensed = split_off(&mut rest, &Selection::Prefix("a".to_owned(), Hour(2)..Hour(5))).unwrap();
        let counts = [rest, condensed].map(|part| (part.events, Batch::decode(&part.batch).unwrap().events()));
        assert_eq!(counts, [(5, 5), (700, 700)]);
    }
}
