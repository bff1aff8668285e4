//! The lists at the top of a cluster's report. An empty list says "none" only if nothing can hide an entry. Pure.

use crate::commands::slo::{self, Line};
use crate::queries::flags::Selection;
use hourmark_admin_api::ObjectiveList;
use hourmark_attention::IncidentList;
use hourmark_console::output::row::Row;
use hourmark_console::output::statistics::{Statistic, decimals};
use hourmark_console::output::times::Clock;
use hourmark_detect::{CRITICAL, IncidentView};
use hourmark_report::{Item, Section, Tone};
use hourmark_result_rows::{Caveats, SloState, Times, Topic, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// The lists come before the tables, so each is short.
const ITEMS_MAX: usize = 10;

const WORSE: &str = "What got worse";

const JUDGED: [Statistic; 6] = [
    Statistic::ErrorRate,
    Statistic::Average,
    Statistic::Median,
    Statistic::Quantile(0.95),
    Statistic::Quantile(0.99),
    Statistic::Below,
];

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
        Item { status, tone, subject: incident.finding.summary.clone(), detail }
    };
    let mut section =
        listed("Incidents", incidents.iter().map(item).collect(), gaps(&caveats, clock), "No incidents.", "incidents");
    section.notes.extend(truncated.then(|| format!("Only the newest {} incidents were read.", incidents.len())));
    section
}

/// Lists the apps that have `stopped`, and then the apps and routes that are worse beyond chance, the largest change first.
pub fn worse<'a>(rows: impl Iterator<Item = &'a Row>, stopped: impl Iterator<Item = &'a Row>) -> Section {
    let rows: BTreeMap<String, &Row> =
        rows.map(|row| (name(&row.context.app_id, row.context.route.as_deref()), row)).collect();
    let mut changes = Vec::from_iter(rows.iter().filter_map(|(name, row)| regression(name, row)));
    changes.sort_by(|one, other| other.0.total_cmp(&one.0));
    let stopped = stopped.map(|app| Item {
        status: "Stopped",
        tone: Tone::Warn,
        subject: app.context.app_id.clone(),
        detail: format!("has no requests, after {} in the period before", app.measured.numbers.count),
    });
    let items = stopped.chain(changes.into_iter().map(|(_, item)| item)).collect();
    let command = "top --compare previous --by p95_change";
    let mut section = listed(WORSE, items, Vec::new(), "No app or route is worse beyond chance.", command);
    let verdict = |row: &Row| row.context.change.as_ref()?.judgement();
    let undecided = rows.values().filter(|row| verdict(row).is_none_or(|verdict| verdict.doubt().is_some())).count();
    if undecided > 0 {
        let why = "they are new, or chance, few or missing requests, or coarse buckets can hide a change";
        section.notes.push(format!("{undecided} of {} apps and routes are undecided: {why}.", rows.len()));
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
            None => ("Unknown", Tone::Warn),
        };
        let definition = line.definition;
        let limit = definition.below_ms.map(|ms| format!(" below {ms} ms")).unwrap_or_default();
        let goal = format!("{}%{limit}{}", definition.objective, slo::during(definition));
        let detail = format!("{goal}: {}", slo::describe_spending(line, ""));
        Item { status, tone, subject: name(&line.apps(), definition.route.as_deref()), detail }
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
    let item = |subject| Item { status: "Warning", tone: Tone::Warn, subject, detail: String::new() };
    let items = Vec::from_iter(warnings.into_iter().map(item));
    (!items.is_empty()).then(|| Section { title: "Requests that are not counted", items, notes: Vec::new() })
}

/// Returns the factor of a row's largest change for the worse, and the item that names all such changes.
fn regression(name: &str, row: &Row) -> Option<(f64, Item)> {
    let mut factor: f64 = 1.0;
    let mut changes = Vec::new();
    for statistic in JUDGED.into_iter().filter(|statistic| statistic.verdict(row) == Some(Verdict::Worse)) {
        let Some((before, now)) = statistic.of(row.before()?).zip(statistic.of(&row.measured)) else { continue };
        factor = factor.max(now / before).max(before / now);
        let [old, new] = [before, now].map(|value| statistic.text(value, decimals([before, now].into_iter())));
        let unit = if statistic.is_time() { " ms" } else { "" };
        changes.push(format!("{} {old} → {new}{unit}", statistic.title(row)));
    }
    let item = Item { status: "Worse", tone: Tone::Bad, subject: name.to_owned(), detail: changes.join(", ") };
    (!changes.is_empty()).then_some((factor, item))
}

/// Keeps the first items. `command` lists the others.
fn listed(title: &'static str, mut items: Vec<Item>, gaps: Vec<String>, none: &str, command: &str) -> Section {
    let mut notes = Vec::new();
    if items.is_empty() {
        notes.push(
            if gaps.is_empty() { none } else { "Nothing is visible, but the list may be incomplete." }.to_owned(),
        );
    }
    if items.len() > ITEMS_MAX {
        let rest = items.split_off(ITEMS_MAX);
        let mut counts: BTreeMap<_, usize> = BTreeMap::new();
        rest.iter().for_each(|item| *counts.entry((item.tone, item.status)).or_default() += 1);
        let counts =
            Vec::from_iter(counts.iter().map(|((_, status), count)| format!("{count} {}", status.to_lowercase())));
        notes.push(format!("Not shown: {}. See `hourmark {command}`.", counts.join(", ")));
    }
    notes.extend(gaps);
    Section { title, items, notes }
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
        let item = |_| Item { status: "Missed", tone: Tone::Bad, subject: String::new(), detail: String::new() };
        let section = listed("Objectives", (0..ITEMS_MAX + 2).map(item).collect(), Vec::new(), "", "slo list");
        assert_eq!(section.items.len(), ITEMS_MAX);
        assert_eq!(section.notes, ["Not shown: 2 missed. See `hourmark slo list`."]);
    }
}
