//! When the files of a disk were created, which tells them from their copies.

use super::volume::{FileId, Volume};
use std::collections::BTreeMap;

/// The creation times of all files. A file that is overwritten by a copy keeps its creation time.
#[derive(Debug, Default, Clone)]
pub(super) struct Births {
    /// How often a copy was put in the place of all files.
    copies: u64,
    /// Those of the files that the last copy brought.
    copied: BTreeMap<FileId, u64>,
}

impl Births {
    /// The birth of a file.
    pub fn of(&self, file: FileId) -> u64 {
        self.copied.get(&file).copied().unwrap_or_else(|| self.next(file))
    }

    /// The births after the files of `copy` were written over those in `before`.
    pub fn after_copy(&self, copy: &Volume, before: &Volume) -> Births {
        let after = Births { copies: self.copies + 1, copied: BTreeMap::new() };
        let copied = copy.names().map(|(path, file)| {
            let over = before.file(path).map(|over| self.of(over));
            (file, over.unwrap_or_else(|| after.next(file)))
        });
        Births { copied: copied.collect(), ..after }
    }

    fn next(&self, file: FileId) -> u64 {
        (self.copies << 48) | file.0
    }
}
