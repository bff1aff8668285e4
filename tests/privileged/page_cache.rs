//! The row store does not trust the page cache when it opens.

use hourmark_store::rows::RowStore as _;
use hourmark_store::rows::sled::SledRows;
use std::fs;
use std::path::{Path, PathBuf};

const CACHE_BYTES: u64 = 32 << 20;

const UNKNOWN_BYTES: usize = 1 << 20;

/// Bytes that this thread has had read from disks, as the kernel counts them; `None` where it does not.
fn bytes_from_disks() -> Option<u64> {
    let counters = fs::read_to_string("/proc/thread-self/io").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("read_bytes: ")).and_then(|count| count.parse().ok())
}

/// Whether `work` has [`UNKNOWN_BYTES`] read from the disk.
fn reads_from_disk(work: impl FnOnce()) -> bool {
    let before = bytes_from_disks();
    work();
    before.zip(bytes_from_disks()).is_some_and(|(before, after)| after - before >= UNKNOWN_BYTES as u64)
}

/// Whether reading a file of [`UNKNOWN_BYTES`] takes all of it from the disk. (A read that must not wait tells less:
/// the kernel starts to read ahead for it, and may be done before it looks.)
fn is_read_from_disk(path: &Path) -> bool {
    reads_from_disk(|| assert_eq!(fs::read(path).unwrap(), vec![7; UNKNOWN_BYTES]))
}

#[test]
fn what_an_earlier_process_left_in_memory_is_read_from_the_disk_again() {
    let parent = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let written = |path: PathBuf| {
        fs::write(&path, vec![7; UNKNOWN_BYTES]).unwrap();
        path
    };
    let probe = written(parent.path().join("probe"));
    let file = fs::File::open(&probe).unwrap();
    file.sync_all().unwrap();
    rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    assert!(is_read_from_disk(&probe), "the target directory is in memory, or the kernel does not count reads");
    let path = parent.path().join("rollups");
    SledRows::open(&path, 0, CACHE_BYTES).unwrap().close().unwrap();
    // sled reads its own files while it opens; a blob that it does not use shows what is read before.
    let unknown = written(path.join("blobs/1"));
    assert!(!is_read_from_disk(&unknown));
    assert!(reads_from_disk(|| SledRows::open(&path, 0, CACHE_BYTES).unwrap().close().unwrap()));
}
