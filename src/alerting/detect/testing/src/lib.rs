//! What the tests of the detector, its benchmark `accuracy` and the scoreboard share.

mod memory;
mod random;

pub use memory::Memory;
pub use random::{Noise, Random};
