//! The flat plan that the executor runs, and what it needs from a splitter.

use crate::annotation::Contribution;
use crate::cells::record::{CLOCK, KIND, TIME, VALUE};
use crate::formats::target::Target;
use crate::optional::OptionalField;
use fearless_simd::Simd;

/// Each used field has a *slot*, which is a number below this limit. A set of slots is a mask with one bit per slot.
pub const SLOTS: usize = 64;

/// Stands for all fields that are not used.
pub const UNUSED: usize = SLOTS - 1;

/// What is done with each slot.
#[derive(Debug, Default)]
pub struct Plan {
    pub time: usize,
    pub clock: Option<usize>,
    pub value: usize,
    /// The slots whose text goes into the key unchanged.
    pub texts: u64,
    /// The slots whose text goes into the key without IDs and queries.
    pub paths: u64,
    /// The slots of error messages. The wording of a message does not affect the key.
    pub messages: u64,
    /// The slot with the name of a metric, and the metrics that are requests. For any other metric, the key has only the metric's name.
    pub kind: usize,
    pub metrics: &'static [&'static str],
    /// The slots that form the key of the labels.
    pub labels: u64,
    pub ids: Ids,
    /// The slots that contribute to annotations. `trace_id` has only the trace ID's slot, and `message_sources` lists the slots that can
    /// have the message.
    pub annotations: u64,
    pub trace_id: u64,
    pub message_sources: Vec<(usize, Contribution)>,
}

/// Which IDs in a path can be masked in the key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ids {
    #[default]
    All,
    /// All but an ID in the first segment, because that segment names the app.
    AfterSection,
    None,
}

/// The text of a field. It comes with the bytes after it, so that it can be loaded in whole vectors.
#[derive(Clone, Copy, Default)]
pub struct Cell<'a> {
    pub padded: &'a [u8],
    pub length: usize,
}

/// Finds the fields in the lines of one format. It may decline any line, and must decline every line that the reference reader splits
/// differently or rejects.
pub trait Split {
    /// Whether `\/` is a slash.
    const ESCAPES_SLASHES: bool = false;

    /// Splits the first line of a valid UTF-8 text, and returns its length with the line feed.
    fn split<S: Simd>(&mut self, simd: S, text: &[u8]) -> Option<usize>;

    /// Returns a field that the line has, as it is written.
    fn cell<'a>(&'a self, text: &'a [u8], slot: usize) -> Cell<'a>;

    /// Removes the quotes around a cell, but not the escapes in it.
    fn content(cell: Cell<'_>) -> Cell<'_>;

    /// Returns the set of slots that the line has.
    fn present(&self) -> u64 {
        u64::MAX
    }

    /// Returns anything else that the meaning of the line depends on, as a number whose bytes are below 128.
    fn remarks(&self) -> u64 {
        0
    }
}

impl Plan {
    /// Gives each distinct field a slot, and also returns the fields by slot. `None` if the lines would never repeat a key.
    pub fn compile<F: PartialEq + Clone>(targets: &[(F, Target)]) -> Option<(Plan, Vec<F>)> {
        let mut plan = Plan { time: UNUSED, value: UNUSED, ..Plan::default() };
        let mut fields = Vec::new();
        for (field, target) in targets {
            if !fields.contains(field) {
                fields.push(field.clone());
            }
            let slot = fields.iter().position(|known| known == field).filter(|slot| *slot < UNUSED)?;
            if let Target::Optional(field) = target
                && let Some(kind) = field.contribution()
            {
                plan.annotations |= 1 << slot;
                plan.message_sources.extend((kind != Contribution::TraceId).then_some((slot, kind)));
            }
            match target {
                Target::Optional(OptionalField::TraceId) => plan.trace_id = 1 << slot,
                Target::Optional(OptionalField::ErrorMessage) => {}
                Target::Cell(TIME) => plan.time = slot,
                Target::Cell(CLOCK) => plan.clock = Some(slot),
                Target::Cell(VALUE) => plan.value = slot,
                Target::Optional(OptionalField::Route | OptionalField::Request) => plan.paths |= 1 << slot,
                Target::Optional(OptionalField::Labels) | Target::Label(_) => plan.labels |= 1 << slot,
                Target::Optional(OptionalField::Error | OptionalField::Exception | OptionalField::OtherError) => {
                    plan.messages |= 1 << slot
                }
                Target::Cell(KIND) => {
                    plan.kind = slot;
                    plan.texts |= 1 << slot;
                }
                Target::Optional(OptionalField::Parent) => return None,
                // The thread matters only for comparing a line with its neighbors, so it is not part of the key.
                Target::Optional(OptionalField::Thread) => {}
                _ => plan.texts |= 1 << slot,
            }
        }
        plan.texts |= plan.paths & plan.messages;
        plan.paths &= !plan.texts;
        (plan.time != UNUSED && plan.value != UNUSED).then_some((plan, fields))
    }
}

impl<'a> Cell<'a> {
    #[inline(always)]
    pub fn new(text: &'a [u8], start: usize, end: usize) -> Cell<'a> {
        Cell { padded: &text[start..], length: end - start }
    }

    #[inline(always)]
    pub fn bytes(self) -> &'a [u8] {
        &self.padded[..self.length]
    }
}
