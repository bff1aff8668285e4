//! Each leadership (term and leader) belongs to a single process: a node that restarts does not continue it.
//!
//! Source: Raft, section 5.2 (Election Safety), in openraft's form, which names a leadership by term and node. A node that
//! continued after a restart could assign offsets that it has already given to other entries.

use super::violation::Violation;
use std::collections::BTreeMap;

/// Which process of which node had each leadership.
#[derive(Debug, Default)]
pub struct LedOnce {
    leaderships: BTreeMap<(u64, u64, String), u64>,
}

impl LedOnce {
    /// Notes that a node begins to lead a group. `incarnation` counts the processes of the node.
    pub fn leads(&mut self, group: u64, term: u64, machine: &str, incarnation: u64) -> Result<(), Violation> {
        let held = *self.leaderships.entry((group, term, machine.to_owned())).or_insert(incarnation);
        if held == incarnation {
            return Ok(());
        }
        let detail =
            format!("{machine} leads group {group} in term {term} in two incarnations, {held} and {incarnation}");
        Err(Violation::new("led-once", detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_incarnation_in_the_same_leadership_is_seen() {
        let mut led = LedOnce::default();
        led.leads(1, 5, "n1", 1).unwrap();
        led.leads(1, 5, "n2", 1).unwrap();
        led.leads(1, 6, "n1", 2).unwrap();
        assert!(led.leads(1, 5, "n1", 2).is_err());
    }
}
