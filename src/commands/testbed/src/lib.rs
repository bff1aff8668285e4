//! The commands that measure and test Hourmark: [`bench`](mod@bench) sends load to a real cluster, and [`simulate`] runs
//! simulated clusters under faults.

pub mod bench;
#[cfg_attr(not(feature = "simulation"), path = "no_simulator.rs")]
pub mod simulate;
