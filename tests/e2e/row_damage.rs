//! Flipped bits and truncations in the real files of sled, which the simulator replaces.

use crate::support::{Node, Nodes, eventually, hourmark, single};
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const APPS: u64 = 6;
const REQUESTS: u64 = 6;
const REQUEST_EVENTS: u64 = 6000;
const EVENTS: u64 = REQUESTS * REQUEST_EVENTS;

/// Starts a node with several flushes and a restart behind it. Only the last request is in its log.
///
/// Half of the days are too old for minutes, and a tenth of the events has no route, so a twentieth exists only in sled.
fn loaded() -> Nodes {
    let mut cluster = single(&["--write-out-interval", "1s"]);
    let now = Timestamp::now().as_second();
    for request in 0..REQUESTS {
        let node = &mut cluster.nodes[0];
        if request == REQUESTS - 1 {
            node.run(0, "erase scrubbed --yes");
            eventually("a scrub", || node.told().contains("has been scrubbed").then_some(()));
            node.signal("TERM");
            node.start();
        } else if request == 0 {
            node.post_surely("other", 0, &crate::support::event("scrubbed", "2026-03-01T10:15:03Z", "1"));
        }
        let event = |number: u64| {
            let draw = |salt, end| draw(request * REQUEST_EVENTS + number, salt, end);
            let timestamp = now - [1, 2, 20, 21][draw(0, 4) as usize] * 86_400 - draw(1, 7200) as i64;
            let route = (draw(2, 10) > 0).then(|| format!("/{}", char::from(b'g' + draw(3, 20) as u8)));
            // The many small apps give the store enough pages for damage to spare some.
            let app = format!("app-{}", draw(4, if number.is_multiple_of(10) { 300 } else { APPS }));
            format!(
                "{}\n",
                json!({"app_id": app, "timestamp": timestamp, "response_time_ms": draw(5, 5000), "route": route})
            )
        };
        node.post_surely("test", request, &(0..REQUEST_EVENTS).map(event).collect::<String>());
        cluster.wait_identical();
    }
    cluster
}

fn draw(seed: u64, salt: u8, end: u64) -> u64 {
    xxh3_64_with_seed(&[salt], seed) % end
}

/// Returns the contents of all files below a directory, by their relative paths.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let name = PathBuf::from(entry.file_name());
        match entry.path().is_dir() {
            true => all.extend(contents(&entry.path()).into_iter().map(|(path, bytes)| (name.join(path), bytes))),
            false => _ = all.insert(name, fs::read(entry.path()).unwrap()),
        }
    }
    all
}

/// Damages `db` with two of three seeds, and otherwise any file. Returns the file's path.
fn damage(store: &Path, seed: u64) -> PathBuf {
    let mut files =
        Vec::from_iter(contents(store).into_iter().filter(|(name, _)| seed % 3 == 2 || name.ends_with("db")));
    let (name, mut bytes) = files.swap_remove(draw(seed, 0, files.len() as u64) as usize);
    // Much of `db` is padding, in which damage would prove nothing.
    let used = Vec::from_iter((0..bytes.len()).filter(|place| bytes[*place] != 0));
    let place = used[draw(seed, 1, used.len() as u64) as usize];
    match seed % 4 {
        3 => bytes.truncate(place),
        _ => bytes[place] ^= 1 << draw(seed, 2, 8),
    }
    fs::write(store.join(&name), bytes).unwrap();
    store.join(name)
}

/// Returns the counts of each app, and of its routes.
fn counts(node: &Node) -> Vec<Value> {
    let paths =
        (0..APPS).flat_map(|app| ["", "&route=/g"].map(|route| format!("/v1/apps/app-{app}/summary?last=30d{route}")));
    paths.map(|path| node.query(&path)["count"].take()).collect()
}

