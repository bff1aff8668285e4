//! Measures the time that has events, which is the divisor of rates. The events may come in any order.

use hourmark_model::domain::EventTime;

/// The run is divided into at most this many slots. A pause within a slot is not seen.
const SLOTS: usize = 4096;

/// Slots are about a minute long at first, and double when the run does not fit.
const SHIFT_MIN: u32 = 16;

/// A shorter gap, such as a stall in a load test, belongs to the run.
const PAUSE_MS_MIN: u64 = 5 * 60_000;

/// A pause is also this many times longer than the average gap, so that sparse traffic has no pauses by chance.
const PAUSE_GAPS_MIN: u64 = 20;

/// The first and the last of some times, in ms.
type Ends = (u64, u64);

const EMPTY: Ends = (u64::MAX, 0);

/// When the events of a run happened.
pub struct Activity {
    /// A slot is `1 << shift` ms long.
    shift: u32,
    whole: Ends,
    /// A ring, indexed by time.
    slots: Box<[Ends; SLOTS]>,
}

impl Default for Activity {
    fn default() -> Activity {
        Activity { shift: SHIFT_MIN, whole: EMPTY, slots: Box::new([EMPTY; SLOTS]) }
    }
}

impl Activity {
    #[inline]
    pub fn add(&mut self, EventTime(ms): EventTime) {
        self.whole = (self.whole.0.min(ms), self.whole.1.max(ms));
        if !self.fits() {
            self.widen();
        }
        let slot = &mut self.slots[(ms >> self.shift) as usize % SLOTS];
        *slot = (slot.0.min(ms), slot.1.max(ms));
    }

    pub fn merge(&mut self, other: &Activity) {
        self.add_slots(other.filled());
    }

    /// Returns the times of the first and the last event, if there are events.
    pub fn ends(&self) -> Option<(EventTime, EventTime)> {
        (self.whole != EMPTY).then_some((EventTime(self.whole.0), EventTime(self.whole.1)))
    }

    /// Returns the time from the first to the last of these many `events`, without pauses.
    pub fn active_ms(&self, events: u64) -> u64 {
        let whole = self.whole.1.saturating_sub(self.whole.0);
        let pause_min = PAUSE_MS_MIN.max(PAUSE_GAPS_MIN * whole / events.max(1));
        let mut slots = self.filled();
        slots.sort_unstable();
        whole - slots.windows(2).map(|pair| pair[1].0 - pair[0].1).filter(|gap| *gap >= pause_min).sum::<u64>()
    }

    #[inline]
    fn fits(&self) -> bool {
        (self.whole.1 >> self.shift) - (self.whole.0 >> self.shift) < SLOTS as u64
    }

    #[cold]
    fn widen(&mut self) {
        while !self.fits() {
            self.shift += 1;
        }
        let filled = self.filled();
        self.slots.fill(EMPTY);
        self.add_slots(filled);
    }

    fn filled(&self) -> Vec<Ends> {
        self.slots.iter().copied().filter(|slot| *slot != EMPTY).collect()
    }

    fn add_slots(&mut self, slots: Vec<Ends>) {
        for (first, last) in slots {
            self.add(EventTime(first));
            self.add(EventTime(last));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn active_seconds(seconds: impl Iterator<Item = u64>) -> u64 {
        let mut activity = Activity::default();
        let mut events = 0;
        for second in seconds {
            activity.add(EventTime(second * 1000));
            events += 1;
        }
        activity.active_ms(events) / 1000
    }

    #[test]
    fn only_long_and_unusual_gaps_are_pauses() {
        const NOW: u64 = 1_800_000_000;
        let run = |start: u64| start..=start + 600;
        assert_eq!(active_seconds(run(NOW).chain(run(NOW + 700))), 1300);
        assert_eq!(active_seconds(run(NOW + 86_400).rev().chain(run(NOW))), 1200);
        assert_eq!(active_seconds(run(NOW).chain([0])), 600);
        assert_eq!(active_seconds((0..=24).map(|hour| NOW + hour * 3600)), 86_400);
        assert_eq!(active_seconds(std::iter::empty()), 0);
    }
}
