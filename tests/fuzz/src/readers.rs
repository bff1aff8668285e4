//! Files of any kind: what is recognised is read alike however its bytes arrive and wherever its lines are cut, into a valid batch.
//!
//! The length of the input chooses the mapping, so that the corpus is of plain files.

use hourmark::format::Batch;
use hourmark::ingest::readers::{Mapping, Plan, recognise, recognise_lines, without_details};
use std::io::{self, Read};

pub fn check(input: &[u8]) {
    let mapping = mapping(input.len());
    let recognised = if input.len() % 7 == 6 {
        recognise_lines(input, true, &mapping)
    } else {
        recognise(input, !input.len().is_multiple_of(7), &mapping)
    };
    let Some(mut plan) = recognised.map_or_else(|unread| unread.plan.map(|plan| *plan), Some) else { return };
    plan.layout = plan.layout.with_weights(Some("weight"));
    let lines = lines_of(&plan, input, usize::MAX);
    assert_eq!(lines, lines_of(&plan, input, 1 + input.len() / 5));
    let Some(lines) = lines else { return };
    let whole = plan.layout.encode(&lines);
    if whole.events > 0 {
        assert_eq!(Batch::decode(&whole.batch).expect("what was made here can be read here").events(), whole.events);
    }
    // The hash of a request must not depend on the optional fields.
    let plain = without_details(&whole.batch).unwrap_or_else(|| whole.batch.clone());
    assert_eq!(plain, plan.layout.encode_without_details(&lines).batch);
    let places = plan.layout.places(&lines);
    assert_eq!(places.len() as u64, whole.events);
    assert!(whole.rejections.listed.iter().all(|(line, _)| !places.contains(line)));
    let alone = lines.split_inclusive(|byte| *byte == b'\n').map(|line| plan.layout.encode(line));
    let sums = alone.fold((0, 0), |(events, refused), line| (events + line.events, refused + line.rejections.count));
    assert_eq!(sums, (whole.events, whole.rejections.count));
}

fn mapping(choice: usize) -> Mapping {
    let number = |number: &str| (choice % 5 == 4).then(|| number.to_owned());
    Mapping {
        timezone: (choice % 2 == 1).then(|| "+01:00".parse().expect("an offset")),
        unit: (choice % 3 == 2).then(|| "us".parse().expect("a unit")),
        time: number("1"),
        value: number("2"),
        fixed_app: number("3"),
        ..Mapping::default()
    }
}

/// `None` if the input is refused midway.
fn lines_of(plan: &Plan, input: &[u8], step: usize) -> Option<Vec<u8>> {
    let mut lines = Vec::new();
    plan.lines(Dribble(input, step)).read_to_end(&mut lines).ok().map(|_| lines)
}

/// Gives a few bytes at a time, like a pipe.
struct Dribble<'a>(&'a [u8], usize);

impl Read for Dribble<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.1.min(buffer.len());
        self.0.read(&mut buffer[..count])
    }
}
