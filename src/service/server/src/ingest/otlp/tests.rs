//! OTLP requests and responses as exporters see them.

use super::*;
use crate::api::assemble;
use crate::http::Routes;
use crate::http::otlp::translate_error;
use crate::http::testing::with_key;
use axum::body::Body;
use axum::response::IntoResponse;
use hourmark_auth::Account;
use hourmark_ingest::Settings;
use hourmark_ingest_testing::{FakeLog, Fault, NOON_MS, PARTITIONS, environment};
use hourmark_metrics::Metrics;
use hourmark_model::domain::{EventTime, Minute, OtlpSettings, SamplingRate};
use hourmark_readers::RoutePattern;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use std::io::Write;

const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");
const JSON: (&str, &str) = ("content-type", "application/json; charset=utf-8");
const GRPC: (&str, &str) = ("content-type", "application/grpc");

struct Node {
    routes: Routes,
    intake: Intake,
    metrics: Metrics,
}

/// A response, with its trailers among its headers.
#[derive(Debug)]
struct Seen {
    status: u16,
    headers: HeaderMap,
    body: Bytes,
}

#[async_trait]
impl Host for Rules {
    fn rules(&self) -> Rules {
        self.clone()
    }

    async fn note_roots(&self, _: WeightLimit, _: Option<&Scope>) {}

    fn note_metrics(&self, _: BTreeSet<String>) {}

    fn note_histograms(&self, _: BTreeMap<String, Option<Flaw>>) {}

    fn note_shown(&self, _: BTreeMap<String, Shown>) {}

    fn note_reporters(&self, _: Vec<Reporter>) {}

    fn note_unreported(&self, _: Unreported) {}

    async fn count_without_spans(&self, _: BTreeMap<String, Witness>, _: &RequestQuota) -> Result<bool, Problem> {
        Ok(false)
    }

    async fn widen_buckets(&self, _: &[HistogramPeriod]) -> Result<(), Problem> {
        Ok(())
    }

    fn note_spans(&self, _: BTreeSet<String>) {}
}

impl Node {
    fn new(log: &Arc<FakeLog>, exclude: &[RoutePattern]) -> Node {
        Node::with(log, Rules { exclude: exclude.to_vec(), weights: Some(true), ..Rules::default() })
    }

    fn with(log: &Arc<FakeLog>, rules: Rules) -> Node {
        let metrics = Metrics::new();
        let environment = environment();
        // Each node needs an identity of its own, and the entropy of tests is always the same.
        for _ in 0..log.appends() {
            environment.entropy.next_u64();
        }
        let settings = Settings { body_bytes_max: 10_000, ..Settings::default() };
        let intake = hourmark_ingest::intake::start(
            &environment,
            log.clone(),
            settings,
            metrics.ingest.clone(),
            Default::default(),
        );

        Node { routes: assemble([endpoints(intake.clone(), Arc::new(rules), metrics.otlp.clone())]), intake, metrics }
    }

