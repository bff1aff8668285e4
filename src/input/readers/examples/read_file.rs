//! Reads a file into a batch repeatedly, so that `tests/costs/check` can count the instructions: `read_file FILE EVENTS ROUNDS`.
//!
//! It is in this crate so that the check does not have to build the rest of the product.

use hourmark_readers::Options;
use std::error::Error;
use std::hint::black_box;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [file, events, rounds] = arguments.as_slice() else { return Err("usage: read_file FILE EVENTS ROUNDS".into()) };
    let events: u64 = events.parse()?;
    let text = std::fs::read(file)?;
    let layout = Options::default().recognise(&text, true)?.layout;
    for _ in 0..rounds.parse::<u64>()? {
        let encoded = black_box(layout.encode(black_box(text.as_slice())));
        assert_eq!((encoded.events, encoded.rejections.count), (events, 0));
    }
    Ok(())
}
