//! Reads generated samples through the public API, and compares the events in the log with what the processes have served.
//!
//! All tests check the same three properties:
//!
//! 1. **Nothing is invented.** The count of a process never exceeds what it has served.
//! 2. **Nothing vanishes.** Each request in a sample that was read is counted, or recorded as lost.
//! 3. **A gap heals.** After a missed, late or partial sample, the next whole one brings the missing requests.

#[allow(dead_code, reason = "the simulator uses the rest")]
#[path = "../../../../../simulation/src/prometheus/generator/mod.rs"]
mod generator;
mod node;
mod properties;
mod scene;
mod script;
mod setups;
mod stories;
mod upgrade;
