//! The cluster's changeable settings: a sealed layout (CRC32C) in postcard. Version 1 is a [`Retention`], and stands for windows of an
//! hour. Version 2, from feature level 3 on, has a [`Window`] behind it. Version 3, from feature level 5 on, adds a [`MinuteRetention`];
//! the earlier versions stand for its default. Version 4, from feature level 8 on, adds [`RouteTemplates`].

use bytes::Bytes;
use cluster::Cluster;
use cluster::environment::{Environment, lock};
use hourmark_model::domain::{EventTime, Expiry, Hour, MinuteRetention, Retention, RouteTemplates, Window};
use hourmark_model::format;
use hourmark_model::format::{LEVEL_BREAKDOWNS, LEVEL_LABELS, LEVEL_SCANS, codec};
use hourmark_model::segment::LEVEL_SEGMENTS;
use hourmark_query::Conditions;
use std::sync::{Arc, Mutex};

const LAYOUT: &str = "settings";
const VERSION_OF_HOURS: u8 = 1;
const VERSION_WITH_WINDOW: u8 = 2;
const VERSION_WITH_MINUTES: u8 = 3;
const VERSION: u8 = 4;

/// The settings of one revision.
#[derive(Clone, Default)]
pub struct Revision {
    /// The retention at the current hour, with the number of the revision.
    pub expiry: Arc<Expiry>,
    /// The window of new hours.
    pub window: Window,
    /// How long minutes are kept, once the cluster can store them.
    pub minutes: MinuteRetention,
    /// What names the routes of new events.
    pub templates: RouteTemplates,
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
        self.get().map(|settings| settings.expiry)
    }

    /// Returns how long minutes are kept; `None` until all nodes can store them.
    pub fn minutes(&self) -> Option<MinuteRetention> {
        self.has_breakdowns().then(|| self.get().map(|settings| settings.minutes).unwrap_or_default())
    }

    /// Returns whether all nodes store routes and minutes in segments.
    pub fn has_segments(&self) -> bool {
        self.cluster.feature_level() >= LEVEL_SEGMENTS
    }

    /// Returns the route templates.
    pub fn templates(&self) -> RouteTemplates {
        self.get().map(|settings| settings.templates).unwrap_or_default()
    }

    /// Returns all settings; `None` if they were never changed.
    pub fn get(&self) -> Option<Revision> {
        let (revision, settings) = Some(self.cluster.changeable_settings()).filter(|(revision, _)| *revision > 0)?;
        let (now, mut last) = (self.now().hour(), lock(&self.last));
        if (last.expiry.revision, last.expiry.now) != (revision, now) {
            match decode(&settings) {
                Ok((retention, window, minutes, templates)) => {
                    *last =
                        Revision { expiry: Arc::new(Expiry { revision, retention, now }), window, minutes, templates };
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
        self.get().map(|settings| settings.window).unwrap_or_default()
    }

    fn can_scan(&self) -> bool {
        self.cluster.feature_level() >= LEVEL_SCANS
    }

    fn has_breakdowns(&self) -> bool {
        self.cluster.feature_level() >= LEVEL_BREAKDOWNS
    }

    fn has_labels(&self) -> bool {
        self.cluster.feature_level() >= LEVEL_LABELS
    }

    fn minutes_from(&self) -> Option<Hour> {
        self.minutes()?.first_hour(self.now().hour())
    }
}

/// Writes the settings in the oldest version that has them.
pub fn encode(retention: &Retention, window: Window, minutes: MinuteRetention, templates: &RouteTemplates) -> Bytes {
    match window {
        _ if !templates.is_empty() => codec::seal_value(VERSION, &(retention, window, minutes, templates)),
        _ if minutes != MinuteRetention::default() => {
            codec::seal_value(VERSION_WITH_MINUTES, &(retention, window, minutes))
        }
        Window::Hour => codec::seal_value(VERSION_OF_HOURS, retention),
        Window::Quarter => codec::seal_value(VERSION_WITH_WINDOW, &(retention, window)),
    }
}

/// Returns the retention in the settings of a backup, after replacing it with `replacement`, if that is given.
pub fn restored_retention(settings: &mut Bytes, replacement: Option<Retention>) -> Result<Retention, format::Error> {
    let (retention, window, minutes, templates) =
        if settings.is_empty() { Default::default() } else { decode(settings)? };
    if let Some(replacement) = &replacement {
        *settings = encode(replacement, window, minutes, &templates);
    }
    Ok(replacement.unwrap_or(retention))
}

/// Reads the settings of any version.
pub fn decode(bytes: &[u8]) -> Result<(Retention, Window, MinuteRetention, RouteTemplates), format::Error> {
    let (retention, window): (Retention, Window) = match bytes.first() {
        Some(&VERSION_OF_HOURS) => (codec::open(LAYOUT, VERSION_OF_HOURS, bytes)?.last_value()?, Window::Hour),
        Some(&VERSION_WITH_WINDOW) => codec::open(LAYOUT, VERSION_WITH_WINDOW, bytes)?.last_value()?,
        Some(&VERSION_WITH_MINUTES) => {
            let (retention, window, minutes) = codec::open(LAYOUT, VERSION_WITH_MINUTES, bytes)?.last_value()?;
            return Ok((retention, window, minutes, RouteTemplates::default()));
        }
        _ => return codec::open(LAYOUT, VERSION, bytes)?.last_value(),
    };
    Ok((retention, window, MinuteRetention::default(), RouteTemplates::default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;

    #[test]
    fn layouts_never_change() {
        let retention = Retention([(String::new(), Some(9600)), ("staging-".to_owned(), None)].into());
        for (name, window, minutes) in [
            ("changeable-settings-v1", Window::Hour, MinuteRetention::default()),
            ("changeable-settings-v2", Window::Quarter, MinuteRetention::default()),
            ("changeable-settings-v3", Window::Quarter, MinuteRetention { hours: 48, bytes_max: 1 << 30 }),
        ] {
            golden::check(name, &encode(&retention, window, minutes, &RouteTemplates::default()));
            assert_eq!(
                decode(&golden::read(name)),
                Ok((retention.clone(), window, minutes, RouteTemplates::default()))
            );
        }
        let templates = RouteTemplates::new(["/shop/{slug}".to_owned()].into()).unwrap();
        let minutes = MinuteRetention::default();
        golden::check("changeable-settings-v4", &encode(&retention, Window::Hour, minutes, &templates));
        assert_eq!(decode(&golden::read("changeable-settings-v4")), Ok((retention, Window::Hour, minutes, templates)));
    }
}
