//! Watches a log from start to end for problems that no single chunk shows: a unit that changes, a label whose field never appears, and
//! weights that are not read.

use crate::cells::record::VALUE;
use crate::detect::archive::{Archive, has_weight};
use crate::detect::{HEAD_BYTES, Plan};
use crate::layout::Layout;
use hourmark_model::domain::{EventTime, OutcomeKind, ResponseTime};
use memchr::{memchr, memmem};
use std::collections::VecDeque;
use std::ops::Range;

/// After each sampled line, the number of bytes so far divided by this value is skipped, but at most [`GAP_BYTES_MAX`].
const GAP_DIVISOR: usize = 64;
const GAP_BYTES_MAX: usize = 256 << 10;

/// Longer lines are not sampled.
const LINE_BYTES_MAX: usize = 64 << 10;

/// This many of the newest samples are compared with the same number of samples before them.
const WINDOW: usize = 12;

/// Units differ by 1,000 or 1,000,000. The ratio of two medians of few samples can be off by a factor of 4.
const SUSPICIOUS_RATIOS: Range<u64> = 250..4_000_000;

const UNREAD_WEIGHTS: &str = "some lines have the field weight, but each line counts as one request. If the input is from \
    `hourmark events`, pass --replay. For other sampled events, pass --weight-field weight.";

/// Watches one input.
pub struct Watch {
    layout: Layout,
    /// The fields of labels that no line has had yet, each with the text to look for.
    unseen: Vec<(String, String)>,
    /// The name of the response time, while its unit is watched.
    field: Option<String>,
    /// Up to this position, the lines are searched for weights.
    weights_end: usize,
    position: usize,
    /// The next sample is the line after the first line feed from here on.
    next: usize,
    /// The part of that line that has arrived so far, once the line has begun.
    line: Option<Vec<u8>>,
    samples: VecDeque<(EventTime, ResponseTime)>,
}

impl Watch {
    /// Creates a watch for the lines of a plan.
    pub fn new(plan: &Plan) -> Watch {
        let log = plan.layout.log();
        let key = |field: &String| {
            (field.clone(), log.map_or(field.clone(), |log| log.shape.family().key(field)).replace('"', ""))
        };
        Watch {
            layout: plan.layout.clone(),
            unseen: plan.later_fields.iter().map(key).collect(),
            field: log.filter(|log| log.rules.unit.is_some()).map(|log| log.rules.names[VALUE].clone()),
            weights_end: match plan.archive {
                _ if plan.layout.has_weights() => 0,
                Archive::No => HEAD_BYTES,
                Archive::Possibly | Archive::Yes => usize::MAX,
            },
            position: 0,
            next: 0,
            line: None,
            samples: VecDeque::new(),
        }
    }

    /// Takes the next bytes of the input, and returns new warnings. An empty slice marks the end of the input.
    pub fn see(&mut self, bytes: &[u8]) -> Vec<String> {
        if bytes.is_empty() {
            let warning = |(field, _)| format!("no line has the field {field}, so no event has its label");
            return self.unseen.drain(..).map(warning).collect();
        }
        self.unseen.retain(|(_, key)| memmem::find(bytes, key.as_bytes()).is_none());
        let (start, mut warnings) = (self.position, Vec::new());
        self.position += bytes.len();
        if start < self.weights_end && has_weight(bytes) {
            self.weights_end = 0;
            warnings.push(UNREAD_WEIGHTS.to_owned());
        }
        while self.field.is_some() && self.next < self.position {
            let rest = &bytes[self.next - start..];
            let length = memchr(b'\n', rest).unwrap_or(rest.len());
            self.line.take_if(|line| line.len() + length > LINE_BYTES_MAX);
            self.line.iter_mut().for_each(|line| line.extend_from_slice(&rest[..length]));
            self.next += length;
            if length == rest.len() {
                break;
            }
            if let Some(line) = self.line.take() {
                warnings.extend(self.sample(&line));
                self.next += (self.next / GAP_DIVISOR).min(GAP_BYTES_MAX);
            } else {
                (self.line, self.next) = (Some(Vec::new()), self.next + 1);
            }
        }
        warnings
    }

    fn sample(&mut self, line: &[u8]) -> Option<String> {
        self.layout.for_each_event(line, &mut |_, event| {
            // Failures are not sampled, because timeouts can also take a thousand times as long as usual.
            if event.details.outcome.kind() != Some(OutcomeKind::Error) && event.response_time.0 > 0 {
                self.samples.push_back((event.time, event.response_time));
            }
        });
        let excess = self.samples.len().checked_sub(2 * WINDOW)?;
        self.samples.drain(..excess);
        let mut values: Vec<ResponseTime> = self.samples.iter().map(|(_, value)| *value).collect();
        let (before, after) = values.split_at_mut(WINDOW);
        before.sort_unstable();
        after.sort_unstable();
        let [from, to] = [before[WINDOW / 2], after[WINDOW / 2]];
        // A change in the mix of fast and slow routes can move the median too. Only a change of unit moves every value.
        let are_apart = before[WINDOW - 1] < after[0] || after[WINDOW - 1] < before[0];
        let field =
            self.field.take_if(|_| are_apart && SUSPICIOUS_RATIOS.contains(&(from.max(to).0 / from.min(to).0)))?;
        Some(format!(
            "the unit of {field} may have changed: typical times go from {} ms to {} ms near {}. If so, split the input there, and pass each \
             part's --unit.",
            from.as_ms(),
            to.as_ms(),
            self.samples[WINDOW].0
        ))
    }
}
