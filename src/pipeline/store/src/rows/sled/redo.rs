//! The redo file. A batch that is applied to a row store in steps is first written to this file as a whole. After a crash between two
//! steps, all steps are repeated, so that the store never keeps half of a batch.
//!
//! ```text
//!   file:    magic and version (8) | crc32c u32 LE of the body | body, as `rows` encodes changes
//! ```
//!
//! The file gets its final name only once it is complete and durable, and is removed when the store's rows are durable. A file with the
//! final name and a wrong checksum is therefore damaged, not unfinished.

use crate::rows::{CHANGE_HEADER_BYTES, Change, RowBatch, Syncs, decode, encode};
use cluster_base::environment::lock;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

/// Marks the file and its version.
const MAGIC: &[u8; 8] = b"hmredo\0\x01";
const HEADER_BYTES: usize = MAGIC.len() + size_of::<u32>();

/// The file is read in pieces of this size.
const READ_BYTES: usize = 256 << 10;

/// The redo file beside a store.
pub struct Redo {
    path: PathBuf,
    /// Locked while there is a [`Draft`].
    drafting: Mutex<()>,
}

/// A redo file that is being written and has no effect yet. Dropping the draft removes its file.
pub struct Draft<'a> {
    redo: &'a Redo,
    file: File,
    checksum: u32,
    _only: MutexGuard<'a, ()>,
}

/// The changes in a redo file, read one by one.
pub struct Changes(BufReader<File>);

impl Draft<'_> {
    /// Appends the changes of a batch.
    pub fn add(&mut self, batch: &RowBatch) -> io::Result<()> {
        let body = encode(batch.changes().iter().map(|(key, value)| (key.as_slice(), value.as_deref())));
        self.checksum = crc32c::crc32c_append(self.checksum, &body);
        self.file.write_all(&body)
    }

    /// Makes the draft the redo file; durable on return. After `StorageFull`, no redo file exists.
    pub fn commit(mut self, syncs: &Syncs) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(MAGIC.len() as u64))?;
        self.file.write_all(&self.checksum.to_le_bytes())?;
        syncs.note(self.file.sync_all())?;
        fs::rename(self.redo.unnamed(), &self.redo.path)?;
        syncs.note(self.redo.sync_directory())
    }
}

impl Drop for Draft<'_> {
    fn drop(&mut self) {
        // If this fails, the next draft overwrites the file.
        let _ = fs::remove_file(self.redo.unnamed());
    }
}

impl Changes {
    fn read(&mut self) -> io::Result<Option<Change>> {
        if self.0.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut header = [0; CHANGE_HEADER_BYTES];
        self.0.read_exact(&mut header)?;
        let [_, k0, k1, v0, v1, v2, v3] = header;
        let length = u64::from(u16::from_le_bytes([k0, k1])) + u64::from(u32::from_le_bytes([v0, v1, v2, v3]));
        let mut bytes = header.to_vec();
        (&mut self.0).take(length).read_to_end(&mut bytes)?;
        let change = decode(&bytes).and_then(|batch| batch.into_iter().next());
        change.map(Some).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the redo file is corrupt"))
    }
}

impl Iterator for Changes {
    type Item = io::Result<Change>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

impl Redo {
    /// The redo file of the store in `directory`.
    pub fn beside(directory: &Path) -> Redo {
        Redo { path: directory.with_extension("redo"), drafting: Mutex::new(()) }
    }

    /// Begins the next file. Waits while there is another draft.
    pub fn draft(&self) -> io::Result<Draft<'_>> {
        let only = lock(&self.drafting);
        let mut draft = Draft { redo: self, file: File::create(self.unnamed())?, checksum: 0, _only: only };
        draft.file.write_all(&[&MAGIC[..], &[0; size_of::<u32>()]].concat())?;
        Ok(draft)
    }

    /// Removes an unfinished file of an earlier process, and makes the last rename or removal of that process durable. Call this before any
    /// other method.
    pub fn reopen(&self, syncs: &Syncs) -> io::Result<()> {
        match fs::remove_file(self.unnamed()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => syncs.note(self.sync_directory()),
        }
    }

