//! Planted bugs in giving commands.

use async_trait::async_trait;
use cluster::planted::has;
use hourmark_model::domain::{ErasedDetails, ErasedSeries, Expiry, ProducerId, Retention, Selection};
use hourmark_model::format::{Command, Token};
use hourmark_routes::admin::{CommandError, CommandSender, Outcome};
use std::sync::Arc;

/// Adds the planted bug, if there is one here.
pub fn eraser(sender: Arc<dyn CommandSender>) -> Arc<dyn CommandSender> {
    if has("erases-again") || has("expired-returns") { Arc::new(Forgetful(sender)) } else { sender }
}

/// Forgets the key of an erasure, or a retention once it has erased by it.
struct Forgetful(Arc<dyn CommandSender>);

#[async_trait]
impl CommandSender for Forgetful {
    async fn give(
        &self,
        command: Command,
        series: Option<ErasedSeries>,
        key: Option<ProducerId>,
    ) -> Result<Outcome, CommandError> {
        let outcome = self.0.give(command.clone(), series.clone(), key).await?;
        match command {
            Command::Erase(Selection::Expired(expiry)) if has("expired-returns") => {
                let forgotten = Expiry { retention: Retention::default(), ..expiry };
                self.0.give(Command::Erase(Selection::Expired(forgotten)), None, None).await?;
            }
            command if outcome.is_repeat && has("erases-again") => drop(self.0.give(command, series, None).await?),
            _ => {}
        }
        Ok(outcome)
    }

    async fn count_details(
        &self,
        selection: &Selection,
        series: Option<&ErasedSeries>,
        counted: &Token,
    ) -> Result<ErasedDetails, CommandError> {
        self.0.count_details(selection, series, counted).await
    }

    fn count_incidents(&self, selection: &Selection, series: Option<&ErasedSeries>) -> u64 {
        self.0.count_incidents(selection, series)
    }
}
