//! Prints the tables.

use crate::faults::FAULTS;
use crate::service::{Harm, RATES};
use crate::trial::{Cause, Closing, Found, Score};

const COLUMNS: [&str; 11] =
    ["trials", "5 min", "15 min", "ever", "median", "right", "vague", "wrong", "extra", "early", "closed"];

const LEGEND: &str = "\
5 min, 15 min, ever: trials found by then. median: minutes until found. extra: other incidents.
Of those found: the cause at opening was right, vague (none, or the only pod of a bad version) or wrong;
the incident closed early, or closed within 20 minutes after recovery.
10+ affected: in the first five minutes. Drifts take six hours, and count in no other row.";

/// Prints the scores by kind, by traffic and overall.
pub fn print_trials(scores: &[Score]) {
    let (drifts, sudden): (Vec<&Score>, Vec<&Score>) =
        scores.iter().partition(|score| score.trial.fault.harm == Harm::Drift);
    let sudden = sudden.iter().copied();
    print_cells("incidents", &COLUMNS.map(String::from));
    for fault in FAULTS {
        print_row(fault.name, sudden.clone().filter(|score| score.trial.fault.name == fault.name));
    }
    println!();
    for rate in RATES {
        print_row(&format!("{rate} a minute"), sudden.clone().filter(|score| score.trial.rate == rate));
    }
    println!();
    print_row("all", sudden.clone());
    print_row("10+ affected", sudden.filter(|score| score.affected >= 10));
    print_row("drift", drifts.into_iter());
    println!("\n{LEGEND}\n");
}

/// Prints the false incidents. `days` has the kind and the incidents of each service-day, grouped by kind.
pub fn print_healthy(days: &[(&str, Vec<String>)]) {
    print_cells("healthy services", &["days", "false", "per 100"].map(String::from));
    let kinds = days.chunk_by(|one, next| one.0 == next.0).map(|days| (days[0].0, days));
    for (name, days) in kinds.chain([("all", days)]) {
        let count: usize = days.iter().map(|(_, incidents)| incidents.len()).sum();
        let rate = 100.0 * count as f64 / days.len() as f64;
        print_cells(name, &[days.len().to_string(), count.to_string(), format!("{rate:.1}")]);
    }
}

fn print_row<'a>(name: &str, scores: impl Iterator<Item = &'a Score>) {
    let scores: Vec<&Score> = scores.collect();
    if scores.is_empty() {
        return;
    }
    let mut found: Vec<Found> = scores.iter().filter_map(|score| score.found).collect();
    found.sort_by(|one, other| one.delay_minutes.total_cmp(&other.delay_minutes));
    let within = |minutes: f64| percent(found.partition_point(|one| one.delay_minutes <= minutes), scores.len());
    let named = |cause: Cause| percent(found.iter().filter(|one| one.cause == cause).count(), found.len());
    let closed = |closing: Closing| percent(found.iter().filter(|one| one.closing == closing).count(), found.len());
    let cells = [
        scores.len().to_string(),
        within(5.0),
        within(15.0),
        within(f64::INFINITY),
        found.get(found.len() / 2).map_or("-".to_owned(), |median| format!("{:.1}", median.delay_minutes)),
        named(Cause::Right),
        named(Cause::Vague),
        named(Cause::Wrong),
        scores.iter().map(|score| score.extra).sum::<usize>().to_string(),
        closed(Closing::Early),
        closed(Closing::AfterRecovery),
    ];
    print_cells(name, &cells);
}

fn print_cells(name: &str, cells: &[String]) {
    print!("{name:<20}");
    for cell in cells {
        print!("{cell:>8}");
    }
    println!();
}

fn percent(part: usize, whole: usize) -> String {
    if whole == 0 { "-".to_owned() } else { format!("{:.1}%", 100.0 * part as f64 / whole as f64) }
}
