//! Scores detection from events to pages, on a simulated clock. `docs/reference/performance.md` explains the results.
//!
//! ```console
//! $ cargo run --release -p hourmark-incidents --example scoreboard
//! ```

mod cases;
mod generated;
mod recorded;
mod score;
mod stage;
mod tolerated;
mod traffic;

use cases::{BACKGROUNDS, FAULTS, ORDINARY, UNRELATED};
use clap::Parser;
use generated::{Background, Handling, Trial};
use hourmark_detect::{Veto, Vetoes};
use hourmark_incidents::Rehearsal;
use score::Score;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

/// How long a fault is watched for repeated pages. A check looks back for two hours, so a fault outlasts all that it has seen.
const FAULT_MINUTES: i32 = 6 * 60;

/// The highest share of its minutes in which a harmless case may be watched, on average.
const WATCHED_SHARE_MAX: f64 = 0.01;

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
    /// Fails if a case has a mistake that `tolerated.rs` does not list.
    #[arg(long)]
    check: bool,
    /// Prints each incident.
    #[arg(long)]
    verbose: bool,
}

struct Case {
    group: &'static str,
    name: String,
    run: Box<dyn Fn(&mut Rehearsal) -> Score>,
}

/// The cases that a veto changes.
#[derive(Default)]
struct Effect {
    quieted: Vec<String>,
    delayed: Vec<String>,
}

fn main() -> io::Result<()> {
    let flags = Flags::parse();
    let mut groups: BTreeMap<&str, Score> = BTreeMap::new();
    let mut effects: BTreeMap<Veto, Effect> = Veto::ALL.iter().map(|veto| (*veto, Effect::default())).collect();
    let mut failures = Vec::new();
    for case in cases(&flags)?.iter().filter(|case| format!("{} {}", case.group, case.name).contains(&flags.only)) {
        let vetoes = Vetoes::default();
        let mut rehearsal = Rehearsal::new(!flags.by_kind, vetoes.clone());
        let score = (case.run)(&mut rehearsal);
        if flags.verbose || score.has_mistakes() {
            println!("{} {}: {score}", case.group, case.name);
            score::print_incidents(&rehearsal);
        }
        // Real traffic has no labels, so its pages need not be false.
        if score.has_mistakes() && case.group != "traffic" {
            match tolerated::excuse(&case.name, &score) {
                Some(reason) => println!("    tolerated: {reason}"),
                None => failures.push(case.name.clone()),
            }
        }
        for (veto, effect) in effects.iter_mut().filter(|(veto, _)| flags.vetoes && vetoes.was_used(**veto)) {
            let without = (case.run)(&mut Rehearsal::new(!flags.by_kind, Vetoes::without(*veto)));
            effect.quieted.extend(without.is_noisier_than(&score).then(|| case.name.clone()));
            effect.delayed.extend(without.pages_sooner_than(&score).then(|| case.name.clone()));
        }
        groups.entry(case.group).or_default().add(score);
    }
    println!();
    groups.iter().for_each(|(group, score)| println!("{group:9} {score}"));
    for (veto, Effect { quieted, delayed }) in effects.iter().filter(|_| flags.vetoes) {
        let some = |names: &[String]| names[..names.len().min(4)].join(", ");
        println!("{veto:?} prevents noise in {} cases: {}", quieted.len(), some(quieted));
        println!("    and delays {} faults: {}", delayed.len(), some(delayed));
    }
    if groups.is_empty() {
        return Err(io::Error::other(format!("no case matches {:?}", flags.only)));
    }
    if groups.get("ordinary").is_some_and(|score| score.watched_share() > WATCHED_SHARE_MAX) {
        failures.push("the ordinary cases, which are watched too often".to_owned());
    }
    if flags.check && !failures.is_empty() {
        return Err(io::Error::other(format!("these cases have mistakes: {}", failures.join("; "))));
    }
    Ok(())
}

