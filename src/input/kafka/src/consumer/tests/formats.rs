//! Topics with the lines of files, arrays, spans and Avro.

use super::*;
use crate::consumer::{detect, fields};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hourmark_model::domain::is_companion;
use hourmark_model::format::Batch;
use hourmark_model::format::source_fields::LAYOUT_EXAMPLE;
use serde_json::json;
use std::io::Read as _;
use std::path::{Path, PathBuf};

const SHOP: &str = "app=service time=ts value=duration_ms route_field=path";

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/formats").join(name)
}

fn records(path: &Path) -> Vec<Vec<u8>> {
    let is_encoded = path.extension().is_some_and(|extension| extension == "base64");
    let decode = |line: &[u8]| if is_encoded { STANDARD.decode(line).unwrap() } else { line.to_vec() };
    std::fs::read(path).unwrap().split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).map(decode).collect()
}

/// Describes each request as `APP ROUTE MS OUTCOME`, followed by its other details.
fn events(batches: &[Bytes]) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for batch in batches.iter().filter_map(|bytes| Batch::decode(bytes).ok()) {
        batch.for_each_app_with_labels(|app, events, details, _| {
            for (place, (time, value)) in events.iter().enumerate().filter(|_| !is_companion(app)) {
                let detail = details.get(place).copied().unwrap_or_default();
                let route = (detail.route as usize).checked_sub(1).map_or("", |index| batch.routes()[index]);
                let outcome = detail.outcome.kind().map(|kind| format!("{kind:?}")).unwrap_or_default();
                all.push((
                    format!("{app} {route} {} {outcome}", value.as_ms()),
                    format!("{time} {:?} {:?}", detail.outcome, detail.weight),
                ));
            }
        });
    }
    all.sort();
    all
}

impl World {
    /// Adds a source with fields such as `a=b c=d` for a topic with these values. Returns the warning of detection.
    async fn with_source(values: &[impl AsRef<[u8]>], key: Option<&[u8]>, fields: &str) -> (World, Option<String>) {
        let mut world = World::new(1);
        let schemas = std::fs::read(path("topics/151-avro-in-a-topic.schemas.json")).unwrap();
        *lock(&world.registry.0) = serde_json::from_slice(&schemas).unwrap();
        world.partition(0, |partition| partition.append(0, -1, key, values));
        let pairs = fields.split(' ').filter_map(|pair| pair.split_once('='));
        world.definition.fields.mapping = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let topic = world.open().await.unwrap();
        let detection = detect(&world.writer, topic, &world.definition.fields, &[], Position::Earliest).await.unwrap();
        detection.store_in(&mut world.definition.fields);
        (world, detection.warning)
    }

