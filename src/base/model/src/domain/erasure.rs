//! Which hours and series of which apps are erased, and how much that was.

use super::{AppId, CallSite, Expiry, Hour, Label, LabelName, LabelValue, Route, is_companion, owner_of};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::{AddAssign, Range};

/// Hours of apps, with their outgoing calls and their losses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// Apps by name, each with ranges that are ascending by their start. The name of [`AppId::losses`] selects only the losses.
    Named(BTreeMap<AppId, Vec<Range<Hour>>>),
    /// The same hours of all apps whose names begin so.
    Prefix(String, Range<Hour>),
    /// All that has expired.
    Expired(Expiry),
}

impl Selection {
    /// The next selected hours of an app, none of them before `from`.
    pub fn next_hours(&self, name: &str, from: Hour) -> Option<Range<Hour>> {
        let app = owner_of(name);
        let rest = |hours: &Range<Hour>| Some(hours.start.max(from)..hours.end).filter(|rest| !rest.is_empty());
        match self {
            Selection::Named(apps) if is_companion(name) => apps.get(app).or(apps.get(name))?.iter().find_map(rest),
            Selection::Named(apps) => apps.get(app)?.iter().find_map(rest),
            Selection::Prefix(prefix, hours) => rest(hours).filter(|_| app.starts_with(prefix)),
            Selection::Expired(expiry) => rest(&(Hour(0)..expiry.horizon(app.as_bytes()))),
        }
    }

    /// Returns whether it names losses, which only nodes with the current feature level can erase apart from their app.
    pub fn names_losses(&self) -> bool {
        matches!(self, Selection::Named(apps) if apps.keys().any(|app| is_companion(app.as_str())))
    }

    /// Whether an hour of an app is selected.
    pub fn contains(&self, app: &str, hour: Hour) -> bool {
        self.next_hours(app, hour).is_some_and(|hours| hours.start == hour)
    }

    /// Returns whether any app may have a selected hour among these.
    pub fn may_overlap(&self, hours: &Range<Hour>) -> bool {
        match self {
            Selection::Named(apps) => apps.keys().any(|app| self.overlaps(app.as_str(), hours)),
            Selection::Prefix(prefix, _) => self.overlaps(prefix, hours),
            Selection::Expired(expiry) => hours.start < expiry.all_kept_from().hour(),
        }
    }

    /// Whether any of these hours of an app is selected.
    pub fn overlaps(&self, app: &str, hours: &Range<Hour>) -> bool {
        self.next_hours(app, hours.start).is_some_and(|next| next.start < hours.end)
    }
}

/// The series to which an erasure is limited. Their events move to `(other)`, so all totals stay.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErasedSeries {
    /// One route. Its events keep their version.
    Route(Route),
    /// One value of a label. The events of a version keep their route.
    Value(Label),
    /// All values of a label.
    AllValues(LabelName),
    /// All instances, because their retention has ended.
    ExpiredInstances {
        /// The revision of the settings with that retention. A partition that knows a later one erases nothing.
        revision: u64,
    },
}

impl ErasedSeries {
    /// Returns whether it has this route.
    pub fn has_route(&self, route: &[u8]) -> bool {
        matches!(self, ErasedSeries::Route(own) if own.as_str().as_bytes() == route)
    }

    /// Returns whether it has this value of a label, or a part of the call site that the value stands for. It never has `(other)`.
    pub fn has_label(&self, name: &[u8], value: &[u8]) -> bool {
        if CallSite::of_label(name, value).is_some_and(|site| site.after_erasing(self) != site) {
            return true;
        }
        let has_value = match self {
            ErasedSeries::Value(label) => label.value.as_str().as_bytes() == value,
            _ => true,
        };
        has_value && value != LabelValue::OTHER.as_bytes() && self.label_name().map(str::as_bytes) == Some(name)
    }

    /// Returns the name of its label; `None` for a route.
    pub fn label_name(&self) -> Option<&str> {
        match self {
            ErasedSeries::Route(_) => None,
            ErasedSeries::Value(Label { name, .. }) | ErasedSeries::AllValues(name) => Some(name.as_str()),
            ErasedSeries::ExpiredInstances { .. } => Some(LabelName::INSTANCE),
        }
    }
}

/// How much an erasure has removed, or would remove.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erased {
    /// Apps that had any of it.
    pub apps: u64,
    /// Hours with events, of all apps together. For an app without selected events, its hours with losses.
    pub hours: u64,
    /// Events in these hours, quarantined ones included.
    pub events: u64,
}

impl AddAssign for Erased {
    fn add_assign(&mut self, other: Erased) {
        self.apps += other.apps;
        self.hours += other.hours;
        self.events += other.events;
    }
}

/// What an erasure would remove besides the counted events. A name that exceeded a limit may be found only here.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = EraseAnswerDetails)]
pub struct ErasedDetails {
    /// The number of outgoing calls that `events` does not include.
    pub calls: u64,
    /// The number of exemplars. Erasing a route or a label removes all of its app and hours, because any message may have the name.
    pub exemplars: u64,
    /// The number of those exemplars that have the erased route or label, or of all of them if whole hours are erased.
    pub matching_exemplars: u64,
    /// The number of retained events and calls.
    pub retained_events: u64,
    /// The number of quarantined log entries.
    pub quarantined_entries: u64,
    /// Whether there may be more, because counting took over eight seconds or a file of events is damaged.
    pub incomplete: bool,
}

impl ErasedDetails {
    /// Returns whether it is certain that nothing has the selected name.
    pub fn matches_nothing(&self) -> bool {
        *self == ErasedDetails { exemplars: self.exemplars, ..ErasedDetails::default() }
    }
}

impl AddAssign for ErasedDetails {
    fn add_assign(&mut self, other: ErasedDetails) {
        self.calls += other.calls;
        self.exemplars += other.exemplars;
        self.matching_exemplars += other.matching_exemplars;
        self.retained_events += other.retained_events;
        self.quarantined_entries += other.quarantined_entries;
        self.incomplete |= other.incomplete;
    }
}
