//! A segment: the pages of one bucket, in a file, in a row or in memory. All calls block.
//!
//! The file `segments/<partition>-<number>.segment` has the pages, an index, and the length of the index (4 bytes, little endian). The
//! index is a sealed layout (version 1, CRC32C) of:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | bucket | 5 | see [`Bucket::to_bytes`] |
//! | number | varint | as in the name of the file |
//! | pages | the rest | for each page its length (varint) and its first key (length, bytes) |

use super::cache::Caches;
use crate::error::Error;
use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::{Access, Disk, File, lock, os_error, with_path};
use hourmark_model::format;
use hourmark_model::format::codec::{self, put_bytes, put_varint};
use hourmark_model::segment::{Bucket, Checksum, Chunk, PageReader, PageWriter, SeriesKey};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

/// The directory of the segments, in the node's data directory.
pub const SEGMENTS_DIRECTORY: &str = "segments";

const LAYOUT: &str = "index of a segment";
const VERSION: u8 = 1;
const TRAILER_BYTES: u64 = 4;

/// The error number of a bad sector, on Linux and macOS. `io::ErrorKind` has no variant for this error.
const EIO: i32 = 5;

/// Up to this size, which is one disk block, a flush stores the routes of a day in the day's row. An import of a sparse history would
/// otherwise create and sync a file for each of thousands of days. Minutes need no such rule, because they are kept for only a few days.
const ROW_BYTES_MAX: usize = 4 << 10;

/// The first key of each page, and where the page ends.
type Index = Vec<(Box<[u8]>, u64)>;

/// What a set of [`Files`] contains.
#[derive(Clone, Copy)]
pub enum Content {
    Segments,
    Events,
}

impl Content {
    fn directory(self) -> &'static Path {
        Path::new(match self {
            Content::Segments => SEGMENTS_DIRECTORY,
            Content::Events => "events",
        })
    }

    fn extension(self) -> &'static str {
        match self {
            Content::Segments => ".segment",
            Content::Events => ".events",
        }
    }
}

/// The numbered files of a partition. Cheap to clone.
#[derive(Clone)]
pub struct Files {
    disk: Arc<dyn Disk>,
    partition: PartitionId,
    content: Content,
    next_number: Arc<AtomicU64>,
    /// The damage that reads have found, by the number of the file.
    damage: Arc<Mutex<BTreeMap<u64, String>>>,
    caches: Arc<Caches>,
    /// Whether new files have uncompressed exemplars, like the files of releases before 0.7.0.
    #[cfg(test)]
    pub writes_plain_pages: Arc<AtomicBool>,
}

/// Begins the pages of a bucket.
pub fn page_writer(bucket: Bucket) -> PageWriter {
    if bucket.has_exemplars() { PageWriter::compressing() } else { PageWriter::default() }
}

/// The pages of one bucket, with ascending keys.
pub struct Segment {
    files: Files,
    /// Identifies the segment in the [`Caches`].
    id: u64,
    index: Index,
    location: Location,
    /// Whether the segment is known to have no instances that could expire.
    pub lacks_instances: AtomicBool,
    /// The checksum of the segment's cells. It is set once all cells have been read.
    pub checksum: OnceLock<Checksum>,
}

/// Where the pages of a segment are.
pub enum Location {
    /// In memory, in the form in which a checkpoint delivered the pages.
    Run(Vec<Bytes>),
    /// In memory, and in the row of their bucket.
    Row(Vec<Bytes>),
    /// In the file with this number. The file is opened for each read, because a long history has more files than a process may keep open.
    File(u64),
}

/// Writes a segment file. Dropping an unfinished writer removes the file.
pub struct SegmentWriter {
    files: Files,
    bucket: Bucket,
    pages: PageWriter,
    index: Index,
    /// Created with the first page.
    file: Option<(u64, Box<dyn File>)>,
}

impl Files {
    /// Returns the file set of a partition, and the numbers of the files that exist.
    pub fn open(disk: &Arc<dyn Disk>, partition: PartitionId, content: Content) -> io::Result<(Files, Vec<u64>)> {
        let prefix = format!("{}-", partition.0);
        let number_of =
            |name: &String| name.strip_prefix(&prefix)?.strip_suffix(content.extension())?.parse::<u64>().ok();
        let numbers: Vec<u64> = disk.list(content.directory())?.iter().filter_map(number_of).collect();
        let next_number = Arc::new(AtomicU64::new(numbers.iter().max().map_or(1, |last| last.saturating_add(1))));
        Ok((
            Files {
                disk: Arc::clone(disk),
                partition,
                content,
                next_number,
                damage: Arc::default(),
                caches: Arc::default(),
                #[cfg(test)]
                writes_plain_pages: Arc::default(),
            },
            numbers,
        ))
    }

