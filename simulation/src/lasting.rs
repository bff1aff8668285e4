//! Faults that outlast all others: full disks, and damage that no node can repair. The janitor checks the cluster under them, and ends them.

use crate::client::FaultyDisks;
use crate::environment::SimulatedDisk;
use crate::kernel::time;
use crate::trace;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Stands for the end of a lasting fault until that is known.
pub const NEVER: Duration = Duration::MAX;

/// How long after a failed disk operation a node may end or respond with `500` because of it, in simulated time.
pub const EXCUSED_FOR: Duration = Duration::from_secs(60);

/// The lasting faults of a run, by host.
#[derive(Default)]
pub struct LastingFaults {
    /// The capacity of each disk that is full.
    pub capacities: BTreeMap<String, u64>,
    /// Whether a node has started on such a disk. It cannot open its store then.
    pub has_started_full: bool,
    /// The partition that is damaged.
    pub damaged_partition: Option<u16>,
    flips: BTreeMap<String, Flip>,
    /// Set when all other faults have ended.
    pub is_janitors_turn: bool,
}

struct Flip {
    disk: SimulatedDisk,
    path: PathBuf,
    bit: u64,
    /// The file with the flipped bit. Its name may be given to another file later.
    damaged: Vec<u8>,
}

impl LastingFaults {
    /// Flips a bit in one of a node's segment files of the partition. Returns false if it has none.
    pub fn damage(&mut self, host: &str, disk: &SimulatedDisk, partition: u16, draw: u64) -> bool {
        let prefix = format!("segments/{partition}-");
        let mut files = disk.files();
        files.retain(|(path, bytes)| path.to_string_lossy().starts_with(&prefix) && !bytes.is_empty());
        let Some(place) = draw.checked_rem(files.len() as u64).filter(|_| !self.is_damaged(host)) else { return false };
        let (path, mut damaged) = files.swap_remove(place as usize);
        let bit = (draw >> 16) % (damaged.len() as u64 * 8);
        trace::line(format_args!("flipped bit {bit} of {} on {host}", path.display()));
        disk.flip_bit(&path, bit);
        damaged[(bit / 8) as usize] ^= 1 << (bit % 8);
        self.damaged_partition = Some(partition);
        self.flips.insert(host.to_owned(), Flip { disk: disk.clone(), path, bit, damaged });
        true
    }

    pub fn is_damaged(&self, host: &str) -> bool {
        self.flips.contains_key(host)
    }

    /// Puts back a good copy of each damaged file that still exists. Returns whether there was any.
    pub fn put_files_back(&mut self, faulty_disks: &FaultyDisks) -> bool {
        let mut has_lasted = false;
        for (host, Flip { disk, path, bit, damaged }) in std::mem::take(&mut self.flips) {
            if disk.files().contains(&(path.clone(), damaged)) {
                trace::line(format_args!("put back {} on {host}", path.display()));
                disk.flip_bit(&path, bit);
                has_lasted = true;
            }
            faulty_disks.borrow_mut().insert(host, time::now() + EXCUSED_FOR);
        }
        has_lasted
    }
}
