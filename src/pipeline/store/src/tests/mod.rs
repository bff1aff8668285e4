//! Tests of the module as a whole.

mod backups;
mod blocks;
mod breakdowns;
mod conversion;
mod crashes;
mod damage;
pub(crate) mod disk;
mod erasures;
mod events;
mod exemplars;
mod labels;
mod reads;
mod replays;
mod replicas;
mod salvage;
mod segments;
mod store;
mod world;
