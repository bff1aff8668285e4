//! Tests of the validator that checks every response against `/openapi.json`.

use crate::support::Answer;
use crate::support::openapi::check_by;

#[test]
fn what_is_not_described_is_found() {
    let cluster = crate::support::single(&[]);
    let node = &cluster.nodes[0];
    let document = node.get("/openapi.json").unwrap().body;
    let good = node.get("/v1/cluster").unwrap();
    let check = |answer: &Answer| check_by(&document, "GET", "/v1/cluster", answer);
    assert_eq!(check(&good), Ok(()));
    let spoilt = |spoil: &dyn Fn(&mut Answer)| {
        let mut answer = node.get("/v1/cluster").unwrap();
        spoil(&mut answer);
        check(&answer).unwrap_err()
    };
    assert!(spoilt(&|answer| answer.body["nodes"][0]["alive"] = "yes".into()).contains("nodes[0].alive"));
    assert!(spoilt(&|answer| answer.body["surprise"] = 1.into()).contains("surprise is not described"));
    assert!(
        spoilt(&|answer| drop(answer.body.as_object_mut().unwrap().remove("settings"))).contains("settings is missing")
    );
    assert!(spoilt(&|answer| answer.status = 404).contains("media type"));
    assert!(
        check_by(&document, "GET", "/v1/hours", &good).unwrap_err().contains("the header Cache-Control is missing")
    );
    assert!(check_by(&document, "GET", "/v2", &good).unwrap_err().contains("not described"));
}
