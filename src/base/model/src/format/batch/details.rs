//! The optional columns of a batch: outcomes, weights and routes. Each has a varint for each event, in the order of the other columns.
//!
//! | column | bit | content |
//! |---|---|---|
//! | outcomes | 1 | the [code](Outcome::code) of the outcome: 4 × (status + 1, or 0) + (0 unknown, 1 success, 2 failure) |
//! | weights | 2 | 1 to 65,535 |
//! | routes | 4 | first the number of names, and the length and bytes of each; then for each event the number of its name, from 1, or 0 |

use super::column;
use crate::domain::{Outcome, Route, Weight};
use crate::format::codec::{Error, Reader, put_bytes, put_varint};
use std::num::NonZeroU16;

pub(super) const OUTCOMES: u8 = 1;
pub(super) const WEIGHTS: u8 = 2;
pub(super) const ROUTES: u8 = 4;

/// The names of a batch may always take this many bytes. If the batch is too large then, its events are the reason.
const NAMES_BYTES_MIN: usize = 256 << 10;

/// The optional fields of an event in a batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Detail {
    /// The number of its route in [`Batch::routes`](super::Batch::routes), from 1; 0 if it has none.
    pub route: u32,
    /// How the request ended.
    pub outcome: Outcome,
    /// How many requests it stands for.
    pub weight: Weight,
}

/// Returns the bits of the columns that these events need.
pub(super) fn columns(details: &[Detail]) -> u8 {
    let bit = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
    details.iter().fold(0, |columns, detail| {
        columns
            | bit(detail.outcome != Outcome::UNKNOWN, OUTCOMES)
            | bit(detail.weight != Weight::ONE, WEIGHTS)
            | bit(detail.route != 0, ROUTES)
    })
}

/// Appends the columns. `routes`: the names that the details refer to. If the names would make `out` longer than `bytes_max`, the routes
/// with the fewest events become [`Route::OTHER`].
pub(super) fn put(out: &mut Vec<u8>, details: &[Detail], columns: u8, routes: &[&[u8]], bytes_max: usize) {
    if columns & OUTCOMES != 0 {
        column::put(out, details, |detail| detail.outcome.code().into());
    }
    if columns & WEIGHTS != 0 {
        column::put(out, details, |detail| detail.weight.get().into());
    }
    if columns & ROUTES != 0 {
        put_routes(out, details, routes, bytes_max);
    }
}

fn put_routes(out: &mut Vec<u8>, details: &[Detail], routes: &[&[u8]], bytes_max: usize) {
    /// The number of names, and [`Route::OTHER`] with its length.
    const OVERHEAD_BYTES: usize = 16;
    let mut events = vec![0u32; routes.len() + 1];
    details.iter().for_each(|detail| events[detail.route as usize] += 1);
    // The most frequent routes also get the shortest numbers.
    let mut used: Vec<usize> = (1..events.len()).filter(|route| events[*route] > 0).collect();
    used.sort_by_key(|route| std::cmp::Reverse(events[*route]));
    let column_bytes = details.len() * ((used.len() + 1).ilog2() as usize / 7 + 1);
    let mut room = bytes_max.saturating_sub(out.len() + column_bytes + OVERHEAD_BYTES).max(NAMES_BYTES_MIN);
    let mut fits = |route: &&usize| room.checked_sub(routes[**route - 1].len() + 2).map(|left| room = left).is_some();
    let kept = used.iter().take_while(&mut fits).count();
    put_varint(out, used.len().min(kept + 1) as u128);
    used[..kept].iter().for_each(|route| put_bytes(out, routes[route - 1]));
    if kept < used.len() {
        put_bytes(out, Route::OTHER.as_bytes());
    }
    let mut numbers = vec![0; events.len()];
    used.iter().enumerate().for_each(|(place, route)| numbers[*route] = place.min(kept) + 1);
    column::put(out, details, |detail| numbers[detail.route as usize] as u64);
}

/// Reads the columns of `count` events, and the names of their routes.
pub(super) fn take<'a>(
    reader: &mut Reader<'a>,
    columns: u8,
    count: usize,
) -> Result<(Vec<Detail>, Vec<&'a str>), Error> {
    let (mut details, mut routes) = (vec![Detail::default(); count], Vec::new());
    if columns & OUTCOMES != 0 {
        // Most events have the outcome of the one before them.
        let mut last = Outcome::UNKNOWN;
        column::take(reader, &mut details, "outcome", |detail, code| {
            let is_valid =
                code == u64::from(last.code()) || Outcome::from_code(code).map(|outcome| last = outcome).is_some();
            detail.outcome = last;
            is_valid
        })?;
    }
    if columns & WEIGHTS != 0 {
        column::take(reader, &mut details, "weight", |detail, weight| {
            u16::try_from(weight).ok().and_then(NonZeroU16::new).map(|weight| detail.weight = Weight(weight)).is_some()
        })?;
    }
    if columns & ROUTES != 0 {
        for _ in 0..reader.length()? {
            routes.push(Some(reader.text()?).filter(|name| Route::is_valid(name)).ok_or(reader.invalid("route"))?);
        }
        column::take(reader, &mut details, "number of a route", |detail, route| {
            detail.route = route as u32;
            route <= routes.len() as u64
        })?;
    }
    Ok((details, routes))
}
