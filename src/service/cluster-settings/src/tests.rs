//! Tests of what the table generates.

use crate::table::SECTIONS;
use crate::{Document, Edit, Request, Settings};

/// A response with all settings, none of which has its default.
const ALL: &str = concat!(
    r#"{"retention":"400d","retention_by_prefix":{"staging-":"7d"},"window":"15m","minute_retention":"2d","#,
    r#""minute_disk_max":"3GiB","instance_retention":"forever","split_environments":true,"error_messages":true,"#,
    r#""exemplar_disk_max":"5MiB","calls":true,"event_retention":"90m","event_disk_max":"6GiB","severity_by_harm":true,"#,
    r#""environments":{"sandbox":"staging"},"revision":7}"#,
);

fn request(fields: &str) -> Result<Document, String> {
    let body = format!(r#"{{"retention":"forever","retention_by_prefix":{{}},{fields}}}"#);
    serde_json::from_str(&body).map(|Request(document)| document).map_err(|error| error.to_string())
}

fn edited(settings: Settings, fields: &str) -> Settings {
    Edit::new(&request(fields).unwrap()).unwrap().applied_to(settings)
}

#[test]
fn every_setting_is_stored_returned_and_audited() {
    let Request(wanted) = serde_json::from_str(ALL).unwrap();
    let edit = Edit::new(&wanted).unwrap();
    let stored = crate::stored::decode(&crate::stored::encode(&edit.applied_to(Settings::default()))).unwrap();
    assert_eq!(serde_json::to_string(&Document::new(&stored, 7, SECTIONS)).unwrap(), ALL);
    assert_eq!(
        edit.audited(&stored),
        "set retention 400d, 7d for prefix \"staging-\", window 15m, minute retention 2d within 3GiB, instance retention \
         forever, environments split, exemplars 5MiB with messages, calls on, event retention 90m within 6GiB, \
         environment \"sandbox\" as staging, severity by harm"
    );
}

#[test]
fn an_edit_keeps_what_it_omits_and_reports_only_its_sections() {
    let before = edited(Settings::default(), r#""minute_retention":"2d","calls":true"#);
    let wanted = request(r#""minute_disk_max":"1GiB","calls":null"#).unwrap();
    let edit = Edit::new(&wanted).unwrap();
    let after = edit.applied_to(before);
    assert_eq!((after.events.calls, after.events.error_messages, after.events.retention), (Some(true), None, None));
    assert_eq!(edit.audited(&after), "set retention forever, window 1h, minute retention 2d within 1GiB");
    assert_eq!(
        serde_json::to_string(&Document::new(&after, 2, &edit.sections())).unwrap(),
        r#"{"retention":"forever","retention_by_prefix":{},"window":"1h","minute_retention":"2d","minute_disk_max":"1GiB","revision":2}"#
    );
}

#[test]
fn only_a_response_may_have_unknown_fields() {
    let newer = ALL.replace(r#""calls""#, r#""newer":[{}],"calls""#);
    assert_eq!(serde_json::to_string(&serde_json::from_str::<Document>(&newer).unwrap()).unwrap(), ALL);
    let error = request(r#""newer":1"#).unwrap_err();
    assert!(error.starts_with("unknown field `newer`, expected one of `retention`, `retention_by_prefix`, `window`"));
}

#[test]
fn an_invalid_request_is_rejected() {
    assert!(request(r#""calls":null,"calls":true"#).unwrap_err().starts_with("duplicate field `calls`"));
    assert!(request(r#""calls":1"#).unwrap_err().starts_with("invalid type: integer `1`, expected a boolean"));
    let error = serde_json::from_str::<Request>(r#"{"retention":"1d"}"#).err().unwrap();
    assert!(error.to_string().starts_with("missing field `retention_by_prefix`"));
    for (name, value) in
        [("event_disk_max", r#""off""#), ("event_retention", r#""32d""#), ("environments", r#"{"":"staging"}"#)]
    {
        let wanted = request(&format!(r#""{name}":{value}"#)).unwrap();
        assert_eq!(Edit::new(&wanted).err().map(|error| error.name), Some(name));
    }
}

#[test]
fn a_lower_limit_warns_once_and_only_of_data_that_is_kept() {
    let loss = |old: &str, new: &str| {
        let old = edited(Settings::default(), old);
        let new = edited(old.clone(), new);
        Document::new(&new, 2, SECTIONS).values.loss_since(&Document::new(&old, 1, SECTIONS).values)
    };
    assert_eq!(loss(r#""event_retention":"off""#, r#""event_retention":"1h","event_disk_max":"1MiB""#), None);
    assert_eq!(loss(r#""instance_retention":"1d""#, r#""instance_retention":"forever""#), None);
    assert!(loss(r#""event_retention":"1h""#, r#""event_disk_max":"1MiB""#).is_some());
    assert!(loss(r#""instance_retention":"forever""#, r#""instance_retention":"400d""#).is_some());
    assert_eq!(
        loss(
            r#""minute_retention":"8d""#,
            r#""minute_retention":"off","minute_disk_max":"1MiB","exemplar_disk_max":"off""#
        )
        .unwrap(),
        "permanently delete the minutes beyond the new limits (their events stay in the hours), and permanently delete the \
         exemplars beyond the new limit"
    );
}
