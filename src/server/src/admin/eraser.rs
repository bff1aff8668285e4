//! What erasing and the retention need from the rest of the node.

use async_trait::async_trait;
use cluster::NodeId;
use hourmark_api::CommandError;
use hourmark_model::domain::{
    Erased, ErasedSeries, EventRetention, EventSettings, Expiry, LabelSettings, MinuteRetention, ProducerId, Retention,
    Selection, Window,
};
use hourmark_model::format::{Command, Token};
use std::collections::BTreeSet;
use std::time::Duration;

/// Gives commands to partitions. `src/node` implements it.
#[async_trait]
pub trait Eraser: Send + Sync + 'static {
    /// Has all partitions that it concerns carry out a command. With a `key`, each does so once, however often this is called.
    async fn give(&self, command: Command, key: Option<ProducerId>) -> Result<Outcome, CommandError>;

    /// Like [`Eraser::give`] for a route or a label. Not part of the stable interface.
    #[doc(hidden)]
    async fn give_for_series(
        &self,
        _command: Command,
        _series: ErasedSeries,
        _key: Option<ProducerId>,
    ) -> Result<Outcome, CommandError> {
        Err(CommandError::Unavailable("this node cannot erase routes or labels".to_owned()))
    }

    /// Returns how many incidents an erasure would remove, as far as this node knows. Not part of the stable interface.
    #[doc(hidden)]
    fn count_incidents(&self, _selection: &Selection, _series: Option<&ErasedSeries>) -> u64 {
        0
    }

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

    /// Like [`Eraser::minutes`] for labels. Not part of the stable interface.
    #[doc(hidden)]
    fn labels(&self) -> Option<LabelSettings> {
        None
    }

    /// Like [`Eraser::minutes`] for single events. Not part of the stable interface.
    #[doc(hidden)]
    fn events(&self) -> Option<EventSettings> {
        None
    }

    /// Like [`Eraser::set_with_minutes`], and also changes the settings for labels and for single events. Not part of the stable interface.
    #[doc(hidden)]
    async fn set_with_labels(
        &self,
        retention: &Retention,
        window: Option<Window>,
        minutes: MinuteChange,
        labels: LabelChange,
        events: EventChange,
        base: Option<u64>,
    ) -> Result<(u64, Window, MinuteRetention, LabelSettings), CommandError> {
        if !labels.is_empty() || !events.is_empty() {
            return Err(CommandError::Unavailable("this node cannot store labels or exemplars".to_owned()));
        }
        let (revision, window, minutes) = self.set_with_minutes(retention, window, minutes, base).await?;
        Ok((revision, window, minutes, LabelSettings::default()))
    }
}

/// A change of the settings for labels. A field that is `None` stays as it is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LabelChange {
    /// See [`LabelSettings::instance_hours`].
    pub instance_hours: Option<Option<u32>>,
    /// See [`LabelSettings::split_environments`].
    pub split_environments: Option<bool>,
}

impl LabelChange {
    /// Returns whether it sets no field.
    pub fn is_empty(self) -> bool {
        self == LabelChange::default()
    }

    /// Returns the settings after the change.
    pub fn applied_to(self, current: LabelSettings) -> LabelSettings {
        LabelSettings {
            instance_hours: self.instance_hours.unwrap_or(current.instance_hours),
            split_environments: self.split_environments.unwrap_or(current.split_environments),
        }
    }
}

/// A change of the settings for single events. A field that is `None` stays as it is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EventChange {
    /// See [`EventSettings::error_messages`].
    pub error_messages: Option<bool>,
    /// See [`EventSettings::exemplar_bytes_max`].
    pub exemplar_bytes_max: Option<u64>,
    /// See [`EventSettings::calls`].
    pub calls: Option<bool>,
    /// See [`EventRetention::period`].
    pub period: Option<Duration>,
    /// See [`EventRetention::bytes_max`].
    pub bytes_max: Option<u64>,
}

impl EventChange {
    /// Returns whether it sets no field.
    pub fn is_empty(self) -> bool {
        self == EventChange::default()
    }

    /// Returns whether it sets a limit for retained events.
    pub fn has_retention(self) -> bool {
        self.period.is_some() || self.bytes_max.is_some()
    }

    /// Returns the settings after the change.
    pub fn applied_to(self, current: EventSettings) -> EventSettings {
        let old = current.retention.unwrap_or_default();
        let new = EventRetention {
            period: self.period.unwrap_or(old.period),
            bytes_max: self.bytes_max.unwrap_or(old.bytes_max),
        };
        EventSettings {
            error_messages: self.error_messages.or(current.error_messages),
            exemplar_bytes_max: self.exemplar_bytes_max.unwrap_or(current.exemplar_bytes_max),
            calls: self.calls.or(current.calls),
            retention: self.has_retention().then_some(new).or(current.retention),
        }
    }
}

/// A change of the settings for minutes. A field that is `None` stays as it is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MinuteChange {
    /// See [`MinuteRetention::hours`].
    pub hours: Option<u32>,
    /// See [`MinuteRetention::bytes_max`].
    pub bytes_max: Option<u64>,
}

impl MinuteChange {
    /// Returns whether it sets no field.
    pub fn is_empty(self) -> bool {
        self == MinuteChange::default()
    }

    /// Returns the settings after the change.
    pub fn applied_to(self, current: MinuteRetention) -> MinuteRetention {
        MinuteRetention {
            hours: self.hours.unwrap_or(current.hours),
            bytes_max: self.bytes_max.unwrap_or(current.bytes_max),
        }
    }
}

/// What a command has done.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outcome {
    /// What it has found.
    pub erased: Erased,
    /// Whether any partition had it before.
    pub is_repeat: bool,
    /// Where it stands in the logs.
    pub token: Token,
    /// Nodes with replicas that are not known to have carried it out yet.
    pub pending_nodes: BTreeSet<NodeId>,
}
