//! Planted bugs in giving commands.

use async_trait::async_trait;
use cluster::planted::has;
use hourmark_model::domain::{Expiry, MinuteRetention, ProducerId, Retention, Selection, Window};
use hourmark_model::format::Command;
use hourmark_server::admin::{CommandError, Eraser, MinuteChange, Outcome};
use std::sync::Arc;

/// Adds the planted bug, if there is one here.
pub fn eraser(eraser: Arc<dyn Eraser>) -> Arc<dyn Eraser> {
    if has("erases-again") || has("expired-returns") { Arc::new(Forgetful(eraser)) } else { eraser }
}

/// Forgets the key of an erasure, or a retention once it has erased by it.
struct Forgetful(Arc<dyn Eraser>);

#[async_trait]
impl Eraser for Forgetful {
    async fn give(&self, command: Command, key: Option<ProducerId>) -> Result<Outcome, CommandError> {
        let outcome = self.0.give(command.clone(), key).await?;
        match command {
            Command::Erase(Selection::Expired(expiry)) if has("expired-returns") => {
                let forgotten = Expiry { retention: Retention::default(), ..expiry };
                self.0.give(Command::Erase(Selection::Expired(forgotten)), None).await?;
            }
            command if outcome.is_repeat && has("erases-again") => drop(self.0.give(command, None).await?),
            _ => {}
        }
        Ok(outcome)
    }

    fn expiry(&self) -> Expiry {
        self.0.expiry()
    }

    fn window(&self) -> Window {
        self.0.window()
    }

    async fn set(
        &self,
        retention: &Retention,
        window: Option<Window>,
        base: Option<u64>,
    ) -> Result<(u64, Window), CommandError> {
        self.0.set(retention, window, base).await
    }

    fn minutes(&self) -> Option<MinuteRetention> {
        self.0.minutes()
    }

    async fn set_with_minutes(
        &self,
        retention: &Retention,
        window: Option<Window>,
        minutes: MinuteChange,
        base: Option<u64>,
    ) -> Result<(u64, Window, MinuteRetention), CommandError> {
        self.0.set_with_minutes(retention, window, minutes, base).await
    }
}
