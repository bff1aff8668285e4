//! The optional columns of a batch: outcomes, weights and routes. Each has a varint for each event, in the order of the other columns.
//!
//! | column | bit | content |
//! |---|---|---|
//! | outcomes | 1 | the [code](Outcome::code) of the outcome: 4 × (status + 1, or 0) + (0 unknown, 1 success, 2 failure) |
//! | weights | 2 | 1 to 65,535 |
//! | routes | 4 | first the number of names, and the length and bytes of each; then for each event the number of its name, from 1, or 0 |

use crate::domain::{Outcome, Route, Weight};
use crate::format::codec::{Error, Reader, put_bytes, put_varint};
use std::num::NonZeroU16;

const OUTCOMES: u8 = 1;
pub(super) const WEIGHTS: u8 = 2;
const ROUTES: u8 = 4;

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
/// with the fewest events become [`Route::OTHER`]: a scanner's URLs must not get a request rejected.
pub(super) fn put(out: &mut Vec<u8>, details: &[Detail], columns: u8, routes: &[&[u8]], bytes_max: usize) {
    if columns & OUTCOMES != 0 {
        details.iter().for_each(|detail| put_varint(out, detail.outcome.code().into()));
    }
    if columns & WEIGHTS != 0 {
        details.iter().for_each(|detail| put_varint(out, detail.weight.get().into()));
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
    details.iter().for_each(|detail| put_varint(out, numbers[detail.route as usize] as u128));
}

/// Reads the columns of `count` events, and the names of their routes.
pub(super) fn take<'a>(
    reader: &mut Reader<'a>,
    columns: u8,
    count: usize,
) -> Result<(Vec<Detail>, Vec<&'a str>), Error> {
    let (mut details, mut routes) = (vec![Detail::default(); count], Vec::new());
    if columns & OUTCOMES != 0 {
        for detail in &mut details {
            detail.outcome = Outcome::from_code(reader.varint()?).ok_or_else(|| reader.invalid("outcome"))?;
        }
    }
    if columns & WEIGHTS != 0 {
        for detail in &mut details {
            let weight = u16::try_from(reader.varint()?).ok().and_then(NonZeroU16::new);
            detail.weight = Weight(weight.ok_or_else(|| reader.invalid("weight"))?);
        }
    }
    if columns & ROUTES != 0 {
        for _ in 0..reader.length()? {
            routes.push(Some(reader.text()?).filter(|name| Route::is_valid(name)).ok_or(reader.invalid("route"))?);
        }
        for detail in &mut details {
            let route = u32::try_from(reader.varint()?).ok().filter(|route| *route as usize <= routes.len());
            detail.route = route.ok_or_else(|| reader.invalid("number of a route"))?;
        }
    }
    Ok((details, routes))
}
