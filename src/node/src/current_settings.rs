//! The cluster's changeable settings: a sealed layout (CRC32C) in postcard. Version 1 is a [`Retention`], and stands for windows of an
//! hour. Version 2, from feature level 3 on, has a [`Window`] behind it.

use bytes::Bytes;
use cluster::Cluster;
use cluster::environment::{Environment, lock};
use hourmark_model::domain::{EventTime, Expiry, Retention, Window};
use hourmark_model::format;
use hourmark_model::format::{LEVEL_SCANS, codec};
use hourmark_query::Conditions;
use std::sync::{Arc, Mutex};

const VERSION_OF_HOURS: u8 = 1;
const VERSION: u8 = 2;

/// The settings by this node's copy of them, and what has expired by its clock. Cheap to clone.
#[derive(Clone)]
pub struct CurrentSettings {
    cluster: Cluster,
    environment: Environment,
    /// Each request asks, so they are decoded only when something has changed.
    last: Arc<Mutex<(Arc<Expiry>, Window)>>,
}

impl CurrentSettings {
    /// Follows the settings of `cluster`.
    pub fn new(cluster: &Cluster, environment: &Environment) -> CurrentSettings {
        CurrentSettings { cluster: cluster.clone(), environment: environment.clone(), last: Arc::default() }
    }

    /// The expiry now; `None` if the settings were never changed.
    pub fn expiry(&self) -> Option<Arc<Expiry>> {
        self.get().map(|(expiry, _)| expiry)
    }

    /// The expiry and the window of one revision.
    pub fn get(&self) -> Option<(Arc<Expiry>, Window)> {
        let (revision, settings) = Some(self.cluster.changeable_settings()).filter(|(revision, _)| *revision > 0)?;
        let (now, mut last) = (self.now().hour(), lock(&self.last));
        if (last.0.revision, last.0.now) != (revision, now) {
            match decode(&settings) {
                Ok((retention, window)) => *last = (Arc::new(Expiry { revision, retention, now }), window),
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
        self.get().map(|(_, window)| window).unwrap_or_default()
    }

    fn can_scan(&self) -> bool {
        self.cluster.feature_level() >= LEVEL_SCANS
    }
}

/// Writes the settings in the oldest version that has them.
pub fn encode(retention: &Retention, window: Window) -> Bytes {
    match window {
        Window::Hour => codec::seal_value(VERSION_OF_HOURS, retention),
        Window::Quarter => codec::seal_value(VERSION, &(retention, window)),
    }
}

fn decode(bytes: &[u8]) -> Result<(Retention, Window), format::Error> {
    match bytes.first() {
        Some(&VERSION_OF_HOURS) => Ok((codec::open("settings", VERSION_OF_HOURS, bytes)?.last_value()?, Window::Hour)),
        _ => codec::open("settings", VERSION, bytes)?.last_value(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;

    #[test]
    fn layouts_never_change() {
        let retention = Retention([(String::new(), Some(9600)), ("staging-".to_owned(), None)].into());
        for (name, window) in [("changeable-settings-v1", Window::Hour), ("changeable-settings-v2", Window::Quarter)] {
            golden::check(name, &encode(&retention, window));
            assert_eq!(decode(&golden::read(name)), Ok((retention.clone(), window)));
        }
    }
}
