//! What the routes of `/v1/settings` need from the rest of the node.

use async_trait::async_trait;
use hourmark_admin_api::CommandError;
use hourmark_model::domain::{
    Environments, EventRetention, EventSettings, Expiry, LabelSettings, MinuteRetention, Retention, Window,
};
use std::time::Duration;

/// Reads and changes the cluster's settings. `src/service/node` implements it.
#[async_trait]
pub trait SettingsStore: Send + Sync + 'static {
    /// Returns the settings as far as this node knows them.
    fn current(&self) -> SettingsView;

    /// Changes the settings, and returns the result. `base`: only if they have this revision now.
    async fn change(&self, edit: &SettingsEdit, base: Option<u64>) -> Result<SettingsView, CommandError>;
}

/// One revision of the settings. A part is `None` if a response leaves it out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingsView {
    /// The retention at the current hour, with the number of the revision.
    pub expiry: Expiry,
    /// The window of new hours.
    pub window: Window,
    /// How long minutes are kept.
    pub minutes: Option<MinuteRetention>,
    /// How labels are treated.
    pub labels: Option<LabelSettings>,
    /// What is kept of single events.
    pub events: Option<EventSettings>,
    /// Whether the severity of incidents follows their harm.
    pub severity_by_harm: Option<bool>,
    /// Which environments can page.
    pub environments: Option<Environments>,
}

/// What one request changes. It always replaces the retention.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingsEdit {
    /// How long hours are kept.
    pub retention: Retention,
    /// The window of new hours; `None` if it stays as it is.
    pub window: Option<Window>,
    /// What changes for minutes.
    pub minutes: MinuteChange,
    /// What changes for labels.
    pub labels: LabelChange,
    /// What changes for single events.
    pub events: EventChange,
    /// `None` if it stays as it is.
    pub severity_by_harm: Option<bool>,
    /// `None` if they stay as they are.
    pub environments: Option<Environments>,
}

impl SettingsEdit {
    /// Returns the settings after the edit, with the old revision. Of the optional parts, it has only those that the edit changes,
    /// because an older client rejects the fields of the others.
    pub fn applied_to(&self, current: SettingsView) -> SettingsView {
        let SettingsEdit { retention, window, minutes, labels, events, severity_by_harm, environments } = self;
        SettingsView {
            severity_by_harm: *severity_by_harm,
            environments: environments.clone(),
            expiry: Expiry { retention: retention.clone(), ..current.expiry },
            window: window.unwrap_or(current.window),
            minutes: (!minutes.is_empty()).then(|| minutes.applied_to(current.minutes.unwrap_or_default())),
            labels: (!labels.is_empty()).then(|| labels.applied_to(current.labels.unwrap_or_default())),
            events: (!events.is_empty()).then(|| events.applied_to(current.events.unwrap_or_default())),
        }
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
