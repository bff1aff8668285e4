//! The commands that measure and test Hourmark: [`bench`](mod@bench) loads a real cluster, and [`simulate`] runs simulated ones.

pub mod bench;
#[cfg_attr(not(all(feature = "simulation", tokio_unstable)), path = "no_simulator.rs")]
pub mod simulate;
