//! Says how to clear the lost requests that the rejected lines of a run have become. The receipts name their apps and hours.

use hourmark_client::AppRange;
use hourmark_console::process::quoted;
use hourmark_model::domain::Hour;
use std::collections::{BTreeMap, BTreeSet};

/// A longer gap ends a command. A line without a time may be lost at the present, and the months before that have other senders' losses.
const GAP_HOURS_MAX: u32 = 24;

/// The apps with losses in each hour.
#[derive(Debug, Default)]
pub struct LostHours(BTreeMap<Hour, BTreeSet<String>>);

impl LostHours {
    /// Adds the losses of a receipt.
    pub fn add(&mut self, losses: &[AppRange]) {
        for AppRange { app_id, from, .. } in losses {
            if let Some(start) = from.as_deref().and_then(Hour::parse_border) {
                self.0.entry(start.hour()).or_default().insert(app_id.clone());
            }
        }
    }

    /// Returns the message with the commands, if there are losses. `flags` select the cluster.
    pub fn how_to_clear(&self, flags: &str) -> Option<String> {
        let hours = Vec::from_iter(self.0.keys().copied());
        let mut commands = String::new();
        for run in hours.chunk_by(|one, next| next.0 - one.0 <= GAP_HOURS_MAX) {
            let apps = BTreeSet::from_iter(run.iter().flat_map(|hour| &self.0[hour]));
            // With the equals sign, a name may begin with a hyphen.
            let apps = String::from_iter(apps.into_iter().map(|app| format!(" --losses={}", quoted(app))));
            let (from, to) = (run[0], run[run.len() - 1].end().hour());
            commands += &format!("\n  hourmark erase{apps} --from {from} --to {to}{flags}");
        }
        (!commands.is_empty()).then(|| {
            format!(
                "Results count the rejected lines as lost requests. After you have sent these lines or undone the import, run:{commands}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_hours_get_a_command_of_their_own() {
        let mut lost = LostHours::default();
        assert_eq!(lost.how_to_clear(""), None);
        let losses = [("shop", "2026-03-01T10"), ("my cart", "2026-03-02T10"), ("shop", "2026-11-22T20")];
        lost.add(&losses.map(|(app, hour)| AppRange { app_id: app.into(), from: Some(hour.into()), to: None }));
        assert_eq!(
            Vec::from_iter(lost.how_to_clear(" --server a").unwrap().lines().skip(1)),
            [
                "  hourmark erase --losses='my cart' --losses=shop --from 2026-03-01T10:00:00Z --to 2026-03-02T11:00:00Z --server a",
                "  hourmark erase --losses=shop --from 2026-11-22T20:00:00Z --to 2026-11-22T21:00:00Z --server a",
            ]
        );
    }
}
