//! Email to a server that refuses some recipients and some messages.

use crate::support::{HANG_GUARD, Node, Nodes, eventually, hourmark, single};
use jiff::{Timestamp, ToSpan as _};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

/// A message that has reached the end of `DATA`.
struct Attempt {
    greeting: String,
    to: Vec<String>,
    text: String,
    is_accepted: bool,
}

impl Attempt {
    fn header(&self, name: &str) -> &str {
        self.text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).expect(name)
    }
}

/// Knows no `gone@`, hangs up for `closing@`, has no room for `full@` while that flag is set, and filters the messages about the app `filtered`.
/// While the flag is set, the messages about the app `throttled` and those to `limited@` exceed the sender's quota.
struct MailServer {
    port: u16,
    is_full: Arc<AtomicBool>,
    attempts: Receiver<Attempt>,
}

impl MailServer {
    fn start() -> MailServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (sender, attempts) = channel();
        let server =
            MailServer { port: listener.local_addr().unwrap().port(), is_full: Arc::new(true.into()), attempts };
        let is_full = server.is_full.clone();
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|stream| _ = converse(&stream, &is_full, &sender))
        });
        server
    }

    fn next(&self) -> Attempt {
        self.attempts.recv_timeout(HANG_GUARD).unwrap()
    }
}

fn converse(mut stream: &TcpStream, is_full: &AtomicBool, attempts: &Sender<Attempt>) -> std::io::Result<()> {
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    let (mut greeting, mut to) = (String::new(), Vec::new());
    stream.write_all(b"220 ready\r\n")?;
    while let Some(line) = lines.next() {
        let reply = match line.split_once([' ', '@']).map_or(line.as_str(), |(verb, _)| verb) {
            "EHLO" => {
                greeting = line;
                "250 hello"
            }
            "RCPT" if line.contains("<closing@") => return stream.write_all(b"421 4.7.0 private\r\n"),
            "RCPT" if line.contains("<gone@") => "550 5.1.1 private",
            "RCPT" if line.contains("<full@") && is_full.load(Ordering::Relaxed) => "452 4.2.2 private",
            "RCPT" if line.contains("<limited@") && is_full.load(Ordering::Relaxed) => "550 5.4.5 private",
            "RCPT" => {
                to.push(line.split(['<', '@']).nth(1).unwrap().to_owned());
                "250 ok"
            }
            "DATA" => {
                stream.write_all(b"354 go on\r\n")?;
                let text = Vec::from_iter(lines.by_ref().take_while(|line| line != ".")).join("\n");
                let is_over_quota = text.contains("throttled") && is_full.load(Ordering::Relaxed);
                let rejection = if is_over_quota { "550 5.4.5 private" } else { "550 5.7.1 private" };
                let is_accepted = !text.contains("filtered") && !is_over_quota;
                _ = attempts.send(Attempt { greeting: greeting.clone(), to: to.clone(), text, is_accepted });
                if is_accepted { "250 ok" } else { rejection }
            }
            _ => "250 ok",
        };
        stream.write_all(format!("{reply}\r\n").as_bytes())?;
    }
    Ok(())
}

fn with_receiver(server: &MailServer, recipients: &[&str]) -> Nodes {
    let cluster = single(&[]);
    cluster.nodes[0].wait_for_breakdowns();
    let to: String = recipients.iter().map(|name| format!(" --to {name}@example.com")).collect();
    let port = server.port;
    cluster.nodes[0].run(
        0,
        &format!("notify add mail --email smtp+insecure://127.0.0.1:{port} --from hourmark@ops.example.com{to}"),
    );
    cluster
}

fn fail(node: &Node, sequence: u64, apps: &[&str]) {
    let time = (Timestamp::now() - 2.minutes()).to_string();
    let line = |app| format!("{}\n", json!({"app_id": app, "timestamp": time, "response_time_ms": 5, "status": 500}));
    node.post_surely("test", sequence, &apps.iter().map(|app| line(app).repeat(100)).collect::<String>());
}