    async fn post(&self, path: &str, headers: &[(&str, &str)], body: Vec<u8>) -> Seen {
        let mut request = axum::http::Request::post(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(request.body(Body::from(body)).unwrap()).await
    }

    async fn send(&self, request: Request) -> Seen {
        let transport = Transport::of(request.uri(), request.headers());
        let (head, body) = translate_error(transport, self.routes.answer(request).await).into_parts();
        let body = body.collect().await.unwrap();
        let mut headers = head.headers;
        headers.extend(body.trailers().cloned().unwrap_or_default());
        Seen { status: head.status.as_u16(), headers, body: body.to_bytes() }
    }

    async fn export(&self, body: Vec<u8>) -> Seen {
        self.post("/v1/traces", &[PROTOBUF], body).await
    }
}

fn start() -> (Arc<FakeLog>, Node) {
    let log = Arc::new(FakeLog::default());
    let node = Node::new(&log, &[]);
    (log, node)
}

/// A request with one server span of 5 ms.
fn request(trace_state: &str) -> Vec<u8> {
    let field = |tag: u8, bytes: &[u8]| [&[tag, bytes.len() as u8][..], bytes].concat();
    let time = |tag: u8, ms: u64| [&[tag][..], &(ms * 1_000_000).to_le_bytes()].concat();
    let state = field(0x1a, trace_state.as_bytes());
    let span = [state, field(0x2a, b"work"), vec![0x30, 2], time(0x39, NOON_MS), time(0x41, NOON_MS + 5)].concat();
    field(0x0a, &field(0x12, &field(0x12, &span)))
}

fn gzip(body: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(body).unwrap();
    encoder.finish().unwrap()
}

fn snappy_block(body: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(body).unwrap()
}

fn snappy_frames(body: &[u8]) -> Vec<u8> {
    let mut encoder = snap::write::FrameEncoder::new(Vec::new());
    encoder.write_all(body).unwrap();
    encoder.into_inner().unwrap()
}

fn compressed_frame(message: &[u8]) -> Vec<u8> {
    let mut frame = grpc::frame(&gzip(message));
    frame[0] = 1;
    frame
}

#[tokio::test]
async fn a_body_counts_once_over_any_transport_and_compression() {
    let (log, node) = start();
    let body = request("");
    for (encoding, body) in [
        ("", body.clone()),
        ("gzip", gzip(&body)),
        ("snappy", snappy_block(&body)),
        ("Snappy", snappy_frames(&body)),
        ("x-snappy-framed", snappy_frames(&body)),
    ] {
        let seen = node.post("/v1/traces", &[PROTOBUF, ("content-encoding", encoding)], body).await;
        assert_eq!((seen.status, seen.body.len()), (200, 0), "{seen:?}");
        assert_eq!(seen.headers["content-type"], PROTOBUF.1);
    }
    for body in [grpc::frame(&body), compressed_frame(&body)] {
        let seen = node.post(Signal::Traces.grpc_path(), &[GRPC, ("grpc-encoding", "gzip")], body).await;
        assert_eq!(seen.headers["grpc-status"], "0", "{seen:?}");
        assert_eq!(seen.body, grpc::frame(b""));
    }
    assert_eq!(log.events(), [(("unknown_service".to_owned(), NOON_MS, 5_000_000), 1)].into());
    assert_eq!((node.metrics.ingest.requests.get(), node.metrics.ingest.duplicate.get()), (7, 6));
}

#[tokio::test]
async fn an_export_can_be_four_times_as_large_as_other_bodies() {
    let (log, node) = start();
    let padded = |bytes: usize| [request(""), b"\x10\0".repeat(bytes / 2)].concat();
    assert_eq!(node.export(padded(39_000)).await.status, 200);
    let seen = node.export(padded(40_000)).await;
    assert!(seen.status == 413 && String::from_utf8_lossy(&seen.body).contains("send_batch_max_size"), "{seen:?}");
    assert_eq!(log.events().len(), 1);
}

#[tokio::test]
async fn a_retry_at_nodes_with_other_exclusions_counts_at_most_once() {
    let log = Arc::new(FakeLog::default());
    for exclude in ["/health", "work", "/ping"] {
        let node = Node::new(&log, &[exclude.parse().unwrap()]);
        assert_eq!(node.export(request("")).await.status, 200);
        assert_eq!(node.metrics.otlp.spans_ignored.get(), u64::from(exclude == "work"));
    }
    assert_eq!(log.events().values().sum::<u64>(), 1);
}

#[tokio::test]
async fn discarded_spans_are_lost_once_however_many_nodes_have_had_their_export() {
    let log = Arc::new(FakeLog::default());
    let mut losses = Losses::default();
    let instance = Arc::new(Instance { app: "shop".to_owned(), name: None });
    losses.add(&instance, Flaw::OnlySpans, Minute::at(EventTime(NOON_MS)), 7);
    for export in [b"first", b"first", b"other"] {
        Unreported::new(export, losses.clone()).store(&Node::new(&log, &[]).intake).await.unwrap();
    }
    assert_eq!(log.losses(), [("shop".to_owned(), 14)]);
}

#[tokio::test]
async fn a_header_has_the_app_template() {
    let (log, node) = start();
    for (template, status) in [("eu/{service.name}", 200), ("eu/{service.name}", 200), ("eu/{", 400)] {
        assert_eq!(node.post("/v1/traces", &[PROTOBUF, (APP_HEADER, template)], request("")).await.status, status);
    }
    assert_eq!(log.events(), [(("eu/unknown_service".to_owned(), NOON_MS, 5_000_000), 1)].into());
}

#[tokio::test]
async fn namespaces_that_share_an_app_cause_a_warning() {
    let (_, node) = start();
    for (template, namespace, environment, is_warned) in [
        ("api", "billing", "", false),
        ("api", "billing", "", false),
        ("api", "staging", "staging", false),
        ("{service.namespace}/api", "search", "", false),
        ("api", "search", "", true),
    ] {
        let attributes = [("service.namespace", namespace), ("deployment.environment", environment)]
            .map(|(key, value)| json!({"key": key, "value": {"stringValue": value}}));
        let span = json!({"kind": 2, "startTimeUnixNano": NOON_MS * 1_000_000, "endTimeUnixNano": NOON_MS * 1_000_000});
        let body =
            json!({"resourceSpans": [{"resource": {"attributes": attributes}, "scopeSpans": [{"spans": [span]}]}]});
        let seen = node.post("/v1/traces", &[JSON, (APP_HEADER, template)], body.to_string().into_bytes()).await;
        let text = String::from_utf8_lossy(&seen.body);
        assert_eq!(
            (seen.status, text.contains("billing") && text.contains(APP_HEADER)),
            (200, is_warned),
            "{namespace}: {text}"
        );
    }
}

#[tokio::test]
async fn bad_spans_are_a_partial_success() {
    let (log, node) = start();
    let span = |ms: u64| json!({"kind": 2, "startTimeUnixNano": ms * 1_000_000, "endTimeUnixNano": ms * 1_000_000});
    let spans = [span(NOON_MS), span(NOON_MS + 3_600_000), json!({"kind": 3, "parentSpanId": "01"})];
    let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]});
    let seen = node.post("/v1/traces", &[JSON], body.to_string().into_bytes()).await;
    let partial = &serde_json::from_slice::<Value>(&seen.body).unwrap()["partialSuccess"];
    assert_eq!((seen.status, partial["rejectedSpans"].as_str()), (200, Some("1")));
    assert!(partial["errorMessage"].as_str().unwrap().starts_with("span 2 of the request"), "{partial}");
    assert_eq!((log.events().len(), node.metrics.otlp.spans_ignored.get()), (1, 1));
}

