//! Reads what earlier releases have stored or logged, and converts it to the current types.
//!
//! | module | reads |
//! |---|---|
//! | `cells` | the routes and minutes of checkpoints that have no runs |
//! | `series_rows` | routes and minutes that are rows instead of segments |
//! | `shared_home` | the hashes of bodies that one partition remembered for the whole cluster |
//! | `summary` | every version of a partition's summary |

pub mod cells;
pub mod series_rows;
pub mod shared_home;
mod summary;
