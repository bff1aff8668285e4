//! Divides the lines of a text between the compiled program and the reference reader.

use super::cache::Cache;
use super::deferred::Deferred;
use super::output::{Hit, Output};
use super::program::{Program, RUN_BYTES, Run, Stop};
use crate::formats::wrappers::Wrapper;
use crate::mapped::trimmed;
use crate::reference::{self, Reference, Syntax, first_line};
use crate::sink::Sink;
use hourmark_model::domain::RouteTemplates;

/// How far ahead UTF-8 is validated. Validation also loads the text into the CPU cache. Longer lines go to the reference reader.
const AHEAD_BYTES: usize = 2 * RUN_BYTES;

/// A cache hit saves about as much time as two misses waste. The initial credit is enough to fill most caches.
const HIT_CREDIT: usize = 2;
const CREDIT_MAX: usize = 1 << 14;

/// With less credit, no lookup is deferred, because a run would then parse many lines that the reference reader has to read again.
const DEFERRING_CREDIT_MIN: usize = 1 << 10;

/// Without credit, the program still tries the first `PROBE_LINES` lines of a text, and then one line in every `PROBE_LINES`. A prime
/// number is unlikely to match a repeating pattern of lines.
const PROBE_LINES: u64 = 17;

/// Appended to an unwrapped line. The padding ends the line, and leaves room for the last SIMD load.
const PADDING: [u8; 128] = [b'\n'; _];

/// Reads texts of one layout, with one set of templates.
pub struct Executor {
    program: Option<Program>,
    cache: Cache,
    hits: Vec<Hit>,
    deferred: Deferred,
    /// Hits raise the credit, and misses lower it. At 0, trying the program on a line costs more than it saves.
    credit: usize,
}

/// Buffers for the log line inside a container runtime's wrapper.
#[derive(Default)]
struct Unwrapped {
    decoded: Vec<u8>,
    padded: Vec<u8>,
}

impl Executor {
    pub fn new(syntax: Syntax<'_>, templates: &RouteTemplates) -> Executor {
        Executor {
            program: Program::compile(syntax, templates),
            cache: Cache::default(),
            hits: Vec::new(),
            deferred: Deferred::default(),
            credit: CREDIT_MAX,
        }
    }

    /// Returns an executor for an output that does not read labels. New label values then cause no cache misses.
    pub fn without_labels(mut self) -> Executor {
        self.program.iter_mut().for_each(Program::ignore_labels);
        self
    }

    /// Returns the numbering of label sets whose numbers it has in its cache.
    pub fn numbering(&self) -> Option<u64> {
        self.cache.entries.numbering
    }

    /// Passes the valid lines to `output`, and reports the other lines to `sink`. Returns how many lines did not need the reference reader.
    pub fn read(&mut self, syntax: Syntax<'_>, text: &[u8], sink: &mut Sink<'_>, output: &mut dyn Output) -> u64 {
        let Executor { program: Some(program), cache, hits, deferred, credit } = self else {
            reference::read(syntax, text, sink, &mut |sink, record| output.record(record, sink));
            return 0;
        };
        let wrapper = if let Syntax::Mapped(reader) = syntax { reader.wrapper.as_ref() } else { None };
        let mut reference = Reference::new(syntax, text);
        let mut unwrapped = Unwrapped::default();
        let mut at = 0;
        let mut valid_end = 0;
        let mut number = 1;
        let mut hit_count = 0;
        cache.begin();
        program.begin();
        while at < text.len() {
            // Step 1: run the compiled program on the next lines. Deferred lookups only pay off if the cache is large and mostly hits.
            hits.clear();
            deferred.clear();
            let defers = wrapper.is_none() && *credit >= DEFERRING_CREDIT_MIN && cache.is_large();
            let run = Run { limits: sink.limits(), cache, hits, deferred: defers.then_some(&mut *deferred) };
            let (used, stop) = if *credit == 0 && number > PROBE_LINES && number % PROBE_LINES != 0 {
                // Recent lines mostly missed, so skip the program. Occasional probes let the credit recover.
                (0, Stop::Declined)
            } else if let Some(wrapper) = wrapper {
                // Wrapped lines run one at a time, because each line has to be unwrapped into a buffer first.
                let line = first_line(&text[at..]);
                match program.run(unwrapped.of(wrapper, line).unwrap_or_default(), run) {
                    (0, stop) => (0, stop),
                    _ => (line.len(), Stop::Paused),
                }
            } else {
                // The program needs valid UTF-8. `valid_end` saves validating the same bytes again for the next run.
                valid_end = valid_end.max(at);
                valid_end += valid_length(&text[valid_end..text.len().min(at + AHEAD_BYTES)]);
                program.run(&text[at..valid_end], run)
            };

            // Step 2: output the lines of the run in their original order. If a deferred lookup misses, the reference reader reads that
            // line, and its record is cached for later lines.
            let run = if wrapper.is_some() { &unwrapped.padded } else { &text[at..] };
            let (mut done, mut misses) = (0, 0);
            while let Some(miss) = deferred.look_up(cache, hits) {
                output.hits(number + done as u64, &hits[done..miss.hit], run, &mut cache.entries, sink);
                reference.read_line(number + miss.hit as u64, &run[miss.span.clone()], sink, &mut |sink, record| {
                    output.record(record, sink);
                    program.remember(Some(&miss), record, sink.templates(), cache);
                });
                done = miss.hit + 1;
                misses += 1;
            }
            output.hits(number + done as u64, &hits[done..], run, &mut cache.entries, sink);

            // Step 3: advance past the run, and adjust the credit by the run's hits and misses.
            at += used;
            number += hits.len() as u64;
            hit_count += (hits.len() - misses) as u64;
            *credit = CREDIT_MAX.min(*credit + HIT_CREDIT * (hits.len() - misses)).saturating_sub(misses);
            if stop == Stop::Paused {
                continue;
            }

            // Step 4: the program did not handle the next line, so the reference reader reads it. Only a missed line has keys to cache.
            let line = first_line(&text[at..]);
            reference.read_line(number, line, sink, &mut |sink, record| {
                output.record(record, sink);
                if stop == Stop::Missed {
                    program.remember(None, record, sink.templates(), cache);
                }
            });
            at += line.len();
            number += 1;
            *credit = credit.saturating_sub(1);
        }
        output.finish(&mut cache.entries);
        hit_count
    }
}

impl Unwrapped {
    fn of(&mut self, wrapper: &Wrapper, line: &[u8]) -> Option<&[u8]> {
        let outer = trimmed(line.strip_suffix(b"\n").filter(|line| line.len() < AHEAD_BYTES)?)?;
        let inner = trimmed(wrapper.unwrap(outer, &mut self.decoded).ok()?)?;
        self.padded.clear();
        self.padded.extend_from_slice(inner);
        self.padded.extend_from_slice(&PADDING);
        Some(&self.padded[..valid_length(&self.padded)])
    }
}

fn valid_length(text: &[u8]) -> usize {
    simdutf8::compat::from_utf8(text).map_or_else(|error| error.valid_up_to(), str::len)
}
