//! The cluster's changeable settings: a sealed layout (CRC32C) in postcard. Version 1 is a [`Retention`], and stands for windows of an
//! hour. Version 2, from feature level 3 on, has a [`Window`] behind it. Version 3, from feature level 5 on, adds a [`MinuteRetention`];
//! the earlier versions stand for its default. Version 4, from feature level 8 on, adds [`RouteTemplates`]. Version 5, from feature
//! level 9 on, adds [`LabelSettings`]. The others need level 19: version 6 adds [`OtlpSettings`], version 7 adds [`EventSettings`] and
//! [`Settings::is_handed_over`], and version 8 adds [`EventSettings::retention`]. Version 9, from level 20 on, adds
//! [`OtlpSettings::excluded_targets`]. Version 10, from level 21 on, adds [`Settings::severity_by_harm`].
//! Version 11, from level 22 on, adds [`Settings::environments`]. Version 12, from level 23 on, adds [`OtlpSettings::histograms`].

use crate::fixed::ClusterSettings;
use bytes::Bytes;
use cluster::Cluster;
use cluster::environment::{Environment, lock};
use hourmark_model::compat::{Feature, FeatureLevel as _};
use hourmark_model::domain::{
    Environments, EventSettings, EventTime, Expiry, Hour, LabelSettings, MinuteRetention, OtlpSettings, Retention,
    RouteTemplates, Window,
};
use hourmark_model::format;
use hourmark_model::format::codec;
use hourmark_query::Conditions;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

const LAYOUT: &str = "settings";
const VERSION_OF_HOURS: u8 = 1;
const VERSION_WITH_WINDOW: u8 = 2;
const VERSION_WITH_MINUTES: u8 = 3;
const VERSION_WITH_TEMPLATES: u8 = 4;
const VERSION_WITH_LABELS: u8 = 5;
const VERSION_WITH_OTLP: u8 = 6;
const VERSION_WITH_EVENTS: u8 = 7;
const VERSION_WITH_RETAINED_EVENTS: u8 = 8;
const VERSION_WITH_TARGETS: u8 = 9;
const VERSION_WITH_HARM: u8 = 10;
const VERSION_WITH_ENVIRONMENTS: u8 = 11;
const VERSION: u8 = 12;

/// The settings of one revision.
#[derive(Clone, Default)]
pub struct Revision {
    /// The retention at the current hour, with the number of the revision.
    pub expiry: Arc<Expiry>,
    /// All settings.
    pub settings: Arc<Settings>,
}

/// The settings that can change, in the order of their layout.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// How long hours are kept.
    pub retention: Retention,
    /// The window of new hours.
    pub window: Window,
    /// How long minutes are kept, once the cluster can store them.
    pub minutes: MinuteRetention,
    /// What names the routes of new events.
    pub templates: RouteTemplates,
    /// How labels are treated, once the cluster can store them.
    pub labels: LabelSettings,
    /// How spans become events.
    pub otlp: Arc<OtlpSettings>,
    /// What is kept of single events.
    pub events: EventSettings,
    /// Whether the former shared home of bodies has forgotten its last request, so that nodes need not ask it any more.
    pub is_handed_over: bool,
    /// Whether the severity of incidents follows their harm; `None` for the cluster's default.
    pub severity_by_harm: Option<bool>,
    /// Which environments can page.
    pub environments: Environments,
}

/// The settings by this node's copy of them, and what has expired by its clock. Cheap to clone.
#[derive(Clone)]
pub struct CurrentSettings {
    cluster: Cluster,
    environment: Environment,
    /// Every request reads the settings, so they are decoded only after a change.
    last: Arc<Mutex<Revision>>,
}

impl CurrentSettings {
    /// Follows the settings of `cluster`.
    pub fn new(cluster: &Cluster, environment: &Environment) -> CurrentSettings {
        CurrentSettings { cluster: cluster.clone(), environment: environment.clone(), last: Arc::default() }
    }

