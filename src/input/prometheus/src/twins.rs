//! Finds the processes that several jobs scrape under different app names, and lets each count for one app at a time. Pure.
//!
//! Within an app, the table of points recognizes such a process. Different apps have different partitions, so the source decides: the process
//! counts for the app of the first target by its labels that has recently been scraped. The other apps ignore their own scrapes and follow
//! its points, so they continue exactly if that target ends.

use crate::labels::Labels;
use crate::scrapes::Scrape;
use hourmark_model::format::Address;
use hourmark_otlp::histograms::{Role, Sample, are_of_one_process};
use std::collections::BTreeMap;

/// Each range is read with this much of the time before it. That brings the parts of scrapes that were late, and shows who counts a twin.
pub const OVERLAP_MS: u64 = 60_000;

/// Returns the scrapes by instance and time, with a copy of each counting scrape of a twin for its other apps.
pub fn mask(scrapes: &[Scrape], app_of: impl Fn(&Scrape) -> Option<String>) -> Vec<Scrape> {
    let mut all = Vec::new();
    for of_instance in scrapes.chunk_by(|one, next| one.target.get("instance") == next.target.get("instance")) {
        let first = all.len();
        let mut by_start: BTreeMap<Option<u64>, Vec<&Scrape>> = BTreeMap::new();
        of_instance.iter().for_each(|scrape| by_start.entry(scrape.start_ms).or_default().push(scrape));
        for (start_ms, scrapes) in by_start {
            let targets = BTreeMap::from_iter(scrapes.iter().map(|scrape| (&scrape.target, *scrape)));
            let apps = BTreeMap::from_iter(targets.into_iter().map(|(target, scrape)| (target, app_of(scrape))));
            match start_ms.is_some() && apps.values().min() != apps.values().max() && are_twins(&scrapes) {
                true => all.extend(for_each_app(&scrapes, &apps)),
                false => all.extend(scrapes.into_iter().cloned()),
            }
        }
        all[first..].sort_by_key(|scrape| scrape.time_ms);
    }
    all
}

fn are_twins(scrapes: &[&Scrape]) -> bool {
    are_of_one_process(scrapes.iter().map(|scrape| Sample {
        address: Address::new("", &[]),
        name: scrape.name(),
        time_ms: scrape.time_ms,
        from_ms: 0,
        floor_ms: 0,
        role: Role::CountedElsewhere,
        readings: (0..scrape.histograms.len()).map(|place| scrape.reading(place)).collect(),
    }))
}

fn for_each_app(scrapes: &[&Scrape], apps: &BTreeMap<&Labels, Option<String>>) -> Vec<Scrape> {
    let first_targets = BTreeMap::from_iter(apps.iter().rev().map(|(target, app)| (app, *target)));
    let mut all = Vec::new();
    for scrape in scrapes {
        let times_ms = scrape.time_ms.saturating_sub(OVERLAP_MS)..=scrape.time_ms;
        let owner = scrapes.iter().filter(|other| times_ms.contains(&other.time_ms)).map(|other| &other.target).min();
        let counting = &apps[owner.unwrap_or(&scrape.target)];
        if apps[&scrape.target] == *counting {
            let copy = |target: &Labels| Scrape {
                target: target.clone(),
                copy_of: Some(scrape.target.clone()),
                ..Scrape::clone(scrape)
            };
            all.push(Scrape::clone(scrape));
            all.extend(first_targets.iter().filter(|(app, _)| **app != counting).map(|(_, target)| copy(target)));
        }
    }
    all
}
