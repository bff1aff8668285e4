//! The commands that try out, measure and test Hourmark: [`dev`] runs a local cluster, [`bench`](mod@bench) sends load to a real
//! cluster, and [`simulate`] runs simulated clusters under faults.

pub mod bench;
pub mod dev;
#[cfg_attr(not(feature = "simulation"), path = "no_simulator.rs")]
pub mod simulate;
