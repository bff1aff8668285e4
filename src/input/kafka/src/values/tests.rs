use super::*;
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::{NamedField, Options, Unit};

const RECORD_MS: u64 = 1_795_348_800_000;
const OWN_MS: u64 = 1_795_348_700_000;

/// The app, the time and the whole milliseconds of each event, and the codes of the rejections.
type Read = (Vec<(String, u64, u64)>, Vec<&'static str>);

fn read(mapper: &Mapper, key: Option<&str>, value: impl AsRef<[u8]>) -> Read {
    let mut values = Values::new(Arc::new(mapper.clone()));
    let key = key.map(str::as_bytes);
    values.push(&Record {
        offset: 0,
        timestamp_ms: RECORD_MS as i64,
        key,
        value: Some(value.as_ref()),
        ..Record::default()
    });
    let mut builder = BatchBuilder::default();
    let mut sink = Sink::unlimited(&mut builder);
    values.read_into(&mut sink, None);
    let (batches, rejections) = sink.finish();
    let mut events = Vec::new();
    for (_, _, batch) in &batches {
        Batch::decode(batch).unwrap().for_each_app(|app, group| {
            events.extend(group.iter().map(|(time, value)| (app.to_owned(), time.0, value.0 / 1_000_000)));
        });
    }
    let codes = rejections.listed.iter().map(|(_, reason)| reason.code());
    (events, codes.chain(values.unreadable().keys().map(|reason| reason.code())).collect())
}

fn event(app: &str, time_ms: u64, value_ms: u64) -> Read {
    (vec![(app.to_owned(), time_ms, value_ms)], Vec::new())
}

#[test]
fn the_key_and_the_timestamp_stand_in_only_for_missing_fields() {
    let mapper = Mapper::default();
    for (fields, app, time_ms) in [
        (r#""app_id":"own","timestamp":1795348700000"#, "own", OWN_MS),
        (r#""app_id" : "own""#, "own", RECORD_MS),
        (r#""timestamp":1795348700000"#, "k\"ey", OWN_MS),
        (r#""note":"app_id","other":"timestamp""#, "k\"ey", RECORD_MS),
        (r#""inner":{"app_id":"no","timestamp":1}"#, "k\"ey", RECORD_MS),
        (r#""app_id":"own","timestamp":1795348700000,"route":"/{id}""#, "own", OWN_MS),
        (r#""app_id":"own","route":"/{id}","timestamp":1795348700000"#, "own", OWN_MS),
        (r#""note":"app_id","app_id":"own","labels":{"timestamp":1}"#, "own", RECORD_MS),
        (r#""inner":{},"app_id":"own""#, "own", RECORD_MS),
        (r#""note":"\"app_id\":""#, "k\"ey", RECORD_MS),
    ] {
        let value = format!(r#"{{{fields},"response_time_ms":7}}"#);
        assert_eq!(read(&mapper, Some("k\"ey"), &value), event(app, time_ms, 7), "{value}");
    }
    assert_eq!(read(&mapper, None, r#"{"response_time_ms":7}"#).1, ["missing_app_id"]);
    assert_eq!(read(&mapper, Some("key"), "{ }").1, ["missing_response_time"]);
}

#[test]
fn fields_are_read_by_their_configured_paths() {
    let mut options = Options::default();
    options.app = Some("service.name".to_owned());
    options.value = Some("took".to_owned());
    let error = Mapper::new(&options).err().unwrap();
    assert!(error.starts_with("the unit of took is unknown"), "{error}");

    options.unit = Some(Unit::Seconds);
    let mapper = Mapper::new(&options).unwrap();
    assert_eq!(read(&mapper, Some("key"), r#"{"service":{"name":"own"},"took":2}"#), event("own", RECORD_MS, 2000));
    assert_eq!(read(&mapper, Some("key"), r#"{"service":{},"took":0.5}"#), event("key", RECORD_MS, 500));
}

#[test]
fn a_value_may_be_formatted_prefixed_or_several_lines() {
    let mapper = Mapper::default();
    let line = r#"{"app_id":"a","timestamp":1795348700000,"response_time_ms":7}"#;
    assert_eq!(read(&mapper, None, line.replace(',', ",\r\n  ")), event("a", OWN_MS, 7));
    assert_eq!(read(&mapper, None, format!("\0\0\0\0\x09{line}")), event("a", OWN_MS, 7));
    assert_eq!(read(&mapper, None, format!("{line}\n{line}\n")).0.len(), 2);
}

#[test]
fn values_that_are_not_json_are_rejected_by_name() {
    let cases: [(&[u8], &str); 7] = [
        (b"", "empty_value"),
        (b"\0\0\0\0\x01\x08shop\x0e", "avro_value"),
        (b"Obj\x01\x04", "avro_value"),
        (b"\0\0\0\0\x01\0\x0a\x04shop\x10\x07", "protobuf_value"),
        (b"\x0a\x04shop\x10\x07", "protobuf_value"),
        (b"\x06web\x0e", "binary_value"),
        (b"shop,7", "invalid_json"),
    ];
    for (value, code) in cases {
        assert_eq!(read(&Mapper::default(), None, value), (Vec::new(), vec![code]), "{value:?}");
    }
}

#[test]
fn a_line_leads_back_to_its_record() {
    let mut values = Values::new(Arc::default());
    for (offset, value) in [(10, "{}\n{}"), (11, ""), (12, "last")] {
        values.push(&Record {
            offset,
            timestamp_ms: -1,
            key: None,
            value: Some(value.as_bytes()),
            ..Record::default()
        });
    }
    let lines = [2, 3, 4].map(|number| values.line(number));
    assert_eq!(lines, [Some((10, &b"{}"[..])), Some((12, &b"last"[..])), None]);
}

#[test]
fn fallbacks_and_missing_named_fields_are_counted() {
    let mut options = Options::default();
    options[NamedField::Route] = Some("http.path".to_owned());
    options[NamedField::Status] = Some("code".to_owned());
    let mapper = Arc::new(Mapper::new(&options).unwrap());
    for (value, expected) in [
        (r#"{"app_id":"a","timestamp":1,"http":{"path":"/"},"code":200}"#, [0, 0, 0, 0]),
        (r#"{"timestamp":1,"http.path":"/","note":"code"}"#, [1, 0, 0, 1]),
        (r#"{"app_id":"a","path":"/","http":{"code":200}}"#, [0, 1, 1, 1]),
        ("{\"code\":200}\n{}", [0, 0, 2, 1]),
    ] {
        let mut values = Values::new(mapper.clone());
        values.push(&Record {
            offset: 0,
            timestamp_ms: 1,
            key: Some(b"key"),
            value: Some(value.as_bytes()),
            ..Record::default()
        });
        let counts = values.counts(&Rejections::default());
        assert_eq!(
            [counts.key_as_app, counts.record_time, counts.no_route_field, counts.no_status_field],
            expected,
            "{value}"
        );
    }
}