    /// Reads the index of a file.
    pub fn load(&self, bucket: Bucket, number: u64) -> Result<Segment, Error> {
        let length = self.reading(number, |file| file.len())?;
        let trailer_at = length.checked_sub(TRAILER_BYTES).ok_or_else(|| self.damaged(number, "it is truncated"))?;
        let trailer = self.read(number, trailer_at, length)?;
        let index_bytes = u32::from_le_bytes(*trailer.first_chunk().expect("the trailer was read"));
        let index_at = trailer_at.checked_sub(index_bytes.into());
        let index_at = index_at.ok_or_else(|| self.damaged(number, "it has no index"))?;
        let index = decode_index(&self.read(number, index_at, trailer_at)?, bucket, number, index_at);
        let index = index.map_err(|error| self.damaged(number, error))?;
        Ok(self.segment(index, Location::File(number)))
    }

    /// Like [`Files::load`], but also checks every page. Reads from the disk, because the page cache could hide damage.
    pub fn check(&self, bucket: Bucket, number: u64) -> Result<Segment, Error> {
        self.bypass_cache(number)?;
        let segment = self.load(bucket, number)?;
        (0..segment.pages()).try_for_each(|page| segment.read(page).map(drop))?;
        self.note_intact(number);
        Ok(segment)
    }

    /// Notes that a file has passed a check.
    pub fn note_intact(&self, number: u64) {
        lock(&self.damage).remove(&number);
    }

    /// Returns a message for each file in which a read has found damage, until the file passes a check or is removed.
    pub fn damage(&self) -> Vec<String> {
        lock(&self.damage).values().cloned().collect()
    }

    /// Returns the message of [`Files::damage`] for one file.
    pub fn damage_of(&self, number: u64) -> Option<String> {
        lock(&self.damage).get(&number).cloned()
    }

    /// Makes the next reads of a file come from the disk.
    pub fn bypass_cache(&self, number: u64) -> Result<(), Error> {
        self.reading(number, |file| file.reread())
    }

    /// Prevents new files from reusing the number of a listed file, even if that file is missing.
    pub fn reserve(&self, number: u64) {
        self.next_number.fetch_max(number + 1, Ordering::Relaxed);
    }

    /// Creates the directory of the files if it is missing; durable on return.
    pub fn create_directory(&self) -> io::Result<()> {
        self.disk.create_directory(self.content.directory())?;
        self.disk.sync_directory(Path::new("")).map_err(fatal)
    }

    /// Removes files; durable on return.
    pub fn remove_all(&self, numbers: &[u64]) -> io::Result<()> {
        if numbers.is_empty() {
            return Ok(());
        }
        numbers.iter().try_for_each(|number| self.remove(*number))?;
        match self.disk.sync_directory(self.content.directory()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(fatal(error)),
            _ => Ok(()),
        }
    }

    /// Returns a run of checked pages.
    pub fn run(&self, pages: Vec<Bytes>) -> Segment {
        self.segment(index_of(&pages), Location::Run(pages))
    }

    /// Returns a segment of checked pages that is stored in its bucket's row.
    pub fn in_row(&self, pages: Vec<Bytes>) -> Segment {
        self.segment(index_of(&pages), Location::Row(pages))
    }

    /// Returns a placeholder segment for an unlisted file, so that the file can be removed like any other.
    pub fn unlisted(&self, number: u64) -> Segment {
        self.segment(Vec::new(), Location::File(number))
    }

    /// Begins a file.
    pub fn writer(&self, bucket: Bucket) -> SegmentWriter {
        let pages = page_writer(bucket);
        #[cfg(test)]
        let pages = if self.writes_plain_pages.load(Ordering::Relaxed) { PageWriter::default() } else { pages };
        SegmentWriter { files: self.clone(), bucket, pages, index: Vec::new(), file: None }
    }

    /// Writes the pages of a run as a file, and syncs the file, but not its name.
    pub fn write_run(&self, bucket: Bucket, pages: &[Bytes]) -> io::Result<Option<Segment>> {
        let mut writer = self.writer(bucket);
        writer.write(pages)?;
        writer.finish()
    }