    /// The expiry now; `None` if the settings were never changed.
    pub fn expiry(&self) -> Option<Arc<Expiry>> {
        self.get().map(|current| current.expiry)
    }

    /// Returns how long minutes are kept; `None` until all nodes can store them.
    pub fn minutes(&self) -> Option<MinuteRetention> {
        self.supports(Feature::Breakdowns)
            .then(|| self.get().map(|current| current.settings.minutes).unwrap_or_default())
    }

    /// Returns the settings for labels; `None` until all nodes can store them.
    pub fn labels(&self) -> Option<LabelSettings> {
        self.supports(Feature::Labels).then(|| self.get().map(|current| current.settings.labels).unwrap_or_default())
    }

    /// Returns what is kept of single events, with this cluster's defaults filled in; `None` until all nodes can keep anything.
    pub fn events(&self) -> Option<EventSettings> {
        self.with_defaults(self.get().map(|current| current.settings.events).unwrap_or_default())
    }

    /// Like [`CurrentSettings::events`], for the settings of any revision.
    pub fn with_defaults(&self, mut events: EventSettings) -> Option<EventSettings> {
        if !self.cluster.feature_level().supports(Feature::SingleEvents) {
            return None;
        }
        // An upgrade must not begin to store error messages or calls by itself.
        let is_on_by_default =
            ClusterSettings::founding_level(&self.cluster.settings()).supports(Feature::SingleEvents);
        events.error_messages.get_or_insert(is_on_by_default);
        events.calls.get_or_insert(is_on_by_default);
        events.retention.get_or_insert_default();
        Some(events)
    }

    /// Returns [`Settings::severity_by_harm`] or its default; `None` until all nodes support it. An upgrade must not change who is paged.
    pub fn severity_by_harm(&self, settings: &Settings) -> Option<bool> {
        let default = || ClusterSettings::founding_level(&self.cluster.settings()).supports(Feature::SeverityByHarm);
        (self.cluster.feature_level().supports(Feature::SeverityByHarm))
            .then(|| settings.severity_by_harm.unwrap_or_else(default))
    }

    /// Returns [`Settings::environments`]; `None` until all nodes support it.
    pub fn environments(&self, settings: &Settings) -> Option<Environments> {
        (self.cluster.feature_level().supports(Feature::EnvironmentTiers)).then(|| settings.environments.clone())
    }

