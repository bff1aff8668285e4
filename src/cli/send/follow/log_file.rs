//! The files of a log: the one at its path, and those that rotation has made of it, compressed or not.

use crate::cli::send::source::decompressed;
use hourmark::ingest::Encoding;
use hourmark::ingest::readers::compression_of;
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

/// An open file.
pub struct LogFile {
    pub path: PathBuf,
    pub inode: u64,
    /// Whether it is at the path that is followed.
    pub is_current: bool,
    pub is_compressed: bool,
    file: File,
    /// Of a compressed file: what was read last, where that begins, and what follows it.
    window: Option<(Vec<u8>, u64, Box<dyn Read + Send>)>,
}

impl LogFile {
    fn open(path: PathBuf, is_current: bool) -> io::Result<LogFile> {
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is no regular file"));
        }
        let file = File::open(&path)?;
        let mut opened =
            LogFile { path, inode: file.metadata()?.ino(), is_current, is_compressed: false, file, window: None };
        opened.is_compressed = !is_current && compression_of(&opened.bytes(0, 4)?) != Encoding::Identity;
        Ok(opened)
    }

    /// Its length on the disk.
    pub fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Up to `count` bytes of its content from `offset` on.
    pub fn bytes(&mut self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        if self.is_compressed {
            return self.decompressed(offset, count);
        }
        let mut bytes = vec![0; self.length()?.saturating_sub(offset).min(count as u64) as usize];
        let mut filled = 0;
        while let read @ 1.. = self.file.read_at(&mut bytes[filled..], offset + filled as u64)? {
            filled += read;
        }
        bytes.truncate(filled);
        Ok(bytes)
    }

    fn decompressed(&mut self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let (mut bytes, start, mut rest) = match self.window.take().filter(|(_, start, _)| *start <= offset) {
            Some(window) => window,
            None => {
                let mut file = self.file.try_clone()?;
                file.rewind()?;
                (Vec::new(), 0, decompressed(file)?.0)
            }
        };
        let held = bytes.drain(..(offset - start).min(bytes.len() as u64) as usize).len();
        io::copy(&mut rest.by_ref().take(offset - start - held as u64), &mut io::sink())?;
        rest.by_ref().take(count.saturating_sub(bytes.len()) as u64).read_to_end(&mut bytes)?;
        let wanted = bytes[..count.min(bytes.len())].to_vec();
        self.window = Some((bytes, offset, rest));
        Ok(wanted)
    }
}

/// When a file was last changed, in ns since 1970.
fn changed_at(file: &Metadata) -> i128 {
    i128::from(file.mtime()) * 1_000_000_000 + i128::from(file.mtime_nsec())
}

/// The regular files in the directory of a log, besides itself.
fn siblings(log: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let entries = fs::read_dir(log.parent().unwrap_or(log))?.filter_map(Result::ok);
    let files = entries.filter_map(|entry| Some((entry.path(), entry.metadata().ok()?)));
    Ok(files.filter(|(path, file)| file.is_file() && path != log).collect())
}

/// When the newest of the rotated files was last changed.
pub fn newest_rotated(log: &Path) -> io::Result<i128> {
    let rotated = siblings(log)?.into_iter().filter(|(path, _)| is_rotated(log, path));
    Ok(rotated.map(|(_, file)| changed_at(&file)).max().unwrap_or(0))
}

/// Opens the files of a log, the oldest first and the current one last: those rotated after `history_until`, and those with these
/// inodes under whatever name.
pub fn open_all(log: &Path, history_until: i128, inodes: &[u64]) -> io::Result<Vec<LogFile>> {
    let current = match LogFile::open(log.to_owned(), true) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        opened => Some(opened?),
    };
    let mut others = siblings(log)?;
    others.retain(|(path, file)| {
        // While a file is being compressed, the original is there, too.
        let is_unfinished = || is_compressed_name(path) && path.with_extension("").exists();
        inodes.contains(&file.ino()) || (is_rotated(log, path) && changed_at(file) > history_until && !is_unfinished())
    });
    others.sort_by_key(|(_, file)| changed_at(file));
    let mut files: Vec<LogFile> = Vec::new();
    // One that is renamed just now is found the next time, or under both names.
    for file in others.into_iter().filter_map(|(path, _)| LogFile::open(path, false).ok()) {
        if files.iter().chain(&current).all(|other| other.inode != file.inode) {
            files.push(file);
        }
    }
    files.extend(current);
    Ok(files)
}

fn is_compressed_name(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "gz" || extension == "zst")
}

/// Whether a name is one that rotation gives: `access.log.1`, `access.log-20261222.gz`, `access-2026-12-22T20-15-03.log`.
///
/// `access-2.log` and `access.1.log` are not: they may be the logs of other processes.
pub fn is_rotated(log: &Path, path: &Path) -> bool {
    let plain = if is_compressed_name(path) { path.with_extension("") } else { path.to_owned() };
    let (Some(log), Some(name)) = (log.file_name(), plain.file_name()) else { return false };
    let (log, name) = (log.to_string_lossy(), name.to_string_lossy());
    let is_mark = |mark: &str, digits_min: usize| {
        mark.starts_with(['.', '-', '_'])
            && mark.bytes().all(|byte| byte.is_ascii_digit() || b".-_T".contains(&byte))
            && mark.bytes().filter(u8::is_ascii_digit).count() >= digits_min
    };
    let (stem, extension) = log.split_at(log.rfind('.').unwrap_or(log.len()));
    name.strip_prefix(&*log).is_some_and(|mark| is_mark(mark, 1))
        || name.strip_prefix(stem).and_then(|rest| rest.strip_suffix(extension)).is_some_and(|mark| is_mark(mark, 8))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_logs_are_not_taken_for_rotated_ones() {
        let is = |name: &str| is_rotated(Path::new("/l/access.log"), &Path::new("/l").join(name));
        for name in ["access.log.1", "access.log.2.gz", "access.log-20261222.zst", "access-2026-12-22T20-15-03.000.log"]
        {
            assert!(is(name), "{name}");
        }
        for name in
            ["access.log", "access.log.gz", "access-2.log", "access.log.rejected-1", "access.log2", "error.log.1"]
        {
            assert!(!is(name), "{name}");
        }
    }
}