    /// Removes a file, if it exists.
    pub fn remove(&self, number: u64) -> io::Result<()> {
        lock(&self.damage).remove(&number);
        match self.disk.remove(&self.path(number)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// Makes the names of new files and the removal of others durable. An error is fatal, even if the disk is full.
    pub fn sync(&self) -> io::Result<()> {
        self.disk.sync_directory(self.content.directory()).map_err(fatal)
    }

    fn segment(&self, index: Index, location: Location) -> Segment {
        Segment {
            files: self.clone(),
            id: self.caches.next_id(),
            index,
            location,
            lacks_instances: AtomicBool::new(false),
            checksum: OnceLock::new(),
        }
    }

    /// Creates an empty file with a new number.
    pub fn create(&self) -> io::Result<(u64, Box<dyn File>)> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.disk.create(&self.path(number), Access::Cached).map(|file| (number, file))
    }

    /// Reads a range of a file.
    pub fn read(&self, number: u64, start: u64, end: u64) -> Result<Vec<u8>, Error> {
        let mut bytes = vec![0; (end - start) as usize];
        self.reading(number, |file| file.read_at(&mut bytes, start))?;
        Ok(bytes)
    }

    fn reading<T>(&self, number: u64, read: impl FnOnce(&dyn File) -> io::Result<T>) -> Result<T, Error> {
        let file = self.disk.open(&self.path(number), Access::Cached);
        file.and_then(|file| read(&*file)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => self.damaged(number, "it is missing"),
            io::ErrorKind::UnexpectedEof => self.damaged(number, "it is truncated"),
            _ if os_error(&error) == Some(EIO) => self.damaged(number, error),
            _ => Error::Rows(with_path(error, &self.path(number))),
        })
    }

    /// Notes that a file is damaged, and returns the error. The error has the first message that was recorded for the file.
    pub fn damaged(&self, number: u64, source: impl Display) -> Error {
        let describe = || {
            let damage = format!("file {}: {source}", self.path(number).display());
            match self.content {
                Content::Segments => tracing::error!(partition = self.partition.0, damage, "a segment file is corrupt"),
                Content::Events => tracing::error!(partition = self.partition.0, damage, "a file of events is corrupt"),
            }
            damage
        };
        let what = lock(&self.damage).entry(number).or_insert_with(describe).clone();
        Error::Damaged { partition: self.partition, what }
    }

    fn path(&self, number: u64) -> PathBuf {
        self.content.directory().join(format!("{}-{number}{}", self.partition.0, self.content.extension()))
    }
}

/// Creates the directory of the segments; durable on return.
pub fn create_directory(disk: &dyn Disk) -> io::Result<()> {
    disk.create_directory(Path::new(SEGMENTS_DIRECTORY))?;
    disk.sync_directory(Path::new(""))
}

impl Segment {
    /// Returns where the segment's pages are.
    pub fn location(&self) -> &Location {
        &self.location
    }

    /// Returns the number of the segment's file, if there is a file.
    pub fn number(&self) -> Option<u64> {
        if let Location::File(number) = self.location { Some(number) } else { None }
    }

    /// Returns whether a read has found damage in the segment's file.
    pub fn is_damaged(&self) -> bool {
        self.number().is_some_and(|number| lock(&self.files.damage).contains_key(&number))
    }

    /// Returns the partition's caches, and the segment's ID in them.
    pub fn caches(&self) -> (&Caches, u64) {
        (&self.files.caches, self.id)
    }

    /// Returns the total size of the pages.
    pub fn bytes(&self) -> u64 {
        self.index.last().map_or(0, |(_, end)| *end)
    }

    /// Returns the number of pages.
    pub fn pages(&self) -> usize {
        self.index.len()
    }

    /// Returns the key that a page begins with; `None` after the last page.
    #[inline]
    pub fn first_key(&self, page: usize) -> Option<&[u8]> {
        self.index.get(page).map(|(key, _)| &**key)
    }

    /// Returns the only page that can contain a key.
    pub fn page_of(&self, key: &[u8]) -> usize {
        self.index.partition_point(|(first, _)| **first <= *key).saturating_sub(1)
    }

    /// Reads and checks a page.
    pub fn read(&self, page: usize) -> Result<PageReader, Error> {
        let start = page.checked_sub(1).map_or(0, |before| self.index[before].1);
        let bytes = match &self.location {
            Location::Run(pages) | Location::Row(pages) => pages[page].clone(),
            Location::File(number) => self.files.read(*number, start, self.index[page].1)?.into(),
        };
        let reader = PageReader::new(bytes).map_err(|error| self.damaged(error))?;
        if Some(reader.key().0) == self.first_key(page) { Ok(reader) } else { Err(self.damaged("a page is misplaced")) }
    }

    /// Returns the error for unreadable bytes in the segment.
    pub fn damaged(&self, source: impl Display) -> Error {
        match self.location {
            Location::File(number) => self.files.damaged(number, source),
            Location::Row(_) => Error::Damaged { partition: self.files.partition, what: format!("routes: {source}") },
            Location::Run(_) => Error::Broken { partition: self.files.partition, what: format!("a run: {source}") },
        }
    }
}

impl SegmentWriter {
    /// Adds an entry after all others.
    pub fn push(&mut self, key: SeriesKey<'_>, chunk: Chunk<'_>) {
        self.pages.push(key, chunk);
    }

    /// Returns whether a page has been written to the disk.
    pub fn has_written(&self) -> bool {
        self.file.is_some()
    }

