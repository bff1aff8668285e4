//! Parses the text of cells into times and response times.

pub mod clock;
pub mod date;
pub mod decimal;
pub mod number;
pub mod record;
pub mod time;
pub mod timestamp;
