//! Shares the work of a step among its apps or incidents, so that the time of a round does not grow with the number of problems. Pure.
//!
//! A step first serves the items that are *due*, and then has a little *spare* work for the others. In both groups, the item that has
//! waited longest comes first. In a small cluster, the spare work is enough for every item in every round.
//!
//! If hundreds of incidents are open, each is measured about once a minute, and the list shows its recorded numbers in between. Causes and
//! origins are then revised only every few minutes. A round fails if it takes over a minute.

use hourmark_model::domain::{EventTime, MS_PER_HOUR, Minute};
use std::collections::{BTreeMap, VecDeque};

/// The spare work of a step, in rollups. It is enough for about 150 scans.
pub const SPARE_WORK: usize = 50_000;

/// When an item is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// In every round, and before all others.
    Always,
    /// In the first round of each minute. Problems begin at the start of a minute, so this is the round in which they have lasted long
    /// enough.
    EachMinute,
    /// Never. The item gets only spare work.
    Spare,
}

/// When each item of one step last had its turn. Items need distinct keys, or they could starve each other.
pub struct Turns<K>(BTreeMap<K, EventTime>);

/// The items of one step in one round.
pub struct Queue<'a, K, T> {
    turns: &'a mut Turns<K>,
    now: EventTime,
    due: VecDeque<(K, T)>,
    spare: VecDeque<(K, T)>,
    due_end: usize,
    /// `None` while there are due items.
    spare_end: Option<usize>,
}

impl<K> Default for Turns<K> {
    fn default() -> Turns<K> {
        Turns(BTreeMap::new())
    }
}

impl<K: Ord> Turns<K> {
    /// Queues items. Items that have waited equally long keep their order. Due items are served until the work reaches `due_end`.
    pub fn queue<T>(&mut self, mut items: Vec<(K, Urgency, T)>, now: EventTime, due_end: usize) -> Queue<'_, K, T> {
        self.0.retain(|_, turn| turn.0.abs_diff(now.0) < MS_PER_HOUR);
        items.sort_by_key(|(key, urgency, _)| (*urgency != Urgency::Always, self.0.get(key).copied()));

        let mut due = VecDeque::new();
        let mut spare = VecDeque::new();
        for (key, urgency, item) in items {
            let has_had_turn = self.0.get(&key).is_some_and(|turn| Minute::at(*turn) == Minute::at(now));
            let is_due = urgency == Urgency::Always || (urgency == Urgency::EachMinute && !has_had_turn);
            if is_due { due.push_back((key, item)) } else { spare.push_back((key, item)) }
        }
        Queue { turns: self, now, due, spare, due_end, spare_end: None }
    }
}

impl<K: Ord, T> Queue<'_, K, T> {
    /// Returns up to `count` items whose turn it is, or `None` if the step is over. `work` is the check's total work so far.
    pub fn next(&mut self, work: usize, count: usize) -> Option<Vec<T>> {
        let (items, work_end) = if self.due.is_empty() {
            (&mut self.spare, *self.spare_end.get_or_insert(work + SPARE_WORK))
        } else {
            (&mut self.due, self.due_end)
        };
        if items.is_empty() || work >= work_end {
            return None;
        }
        let (keys, batch): (Vec<K>, Vec<T>) = items.drain(..count.min(items.len())).unzip();
        self.turns.0.extend(keys.into_iter().map(|key| (key, self.now)));
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the apps that are served at a second, if each takes all the spare work, and the due ones may take three times that.
    fn served(turns: &mut Turns<&'static str>, apps: &[(&'static str, Urgency)], second: u64) -> String {
        let items = apps.iter().map(|(name, urgency)| (*name, *urgency, *name)).collect();
        let mut queue = turns.queue(items, EventTime(second * 1000), 3 * SPARE_WORK);
        let mut served = String::new();
        while let Some(batch) = queue.next(served.len() * SPARE_WORK, 1) {
            served += batch[0];
        }
        served
    }

    #[test]
    fn every_app_gets_its_turn_and_an_urgent_one_never_waits() {
        let mut apps = Vec::from(["a", "b", "c"].map(|name| (name, Urgency::EachMinute)));
        apps.extend([("s", Urgency::Spare), ("t", Urgency::Spare), ("u", Urgency::Always)]);
        let mut turns = Turns::default();
        let rounds = [0, 20, 40, 60, 80].map(|second| served(&mut turns, &apps, second));
        assert_eq!(rounds, ["uab", "ucs", "ut", "uab", "ucs"]);
    }
}
