//! Gives generated and damaged input to the parsers and decoders of all crates.

mod differential;
#[path = "../fuzz/src/lib.rs"]
mod fuzz;
mod outside_bytes;
