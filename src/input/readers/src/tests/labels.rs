//! Labels in the native format, and the fields that are selected as labels in the others.

use super::*;
use hourmark_model::format::{Batch, BatchBuilder};

fn native(fields: &str) -> String {
    format!(r#"{{"app_id":"a","timestamp":1797970503,"response_time_ms":1,{fields}}}"#) + "\n"
}

fn selecting(labels: &str) -> Options {
    Options { labels: labels.split_whitespace().map(|label| label.parse().unwrap()).collect(), ..all_options("") }
}

/// The labels of each event, and the number of warnings.
fn labels_of(input: &str, options: &Options) -> (Vec<String>, usize) {
    let plan = options.recognise(input.as_bytes(), true).unwrap();
    let mut lines = Vec::new();
    plan.lines(input.as_bytes()).read_to_end(&mut lines).unwrap();
    let encoded = plan.layout.encode(&lines);
    assert_eq!(encoded.rejections.listed, [], "{input}");
    let batch = Batch::decode(&encoded.batch).unwrap();
    let mut all = Vec::new();
    batch.for_each_app_with_labels(|_, events, _, sets| {
        for set in (0..events.len()).map(|place| sets.get(place).copied().unwrap_or_default()) {
            let labels: Vec<_> = batch.labels().of(set).map(|(name, value)| format!("{name}:{value}")).collect();
            all.push(labels.join(" "));
        }
    });
    (all, encoded.rejections.warnings.len())
}

#[test]
fn native_labels_are_the_same_on_every_path_and_never_reject_an_event() {
    for (json, expected, warnings) in [
        (r#"{"v":"1"}"#, "v:1", 0),
        (r#"{"v": 1.50, "canary": true, "p\u006fd": "a\/b"}"#, "canary:true pod:a/b v:1.50", 0),
        (r#"{"a":null,"b":""}"#, "", 0),
        ("null", "", 0),
        (r#"{"a":[1],"b":{},"":"x","c":"\ud83d","v":2}"#, "v:2", 1),
        (r#""v=1""#, "", 1),
    ] {
        let line = native(&format!(r#""labels":{json}"#));
        let wrapped = format!("2026-12-22T20:15:00.325744791Z stdout F {line}");
        let escaped = line.replace("app_id", r"app\u005fid");
        for input in [line.repeat(3), escaped.repeat(3), wrapped.repeat(3), format!("[{line},{line},{line}]")] {
            assert_eq!(labels_of(&input, &selecting("")), (vec![expected.to_owned(); 3], warnings), "{input}");
        }
    }
}

#[test]
fn a_weight_can_be_one_of_the_labels() {
    let line = native(r#""labels":{"n":5}"#);
    let batch = Layout::default().with_weights(Some("labels.n")).encode(line.as_bytes()).batch;
    assert!(Batch::has_weights(&batch) && Batch::has_labels(&batch));
}

#[test]
fn selected_fields_are_labels_in_every_format() {
    let line = native(r#""host":"h","labels":{"instance":"old","v":1}"#);
    let json = r#"{"app":"a","time":1797970503,"took_ms":1,"k8s":{"pod":"p\nx:y"},"labels":{"v":1}}"#;
    let log = r#"::1 - - [22/Nov/2026:11:15:03 +0000] "GET /a HTTP/1.1" 200 5 "-" "curl" rt=0.001 pod=p"#;
    for (input, selected, expected) in [
        (line.as_str(), "instance=host", "instance:h v:1"),
        (json, "", ""),
        (json, "instance=k8s.pod", "instance:p_x:y"),
        ("app,time,took_ms,dc,v\na,1797970503,1,NA,-\n", "region:dc v=v name=1", "name:a region:NA"),
        ("app,time,took_ms,v\na,1797970503,1,\"x\"\"y\"\n", "v=v", "v:x\"y"),
        ("app=a time=1797970503 took_ms=1 pod=p\n", "instance=pod", "instance:p"),
        (log, "instance=pod", "instance:p"),
    ] {
        assert_eq!(labels_of(input, &selecting(selected)).0, [expected], "{input}");
    }
    let options = Options { log_format: Some("$msec $uri $request_time $hostname".into()), ..selecting("i=$hostname") };
    assert_eq!(labels_of("1797970503.000 /a 0.001 web\n", &options).0, ["i:web"]);
}

#[test]
fn a_wrong_selection_says_what_is_possible() {
    let message = |labels: &str| selecting(labels).recognise(native(r#""v":1"#).as_bytes(), true).unwrap_err().message;
    assert!(message("version=ver").contains("--label version=ver does not match any field. Available fields: app_id"));
    assert!(message(&"v=v ".repeat(LABEL_FIELDS_MAX + 1)).contains("at most 12 times"));
    assert!(["version", "=v", "v=", "route=r"].iter().all(|text| text.parse::<LabelField>().is_err()));
}

#[test]
fn unused_fields_that_look_like_labels_are_suggested() {
    let line = native(r#""host":"h","podName":"p","http":{"version":2}"#);
    let table = "host,time,took_ms,env,version\na,1797970503,1,prod,2\n";
    for (input, selected, expected) in
        [(line.as_str(), "", "instance=podName"), (table, "v=version", "environment=env")]
    {
        let layout = selecting(selected).recognise(input.as_bytes(), true).unwrap().layout;
        assert_eq!(layout.likely_labels(input.as_bytes()), selecting(expected).labels);
    }
}

#[test]
fn environments_name_the_same_apps_on_every_path_even_if_labels_are_dropped() {
    let lines =
        ["", "prod", "prod", "dev", "prod"].map(|name| native(&format!(r#""labels":{{"environment":"{name}"}}"#)));
    let lines = lines.concat();
    let mapped = lines.replace("app_id", "service");
    for (input, selected, is_batch) in
        [(&lines, "", false), (&mapped, "environment=labels.environment", false), (&lines, "", true)]
    {
        let layout = selecting(selected).recognise(input.as_bytes(), true).unwrap().layout;
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.split_environments();
        if is_batch {
            sink.push_batch(&layout.encode(input.as_bytes()).batch);
        } else {
            layout.read(input.as_bytes(), &mut sink);
        }
        let (_, _, bytes) = sink.finish().0.remove(0);
        let mut apps = Vec::new();
        Batch::decode(&bytes).unwrap().for_each_app(|app, events| apps.push((app, events.len())));
        assert_eq!(apps, [("a", 1), ("prod/a", 3), ("dev/a", 1)], "{input}");
        assert!(Batch::has_labels(&bytes));
    }
}
