//! Compares the executor with the reference reader on generated lines of every format.
//!
//! `EXECUTOR_LINES` sets the number of lines of all formats together, and `EXECUTOR_SEED` selects other lines.

#![allow(clippy::unwrap_used, reason = "a test with a mistake in its grammar or options fails")]

mod formats;
mod generator;
mod sinks;

use generator::{Grammar, Random};
use hourmark_model::format::BatchBuilder;
use hourmark_readers::Layout;
use sinks::{Output, Settings};

/// This is a single test, because all native layouts share their caches. A second thread would make failures hard to repeat.
#[test]
fn the_executor_agrees_with_the_reference_reader_and_handles_most_clean_lines() {
    let lines = variable("EXECUTOR_LINES", 120_000);
    let seed = variable("EXECUTOR_SEED", 1);
    println!("EXECUTOR_LINES={lines} EXECUTOR_SEED={seed} cargo test -p hourmark-readers --test executor");
    let grammar = Grammar::load();
    let all = [formats::FAST, formats::OTHERS].concat();
    let mut random = Random(seed);
    let mut slow = Vec::new();
    for &format in &all {
        println!("{format}");
        let case = Case { seed, format, clean: grammar.clean_text(formats::rule(format)) };
        let clean_percent = case.check_clean();
        let mixed_percent = case.check_mixed(&grammar, (lines as usize).div_ceil(all.len()), &mut random);
        println!("  hits: {clean_percent}% of clean lines, {mixed_percent}% of mixed lines");
        if formats::WITH_MANY_SERIES.contains(&format) {
            case.check_many_series(&grammar, &mut random);
        }
        if clean_percent <= 50 && formats::FAST.contains(&format) {
            slow.push(format);
        }
    }
    assert!(slow.is_empty(), "the executor misses most clean lines of {slow:#?}");
}

fn variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("the variable is a whole number"))
}

/// The test of one format.
struct Case {
    seed: u64,
    format: &'static str,
    clean: Vec<u8>,
}

impl Case {
    /// Returns the percentage of hits.
    fn check_clean(&self) -> usize {
        let mut readers = self.readers();
        let output = self.compare(&mut readers, &self.clean, Settings::default());
        assert_eq!(output.rejections.count, 0, "{}: {:?}", self.format, output.rejections);
        100 * readers.hits / split(&self.clean).len()
    }

    /// Reads at least `lines_min` lines, and returns the percentage of hits.
    fn check_mixed(&self, grammar: &Grammar, lines_min: usize, random: &mut Random) -> usize {
        let mut lines: usize = 0;
        let mut hits = 0;
        while lines < lines_min {
            let mut readers = self.readers();
            let mut patterns = Vec::new();
            let mut settings = Settings::random(random);
            // A few layouts live long, so that their caches grow.
            let end = lines_min.min(lines + if random.chance(2) { 100_000 } else { 1500 });
            while lines < end {
                if random.chance(50) {
                    settings = Settings::random(random);
                }
                let count_max = if random.chance(3) { 3000 } else { 250 };
                let count = 1 + random.below(count_max);
                let text = grammar.mixed_text(formats::rule(self.format), count, &mut patterns, random);
                self.compare(&mut readers, &text, settings);
                lines += count;
            }
            hits += readers.hits;
        }
        100 * hits / lines.max(1)
    }

    /// Fills the cache until its lookups are deferred, and mixes new, odd and damaged lines among the known ones.
    fn check_many_series(&self, grammar: &Grammar, random: &mut Random) {
        const SERIES: usize = 3000;
        let clean = String::from_utf8(self.clean.clone()).unwrap();
        let clean: Vec<_> = clean.split_inclusive('\n').skip(1).filter(|line| line.contains("cart")).collect();
        let line = |series: usize| {
            let letters = [series / 676, series / 26 % 26, series % 26].map(|digit| char::from(b'a' + digit as u8));
            clean[series % clean.len()].replace("cart", &String::from_iter(letters))
        };
        let mut readers = self.readers();
        let mut patterns = Vec::new();
        let known: String = (0..3 * SERIES).map(|number| line(number % SERIES)).collect();
        self.compare(&mut readers, known.as_bytes(), Settings::default());
        for _ in 0..10 {
            let mut text = Vec::new();
            for _ in 0..20 {
                text.extend((0..50).flat_map(|_| line(random.below(SERIES + 100)).into_bytes()));
                text.extend(grammar.mixed_text(formats::rule(self.format), 2, &mut patterns, random));
            }
            self.compare(&mut readers, &text, Settings::random(random));
        }
    }

    fn readers(&self) -> Readers {
        let layout = formats::layout(self.format, &self.clean);
        Readers { layout, builders: Default::default(), history: Vec::new(), hits: 0 }
    }

    fn compare(&self, readers: &mut Readers, text: &[u8], settings: Settings) -> Output {
        let [actual, expected] = readers.read(text, settings);
        assert!(
            actual == expected,
            "seed {}, format {}, text {} of its layout, {settings:?}\n{}\n{}",
            self.seed,
            self.format,
            readers.history.len() + 1,
            self.first_differing_line(&readers.history, text, settings),
            difference(&actual, &expected),
        );
        readers.history.push((text.to_vec(), settings));
        actual
    }

    /// Bisects the text. Each attempt reads the earlier texts with a new layout, to restore the caches.
    fn first_differing_line(&self, history: &[(Vec<u8>, Settings)], text: &[u8], settings: Settings) -> String {
        let lines = split(text);
        let counts: Vec<usize> = (1..=lines.len()).collect();
        let index = counts.partition_point(|count| {
            let mut readers = self.readers();
            for (earlier, settings) in history {
                readers.read(earlier, *settings);
            }
            // The executor skips short texts and the last lines of a text, so blank lines follow.
            let mut start = lines[..*count].concat();
            start.extend([b'\n'; 1024]);
            let [actual, expected] = readers.read(&start, settings);
            actual == expected
        });
        match lines.get(index) {
            Some(line) => format!("the results differ from line {}: {}", index + 1, line.escape_ascii()),
            None => {
                format!("the difference depends on shared caches or on the end of this text: {}", text.escape_ascii())
            }
        }
    }
}

/// Both readers, with what they keep from one text to the next.
struct Readers {
    layout: Layout,
    builders: [BatchBuilder; 2],
    history: Vec<(Vec<u8>, Settings)>,
    hits: usize,
}

impl Readers {
    /// Returns the outputs of the executor and of the reference reader.
    fn read(&mut self, text: &[u8], settings: Settings) -> [Output; 2] {
        let Readers { layout, builders: [first, second], hits, .. } = self;
        [
            settings.collect(first, |sink| *hits += layout.read_counting_hits(text, sink) as usize),
            settings.collect(second, |sink| layout.read_by_reference(text, sink)),
        ]
    }
}

fn split(text: &[u8]) -> Vec<&[u8]> {
    text.split_inclusive(|byte| *byte == b'\n').collect()
}

/// Shows both outputs around their first difference.
fn difference(actual: &Output, expected: &Output) -> String {
    let texts = [actual, expected].map(|output| format!("{output:?}"));
    let common = texts[0].chars().zip(texts[1].chars()).take_while(|(one, other)| one == other).count();
    let [actual, expected] =
        texts.map(|text| text.chars().skip(common.saturating_sub(150)).take(500).collect::<String>());
    format!("executor:  {actual}\nreference: {expected}")
}
