//! A data directory of release 0.1.0, with that release's answers. `tests/golden/data_directory.py` has made it.

use crate::support::{Node, eventually, hourmark};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::File;
use std::process::{Command, Stdio};

#[test]
fn a_directory_of_the_first_release_opens_with_every_answer_equal() {
    let directory = tempfile::tempdir().unwrap();
    let archive = File::open(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/data-0.1.0.tar.zst")).unwrap();
    let mut tar = Command::new("tar").arg("-xC").arg(directory.path()).stdin(Stdio::piped()).spawn().unwrap();
    zstd::stream::copy_decode(archive, tar.stdin.take().unwrap()).unwrap();
    assert!(tar.wait().unwrap().success());
    let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap();
    let answers: BTreeMap<String, Value> = serde_json::from_str(&read("answers.json")).unwrap();
    assert!(answers.len() > 20);

    let mut node = Node::moved(&directory.path().join("data"));
    for _ in 0..2 {
        node.start();
        for (path, expected) in &answers {
            let answer = eventually(path, || node.get(path).filter(|answer| answer.status != 503));
            assert_eq!(answer.body, *expected, "{path}");
        }
        assert_eq!(node.post_surely("golden", 0, &read("request-0.ndjson")).body["accepted"], 0);
        eventually("the level rises", || node.get("/v1/cluster").filter(|answer| answer.body["feature_level"] == 3));
        node.signal("TERM");
    }
    node.start();
    let erased = hourmark(&["erase", "app-3", "--yes", "--server", &node.http, "-o", "json"]);
    let erased: Value = serde_json::from_slice(&erased.stdout).unwrap();
    assert_eq!(erased["events"], answers["/v1/apps/app-3/summary"]["count"]);
    let metadata = std::fs::read(directory.path().join("data/metadata")).unwrap();
    assert_eq!(metadata[4], 3, "0.1.0 does not start on any version but 1");
}
