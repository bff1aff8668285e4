//! An event as a cell lists it.

use crate::domain::{Outcome, ResponseTime};

/// One event without a weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sample {
    /// In ns.
    pub(super) value: u64,
    /// Twice the [code](Outcome::code) of its outcome, plus one if it was late.
    pub(super) tag: u16,
}

impl Sample {
    /// The number of bits of a tag.
    pub(super) const TAG_BITS: u32 = 13;

    /// Returns the sample of an event.
    #[inline]
    pub fn new(value: ResponseTime, outcome: Outcome, is_late: bool) -> Sample {
        Sample::with_tag(value, Sample::tag(outcome, is_late))
    }

    /// Like [`Sample::new`], with a result of [`Sample::tag`].
    #[inline]
    pub fn with_tag(value: ResponseTime, tag: u16) -> Sample {
        Sample { value: value.0, tag }
    }

    /// Returns the 13 bits that a sample has besides its value.
    #[inline]
    pub fn tag(outcome: Outcome, is_late: bool) -> u16 {
        outcome.code() << 1 | u16::from(is_late)
    }

    /// Returns whether some outcome has this tag.
    pub(super) fn is_tag(tag: u16) -> bool {
        Outcome::from_code((tag >> 1).into()).is_some_and(|outcome| outcome.code() == tag >> 1)
    }

    #[inline]
    pub(super) fn outcome_code(self) -> u16 {
        self.tag >> 1
    }

    #[inline]
    pub(super) fn is_late(self) -> bool {
        self.tag & 1 == 1
    }
}
