//! Runs the checks of the fuzz targets on every input of their corpus, and on damaged copies of these. `tests/fuzz/run`
//! searches further, guided by coverage.

use crate::checks;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::TestRunner;
use std::path::Path;

/// Returns the number of damaged copies for each target. `.ci/run` sets `EXHAUSTIVE`.
fn cases() -> u32 {
    if std::env::var_os("EXHAUSTIVE").is_some() { 20_000 } else { 1_000 }
}

#[derive(Clone, Debug)]
enum Damage {
    /// Replaces some bytes.
    Overwrite(Vec<u8>),
    /// Removes up to so many bytes.
    Cut(usize),
    /// Repeats up to so many bytes.
    Repeat(usize),
}

fn damage() -> impl Strategy<Value = Damage> {
    prop_oneof![
        vec(any::<u8>(), 1..9).prop_map(Damage::Overwrite),
        (1..64usize).prop_map(Damage::Cut),
        (1..64usize).prop_map(Damage::Repeat),
    ]
}

fn damaged(corpus: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    (select(corpus), vec((any::<Index>(), damage()), 1..5)).prop_map(|(mut bytes, damages)| {
        for (place, damage) in damages {
            let start = place.index(bytes.len() + 1);
            let end = |length: usize| (start + length).min(bytes.len());
            match damage {
                Damage::Overwrite(new) => drop(bytes.splice(start..end(new.len()), new)),
                Damage::Cut(length) => drop(bytes.drain(start..end(length))),
                Damage::Repeat(length) => drop(bytes.splice(start..start, bytes[start..end(length)].to_vec())),
            }
        }
        bytes
    })
}

fn holds(target: &str, check: fn(&[u8])) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus").join(target);
    let files =
        directory.read_dir().expect("the corpus is committed").map(|file| file.expect("it can be listed").path());
    let mut corpus: Vec<_> = files.map(|file| std::fs::read(file).expect("it can be read")).collect();
    // A seed must select the same inputs on every file system.
    corpus.sort();
    corpus.iter().for_each(|input| check(input));
    let config = ProptestConfig { cases: cases(), failure_persistence: None, ..ProptestConfig::default() };
    let outcome = TestRunner::new(config).run(&damaged(corpus), |input| {
        check(&input);
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn batches_are_refused_or_taken_whole() {
    holds("batch", checks::batch::check);
}

#[test]
fn the_files_of_a_backup_are_rejected_or_read_consistently() {
    holds("backup", checks::backup::check);
}

#[test]
fn entries_are_written_as_they_were_read() {
    holds("entry", checks::entry::check);
}

#[test]
fn a_node_answers_others_whatever_it_is_sent() {
    holds("frames", checks::frames::check);
}

#[test]
fn a_line_has_one_verdict_however_it_is_reached() {
    holds("lines", checks::lines::check);
}

#[test]
fn a_damaged_log_opens_the_same_twice() {
    holds("log", checks::log::check);
}

#[test]
fn a_file_has_the_same_events_however_it_is_cut() {
    holds("readers", checks::readers::check);
}

#[test]
fn stored_rollups_are_written_as_they_were_read() {
    holds("rollup", checks::rollup::check);
}

#[test]
fn segments_are_rejected_or_keep_their_checksum() {
    holds("segment", checks::segment::check);
}

#[test]
fn a_snapshot_is_refused_or_installed_whole() {
    holds("snapshot", checks::snapshot::check);
}

#[test]
fn keys_and_certificates_are_refused_or_understood() {
    holds("secrets", checks::secrets::check);
}

#[test]
fn an_error_message_becomes_a_short_and_stable_line() {
    holds("messages", checks::messages::check);
}

#[test]
fn an_otlp_export_is_rejected_whole_or_each_span_has_one_result() {
    holds("otlp", checks::otlp::check);
}

#[test]
fn kafka_messages_and_records_are_read_consistently() {
    holds("kafka", checks::kafka::check);
}