    /// Writes the pages that are full, to free their memory.
    pub fn write_full(&mut self) -> io::Result<()> {
        let pages = self.pages.take_full();
        self.write(&pages)
    }

    /// Like [`SegmentWriter::finish`], but keeps the routes of a small day for the day's row instead of creating a file.
    pub fn finish_in_row_if_small(mut self) -> io::Result<Option<Segment>> {
        let pages = self.pages.take_all();
        let is_small = self.file.is_none() && (1..=ROW_BYTES_MAX).contains(&pages.iter().map(Bytes::len).sum());
        if is_small && matches!(self.bucket, Bucket::Day(_)) {
            return Ok(Some(self.files.in_row(pages)));
        }
        self.write(&pages)?;
        self.finish()
    }

    /// Writes the rest and syncs the file, but not its name. Returns `None` if there are no entries.
    pub fn finish(mut self) -> io::Result<Option<Segment>> {
        let pages = self.pages.take_all();
        self.write(&pages)?;
        let Some((number, file)) = &self.file else { return Ok(None) };
        let index = encode_index(&self.index, self.bucket, *number);
        let trailer = u32::try_from(index.len()).expect("an index is far smaller than its pages").to_le_bytes();
        file.write_at(&mut [IoSlice::new(&index), IoSlice::new(&trailer)], self.end())?;
        file.sync().map_err(fatal)?;
        let location = Location::File(*number);
        self.file = None;
        Ok(Some(self.files.segment(std::mem::take(&mut self.index), location)))
    }

    fn write(&mut self, pages: &[Bytes]) -> io::Result<()> {
        if pages.is_empty() {
            return Ok(());
        }
        if self.file.is_none() {
            self.file = Some(self.files.create()?);
        }
        let (_, file) = self.file.as_ref().expect("it was just created");
        file.write_at(&mut [IoSlice::new(&pages.concat())], self.end())?;
        pages.iter().for_each(|page| add_to_index(&mut self.index, page));
        Ok(())
    }

    fn end(&self) -> u64 {
        self.index.last().map_or(0, |(_, end)| *end)
    }
}

impl Drop for SegmentWriter {
    fn drop(&mut self) {
        if let Some((number, _)) = self.file.take() {
            // If this fails, the next start finds that no list has the file.
            let _ = self.files.remove(number);
        }
    }
}

fn index_of(pages: &[Bytes]) -> Index {
    let mut index = Vec::with_capacity(pages.len());
    pages.iter().for_each(|page| add_to_index(&mut index, page));
    index
}

fn add_to_index(index: &mut Index, page: &Bytes) {
    let first = PageReader::first_key(page).expect("the page was written or checked here");
    index.push((first.0.into(), index.last().map_or(0, |(_, end)| *end) + page.len() as u64));
}

fn encode_index(index: &[(Box<[u8]>, u64)], bucket: Bucket, number: u64) -> Bytes {
    let mut out = codec::begin(VERSION);
    out.extend_from_slice(&bucket.to_bytes());
    put_varint(&mut out, number.into());
    let mut start = 0;
    for (key, end) in index {
        put_varint(&mut out, (end - start).into());
        put_bytes(&mut out, key);
        start = *end;
    }
    codec::seal(out)
}

fn decode_index(bytes: &[u8], bucket: Bucket, number: u64, pages_end: u64) -> Result<Index, format::Error> {
    let mut reader = codec::open(LAYOUT, VERSION, bytes)?;
    if reader.take(Bucket::BYTES)? != bucket.to_bytes() || reader.varint()? != number {
        return Err(reader.invalid("name"));
    }
    let (mut index, mut end) = (Vec::new(), 0u64);
    while reader.remaining() > 0 {
        end = end.saturating_add(reader.varint()?);
        index.push((reader.bytes()?.into(), end));
    }
    if end == pages_end { Ok(index) } else { Err(reader.invalid("length")) }
}

/// Makes the error of a sync fatal, unless too many files were open. A repeated sync may succeed although data was lost, so the error must
/// not look temporary.
pub fn fatal(error: io::Error) -> io::Error {
    if cluster_base::environment::has_too_many_files(&error) { error } else { io::Error::other(error) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::environment::Environment;

    #[tokio::test]
    async fn a_bad_sector_is_damage_but_a_missing_permission_is_not() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Environment::system(directory.path()).unwrap().disk;
        create_directory(&*disk).unwrap();
        let (files, _) = Files::open(&disk, PartitionId(0), Content::Segments).unwrap();
        let (number, _) = files.create().unwrap();
        for (error, damaged) in [(io::ErrorKind::PermissionDenied.into(), 0), (io::Error::from_raw_os_error(EIO), 1)] {
            assert!(files.reading::<()>(number, |_| Err(error)).is_err());
            assert_eq!(files.damage().len(), damaged);
        }
    }
}
