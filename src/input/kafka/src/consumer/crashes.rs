//! Decides when a reader that panics stops its source. Otherwise, it would meet the same record again forever, on any node.

/// A source stops after this many crashes at the same offsets.
const CRASHES_MAX: u32 = 3;

/// The crashes of a reader since it last committed a record.
#[derive(Default)]
pub struct Crashes {
    count: u32,
    offsets: Vec<u64>,
}

impl Crashes {
    /// Notes a crash at these offsets of the topic's partitions, and returns whether the source must stop.
    pub fn is_stuck_after(&mut self, offsets: Vec<u64>) -> bool {
        self.count = if offsets == self.offsets { self.count + 1 } else { 1 };
        self.offsets = offsets;
        self.count >= CRASHES_MAX
    }
}

pub fn explain_crashes(source: &str) -> String {
    format!(
        "its reader has crashed {CRASHES_MAX} times, which is a bug; the node's log has the details. Run `hourmark source resume {source}` \
         to try again, with --skip-to to pass the record"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crashes_at_the_same_offsets_stop_a_source() {
        let mut crashes = Crashes::default();
        let verdicts = [5, 5, 9, 9, 9].map(|offset| crashes.is_stuck_after(vec![offset]));
        assert_eq!(verdicts, [false, false, false, false, true]);
    }
}
