//! A command as it waits in the tail, until a checkpoint carries it out.

use hourmark_model::domain::ErasedSeries;
use hourmark_model::format::Command;

/// A command, and what it applies to within the selected hours.
#[derive(Debug)]
pub struct ScopedCommand {
    pub command: Command,
    /// `None` for everything.
    pub series: Option<ErasedSeries>,
}
