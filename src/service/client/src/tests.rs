use super::*;
use axum::Router;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

fn client_of(addresses: &[String]) -> Client {
    Client::new(addresses, &Credentials::default()).unwrap()
}

/// Serves `router` on a free port until the runtime ends, and returns the address.
async fn serve(router: Router) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let tasks = cluster_base::environment::Tasks::new(Arc::new(cluster_base::environment::ThreadPool::default()));
    tasks.spawn("fake node", async move { axum::serve(listener, router).await.unwrap() });
    address
}

/// An address that refuses connections for as long as this value lives.
///
/// The port is the local end of an open connection, so nothing listens on it and the system cannot hand it to another test.
/// A socket that is only bound would not do: macOS ignores connection attempts to it instead of refusing them.
struct ClosedPort {
    address: String,
    _sockets: (tokio::net::TcpStream, std::net::TcpListener),
}

async fn closed_port() -> ClosedPort {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let stream = socket.connect(listener.local_addr().unwrap()).await.unwrap();
    ClosedPort { address: stream.local_addr().unwrap().to_string(), _sockets: (stream, listener) }
}

/// Lets the paused clock advance by one millisecond per turn of the runtime, and never faster than real time.
///
/// A paused clock alone would jump to the next timeout whenever the runtime waits for a socket. With this task, sockets are
/// polled between any two steps, and time in which the test gets no CPU does not count.
fn pace_clock() {
    const STEP: Duration = Duration::from_millis(1);
    let tasks = cluster_base::environment::Tasks::new(Arc::new(cluster_base::environment::ThreadPool::default()));
    tasks.spawn("clock", async {
        loop {
            std::thread::sleep(STEP);
            tokio::time::sleep(STEP).await;
        }
    });
}

fn problem(status: u16, code: &str) -> Response {
    problem_after(status, code, 0)
}

