//! Removes erased apps, routes and label values from the records. No I/O.
//!
//! - An open incident that loses a route or a label stays open without it. Otherwise its problem would be found again, and page again.
//! - An incident whose origin or load has an erased name only loses that name.
//! - Any other incident with an erased name is removed. Its notifications are still sent without the name, or a receiver would keep it open.
//! - A round that overlaps an erasure may have read the erased names. Each erasure leaves a [`Trace`], which removes them from that round.

use crate::state::{State, Trace, Tracked};
use hourmark_detect::{
    Change, Closure, Criterion, Deploy, Ending, Finding, FindingKind, Group, Incident, Notice, Origin, Watch,
    fingerprint,
};
use hourmark_model::domain::{AppId, ErasedSeries, EventTime, Hour, Label, LabelName, Minute, Route, Selection};
use std::collections::BTreeSet;

/// The name of the counter of erasures.
const ERASURES: &str = "erasures";

/// The next round removes the traces. This limit applies while there are no rounds.
pub const TRACES_MAX: u64 = 2000;

/// The trace of an erasure of more apps stands for all apps.
const TRACED_APPS_MAX: usize = 100;

impl State {
    /// Returns a number that grows with each erasure.
    pub fn erasures(&self) -> u64 {
        self.counters.get(ERASURES).copied().unwrap_or(0)
    }

    /// Returns how many incidents an erasure would remove or change, including those that only a pending notification still has.
    pub fn count_erased(&self, selection: &Selection, series: Option<&ErasedSeries>, now: EventTime) -> u64 {
        let all = self.incidents().chain(self.outbox.values().map(|notification| &notification.incident));
        let erased = all.filter(|incident| without_erased(incident, selection, series, now).is_some());
        erased.map(|incident| incident.id).collect::<BTreeSet<_>>().len() as u64
    }

    /// Always writes, so that it cannot succeed on an outdated state that lacks an incident.
    pub(crate) fn erase(&mut self, selection: &Selection, series: Option<&ErasedSeries>, now: EventTime) {
        let number = self.erasures() + 1;
        self.counters.put(ERASURES, number);
        self.traces.put(&trace_key(number), Trace::of(selection, series));
        self.traces.delete(&trace_key(number.saturating_sub(TRACES_MAX)));
        if series.is_none() {
            self.set_watch(without_apps(self.watch(), |app| selection.next_hours(app.as_str(), Hour(0)).is_some()));
        }
        for (key, Tracked { incident, .. }) in self.incidents.rows().iter() {
            let Some(rest) = without_erased(incident, selection, series, now).filter(|_| !self.is_commit_full()) else {
                continue;
            };
            let Finding { origin, load, .. } = incident.finding.clone();
            let is_only_origin =
                Incident { finding: Finding { origin, load, ..rest.finding.clone() }, ..rest.clone() } == *incident;
            if is_only_origin
                || rest.finding.notice().is_some()
                || (series.is_some() && rest.closure.is_none() && can_be_followed(&rest))
            {
                self.incidents.update(key, |tracked| tracked.incident = rest);
            } else {
                let closure = Some(Closure { end: Minute::at(now), closed: now, ending: Ending::Expired });
                self.close(&Incident { closure, ..rest }, now);
                self.incidents.delete(key);
            }
        }
        for (key, notification) in self.outbox.rows().iter() {
            if let Some(rest) =
                without_erased(&notification.incident, selection, series, now).filter(|_| !self.is_commit_full())
            {
                self.outbox.update(key, |stored| stored.incident = rest);
            }
        }
    }

