//! Scores detection from events to pages, on a simulated clock. `docs/reference/performance.md` explains the results.
//!
//! ```console
//! $ cargo run --release -p hourmark-incidents --example scoreboard
//! ```

mod cases;
mod generated;
#[path = "../../../detect/examples/accuracy/memory.rs"]
mod memory;
#[path = "../../../detect/examples/accuracy/random.rs"]
#[allow(dead_code, reason = "the other example uses all of it")]
mod random;
mod recorded;
mod score;
mod stage;
mod traffic;

use cases::{FAULTS, ORDINARY, UNRELATED};
use clap::Parser;
use generated::{Handling, Trial};
use hourmark_detect::{Veto, Vetoes};
use hourmark_incidents::Rehearsal;
use score::Score;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

/// Counts false pages, missed faults and wrong origins, and measures delays.
#[derive(Parser)]
struct Flags {
    /// Selects the rates, sizes and times of the generated cases.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Runs only the cases whose group or name contains this text.
    #[arg(long, default_value = "")]
    only: String,
    /// Takes the severity from the kind of a problem, as an upgraded cluster does.
    #[arg(long)]
    by_kind: bool,
    /// Repeats each case without each veto that it has used, and prints the difference.
    #[arg(long)]
    vetoes: bool,
    /// Also replays the CSV files in this directory. They have the columns app, minute and rate, and negative minutes are history.
    #[arg(long)]
    traffic: Option<PathBuf>,
    /// Fails if a fault is missed or has a wrong origin, or if there are more false pages than this.
    #[arg(long)]
    false_max: Option<usize>,
    /// With --false-max, also fails if there are more repeated pages than this.
    #[arg(long, default_value_t = 0, requires = "false_max")]
    repeats_max: usize,
    /// Prints each incident.
    #[arg(long)]
    verbose: bool,
}

struct Case {
    group: &'static str,
    name: String,
    run: Box<dyn Fn(&mut Rehearsal) -> Score>,
}

fn main() -> io::Result<()> {
    let flags = Flags::parse();
    let mut groups: BTreeMap<&str, Score> = BTreeMap::new();
    let mut needs: BTreeMap<Veto, Vec<String>> = Veto::ALL.iter().map(|veto| (*veto, Vec::new())).collect();
    for case in cases(&flags)?.iter().filter(|case| format!("{} {}", case.group, case.name).contains(&flags.only)) {
        let vetoes = Vetoes::default();
        let mut rehearsal = Rehearsal::new(!flags.by_kind, vetoes.clone());
        let score = (case.run)(&mut rehearsal);
        if flags.verbose || score.has_mistakes() {
            println!("{} {}: {score}", case.group, case.name);
            score::print_incidents(&rehearsal);
        }
        for (veto, needed_by) in needs.iter_mut().filter(|(veto, _)| flags.vetoes && vetoes.was_used(**veto)) {
            let without = (case.run)(&mut Rehearsal::new(!flags.by_kind, Vetoes::without(*veto)));
            needed_by.extend(without.is_noisier_than(&score).then(|| case.name.clone()));
        }
        groups.entry(case.group).or_default().add(score);
    }
    println!();
    groups.iter().for_each(|(group, score)| println!("{group:9} {score}"));
    for (veto, needed_by) in needs.iter().filter(|_| flags.vetoes) {
        println!(
            "without {veto:?}, {} cases are noisier: {}",
            needed_by.len(),
            needed_by[..needed_by.len().min(4)].join(", ")
        );
    }
    // Real traffic has no labels, so its pages need not be false.
    groups.remove("traffic");
    let mut total = Score::default();
    groups.into_values().for_each(|score| total.add(score));
    match flags.false_max {
        Some(false_max) if !total.is_within(false_max, flags.repeats_max) => {
            Err(io::Error::other(format!("missed a goal: {total}")))
        }
        _ => Ok(()),
    }
}

fn cases(flags: &Flags) -> io::Result<Vec<Case>> {
    let seed = flags.seed;
    let generated =
        |group, trial: Trial| Case { group, name: trial.name(), run: Box::new(move |pagers| trial.run(pagers)) };
    let alone = |story| Trial { seed, story, earlier: None, history_days: 7 };
    let mut cases = Vec::from_iter(ORDINARY.iter().map(|story| generated("ordinary", alone(story))));
    cases.extend(FAULTS.iter().map(|story| generated("faults", alone(story))));
    for story in FAULTS.iter().filter(|story| story.can_follow) {
        for earlier in UNRELATED.iter().flat_map(|first| Handling::ALL.map(|handling| Some((first, handling)))) {
            cases.push(generated("pairs", Trial { earlier, history_days: 1, ..alone(story) }));
        }
    }
    for recording in recorded::ALL {
        cases.push(Case {
            group: "recorded",
            name: recording.name.to_owned(),
            run: Box::new(|pagers| recording.run(pagers)),
        });
    }
    for (name, rates) in flags.traffic.as_deref().map(traffic::read).transpose()?.unwrap_or_default() {
        let app = name.clone();
        cases.push(Case {
            group: "traffic",
            name,
            run: Box::new(move |pagers| traffic::run(&app, &rates, seed, pagers)),
        });
    }
    Ok(cases)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(trial: Trial) -> Score {
        trial.run(&mut Rehearsal::new(true, Vetoes::default()))
    }

    #[test]
    fn a_fault_that_pages_alone_also_pages_beside_an_unrelated_incident() {
        let faults = Vec::from_iter(FAULTS.iter().filter(|story| story.can_follow));
        let mut compared = 0;
        for seed in 0..if std::env::var_os("EXHAUSTIVE").is_some() { 30 } else { 3 } {
            let mut random = random::Random::named(&seed.to_string());
            let alone = Trial { seed, story: random.pick::<&cases::Story>(&faults), earlier: None, history_days: 1 };
            let pair = Trial { earlier: Some((random.pick(UNRELATED), *random.pick(&Handling::ALL))), ..alone };
            if run(alone).missed == 0 {
                assert_eq!(run(pair).missed, 0, "seed {seed}: {}", pair.name());
                compared += 1;
            }
        }
        assert!(compared > 0);
    }

    #[test]
    fn a_page_does_not_blame_what_an_earlier_incident_has_named() {
        let story = |name: &str| FAULTS.iter().chain(UNRELATED).find(|story| story.name == name).unwrap();
        for (first, fault, route) in
            [("broken-staging", "outage", None), ("broken-export", "broken-route", Some("/orders"))]
        {
            for handling in [Handling::Open, Handling::Closed] {
                let trial =
                    Trial { seed: 1, story: story(fault), earlier: Some((story(first), handling)), history_days: 1 };
                let mut rehearsal = Rehearsal::new(true, Vetoes::default());
                assert_eq!(trial.run(&mut rehearsal).missed, 0, "{}", trial.name());
                let page = hourmark_detect::IncidentView::from(&rehearsal.pages.last().unwrap().1).finding;
                assert!(
                    !page.summary.contains("staging") && page.route.as_deref() == route,
                    "{}: {}",
                    trial.name(),
                    page.summary
                );
            }
        }
    }

    #[test]
    fn staging_and_its_new_name_wake_nobody_and_a_relapse_keeps_its_page() {
        for (name, pages) in [("broken-staging", 0), ("split-environments", 0), ("relapsing-outage", 2)] {
            let story = ORDINARY.iter().chain(FAULTS).find(|story| story.name == name).unwrap();
            let score = run(Trial { seed: 1, story, earlier: None, history_days: 1 });
            assert_eq!(score.false_pages + score.delays.len() + score.repeats, pages, "{name}");
        }
    }
}
