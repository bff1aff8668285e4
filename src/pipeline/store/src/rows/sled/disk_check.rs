//! Checks whether a restart would find all rows. The check runs while the database is open and can still repair its files.
//!
//! Reading the rows is not enough. The cache hides damage, and a restart also needs parts of the files that no read touches. So the
//! check rehearses a restart on a copy.

use super::opening::{self, OpenError, is_external};
use super::{SledRows, copy, digest, files, inspection};
use std::io;
use std::path::PathBuf;

impl SledRows {
    /// Checks the files, and rewrites them if they are damaged. Returns a damaged file that could not be repaired.
    ///
    /// Writes wait while the files are copied. Must not run concurrently with a compaction. Fails with `StorageFull` if there is no room
    /// for the copy.
    pub(crate) fn check_files(&self) -> io::Result<Option<PathBuf>> {
        // sled may move pages during a read, which can corrupt a copy of intact files. Damage therefore has to show in two copies.
        if self.rehearse_restart()?.is_none() {
            return Ok(None);
        }
        let Some(file) = self.rehearse_restart()? else { return Ok(None) };
        tracing::error!(file = %file.display(), "a file of the row store is damaged; rewriting the store");
        if !self.rewrite()? {
            return Ok(Some(file));
        }
        tracing::warn!(file = %file.display(), "repaired the row store without any loss; check the disk");
        Ok(None)
    }

    /// Returns the space that a copy of the store may need, minus the space that temporary copies already occupy.
    pub(crate) fn copy_bytes(&self) -> io::Result<u64> {
        let taken = files::bytes(&copy::unfinished(&self.directory))?
            + files::bytes(&inspection::safety_copy(&self.directory))?;
        Ok(files::bytes(&self.directory)?.saturating_sub(taken))
    }

    /// Removes the safety copy from the node's start, and returns whether it existed. All partitions must have been verified or rebuilt.
    pub(crate) fn remove_safety_copy(&self) -> io::Result<bool> {
        let copy = inspection::safety_copy(&self.directory);
        let existed = copy.try_exists()?;
        files::remove_store(&copy).map(|()| existed)
    }

    /// Opens a copy of the files, and compares its digest with the expected digest. Returns the damaged file, if there is one.
    fn rehearse_restart(&self) -> io::Result<Option<PathBuf>> {
        let trial = copy::unfinished(&self.directory);
        let (expected, copied) = self.write(|state| {
            self.finish(state)?;
            self.flush_with(state)?;
            Ok((self.digest()?, files::copy_store(&self.directory, &trial)))
        })?;
        let found = copied.map_err(OpenError::External).and_then(|()| {
            let db = opening::open_unlocked(&trial, self.cache_bytes / 4, |_| Ok(()))?;
            Ok(digest::measure(&db)?)
        });
        files::remove_store(&trial)?;
        match found {
            Ok(found) if found == expected => Ok(None),
            Err(OpenError::External(error)) if is_external(&error) && !opening::is_bad_sector(&error) => Err(error),
            _ => Ok(Some(self.directory.join(files::blame(&self.directory)))),
        }
    }

    /// Returns the digest of the rows. If the digest is unknown, computes it by reading all rows. The caller must keep all writers out.
    pub(super) fn digest(&self) -> io::Result<u64> {
        match self.digests.current() {
            Some(digest) => Ok(digest),
            None => self.with_db(|db| Ok(digest::measure(db)?)).inspect(|digest| self.digests.push(*digest)),
        }
    }
}