/// Backs up a damaged directory, and returns the number of saved events. The rest must be reported as missing.
fn save(data: &Path, target: &Path) -> u64 {
    let [data, target] = [data, target].map(|path| path.to_str().unwrap());
    let output = hourmark(&["backup", "--from-data-dir", data, "--skip-damaged", target, "-o", "json"]);
    assert!(output.status.success(), "{output:?}");
    let saved = serde_json::from_slice::<Value>(&output.stdout).unwrap()["events"].as_u64().unwrap();
    let told = String::from_utf8(output.stderr).unwrap();
    let missing: u64 =
        told.split("It lacks ").skip(1).map(|rest| rest.split(' ').next().unwrap().parse::<u64>().unwrap()).sum();
    assert_eq!(saved + missing, EVENTS, "{told}");
    saved
}

/// `DAMAGES` sets the number of seeds. With `--nocapture`, the test prints what each recovery has saved.
#[test]
fn a_node_with_a_damaged_store_serves_everything_or_keeps_its_files_for_a_recovery() {
    let mut cluster = loaded();
    let expected = counts(&cluster.nodes[0]);
    cluster.nodes[0].signal("TERM");
    for seed in 0..std::env::var("DAMAGES").map_or(4, |count| count.parse().unwrap()) {
        let trial = tempfile::tempdir().unwrap();
        let data = trial.path().join("n1");
        assert!(
            Command::new("cp")
                .arg("-R")
                .arg(cluster.directory.path().join("n1"))
                .arg(&data)
                .status()
                .unwrap()
                .success()
        );
        let file = damage(&data.join("rollups"), seed);
        let [rows, segments] = ["rollups", "segments"].map(|name| contents(&data.join(name)));

        let mut node = Node::moved(&data);
        let is_running = node.try_start().is_ok();
        let is_whole = || {
            let ready = node.get("/readyz")?;
            (ready.status == 200 || ready.body.to_string().contains("store is lost")).then_some(ready.status == 200)
        };
        if is_running && eventually("a verdict", is_whole) {
            assert_eq!(counts(&node), expected, "seed {seed}");
            println!("seed {seed}: served everything");
            continue;
        }
        let told = node.told();
        drop(node);
        assert!(told.contains(file.to_str().unwrap()), "seed {seed}: {} is not named: {told}", file.display());
        let mut directories = fs::read_dir(&data).unwrap().map(|entry| entry.unwrap().path());
        assert!(directories.any(|path| path.join("db").exists() && contents(&path) == rows), "seed {seed}: {told}");
        // A partition that is whole may have merged its files.
        let kept = contents(&data.join("segments"));
        for (name, _) in segments.iter().filter(|(name, bytes)| kept.get(*name) != Some(bytes)) {
            let whole = format!("found no damage partition={}", &name.to_str().unwrap()[..1]);
            assert!(told.contains(&whole), "seed {seed}: {} is gone: {told}", name.display());
        }
        let saved = save(&data, &trial.path().join("backup"));
        println!("seed {seed}: saved {saved} of {EVENTS} events");
        assert!(saved > EVENTS * 3 / 4, "seed {seed}");
    }
}

#[test]
fn verify_repairs_the_files_of_a_running_store_and_a_lost_store_is_recovered_from_its_segments() {
    let mut cluster = loaded();
    let data = cluster.directory.path().join("n1");
    let node = &mut cluster.nodes[0];
    let expected = counts(node);
    let file = fs::File::options().write(true).open(data.join("rollups/db")).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, &[7; 400_000], 0).unwrap();
    node.run(0, "verify --timeout 120s");
    fs::remove_file(data.join("rollups/db")).unwrap();
    node.run(0, "verify --timeout 120s");
    assert_eq!(node.told().matches("repaired the row store").count(), 2);
    node.signal("TERM");
    node.start();
    assert_eq!(counts(node), expected);

    node.signal("TERM");
    fs::remove_dir_all(data.join("rollups")).unwrap();
    let backup = cluster.directory.path().join("backup");
    let saved = save(&data, &backup);
    let restored = single(&[]);
    restored.nodes[0].run(0, &format!("restore {}", backup.display()));
    assert_eq!(restored.nodes[0].query("/v1/top?last=30d")["total"]["count"], saved);
    assert!(saved > EVENTS * 3 / 4, "{saved}");
    assert!(counts(&restored.nodes[0]).iter().zip(&expected).all(|(saved, sent)| saved.as_u64() <= sent.as_u64()));
}
