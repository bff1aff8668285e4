//! Stores the layout of independent records, such as those of a topic, as an *example*: a few lines that give the same layout as the sample.
//!
//! A layout has no stored format, which would freeze every reader. The sample cannot be stored either, because no erasure would reach its
//! addresses and names. So the example keeps only the lines and words that decide something, and masks all other values.

use crate::detect::Plan;
use crate::layout::Layout;
use crate::mapped::lines;
use crate::options::Options;
use std::ops::Range;

/// An example is copied to every node with each change of the metadata.
const BYTES_MAX: usize = 32 << 10;

/// Bounds the detections for one example. A line of 300 words needs about 200.
const ATTEMPTS_MAX: usize = 2000;

/// Detects the layout of a sample or an example. The error says why its lines cannot be read one by one.
pub fn detect(options: &Options, text: &[u8]) -> Result<Plan, String> {
    let mut plan = recognise(options, text)?;
    if !plan.is_by_lines() {
        // Any bracket in a shipper's record, such as that of nginx's time, makes the record a possible envelope.
        let mut by_lines = options.clone();
        by_lines.context.has_no_envelopes = true;
        plan = recognise(&by_lines, text).ok().filter(|found| found.is_by_lines() && found.has_event).unwrap_or(plan);
    }
    let why = if plan.layout.is_table() {
        "its rows depend on a header"
    } else if plan.layout.joins().has_halves {
        "each request has two lines"
    } else if !plan.is_by_lines() {
        "it does not have one request on each line"
    } else if !plan.has_event {
        "it has no request"
    } else {
        return Ok(plan);
    };
    Err(format!("the input looks like {}, but {why}", if plan.name.is_empty() { "NDJSON" } else { &plan.name }))
}

/// Returns the example for the layout that was [detected](detect) in `sample`. The layout that is detected in the example reads the sample
/// with exactly the same result.
pub fn reduce(options: &Options, sample: &[u8], layout: &Layout) -> Result<String, String> {
    let result = |layout: &Layout| {
        let encoded = layout.encode(sample);
        (encoded.batch, encoded.rejections.count, encoded.left_out.counts)
    };
    let fingerprint = layout.fingerprint();
    let expected = result(layout);
    let mut attempts = 0;
    let mut is_equivalent = |text: &[u8]| {
        attempts += 1;
        attempts <= ATTEMPTS_MAX
            && detect(options, text).is_ok_and(|Plan { layout: found, .. }| {
                found.fingerprint() == fingerprint && found.has_same_repetitions(layout) && result(&found) == expected
            })
    };

    let all: Vec<&[u8]> = lines(sample).map(|(_, line)| line).collect();
    let shortened = simplify(all.len(), |is_kept| select(&all, is_kept), &mut is_equivalent);
    let words = values(&shortened);
    let example = simplify(words.len(), |is_kept| mask(&shortened, &words, is_kept), &mut is_equivalent);
    let is_usable = example.len() <= BYTES_MAX && is_equivalent(&example);
    let example = String::from_utf8(example).ok().filter(|_| is_usable);
    example.ok_or_else(|| "the lines are too long or too varied for a stored layout".to_owned())
}

fn recognise(options: &Options, text: &[u8]) -> Result<Plan, String> {
    options
        .recognise(text, true)
        .or_else(|error| expecting_fields(options).recognise(text, true).map_err(|_| error.message))
}

/// Allows the named optional fields to appear only in later records, as they do after a change of the schema.
fn expecting_fields(options: &Options) -> Options {
    let named = options.named_fields().filter(|(field, _)| !field.is_of_failures()).map(|(_, name)| name);
    let mut expecting = options.clone();
    expecting.context.later_fields.extend(named.chain(options.labels.iter().map(|label| &label.field)).cloned());
    expecting
}

/// Removes as many of `count` parts as possible while the text stays equivalent. `build` makes the text from the parts that are kept.
///
/// It first tries to remove a whole range of parts. If the text is then no longer equivalent, it restores the range and tries each half.
/// For example, if only part 0 of four is needed, it tries `0..4`, removes `2..4`, tries `0..2`, removes part 1, and keeps part 0.
fn simplify(count: usize, build: impl Fn(&[bool]) -> Vec<u8>, is_equivalent: &mut dyn FnMut(&[u8]) -> bool) -> Vec<u8> {
    let mut is_kept = vec![true; count];
    let mut ranges = Vec::from([Range { start: 0, end: count }]);
    while let Some(range) = ranges.pop() {
        is_kept[range.clone()].fill(false);
        if is_equivalent(&build(&is_kept)) {
            continue;
        }
        is_kept[range.clone()].fill(true);
        if range.len() > 1 {
            let middle = range.start.midpoint(range.end);
            ranges.extend([range.start..middle, middle..range.end]);
        }
    }
    build(&is_kept)
}

fn select(lines: &[&[u8]], is_kept: &[bool]) -> Vec<u8> {
    let kept = lines.iter().zip(is_kept).filter(|(_, is_kept)| **is_kept);
    kept.flat_map(|(line, _)| [*line, b"\n"]).collect::<Vec<_>>().concat()
}

fn mask(text: &[u8], words: &[Range<usize>], is_kept: &[bool]) -> Vec<u8> {
    let mut masked = text.to_vec();
    for (word, _) in words.iter().zip(is_kept).filter(|(_, is_kept)| !**is_kept) {
        for byte in &mut masked[word.clone()] {
            *byte = if byte.is_ascii_digit() { b'1' } else { b'x' };
        }
    }
    masked
}

/// Returns the words that are neither the name of a field nor part of an escape.
fn values(text: &[u8]) -> Vec<Range<usize>> {
    let is_letter = |byte: &u8| byte.is_ascii_alphanumeric() || !byte.is_ascii();
    let mut words = Vec::new();
    let mut end = 0;
    for run in text.chunk_by(|one, next| is_letter(one) == is_letter(next)) {
        let escape_bytes = match (text[..end].last(), run) {
            (Some(b'\\'), [b'u', _, _, _, _, ..]) => 5,
            (Some(b'\\'), _) => 1,
            _ => 0,
        };
        let start = end + escape_bytes;
        end += run.len();
        // No name is longer than 64 bytes, and the limit keeps this loop linear.
        let name_bytes =
            text[end..].iter().take(64).take_while(|byte| is_letter(byte) || b"_.-".contains(byte)).count();
        let is_name = matches!(text[end + name_bytes..], [b'"', b':', ..] | [b'\\', b'"', b':', ..]);
        if is_letter(&run[0]) && !is_name {
            words.push(start..end);
        }
    }
    words
}
