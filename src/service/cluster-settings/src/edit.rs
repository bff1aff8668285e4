//! A change of the settings by `PUT /v1/settings`: its checks, its effect, its audit text and its response.

use crate::changeable::Settings;
use crate::document::{Document, RETENTION, RETENTION_BY_PREFIX};
use crate::setting::Section;
use crate::table::SETTINGS;
use hourmark_admin_api::{EraseResponse, parse_retention};
use hourmark_model::InvalidParameter;
use hourmark_model::domain::{AppId, Retention};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An old event may have to be compared with each of them.
const PREFIXES_MAX: usize = 256;

/// A request whose values are all valid. It replaces the retention, and leaves the settings that it omits unchanged.
pub struct Edit<'a> {
    wanted: &'a Document,
    retention: Retention,
}

/// The new settings, and the data that expired because of them.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SettingsChange {
    /// The new settings.
    pub settings: Document,
    /// The data that the new settings erased, or would erase in a dry run.
    pub expired: EraseResponse,
}

impl Edit<'_> {
    /// Checks a request. The error names its first invalid field.
    pub fn new(wanted: &Document) -> Result<Edit<'_>, InvalidParameter> {
        let edit = Edit { wanted, retention: retention(wanted)? };
        edit.try_on(Settings::default())?;
        Ok(edit)
    }

    /// Returns the settings after the edit.
    pub fn applied_to(&self, settings: Settings) -> Settings {
        self.try_on(settings).expect("the values have been checked")
    }

    /// Returns the sections in which the request has a field. Its response has no others, because the client may not know them.
    pub fn sections(&self) -> Vec<&'static Section> {
        self.wanted.values.iter().filter_map(|(setting, _)| setting.section).collect()
    }

    /// Describes the edit for the audit log. `edited` is its result, with the cluster's defaults filled in.
    pub fn audited(&self, edited: &Settings) -> String {
        let mut what = format!("set retention {}", self.wanted.retention);
        for (prefix, retention) in &self.wanted.retention_by_prefix {
            what += &format!(", {retention} for prefix {prefix:?}");
        }
        let sections = self.sections();
        let mut named = Vec::from_iter(SETTINGS.iter().filter(|setting| setting.is_in(&sections)));
        named.sort_unstable_by_key(|setting| setting.audit_place);
        what.extend(named.iter().map(|setting| setting.audited(edited)));
        what
    }

    fn try_on(&self, mut settings: Settings) -> Result<Settings, InvalidParameter> {
        settings.retention = self.retention.clone();
        for (setting, value) in self.wanted.values.iter() {
            setting.set(&mut settings, value).map_err(|why| InvalidParameter::new(setting.name, why))?;
        }
        Ok(settings)
    }
}

fn retention(wanted: &Document) -> Result<Retention, InvalidParameter> {
    let invalid_rule = |why: String| InvalidParameter::new(RETENTION_BY_PREFIX, why);
    if wanted.retention_by_prefix.len() > PREFIXES_MAX {
        return Err(invalid_rule(format!("must have at most {PREFIXES_MAX} prefixes")));
    }
    let hours = parse_retention(&wanted.retention).map_err(|why| InvalidParameter::new(RETENTION, why))?;
    let mut retention = Retention::default();
    retention.0.insert(String::new(), hours);
    for (prefix, kept) in &wanted.retention_by_prefix {
        AppId::check(prefix).map_err(|error| invalid_rule(format!("{prefix:?}: {error}")))?;
        retention.0.insert(prefix.clone(), parse_retention(kept).map_err(invalid_rule)?);
    }
    Ok(retention)
}
