//! Generated clients depend on the order of the parameters in `/openapi.json`.

use super::Router as _;
use hourmark_query_testing::Fake;
use hourmark_server_testing::ask;

#[tokio::test]
async fn new_parameters_are_described_after_the_released_ones() {
    let openapi = ask(&Fake::new(1).router(), "/openapi.json").await.json();
    for (path, last) in [
        ("/v1/hours/{hour}", "q consistency after If-None-Match outcome"),
        ("/v1/hours", "q consistency after If-None-Match outcome date hour"),
        (
            "/v1/summary",
            "tz below apdex slo compare q consistency after If-None-Match histogram route outcome label date hour hours days",
        ),
        (
            "/v1/series",
            "step q below apdex slo consistency after If-None-Match histogram route outcome label target operation \
             date hour hours days",
        ),
        ("/v1/calls", "q limit from to last tz consistency after If-None-Match operations route date hour compare"),
        (
            "/v1/top",
            "q below apdex slo compare curve consistency after If-None-Match app_id group_by curve_step histogram \
             route outcome label date hour hours days",
        ),
        ("/v1/export", "step q below apdex slo consistency after group_by route outcome label date hour hours days"),
    ] {
        let parameters = openapi["paths"][path]["get"]["parameters"].as_array().unwrap();
        let names: Vec<_> = parameters.iter().map(|parameter| parameter["name"].as_str().unwrap()).collect();
        assert!(names.join(" ").ends_with(last), "{path}: {names:?}");
    }
}
