//! Inputs whose cost must stay linear in their size.

use super::*;
use crate::formats::quoted_lines::QuotedLines;
use crate::rules::Detail;
use crate::stages::{Stage, output_start};

fn encoded(input: &str, options: &str) -> Encoded {
    let plan = all_options(options).recognise(input.as_bytes(), true).unwrap();
    plan.layout.encode(&plan.records(input.as_bytes(), true).lines)
}

/// If each row scanned the header, this would take 10^11 steps.
#[test]
fn a_bad_row_does_not_pay_for_the_header() {
    let names: String = (0..2000).map(|number| format!(",n{number}")).collect();
    let header = format!("app,time,latency_ms{names}{}\n", " ".repeat(900_000));
    let table = format!("{header}a,1797970503,1{}\n{}", ",".repeat(2000), "x\nx,y\n".repeat(60_000));
    let Encoded { events, rejections, .. } = encoded(&table, "");
    assert_eq!((events, rejections.count), (1, 120_000));
    let plan = all_options("").recognise(table.as_bytes(), true).unwrap();
    assert!(plan.records(b"n7,n999\n", true).is_before_header);
    assert!(!plan.records(header.as_bytes(), true).is_before_header);
}

#[test]
fn a_message_is_formatted_only_for_a_listed_row() {
    let error = Detail::ReasonOnly.error(Reason::InvalidRow, || unreachable!("nobody reads this message"));
    assert_eq!(error.reason, Reason::InvalidRow);
    let rows = "x\n".repeat(REJECTIONS_LISTED_MAX);
    let rejections = encoded(&format!("app,time,latency_ms\na,1797970503,1\n{rows}a,1797970503,-1\n"), "").rejections;
    assert_eq!(rejections.explained.len(), REJECTIONS_LISTED_MAX);
    assert!(rejections.explained.iter().all(|(_, message)| message == "the row has only 1 of 3 columns"));
    assert_eq!(rejections.tallies[&("a".to_owned(), Reason::Negative)], 1);
}

#[test]
fn a_long_column_name_is_shortened_in_messages() {
    let table = format!("app,time,{}\na,1797970503,1\na,1797970503,x\na,1797970503,\n", "n".repeat(10_000));
    let rejected = read(table, "value=3 unit=ms").rejected;
    assert!(rejected.len() == 2 && rejected.iter().all(|message| message.len() < 200), "{rejected:?}");
}

#[test]
fn a_line_that_is_too_long_is_not_held_behind_an_open_quote() {
    let input = format!("a,\"open\n{}", "x".repeat(ndjson::LINE_BYTES_MAX + 1));
    let used = QuotedLines { separator: b',', width: 3 }.step(input.as_bytes(), false, &mut Vec::new()).unwrap();
    assert_eq!(used, input.len());
}

#[test]
fn a_path_with_many_dots_is_followed_for_six_levels() {
    for (levels, events) in [(6, 2), (7, 1)] {
        let path = vec!["v"; levels].join(".");
        let nested = format!("{}1{}", "\"v\":{".repeat(levels - 1) + "\"v\":", "}".repeat(levels - 1));
        let line = |value: &str| format!("{{\"app\":\"a\",\"time\":1797970503,{value}}}\n");
        let input = line(&format!("\"{path}\":1")) + &line(&nested);
        assert_eq!(encoded(&input, &format!("value={path} unit=ms")).events, events);
    }
}

#[test]
fn a_gatling_record_is_not_held_without_limit() {
    // A run without names, followed by 2^20 scenarios of four bytes each.
    let log = [&b"\0\0\0\0\x063.13.1\0"[..], &[0; 16], &(1_i32 << 20).to_be_bytes(), &vec![0; 2 << 20]].concat();
    assert_unread(log, "", &["a Gatling record is larger than 1 MiB"]);
}

/// Writes each byte ten times.
struct Tenfold;

impl Stage for Tenfold {
    fn step(&mut self, input: &[u8], _: bool, out: &mut Vec<u8>) -> std::io::Result<usize> {
        out.extend(input.repeat(10));
        assert!(out.len() < 2 * HEAD_BYTES, "the stage was not stopped");
        Ok(input.len())
    }
}

#[test]
fn detection_stops_a_stage_that_multiplies_its_input() {
    let output = output_start(Box::new(Tenfold), &vec![b'x'; HEAD_BYTES], true, 1000).unwrap();
    assert_eq!(output.len(), 1000);
}
