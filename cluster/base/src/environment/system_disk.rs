//! The operating system's files. Every error names its path.

use super::direct::{DirectFile, Pool};
use super::disk::{Access, Disk, DiskUsage, File};
use super::lock::lock;
use super::named_file::NamedFile;
use super::path_error::at_path;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

/// The file that a process locks in order to own the directory.
const LOCK: &str = "lock";

/// Files of the operating system under one directory.
#[derive(Debug)]
pub struct SystemDisk {
    root: PathBuf,
    lock: std::sync::Mutex<Option<std::fs::File>>,
    pool: Pool,
}

impl SystemDisk {
    /// The directory `root`, created durably if it is missing.
    pub fn new(root: impl Into<PathBuf>) -> io::Result<SystemDisk> {
        let root = root.into();
        let missing: Vec<PathBuf> = root.ancestors().take_while(|path| !path.exists()).map(Path::to_owned).collect();
        at_path(&root, std::fs::create_dir_all)?;
        for parent in missing.iter().filter_map(|created| created.parent()) {
            let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
            at_path(parent, sync_directory)?;
        }
        Ok(SystemDisk { root, lock: std::sync::Mutex::default(), pool: Pool::default() })
    }

    fn open_with(&self, path: &Path, access: Access, options: &mut std::fs::OpenOptions) -> io::Result<Box<dyn File>> {
        let path = self.root.join(path);
        let file = at_path(&path, |path| options.read(true).write(true).open(path))?;
        let file: Box<dyn File> = match access {
            Access::Cached => Box::new(file),
            Access::Direct => {
                overwrite_in_place(&file);
                at_path(&path, |path| DirectFile::open(file, path, &self.pool))?
            }
        };
        Ok(Box::new(NamedFile { file, path }))
    }
}

impl Disk for SystemDisk {
    fn create_directory(&self, path: &Path) -> io::Result<()> {
        at_path(&self.root.join(path), std::fs::create_dir_all)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn File>> {
        self.open_with(path, access, &mut std::fs::OpenOptions::new())
    }

    fn create(&self, path: &Path, access: Access) -> io::Result<Box<dyn File>> {
        self.open_with(path, access, std::fs::OpenOptions::new().create_new(true))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        at_path(&self.root.join(directory), list_files)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        at_path(&self.root.join(from), |from| std::fs::rename(from, self.root.join(to)))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        at_path(&self.root.join(path), std::fs::remove_file)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        at_path(&self.root.join(directory), sync_directory)
    }

    fn usage(&self) -> io::Result<DiskUsage> {
        Ok(DiskUsage { used_bytes: directory_bytes(&self.root), free_bytes: self.free_bytes()? })
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let system = at_path(&self.root, |root| Ok(rustix::fs::statvfs(root)?))?;
        Ok(system.f_bavail.saturating_mul(system.f_frsize))
    }

    fn birth(&self, path: &Path) -> io::Result<Option<u64>> {
        at_path(&self.root.join(path), birth)
    }

    fn lock(&self) -> io::Result<()> {
        at_path(&self.root.join(LOCK), |path| {
            let file = std::fs::OpenOptions::new().create(true).truncate(false).write(true).open(path)?;
            file.try_lock()?;
            *lock(&self.lock) = Some(file);
            Ok(())
        })
    }
}

fn list_files(directory: &Path) -> io::Result<Vec<String>> {
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    names.sort_unstable();
    Ok(names)
}

fn sync_directory(directory: &Path) -> io::Result<()> {
    std::fs::File::open(directory)?.sync_all()
}

/// When a file was created, in ns since 1970; `None` where the system does not say.
///
/// This calls `statx` directly, because the standard library reports the time on Linux only with glibc, and releases are built with musl.
#[cfg(target_os = "linux")]
pub fn birth(path: &Path) -> io::Result<Option<u64>> {
    use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
    let found = match statx(CWD, path, AtFlags::empty(), StatxFlags::BTIME) {
        Err(rustix::io::Errno::NOSYS) => return Ok(None),
        found => found?,
    };
    let is_known = found.stx_mask & StatxFlags::BTIME.bits() != 0;
    let seconds = u64::try_from(found.stx_btime.tv_sec).ok().filter(|_| is_known);
    Ok(seconds.and_then(|seconds| seconds.checked_mul(1_000_000_000)?.checked_add(found.stx_btime.tv_nsec.into())))
}

/// When a file was created, in ns since 1970; `None` where the system does not say.
#[cfg(not(target_os = "linux"))]
#[allow(clippy::disallowed_methods, reason = "it does not depend on the C library here")]
pub fn birth(path: &Path) -> io::Result<Option<u64>> {
    let created = std::fs::metadata(path)?.created();
    let since_epoch = created.ok().and_then(|created| created.duration_since(std::time::UNIX_EPOCH).ok());
    Ok(since_epoch.and_then(|since_epoch| u64::try_from(since_epoch.as_nanos()).ok()))
}

/// Asks btrfs to overwrite a file in place, which works only while the file is empty. With copy-on-write, a full disk could not even accept
/// writes over old entries. Other file systems overwrite in place anyway, or reject the request.
#[cfg(target_os = "linux")]
fn overwrite_in_place(file: &std::fs::File) {
    use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};
    let set = ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
    if let Err(error) = set {
        tracing::trace!(%error, "cannot tell whether the file system overwrites in place");
    }
}

