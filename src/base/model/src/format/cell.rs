//! The breakdowns in a checkpoint: how the events of each hour divide among routes and minutes.
//!
//! A checkpoint has only the finest division. Replicas derive the rollups by route, by minute, and by both from it, so these add up by
//! construction, and each value is in the log twice instead of four times.
//!
//! The cells of an hour:
//!
//! | field | size | meaning |
//! |---|---|---|
//! | cells | varint | how many follow |
//! | route | varint | the number of the route in the checkpoint's list, from 1; 0 for none |
//! | minute | 1 | the minute of the hour plus one, or 0 for none; plus 128 if the cell has all events of the hour |
//! | rollup | | unless it has all events: a scale and a [rollup](super::rollup) |

use super::codec::{Error, Reader, put_varint};
use super::rollup;
use crate::domain::{Hour, MINUTES, MinuteRetention, Rollup, Route};
use std::collections::BTreeMap;

const HAS_ALL: u8 = 128;

/// Events of one app and hour that have the same route and minute. At least one of the two is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    /// Their route.
    pub route: Option<Route>,
    /// Their minute within the hour; `None` if the hour is too old to keep minutes.
    pub minute: Option<u8>,
    /// Their numbers, without quarters. It is not empty.
    pub rollup: Rollup,
}

/// Which minutes a partition keeps. The leader puts this into its checkpoints, so that all replicas expire the same minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MinuteLimits {
    /// The minutes of earlier hours expire.
    pub first_hour: Hour,
    /// The oldest minutes expire while all of them take more than this many bytes on disk, except those of the newest two hours.
    pub bytes_max: u64,
}

/// What a checkpoint has besides the deltas of hours.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Breakdowns {
    /// `None` leaves the stored minutes as they are.
    pub limits: Option<MinuteLimits>,
    /// The cells of each delta, in the order of the deltas. Deltas beyond the end have none.
    pub cells: Vec<Vec<Cell>>,
}

impl MinuteLimits {
    /// Returns the limits of a partition with this retention while `now` is the current hour.
    pub fn at(now: Hour, retention: MinuteRetention) -> MinuteLimits {
        MinuteLimits { first_hour: retention.first_hour(now).unwrap_or(Hour(u32::MAX)), bytes_max: retention.bytes_max }
    }
}

impl Breakdowns {
    /// Numbers the routes of all cells from 1, in the order of their names.
    pub(super) fn routes(&self) -> BTreeMap<&Route, usize> {
        let mut routes = BTreeMap::new();
        self.cells.iter().flatten().flat_map(|cell| &cell.route).for_each(|route| _ = routes.insert(route, 0));
        routes.values_mut().zip(1..).for_each(|(number, next)| *number = next);
        routes
    }
}

pub(super) fn put(out: &mut Vec<u8>, cells: &[Cell], hour: &Rollup, routes: &BTreeMap<&Route, usize>) {
    put_varint(out, cells.len() as u128);
    for cell in cells {
        put_varint(out, cell.route.as_ref().map_or(0, |route| routes[route]) as u128);
        let has_all = cell.rollup.count() == hour.count();
        out.push(cell.minute.map_or(0, |minute| minute + 1) | if has_all { HAS_ALL } else { 0 });
        if !has_all {
            rollup::put_scaled(out, &cell.rollup);
        }
    }
}

pub(super) fn take(reader: &mut Reader<'_>, hour: &Rollup, routes: &[Route]) -> Result<Vec<Cell>, Error> {
    let (mut cells, mut left) = (Vec::new(), hour.count());
    for _ in 0..reader.length()? {
        let route = match reader.length()?.checked_sub(1) {
            Some(place) => Some(routes.get(place).ok_or(reader.invalid("number of a route"))?.clone()),
            None => None,
        };
        let byte = reader.byte()?;
        let minute = (byte & !HAS_ALL).checked_sub(1);
        let rollup = if byte & HAS_ALL == 0 { rollup::take_scaled(reader)? } else { hour.without_quarters() };
        let is_valid = (1..=left).contains(&rollup.count())
            && minute.map_or(route.is_some(), |minute| u32::from(minute) < MINUTES)
            && rollup.quarters().is_none();
        if !is_valid {
            return Err(reader.invalid("cell"));
        }
        left -= rollup.count();
        cells.push(Cell { route, minute, rollup });
    }
    Ok(cells)
}
