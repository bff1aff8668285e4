//! Bugs that are planted on purpose, to prove that the simulator finds them. They need the cargo feature `planted-bugs`.
//!
//! These bugs replace a part where `node` connects it, so that the part itself has no code for them. Bugs that change only a
//! condition call [`has`] in place. `HOURMARK_PLANT` names the bug of a process.
//! `tests/campaign/planted_bugs.rs` lists which invariant finds which bug, and proves it.

mod append;
mod disk;
mod eraser;
mod leaders;
mod machine;
mod partition;
mod stored;

pub use append::append;
pub use disk::environment;
pub use eraser::eraser;
pub use leaders::leaders;
pub use machine::machine;
pub use partition::partition;
pub use stored::stored;

use cluster::planted::has;
use hourmark_cluster_settings::ClusterSettings;

/// Bug `coarse-sketch`: builds sketches with ten times the error that responses state.
pub fn sketches(settings: ClusterSettings) -> ClusterSettings {
    match has("coarse-sketch") {
        true => ClusterSettings { relative_accuracy: 0.1, ..settings },
        false => settings,
    }
}
