//! A data directory with entries of other programs, which the node may not even read.

use crate::small_disk::without_privileges;
use crate::support::{Node, event, eventually, hourmark};
use std::fs::{self, DirBuilder, OpenOptions};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};

#[test]
fn unreadable_entries_in_any_directory_do_no_harm_and_are_kept() {
    without_privileges("foreign_files::unreadable_entries_in_any_directory_do_no_harm_and_are_kept", |root| {
        let data = root.join("n1");
        let directories = ["", "log", "segments", "events", "incoming", "rollups", "rollups/blobs"];
        for directory in directories.map(|name| data.join(name)) {
            fs::create_dir_all(&directory).unwrap();
            DirBuilder::new().mode(0o0).create(directory.join("lost+found")).unwrap();
            OpenOptions::new().write(true).create_new(true).mode(0o0).open(directory.join(".keep")).unwrap();
            assert!(fs::read_dir(directory.join("lost+found")).is_err());
        }
        let unreadable =
            |name| OpenOptions::new().write(true).create_new(true).mode(0o0).open(data.join(name)).unwrap();
        unreadable("log/hourmark.log");
        let mut node = Node::new(root, "n1", None, &["--write-out-interval", "1s"]);
        node.start();
        node.post_surely("test", 0, &["kept", "erased"].map(|app| event(app, "2026-03-01T10:15:03Z", "1")).concat());
        assert!(node.metric("disk_free_bytes") > Some(0.0));
        assert!(node.signal("TERM").success());
        unreadable("rollups/snap.tar");
        let backup =
            hourmark(&["backup", "--from-data-dir", data.to_str().unwrap(), root.join("backup").to_str().unwrap()]);
        assert!(backup.status.success(), "{backup:?}");

        // A scrub measures the free space, and replaces the directory of the row store.
        node.start();
        node.run(0, "erase erased --yes");
        eventually("the scrub", || node.told().contains("has been scrubbed").then_some(()));
        assert_eq!(node.query("/v1/apps/kept/summary")["count"], 1);
        assert!(data.join("rollups.foreign-1/foreign-1.snap.tar").exists());
        for directory in directories.map(|name| data.join(name.replace("rollups", "rollups.foreign-1"))) {
            fs::remove_dir(directory.join("lost+found")).unwrap();
            fs::remove_file(directory.join(".keep")).unwrap();
        }
    });
}
