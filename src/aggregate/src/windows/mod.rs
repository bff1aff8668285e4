//! The open hour windows of a partition. Pure data structures, which the actors own.

pub mod erasures;
pub mod filling;
pub mod hour_set;
pub mod imports;
pub mod open_apps;
pub mod watermark;
pub mod window_table;