    /// Records a round that began when [`State::erasures`] was `erasures`, without the names that were erased since.
    pub(crate) fn record_round(&mut self, changes: &[Change], watch: &Watch, erasures: u64, now: EventTime) {
        // Without its trace, an erasure may have had any name.
        let trace = |number| self.traces.get(&trace_key(number)).cloned().unwrap_or_else(Trace::of_everything);
        let traces: Vec<Trace> = (erasures + 1..=self.erasures()).map(trace).collect();
        let is_erased = |app: &AppId| traces.iter().any(|trace| trace.series.is_none() && trace.has_app(app));
        let rounds = self.watch().checked.zip(watch.checked);
        self.set_watch(without_apps(watch.clone(), is_erased));
        self.begin_records();
        let mut changes = changes.to_vec();
        changes.retain_mut(|change| traces.iter().all(|trace| trace.redact(change, now)));
        self.apply(&changes, now);
        if let Some((previous, this)) = rounds {
            self.remind(&(previous..this));
        }
        for (key, _) in self.traces.rows().range(..=trace_key(erasures)) {
            if !self.is_commit_full() {
                self.traces.delete(key);
            }
        }
    }
}

impl Trace {
    fn of(selection: &Selection, series: Option<&ErasedSeries>) -> Trace {
        let series = series.map(|series| match series {
            ErasedSeries::Route(value) | ErasedSeries::Value(Label { value, .. }) => fingerprint(value.as_str()),
            all_values => fingerprint(all_values.label_name().unwrap_or_default()),
        });
        match selection {
            Selection::Named(apps) => {
                let end = apps.values().flatten().map(|hours| hours.end).max().unwrap_or_default();
                if apps.len() > TRACED_APPS_MAX {
                    return Trace { end, series, ..Trace::of_everything() };
                }
                Trace {
                    apps: apps.keys().map(|app| fingerprint(app.as_str())).collect(),
                    prefix_bytes: None,
                    end,
                    series,
                }
            }
            Selection::Prefix(prefix, hours) => {
                Trace { apps: [fingerprint(prefix)].into(), prefix_bytes: Some(prefix.len()), end: hours.end, series }
            }
            Selection::Expired(_) => Trace::of_everything(),
        }
    }

    fn of_everything() -> Trace {
        Trace::of(&Selection::Prefix(String::new(), Hour(0)..Hour(u32::MAX)), None)
    }

    fn has_app(&self, app: &AppId) -> bool {
        let name = app.as_str();
        name.get(..self.prefix_bytes.unwrap_or(name.len())).is_some_and(|text| self.apps.contains(&fingerprint(text)))
    }

    /// Removes its names from a change. Returns false if the change has to be left to the next round.
    fn redact(&self, change: &mut Change, now: EventTime) -> bool {
        let is_opening = matches!(change, Change::Opened(_));
        let incident = change.incident_mut();
        let is_erased = self.series.map(|series| {
            move |group: &Group| match group {
                Group::Route(route) => fingerprint(route.as_str()) == series,
                Group::Label(label) => [label.name.as_str(), label.value.as_str()].map(fingerprint).contains(&series),
            }
        });
        if incident.finding.start.hour() < self.end {
            remove_from_calls(&mut incident.finding, |app| self.has_app(app), is_erased);
        }
        if let FindingKind::Notice(notice) = &mut incident.finding.kind {
            remove_apps(notice, |app| self.series.is_none() && self.has_app(app));
            return true;
        }
        if !self.has_app(&incident.finding.app) || incident.finding.start.hour() >= self.end {
            return true;
        }
        let Some(is_erased) = is_erased else { return false };
        // The round may have missed the events of an erased scope, and have taken that for the end of the incident.
        let is_reliable = is_opening || !incident.finding.scope.as_ref().is_some_and(is_erased);
        remove_groups(incident, is_erased, now);
        is_reliable && can_be_followed(incident)
    }
}

fn trace_key(number: u64) -> String {
    format!("{number:016x}")
}

/// The missing traffic of an erased route leaves nothing to check.
fn can_be_followed(incident: &Incident) -> bool {
    incident.scope_erased.is_none() || !matches!(incident.finding.criterion, Criterion::Traffic { .. })
}

