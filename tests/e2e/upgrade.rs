//! A data directory of release 0.1.0, with that release's answers. `tests/golden/data_directory.py` has made it.

use crate::support::{Node, eventually, hourmark};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::File;
use std::process::{Command, Stdio};

fn without_quantiles(answer: &Value) -> Value {
    match answer {
        Value::Array(all) => all.iter().map(without_quantiles).collect(),
        Value::Object(fields) => {
            let others = fields.iter().filter(|(name, _)| !matches!(name.as_str(), "median_ms" | "quantiles"));
            others.map(|(name, value)| (name.clone(), without_quantiles(value))).collect()
        }
        other => other.clone(),
    }
}

/// 0.1.0 gave the value of the rank `floor(q·(n−1))`, where quantiles are interpolated now. Asked for that very rank, a node gives the same.
fn check_quantiles(node: &Node, old: &Value) {
    let what = old["hour"].as_str().map_or("summary".to_owned(), |hour| format!("hours/{}", &hour[..13]));
    let last = (old["count"].as_f64().unwrap() - 1.0).max(1.0);
    for quantile in old["quantiles"].as_array().unwrap() {
        let q = (quantile["q"].as_f64().unwrap() * last).floor() / last;
        let path = format!("/v1/apps/{}/{what}?q={q}", old["app_id"].as_str().unwrap());
        let new = eventually(&path, || node.get(&path).filter(|answer| answer.status != 503)).body;
        for field in ["value_ms", "low_ms", "high_ms"] {
            let (new, old) = (new["quantiles"][0][field].as_f64().unwrap(), quantile[field].as_f64().unwrap());
            assert!((new - old).abs() <= old * 1e-9, "{path}: {field} is {new}, and was {old}");
        }
    }
}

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
            assert_eq!(without_quantiles(&answer.body), without_quantiles(expected), "{path}");
            let rollups = expected["hours"].as_array().map_or(std::slice::from_ref(expected), Vec::as_slice);
            rollups.iter().filter(|old| old["count"].is_u64()).for_each(|old| check_quantiles(&node, old));
        }
        assert_eq!(node.post_surely("golden", 0, &read("request-0.ndjson")).body["accepted"], 0);
        eventually("the level rises", || node.get("/v1/cluster").filter(|answer| answer.body["feature_level"] == 4));
        node.signal("TERM");
    }
    node.start();
    let erased = hourmark(&["erase", "app-3", "--yes", "--server", &node.http, "-o", "json"]);
    let erased: Value = serde_json::from_slice(&erased.stdout).unwrap();
    assert_eq!(erased["events"], answers["/v1/apps/app-3/summary"]["count"]);
    let metadata = std::fs::read(directory.path().join("data/metadata")).unwrap();
    assert_eq!(metadata[4], 3, "0.1.0 does not start on any version but 1");
}
