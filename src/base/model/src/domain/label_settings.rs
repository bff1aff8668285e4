//! The settings for labels that all nodes of a cluster share.

use super::{APP_ID_BYTES_MAX, Hour, LabelValue};
use serde::{Deserialize, Serialize};

/// 90 days: long enough to review the incidents of a quarter.
const INSTANCE_HOURS_DEFAULT: u32 = 90 * 24;

/// How a cluster treats labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelSettings {
    /// For how many hours after its end a UTC day keeps its instances apart; `None` is forever.
    pub instance_hours: Option<u32>,
    /// Whether new events count for the app that [`app_in_environment`] names.
    pub split_environments: bool,
}

impl LabelSettings {
    /// Returns the start of the first UTC day that keeps its instances.
    pub fn instances_from(self, now: Hour) -> Hour {
        Hour(self.instance_hours.map_or(0, |kept| now.0.saturating_sub(kept))).day()
    }
}

impl Default for LabelSettings {
    fn default() -> LabelSettings {
        LabelSettings { instance_hours: Some(INSTANCE_HOURS_DEFAULT), split_environments: false }
    }
}

/// Writes `ENVIRONMENT/APP` to `name` and returns it; `None` if the event keeps its app. An invalid app stays invalid.
///
/// The name selects the partition that recognises a retry, so these rules must never change.
pub fn app_in_environment<'n>(app: &str, environment: Option<&str>, name: &'n mut String) -> Option<&'n str> {
    // A value that is too long has become `(other)`.
    let environment = environment.filter(|value| *value != LabelValue::OTHER)?;
    let has_prefix = app.strip_prefix(environment).is_some_and(|rest| rest.starts_with('/'));
    if app.is_empty() || has_prefix || environment.len() + 1 + app.len() > APP_ID_BYTES_MAX {
        return None;
    }
    name.clear();
    name.extend([environment, "/", app]);
    Some(name.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_app_gets_its_environment_once_and_only_if_it_fits() {
        let name = |app: &str, value| app_in_environment(app, Some(value), &mut String::new()).map(str::to_owned);
        assert_eq!(name("products", "prod").as_deref(), Some("prod/products"));
        let long = "a".repeat(APP_ID_BYTES_MAX - 4);
        assert!(name(&long, "dev").is_some());
        for (app, value) in [("prod/shop", "prod"), ("", "prod"), (long.as_str(), "prod"), ("shop", "(other)")] {
            assert_eq!(name(app, value), None, "{app}");
        }
    }

    #[test]
    fn instances_expire_by_whole_days_and_never_early() {
        let first = |(instance_hours, now)| {
            LabelSettings { instance_hours, ..LabelSettings::default() }.instances_from(Hour(now)).0
        };
        assert_eq!([(Some(2), 49), (Some(2), 50), (Some(99), 50), (None, 50)].map(first), [24, 48, 0, 0]);
    }
}
