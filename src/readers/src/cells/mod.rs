//! Parses the text of cells into times and response times.

pub mod date;
pub mod number;
pub mod record;
pub mod rules;
pub mod time;
