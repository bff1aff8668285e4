//! Tests of the write-ahead log on a simulated disk.

#![allow(clippy::unwrap_used, reason = "a test that panics fails")]

mod bit_flips;
mod crash_states;
mod operations;
mod support;
