//! A command that waits in the tail until a checkpoint executes it.

use hourmark_model::domain::ErasedSeries;
use hourmark_model::format::Command;

/// A command, and the series that it applies to within the selected hours.
#[derive(Debug)]
pub struct ScopedCommand {
    pub command: Command,
    /// `None` if the command applies to all data of the selected hours.
    pub series: Option<ErasedSeries>,
}
