//! Checks that the simulator finds planted bugs, and nothing without one.
//!
//! `planted_seeds.json` stores a seed that finds each bug, so a bug costs one run. A change to the product or the
//! simulator can move a finding to another seed. The test then fails, unless `UPDATE` is set, which searches for a new seed and stores it.

use crate::for_each_in_parallel;
use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;

const SEEDS_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaign/planted_seeds.json");

/// A search must find the bug within this many seeds. The first few seeds find most bugs.
const SEEDS_MAX: u64 = 200;

/// Before a seed is stored, this many following seeds are tried in case one of them finds the bug with less work.
const ALTERNATIVES: u64 = 4;

/// A bug, the scenario in which it shows soonest, and the invariant that must find it.
const BUGS: &[(&str, &str, &str)] = &[
    ("ack-before-commit", "split-and-crash", "receipts-stable"),
    ("append-twice", "lossy-network", "receipts-stable"),
    ("forgetful-receipt", "split-and-crash", "receipts-stable"),
    ("no-sync", "blackout", "stays-up"),
    ("ignored-sync-error", "fsync-fails", "stays-up"),
    ("no-directory-sync", "torn-tail", "stays-up"),
    ("fatal-full-disk", "disk-full", "stays-up"),
    ("purge-too-far", "split-and-crash", "purged-behind-durable"),
    ("diverging-replica", "split-and-crash", "replicas-identical"),
    ("lost-quarantine", "poison-entry", "stays-up"),
    ("shifted-hour", "split-and-crash", "unknown-at-most-once"),
    ("coarse-sketch", "split-and-crash", "quantiles-bounded"),
    ("counts-duplicates", "flapping-link", "nothing-unsent"),
    ("drops-events", "split-and-crash", "fresh-reads"),
    ("stuck-after-takeover", "leader-isolated", "serves-again"),
    ("lost-entry", "split-and-crash", "log-matching"),
    ("no-read-barrier", "leader-isolated", "fresh-reads"),
    ("confirms-anyone", "leader-returns", "fresh-reads"),
    ("answers-again", "late-flood", "fresh-reads"),
    ("ignores-after", "split-and-crash", "fresh-reads"),
    ("early-week", "late-flood", "counted-once"),
    ("rounded-ranges", "poison-entry", "exact-numbers"),
    ("young-revisions", "split-and-crash", "monotone"),
    ("late-sync", "blackout", "leader-complete"),
    ("lost-acks", "poison-entry", "conserved"),
    ("never-purges", "follower-away", "bounded"),
    ("waits-for-silent", "leader-lost", "writes-go-on"),
    ("hands-over-blindly", "lost-while-balancing", "writes-go-on"),
    ("drops-late-heartbeats", "liveness", "majority-serves"),
    ("leads-without-majority", "liveness", "majority-serves"),
    ("never-relays", "liveness", "majority-serves"),
    ("takes-old-copies", "old-copy", "led-once"),
    ("forgets-addresses", "all-moved", "serves-again"),
    ("erases-again", "erase-under-fire", "erased-exactly"),
    ("caches-erased", "erase-under-fire", "erased-exactly"),
    ("skips-erasure", "erase-under-fire", "erased-exactly"),
    ("expired-returns", "erase-under-fire", "erased-exactly"),
    ("keeps-removed-keys", "keys-under-fire", "kept-out"),
    ("falls-back-for-ever", "bad-certificates", "kept-out"),
    ("loses-routes", "minutes-expire", "routes-add-up"),
    ("skips-last-minute", "minutes-expire", "minutes-add-up"),
    ("all-fail", "minutes-expire", "outcomes-add-up"),
    ("skips-last-value", "minutes-expire", "labels-add-up"),
    ("unsynced-segments", "blackout", "stays-up"),
    ("unnamed-segments", "blackout", "stays-up"),
    ("removes-listed-segments", "blackout", "stays-up"),
    ("keeps-merged-segment", "minutes-expire", "minutes-add-up"),
    ("forgets-tombstones", "erase-under-fire", "stays-up"),
    ("counts-kafka-retries", "kafka-retries", "counted-once"),
    ("shortens-without-floor", "full-producer-table", "receipts-stable"),
    ("overlapping-ranges", "source-restarts", "counted-once"),
    ("subtracts-uncounted-point", "prometheus-restarts", "histograms-exact"),
    ("ignores-stored-point", "prometheus-restarts", "histograms-exact"),
    ("ignores-fences", "impatient-operator", "took-effect"),
    ("ignores-zones", "zone-lost", "majority-serves"),
    ("removes-needed-node", "impatient-operator", "serves-again"),
    ("ignores-coverage", "backup-and-restore", "counted-once"),
    ("merge-keeps-first", "exemplars", "exemplars-exact"),
    ("threshold-survives-erasure", "exemplars", "exemplars-exact"),
    ("lists-companions", "calls", "calls-apart"),
    ("drops-lone-losses", "calls", "losses-add-up"),
    ("ignores-histogram-sum", "otlp-retries", "histograms-exact"),
    ("trusts-stale-settings", "missed-switch", "histograms-exact"),
    ("retains-duplicates", "replay", "replayed-once"),
    ("snapshot-omits-events", "replay", "replayed-once"),
    ("replays-erased", "replay", "replayed-once"),
    ("counts-only-rollups", "forgetting", "erased-everywhere"),
    ("commands-need-room", "disks-stay-full", "space-recovers"),
    ("keeps-no-reserve", "history-fills-disks", "space-recovers"),
    ("damage-stops-node", "files-stay-damaged", "keeps-serving"),
    ("home-by-partition", "upgrade-and-restore", "counted-once"),
    ("acknowledges-before-sending", "evaluator-lost", "notified"),
    ("one-partition-stops-detection", "pager", "failure-announced"),
    ("acknowledges-whole-page", "pager", "kept-informed"),
    ("forgets-muted-changes", "pager", "kept-informed"),
    ("ignores-own-outages", "pager", "healthy-unannounced"),
    ("trusts-any-clock", "clock-far-ahead", "counted-once"),
    ("adds-voter-beside-dead", "replacements-crash", "serves-again"),
    ("founds-alone", "disk-not-mounted", "kept-out"),
    ("corrects-permanently", "clocks-behind", "replayed-once"),
    ("waits-for-absent-clock", "member-abandoned", "serves-again"),
    ("stamps-before-comparing", "sleep-without-majority", "minutes-add-up"),
];