    async fn requests(&self) -> Vec<String> {
        self.catch_up().await;
        events(&lock(&self.log.0).batches).into_iter().map(|(request, _)| request).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn common_topics_give_their_requests_once_and_store_none_of_their_values() {
    let apisix =
        "app=service_id time=start_time value=latency unit=ms route_field=request.uri status_field=response.status";
    for (name, fields) in [
        ("149-logs-in-a-topic.wrapped.log", SHOP),
        ("149-logs-in-a-topic.text.log", "fixed_app=shop"),
        ("149-logs-in-a-topic.arrays.log", apisix),
        ("150-spans-in-a-topic.base64", ""),
        ("151-avro-in-a-topic.base64", &format!("{SHOP} schema_registry=url")),
    ] {
        let (world, warning) = World::with_source(&records(&path("topics").join(name)), None, fields).await;
        assert_eq!(warning, None, "{name}");
        lock(&world.log.0).failure_interval = 4;
        let expected = [
            "shop GET /orders 20 Ok",
            "shop GET /orders 40 Ok",
            "shop GET /orders 60 Ok",
            "shop POST /orders 1880 Error",
        ];
        assert_eq!(world.requests().await, expected, "{name}");
        let example = world.definition.fields.mapping.get(LAYOUT_EXAMPLE).map_or("", String::as_str);
        assert!(["shop", "orders", "192", "web"].iter().all(|value| !example.contains(value)), "{example}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_reads_each_file_as_the_readers_do_or_says_why_it_cannot() {
    let files = ["cases", "samples"].into_iter().flat_map(|directory| path(directory).read_dir().unwrap());
    let mut equal = 0;
    for file in files.map(|entry| entry.unwrap().path()) {
        let text = std::fs::read(&file).unwrap();
        // These options are enough for nearly all files that need any.
        for flags in ["", "timezone=UTC", "fixed_app=shop timezone=UTC", "fixed_app=shop timezone=UTC unit=ms"] {
            let (world, warning) = World::with_source(&records(&file), None, flags).await;
            let options = fields::settings(&world.writer, &world.definition.fields, &[]).unwrap().options;
            let Ok(plan) = options.recognise(&text, true) else { continue };
            let mut lines = Vec::new();
            plan.lines(&text[..]).read_to_end(&mut lines).unwrap();
            if let Some(warning) = warning {
                assert!(
                    !plan.is_by_lines() || plan.layout.is_table() || plan.layout.has_joins(),
                    "{file:?}: {warning}"
                );
                break;
            }
            world.catch_up().await;
            assert_eq!(events(&lock(&world.log.0).batches), events(&[plan.layout.encode(&lines).batch]), "{file:?}");
            equal += 1;
            break;
        }
    }
    assert!(equal >= 66, "only {equal} files were compared");
}

#[tokio::test(start_paused = true)]
async fn detection_finds_the_requests_of_a_log_within_records_and_after_other_lines() {
    let line = r#"10.1.2.0 - - [22/Nov/2026:11:58:20 +0000] "GET /a HTTP/1.1" 200 99 "-" "curl/8" 0.017"#.to_owned();
    let shipped = json!({"@timestamp": "2026-11-22T11:58:20Z", "message": line}).to_string();
    let notice = "2026/11/22 11:58:00 [notice] 1#1: start worker process 30".to_owned();
    let large = json!({"@timestamp": "2026-11-22T11:58:20Z", "message": "x".repeat(200_000)}).to_string();
    for (others, request) in [(vec![], &shipped), (vec![notice; 120], &line), (vec![large], &shipped)] {
        let values = [others, vec![request.clone(); 3]].concat();
        let (world, warning) = World::with_source(&values, None, "fixed_app=shop").await;
        assert_eq!(warning, None, "{request}");
        assert_eq!(world.requests().await, ["shop GET /a 17 Ok"; 3], "{request}");
    }
}

#[tokio::test(start_paused = true)]
async fn detection_finds_a_nested_method_and_keeps_the_key_as_the_app() {
    let value = r#"{"service":"other","timestamp":1795348700000,"took_ms":5,"route":"/a","request":{"method":"PUT"},"verb":"GET","failed":true}"#;
    for (fields, expected) in [("", "key PUT /a 5 "), ("method_field=verb error_field=failed", "key GET /a 5 Error")] {
        let fields = &format!("value=took_ms {fields}");
        assert_eq!(World::with_source(&[value], Some(b"key"), fields).await.0.requests().await, [expected]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_from_before_detection_keeps_rejecting_the_new_formats() {
    let mut values = records(&path("topics/150-spans-in-a-topic.base64"));
    values.push(br#"[{"app_id":"a","timestamp":1795348700000,"response_time_ms":5}]"#.to_vec());
    let (mut world, _) = World::with_source(&values, None, "").await;
    world.definition.fields.mapping.clear();
    assert_eq!(world.requests().await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn spans_in_json_bring_their_calls() {
    let span = |id: &str, kind: u8, key: &str| {
        json!({"traceId": "1".repeat(32), "spanId": id.repeat(16), "parentSpanId": "9".repeat(16), "name": "work", "kind": kind,
            "startTimeUnixNano": "1795348700000000000", "endTimeUnixNano": "1795348700005000000",
            "attributes": [{"key": key, "value": {"stringValue": "redis"}}]})
    };
    let spans = [span("2", 2, "note"), span("3", 3, "db.system")];
    let export = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).to_string();
    let (world, _) = World::with_source(&[&export, r#"{"resourceSpans":"#, &export], None, "fixed_app=shop").await;
    assert_eq!(world.requests().await.len(), 2);
    assert_eq!(
        lock(&world.log.0)
            .batches
            .iter()
            .map(|batch| Batch::rows_of_own(batch, hourmark_model::domain::AppKind::Calls))
            .sum::<u32>(),
        2
    );
    assert_eq!(Vec::from_iter(world.bad_records.list().iter().map(|record| record.offset)), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_sampled_root_vouches_for_the_spans_of_other_records() {
    let export = |parent: &str| {
        let span = json!({"traceId": "1".repeat(32), "spanId": "2".repeat(16), "parentSpanId": parent, "traceState": "ot=th:c",
            "kind": 2, "startTimeUnixNano": "1795348700000000000", "endTimeUnixNano": "1795348700005000000"});
        json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).to_string()
    };
    let (world, _) = World::with_source(&[&export(&"9".repeat(16)), &export("")], None, "fixed_app=shop").await;
    assert_eq!(world.requests().await.len(), 2);
    for batch in &lock(&world.log.0).batches {
        Batch::decode(batch).unwrap().for_each_app_with_details(|_, _, details| {
            assert!(details.iter().all(|detail| detail.weight.get() == 4), "{details:?}");
        });
    }
    assert!(!(world.writer.span_rules)().trusted_weights.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_source_waits_for_its_registry_and_rejects_only_values_that_are_invalid() {
    let values = records(&path("topics/151-avro-in-a-topic.base64"));
    let (world, _) = World::with_source(&values, None, &format!("{SHOP} schema_registry=url")).await;
    let nested = json!({"type": "record", "name": "Link", "fields": [{"name": "next", "type": ["null", "Link"]}]});
    lock(&world.registry.0).extend([(1, nested), (2, json!({"type": "array", "items": "null"}))]);
    let invalid = [
        [&[0, 0, 0, 0, 1][..], &vec![2; 100_000], &[0]].concat(),
        vec![0, 0, 0, 0, 2, 0xFE, 0xFF, 0xFF, 0xFF, 0x01, 0],
        values[0][..20].to_vec(),
        [&values[0][..], &[0]].concat(),
    ];
    world.partition(0, |partition| partition.append(0, -1, None, &invalid));

    let second = lock(&world.registry.0).remove(&8).unwrap();
    let reader = world.reader();
    reading(&reader, async {
        until(|| {
            reader.progress().error.is_some_and(|error| error.contains("waits for schema 8") && error.contains("0:3`"))
        })
        .await;
        world.assert_counted([20, 40].into_iter());
        lock(&world.registry.0).insert(8, second);
        world.reaches_the_end(&reader).await;
    })
    .await;
    world.assert_counted([20, 40, 60, 1880].into_iter());
    assert_eq!((reader.progress().rejected, reader.progress().last_rejection.as_deref()), (4, Some("invalid_avro")));
}
