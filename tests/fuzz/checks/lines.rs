//! Bodies of lines: every line has one verdict, whichever parser handles it.
//!
//! The body is parsed as a whole; then each line alone; then each line with an additional field. All three must give the same.
//! The executor must also agree with the reference reader.

use super::{LIMITS, compare_readers};
use hourmark_ingest::Request;
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::Layout;
use hourmark_readers::{Format, Reason};

pub fn check(body: &[u8]) {
    compare_readers(&Layout::default(), body);
    let whole = read(body);
    let mut numbered = Vec::new();
    let mut events = 0;
    for (number, line) in (1..).zip(body.split(|byte| *byte == b'\n')) {
        let alone = read(line);
        events += count(&alone);
        numbered.extend(alone.rejections.listed.iter().map(|(_, reason)| (number, *reason)));
        check_slowly(line, &alone);
    }
    assert_eq!(whole.rejections.listed, numbered);
    assert_eq!(count(&whole), events);
    // The same bytes as JSON: an object or an array.
    let json = Request::read(&mut BatchBuilder::default(), body, Format::Json, LIMITS, &slots())
        .expect("a body as small as this");
    assert!(json.rejections.count + count(&json) <= 1 + body.len() as u64);
}

/// An unknown field with an escape in its name changes nothing.
fn check_slowly(line: &[u8], alone: &Request) {
    let Some(rest) = line.strip_prefix(b"{") else { return };
    if !matches!(rest.trim_ascii_start().first(), Some(b'"')) {
        return;
    }
    let slow = read(&[b"{\"\\u0078\":[],", rest].concat());
    assert_eq!(reasons(alone), reasons(&slow));
    assert_eq!(events_of(alone), events_of(&slow));
}

fn read(body: &[u8]) -> Request {
    Request::read(&mut BatchBuilder::default(), body, Format::Lines, LIMITS, &slots()).expect("a body as small as this")
}

fn slots() -> Vec<cluster::PartitionId> {
    (0..cluster::SLOTS).map(|slot| cluster::PartitionId((slot % 3) as u16)).collect()
}

fn reasons(request: &Request) -> Vec<Reason> {
    request.rejections.listed.iter().map(|(_, reason)| *reason).collect()
}

fn count(request: &Request) -> u64 {
    request.partitions.iter().map(|partition| u64::from(partition.events)).sum()
}

/// Decodes all events of all partitions.
fn events_of(request: &Request) -> Vec<(u16, Vec<u64>, Vec<u8>)> {
    let decoded = request.partitions.iter().map(|events| {
        let batch = Batch::decode(&events.batch).expect("what was made here can be read here");
        (events.partition.0, batch.times().map(|time| time.0).collect(), events.batch.to_vec())
    });
    decoded.collect()
}
