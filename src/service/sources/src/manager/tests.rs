//! Which sources that read Kafka can be added beside each other.

use super::*;
use std::collections::BTreeMap;

fn source(id: u64, broker: &str, topic: &str) -> SourceDefinition {
    SourceDefinition {
        id: SourceId(id),
        brokers: Brokers { addresses: vec![broker.to_owned()], tls: false, ca: None, sasl: None },
        kafka_cluster: Some("cluster".to_owned()),
        topic: topic.to_owned(),
        fields: Default::default(),
        exclude: Vec::new(),
        start: [(0, id)].into(),
        mode: SourceMode::Active,
        counted: Vec::new(),
    }
}

#[test]
fn adding_a_source_again_replaces_only_its_brokers() {
    let mut sources = SourceDefinitions::default();
    assert_eq!(add(&mut sources, "shop", &source(1, "old:9092", "t")), Ok(SourceChange { created: true }));
    assert_eq!(add(&mut sources, "shop", &source(2, "new:9092", "t")), Ok(SourceChange { created: false }));
    assert_eq!(sources.kafka["shop"], source(1, "new:9092", "t"));
}

#[test]
fn adding_a_source_again_keeps_its_layout_and_replaces_its_credentials() {
    let with = |layout: &str, connection: &str| {
        let keys = [
            REGISTRY,
            "schema_registry_ca",
            "schema_registry_user",
            "schema_registry_password",
            "kafka_cert",
            "kafka_cert_key",
        ];
        let fields = DETECTED.map(|key| (key, layout)).into_iter().chain(keys.map(|key| (key, connection)));
        SourceDefinition {
            fields: fields.map(|(key, value)| (key.into(), value.into())).collect::<BTreeMap<_, _>>().into(),
            ..source(1, "k:9092", "t")
        }
    };
    let mut sources = SourceDefinitions::default();
    add(&mut sources, "shop", &with("old", "old")).unwrap();
    add(&mut sources, "shop", &with("new", "new")).unwrap();
    assert_eq!(sources.kafka["shop"], with("old", "new"));
    assert!(
        add(&mut sources, "shop", &source(1, "k:9092", "t")).is_err(),
        "without its registry, it would skip all records"
    );
}

#[test]
fn adding_a_source_again_keeps_its_naming() {
    let mut sources = SourceDefinitions::default();
    add(&mut sources, "shop", &source(1, "k:9092", "t")).unwrap();
    let mut split = source(2, "k:9092", "t");
    split.fields.mapping.insert(source_fields::SPLIT_ENVIRONMENTS.to_owned(), "true".to_owned());
    add(&mut sources, "shop", &split).unwrap();
    assert!(sources.kafka["shop"].fields.mapping.is_empty());
    assert!(add_unless(has_same_events, &mut sources, "copy", &split).is_err());
}

#[test]
fn a_source_skips_only_forwards_and_within_its_topic() {
    let ends = TopicOffsets::from([(0, 20)]);
    assert!(checked_start(&ends, 0, 21).is_err() && checked_start(&ends, 1, 0).is_err());
    let mut skipping = source(5, "k:9092", "t");
    for (offset, start) in [(3, 5), (20, 20)] {
        resume(&mut skipping, &checked_start(&ends, 0, offset).unwrap());
        assert_eq!(skipping.start[&0], start);
    }
}

#[test]
fn replacing_a_source_comes_with_a_warning_about_counting_twice() {
    let mut sources = SourceDefinitions::default();
    add(&mut sources, "shop", &source(1, "k:9092", "t")).unwrap();
    let error = add(&mut sources, "shop", &source(2, "k:9092", "u")).unwrap_err().to_string();
    assert!(error.contains("--from latest"), "{error}");
}

#[test]
fn a_source_that_would_count_twice_or_reuse_offsets_is_rejected() {
    let mut sources = SourceDefinitions::default();
    add(&mut sources, "shop", &source(1, "k:9092", "t")).unwrap();
    let same = source(2, "k:9092", "t");
    let remapped =
        SourceDefinition { fields: BTreeMap::from([("app".to_owned(), "a".to_owned())]).into(), ..same.clone() };
    let moved = SourceDefinition { kafka_cluster: Some("other".to_owned()), ..same.clone() };
    for (name, new) in [("copy", same), ("shop", remapped), ("shop", moved), ("shop", source(2, "k:9092", "u"))] {
        assert!(matches!(add(&mut sources, name, &new), Err(SourceError::Exists(_))), "{new:?}");
    }
    for number in 1..=SOURCES_MAX {
        let name = number.to_string();
        assert_eq!(add(&mut sources, &name, &source(3, "k:9092", &name)).is_ok(), number < SOURCES_MAX);
    }
}

#[test]
fn a_second_source_for_a_topic_needs_the_flag_and_no_error_suggests_one() {
    let same = source(2, "other-broker:9092", "t");
    let remapped =
        SourceDefinition { fields: BTreeMap::from([("unit".to_owned(), "ms".to_owned())]).into(), ..same.clone() };
    let filtered = SourceDefinition { exclude: vec!["/health*".to_owned()], ..same.clone() };
    for second in [remapped, filtered] {
        let mut sources = SourceDefinitions::default();
        add(&mut sources, "shop", &source(1, "k:9092", "t")).unwrap();
        for name in ["shop", "second"] {
            let error = add(&mut sources, name, &second).unwrap_err().to_string();
            assert!(!error.contains("name") && !error.contains("allow"), "{error}");
        }
        assert!(add_unless(has_same_events, &mut sources, "second", &same).is_err());
        assert_eq!(add_unless(has_same_events, &mut sources, "second", &second), Ok(SourceChange { created: true }));
        assert!(add(&mut sources, "second", &second).is_ok(), "new credentials need no flag");
    }
}