#[tokio::test]
async fn metrics_and_logs_are_acknowledged_and_counted() {
    let (log, node) = start();
    for signal in [Signal::Metrics, Signal::Logs] {
        assert_eq!(node.post(signal.http_path(), &[JSON], b"{}".to_vec()).await.body, "{}");
        assert_eq!(node.post(signal.grpc_path(), &[GRPC], grpc::frame(b"")).await.headers["grpc-status"], "0");
    }
    let metrics = &node.metrics.otlp;
    assert_eq!((metrics.metrics_discarded.get(), metrics.logs_discarded.get(), log.appends()), (2, 2, 0));
}

#[tokio::test]
async fn a_request_that_can_never_succeed_is_not_retryable() {
    let (log, node) = start();
    let large = vec![0; 40_001];
    for (encoding, body, status) in [
        ("", vec![0x0a, 9], 400),
        ("gzip", gzip(&large), 413),
        ("snappy", snappy_block(&large), 413),
        ("snappy", snappy_frames(&large), 413),
        ("snappy", vec![9, 9], 400),
        ("br", vec![], 415),
    ] {
        let seen = node.post("/v1/traces", &[PROTOBUF, ("content-encoding", encoding)], body).await;
        assert_eq!((seen.status, seen.body[0]), (status, 0x08), "{seen:?}");
        assert!(!seen.headers.contains_key("retry-after"));
    }
    for (encoding, body, code) in
        [("gzip", request(""), "3"), ("gzip", compressed_frame(&large), "3"), ("lz4", compressed_frame(b""), "12")]
    {
        let seen = node.post(Signal::Traces.grpc_path(), &[GRPC, ("grpc-encoding", encoding)], body).await;
        assert_eq!((seen.status, seen.body.len()), (200, 0));
        assert_eq!(seen.headers["grpc-status"], code, "{seen:?}");
    }
    assert_eq!(node.post("/v1/traces", &[("content-type", "text/plain")], vec![]).await.status, 415);
    assert_eq!(log.appends(), 0);
}

#[tokio::test]
async fn a_failed_attempt_is_retryable_and_its_retry_counts_once() {
    let (log, node) = start();
    let sampled = || request("ot=th:c");
    (0..PARTITIONS).for_each(|number| log.partition(number, |partition| partition.faults.push_back(Fault::DiskFull)));
    assert_eq!(node.export(sampled()).await.status, 503);
    (0..PARTITIONS).for_each(|number| log.partition(number, |partition| partition.faults.clear()));

    // The log stores the entry, but its response is lost.
    (0..PARTITIONS).for_each(|number| log.partition(number, |partition| partition.faults.push_back(Fault::Garbled)));
    let seen = node.post(Signal::Traces.grpc_path(), &[GRPC], grpc::frame(&sampled())).await;
    assert_eq!(seen.headers["grpc-status"], "14", "{seen:?}");
    assert_eq!(seen.headers["google.rpc.retryinfo-bin"], "CgIIAQ");
    (0..PARTITIONS).for_each(|number| log.partition(number, |partition| partition.faults.clear()));
    assert_eq!(node.export(sampled()).await.status, 200);
    assert_eq!(log.details(), [("work".to_owned(), None, 4)]);
}

#[tokio::test]
async fn the_scope_of_a_key_applies() {
    let (log, node) = start();
    let post = axum::http::Request::post("/v1/traces").header(PROTOBUF.0, PROTOBUF.1);
    let mut post = with_key("shop", post.body(Body::from(request(""))).unwrap());
    let mut key = post.extensions().get::<Arc<Account>>().unwrap().key.clone();
    key.apps = Scope::parse(&["shop".to_owned()]).unwrap();
    post.extensions_mut().insert(Arc::new(Account::new("shop", key)));
    assert_eq!((node.send(post).await.status, log.appends()), (403, 0));
}