fn cases(flags: &Flags) -> io::Result<Vec<Case>> {
    let seed = flags.seed;
    let generated =
        |group, trial: Trial| Case { group, name: trial.name(), run: Box::new(move |pagers| trial.run(pagers)) };
    let alone = |story| Trial::of(story, seed);
    let mut cases = Vec::from_iter(ORDINARY.iter().map(|story| generated("ordinary", alone(story))));
    for story in FAULTS {
        let trial = Trial { minutes: FAULT_MINUTES, ..alone(story) };
        cases.push(generated("faults", trial));
        // The screening reads whole hours, which a fault of earlier days can fill.
        cases.push(generated("full-hour", Trial { start_minute: 0, ..trial }));
    }
    for story in FAULTS.iter().filter(|story| story.can_follow) {
        for earlier in UNRELATED.iter().flat_map(|first| Handling::ALL.map(|handling| Some((first, handling)))) {
            cases.push(generated("pairs", Trial { earlier, history_days: 1, ..alone(story) }));
        }
        for background in backgrounds() {
            cases.push(generated("crossed", Trial { background: Some(background), ..alone(story) }));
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

fn backgrounds() -> impl Iterator<Item = Background> {
    BACKGROUNDS.iter().map(Background::Harmless).chain([1, 7].map(Background::SameFault))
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
            let mut random = hourmark_detect_testing::Random::named(&seed.to_string());
            let alone = Trial { history_days: 1, ..Trial::of(random.pick::<&cases::Story>(&faults), seed) };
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
        for (first, fault, route) in
            [("broken-staging", "outage", None), ("broken-export", "broken-route", Some("/orders"))]
        {
            for handling in [Handling::Open, Handling::Closed] {
                let trial =
                    Trial { earlier: Some((story(first), handling)), history_days: 1, ..Trial::of(story(fault), 1) };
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
    fn a_fault_pages_in_time_under_any_background() {
        let faults = FAULTS.iter().filter(|story| ["crash", "many-errors", "missing-route"].contains(&story.name));
        for (story, background) in faults.flat_map(|story| backgrounds().map(move |background| (story, background))) {
            let trial = Trial { background: Some(background), ..Trial::of(story, 1) };
            assert_eq!(run(trial).missed, 0, "{}", trial.name());
        }
    }

    fn story(name: &str) -> &'static cases::Story {
        FAULTS.iter().chain(ORDINARY).chain(UNRELATED).find(|story| story.name == name).unwrap()
    }

    #[test]
    fn an_unchanged_fault_pages_once_even_after_its_start_is_out_of_sight() {
        for name in ["read-only-database", "broken-route", "many-errors"] {
            let score = run(Trial { history_days: 1, minutes: 150, ..Trial::of(story(name), 1) });
            assert_eq!((score.missed, score.repeats), (0, 0), "{name}");
        }
    }

    #[test]
    fn a_fault_that_has_filled_whole_hours_of_earlier_days_pages_in_time() {
        for name in ["errors-like-on-earlier-days", "errors-like-on-every-day"] {
            for start_minute in [0, 30, 59] {
                assert_eq!(run(Trial { start_minute, ..Trial::of(story(name), 1) }).missed, 0, "{name} {start_minute}");
            }
        }
    }

    #[test]
    fn a_lost_region_is_described_by_its_own_traffic() {
        let mut rehearsal = Rehearsal::new(true, Vetoes::default());
        Trial::of(story("lost-region"), 1).run(&mut rehearsal);
        let summary = hourmark_detect::IncidentView::from(&rehearsal.pages[0].1).finding.summary;
        assert!(summary.contains("region east: no events, usually"), "{summary}");
    }

    #[test]
    fn the_end_of_a_surge_wakes_nobody() {
        for seed in 1..=4 {
            assert_eq!(
                run(Trial { minutes: 90, ..Trial::of(story("surge-on-one-route"), seed) }).false_pages,
                0,
                "{seed}"
            );
        }
    }

    #[test]
    fn bad_requests_that_cost_no_good_ones_wake_nobody() {
        for name in ["scanner", "unready-pod", "retrying-client", "new-long-poll", "crawler-on-main-route"] {
            let story = ORDINARY.iter().find(|story| story.name == name).unwrap();
            let score = run(Trial { history_days: 1, ..Trial::of(story, 1) });
            assert_eq!(score.false_pages, 0, "{name}");
        }
    }

    #[test]
    fn staging_and_its_new_name_wake_nobody_and_a_relapse_keeps_its_page() {
        for (name, pages) in [("broken-staging", 0), ("split-environments", 0), ("relapsing-outage", 2)] {
            let story = ORDINARY.iter().chain(FAULTS).find(|story| story.name == name).unwrap();
            let score = run(Trial { history_days: 1, minutes: 180, ..Trial::of(story, 1) });
            assert_eq!(score.false_pages + score.delays.len() + score.repeats, pages, "{name}");
        }
    }
}
