//! Keeps an incoming snapshot in a temporary file until all chunks have arrived.
//!
//! A state machine replaces its state only with a complete snapshot, so an interrupted transfer costs nothing but time. The file needs no
//! sync, because a crash ends the transfer. The checksum of every chunk is kept in memory, and checked when the chunk is read back.

use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::{Access, Environment, File};
use cluster_base::{GroupId, SnapshotChunks};
use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

/// Directory of the temporary files.
const DIRECTORY: &str = "incoming";

/// Stores chunks, and then returns them once, in the same order.
pub struct Spool {
    environment: Environment,
    path: PathBuf,
    file: Option<Arc<dyn File>>,
    chunks: Vec<Chunk>,
    bytes: u64,
    read: usize,
}

#[derive(Clone, Copy)]
struct Chunk {
    position: u64,
    bytes: usize,
    checksum: u32,
}

/// Removes what transfers left behind when the process ended.
pub async fn remove_leftovers(environment: &Environment) -> io::Result<()> {
    let disk = environment.disk.clone();
    let remove = move || -> io::Result<()> {
        disk.create_directory(DIRECTORY.as_ref())?;
        for name in disk.list(DIRECTORY.as_ref())?.into_iter().filter(|name| is_spool(name)) {
            disk.remove(&PathBuf::from(DIRECTORY).join(name))?;
        }
        Ok(())
    };
    environment.tasks.blocking(remove).await
}

/// Returns whether [`Spool::create`] could have given a file this name.
fn is_spool(name: &str) -> bool {
    name.split_once('-').is_some_and(|(group, transfer)| {
        group.parse::<u64>().is_ok() && transfer.len() == 16 && u64::from_str_radix(transfer, 16).is_ok()
    })
}

impl Spool {
    /// An empty spool for a group; `transfer` distinguishes the files of several transfers.
    pub async fn create(environment: &Environment, group: GroupId, transfer: u64) -> io::Result<Spool> {
        let path = PathBuf::from(DIRECTORY).join(format!("{group}-{transfer:016x}"));
        let (disk, name) = (environment.disk.clone(), path.clone());
        let file = environment.tasks.blocking(move || disk.create(&name, Access::Cached)).await?;
        let file = Some(Arc::from(file));
        Ok(Spool { environment: environment.clone(), path, file, chunks: Vec::new(), bytes: 0, read: 0 })
    }

    /// Returns the number of chunks.
    pub fn len(&self) -> u64 {
        self.chunks.len() as u64
    }

    /// Returns the total size of the chunks, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends the next chunk.
    pub async fn push(&mut self, chunk: Bytes) -> io::Result<()> {
        let Some(file) = self.file.clone() else {
            return Err(io::Error::other("the snapshot's temporary file is closed"));
        };
        let position = self.bytes;
        let entry = Chunk { position, bytes: chunk.len(), checksum: crc32c::crc32c(&chunk) };
        let write = move || file.write_at(&mut [IoSlice::new(&chunk)], position);
        self.environment.tasks.blocking(write).await?;
        self.bytes += entry.bytes as u64;
        self.chunks.push(entry);
        Ok(())
    }
}

#[async_trait]
impl SnapshotChunks for Spool {
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let Some(chunk) = self.chunks.get(self.read).copied() else { return Ok(None) };
        let Some(file) = self.file.clone() else {
            return Err(io::Error::other("the snapshot's temporary file is closed"));
        };
        let read = move || -> io::Result<Bytes> {
            let mut buffer = vec![0; chunk.bytes];
            file.read_at(&mut buffer, chunk.position)?;
            Ok(buffer.into())
        };
        let bytes = self.environment.tasks.blocking(read).await?;
        if crc32c::crc32c(&bytes) != chunk.checksum {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a received snapshot was corrupted on disk"));
        }
        self.read += 1;
        Ok(Some(bytes))
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        self.file = None;
        let (disk, path) = (self.environment.disk.clone(), self.path.clone());
        // Removing a file is quick enough to be done here. If it fails, the file is removed at the next start.
        if let Err(error) = disk.remove(&path) {
            tracing::debug!(
                %error, path = %path.display(),
                "cannot delete a snapshot's temporary file; the next start will retry"
            );
        }
    }
}
