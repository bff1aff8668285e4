//! What a row of the table says about a setting, and how its value is read, checked and written.

use crate::changeable::Settings;
use hourmark_admin_api::FOREVER;
use hourmark_model::domain::{Environments, LabelValue, Tier, Window, parse_bytes, parse_duration};
use serde::Serialize;
use std::collections::BTreeMap;

/// All settings are one record of the metadata. Previews need no entries, because their names usually show what they are.
const ENVIRONMENTS_MAX: usize = 256;

/// A setting that can change while a cluster runs.
#[derive(Debug)]
pub struct Setting {
    /// The field in JSON. With dashes it is the flag, and with spaces the label in the command's output.
    pub name: &'static str,
    /// `None` if every response has the setting.
    pub(crate) section: Option<&'static Section>,
    /// The description in OpenAPI.
    pub(crate) description: &'static str,
    /// The help of the flag.
    pub help: &'static str,
    /// The type of its value, and its place in [`Settings`].
    pub kind: Kind,
    /// The audit text names the settings in the order of this number.
    pub(crate) audit_place: u8,
    /// What a lower amount deletes.
    pub(crate) loss: Option<Loss>,
}

/// Settings that a response has only on request, because older clients reject unknown fields.
#[derive(Debug, PartialEq, Eq)]
pub struct Section {
    /// The parameter of `GET /v1/settings` that requests them.
    pub parameter: &'static str,
    /// The description of the parameter.
    pub description: &'static str,
}

/// The type of a setting, with its accessors.
#[derive(Debug)]
pub enum Kind {
    /// A duration or a size, as text.
    Amount {
        /// What it measures.
        unit: Unit,
        /// The example in OpenAPI.
        example: &'static str,
        /// Returns the value.
        format: fn(&Settings) -> String,
        /// Sets the value, or says why the text is invalid. Whether it is must not depend on the settings.
        parse: fn(&mut Settings, &str) -> Result<(), String>,
        /// What precedes the value in the audit text.
        audit: &'static str,
    },
    /// On or off.
    Switch {
        /// Returns the value, from settings that have the cluster's defaults filled in.
        get: fn(&Settings) -> bool,
        /// Sets the value.
        set: fn(&mut Settings, bool),
        /// The audit text if it is on.
        audit_on: &'static str,
        /// The audit text if it is off.
        audit_off: &'static str,
    },
    /// [`Settings::window`].
    Window,
    /// [`Settings::environments`].
    Environments,
}

/// What an amount measures.
#[derive(Debug, Clone, Copy)]
pub enum Unit {
    /// Time, such as `8d`.
    Duration,
    /// Disk space, such as `2GiB`.
    Size,
}

/// What is lost if an amount is lowered.
#[derive(Debug)]
pub(crate) struct Loss {
    /// Continues "this would".
    pub warning: &'static str,
    /// While this other setting is `off`, there is nothing to lose.
    pub unless_off: Option<&'static Setting>,
}

/// The value of a setting, as in JSON. Its variant is that of the setting's [`Kind`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Value {
    /// Text that has not been checked.
    Amount(String),
    /// Whether the setting is on.
    Switch(bool),
    /// The time resolution.
    Window(Window),
    /// The tiers by the names of the environments.
    Environments(BTreeMap<String, Tier>),
}

impl Setting {
    /// Returns whether a response with these sections has the setting.
    pub(crate) fn is_in(&self, sections: &[&Section]) -> bool {
        self.section.is_none_or(|section| sections.contains(&section))
    }

    pub(crate) fn get(&self, settings: &Settings) -> Value {
        match self.kind {
            Kind::Amount { format, .. } => Value::Amount(format(settings)),
            Kind::Switch { get, .. } => Value::Switch(get(settings)),
            Kind::Window => Value::Window(settings.window),
            Kind::Environments => Value::Environments(settings.environments.0.clone()),
        }
    }

    /// Stores a value, or says why it is invalid.
    pub(crate) fn set(&self, settings: &mut Settings, value: &Value) -> Result<(), String> {
        match (&self.kind, value) {
            (Kind::Amount { parse, .. }, Value::Amount(text)) => parse(settings, text)?,
            (Kind::Switch { set, .. }, Value::Switch(is_on)) => set(settings, *is_on),
            (Kind::Window, Value::Window(window)) => settings.window = *window,
            (Kind::Environments, Value::Environments(tiers)) => settings.environments = environments(tiers)?,
            _ => unreachable!("{value:?} is not of the kind of {}", self.name),
        }
        Ok(())
    }

    /// Returns the setting's part of the audit text.
    pub(crate) fn audited(&self, settings: &Settings) -> String {
        match self.kind {
            Kind::Amount { format, audit, .. } => format!("{audit} {}", format(settings)),
            Kind::Switch { get, audit_on, audit_off, .. } => {
                if get(settings) { audit_on } else { audit_off }.to_owned()
            }
            Kind::Window => format!(", window {}", settings.window),
            Kind::Environments => {
                settings.environments.0.iter().map(|(name, tier)| format!(", environment {name:?} as {tier}")).collect()
            }
        }
    }

    /// Returns a number by which amounts compare. It is `None` for `off`, which is thus less than all others.
    pub(crate) fn magnitude(&self, value: &Value) -> Option<u128> {
        let (Kind::Amount { unit, .. }, Value::Amount(text)) = (&self.kind, value) else { return None };
        match unit {
            Unit::Duration if text == FOREVER => Some(u128::MAX),
            Unit::Duration => parse_duration(text).map(|duration| duration.as_nanos()),
            Unit::Size => parse_bytes(text).map(|bytes| bytes as u128),
        }
    }
}

fn environments(tiers: &BTreeMap<String, Tier>) -> Result<Environments, String> {
    if tiers.len() > ENVIRONMENTS_MAX {
        return Err(format!("must have at most {ENVIRONMENTS_MAX} environments"));
    }
    match tiers.keys().find(|value| LabelValue::new(value).is_none_or(|valid| valid.as_str() != *value)) {
        Some(value) => Err(format!("{value:?} is not a valid value of a label")),
        None => Ok(Environments(tiers.clone())),
    }
}
