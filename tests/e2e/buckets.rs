//! What real buckets require of requests, against a stand-in for S3.

use crate::support::{binary, serve};
use axum::Router;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

fn run(endpoint: &str, arguments: &[&str], variables: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    command.args(["backup", "s3://bucket"]).args(arguments).env_clear().envs(variables.iter().copied());
    command.envs([("AWS_ENDPOINT_URL", endpoint), ("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
    let output = command.output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

#[test]
fn a_listing_completes_although_every_second_request_fails() {
    let requests = Arc::new(AtomicUsize::new(0));
    let address = serve(Router::new().fallback(async move |uri: Uri| {
        let next = if uri.to_string().contains("continuation-token") {
            ""
        } else {
            "<NextContinuationToken>2</NextContinuationToken>"
        };
        let status = [StatusCode::OK, StatusCode::SERVICE_UNAVAILABLE][requests.fetch_add(1, Ordering::Relaxed) % 2];
        (status, format!("<ListBucketResult>{next}</ListBucketResult>"))
    }));
    assert_eq!(run(&format!("http://{address}"), &["--list"], &[]), (Some(0), String::new()));
}

#[test]
fn object_lock_gets_a_checksum_or_the_error_says_how() {
    let address = serve(Router::new().fallback(async |method: Method, headers: HeaderMap| match method {
        Method::GET => (StatusCode::OK, "<ListBucketResult></ListBucketResult>"),
        _ if headers.contains_key("x-amz-checksum-sha256") => (StatusCode::FORBIDDEN, "the checksum has arrived"),
        _ => (StatusCode::BAD_REQUEST, "Content-MD5 is required"),
    }));
    for (algorithm, expected) in [("", "Set AWS_CHECKSUM_ALGORITHM"), ("SHA256", "the checksum has arrived")] {
        let (_, error) =
            run(&format!("http://{address}"), &["--prune", "--keep=1"], &[("AWS_CHECKSUM_ALGORITHM", algorithm)]);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_system_without_cas_is_told_so() {
    let endpoint = format!("https://{}", serve(Router::new()));
    let (code, error) = run(&endpoint, &["--list"], &[("SSL_CERT_FILE", "/dev/null")]);
    assert!(code == Some(2) && error.contains("SSL_CERT_FILE"), "{error}");
}
