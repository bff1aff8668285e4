//! Gives generated and damaged input to the parsers and decoders of all crates.

mod checks;
mod differential;
mod outside_bytes;
