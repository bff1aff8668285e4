//! Routes, outcomes and weights in each format that has them.

use super::*;
use hourmark_model::domain::OutcomeKind;
use hourmark_model::format::Batch;

/// `route|status|kind|weight` of each event, with weights from `weight_field`.
fn details(input: &str, weight_field: Option<&str>) -> Vec<String> {
    let plan = recognise(input.as_bytes(), true, &mapping("")).unwrap();
    let mut lines = Vec::new();
    plan.lines(input.as_bytes()).read_to_end(&mut lines).unwrap();
    let layout = plan.layout.with_weights(weight_field);
    let encoded = layout.encode(&lines);
    assert_eq!(encoded.rejections.listed, [], "{input}");
    let plain = without_details(&encoded.batch).unwrap_or(encoded.batch.clone());
    assert_eq!(plain, layout.encode_without_details(&lines).batch);
    let batch = Batch::decode(&encoded.batch).unwrap();
    let mut all = Vec::new();
    batch.for_each_app_with_details(|_, events, details| {
        for detail in (0..events.len()).map(|place| details.get(place).copied().unwrap_or_default()) {
            let route = (detail.route as usize).checked_sub(1).map_or("", |place| batch.routes()[place]);
            let status = detail.outcome.status().map_or(String::new(), |status| status.to_string());
            let kind = detail.outcome.kind().map_or("", |kind| if kind == OutcomeKind::Ok { "ok" } else { "error" });
            all.push(format!("{route}|{status}|{kind}|{}", detail.weight.get()));
        }
    });
    all
}

#[test]
fn json_has_the_same_optional_fields_under_native_and_other_names() {
    for (fields, expected) in [
        (r#""route":"/cart/7?x=1","method":"get","status":200,"n":10"#, "GET /cart/{id}|200|ok|10"),
        (r#""route":"\/a","status":500.0"#, "/a|500|error|1"),
        (r#""status":"503","error":false"#, "|503|ok|1"),
        (r#""status":200,"error":"timeout""#, "|200|error|1"),
        (r#""error":"true""#, "||error|1"),
        (r#""error":"false""#, "||ok|1"),
        (r#""error":"\ud83d""#, "||error|1"),
        (r#""error":"""#, "||ok|1"),
        (r#""error":"","status":500"#, "|500|error|1"),
        (r#""error":null,"method":"GET""#, "|||1"),
        (r#""route":7,"status":-1,"error":[1],"n":"five""#, "|||1"),
        (r#""error":1,"n":"5""#, "||error|5"),
        (r#""error":0,"status":500"#, "|500|ok|1"),
        (r#""route":["/a"],"status":200.5,"error":{"status":500},"n":-5"#, "|||1"),
        (r#""route":"/a","route":"/b","status":500,"status":"OK","n":2,"n":3"#, "/b|||3"),
    ] {
        for required in [
            r#""app_id":"a","timestamp":1797970503,"response_time_ms":1"#,
            r#""app":"a","time":1797970503,"took_ms":1"#,
        ] {
            let line = format!("{{{required},{fields}}}");
            // The second line is read by the template of the first.
            assert_eq!(details(&format!("{line}\n").repeat(3), Some("n")), [expected; 3], "{line}");
            assert_eq!(details(&format!("[{line}]"), Some("n")), [expected], "{line}");
        }
    }
}

#[test]
fn the_text_of_an_error_means_the_same_in_all_formats() {
    let meanings = [("FALSE f No 0 0.0", "||ok|1"), (r"NULL None nil \N -", "|||1"), ("True t 1 timeout", "||error|1")];
    for (words, expected) in meanings {
        for word in words.split(' ') {
            let native = format!(r#"{{"app_id":"a","timestamp":1797970503,"response_time_ms":1,"error":{word:?}}}"#);
            let other = format!(r#"{{"app":"a","time":1797970503,"took_ms":1,"error":{word:?}}}"#);
            let row = format!("a,1797970503,1,{word}");
            for (header, line) in [("", native), ("", other), ("app,time,took_ms,error\n", row)] {
                assert_eq!(details(&format!("{header}{line}\n{line}\n"), None), [expected; 2], "{line}");
            }
        }
    }
}

#[test]
fn equal_events_round_their_weights_independently_and_alike_in_all_formats() {
    let native = r#"{"app_id":"a","timestamp":1797970503,"response_time_ms":1,"n":1.5}"#;
    let other = r#"{"app":"a","time":1797970503,"took_ms":1,"n":1.5}"#;
    let weights = details(&format!("{native}\n").repeat(200), Some("n"));
    assert!((70..130).contains(&weights.iter().filter(|event| *event == "|||2").count()), "{weights:?}");
    assert_eq!(details(&format!("{other}\n").repeat(200), Some("n")), weights);
}

#[test]
fn weights_are_read_only_on_request_and_may_be_nested() {
    let line = r#"{"app_id":"a","timestamp":1797970503,"response_time_ms":1,"n":4,"sample":{"rate":8}}"#;
    for (field, expected) in [(None, "|||1"), (Some("n"), "|||4"), (Some("sample.rate"), "|||8"), (Some("x"), "|||1")] {
        assert_eq!(details(line, field), [expected]);
    }
}

#[test]
fn a_table_has_optional_fields_in_columns_with_their_names() {
    let table = "status,app,time,took_ms,route,method,error,n\n\
        200,a,1797970503,1,/cart/7,POST,,10\n\
        500.0,a,1797970503,1,\"/a,b\",,False,\n\
        ,a,1797970503,1,,,\"no \"\"x\"\"\",x\n\
        OK,a,1797970503,1,,GET,0,inf\n\
        ,a,1797970503,1,,,,\n";
    assert_eq!(
        details(table, Some("n")),
        ["POST /cart/{id}|200|ok|10", "/a,b|500|ok|1", "||error|1", "||ok|1", "|||1"]
    );
}

#[test]
fn a_field_that_is_the_app_is_not_also_the_route() {
    for input in ["route,time,took_ms\n/a,1797970503,1\n", r#"{"route":"/a","time":1797970503,"took_ms":1}"#] {
        assert_eq!(details(input, None), ["|||1"]);
    }
}