#[test]
fn only_errors_that_can_pass_get_a_delay() {
    for (status, http_status, grpc_status, is_retryable) in [
        (400, 400, "3", false),
        (401, 401, "16", false),
        (403, 403, "7", false),
        (408, 503, "14", true),
        (409, 409, "9", false),
        (413, 413, "3", false),
        (429, 429, "8", true),
        (500, 503, "14", true),
        (503, 503, "14", true),
    ] {
        let problem = Problem::new(StatusCode::from_u16(status).unwrap(), "code", "100% \"é\"\n.");
        let http = translate_error(Some(Transport::Http(Encoding::Json)), problem.clone().into_response());
        assert_eq!((http.status().as_u16(), http.headers().contains_key("retry-after")), (http_status, is_retryable));
        let grpc = translate_error(Some(Transport::Grpc), problem.into_response());
        assert_eq!(grpc.headers()["grpc-status"], grpc_status);
        assert_eq!(grpc.headers()["grpc-message"], "code: 100%25 \"%C3%A9\"%0A.");
        assert_eq!(grpc.headers().contains_key("google.rpc.retryinfo-bin"), is_retryable);
    }
}

#[tokio::test]
async fn a_retry_with_other_weights_counts_once() {
    for (first, second, weight) in [(Some(false), None, 1), (None, Some(false), 4)] {
        let log = Arc::default();
        for weights in [first, second] {
            let node = Node::with(&log, Rules { weights, ..Rules::default() });
            assert_eq!(node.export(request("ot=th:c")).await.status, 200);
        }
        assert_eq!(log.details(), [("work".to_owned(), None, weight)]);
    }
}

#[tokio::test]
async fn a_trusted_threshold_wins_over_the_declared_rate() {
    let sampling_rates = [("*".to_owned(), SamplingRate::new(0.1).unwrap())].into();
    let cluster = Arc::new(OtlpSettings { sampling_rates, ..OtlpSettings::default() });
    for (state, weights, weight) in
        [("", Some(true), 10), ("ot=th:0", Some(true), 1), ("ot=th:8", Some(true), 2), ("ot=th:8", None, 10)]
    {
        let log = Arc::default();
        Node::with(&log, Rules { weights, cluster: cluster.clone(), ..Rules::default() }).export(request(state)).await;
        assert_eq!(log.details()[0].2, weight, "{state}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_small_exports_of_many_periodic_senders_wait_and_they_share_an_entry() {
    let (log, node) = start();
    let has_waited = async |number: usize, spans: usize, is_periodic: bool| {
        let empty_spans = [0x0a, 4, 0x12, 2, 0x12, 0].repeat(spans - 1);
        let body = Body::from([request(&format!("n={number}")), empty_spans].concat());
        let mut request = axum::http::Request::post("/v1/traces").header(PROTOBUF.0, PROTOBUF.1).body(body).unwrap();
        if is_periodic {
            request.extensions_mut().insert(Periodic);
        }
        let began = tokio::time::Instant::now();
        assert_eq!(node.send(request).await.status, 200);
        began.elapsed().as_millis() > 100
    };
    for number in 0..40 {
        assert!(!has_waited(number, 1, true).await, "there are few senders");
    }
    assert!(!has_waited(40, 1, false).await, "the sender waits for each response");
    assert!(!has_waited(41, 512, true).await, "the batch is full");
    let appends = log.appends();
    assert!(has_waited(42, 1, true).await);
    let (alone, appends) = (log.appends() - appends, log.appends());
    let together = futures::future::join_all((50..70).map(|number| has_waited(number, 1, true))).await;
    assert_eq!((together, log.appends() - appends), (vec![true; 20], alone));
    assert_eq!(log.events().into_values().collect::<Vec<_>>(), [63]);
}

#[tokio::test(start_paused = true)]
async fn no_export_is_acknowledged_or_discarded_on_settings_that_no_majority_has_confirmed() {
    let (log, node) = start();
    for confirmation in [Confirmation::Outdated, Confirmation::Missing, Confirmation::ByReachableNodes] {
        log.confirmation.send_replace(confirmation);
        for (path, body) in [("/v1/traces", request("")), ("/v1/metrics", Vec::new())] {
            let seen = node.post(path, &[PROTOBUF], body).await;
            assert_eq!(seen.status, 503, "{path} with {confirmation:?}");
            assert!(String::from_utf8_lossy(&seen.body).contains("cannot confirm that its settings are current"));
        }
    }
    assert_eq!((log.appends(), node.metrics.otlp.metrics_discarded.get()), (0, 0));
}