    /// Returns whether all nodes store routes and minutes in segments.
    pub fn has_segments(&self) -> bool {
        self.cluster.feature_level().supports(Feature::Segments)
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

    fn supports(&self, feature: Feature) -> bool {
        self.cluster.feature_level().supports(feature)
    }

    fn splits_environments(&self) -> bool {
        self.get().is_some_and(|current| current.settings.labels.split_environments)
    }

    fn otlp_settings(&self) -> Option<Arc<OtlpSettings>> {
        self.get().map(|current| current.settings.otlp.clone())
    }

    fn cluster_id(&self) -> u128 {
        self.cluster.cluster_id().0
    }

    fn event_settings(&self) -> Option<EventSettings> {
        self.events()
    }

    fn expiry(&self) -> Arc<Expiry> {
        self.get().map(|current| current.expiry).unwrap_or_default()
    }

    fn minutes_from(&self) -> Option<Hour> {
        self.minutes()?.first_hour(self.expiry_time().hour())
    }
}

/// Writes the settings in the oldest version that has them.
pub fn encode(settings: &Settings) -> Bytes {
    let Settings {
        retention,
        window,
        minutes,
        templates,
        labels,
        otlp,
        events,
        is_handed_over,
        severity_by_harm,
        environments,
    } = settings;
    let with_events = (retention, window, minutes, templates, labels, &**otlp, events, is_handed_over);
    let with_harm = (with_events, events.retention, &otlp.excluded_targets, severity_by_harm);
    match window {
        _ if !otlp.histograms.is_empty() => codec::seal_value(VERSION, &(with_harm, environments, &otlp.histograms)),
        _ if !environments.0.is_empty() => codec::seal_value(VERSION_WITH_ENVIRONMENTS, &(with_harm, environments)),
        _ if severity_by_harm.is_some() => codec::seal_value(VERSION_WITH_HARM, &with_harm),
        _ if !otlp.excluded_targets.is_empty() => {
            codec::seal_value(VERSION_WITH_TARGETS, &(with_events, events.retention, &otlp.excluded_targets))
        }
        _ if events.retention.is_some() => {
            codec::seal_value(VERSION_WITH_RETAINED_EVENTS, &(with_events, events.retention))
        }
        _ if *events != EventSettings::default() || *is_handed_over => {
            codec::seal_value(VERSION_WITH_EVENTS, &with_events)
        }
        _ if **otlp != OtlpSettings::default() => {
            codec::seal_value(VERSION_WITH_OTLP, &(retention, window, minutes, templates, labels, &**otlp))
        }
        _ if *labels != LabelSettings::default() => {
            codec::seal_value(VERSION_WITH_LABELS, &(retention, window, minutes, templates, labels))
        }
        _ if !templates.is_empty() => {
            codec::seal_value(VERSION_WITH_TEMPLATES, &(retention, window, minutes, templates))
        }
        _ if *minutes != MinuteRetention::default() => {
            codec::seal_value(VERSION_WITH_MINUTES, &(retention, window, minutes))
        }
        Window::Hour => codec::seal_value(VERSION_OF_HOURS, retention),
        Window::Quarter => codec::seal_value(VERSION_WITH_WINDOW, &(retention, window)),
    }
}

/// Returns the retention in the settings of a backup, after replacing it with `replacement`, if that is given.
pub fn restored_retention(settings: &mut Bytes, replacement: Option<Retention>) -> Result<Retention, format::Error> {
    let mut restored = if settings.is_empty() { Settings::default() } else { decode(settings)? };
    if let Some(replacement) = replacement {
        restored.retention = replacement;
        *settings = encode(&restored);
    }
    Ok(restored.retention)
}

/// Reads the settings of any version.
pub fn decode(bytes: &[u8]) -> Result<Settings, format::Error> {
    let version = bytes.first().copied().filter(|version| (VERSION_OF_HOURS..VERSION).contains(version));
    let reader = codec::open(LAYOUT, version.unwrap_or(VERSION), bytes)?;
    let mut read = Settings::default();
    match version {
        Some(VERSION_OF_HOURS) => read.retention = reader.last_value()?,
        Some(VERSION_WITH_WINDOW) => (read.retention, read.window) = reader.last_value()?,
        Some(VERSION_WITH_MINUTES) => (read.retention, read.window, read.minutes) = reader.last_value()?,
        Some(VERSION_WITH_TEMPLATES) => {
            (read.retention, read.window, read.minutes, read.templates) = reader.last_value()?;
        }
        Some(VERSION_WITH_LABELS) => {
            (read.retention, read.window, read.minutes, read.templates, read.labels) = reader.last_value()?;
        }
        Some(VERSION_WITH_OTLP) => {
            let (retention, window, minutes, templates, labels, otlp) = reader.last_value()?;
            read = Settings { retention, window, minutes, templates, labels, otlp: Arc::new(otlp), ..read };
        }
        _ => {
            let mut histograms = Vec::new();
            let ((earlier, kept, excluded_targets), severity_by_harm) = match version {
                Some(VERSION_WITH_EVENTS) => ((reader.last_value()?, None, BTreeSet::new()), None),
                Some(VERSION_WITH_RETAINED_EVENTS) => {
                    (reader.last_value().map(|(earlier, kept)| (earlier, kept, BTreeSet::new()))?, None)
                }
                Some(VERSION_WITH_TARGETS) => (reader.last_value()?, None),
                Some(VERSION_WITH_HARM) => reader.last_value()?,
                Some(_) => {
                    let with_harm;
                    (with_harm, read.environments) = reader.last_value()?;
                    with_harm
                }
                None => {
                    let with_harm;
                    (with_harm, read.environments, histograms) = reader.last_value()?;
                    with_harm
                }
            };
            let (retention, window, minutes, templates, labels, otlp, events, is_handed_over) = earlier;
            let events = EventSettings { retention: kept, ..events };
            read = Settings {
                retention,
                window,
                minutes,
                templates,
                labels,
                otlp: Arc::new(OtlpSettings { excluded_targets, histograms, ..otlp }),
                events,
                is_handed_over,
                severity_by_harm,
                ..read
            };
        }
    }
    Ok(read)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{BucketBounds, HistogramPeriod, Minute, SamplingRate, Tier};
    use hourmark_model::format::golden;

    #[test]
    fn layouts_never_change() {
        let retention = Retention([(String::new(), Some(9600)), ("staging-".to_owned(), None)].into());
        let hours = Settings { retention, window: Window::Hour, ..Settings::default() };
        let minutes = MinuteRetention { hours: 48, bytes_max: 1 << 30 };
        let templates = RouteTemplates::new(["/shop/{slug}".to_owned()].into()).unwrap();
        let labels = LabelSettings { instance_hours: Some(48), split_environments: true };
        let otlp = Arc::new(OtlpSettings {
            excluded_routes: ["/health*".to_owned()].into(),
            excluded_user_agents: ["kube-probe".to_owned()].into(),
            sampling_rates: [("shop-*".to_owned(), SamplingRate::new(0.1).unwrap())].into(),
            ..OtlpSettings::default()
        });
        let with_targets =
            Arc::new(OtlpSettings { excluded_targets: ["redis *".to_owned()].into(), ..(*otlp).clone() });
        let environments =
            Environments([("pr-eu1".to_owned(), Tier::Production), ("sandbox".to_owned(), Tier::Staging)].into());
        let period = HistogramPeriod {
            apps: "shop-*".to_owned(),
            from: Minute(29_984_880),
            to: Some(Minute(29_984_940)),
            metric: Some("request_seconds".to_owned()),
            bounds: BucketBounds::new(2.5, 5.0, 10_000.0).unwrap().without_max(),
        };
        let with_histograms = Arc::new(OtlpSettings { histograms: vec![period], ..(*with_targets).clone() });
        for (name, settings) in [
            ("changeable-settings-v12", Settings { otlp: with_histograms, ..hours.clone() }),
            ("changeable-settings-v11", Settings { environments, ..hours.clone() }),
            ("changeable-settings-v1", hours.clone()),
            ("changeable-settings-v2", Settings { window: Window::Quarter, ..hours.clone() }),
            ("changeable-settings-v3", Settings { window: Window::Quarter, minutes, ..hours.clone() }),
            ("changeable-settings-v4", Settings { templates, ..hours.clone() }),
            ("changeable-settings-v5", Settings { labels, ..hours.clone() }),
            ("changeable-settings-v9", Settings { otlp: with_targets, ..hours.clone() }),
            ("changeable-settings-v10", Settings { severity_by_harm: Some(true), ..hours.clone() }),
            ("changeable-settings-v6", Settings { otlp, ..hours.clone() }),
            (
                "changeable-settings-v7",
                Settings {
                    events: EventSettings {
                        error_messages: Some(false),
                        exemplar_bytes_max: 1 << 20,
                        calls: Some(true),
                        retention: None,
                    },
                    is_handed_over: true,
                    ..hours.clone()
                },
            ),
            (
                "changeable-settings-v8",
                Settings {
                    events: EventSettings { retention: Some(Default::default()), ..EventSettings::default() },
                    ..hours
                },
            ),
        ] {
            golden::check(name, &encode(&settings));
            assert_eq!(decode(&golden::read(name)), Ok(settings));
        }
    }
}