#[test]
fn a_full_or_deleted_mailbox_holds_up_no_other_and_a_full_one_catches_up() {
    let server = MailServer::start();
    let cluster = with_receiver(&server, &["full", "gone", "healthy"]);
    let node = &cluster.nodes[0];
    fail(node, 1, &["cart", "login", "search"]);
    let first = [(); 3].map(|()| server.next());
    assert!(first.iter().all(|one| one.to == ["healthy"] && one.greeting == "EHLO ops.example.com"));
    let subjects = BTreeSet::from_iter(first.iter().map(|one| one.header("Subject").split(" (").next().unwrap()));
    assert_eq!(subjects, ["[Hourmark] cart: errors", "[Hourmark] login: errors", "[Hourmark] search: errors"].into());
    assert_eq!(first[0].header("References"), first[0].header("Message-ID"));
    let status = || node.query("/v1/receivers")["receivers"][0].clone();
    let error = eventually("the error", || status()["error"].as_str().map(str::to_owned));
    assert!((error.contains("452 (4.2.2)") || error.contains("550 (5.1.1)")) && !error.contains("private"), "{error}");

    server.is_full.store(false, Ordering::Relaxed);
    for original in &first {
        let late = server.next();
        assert_eq!(
            (late.to.as_slice(), late.header("Message-ID")),
            (&["full".to_owned()][..], original.header("Message-ID"))
        );
    }
    eventually("an empty outbox", || (status()["pending"] == 0).then_some(()));
    let tested = hourmark(&["notify", "test", "mail", "--server", &node.http]);
    assert!(tested.status.code() == Some(1) && String::from_utf8_lossy(&tested.stderr).contains("gone@example.com"));
}

#[test]
fn a_recipient_that_ends_the_session_holds_up_no_other() {
    let server = MailServer::start();
    let cluster = with_receiver(&server, &["accepted", "closing", "healthy"]);
    fail(&cluster.nodes[0], 1, &["cart", "login"]);
    assert_eq!([server.next().to, server.next().to], [["accepted", "healthy"]; 2]);
    let error = eventually("the error", || {
        cluster.nodes[0].query("/v1/receivers")["receivers"][0]["error"].as_str().map(str::to_owned)
    });
    assert!(error.contains("closing@example.com with code 421"), "{error}");
}

#[test]
fn a_filtered_message_is_skipped_and_its_retries_have_the_same_id() {
    let server = MailServer::start();
    let cluster = with_receiver(&server, &["healthy"]);
    let node = &cluster.nodes[0];
    fail(node, 1, &["filtered"]);
    let opening = server.next();
    let id = node.query("/v1/incidents")["incidents"][0]["id"].as_str().unwrap().to_owned();
    node.run(0, &format!("incidents ack {id}"));
    fail(node, 2, &["cart"]);
    let mut ids = vec![opening.header("Message-ID").to_owned()];
    loop {
        let attempt = server.next();
        if attempt.is_accepted {
            break assert!(attempt.header("Subject").contains("cart"));
        }
        ids.push(attempt.header("Message-ID").to_owned());
    }
    assert_eq!(Vec::from_iter(ids.chunk_by(PartialEq::eq).map(<[_]>::len)), [3, 3], "{ids:?}");
    assert_eq!(node.query("/v1/receivers")["receivers"][0]["dropped"], 2);
}

#[test]
fn a_used_quota_delays_a_page() {
    let server = MailServer::start();
    let cluster = with_receiver(&server, &["healthy"]);
    fail(&cluster.nodes[0], 1, &["throttled"]);
    assert!((0..3).all(|_| !server.next().is_accepted));
    server.is_full.store(false, Ordering::Relaxed);
    while !server.next().is_accepted {}
    assert_eq!(cluster.nodes[0].query("/v1/receivers")["receivers"][0]["dropped"], 0);
}

#[test]
fn a_used_quota_that_is_reported_for_the_recipient_delays_a_page() {
    let server = MailServer::start();
    let cluster = with_receiver(&server, &["limited"]);
    fail(&cluster.nodes[0], 1, &["cart"]);
    let status = || cluster.nodes[0].query("/v1/receivers")["receivers"][0].clone();
    eventually("the error", || status()["error"].as_str()?.contains("5.4.5").then_some(()));
    server.is_full.store(false, Ordering::Relaxed);
    assert!(server.next().is_accepted && status()["dropped"] == 0);
}