#[cfg(not(target_os = "linux"))]
fn overwrite_in_place(_: &std::fs::File) {}

/// Describes the file system of a directory, if that file system loses its data when the machine or the container stops.
#[cfg(target_os = "linux")]
pub fn volatile_file_system(directory: &Path) -> Option<&'static str> {
    const TMPFS: u64 = 0x0102_1994;
    const RAMFS: u64 = 0x8584_58f6;
    const OVERLAY: u64 = 0x794c_7630;
    match u64::try_from(rustix::fs::statfs(directory).ok()?.f_type).ok()? {
        TMPFS | RAMFS => Some("memory (tmpfs)"),
        OVERLAY => Some("a container's writable layer (overlay)"),
        _ => None,
    }
}

/// Describes the file system of a directory, if that file system is known to lose its data.
#[cfg(not(target_os = "linux"))]
pub fn volatile_file_system(_: &Path) -> Option<&'static str> {
    None
}

/// A limit of open files that is accepted by every system with a larger or infinite maximum.
const OPEN_FILES: u64 = 10_240;

/// Raises this process's limit of open files to the maximum that the system allows. A log has two descriptors for each segment, and the
/// usual limit is 1,024, or 256 on macOS. If raising the limit fails, the usual limit stays.
///
/// Returns how many files the process may now open.
pub fn allow_many_open_files() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let raise = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum: limit.maximum });
    // macOS reports an infinite maximum, but rejects a limit above `OPEN_FILES`.
    let many = limit.current.map(|files| files.max(OPEN_FILES));
    if let Err(error) = raise(limit.maximum).or_else(|_| raise(many)) {
        tracing::debug!(%error, "cannot raise the limit of open files");
    }
    let current = getrlimit(Resource::Nofile).current;
    current.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX)
}

/// Makes the files and directories that this process creates from now on accessible to its user only. This goes through the umask,
/// because sled creates files of its own.
pub fn create_private_files() {
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}

/// Returns the allocated bytes of all files under a directory. An unreadable file does not count, because it was removed in the meantime or
/// belongs to someone else, like `lost+found`.
fn directory_bytes(directory: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let mut total = 0;
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => total += directory_bytes(&entry.path()),
            Ok(metadata) => total += metadata.blocks() * 512,
            Err(_) => {}
        }
    }
    total
}

impl File for std::fs::File {
    fn len(&self) -> io::Result<u64> {
        self.metadata().map(|metadata| metadata.len())
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        std::os::unix::fs::FileExt::read_exact_at(self, buffer, position)
    }

    fn write_at(&self, mut slices: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        use std::io::{Seek, Write};
        let mut file = self;
        file.seek(io::SeekFrom::Start(position))?;
        while !slices.is_empty() {
            let count = slices.len().min(1024);
            match file.write_vectored(&slices[..count]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => IoSlice::advance_slices(&mut slices, written),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        std::fs::File::set_len(self, length)
    }

    #[cfg(any(target_os = "linux", target_vendor = "apple"))]
    fn reserve(&self, length: u64) -> io::Result<()> {
        use rustix::fs::{FallocateFlags, fallocate};
        Ok(rustix::io::retry_on_intr(|| fallocate(self, FallocateFlags::empty(), 0, length))?)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn reread(&self) -> io::Result<()> {
        self.sync_data()?;
        rustix::fs::fadvise(self, 0, None, rustix::fs::Advice::DontNeed)?;
        Ok(())
    }

    #[cfg(not(target_os = "linux"))]
    fn reread(&self) -> io::Result<()> {
        self.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_their_path_and_keep_their_kind_and_number() {
        let root = tempfile::tempdir().unwrap();
        let disk = SystemDisk::new(root.path()).unwrap();
        let file = disk.create("file".as_ref(), Access::Cached).unwrap();
        let path = Path::new("file/below");
        for error in [
            disk.create_directory(path).err(),
            disk.open(path, Access::Direct).err(),
            disk.create(path, Access::Cached).err(),
            disk.list(path).err(),
            disk.rename(path, "other".as_ref()).err(),
            disk.remove(path).err(),
            disk.sync_directory(path).err(),
            disk.birth(path).err(),
        ]
        .map(Option::unwrap)
        {
            assert!(error.to_string().contains("/file/below: "), "{error}");
            assert_eq!(error.kind(), io::ErrorKind::NotADirectory);
            assert_eq!(crate::environment::os_error(&error), Some(rustix::io::Errno::NOTDIR.raw_os_error()));
        }
        assert!(file.read_at(&mut [0], 0).unwrap_err().to_string().contains("/file: "));
    }

    #[test]
    fn a_process_may_open_what_the_system_allows() {
        let files = allow_many_open_files();
        let limit = getrlimit(Resource::Nofile);
        let is_many = limit.current.is_none_or(|files| files >= OPEN_FILES);
        assert!(limit.current == limit.maximum || (cfg!(not(target_os = "linux")) && is_many));
        assert_eq!(limit.current.unwrap_or(u64::MAX), files as u64);
    }
}
