//! This node's copy of the changeable settings.

use crate::changeable::Settings;
use crate::fixed::ClusterSettings;
use crate::stored::{Origin, decode};
use cluster::Cluster;
use cluster::environment::{Environment, lock};
use hourmark_model::domain::{
    Environments, EventSettings, EventTime, Expiry, Hour, MinuteRetention, OtlpSettings, RouteTemplates, Window,
};
use hourmark_query::Conditions;
use std::sync::{Arc, Mutex};

/// The settings of one revision.
#[derive(Clone, Default)]
pub struct Revision {
    /// The retention at the current hour, with the number of the revision.
    pub expiry: Arc<Expiry>,
    /// All settings.
    pub settings: Arc<Settings>,
}

/// The settings by this node's copy of them, and what has expired by its clock. Cheap to clone.
#[derive(Clone)]
pub struct CurrentSettings {
    cluster: Cluster,
    environment: Environment,
    origin: Origin,
    /// Every request reads the settings, so they are decoded only after a change.
    last: Arc<Mutex<Revision>>,
}

impl CurrentSettings {
    /// Follows the settings of `cluster`.
    pub fn new(cluster: &Cluster, environment: &Environment) -> CurrentSettings {
        let origin = Origin::at(ClusterSettings::founding_level(&cluster.settings()));
        CurrentSettings { cluster: cluster.clone(), environment: environment.clone(), origin, last: Arc::default() }
    }

    /// The expiry now; `None` if the settings were never changed.
    pub fn expiry(&self) -> Option<Arc<Expiry>> {
        self.get().map(|current| current.expiry)
    }

    /// Returns what depends on the release that created the cluster.
    pub fn origin(&self) -> Origin {
        self.origin
    }

    /// Returns how long minutes are kept.
    pub fn minutes(&self) -> MinuteRetention {
        self.get().map(|current| current.settings.minutes).unwrap_or_default()
    }

    /// Returns what is kept of single events, with this cluster's defaults filled in.
    pub fn events(&self) -> EventSettings {
        self.with_defaults(self.get().map(|current| current.settings.events).unwrap_or_default())
    }

    /// Like [`CurrentSettings::events`], for the settings of any revision.
    pub fn with_defaults(&self, mut events: EventSettings) -> EventSettings {
        events.error_messages.get_or_insert(self.origin.stores_details);
        events.calls.get_or_insert(self.origin.stores_details);
        events.retention.get_or_insert_default();
        events
    }

    /// Returns [`Settings::severity_by_harm`] or its default.
    pub fn severity_by_harm(&self, settings: &Settings) -> bool {
        settings.severity_by_harm.unwrap_or(self.origin.judges_harm)
    }

    /// Returns the time by which data expires. It stays behind a clock that is not confirmed.
    pub fn expiry_time(&self) -> EventTime {
        EventTime(self.environment.clock.expiry_ms())
    }

    /// Returns the route templates.
    pub fn templates(&self) -> RouteTemplates {
        self.get().map(|current| current.settings.templates.clone()).unwrap_or_default()
    }

    /// Returns all settings; `None` if they were never changed.
    pub fn get(&self) -> Option<Revision> {
        let (revision, settings) = Some(self.cluster.changeable_settings()).filter(|(revision, _)| *revision > 0)?;
        let (now, mut last) = (self.expiry_time().hour(), lock(&self.last));
        if (last.expiry.revision, last.expiry.now) != (revision, now) {
            match decode(&settings) {
                Ok(settings) => {
                    let expiry = Expiry { revision, retention: settings.retention.clone(), now };
                    *last = Revision { expiry: Arc::new(expiry), settings: Arc::new(settings) };
                }
                Err(error) => self.environment.tasks.fail(error.to_string()),
            }
        }
        Some(last.clone())
    }
}

impl Conditions for CurrentSettings {
    fn now(&self) -> EventTime {
        EventTime(self.environment.clock.stamp_ms())
    }

    fn window(&self) -> Window {
        self.get().map(|current| current.settings.window).unwrap_or_default()
    }

    fn is_upgraded(&self) -> bool {
        self.cluster.feature_level() >= hourmark_model::features::FEATURE_LEVEL
    }

    fn splits_environments(&self) -> bool {
        self.get().is_some_and(|current| current.settings.labels.split_environments)
    }

    fn environments(&self) -> Environments {
        self.get().map(|current| current.settings.environments.clone()).unwrap_or_default()
    }

    fn otlp_settings(&self) -> Option<Arc<OtlpSettings>> {
        self.get().map(|current| current.settings.otlp.clone())
    }

    fn cluster_id(&self) -> u128 {
        self.cluster.cluster_id().0
    }

    fn event_settings(&self) -> EventSettings {
        self.events()
    }

    fn expiry(&self) -> Arc<Expiry> {
        self.get().map(|current| current.expiry).unwrap_or_default()
    }

    fn minutes_from(&self) -> Option<Hour> {
        self.minutes().first_hour(self.expiry_time().hour())
    }
}
