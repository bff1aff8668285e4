//! Gives the apps of a run and its baseline equal names if they differ only in hosts, ports and IDs. Pure.
//!
//! Load tests name their apps by URLs. Routes need nothing of this, because they have neither hosts nor IDs.

use super::run::{App, Row, Run};
use hourmark_model::domain::{SketchConfig, Url};
use std::collections::{BTreeMap, BTreeSet};

/// Each unmatched host of one run is compared with each of the other. A test has a few, and a proxy's log can have thousands.
const HOSTS_MAX: usize = 100;

/// A row is missing from a run if it has less than this part of the share that it has in the baseline.
const MISSING_PART: f64 = 0.05;

/// If a run should have fewer requests in a row, their absence can be chance.
const EXPECTED_REQUESTS_MIN: f64 = 10.0;

/// A run cannot stand for its baseline if it lacks the rows of this share of the requests. Probes alone can be more than half.
const MISSING_SHARE_MAX: f64 = 1.0 / 3.0;

/// Renames and merges apps. Returns the hosts of the baseline that were replaced, each with that of the run.
pub fn align(run: &mut Run, baseline: &mut Run, sketch: &SketchConfig) -> BTreeMap<String, String> {
    let hosts = pair_hosts(&paths_by_host(run), &paths_by_host(baseline));
    rename(baseline, sketch, |name| host_of(name).and_then(|host| Some(name.replacen(host, hosts.get(host)?, 1))));

    let [now, before] = [&*run, &*baseline].map(names_by_pattern);
    let has_other_ids =
        |pattern: &String| now.get(pattern).zip(before.get(pattern)).is_some_and(|(now, before)| now != before);
    for run in [run, baseline] {
        rename(run, sketch, |name| without_ids(name).filter(has_other_ids));
    }
    hosts
}

/// Says so if most of a run's requests have no row in the baseline.
pub fn mismatch(run: &Run, baseline: &Run) -> Option<String> {
    let matched = |(name, app): (&String, &App)| {
        let before = baseline.apps.get(name)?;
        let new =
            app.routes.iter().filter(|(route, _)| !before.routes.is_empty() && !before.routes.contains_key(*route));
        Some(app.rollup.count().saturating_sub(new.map(|(_, rollup)| rollup.count()).sum()))
    };
    let matched: u64 = run.apps.iter().filter_map(matched).sum();
    let total = run.total.count();
    let which = if matched == 0 {
        "Nothing matches the baseline".to_owned()
    } else {
        format!("Only {matched} of {total} requests match a row of the baseline")
    };
    (2 * matched < total).then(|| format!("{which}. {}", run.mismatch_advice))
}

/// Says so if a run lacks the main rows of its baseline, as a canary does that has served only health checks.
pub fn missing_rows(run: &Run, baseline: &Run) -> Option<String> {
    let mut missing = Vec::new();
    let mut row_count = 0;
    for (name, app) in &baseline.apps {
        let has_routes = !app.routes.is_empty() && run.apps.get(name).is_some_and(|app| !app.routes.is_empty());
        let rows = match has_routes {
            true => app.routes.iter().map(|(route, before)| (Row::Route(name, route), route, before)).collect(),
            false => vec![(Row::App(name), name, &app.rollup)],
        };
        for (row, name, before) in rows {
            let share = before.count() as f64 / baseline.total.count() as f64;
            let share_now = run.row(row).map_or(0, |(now, _)| now.count()) as f64 / run.total.count() as f64;
            let is_expected = share * run.total.events() as f64 >= EXPECTED_REQUESTS_MIN;
            row_count += usize::from(is_expected);
            if is_expected && share_now < MISSING_PART * share {
                missing.push((share, name));
            }
        }
    }
    let share: f64 = missing.iter().map(|(share, _)| share).sum();
    // Probes can be most requests of a quiet app, but they are few of its routes.
    let is_much = share >= MISSING_SHARE_MAX || 2 * missing.len() >= row_count;
    let (_, largest) = missing.iter().max_by(|one, other| one.0.total_cmp(&other.0)).filter(|_| is_much)?;
    Some(format!(
        "the rows of {:.0}% of the baseline's requests are missing or nearly so, such as \"{largest}\"",
        share * 100.0
    ))
}

/// Returns the scheme, host and port of a URL, or a whole name that could be a host.
fn host_of(name: &str) -> Option<&str> {
    let word = name.rsplit(' ').next()?;
    match word.split_once("://") {
        Some((_, rest)) => word.strip_suffix(rest.find('/').map_or("", |slash| &rest[slash..])),
        None => {
            Some(name).filter(|name| !name.contains([' ', '/']) && (name.contains(['.', ':']) || *name == "localhost"))
        }
    }
}

fn without_ids(name: &str) -> Option<String> {
    let is_url = name.contains("://") || name.starts_with('/') || name.contains(" /");
    is_url.then(|| {
        let url = Url::parse(name);
        let mut pattern = String::new();
        url.push_origin(&mut pattern);
        url.push_path_without_ids(&mut pattern);
        pattern
    })
}

type Groups = BTreeMap<String, BTreeSet<String>>;

fn names_by_pattern(run: &Run) -> Groups {
    let mut groups = Groups::new();
    for (pattern, name) in run.apps.keys().filter_map(|name| Some((without_ids(name)?, name))) {
        groups.entry(pattern).or_default().insert(name.clone());
    }
    groups
}

fn paths_by_host(run: &Run) -> Groups {
    let mut groups = Groups::new();
    for (name, app) in &run.apps {
        let Some(host) = host_of(name) else { continue };
        let path = without_ids(name).map(|url| url.replacen(host, "", 1));
        groups.entry(host.to_owned()).or_default().extend(app.routes.keys().cloned().chain(path));
    }
    groups
}

/// Pairs a host that only the baseline has with one that only the run has, if neither resembles any other.
fn pair_hosts(now: &Groups, before: &Groups) -> BTreeMap<String, String> {
    let mut pairs = Vec::new();
    for (old, old_paths) in before.iter().filter(|(host, _)| !now.contains_key(*host)).take(HOSTS_MAX) {
        let new = now.iter().filter(|(host, _)| !before.contains_key(*host)).take(HOSTS_MAX);
        let alike =
            new.filter(|(_, paths)| 2 * paths.intersection(old_paths).count() > paths.len().min(old_paths.len()));
        pairs.extend(alike.map(|(new, _)| (old, new)));
    }
    let is_unique = |pair: &&(&String, &String)| {
        pairs.iter().all(|other| other == *pair || (other.0 != pair.0 && other.1 != pair.1))
    };
    pairs.iter().filter(is_unique).map(|&(old, new)| (old.clone(), new.clone())).collect()
}

fn rename(run: &mut Run, sketch: &SketchConfig, new_name: impl Fn(&str) -> Option<String>) {
    for (name, app) in std::mem::take(&mut run.apps) {
        let merged = run.apps.entry(new_name(&name).unwrap_or(name)).or_default();
        merged.add(&app, sketch);
        merged.numbers.extend(app.numbers);
        for (route, periods) in &app.periods {
            merged.add_periods(route, periods, sketch);
        }
    }
}
