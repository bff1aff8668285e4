//! Counts the records that no reader has seen as losses. Nothing is known about them, so the accepted events stand in for them.

use crate::sink::Sink;
use hourmark_model::domain::{EventTime, LossReason, Minute, is_companion, owner_of};

impl Sink<'_> {
    /// Says whose losses the records are, and when they happened, if no event is accepted. An empty app is nobody.
    pub fn assume_neighbor(&mut self, app: &str, time: Option<EventTime>) {
        if let Some(losses) = &mut self.losses {
            app.clone_into(&mut losses.assumed_app);
            losses.now = time.map_or(losses.now, |time| time.min(losses.now));
        }
    }

    /// Counts records as invalid that came after about `events_before` of the events. Call it after the last event.
    pub fn lose_unreadable(&mut self, records: u64, events_before: usize) {
        if let Some(losses) = &mut self.losses {
            let neighbor = self.builder.event(events_before.min(self.builder.len()).saturating_sub(1));
            losses.add_beside((String::new(), None, None, LossReason::Invalid), records, neighbor);
        }
    }

    /// Counts the records that were skipped before the events. Call it after the last event.
    ///
    /// The apps share them as they share the events, and they have the time of the first event.
    pub fn lose_skipped(&mut self, records: u64) {
        let Some(losses) = self.losses.as_mut().filter(|_| records > 0) else { return };
        let events = (0..).map_while(|place| self.builder.event(place));
        let requests = Vec::from_iter(events.filter(|(app, ..)| !is_companion(app)));
        let minute = requests.first().map(|(_, time, _)| Minute::at(*time));
        let mut left = records;
        for place in 0..requests.len().max(1) {
            let share = left.div_ceil((requests.len() - place).max(1) as u64);
            if share > 0 {
                let neighbor = requests.get(place).copied();
                losses.add_beside((String::new(), minute, None, LossReason::Skipped), share, neighbor);
            }
            left -= share;
        }
    }

    /// Returns the app of the last accepted event.
    pub fn last_app(&self) -> Option<&str> {
        self.builder.event(self.builder.len().checked_sub(1)?).map(|(app, ..)| owner_of(app))
    }
}
