//! Deletion: a command leaves tombstones, and a background sweep then removes the rows that they hide.

pub mod command;
pub mod erase;
pub mod instances;
mod moved;
pub mod rehearsal;
pub mod remains;
pub mod survey;
pub mod sweep;
pub mod tombstones;
pub mod walk;
mod write_off;
