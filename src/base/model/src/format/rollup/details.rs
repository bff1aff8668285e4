//! The bytes of a rollup's weights and outcomes, which follow its plain numbers.
//!
//! The byte of flags is 32, plus 1 if the hour has minutes, 2 if it has weights, and 4 if it has outcomes.
//!
//! | flag | field | size | meaning |
//! |---|---|---|---|
//! | weights | extrapolated | varint | the count minus the number of events |
//! | outcomes | forms | 1 | the form of the successes, plus 16 times that of the failures |
//! | outcomes | parts | | the successes, then the failures; with weights, forms 2 to 4 end with their own `extrapolated` |
//! | outcomes | statuses | varints | how many, then for each its [code](Outcome::code) as difference to the one before, and its count |
//!
//! A part repeats values of the whole rollup, so most forms refer to those:
//!
//! | form | the part is | bytes |
//! |---|---|---|
//! | 0 | empty | none |
//! | 1 | the whole rollup | none |
//! | 2 | anything | a [plain](super::plain) rollup |
//! | 3 | some of the whole's exact values | varints: late, a bit for each of these values |
//! | 4 | most of the whole's sketch | varints: late, sum, min, max; then zeros and bins of the other values |

use super::plain::{put_plain, put_sketch, put_sum_and_extremes, take_plain, take_sketch};
use crate::domain::{Outcome, OutcomeKind, ResponseTime, Rollup, Values};
use crate::format::codec::{Error, Reader, put_varint};

const FLAGS: u8 = 32;

const EMPTY: u8 = 0;
const WHOLE: u8 = 1;
const PLAIN: u8 = 2;
const SUBSET: u8 = 3;
const COMPLEMENT: u8 = 4;

/// What a rollup has besides its plain numbers and quarters.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Flags {
    pub(super) has_minutes: bool,
    has_weights: bool,
    has_outcomes: bool,
}

impl Flags {
    pub(super) fn of(rollup: &Rollup) -> Flags {
        Flags {
            has_minutes: rollup.has_minutes(),
            has_weights: rollup.is_estimated(),
            has_outcomes: rollup.error_count().is_some(),
        }
    }

    /// `None` if no flag is set: such a rollup keeps the bytes that released versions read.
    pub(super) fn byte(self) -> Option<u8> {
        let bits = u8::from(self.has_minutes) | u8::from(self.has_weights) << 1 | u8::from(self.has_outcomes) << 2;
        (bits != 0).then_some(FLAGS | bits)
    }

    pub(super) fn from_byte(byte: u8) -> Option<Flags> {
        let flags = Flags { has_minutes: byte & 1 != 0, has_weights: byte & 2 != 0, has_outcomes: byte & 4 != 0 };
        (flags.byte() == Some(byte)).then_some(flags)
    }
}

pub(super) fn put(out: &mut Vec<u8>, rollup: &Rollup, flags: Flags, scale: u8) {
    put_weights(out, rollup, flags);
    if !flags.has_outcomes {
        return;
    }
    let forms = out.len();
    out.push(0);
    for kind in OutcomeKind::ALL {
        let form = match rollup.part(kind) {
            None => EMPTY,
            Some(part) if part.count() == rollup.count() => WHOLE,
            Some(part) => {
                let form = put_part(out, rollup, part, scale);
                put_weights(out, part, flags);
                form
            }
        };
        out[forms] |= form << (4 * kind as u8);
    }
    put_varint(out, rollup.statuses().len() as u128);
    let mut before = 0;
    for (outcome, count) in rollup.statuses() {
        put_varint(out, u128::from(outcome.code() - before));
        put_varint(out, u128::from(*count));
        before = outcome.code();
    }
}

/// Reads the details of `rollup`, and returns it with them.
pub(super) fn take(reader: &mut Reader<'_>, rollup: Rollup, flags: Flags, scale: u8) -> Result<Rollup, Error> {
    let rollup = take_weights(reader, rollup, flags)?;
    if !flags.has_outcomes {
        return Ok(rollup);
    }
    let forms = reader.byte()?;
    let mut parts = [None, None];
    for (part, form) in parts.iter_mut().zip([forms & 15, forms >> 4]) {
        *part = match form {
            EMPTY => None,
            WHOLE => Some(rollup.plain()),
            _ => {
                let plain = take_part(reader, &rollup, form, scale)?;
                Some(take_weights(reader, plain, flags)?)
            }
        };
    }
    let (mut statuses, mut code) = (Vec::new(), 0u64);
    for _ in 0..reader.length()? {
        code = code.saturating_add(reader.varint()?);
        statuses.push((Outcome::from_code(code).ok_or(reader.invalid("status"))?, reader.varint()?));
    }
    rollup.with_outcomes(parts, statuses).ok_or(reader.invalid("combination of outcomes"))
}

fn put_weights(out: &mut Vec<u8>, rollup: &Rollup, flags: Flags) {
    if flags.has_weights {
        put_varint(out, u128::from(rollup.count() - rollup.events()));
    }
}

fn take_weights(reader: &mut Reader<'_>, rollup: Rollup, flags: Flags) -> Result<Rollup, Error> {
    if !flags.has_weights {
        return Ok(rollup);
    }
    rollup.with_extrapolated(reader.varint()?).ok_or(reader.invalid("weight"))
}

/// Returns the form that it has written.
fn put_part(out: &mut Vec<u8>, whole: &Rollup, part: &Rollup, scale: u8) -> u8 {
    match (whole.values(), part.values()) {
        (Values::Exact(all), Values::Exact(own)) => {
            let mut own = own.iter().peekable();
            let bits = all.iter().enumerate().filter(|(_, value)| own.next_if_eq(value).is_some());
            let bits = bits.fold(0u128, |bits, (place, _)| bits | 1 << place);
            put_varint(out, u128::from(part.late()));
            put_varint(out, bits);
            SUBSET
        }
        (Values::Sketch(all), Values::Sketch(own))
            if part.count() > whole.count() / 2
                && let Some(others) = all.without(own) =>
        {
            put_varint(out, u128::from(part.late()));
            put_sum_and_extremes(out, part);
            put_sketch(out, &others);
            COMPLEMENT
        }
        _ => {
            put_plain(out, part, scale);
            PLAIN
        }
    }
}

fn take_part(reader: &mut Reader<'_>, whole: &Rollup, form: u8, scale: u8) -> Result<Rollup, Error> {
    let part = match (form, whole.values()) {
        (SUBSET, Values::Exact(all)) => {
            let (late, bits) = (reader.varint()?, reader.varint()?);
            let own = all.iter().enumerate().filter(|(place, _)| bits >> place & 1 == 1);
            Rollup::of_exact(late, own.map(|(_, value)| *value).collect())
        }
        (COMPLEMENT, Values::Sketch(all)) => {
            let (late, sum_ns) = (reader.varint()?, reader.varint_128()?);
            let (min, max) = (ResponseTime(reader.varint()?), ResponseTime(reader.varint()?));
            all.without(&take_sketch(reader)?).and_then(|own| Rollup::of_sketch(late, sum_ns, min, max, own))
        }
        (PLAIN, Values::Sketch(_)) => {
            let kind = reader.byte()?;
            Some(take_plain(reader, kind, scale)?)
        }
        _ => None,
    };
    part.ok_or(reader.invalid("outcome"))
}
