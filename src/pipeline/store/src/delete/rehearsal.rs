//! Rehearses a command before it is appended to the log, by reading all data that the command would read.
//!
//! A replica cannot skip a command in its log. If the command needs a damaged file, the replica has to be rebuilt, and without another
//! replica the partition stays closed. The leader therefore checks first, while the command can still be rejected.

use super::command::ScopedCommand;
use super::erase::Erasing;
use crate::error::Error;
use crate::state::PartitionState;
use cluster_base::Offset;
use hourmark_model::domain::ErasedSeries;
use hourmark_model::format::Command;
use std::sync::Arc;

impl PartitionState {
    /// Describes a damaged file that a command would need at the moment, if there is one. Changes no stored data.
    pub async fn needed_damage(&self, command: Command, series: Option<ErasedSeries>) -> Option<String> {
        // Other errors are temporary, or stop the node whether or not the command is appended.
        let error = rehearse(self, Arc::new(ScopedCommand { command, series })).await.err()?;
        self.shared.is_file_damage(&error).then(|| error.to_string())
    }
}

/// Executes a command, but stops before the state would change.
pub(super) async fn rehearse(state: &PartitionState, command: Arc<ScopedCommand>) -> Result<Erasing, Error> {
    // The offset only identifies the outcome, which a rehearsal does not store.
    let mut erasing = Erasing::new(Offset(0), command, &state.shared.lock());
    loop {
        let reader = state.reader();
        let step = move || (erasing.step(&reader), erasing);
        let has_more;
        (has_more, erasing) = state.shared.environment.tasks.background(step).await;
        if !has_more? {
            return Ok(erasing);
        }
    }
}
