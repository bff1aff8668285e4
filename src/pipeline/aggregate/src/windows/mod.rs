//! The open hour windows of a partition. Pure data structures, which the actors own.

pub mod breakdown;
pub mod cells;
pub mod checkpoint_entry;
pub mod condensing;
pub mod erasures;
pub mod exemplars;
pub mod filling;
pub mod hour_set;
pub mod imports;
pub mod label_sets;
pub mod labels;
pub mod open_apps;
pub mod order;
pub mod pass;
pub mod routes;
pub mod runs;
pub mod scan;
pub mod series;
pub mod table_limit;
pub mod watermark;
pub mod window_table;
