//! What the query commands have in common: their flags, their client, and the hints and notes on results.

pub mod client;
pub mod flags;
pub mod hints;
pub mod notes;
pub mod rows;
pub mod uncounted;
