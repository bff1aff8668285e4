//! The rows of query results, and their formats. The server and the command line share them. No I/O.

mod comparison;
pub mod csv;
pub mod histogram;
mod measured;
mod milliseconds;
mod numbers;
mod times;

pub use comparison::{Change, Comparison, Direction};
pub use measured::{ApdexResponse, BelowResponse, Measured, SloResponse, SloState};
pub use milliseconds::Milliseconds;
pub use numbers::{Numbers, QuantileResponse};
pub use times::{Cut, Times};
