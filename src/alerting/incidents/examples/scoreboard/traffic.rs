//! Replays the request rates of real services. The data stays outside the project.

use crate::score::{ONSET, Score, check};
use crate::stage::Stream;
use hourmark_detect_testing::{Memory, Random};
use hourmark_incidents::Rehearsal;
use hourmark_model::domain::Minute;
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// Each request is drawn, so a busier service has to be scaled down.
const RATE_MAX: f64 = 100_000.0;

/// The requests per minute of one app. A missing minute has none.
pub type Rates = BTreeMap<i16, f64>;

/// Reads all CSV files of a directory. Each app is watched until the last minute of any app.
pub fn read(directory: &Path) -> io::Result<BTreeMap<String, Rates>> {
    let mut apps: BTreeMap<String, Rates> = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_none_or(|extension| extension != "csv") {
            continue;
        }
        let text = fs::read_to_string(&path)?;
        let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines());
        for (number, line) in lines.filter(|(_, line)| !["", "app,minute,rate"].contains(line)) {
            let expected = || {
                format!("{}:{number}: expected app,minute,rate, within 22 days and {RATE_MAX} a minute", path.display())
            };
            let (app, minute, rate) = row(line).ok_or_else(|| io::Error::other(expected()))?;
            apps.entry(app.to_owned()).or_default().insert(minute, rate);
        }
    }
    let last = apps.values().flat_map(Rates::keys).max().copied();
    let last = last.ok_or_else(|| io::Error::other(format!("{} has no CSV file with rows", directory.display())))?;
    apps.values_mut().for_each(|rates| _ = rates.entry(last).or_default());
    Ok(apps)
}

pub fn run(app: &str, rates: &Rates, seed: u64, rehearsal: &mut Rehearsal) -> Score {
    let mut random = Random::named(&format!("{seed} {app}"));
    let mut memory = Memory::default();
    let (first, last) = rates.keys().min().zip(rates.keys().max()).expect("an app has a row");
    for offset in *first..=*last {
        let minute = Minute(ONSET.0.strict_add_signed(offset.into()));
        if let Some(rate) = rates.get(&offset) {
            let stream = Stream {
                errors: 0.0,
                rejections: 0.0,
                environment: "",
                instance: "",
                region: "",
                ..Stream::new("", *rate, 100.0)
            };
            stream.record(minute, &mut memory, &mut random);
        }
        if offset >= 0 {
            check(rehearsal, &memory, Minute(minute.0 + 1).start());
        }
    }
    Score::of(rehearsal, ONSET, None)
}

fn row(line: &str) -> Option<(&str, i16, f64)> {
    let [app, minute, rate] = line.split(',').collect::<Vec<_>>()[..] else { return None };
    Some((app, minute.parse().ok()?, rate.parse().ok().filter(|rate| (0.0..=RATE_MAX).contains(rate))?))
}