/// Runs one seed with a planted bug and returns the report.
fn run(scenario: &str, seed: u64, bug: &str) -> serde_json::Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hourmark"));
    command.args(["simulate", "--scenario", scenario, "--seed", &seed.to_string(), "-o", "json"]);
    let ran = command.env("HOURMARK_PLANT", bug).output().unwrap();
    let stderr = String::from_utf8_lossy(&ran.stderr);
    serde_json::from_slice(&ran.stdout).unwrap_or_else(|_| panic!("{bug}: no report from {scenario} {seed}: {stderr}"))
}

/// A run that finds a bug.
struct Finding {
    seed: u64,
    /// The length of the trace: a measure of the run's cost that is the same on every machine.
    records: u64,
}

#[test]
fn every_planted_bug_is_found_by_an_invariant() {
    let is_updating = std::env::var_os("UPDATE").is_some();
    let stored: BTreeMap<String, u64> = serde_json::from_slice(&std::fs::read(SEEDS_FILE).unwrap()).unwrap();
    let seeds = Mutex::new(BTreeMap::new());
    for_each_in_parallel(BUGS, |&(bug, scenario, invariant)| {
        let try_seed = |seed| {
            let report = run(scenario, seed, bug);
            (report["violated"] == invariant).then(|| Finding { seed, records: report["records"].as_u64().unwrap() })
        };
        let search = || {
            let first = (1..=SEEDS_MAX).find_map(try_seed);
            let first =
                first.unwrap_or_else(|| panic!("{bug}: {SEEDS_MAX} seeds of {scenario} do not violate {invariant}"));
            let alternatives = (first.seed + 1..=first.seed + ALTERNATIVES).filter_map(try_seed);
            alternatives.chain([first]).min_by_key(|finding| finding.records).unwrap()
        };
        if let Some(finding) = stored.get(bug).copied().and_then(try_seed).or_else(|| is_updating.then(search)) {
            seeds.lock().unwrap().insert(bug, finding.seed);
        }
    });
    let seeds = seeds.into_inner().unwrap();
    if is_updating {
        std::fs::write(SEEDS_FILE, serde_json::to_string_pretty(&seeds).unwrap() + "\n").unwrap();
    }
    let stale: Vec<_> = BUGS.iter().map(|(bug, ..)| bug).filter(|bug| !seeds.contains_key(*bug)).collect();
    assert!(
        stale.is_empty(),
        "no stored seed finds {stale:?}; to search for new seeds, run `UPDATE=1 cargo test --features planted-bugs --test campaign planted`"
    );
}

#[test]
fn every_invariant_finds_a_bug() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hourmark"));
    let listed = command.args(["simulate", "--list", "-o", "json"]).output().unwrap();
    let listed: serde_json::Value = serde_json::from_slice(&listed.stdout).unwrap();
    let invariants = listed.as_array().unwrap().iter().filter(|row| row["kind"] == "invariant");
    for name in invariants.map(|row| row["name"].as_str().unwrap()) {
        assert!(BUGS.iter().any(|(_, _, invariant)| *invariant == name), "no bug is found by {name}");
    }
}

#[test]
fn without_a_bug_everything_holds() {
    // The test of determinism runs seed 3.
    for seed in 1..=2 {
        let report = run("split-and-crash", seed, "none");
        assert!(report["violated"].is_null(), "{report}");
    }
}
