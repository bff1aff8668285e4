//! What commands mean for reads of one table of open windows. Pure.

use hourmark_model::domain::{Expiry, Selection};
use hourmark_model::format::Command;
use hourmark_scan::{OpenSelection, OpenTable};
use std::sync::Arc;

/// The command that a table begins with, and the expiry that holds for its events.
#[derive(Debug, Clone)]
pub struct Erasures {
    has_command: bool,
    erased: Option<Arc<Selection>>,
    expiry: Arc<Expiry>,
}

impl Erasures {
    /// For a table without a command.
    pub fn new(expiry: impl Into<Arc<Expiry>>) -> Erasures {
        Erasures { has_command: false, erased: None, expiry: expiry.into() }
    }

    /// Notes the table's command.
    pub fn begin_with(&mut self, command: &Command) {
        self.has_command = true;
        self.erased = command.erases(&self.expiry).cloned().map(Arc::new);
        if let Some(Selection::Expired(expiry)) = self.erased.as_deref() {
            self.expiry = Arc::new(expiry.clone());
        }
    }

    /// Notes that the table begins with a restore step, which erases nothing.
    pub fn begin_with_restore_step(&mut self) {
        self.has_command = true;
    }

    /// Whether somebody waits for the table's checkpoint.
    pub fn has_command(&self) -> bool {
        self.has_command
    }

    /// Returns those of a full table, and leaves those of the next one.
    pub fn take(&mut self) -> Erasures {
        std::mem::replace(self, Erasures::new(Arc::clone(&self.expiry)))
    }

    /// Whether the table's checkpoint erases anything.
    pub fn erases(&self) -> bool {
        self.erased.is_some()
    }

    /// Whether a read has to wait for the table's checkpoint: it would add later events to rollups that are about to go.
    pub fn hold_up(&self, read: &OpenSelection) -> bool {
        match (&self.erased, read) {
            (Some(erased), OpenSelection::Hours(app, hours)) => erased.overlaps(app.as_str(), hours),
            (erased, _) => erased.is_some(),
        }
    }

    /// What a read has found in the table, without the expired hours, which its checkpoint will not store.
    pub fn unexpired(&self, mut found: OpenTable, read: &OpenSelection) -> OpenTable {
        if let OpenSelection::Hours(app, _) = read {
            let horizon = self.expiry.horizon(app.as_str().as_bytes());
            found.deltas.retain(|(hour, _)| *hour >= horizon);
        }
        found.apps.retain_mut(|hours| {
            hours.first = hours.first.max(self.expiry.horizon(hours.app.as_str().as_bytes()));
            hours.first <= hours.last
        });
        found
    }
}