    /// Checks the file and returns its changes; `None` if there is no file. Fails with `InvalidData` if the file is damaged.
    pub fn changes(&self) -> io::Result<Option<Changes>> {
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => BufReader::with_capacity(READ_BYTES, file?),
        };
        let (mut header, mut body) = (Vec::new(), crc32c::Crc32cWriter::new(io::sink()));
        (&mut file).take(HEADER_BYTES as u64).read_to_end(&mut header)?;
        io::copy(&mut file, &mut body)?;
        if header.strip_prefix(MAGIC) != Some(&body.crc32c().to_le_bytes()) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("{} is corrupt", self.path.display())));
        }
        file.seek(SeekFrom::Start(HEADER_BYTES as u64))?;
        Ok(Some(Changes(file)))
    }

    /// Removes the redo file, if it exists; durable on return.
    pub fn remove(&self, syncs: &Syncs) -> io::Result<()> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| syncs.note(self.sync_directory())),
        }
    }

    /// The file's name until it is complete and durable.
    fn unnamed(&self) -> PathBuf {
        self.path.with_extension("redo.new")
    }

    fn sync_directory(&self) -> io::Result<()> {
        let directory = self.path.parent().ok_or_else(|| io::Error::other("a row store needs a parent directory"))?;
        File::open(directory)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;

    impl Redo {
        pub fn write(&self, batch: &RowBatch, syncs: &Syncs) -> io::Result<()> {
            let mut draft = self.draft()?;
            draft.add(batch)?;
            draft.commit(syncs)
        }

        pub fn read(&self) -> io::Result<Option<RowBatch>> {
            let batch = |changes: Changes| {
                let mut batch = RowBatch::default();
                batch.extend(changes.collect::<io::Result<Vec<_>>>()?);
                Ok(batch)
            };
            self.changes()?.map(batch).transpose()
        }
    }

    fn batch() -> RowBatch {
        let mut batch = RowBatch::default();
        batch.put(b"one".to_vec(), b"value".to_vec());
        batch.remove(b"two".to_vec());
        batch.put(b"three".to_vec(), Vec::new());
        batch
    }

    #[test]
    fn what_is_written_down_is_read_until_it_is_removed() {
        let parent = tempfile::tempdir().unwrap();
        let (redo, syncs) = (Redo::beside(&parent.path().join("rollups")), Syncs::default());
        assert_eq!(redo.read().unwrap(), None);
        redo.write(&batch(), &syncs).unwrap();
        assert_eq!(redo.read().unwrap(), Some(batch()));
        redo.remove(&syncs).unwrap();
        assert_eq!(redo.read().unwrap(), None);
        redo.remove(&syncs).unwrap();
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
    }

    #[test]
    fn layout_never_changes() {
        let parent = tempfile::tempdir().unwrap();
        let redo = Redo::beside(&parent.path().join("rollups"));
        redo.write(&batch(), &Syncs::default()).unwrap();
        golden::check("rows-redo-v1", &fs::read(&redo.path).unwrap());
    }

    #[test]
    fn what_was_only_begun_to_be_written_down_is_forgotten() {
        let parent = tempfile::tempdir().unwrap();
        let redo = Redo::beside(&parent.path().join("rollups"));
        fs::write(redo.unnamed(), b"half").unwrap();
        redo.reopen(&Syncs::default()).unwrap();
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
    }

    #[test]
    fn any_flipped_bit_and_any_cut_is_noticed() {
        let parent = tempfile::tempdir().unwrap();
        let redo = Redo::beside(&parent.path().join("rollups"));
        redo.write(&batch(), &Syncs::default()).unwrap();
        let good = fs::read(&redo.path).unwrap();
        let is_noticed = |bytes: &[u8]| {
            fs::write(&redo.path, bytes).unwrap();
            redo.read().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData)
        };
        for bit in 0..good.len() * 8 {
            let mut bytes = good.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(is_noticed(&bytes), "bit {bit}");
        }
        assert!((0..good.len()).all(|length| is_noticed(&good[..length])));
    }
}
