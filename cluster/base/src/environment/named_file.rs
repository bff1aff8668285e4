//! An open file whose errors name its path.

use super::disk::File;
use super::path_error::at_path;
use std::io::{self, IoSlice};
use std::path::PathBuf;

pub(super) struct NamedFile {
    pub file: Box<dyn File>,
    pub path: PathBuf,
}

#[deny(clippy::missing_trait_methods)]
impl File for NamedFile {
    fn len(&self) -> io::Result<u64> {
        at_path(&self.path, |_| self.file.len())
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        at_path(&self.path, |_| self.file.read_at(buffer, position))
    }

    fn write_at(&self, slices: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        at_path(&self.path, |_| self.file.write_at(slices, position))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        at_path(&self.path, |_| self.file.set_len(length))
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        at_path(&self.path, |_| self.file.reserve(length))
    }

    fn sync(&self) -> io::Result<()> {
        at_path(&self.path, |_| self.file.sync())
    }

    fn reread(&self) -> io::Result<()> {
        at_path(&self.path, |_| self.file.reread())
    }
}