/// Returns an incident without what an erasure selects; `None` if it has nothing of that.
fn without_erased(
    incident: &Incident,
    selection: &Selection,
    series: Option<&ErasedSeries>,
    now: EventTime,
) -> Option<Incident> {
    let first = incident.finding.start.hour();
    let end = incident.closure.map_or(Hour(now.hour().0 + 1), |closure| closure.end.next_hour());
    let is_selected = |app: &AppId| selection.overlaps(app.as_str(), &(first..end.max(Hour(first.0 + 1))));
    let mut rest = incident.clone();
    let is_erased = series.map(|series| {
        move |group: &Group| match group {
            Group::Route(route) => series.has_route(route.as_str().as_bytes()),
            Group::Label(label) => series.has_label(label.name.as_str().as_bytes(), label.value.as_str().as_bytes()),
        }
    });
    remove_from_calls(&mut rest.finding, is_selected, is_erased);
    if let FindingKind::Notice(notice) = &mut rest.finding.kind {
        remove_apps(notice, |app| series.is_none() && is_selected(app));
    } else if !is_selected(&incident.finding.app) {
        // Only its origin and its load can have an erased name.
    } else if let Some(is_erased) = is_erased {
        remove_groups(&mut rest, is_erased, now);
    } else {
        remove_groups(&mut rest, |_| true, now);
        rest.finding.origin = None;
        rest.finding.load = None;
        rest.finding.app = AppId::new("(erased)").expect("the name is valid");
    }
    (rest != *incident).then_some(rest)
}

fn remove_groups(incident: &mut Incident, is_erased: impl Fn(&Group) -> bool, now: EventTime) {
    let finding = &mut incident.finding;
    if finding.scope.as_ref().is_some_and(&is_erased) {
        // In a record of version 1, only the scope identifies the objective.
        if let FindingKind::Burn { is_slow, .. } = finding.kind {
            finding.kind = FindingKind::Burn { objective: Some(finding.objective_key()), is_slow };
        }
        finding.scope = None;
        incident.scope_erased = Some(now);
    }
    finding.cause.take_if(|cause| is_erased(cause));
    finding.route.take_if(|route| is_erased(&Group::Route(route.clone())));
    if finding.of_route && finding.route.is_none() {
        finding.of_route = false;
        // The next readings are of the whole app, and would look like an improvement beside the peak of the route.
        finding.peak = finding.peak.filter(|_| incident.closure.is_some());
    }
    let has_version = |deploy: &mut Deploy| {
        is_erased(&Group::Label(Label { name: LabelName::version(), value: deploy.version.clone() }))
    };
    finding.deploy.take_if(has_version);
    incident.remedy.take_if(has_version);
}

/// Removes the selected apps from the origin and the load or, with `is_erased`, only their erased targets and operations.
fn remove_from_calls(
    finding: &mut Finding,
    is_selected: impl Fn(&AppId) -> bool,
    is_erased: Option<impl Fn(&Group) -> bool>,
) {
    let Some(is_erased) = is_erased else { return finding.conceal(is_selected) };
    let is_target = |target: &Route| is_erased(&Group::Route(target.clone()));
    let is_operation =
        |name: &Route| is_erased(&Group::Label(Label { name: LabelName::operation(), value: name.clone() }));
    if let Some(origin) = finding.origin.as_mut().filter(|origin| is_selected(&origin.app)) {
        origin.operation.take_if(|operation| is_operation(&operation.name));
        if origin.target.as_ref().is_some_and(is_target) {
            *origin = Origin { via: origin.via.clone(), ..Origin::new(origin.app.clone()) };
        }
    }
    if is_selected(&finding.app) {
        finding.load.take_if(|load| load.target.as_ref().is_some_and(is_target));
        if let Some(load) = &mut finding.load {
            load.operation.take_if(|name| is_operation(name));
        }
    }
}

fn remove_apps(notice: &mut Notice, is_erased: impl Fn(&AppId) -> bool) {
    if let Some(names) = notice.names_mut() {
        names.retain(|app| !is_erased(app));
    }
}

fn without_apps(mut watch: Watch, is_erased: impl Fn(&AppId) -> bool) -> Watch {
    watch.lapses.iter_mut().for_each(|lapse| remove_apps(&mut lapse.notice, &is_erased));
    watch.forgotten.values_mut().for_each(|lost| lost.largest.retain(|(app, _)| !is_erased(app)));
    watch
}
