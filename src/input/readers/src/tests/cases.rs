//! The files in `tests/data/formats`, with the results in `cases/expected-requests.txt`.

use super::*;
use hourmark_model::domain::{OutcomeKind, ResponseTime};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/formats").join(name)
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
    let encoded = plan.layout.encode(&lines);
    assert_eq!((&encoded.rejections.listed, &encoded.left_out.counts), (&rejections.listed, &left_out));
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

#[test]
fn a_record_below_any_key_gives_the_same_result_as_without() {
    let wrappers = [
        r#"{"insertId":"a1","timestamp":"2027-01-01T00:00:00Z","resource":{"labels":{"pod_name":"p"}},"jsonPayload":RECORD}"#,
        r#"{"_index":"logs","_id":"a0","_score":1.0,"_source":RECORD}"#,
        r#"{"date":1797970503.12,"stream":"stdout","any.name":RECORD,"kubernetes":{"container_name":"c"}}"#,
        r#"{"@timestamp":"2027-01-01 00:00:00.000","@message":RECORD}"#,
        r#"{"_id":"a0","_source":{"@timestamp":"2027-01-01T00:00:00Z","host":"node-1","json":RECORD}}"#,
    ];
    let (table, mut compared, mut different) = (table(), 0, Vec::new());
    for file in ["cases", "samples"].into_iter().flat_map(|directory| path(directory).read_dir().unwrap()) {
        let file = file.unwrap().path();
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let row = table.iter().rfind(|row| file.ends_with(&row[0]));
        let options = row.map_or("zone=+05:30", |row| row[1].as_str());
        let is_object = |line: &str| serde_json::from_str::<serde_json::Map<_, _>>(line).is_ok();
        // A document has many requests, and the line of a shipper has a wrapper already.
        let is_record = |plan: Plan| {
            plan.is_by_lines() && plan.has_event && !plan.layout.has_joins() && !plan.name.contains(" in ")
        };
        if !text.lines().all(is_object) || !all_options(options).recognise(text.as_bytes(), true).is_ok_and(is_record) {
            continue;
        }
        let (_, original) = results(text.as_bytes(), options).unwrap();
        for wrapper in wrappers {
            let wrapped: String = text.lines().map(|line| wrapper.replace("RECORD", line) + "\n").collect();
            let found = results(wrapped.as_bytes(), options);
            if !found.as_ref().is_ok_and(|(_, found)| *found == original) {
                different.push(format!("{} in {wrapper}:\n{found:?}\n{original:?}", file.display()));
            }
            compared += 1;
        }
    }
    assert!(different.is_empty() && compared > 100, "{} of {compared}\n{}", different.len(), different.join("\n\n"));
}

#[test]
fn an_object_is_the_record_only_if_it_has_the_whole_request() {
    let time = r#""time":"2026-12-22T20:15:03Z""#;
    let read = |line: String, options: &str| results(line.as_bytes(), options).map(|(_, found)| found.totals);
    let failed = Ok(vec!["shop 1 1 20 20".to_owned()]);
    let http = r#""http":{"url":"/a","status":200,"duration_ms":20}"#;
    assert_eq!(read(format!(r#"{{{time},"service":"shop","error":"timeout",{http}}}"#), ""), failed);
    let upstream = format!(r#""upstream":{{{time},"url":"/b","status":200,"duration_ms":20}}"#);
    assert_eq!(read(format!(r#"{{{time},"service":"shop","path":"/a","status":502,{upstream}}}"#), ""), failed);
    let untimed = r#""payload":{"res":{"statusCode":500},"duration_ms":20}"#;
    assert_eq!(read(format!(r#"{{{time},"service":"shop",{untimed}}}"#), ""), failed);

    let record = |status| format!(r#"{{{time},"service":"shop","status":{status},"duration_ms":20}}"#);
    let change = format!(r#"{{"before":{},"after":{}}}"#, record(200), record(500));
    let error = read(change.clone(), "").unwrap_err();
    assert!(
        error.contains("two objects could be the request") && error.contains("--value after.duration_ms"),
        "{error}"
    );
    assert_eq!(read(change, "value=after.duration_ms app=after.service"), failed);
}

#[test]
fn a_record_takes_from_its_wrapper_what_it_lacks() {
    let time = r#""time":"2026-12-22T20:15:03Z""#;
    let request = r#""path":"/a","status":200,"duration_ms":5"#;
    let read = |lines: String| results(lines.as_bytes(), "").unwrap().1.totals;
    let line = |outer: &str| format!("{{{time},{outer}\"data\":{{\"service\":\"shop\",{request}}}}}\n");
    assert_eq!(read(line("").repeat(300) + &line(r#""error":"timeout","#)), ["shop 301 1 1505 5"]);

    let sampled = line(r#""samplerate":10,"#);
    let plan = all_options("").recognise(sampled.as_bytes(), true).unwrap();
    let mut weights = Vec::new();
    let layout = plan.layout.with_weights(Some("samplerate"));
    layout.for_each_named(sampled.as_bytes(), |event, _| weights.push(event.details.weight.get()));
    assert_eq!(weights, [10]);

    for outer in ["service", "app"] {
        let call = format!(r#"{{{time},"{outer}":"shop","rpc":{{"service":"cart.v1.Cart",{request}}}}}"#);
        assert_eq!(read(call), ["shop 1 0 5 5"]);
    }
    let pod = r#""kubernetes":{"container_name":"shop","host":"node-1"}"#;
    assert_eq!(
        read(format!(r#"{{{time},"log":{{"level":"info","msg":"request",{request}}},{pod}}}"#)),
        ["shop 1 0 5 5"]
    );
}

#[test]
fn rows_above_another_header_of_a_w3c_log_are_never_dropped_silently() {
    let log = "#Fields: date time s-ip cs-uri-stem sc-status\n2026-12-22 20:15:03 10.0.0.1 /a 200\n\
               #Fields: date time s-ip cs-uri-stem sc-status time-taken\n2026-12-22 20:15:04 10.0.0.1 /a 200 20\n";
    assert!(results(log.as_bytes(), "").unwrap_err().contains("the columns change"));
}

#[test]
fn the_result_of_a_query_api_is_refused_with_a_command_that_converts_it() {
    for document in [
        r#"{"status":"success","data":{"resultType":"streams","result":[{"stream":{},"values":[["1","line"]]}]}}"#,
        r#"{"results":[[{"field":"@timestamp","value":"2026-12-22 20:15:03.120"}]],"status":"Complete"}"#,
        r#"{"tables":[{"columns":[{"name":"timestamp","type":"datetime"}],"name":"PrimaryResult","rows":[]}]}"#,
    ] {
        assert!(results(document.as_bytes(), "").unwrap_err().contains("run `jq "), "{document}");
    }
}
