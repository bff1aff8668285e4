//! What real buckets require of requests, against a stand-in for S3.

use crate::support::{binary, event, serve, single};
use axum::Router;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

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

#[test]
fn the_bucket_can_be_in_the_host_name_instead_of_the_path() {
    let address =
        serve(Router::new().fallback(async |uri: Uri| (StatusCode::FORBIDDEN, format!("path={}.", uri.path()))));
    for (is_virtual, expected) in [("", "path=/bucket."), ("true", "path=/.")] {
        let (_, error) =
            run(&format!("http://{address}"), &["--list"], &[("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", is_virtual)]);
        assert!(error.contains(expected), "{error}");
    }
}

/// The objects by their keys. `None` stands for an archived one.
type Objects = Arc<Mutex<BTreeMap<String, Option<Bytes>>>>;

/// Serves a bucket whose archived objects give this status and code. Azure does not overwrite them either.
fn archiving_bucket(objects: Objects, (status, code): (StatusCode, &'static str)) -> String {
    serve(Router::new().fallback(async move |method: Method, uri: Uri, body: Bytes| {
        let mut objects = objects.lock().unwrap();
        let key = uri.path().trim_start_matches("/bucket").trim_start_matches('/').to_owned();
        let is_archived = objects.get(&key) == Some(&None);
        let (status, body) = match method {
            Method::GET if key.is_empty() => {
                let query = uri.query().unwrap().replace("%2F", "/");
                let prefix = query.split('&').find_map(|pair| pair.strip_prefix("prefix=")).unwrap_or_default();
                let entry = |key: &String| {
                    format!("<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>")
                };
                let listed: String = objects.keys().filter(|key| key.starts_with(prefix)).map(entry).collect();
                (StatusCode::OK, format!("<ListBucketResult>{listed}</ListBucketResult>").into())
            }
            Method::DELETE => (StatusCode::NO_CONTENT, objects.remove(&key).map(|_| Bytes::new()).unwrap_or_default()),
            _ if is_archived && (method == Method::GET || status == StatusCode::CONFLICT) => {
                (status, format!("<Error><Code>{code}</Code></Error>").into())
            }
            Method::PUT => (StatusCode::OK, objects.insert(key, Some(body)).map(|_| Bytes::new()).unwrap_or_default()),
            _ => objects.get(&key).cloned().flatten().map_or((StatusCode::NOT_FOUND, Bytes::new()), |body| (StatusCode::OK, body)),
        };
        (status, [("etag", "\"1\"")], body)
    }))
}

#[test]
fn a_backup_writes_archived_chunks_again() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.post_surely("archive", 1, &event("shop", "2026-11-22T20:15:03Z", "12"));
    for refusal in [(StatusCode::FORBIDDEN, "InvalidObjectState"), (StatusCode::CONFLICT, "BlobArchived")] {
        let objects = Objects::default();
        let endpoint = format!("http://{}", archiving_bucket(objects.clone(), refusal));
        let back_up = || run(&endpoint, &["--server", &node.http], &[]);
        assert_eq!(back_up().0, Some(0));
        objects
            .lock()
            .unwrap()
            .iter_mut()
            .filter(|(key, _)| key.starts_with("chunks/"))
            .for_each(|(_, body)| *body = None);
        let (code, told) = back_up();
        assert!(code == Some(0) && told.contains("archived"), "{told}");
        let (code, told) = back_up();
        assert!(code == Some(0) && !told.contains("archived"), "{told}");
    }
}
