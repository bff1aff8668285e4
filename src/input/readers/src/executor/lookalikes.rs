//! Finds the native lines in which the reference reader may find a [look-alike](crate::ndjson::Meanings) of the route or the status.
//!
//! Each such name gets a bit that no slot uses, so a line without a look-alike costs nothing extra.

use super::plan::UNUSED;
use crate::ndjson::Meanings;

/// The lowest bit of a look-alike. The native format has fewer slots.
const FIRST: usize = 32;

/// The bits of all look-alikes.
pub const ALL: u64 = (1 << UNUSED) - (1 << FIRST);

/// The look-alikes that an executor has met.
pub struct Lookalikes {
    /// The names, in the order of their bits. If the bits run out, further names share the last bit.
    names: Vec<String>,
    /// For the route and for the status: the bit of its slot, and the bits of its look-alikes.
    fields: [(u64, u64); 2],
}

impl Lookalikes {
    pub fn new(route_bit: u64, status_bit: u64) -> Lookalikes {
        Lookalikes { names: Vec::new(), fields: [(route_bit, 0), (status_bit, 0)] }
    }

    /// Returns the bit of an unused top-level field, or 0 if the field is not a look-alike.
    pub fn bit_of(&mut self, name: &str) -> u64 {
        let meanings = Meanings::within(name);
        if !meanings.has_any() {
            return 0;
        }
        let known = self.names.iter().position(|known| known == name);
        if known.is_none() && FIRST + self.names.len() < UNUSED {
            self.names.push(name.to_owned());
        }
        let bit = 1 << (FIRST + known.unwrap_or(self.names.len() - 1));
        for ((_, bits), is_meant) in self.fields.iter_mut().zip([meanings.is_route, meanings.is_status]) {
            *bits |= if is_meant { bit } else { 0 };
        }
        bit
    }

    /// Returns the `watched` look-alikes that a line has, for which the line lacks the real field. `present` holds the line's bits.
    pub fn suspects(&self, present: u64, watched: u64) -> u64 {
        let lacking = self.fields.iter().filter(|(slot, _)| present & slot == 0);
        lacking.fold(0, |all, (_, bits)| all | bits) & present & watched
    }
}
