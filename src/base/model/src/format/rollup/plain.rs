//! The bytes of a rollup's own numbers, without quarters, outcomes and weights.
//!
//! | field | size | meaning |
//! |---|---|---|
//! | kind | 1 | 0 = exact values, 1 = sketch, 2 = runs of equal exact values (if it has weights) |
//! | late | varint | how many of the events were late |
//! | exact: values | varint, then varints | how many, then each as difference to the one before, ascending, ns; sum, min and max follow from them |
//! | runs | varint, then varints | how many, then for each the difference to the value before, and its length |
//! | sketch: sum, min, max | varints | ns |
//! | sketch: zeros, bins | varints | values that are zero, number of bins |
//! | sketch: bin | varints each | key as zigzag difference to the key before (first: to 0), count |
//!
//! The bin with key `k` counts the values with `floor(ln(ms) / ln(gamma)) = k`, where `gamma = (1 + a) / (1 - a)`. The relative accuracy
//! `a` is a setting of the cluster, and not in the bytes.

use crate::domain::{BINS_MAX, EXACT_VALUES_MAX, ResponseTime, Rollup, Sketch, Values};
use crate::format::codec::{Error, Reader, put_varint, unzigzag, zigzag};

const EXACT: u8 = 0;
const SKETCH: u8 = 1;
const RUNS: u8 = 2;

pub(super) fn put_plain(out: &mut Vec<u8>, rollup: &Rollup, scale: u8) {
    let kind = match rollup.values() {
        Values::Exact(_) if rollup.is_estimated() => RUNS,
        Values::Exact(_) => EXACT,
        Values::Sketch(_) => SKETCH,
    };
    out.push(kind);
    put_varint(out, u128::from(rollup.late()));
    let scaled = |ns: u64| u128::from((0..scale).fold(ns, |rest, _| rest / 10));
    match rollup.values() {
        Values::Exact(values) if kind == RUNS => {
            put_varint(out, values.chunk_by(u64::eq).count() as u128);
            let mut before = 0;
            for run in values.chunk_by(u64::eq) {
                put_varint(out, scaled(run[0] - before));
                put_varint(out, run.len() as u128);
                before = run[0];
            }
        }
        Values::Exact(values) => {
            put_varint(out, values.len() as u128);
            let mut before = 0;
            for value in values {
                put_varint(out, scaled(value - before));
                before = *value;
            }
        }
        Values::Sketch(sketch) => {
            put_sum_and_extremes(out, rollup);
            put_sketch(out, sketch);
        }
    }
}

pub(super) fn put_sum_and_extremes(out: &mut Vec<u8>, rollup: &Rollup) {
    put_varint(out, rollup.sum_ns());
    put_varint(out, u128::from(rollup.min().0));
    put_varint(out, u128::from(rollup.max().0));
}

pub(super) fn put_sketch(out: &mut Vec<u8>, sketch: &Sketch) {
    put_varint(out, u128::from(sketch.zeros()));
    let filled = sketch.filled();
    put_varint(out, filled as u128);
    out.reserve(3 * filled);
    let mut before = 0;
    sketch.for_each_bin(|key, count| {
        let step = zigzag(i64::from(key - before));
        if (step | count) < 0x80 {
            out.extend_from_slice(&[step as u8, count as u8]);
        } else {
            put_varint(out, step.into());
            put_varint(out, count.into());
        }
        before = key;
    });
}

pub(super) fn take_plain(reader: &mut Reader<'_>, kind: u8, scale: u8) -> Result<Rollup, Error> {
    let late = reader.varint()?;
    let rollup = match kind {
        EXACT => Rollup::of_exact(late, take_exact(reader, 10u64.pow(scale.into()))?),
        RUNS => Rollup::of_exact(late, take_runs(reader, 10u64.pow(scale.into()))?),
        SKETCH => {
            let sum_ns = reader.varint_128()?;
            let (min, max) = (ResponseTime(reader.varint()?), ResponseTime(reader.varint()?));
            Rollup::of_sketch(late, sum_ns, min, max, take_sketch(reader)?)
        }
        _ => return Err(reader.invalid("kind")),
    };
    rollup.ok_or(reader.invalid("combination of numbers"))
}

fn take_exact(reader: &mut Reader<'_>, unit_ns: u64) -> Result<Vec<u64>, Error> {
    let count = reader.length()?;
    if count > EXACT_VALUES_MAX {
        return Err(reader.invalid("number of values"));
    }
    let mut before = 0u64;
    let mut values = Vec::with_capacity(count);
    for _ in 0..count {
        before = before.checked_add(reader.varint()?).ok_or_else(|| reader.invalid("value"))?;
        // What overflows is above the largest response time, and refused as such.
        values.push(before.saturating_mul(unit_ns));
    }
    Ok(values)
}

fn take_runs(reader: &mut Reader<'_>, unit_ns: u64) -> Result<Vec<u64>, Error> {
    let (mut values, mut before) = (Vec::new(), 0u64);
    for _ in 0..reader.length()? {
        before = before.checked_add(reader.varint()?).ok_or_else(|| reader.invalid("value"))?;
        let copies = reader.length()?;
        if copies == 0 || copies > EXACT_VALUES_MAX - values.len() {
            return Err(reader.invalid("number of values"));
        }
        values.resize(values.len() + copies, before.saturating_mul(unit_ns));
    }
    Ok(values)
}

pub(super) fn take_sketch(reader: &mut Reader<'_>) -> Result<Sketch, Error> {
    let (zeros, count) = (reader.varint()?, reader.length()?);
    if count > reader.remaining() / 2 || count > BINS_MAX as usize {
        return Err(reader.invalid("number of bins"));
    }
    if count == 0 {
        return Ok(Sketch::of_zeros(zeros));
    }
    let first = i32::try_from(unzigzag(reader.varint()?)).map_err(|_| reader.invalid("key"))?;
    let first = (first, reader.varint()?);
    // A negative distance becomes a huge one, which `of_bins` refuses.
    let distance = |step| unzigzag(step).cast_unsigned();
    let sketch = if let Some(short) = reader.short_pairs(count - 1) {
        let others = short.iter().map(|[step, count]| (distance(u64::from(*step)), u64::from(*count)));
        Sketch::of_bins(zeros, first, others)
    } else {
        let mut others = Vec::with_capacity(count - 1);
        for _ in 1..count {
            others.push((distance(reader.varint()?), reader.varint()?));
        }
        Sketch::of_bins(zeros, first, others.iter().copied())
    };
    sketch.ok_or_else(|| reader.invalid("bins"))
}
