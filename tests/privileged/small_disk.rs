//! A small file system that a test can fill, and a directory in which even root has no privileges.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Passes the mount point to the process that runs inside the namespace.
const MOUNT_POINT: &str = "HOURMARK_TEST_SMALL_DISK";

/// Runs `body` with the path of a private file system of `size`, such as `64m`.
///
/// The file system exists only in a new mount namespace, so the test binary starts itself there to run the test named `test`.
pub fn on_small_disk(test: &str, size: &str, body: impl FnOnce(&Path)) {
    let mount = format!("mount -t tmpfs -o size={size} none \"${MOUNT_POINT}\"");
    in_namespace(test, &["--map-root-user", "--mount"], &mount, body);
}

/// Like [`on_small_disk`] with an ordinary directory, and as a user for whom permissions apply.
pub fn without_privileges(test: &str, body: impl FnOnce(&Path)) {
    in_namespace(test, &["--map-user=1000", "--map-group=1000"], "true", body);
}

pub fn in_namespace(test: &str, flags: &[&str], setup: &str, body: impl FnOnce(&Path)) {
    if let Some(disk) = std::env::var_os(MOUNT_POINT) {
        return body(&PathBuf::from(disk));
    }
    let disk = tempfile::tempdir().unwrap();
    let script = format!("{setup} && exec \"$0\" --exact {test}");
    let mut command = Command::new("unshare");
    command.arg("--user").args(flags).args(["sh", "-c", &script]);
    command.arg(std::env::current_exe().unwrap()).env(MOUNT_POINT, disk.path());
    let output = command.output().expect("`unshare` is installed");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    // A wrong test name would run nothing and still succeed.
    assert!(output.status.success() && stdout.contains(" 1 passed"), "{stdout}{stderr}");
}

/// Returns the size of the files in a directory.
pub fn bytes_in(directory: &Path) -> u64 {
    directory.read_dir().unwrap().filter_map(|entry| entry.ok()?.metadata().ok()).map(|file| file.len()).sum()
}

/// Writes to a new file until the disk is full.
pub fn fill(path: &Path) -> File {
    let mut file = File::create(path).unwrap();
    while file.write_all(&[1; 4096]).is_ok() {}
    file
}
