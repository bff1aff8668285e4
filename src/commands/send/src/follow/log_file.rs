//! The files of a log: the one at its path, and those that rotation has made of it, compressed or not.

use crate::source::decompressed;
use hourmark_readers::{Encoding, compression_of};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// What Caddy appends to the time in the name of a rotated file.
const REASONS: [&str; 3] = ["-size", "-time", "-manual"];

/// The length of the start by which a file of the history is recognized.
const HEAD_BYTES: usize = 64 << 10;

/// An open file.
pub struct LogFile {
    pub path: PathBuf,
    pub name: Name,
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
            return Err(io::Error::other("not a regular file"));
        }
        let file = File::open(&path)?;
        let mut opened = LogFile {
            path,
            name: Name::Other,
            inode: file.metadata()?.ino(),
            is_current,
            is_compressed: false,
            file,
            window: None,
        };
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

/// The paths that rotation goes by: that of the log, and if it is a link those that it leads to, also while nothing is there.
fn paths_of(log: &Path) -> Vec<PathBuf> {
    const LINKS_MAX: usize = 8;
    let target = |link: &PathBuf| {
        let target = link.parent()?.join(link.read_link().ok()?);
        Some(target.parent()?.canonicalize().ok()?.join(target.file_name()?))
    };
    std::iter::successors(Some(log.to_owned()), target).take(LINKS_MAX).collect()
}

/// The regular files in the directories of a log, besides itself, and what their names say.
fn siblings(log: &Path) -> io::Result<Vec<(PathBuf, Metadata, Name)>> {
    let (paths, mut files) = (paths_of(log), Vec::new());
    for directory in paths.iter().filter_map(|path| path.parent()).collect::<BTreeSet<_>>() {
        let entries = match fs::read_dir(directory) {
            Ok(entries) => entries.filter_map(Result::ok),
            // A link may lead into a directory that cannot be listed.
            Err(_) if Some(directory) != log.parent() => continue,
            Err(error) => return Err(error),
        };
        let named = entries
            .filter_map(|entry| Some((entry.path(), entry.metadata().ok()?, Name::among(&paths, &entry.path()))));
        files.extend(named.filter(|(path, file, _)| file.is_file() && !paths.contains(path)));
    }
    Ok(files)
}

/// The rotated files that were there before the first start, and are not read.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct History {
    /// When the newest was last changed, in ns since 1970.
    until: i128,
    /// Hashes of their first bytes: one that is compressed or copied later gets a new time. A file with a [similar](Name::Similar) name
    /// may be another log that grows, so it also has the last of its [`prefix_hashes`] here.
    heads: Vec<u64>,
}

impl History {
    /// All that a log has by now.
    pub fn of(log: &Path) -> io::Result<History> {
        let mut history = History::default();
        for (path, file, name) in siblings(log)?.into_iter().filter(|(.., name)| *name != Name::Other) {
            history.until = history.until.max(if name == Name::Rotated { changed_at(&file) } else { 0 });
            let Ok(bytes) = LogFile::open(path, false).and_then(|mut file| file.bytes(0, HEAD_BYTES)) else { continue };
            history.heads.push(xxh3_64(&bytes));
            if name != Name::Rotated {
                history.heads.extend(prefix_hashes(file.ino(), &bytes).last());
            }
        }
        Ok(history)
    }

    /// Whether a file has the content of one of them, or is one of them and has grown.
    pub fn has(&self, file: &mut LogFile) -> bool {
        let Ok(bytes) = file.bytes(0, HEAD_BYTES) else { return false };
        self.heads.contains(&xxh3_64(&bytes))
            || prefix_hashes(file.inode, &bytes).any(|hash| self.heads.contains(&hash))
    }
}

/// Returns a hash of the content up to each line ending. It includes the inode, because files may begin with the same header.
fn prefix_hashes(inode: u64, bytes: &[u8]) -> impl Iterator<Item = u64> {
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    lines.scan(inode, |hash, line| {
        *hash = xxh3_64_with_seed(line, *hash);
        Some(*hash)
    })
}

