//! The hours that a combination of labels leaves out.
//!
//! Once a label is stored apart in an hour, the sets of that hour have it for only some of its events. A part of an hour would look like a
//! quiet hour, so the scan has none of it.

use hourmark_model::domain::{AppId, Hour, LabelName};
use hourmark_model::segment::WindowSet;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// For each app and UTC day, the labels that are stored apart, each with its hours.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApartHours(BTreeMap<(AppId, Hour), Vec<(LabelName, WindowSet)>>);

impl ApartHours {
    /// Returns whether it has no hour.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds some hours of the day that begins with `day`. Returns whether any of them is new for this label.
    pub fn add(&mut self, app: &AppId, day: Hour, name: &LabelName, hours: WindowSet) -> bool {
        if hours == 0 {
            return false;
        }
        let labels = self.0.entry((app.clone(), day)).or_default();
        let Some((_, known)) = labels.iter_mut().find(|(other, _)| other == name) else {
            labels.push((name.clone(), hours));
            return true;
        };
        std::mem::replace(known, *known | hours) != *known
    }

    /// Adds all hours of another. Returns whether any of them is new.
    pub fn add_all(&mut self, other: &ApartHours) -> bool {
        other.days().fold(false, |is_new, (app, day, name, hours)| self.add(app, day, name, hours) | is_new)
    }

    /// Returns the hours of a day in which any label of an app is stored apart.
    pub fn of_day(&self, app: &AppId, day: Hour) -> WindowSet {
        self.0.get(&(app.clone(), day)).into_iter().flatten().fold(0, |all, (_, hours)| all | hours)
    }

    /// Returns all hours, ascending for each app and label.
    pub fn hours(&self) -> impl Iterator<Item = (&AppId, &LabelName, Hour)> {
        self.days().flat_map(|(app, day, name, hours)| {
            (0..24).filter(move |hour| hours >> hour & 1 == 1).map(move |hour| (app, name, Hour(day.0 + hour)))
        })
    }

    fn days(&self) -> impl Iterator<Item = (&AppId, Hour, &LabelName, WindowSet)> {
        self.0.iter().flat_map(|((app, day), labels)| labels.iter().map(move |(name, hours)| (app, *day, name, *hours)))
    }
}
