//! A target in a directory. Only its owner can read what is created, because a backup has all data and the hashes of the API keys.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Clock as _, SystemClock, Tasks};
use hourmark_backup::target::{BACKUPS, CHUNKS, LOCKS, Listed, Target};
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

const TEMPORARY_PREFIX: &str = ".hourmark-upload-";

/// An older temporary file was left by a process that died. Far above the skew between this machine and a file server.
const TEMPORARY_AGE_MAX_MS: u128 = 24 * 60 * 60 * 1000;

/// A directory with backups. Writing requires [`prepare`].
pub struct Directory {
    root: PathBuf,
    tasks: Tasks,
}

impl Directory {
    pub fn new(root: &Path, tasks: Tasks) -> Directory {
        Directory { root: root.to_owned(), tasks }
    }
}

#[async_trait]
impl Target for Directory {
    async fn put(&self, path: &str, content: Bytes) -> io::Result<()> {
        let path = self.root.join(path);
        self.tasks.blocking(move || put(&path, &content)).await
    }

    async fn get(&self, path: &str) -> io::Result<Option<Bytes>> {
        let path = self.root.join(path);
        self.tasks.blocking(move || unless_missing(fs::read(path).map(Bytes::from))).await
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<Listed>> {
        let directory = self.root.join(directory);
        self.tasks.blocking(move || list(&directory)).await
    }

    async fn delete(&self, path: &str) -> io::Result<()> {
        let path = self.root.join(path);
        self.tasks.blocking(move || delete(&path)).await
    }
}

/// Creates the directories of a target, and removes abandoned temporary files.
pub fn prepare(root: &Path) -> io::Result<()> {
    let root = std::path::absolute(root)?;
    let now_ms = SystemClock.since_epoch().as_millis();
    for name in [BACKUPS, CHUNKS, LOCKS] {
        let directory = root.join(name);
        let missing: Vec<_> = directory.ancestors().take_while(|ancestor| !ancestor.exists()).collect();
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        missing.into_iter().try_for_each(sync_parent)?;
        for file in list(&directory)? {
            if file.name.starts_with(TEMPORARY_PREFIX) && u128::from(file.modified_ms) + TEMPORARY_AGE_MAX_MS < now_ms {
                delete(&directory.join(file.name))?;
            }
        }
    }
    Ok(())
}

fn put(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = tempfile::Builder::new().prefix(TEMPORARY_PREFIX).tempfile_in(parent(path))?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    sync_parent(path)
}

fn list(directory: &Path) -> io::Result<Vec<Listed>> {
    let mut listed = Vec::new();
    for entry in unless_missing(fs::read_dir(directory))?.into_iter().flatten() {
        let entry = entry?;
        // Another process may have renamed or deleted the file since the directory was read.
        let Some(metadata) = unless_missing(fs::metadata(entry.path()))? else { continue };
        if metadata.is_file()
            && let Ok(name) = entry.file_name().into_string()
        {
            let modified_ms = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
            listed.push(Listed { name, modified_ms });
        }
    }
    Ok(listed)
}

fn delete(path: &Path) -> io::Result<()> {
    unless_missing(fs::remove_file(path))?;
    // Also if the file is missing: an earlier attempt may have failed between the two steps.
    sync_parent(path)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    match File::open(parent(path))?.sync_all() {
        // Some network file systems cannot sync a directory.
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        result => result,
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().expect("the path is below another directory")
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::environment::ThreadPool;
    use std::os::unix::fs::PermissionsExt as _;
    use std::sync::Arc;

    #[tokio::test]
    async fn files_are_private_and_reading_creates_nothing() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path().join("new/target");
        let target = Directory::new(&root, Tasks::new(Arc::new(ThreadPool::default())));
        assert!(target.list(CHUNKS).await.unwrap().is_empty());
        assert_eq!(target.get("chunks/a").await.unwrap(), None);
        assert!(!root.exists());

        prepare(&root).unwrap();
        for content in ["old", "newer"] {
            target.put("chunks/a", content.into()).await.unwrap();
            assert_eq!(target.get("chunks/a").await.unwrap().unwrap(), content);
        }
        let listed = target.list(CHUNKS).await.unwrap();
        assert!(matches!(&listed[..], [Listed { name, .. }] if name == "a"), "{listed:?}");
        let mode = |path: &str| fs::metadata(root.join(path)).unwrap().permissions().mode() & 0o777;
        assert_eq!([".", "chunks", "chunks/a"].map(mode), [0o700, 0o700, 0o600]);
        for _ in 0..2 {
            target.delete("chunks/a").await.unwrap();
        }
        assert!(target.list(CHUNKS).await.unwrap().is_empty());
    }

    #[test]
    fn only_old_temporary_files_are_removed() {
        let root = tempfile::tempdir().unwrap();
        prepare(root.path()).unwrap();
        let paths = [".hourmark-upload-old", ".foreign", ".hourmark-upload-new"]
            .map(|name| root.path().join(CHUNKS).join(name));
        let files = paths.each_ref().map(|path| File::create(path).unwrap());
        files[..2].iter().for_each(|file| file.set_modified(UNIX_EPOCH).unwrap());
        prepare(root.path()).unwrap();
        assert_eq!(paths.map(|path| path.exists()), [false, true, true]);
    }
}