/// Opens the files of a log, the oldest first and the current one last: those that may have been rotated after its history, and those
/// with these inodes under whatever name.
pub fn open_all(log: &Path, history: &History, inodes: &[u64]) -> io::Result<Vec<LogFile>> {
    let current = match LogFile::open(log.to_owned(), true) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        opened => Some(opened?),
    };
    let mut others = siblings(log)?;
    others.retain(|(path, file, name)| {
        // While a file is being compressed, the original is there, too.
        let is_unfinished = || is_compressed_name(path) && path.with_extension("").exists();
        inodes.contains(&file.ino()) || (*name != Name::Other && changed_at(file) > history.until && !is_unfinished())
    });
    others.sort_by_key(|(_, file, _)| changed_at(file));
    let mut files: Vec<LogFile> = Vec::new();
    // One that is renamed just now is found the next time, or under both names.
    for file in
        others.into_iter().filter_map(|(path, _, name)| Some(LogFile { name, ..LogFile::open(path, false).ok()? }))
    {
        if files.iter().chain(&current).all(|other| other.inode != file.inode) {
            files.push(file);
        }
    }
    files.extend(current);
    Ok(files)
}

/// A reason follows exactly one time. Anything more may be the name of another log.
fn without_reason(mark: &str) -> &str {
    let parts = mark.split_at_checked("-2026-12-22T20-15-03.000".len());
    parts.filter(|(_, reason)| REASONS.contains(reason)).map_or(mark, |(time, _)| time)
}

/// An address, as in `-192.168.1.10`, or a port, as in `-8080-2026-12-22`, may be part of another log's name.
fn is_only_a_time(mark: &str) -> bool {
    let numbers =
        Vec::from_iter(mark.split(|character: char| !character.is_ascii_digit()).filter(|digits| !digits.is_empty()));
    numbers.iter().any(|number| number.len() >= "2026".len())
        && !matches!(numbers[..], [number, date, ..] if number.len() <= "65535".len() && date.len() >= "2026".len() && date.starts_with("20"))
}

fn is_compressed_name(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "gz" || extension == "zst")
}

/// What the name of a file says about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Name {
    /// Rotation gives it: `access.log.1`, `access.log-20261222.gz`, `access-2026-12-22T20-15-03.000-size.log`.
    Rotated,
    /// Rotation may give it, but it may be the log of another process: `access-2.log`, `access.log.3.old`. With a hash of the name
    /// without its digits.
    Similar(u64),
    Other,
}

impl Name {
    fn among(logs: &[PathBuf], path: &Path) -> Name {
        let beside = logs.iter().filter(|log| log.parent() == path.parent());
        beside.map(|log| Name::of(log, path)).find(|name| *name != Name::Other).unwrap_or(Name::Other)
    }

    fn of(log: &Path, path: &Path) -> Name {
        let plain = if is_compressed_name(path) { path.with_extension("") } else { path.to_owned() };
        let (Some(log), Some(name)) = (log.file_name(), plain.file_name()) else { return Name::Other };
        let (log, name) = (log.to_string_lossy(), name.to_string_lossy());
        let is_mark = |mark: &str, digits_min: usize| {
            mark.starts_with(['.', '-', '_'])
                && mark.bytes().all(|byte| byte.is_ascii_digit() || b".-_T".contains(&byte))
                && mark.bytes().filter(u8::is_ascii_digit).count() >= digits_min
        };
        let (stem, extension) = log.split_at(log.rfind('.').unwrap_or(log.len()));
        match name.strip_prefix(stem).and_then(|rest| rest.strip_suffix(extension)) {
            _ if name.strip_prefix(&*log).is_some_and(|mark| is_mark(mark, 1)) => Name::Rotated,
            Some(mark) if is_mark(without_reason(mark), 8) && is_only_a_time(mark) => Name::Rotated,
            _ if name != log && name.contains(stem) && name.contains(extension) => {
                Name::Similar(xxh3_64(name.replace(char::is_numeric, "").as_bytes()))
            }
            _ => Name::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_logs_are_not_taken_for_rotated_ones() {
        let is = |name: &str| Name::of(Path::new("/l/access.log"), &Path::new("/l").join(name)) == Name::Rotated;
        for name in [
            "access-2026-12-22T20-15-03.000-size.log.gz",
            "access.log.1",
            "access.log.2.gz",
            "access.log-20261222.zst",
            "access-2026-12-22T20-15-03.000.log",
        ] {
            assert!(is(name), "{name}");
        }
        for name in [
            "access.log",
            "access.log.gz",
            "access-2.log",
            "access.log.rejected-1",
            "access.log2",
            "error.log.1",
            "access-8080-2026-12-22T20-15-03.000.log",
            "access_2-20261222.log",
            "access-192.168.1.10.log",
            "access-8080-2026-12-22T20-15-03.000-size.log.gz",
        ] {
            assert!(!is(name), "{name}");
        }
    }
}
