//! The released way to connect the routes that erase, which cannot change. The product itself uses [`CommandSender`] and
//! [`SettingsStore`].

use super::commands::{CommandSender, Outcome};
use super::routes::erase::command_endpoints;
use super::settings::{MinuteChange, SettingsEdit, SettingsStore, SettingsView};
use crate::http::Endpoints;
use async_trait::async_trait;
use hourmark_api::CommandError;
use hourmark_model::domain::{
    ErasedDetails, ErasedSeries, Expiry, MinuteRetention, ProducerId, Retention, Selection, Window,
};
use hourmark_model::format::{Command, Token};
use std::sync::Arc;

/// Returns the routes that erase, and those of the settings.
pub fn erase_endpoints(eraser: Arc<dyn Eraser>) -> Endpoints {
    let adapter = Arc::new(Adapter(eraser));
    command_endpoints(adapter.clone(), adapter)
}

/// Gives commands to partitions, and changes the retention of hours and minutes.
#[async_trait]
pub trait Eraser: Send + Sync + 'static {
    /// Has all partitions that it concerns carry out a command. With a `key`, each does so once, however often this is called.
    async fn give(&self, command: Command, key: Option<ProducerId>) -> Result<Outcome, CommandError>;

    /// The retention as far as this node knows it, now.
    fn expiry(&self) -> Expiry;

    /// The window as far as this node knows it.
    fn window(&self) -> Window;

    /// Changes the cluster's settings, and returns their revision and window. `base`: only if they have this revision now.
    async fn set(
        &self,
        retention: &Retention,
        window: Option<Window>,
        base: Option<u64>,
    ) -> Result<(u64, Window), CommandError>;

    /// Returns the settings for minutes as far as this node knows them; `None` if the cluster cannot store minutes.
    fn minutes(&self) -> Option<MinuteRetention> {
        None
    }

    /// Like [`Eraser::set`], and also changes and returns the settings for minutes.
    async fn set_with_minutes(
        &self,
        retention: &Retention,
        window: Option<Window>,
        minutes: MinuteChange,
        base: Option<u64>,
    ) -> Result<(u64, Window, MinuteRetention), CommandError> {
        if !minutes.is_empty() {
            return Err(CommandError::Unavailable("this node cannot store minutes".to_owned()));
        }
        let (revision, window) = self.set(retention, window, base).await?;
        Ok((revision, window, MinuteRetention::default()))
    }
}

/// Rejects the requests that an [`Eraser`] does not know.
struct Adapter(Arc<dyn Eraser>);

#[async_trait]
impl CommandSender for Adapter {
    async fn give(
        &self,
        command: Command,
        series: Option<ErasedSeries>,
        key: Option<ProducerId>,
    ) -> Result<Outcome, CommandError> {
        match series {
            Some(_) => Err(CommandError::Unavailable("this node cannot erase routes or labels".to_owned())),
            None => self.0.give(command, key).await,
        }
    }

    async fn count_details(
        &self,
        _: &Selection,
        _: Option<&ErasedSeries>,
        _: &Token,
    ) -> Result<Option<ErasedDetails>, CommandError> {
        Ok(None)
    }

    fn count_incidents(&self, _: &Selection, _: Option<&ErasedSeries>) -> u64 {
        0
    }
}

#[async_trait]
impl SettingsStore for Adapter {
    fn current(&self) -> SettingsView {
        // The revision is read first, so that a request based on this view cannot undo a change in between.
        let expiry = self.0.expiry();
        SettingsView {
            expiry,
            window: self.0.window(),
            minutes: self.0.minutes(),
            labels: None,
            events: None,
            severity_by_harm: None,
            environments: None,
        }
    }

    async fn change(&self, edit: &SettingsEdit, base: Option<u64>) -> Result<SettingsView, CommandError> {
        let SettingsEdit { retention, window, minutes, labels, events, severity_by_harm, environments } = edit;
        if !labels.is_empty() || !events.is_empty() || severity_by_harm.is_some() || environments.is_some() {
            return Err(CommandError::Unavailable("this node cannot store labels, exemplars or incidents".to_owned()));
        }
        let (revision, window, minutes) = self.0.set_with_minutes(retention, *window, *minutes, base).await?;
        let expiry = Expiry { revision, retention: retention.clone(), ..self.0.expiry() };
        Ok(SettingsView {
            expiry,
            window,
            minutes: Some(minutes),
            labels: None,
            events: None,
            severity_by_harm: None,
            environments: None,
        })
    }
}
