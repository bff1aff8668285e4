//! `consumed` only moves forward, the same checkpoints move it on every replica, and no replica loses what was durable.
//!
//! Source: docs/internals/architecture.md, "The one invariant".

use super::violation::Violation;
use std::collections::BTreeMap;

/// How far each replica's rollups reach.
#[derive(Debug, Default)]
pub struct ConsumedMonotone {
    reached: BTreeMap<(String, u64), u64>,
    /// The last durable offset that each replica has reported.
    durable: BTreeMap<(String, u64), u64>,
    /// The offset of the checkpoint that moved `consumed` of a partition to an offset, by these two.
    checkpoints: BTreeMap<(u64, u64), u64>,
}

impl ConsumedMonotone {
    /// A replica reports that its rollups are durable up to and including an offset.
    pub fn durable(&mut self, machine: &str, partition: u64, offset: u64) {
        self.durable.insert((machine.to_owned(), partition), offset);
    }

    /// A bit flips in a node's rollups. What follows it in the file may be cut off and aggregated again from the log.
    pub fn bit_flipped(&mut self, machine: &str) {
        self.durable.retain(|(name, _), _| name != machine);
    }

    /// A replica was opened, or its state replaced. It continues from what was durable, or from nothing if it is new or its
    /// rollups were moved aside.
    pub fn reopened(&mut self, machine: &str, partition: u64, offset: Option<u64>) -> Result<(), Violation> {
        let replica = (machine.to_owned(), partition);
        self.reached.remove(&replica);
        let before = self.durable.remove(&replica);
        let Some(offset) = offset else { return Ok(()) };
        self.durable.insert(replica, offset);
        match before.filter(|before| *before > offset) {
            None => Ok(()),
            Some(before) => {
                let detail =
                    format!("{machine} resumed partition {partition} at offset {offset}, but {before} was durable");
                Err(Violation::new("monotone", detail))
            }
        }
    }

    /// A replica has applied the checkpoint at `offset`, which reaches `through`.
    pub fn consumed(&mut self, machine: &str, partition: u64, through: u64, offset: u64) -> Result<(), Violation> {
        let last = self.reached.insert((machine.to_owned(), partition), through);
        if last.is_some_and(|last| last >= through) {
            let detail =
                format!("{machine} did not advance consumed in partition {partition}: {last:?}, then {through}");
            return Err(Violation::new("monotone", detail));
        }
        let by = *self.checkpoints.entry((partition, through)).or_insert(offset);
        if by != offset {
            let detail = format!(
                "{machine} reached offset {through} of partition {partition} with checkpoint {offset}, but another \
                 node used checkpoint {by}"
            );
            return Err(Violation::new("monotone", detail));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn going_back_or_by_another_checkpoint_is_seen() {
        let mut consumed = ConsumedMonotone::default();
        consumed.consumed("n1", 0, 10, 12).unwrap();
        consumed.consumed("n2", 0, 10, 12).unwrap();
        assert!(consumed.consumed("n1", 0, 10, 12).is_err());
        assert!(consumed.consumed("n3", 0, 10, 13).is_err());
        consumed.reopened("n1", 0, Some(4)).unwrap();
        consumed.consumed("n1", 0, 10, 12).unwrap();
    }

    #[test]
    fn going_on_behind_what_was_durable_is_seen() {
        let mut consumed = ConsumedMonotone::default();
        consumed.durable("n1", 0, 10);
        consumed.reopened("n1", 0, Some(10)).unwrap();
        assert!(consumed.reopened("n1", 0, Some(9)).is_err());
        consumed.durable("n1", 1, 10);
        consumed.reopened("n1", 1, None).unwrap();
        consumed.reopened("n1", 1, Some(3)).unwrap();
        consumed.durable("n2", 0, 10);
        consumed.bit_flipped("n2");
        consumed.reopened("n2", 0, Some(9)).unwrap();
    }
}
