//! The lists at the top of a cluster's report. An empty list says "none" only if nothing can hide an entry. Pure.

use crate::commands::slo::{self, Line};
use crate::queries::flags::Selection;
use hourmark_admin_api::ObjectiveList;
use hourmark_attention::IncidentList;
use hourmark_console::output::row::Row;
use hourmark_console::output::times::Clock;
use hourmark_detect::{CRITICAL, IncidentView};
use hourmark_report::{Item, Regressions, Section, Tone, WORSE};
use hourmark_result_rows::{Caveats, SloState, Times, Topic};
use std::collections::BTreeSet;

/// The apps that had requests only in the earlier period. By default, they are unknown.
#[derive(Default)]
pub struct Stopped {
    /// Their rows in that period, the busiest first.
    pub apps: Vec<Row>,
    pub is_complete: bool,
}

/// Lists the incidents of critical faults first, and origins before their consequences. Otherwise, the newest comes first.
pub fn incidents(IncidentList { mut incidents, truncated, caveats }: IncidentList, clock: &Clock) -> Section {
    let is_critical = |incident: &IncidentView| incident.severity == CRITICAL;
    let critical_pages: BTreeSet<String> =
        incidents.iter().filter(|one| is_critical(one)).map(|one| one.page.clone()).collect();
    incidents.sort_by_key(|IncidentView { page, finding, .. }| {
        let is_consequence = finding.origin.as_ref().is_some_and(|origin| origin.app_id != finding.app_id);
        (!critical_pages.contains(page), is_consequence)
    });
    let item = |incident: &IncidentView| {
        let (status, tone) = if is_critical(incident) { ("Critical", Tone::Bad) } else { ("Warning", Tone::Warn) };
        let from = incident.finding.since.clone();
        let detail = match incident.until.clone() {
            Some(to) => format!("({})", clock.range(&Times { from, to })),
            None => format!("(open since {} {})", clock.minute(&from), clock.zone()),
        };
        Item::new(status, tone, incident.finding.summary.clone(), detail)
    };
    let mut section =
        listed("Incidents", incidents.iter().map(item).collect(), gaps(&caveats, clock), "No incidents.", "incidents");
    section.notes.extend(truncated.then(|| format!("Only the newest {} incidents were read.", incidents.len())));
    section
}

/// Lists the apps that got worse, and then those that have `stopped`. Neither kind can push the other out of the list. `unread_count`
/// is the number of apps and routes that no ranking has returned.
pub fn worse(regressions: &Regressions, stopped: &Stopped, unread_count: u64) -> Section {
    let item = |app: &Row| {
        let detail = format!("has no requests, after {} in the period before", app.measured.numbers.count);
        Item::new("Stopped", Tone::Warn, app.context.app_id.clone(), detail)
    };
    let first = Section::of_first(WORSE, stopped.apps.iter().map(item).collect(), "They had fewer requests.");
    let mut section = regressions.section();
    section.items.extend(first.items);
    section.notes.extend(first.notes);
    if unread_count > 0 {
        let why = "a node returns only the busiest and those that have changed most";
        section.notes.push(format!("{unread_count} apps and routes were not judged, because {why}."));
    }
    if !stopped.is_complete {
        section.notes.push("There are too many apps to list all that have stopped.".to_owned());
    }
    section
}

/// Takes the place of [`worse`] if the earlier period says too little.
pub fn not_compared() -> Section {
    let note = "Nothing was compared, because the period before has no data, or data for less than half of its time. With --hours or --days, \
                only the selected time counts.";
    Section { title: WORSE, items: Vec::new(), notes: vec![note.to_owned()] }
}

/// Lists the budgets of the selected apps, the missed ones first.
pub fn objectives(list: &ObjectiveList, selection: &Selection, clock: &Clock) -> Section {
    let item = |line: &Line<'_>| {
        let (status, tone) = match line.budget.and_then(|budget| budget.state) {
            Some(SloState::Missed) => ("Missed", Tone::Bad),
            Some(SloState::WithinBounds) => ("Undecided", Tone::Warn),
            Some(SloState::Met) => ("Met", Tone::Good),
            None if line.app.is_none() => ("Unused", Tone::Warn),
            None => ("Unknown", Tone::Warn),
        };
        let definition = line.definition;
        let limit = definition.below_ms.map(|ms| format!(" below {ms} ms")).unwrap_or_default();
        let goal = format!("{}%{limit}{}", definition.objective, slo::during(definition));
        let detail = format!("{goal}: {}", slo::describe_spending(line, ""));
        Item::new(status, tone, name(&line.apps(), definition.route.as_deref()), detail)
    };
    let mut lines = slo::lines(list);
    lines.retain(|line| selection.has(line.app.or(line.definition.prefix.as_deref()).unwrap_or_default()));
    let remaining = |line: &Line<'_>| line.budget.and_then(|budget| budget.remaining).unwrap_or(1.0);
    lines.sort_by(|one, other| remaining(one).total_cmp(&remaining(other)));
    let mut items = Vec::from_iter(lines.iter().map(item));
    items.sort_by_key(|item| item.tone);
    listed("Objectives", items, gaps(&list.caveats, clock), "No objective applies to these apps.", "slo list")
}

/// Lists the warnings about services that send request histograms, but have no events.
pub fn uncounted(warnings: Vec<String>) -> Option<Section> {
    let item = |subject| Item::new("Warning", Tone::Warn, subject, String::new());
    let items = Vec::from_iter(warnings.into_iter().map(item));
    (!items.is_empty()).then(|| Section { title: "Requests that are not counted", items, notes: Vec::new() })
}

/// Keeps the first items. `command` lists the others.
fn listed(title: &'static str, items: Vec<Item>, gaps: Vec<String>, none: &str, command: &str) -> Section {
    let mut section = Section::of_first(title, items, &format!("See `hourmark {command}`."));
    if section.items.is_empty() {
        let note = if gaps.is_empty() { none } else { "Nothing is visible, but the list may be incomplete." };
        section.notes.push(note.to_owned());
    }
    section.notes.extend(gaps);
    section
}

/// Returns what a list lacks. The notes of the whole report say how its range was rounded.
fn gaps(caveats: &Caveats, clock: &Clock) -> Vec<String> {
    caveats.notes(clock).take(Topic::Gap).map(|note| note.text).collect()
}

fn name(app: &str, route: Option<&str>) -> String {
    route.map_or_else(|| app.to_owned(), |route| format!("{app} · {route}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_result_rows::{Gap, GapReason};

    #[test]
    fn an_empty_list_with_a_gap_does_not_say_none() {
        let notes = |gaps: Vec<Gap>| {
            incidents(IncidentList { caveats: Caveats::of_gaps(gaps), ..IncidentList::default() }, &Clock::new(None))
                .notes
        };
        assert_eq!(notes(Vec::new()), ["No incidents."]);
        let gap = Gap::new(GapReason::Outage, "Checks could not run.");
        assert_eq!(notes(vec![gap]), ["Nothing is visible, but the list may be incomplete.", "Checks could not run."]);
    }

    #[test]
    fn a_long_list_says_what_it_leaves_out() {
        let item = |_| Item::new("Missed", Tone::Bad, String::new(), String::new());
        let section = listed("Objectives", (0..12).map(item).collect(), Vec::new(), "", "slo list");
        assert_eq!(section.items.len(), 10);
        assert_eq!(section.notes, ["Not shown: 2 missed. See `hourmark slo list`."]);
    }
}
