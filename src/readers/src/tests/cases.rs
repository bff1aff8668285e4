//! The files in `tests/formats`, with the results in `cases/expected-requests.txt`.

use super::*;
use hourmark_model::domain::{OutcomeKind, ResponseTime};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/formats").join(name)
}

/// What an input gives, in the words of the table.
#[derive(Debug, Default, PartialEq)]
pub struct Results {
    /// The apps, then the records that are left out.
    pub totals: Vec<String>,
    pub routes: BTreeSet<String>,
    hours: BTreeSet<String>,
    pub rejected: u64,
    /// For each event, `+` for a success, `-` for a failure, or `?`.
    pub outcomes: String,
    /// Without those about left-out records.
    pub warnings: Vec<String>,
}

/// The description and the results of an input, or the error.
pub fn results(input: &[u8], options: &str) -> Result<(String, Results), String> {
    let plan = all_options(options).recognise(input, true).map_err(|error| error.message)?;
    let mut lines = Vec::new();
    plan.lines(input).read_to_end(&mut lines).map_err(|error| error.to_string())?;
    let mut results = Results::default();
    let mut apps = BTreeMap::<String, [u64; 4]>::new();
    let (rejections, left_out) = plan.layout.for_each_named(&lines, |event, route| {
        let weight = u64::from(event.details.weight.get());
        let [count, failed, sum, max] = apps.entry(event.app_id.to_owned()).or_default();
        *count += weight;
        *failed += weight * u64::from(event.details.outcome.kind() == Some(OutcomeKind::Error));
        *sum += weight * event.response_time.0;
        *max = event.response_time.0.max(*max);
        results
            .outcomes
            .push(event.details.outcome.kind().map_or('?', |kind| if kind == OutcomeKind::Ok { '+' } else { '-' }));
        results.routes.insert(route.to_owned());
        results.hours.insert(event.time.to_string()[..13].to_owned());
    });
    let (encoded, counted) = plan.layout.encode_counting(&lines);
    assert_eq!((&encoded.rejections.listed, &counted), (&rejections.listed, &left_out));
    assert!(encoded.rejections.warnings.len() >= left_out.len(), "HTTP clients are told of each kind");
    for (app, [count, failed, sum, max]) in apps {
        results.totals.push(format!(
            "{app} {count} {failed} {} {}",
            ResponseTime(sum).as_ms(),
            ResponseTime(max).as_ms()
        ));
    }
    results.totals.extend(left_out.iter().map(|(kind, count)| format!("left out {kind:?} {count}")));
    results.rejected = rejections.count;
    results.warnings = rejections.warnings.into_iter().filter(|warning| !warning.contains("are left out")).collect();
    Ok((plan.describe().unwrap_or_default(), results))
}

/// The file, the options and the results of each row of the table.
fn table() -> Vec<Vec<String>> {
    let table = std::fs::read_to_string(path("cases/expected-requests.txt")).unwrap();
    let rows = table.lines().filter(|line| !line.starts_with('#'));
    rows.map(|row| row.split(" | ").map(str::to_owned).collect()).collect()
}

#[test]
fn real_kinds_of_files_give_the_right_requests_or_a_clear_error() {
    for row in table() {
        let (name, options, expected) = (&row[0], &row[1], &row[2..]);
        let parts = |start: &str| -> Vec<String> {
            expected.iter().filter_map(|part| part.strip_prefix(start)).map(str::to_owned).collect()
        };
        let (said, found) = match results(&std::fs::read(path("cases").join(name)).unwrap(), options) {
            Ok(read) => read,
            Err(message) => {
                let errors = parts("error ");
                assert!(!errors.is_empty() && errors.iter().all(|part| message.contains(part)), "{name}: {message}");
                continue;
            }
        };
        let totals =
            expected.iter().filter(|part| ["route ", "says ", "warns "].iter().all(|start| !part.starts_with(start)));
        let warned =
            found.warnings.iter().zip(parts("warns ")).filter(|(warning, part)| warning.contains(part)).count();
        assert_eq!([found.warnings.len(), parts("warns ").len()], [warned; 2], "{name}: {:?}", found.warnings);
        assert_eq!(found.totals, totals.cloned().collect::<Vec<_>>(), "{name}: {said}");
        assert_eq!((found.rejected, Vec::from_iter(found.hours)), (0, vec!["2026-12-22T20".to_owned()]), "{name}");
        assert!(parts("route ").iter().all(|route| found.routes.contains(route)), "{name}: {:?}", found.routes);
        assert!(parts("says ").iter().all(|part| said.contains(part)), "{name}: {said}");
    }
}

#[test]
fn a_file_that_is_saved_again_gives_the_same_result_or_an_error() {
    let (table, mut compared) = (table(), 0);
    for file in ["cases", "samples"].into_iter().flat_map(|directory| path(directory).read_dir().unwrap()) {
        let file = file.unwrap().path();
        // A binary file cannot be saved as text.
        let Some(text) = std::fs::read_to_string(&file).ok().filter(|text| !text.contains('\0')) else { continue };
        let row = table.iter().rfind(|row| file.ends_with(&row[0]));
        let options = row.map_or("zone=+05:30", |row| row[1].as_str());
        let Ok((_, original)) = results(text.as_bytes(), options) else { continue };
        for saved in saved_again(&text) {
            if let Ok((said, found)) = results(&saved, options) {
                assert_eq!(found, original, "{} as {said}", file.display());
                compared += 1;
            }
        }
    }
    assert!(compared > 350, "{compared}");
}

#[test]
fn the_failures_of_real_load_tests_are_counted() {
    for name in ["jmeter.jtl", "jmeter-bare.jtl", "jmeter.xml", "k6.csv", "locust.csv", "traefik.json"] {
        let (_, found) = results(&std::fs::read(path("samples").join(name)).unwrap(), "fixed=shop").unwrap();
        assert!(found.totals[0].starts_with("shop 3 1 "), "{name}: {found:?}");
        assert!(found.routes.iter().any(|route| route.ends_with("/cart/{id}")), "{name}: {found:?}");
    }
}