fn problem_after(status: u16, code: &str, seconds: u64) -> Response {
    let body = format!(r#"{{"type":"about:blank","title":"t","status":{status},"detail":"because","code":"{code}"}}"#);
    (StatusCode::from_u16(status).unwrap(), [("retry-after", seconds.to_string())], body).into_response()
}

fn events(body: &str) -> Events<'static> {
    let body = Bytes::copy_from_slice(body.as_bytes());
    Events { body, media_type: "application/x-ndjson", encoding: None, producer: "p", sequence: 7, errors_max: 100 }
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

#[tokio::test]
async fn fails_over_from_a_dead_server_to_a_living_one() {
    let living = serve(Router::new().route("/x", get(async || "[1, 2]"))).await;
    let dead = closed_port().await;
    let client = client_of(&[dead.address.clone(), living]);
    let answer: Vec<u64> = client.ask("/x", Duration::from_secs(20)).await.unwrap();
    assert_eq!(answer, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn gives_up_at_the_timeout_and_says_why_the_last_attempt_failed() {
    pace_clock();
    let dead = closed_port().await;
    let client = client_of(std::slice::from_ref(&dead.address));
    let error = client.ask::<u64>("/x", Duration::from_millis(150)).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { .. }));
    assert!(error.to_string().to_lowercase().contains("refused"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn failing_fast_gives_up_without_a_connection_but_retries_a_server_that_responds() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    pace_clock();
    let dead = closed_port().await;
    let client = client_of(std::slice::from_ref(&dead.address)).failing_fast();
    let error = client.ask::<u64>("/x", Duration::from_secs(20)).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { was_reached: false, waited, .. } if waited.as_secs() < 10), "{error}");

    let busy_once = async || match REQUESTS.fetch_add(1, Ordering::Relaxed) {
        0 => problem(503, "unavailable"),
        _ => "7".into_response(),
    };
    let client = client_of(&[serve(Router::new().route("/x", get(busy_once))).await]).failing_fast();
    assert_eq!(client.ask::<u64>("/x", Duration::from_secs(20)).await.unwrap(), 7);
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_is_given_up_at_the_timeout() {
    pace_clock();
    let silent = serve(Router::new().route("/x", get(std::future::pending::<()>))).await;
    let client = client_of(&[silent]);
    let error = client.ask::<u64>("/x", Duration::from_millis(150)).await.unwrap_err();
    assert!(matches!(&error, Error::Unavailable { last, .. } if last.contains("the request timed out")), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_wait_is_reported_once_after_a_second_with_its_reason_and_its_end() {
    static TOLD: std::sync::Mutex<Vec<(String, Instant)>> = std::sync::Mutex::new(Vec::new());
    pace_clock();
    let dead = closed_port().await;
    let client = client_of(std::slice::from_ref(&dead.address));
    let client = client.notifying(|line| TOLD.lock().unwrap().push((line.to_owned(), Instant::now())));
    let begin = Instant::now();
    client.ask::<u64>("/x", Duration::from_millis(500)).await.unwrap_err();
    assert!(TOLD.lock().unwrap().is_empty(), "a short wait is not worth a line");
    let error = client.ask::<u64>("/x", Duration::from_secs(4)).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { was_reached: false, .. }), "{error}");
    let told = TOLD.lock().unwrap();
    let [(line, at)] = told.as_slice() else { panic!("{told:?}") };
    assert!(line.contains(&dead.address) && line.to_lowercase().contains("refused"), "{line}");
    assert!(line.ends_with("; retrying for another 3 s") || line.ends_with("; retrying for another 2.9 s"), "{line}");
    assert!(*at - begin < Duration::from_secs(3), "{:?}", *at - begin);
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_comes_just_at_the_timeout_counts() {
    pace_clock();
    let refuse = get(async || {
        tokio::time::sleep(Duration::from_millis(600)).await;
        problem_after(503, "unavailable", 1)
    });
    let client = client_of(&[serve(Router::new().route("/x", refuse)).await]);
    let error = client.ask::<u64>("/x", Duration::from_millis(550)).await.unwrap_err();
    let Error::Unavailable { last, was_reached: true, .. } = error else { panic!("{error}") };
    assert!(last.contains("503 unavailable: because"), "{last}");
}

#[tokio::test]
async fn a_refusal_is_typed_and_not_repeated() {
    let asked = Arc::new(AtomicUsize::new(0));
    let counter = asked.clone();
    let refuse = get(async move || {
        counter.fetch_add(1, Ordering::Relaxed);
        problem(404, "unknown_app")
    });
    let server = serve(Router::new().route("/x", refuse)).await;
    let error = client_of(&[server]).ask::<u64>("/x", Duration::from_secs(20)).await.unwrap_err();
    let Error::Refused(refusal) = error else { panic!("{error}") };
    assert_eq!((refusal.status, refusal.code.as_str(), refusal.detail.as_str()), (404, "unknown_app", "because"));
    assert_eq!(asked.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn the_limit_of_apps_is_reported_with_the_servers_message() {
    let handler = post(async || problem_after(429, "too_many_apps", 60));
    let server = serve(Router::new().route("/v1/events", handler)).await;
    let error = client_of(&[server]).send(&events("{}\n"), soon).await.unwrap_err();
    assert!(matches!(error, Error::Refused(_)), "{error}");
    assert!(error.to_string().ends_with("returned 429 too_many_apps: because"), "{error}");
}

#[tokio::test]
async fn events_are_sent_again_unchanged_until_they_are_answered() {
    let seen = Arc::new(std::sync::Mutex::new(Vec::new()));
    let record = seen.clone();
    let handler = post(async move |headers: HeaderMap, body: Bytes| {
        let mut seen = record.lock().unwrap();
        let header = |name: &str| headers[name].to_str().unwrap().to_owned();
        seen.push((header("hourmark-producer"), header("hourmark-sequence"), header("content-type"), body));
        match seen.len() {
            1 => problem(503, "unavailable"),
            2 => problem(429, "busy"),
            _ => r#"{"accepted":1,"duplicate":0,"rejected":0,"errors":[],"token":"0.1"}"#.into_response(),
        }
    });
    let server = serve(Router::new().route("/v1/events", handler)).await;
    let receipt = client_of(&[server]).send(&events("{}\n"), soon).await.unwrap();
    assert_eq!((receipt.accepted, receipt.token.as_deref()), (1, Some("0.1")));
    let seen = seen.lock().unwrap();
    assert_eq!(seen.len(), 3);
    assert!(seen.iter().all(|request| *request == seen[0]));
    assert_eq!(seen[0].0, "p");
    assert_eq!(seen[0].1, "7");
    assert_eq!(seen[0].2, "application/x-ndjson");
}

#[tokio::test(start_paused = true)]
async fn a_large_body_gets_its_time_after_an_attempt_that_was_too_short() {
    pace_clock();
    let slow = post(async |_: Bytes| {
        tokio::time::sleep(Duration::from_millis(600)).await;
        r#"{"accepted":1,"duplicate":0,"rejected":0}"#
    });
    let server = serve(Router::new().route("/v1/events", slow)).await;
    let client = Client { attempt_timeout: Duration::from_millis(200), ..client_of(&[server]) };
    assert_eq!(client.send(&events(&"x".repeat(64 * 1024)), soon).await.unwrap().accepted, 1);
    let give_up = Instant::now() + Duration::from_millis(500);
    let small = client.send(&events("{}\n"), || give_up).await;
    assert!(matches!(small, Err(Error::Unavailable { .. })), "{small:?}");
}

#[tokio::test]
async fn a_body_of_bad_lines_only_is_a_receipt_but_another_400_is_a_refusal() {
    let bad_lines = post(async || {
        let errors =
            r#"{"accepted":0,"duplicate":0,"rejected":1,"errors":[{"line":1,"code":"invalid_json","message":"m"}]}"#;
        (StatusCode::BAD_REQUEST, errors)
    });
    let server = serve(Router::new().route("/v1/events", bad_lines)).await;
    let receipt = client_of(&[server]).send(&events("x\n"), soon).await.unwrap();
    assert_eq!((receipt.rejected, receipt.errors[0].line), (1, 1));

    let refusing = serve(Router::new().route("/v1/events", post(async || problem(400, "bad_parameter")))).await;
    let error = client_of(&[refusing]).send(&events("x\n"), soon).await.unwrap_err();
    assert!(matches!(error, Error::Refused(refusal) if refusal.code == "bad_parameter"));
}

#[tokio::test]
async fn an_answer_that_is_not_ours_is_called_foreign() {
    let server = serve(Router::new().route("/x", get(async || "<html>"))).await;
    let error = client_of(&[server]).ask::<u64>("/x", Duration::from_secs(20)).await.unwrap_err();
    assert!(matches!(error, Error::Foreign { .. }), "{error}");
}

#[test]
fn any_app_id_becomes_one_segment() {
    assert_eq!(encode("checkout-1.v_2~"), "checkout-1.v_2~");
    assert_eq!(encode("a/b?c%d e#f+ü"), "a%2Fb%3Fc%25d%20e%23f%2B%C3%BC");
}

#[test]
fn joined_tokens_include_every_write() {
    assert_eq!(join_tokens(["0.3-2.9", "nonsense", "2.4-5.1"].into_iter()), "0.3-2.9-5.1");
    assert_eq!(join_tokens(std::iter::empty()), "-");
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_skipped_beyond_the_timeout_gets_a_last_attempt() {
    pace_clock();
    let asked = Arc::new(AtomicUsize::new(0));
    let count = asked.clone();
    let later = move || {
        let is_first = count.fetch_add(1, Ordering::Relaxed) == 0;
        async move {
            if is_first {
                ([("retry-after", "30")], StatusCode::SERVICE_UNAVAILABLE).into_response()
            } else {
                "7".into_response()
            }
        }
    };
    let client = client_of(&[serve(Router::new().route("/x", get(later))).await]);
    assert_eq!(client.ask::<u64>("/x", Duration::from_millis(900)).await.unwrap(), 7);
    assert_eq!(asked.load(Ordering::Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn retries_go_on_until_the_timeout_and_the_most_telling_reason_is_given() {
    pace_clock();
    let refuses = || async { problem_after(503, "unavailable", 30) };
    let client = client_of(&[serve(Router::new().route("/x", get(refuses))).await]);
    let begin = Instant::now();
    let error = client.ask::<u64>("/x", Duration::from_millis(1200)).await.unwrap_err();
    assert!(begin.elapsed() >= Duration::from_millis(1200), "{:?}", begin.elapsed());
    let text = error.to_string();
    assert!(
        text.starts_with("no response from")
            && text.contains(" within 1.")
            && text.contains("503 unavailable: because"),
        "{text}"
    );
}

#[test]
fn times_are_told_as_they_were() {
    for (ms, text) in [(0, "0 s"), (150, "0.2 s"), (999, "1 s"), (9990, "10 s"), (10_049, "10 s"), (60_300, "60.3 s")] {
        assert_eq!(in_seconds(Duration::from_millis(ms)), text);
    }
}

#[tokio::test]
async fn what_a_proxy_answers_is_named_in_one_line_at_once() {
    let page = |title: &str| format!("<html>\r\n<head><title>{title}</title></head>\r\n<body>…</body></html>");
    for (status, title, said) in [
        (302, "Found", "redirects (302 Found) to \"https://login.test/\""),
        (401, "Sign in", "401 Unauthorized with the page \"Sign in\""),
        (413, "Too large", "client_max_body_size"),
        (502, "Bad Gateway", "check that a node is running behind the proxy"),
        (200, "Welcome", "the server sent the page \"Welcome\""),
    ] {
        let asked = Arc::new(AtomicUsize::new(0));
        let (counter, page) = (asked.clone(), page(title));
        let answer = get(async move || {
            counter.fetch_add(1, Ordering::Relaxed);
            (StatusCode::from_u16(status).unwrap(), [("location", "https://login.test/?token=secret")], page)
        });
        let proxy = format!("http://user:secret@{}", serve(Router::new().route("/x", answer)).await);
        let error = client_of(&[proxy]).ask::<u64>("/x", Duration::from_secs(20)).await.unwrap_err();
        let line = error.to_string();
        assert!(line.contains(said) && !line.contains(['\n', '<']) && !line.contains("secret"), "{line}");
        assert_eq!(asked.load(Ordering::Relaxed), 1, "{line}");
    }
}

#[tokio::test]
async fn a_proxy_without_a_node_is_passed_over_and_events_wait_for_it() {
    let asked = Arc::new(AtomicUsize::new(0));
    let restarting = post(async move || match asked.fetch_add(1, Ordering::Relaxed) {
        0 | 1 => (StatusCode::BAD_GATEWAY, ""),
        _ => (StatusCode::OK, r#"{"accepted":1,"duplicate":0,"rejected":0}"#),
    });
    let router = Router::new().route("/v1/events", restarting).route("/x", get(async || StatusCode::BAD_GATEWAY));
    let (proxy, node) = (serve(router).await, serve(Router::new().route("/x", get(async || "7"))).await);
    let both = client_of(&[proxy.clone(), node]);
    assert_eq!(both.ask::<u64>("/x", Duration::from_secs(20)).await.unwrap(), 7);
    let give_up = soon();
    assert_eq!(client_of(&[proxy]).send(&events("{}"), || give_up).await.unwrap().accepted, 1);
}

#[tokio::test]
async fn a_server_that_speaks_no_tls_is_named_at_once() {
    let plain = format!("https://{}", serve(Router::new()).await);
    let error = client_of(&[plain]).ask::<u64>("/x", Duration::from_secs(20)).await.unwrap_err();
    assert!(matches!(&error, Error::Unreachable { why, .. } if why.contains("does not use TLS")), "{error}");
}

#[tokio::test]
async fn pages_leave_a_silent_server_and_do_not_return_to_it() {
    let silent = serve(Router::new().route("/x", get(std::future::pending::<()>)).route("/y", get("first"))).await;
    let healthy = serve(Router::new().fallback(get("second"))).await;
    let mut client = Client { attempt_timeout: Duration::from_millis(200), ..client_of(&[silent, healthy]) };
    client.download_page("/x", Duration::from_mins(1)).await.unwrap();
    // The silent server is no longer skipped.
    tokio::time::pause();
    tokio::time::advance(Duration::from_mins(1)).await;
    tokio::time::resume();
    client.attempt_timeout = Duration::from_mins(1);
    assert_eq!(
        client.download_page("/y", Duration::from_mins(1)).await.unwrap().next().await.unwrap().unwrap(),
        "second"
    );
}

#[tokio::test]
async fn an_invalid_parameter_is_named_by_its_field_whatever_the_message_says() {
    let echo = post(async |body: String| (StatusCode::BAD_REQUEST, body));
    let client = client_of(&[serve(Router::new().route("/x", echo)).await]);
    let rejected_with = async |body: &str| {
        let error =
            client.change_once::<()>(Method::Post, "/x", body, "key", Duration::from_secs(20)).await.unwrap_err();
        error.response().unwrap().rejected_parameter().map(|RejectedParameter { name, why }| format!("{name}|{why}"))
    };

    let usual = r#"{"code":"bad_parameter","parameter":"links.0.url","detail":"parameter links.0.url: use: https"}"#;
    assert_eq!(rejected_with(usual).await.unwrap(), "links.0.url|use: https");
    let reworded = r#"{"code":"bad_parameter","parameter":"links.0.url","detail":"wrong scheme: ftp"}"#;
    assert_eq!(rejected_with(reworded).await.unwrap(), "links.0.url|wrong scheme: ftp");
    let unnamed = r#"{"code":"bad_parameter","detail":"parameter links.0.url: use https"}"#;
    assert_eq!(rejected_with(unnamed).await, None);
}

#[tokio::test]
async fn a_cause_is_optional_and_may_be_of_a_newer_version() {
    let echo = post(async |body: String| (StatusCode::CONFLICT, body));
    let client = client_of(&[serve(Router::new().route("/x", echo)).await]);
    for (body, cause) in [
        (r#"{"code":"a"}"#, None),
        (r#"{"code":"a","cause":"restoring"}"#, Some(ErrorCause::Restoring)),
        (r#"{"code":"a","cause":"newer"}"#, Some(ErrorCause::Other)),
    ] {
        let error =
            client.change_once::<()>(Method::Post, "/x", body, "key", Duration::from_secs(20)).await.unwrap_err();
        let response = error.response().unwrap();
        assert_eq!((response.code.as_str(), response.cause), ("a", cause));
    }
}
