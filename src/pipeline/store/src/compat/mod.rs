//! Reads the data of earlier releases.

pub mod convert;
