//! What `query`, `top`, `apps` and `export` have in common: their flags, how they ask, and how answers are shown to people.

pub mod client;
pub mod flags;
pub mod hints;
pub mod notes;
