//! What each kind of receiver gets. The network is in memory, so no test opens a socket.

use crate::destination::Destination;
use crate::notification::{Event, Notification};
use crate::sender::Sender;
use crate::webhook::new_secret;
use async_trait::async_trait;
use cluster_base::environment::{Clock, Environment, Listener, Network, Stream, WallClock};
use hourmark_detect::{Closure, Ending, Group, Incident, Known, Problem, Round, Watch};
use hourmark_model::domain::{AppId, EventTime, Minute, Route};
use serde_json::Value;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream};
use tokio::sync::mpsc;

/// 1970-01-01T10:00:00Z.
const NOW: EventTime = EventTime(36_000_000);
const DASHBOARD: &str = "https://hourmark.example";
const URL: &str = "http://user:p%40ss@receiver.example/token";

struct Stopped;

impl Clock for Stopped {
    fn since_epoch(&self) -> Duration {
        Duration::from_millis(NOW.0)
    }
}

struct Pipes(mpsc::Sender<DuplexStream>);

#[async_trait]
impl Network for Pipes {
    async fn listen(&self, _: &str) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        assert_eq!(address, "127.0.0.1:80", "the name must not be resolved twice");
        let (near, far) = tokio::io::duplex(1 << 16);
        self.0.try_send(far).unwrap();
        Ok(Box::new(near))
    }

    async fn resolve(&self, _: &str) -> io::Result<Option<Vec<SocketAddr>>> {
        Ok(Some(vec![SocketAddr::from(([127, 0, 0, 1], 80))]))
    }
}

struct Server(mpsc::Receiver<DuplexStream>);

impl Server {
    /// Serves one request, and returns its head and its body.
    async fn respond(&mut self, status: &str) -> (String, Value) {
        self.respond_with(status, "private").await
    }

    async fn respond_with(&mut self, status: &str, text: &str) -> (String, Value) {
        let mut stream = BufReader::new(self.0.recv().await.unwrap());
        let mut head = String::new();
        while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
        let mut body = vec![0; header(&head, "content-length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut body).await.unwrap();
        stream
            .write_all(format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{text}", text.len()).as_bytes())
            .await
            .unwrap();
        (head, serde_json::from_slice(&body).unwrap_or_default())
    }
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

fn system() -> Environment {
    Environment::system(std::env::temp_dir()).unwrap()
}

fn connected() -> (Sender, Server) {
    let (connections, accepted) = mpsc::channel(1);
    let environment = Environment { network: Arc::new(Pipes(connections)), clock: WallClock::new(Stopped), ..system() };
    (Sender::new(&environment), Server(accepted))
}

async fn deliver(destination: &Destination, notifications: &[Notification]) -> (String, Value) {
    let (sender, mut server) = connected();
    let (sent, request) = tokio::join!(sender.send(destination, DASHBOARD, notifications), server.respond("200 OK"));
    sent.unwrap();
    request
}

fn webhook() -> Destination {
    Destination::Webhook { url: URL.to_owned(), secret: new_secret(&system()) }
}

fn opened(app: &str) -> Notification {
    let mut finding = Notification::test(NOW).incident.finding;
    finding.app = AppId::new(app).unwrap();
    finding.start = Minute(580);
    Notification { example: None, page: None, event: Event::Opened, incident: Incident::open(finding, NOW) }
}

fn closed(app: &str) -> Notification {
    let mut incident = opened(app).incident;
    incident.finding.cause = Route::new("GET /cart").map(Group::Route);
    incident.closure = Some(Closure { end: Minute(595), closed: NOW, ending: Ending::Recovered });
    Notification { example: None, page: None, event: Event::Closed, incident }
}

#[tokio::test]
async fn a_webhook_gets_one_message_with_links_and_a_stable_id() {
    let notifications = [opened("a&b #1"), closed("shop")];
    let (head, body) = deliver(&webhook(), &notifications).await;
    assert!(head.starts_with("POST /token HTTP/1.1"), "{head}");
    assert_eq!(header(&head, "host"), Some("receiver.example"));
    assert_eq!(header(&head, "authorization"), Some("Basic dXNlcjpwQHNz"));
    assert_eq!(header(&head, "webhook-timestamp"), Some("36000"));
    assert_eq!(
        body["summary"],
        "a&b #1 has been failing since 09:40 UTC: 0% errors. In all, 1 incident opened, 1 incident closed."
    );
    let incidents = &body["incidents"];
    assert_eq!(incidents[0]["event"], "opened");
    assert_eq!(
        incidents[0]["url"],
        format!(
            "{DASHBOARD}/#app=a%26b+%231&from=1970-01-01T09:10:00Z&to=1970-01-01T10:30:00Z&incident={}",
            notifications[0].incident.id
        )
    );
    assert_eq!(
        incidents[1]["url"],
        format!(
            "{DASHBOARD}/#app=shop&from=1970-01-01T09:10:00Z&to=1970-01-01T10:01:00Z&incident={}",
            notifications[1].incident.id
        )
    );

    let (retry, _) = deliver(&webhook(), &notifications).await;
    let (other, _) = deliver(&webhook(), &[opened("a&b #1"), opened("shop")]).await;
    assert_eq!(header(&head, "webhook-id"), header(&retry, "webhook-id"));
    assert_ne!(header(&head, "webhook-id"), header(&other, "webhook-id"));
}

#[tokio::test]
async fn slack_gets_names_as_text_and_a_bounded_list() {
    let slack = Destination::Slack { url: URL.to_owned() };
    let (_, body) = deliver(&slack, &[opened("<!channel> <http://a|b>")]).await;
    let text = body.to_string();
    assert!(text.contains("&lt;!channel&gt;") && !text.contains("<!") && !text.contains("<http://a"), "{text}");

    let mut many = vec![opened("a0")];
    many.extend((0..99).map(|number| closed(&format!("a{number}"))));
    many.push(opened("shop"));
    let (_, body) = deliver(&slack, &many).await;
    assert!(body["blocks"].as_array().unwrap().len() <= 50);
    assert!(body["blocks"][0].to_string().contains("shop has been failing"), "{body}");
    let preview = body["text"].as_str().unwrap();
    assert!(preview.starts_with("shop has been failing") && preview.contains("\nClosed: a0 was failing"), "{preview}");
    assert!(body.to_string().contains("and 90 more"), "{body}");
}

#[tokio::test]
async fn pagerduty_resolves_what_it_has_triggered_also_in_a_test() {
    let pagerduty = Destination::PagerDuty { url: URL.to_owned(), routing_key: "k".repeat(32) };
    let real = (deliver(&pagerduty, &[opened("shop")]).await, deliver(&pagerduty, &[closed("shop")]).await);
    let (sender, mut server) = connected();
    let serving = async { (server.respond("202 Accepted").await, server.respond("202 Accepted").await) };
    let (sent, test) = tokio::join!(sender.test(&pagerduty, DASHBOARD), serving);
    sent.unwrap();
    for ((_, first), (_, second)) in [real, test] {
        assert_eq!(first["event_action"], "trigger");
        assert_eq!(second["event_action"], "resolve");
        assert_eq!(first["dedup_key"].as_str().unwrap(), second["dedup_key"]);
    }
}

#[tokio::test]
async fn an_alert_keeps_its_labels_when_the_cause_changes_and_always_has_an_end() {
    for path in ["", "/", "/api/v2/alerts"] {
        let alertmanager = Destination::Alertmanager { url: format!("{URL}{path}") };
        let (head, alerts) = deliver(&alertmanager, &[opened("shop"), closed("shop"), Notification::test(NOW)]).await;
        assert!(head.starts_with("POST /token/api/v2/alerts HTTP"), "{head}");
        assert_eq!(alerts[0]["labels"], alerts[1]["labels"]);
        assert_eq!(alerts[1]["annotations"]["cause_value"], "GET /cart");
        for (index, end) in ["10:15", "09:55", "10:01"].into_iter().enumerate() {
            assert_eq!(alerts[index]["endsAt"], format!("1970-01-01T{end}:00.000Z"));
        }
    }
}

#[tokio::test]
async fn a_message_is_dropped_only_if_a_retry_cannot_help_and_the_error_has_the_receivers_reason() {
    let url = || URL.to_owned();
    let turned_off =
        r#"{"error":{"code":"WorkflowTriggerIsNotEnabled","message":"Could not execute workflow 'private'."}}"#;
    for (destination, body, reason, is_rejected) in [
        (Destination::Teams { url: url() }, turned_off, " (WorkflowTriggerIsNotEnabled)", false),
        (Destination::Slack { url: url() }, "invalid_blocks", " (invalid_blocks)", true),
        (
            Destination::GoogleChat { url: url() },
            r#"{"error":{"code":400,"status":"FAILED_PRECONDITION"}}"#,
            " (FAILED_PRECONDITION)",
            false,
        ),
        (
            Destination::Discord { url: url() },
            r#"{"message":"Invalid Form Body","code":50035}"#,
            " (Invalid Form Body)",
            true,
        ),
        (webhook(), r#"{"message":"the key is sk-12ab"}"#, "", false),
    ] {
        let (sender, mut server) = connected();
        let (sent, _) =
            tokio::join!(sender.test(&destination, DASHBOARD), server.respond_with("400 Bad Request", body));
        let error = sent.unwrap_err();
        let expected = format!("the receiver responded with 400 Bad Request{reason}");
        assert_eq!((error.message, error.is_rejected), (expected, is_rejected));
    }
}

#[tokio::test]
async fn an_error_says_whether_and_when_to_retry_and_reveals_nothing() {
    let slack = Destination::Slack { url: URL.to_owned() };
    let webhook = webhook();
    for (destination, status, is_rejected, seconds) in [
        (&slack, "400 private", true, None),
        (&slack, "429 private\r\nretry-after: 30", false, Some(30)),
        (&slack, "503 private\r\nretry-after: Thu, 01 Jan 1970 10:05:00 GMT", false, Some(300)),
        (&webhook, "400 private", false, None),
        (&webhook, "503 private", false, None),
        (&webhook, "307 private\r\nlocation: /private", false, None),
    ] {
        let (sender, mut server) = connected();
        let (sent, _) = tokio::join!(sender.test(destination, DASHBOARD), server.respond(status));
        let error = sent.unwrap_err();
        assert_eq!((error.is_rejected, error.retry_after), (is_rejected, seconds.map(Duration::from_secs)), "{status}");
        let shown = format!("{destination:?} {error:?}");
        assert!(shown.contains(&status[..3]), "{shown}");
        assert!(!["private", "token", "user", "whsec"].into_iter().any(|secret| shown.contains(secret)), "{shown}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_is_a_get_that_times_out_without_a_response() {
    let heartbeat = Destination::Heartbeat { url: format!("{URL}?up=1") };
    assert!(deliver(&heartbeat, &[]).await.0.starts_with("GET /token?up=1 HTTP"));
    let (sender, _server) = connected();
    assert_eq!(sender.send(&heartbeat, DASHBOARD, &[]).await.unwrap_err().message, "no response within 30 seconds");
    let (sender, _server) = connected();
    assert_eq!(sender.test(&heartbeat, DASHBOARD).await.unwrap_err().message, "no response within 10 seconds");
}

#[test]
fn malformed_secrets_are_rejected() {
    assert_eq!(webhook().validate(), Ok(()));
    for secret in ["", "password", "whsec_c2hvcnQ="] {
        assert!(Destination::Webhook { url: URL.to_owned(), secret: secret.to_owned() }.validate().is_err());
        assert!(Destination::PagerDuty { url: URL.to_owned(), routing_key: secret.to_owned() }.validate().is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_fails_if_the_monitor_says_so_in_the_body() {
    let heartbeat = Destination::Heartbeat { url: URL.to_owned() };
    for (body, is_delivered) in
        [("OK", true), (&"page".repeat(1000), true), ("OK (not found)", false), ("OK (rate limited)\n", false)]
    {
        let (sender, mut server) = connected();
        let (sent, _) = tokio::join!(sender.test(&heartbeat, DASHBOARD), server.respond_with("200 OK", body));
        assert_eq!(sent.is_ok(), is_delivered, "{body}");
    }
}

#[test]
fn an_escalation_says_what_has_changed() {
    let text = |escalations, critical_from| {
        let grown = Incident { announced_excess: 240.4, earlier_excess: Some(50.0), ..opened("shop").incident };
        let notification = Notification::new(Event::Escalated, Incident { escalations, critical_from, ..grown });
        crate::notification::Entry::new(&notification, DASHBOARD, notification.incident.opened).text()
    };
    for (text, start, end) in [
        (text(1, 1), "Now critical: shop", "because of its kind."),
        (text(2, 1), "Worse: shop", "It now affects about 240 requests a minute, up from 50."),
        (text(0, 0), "Worse: shop", "This problem is new since the last message."),
    ] {
        assert!(text.starts_with(start) && text.ends_with(end), "{text}");
    }
}

#[tokio::test]
async fn each_escalation_is_news_to_every_receiver() {
    let second = [Notification {
        example: None,
        page: None,
        event: Event::Escalated,
        incident: Incident { escalations: 2, ..opened("shop").incident },
    }];
    assert_eq!(deliver(&webhook(), &second).await.1["incidents"][0]["escalations"], 2);

    let (_, alerts) = deliver(&Destination::Alertmanager { url: URL.to_owned() }, &second).await;
    let labels: Vec<_> =
        alerts.as_array().unwrap().iter().map(|alert| alert["labels"]["escalation"].as_str()).collect();
    assert_eq!(labels, [None, Some("1"), Some("2")]);

    let pagerduty = Destination::PagerDuty { url: URL.to_owned(), routing_key: "k".repeat(32) };
    let (sender, mut server) = connected();
    let serving = async { [server.respond("202 Accepted").await, server.respond("202 Accepted").await] };
    let (sent, requests) = tokio::join!(sender.send(&pagerduty, DASHBOARD, &second), serving);
    sent.unwrap();
    assert_eq!(requests.map(|(_, event)| event["event_action"].clone()), ["resolve", "trigger"]);
}

#[tokio::test]
async fn a_notice_has_the_fields_and_the_values_of_an_incident() {
    let known = Known {
        has_receivers: true,
        watch: Watch { checked: Some(EventTime(NOW.0 - 600_000)), ..Watch::default() },
        ..Known::default()
    };
    let incident = Round::of_notices(Vec::new(), NOW, &known).changes[0].incident().clone();
    let (_, body) = deliver(
        &webhook(),
        &[opened("shop"), Notification { example: None, page: None, event: Event::Opened, incident }],
    )
    .await;
    let notice = &body["incidents"][1];
    for (name, value) in body["incidents"][0].as_object().unwrap() {
        assert_eq!(notice.get(name).map(std::mem::discriminant), Some(std::mem::discriminant(value)), "{name}");
    }
    assert_eq!([&notice["app_id"], &notice["problem"], &notice["notice"]], ["(hourmark)", "silent", "interrupted"]);
    assert!(notice["url"].as_str().unwrap().ends_with(notice["id"].as_str().unwrap()), "each notice has its own link");
    assert!(notice["summary"].as_str().unwrap().starts_with("Hourmark was unavailable from 09:50 to 10:00 UTC"));
}

#[test]
fn every_format_has_the_example_as_text() {
    use hourmark_model::domain::{Exemplar, Outcome, ResponseTime, TraceId};
    let message = "<!channel> *down*";
    let exemplar = Exemplar {
        time: NOW,
        response_time: ResponseTime(1),
        outcome: Outcome::UNKNOWN,
        trace_id: TraceId::at(b"\x03a/b"),
        message,
        labels: "",
    };
    let links = ["https://logs.example.com/{app}", "https://example.com/{trace_id}/{route}"].map(str::to_owned);
    let example = Some(crate::Example::new("shop", "GET {to}", exemplar, links.iter()));
    let entry = crate::notification::Entry::new(&Notification { example, ..opened("shop") }, DASHBOARD, NOW);
    let url = "https://example.com/a%2Fb/GET%20%7Bto%7D";
    let page = &crate::pagerduty::events("key", &entry)[0];
    assert_eq!(
        [&page["payload"]["custom_details"]["exemplar"]["error_message"], &page["links"][0]["href"]],
        [message, url]
    );
    let alert = crate::alertmanager::alerts(&entry, NOW).next().unwrap();
    assert_eq!([&alert["annotations"]["error_message"], &alert["annotations"]["trace_url"]], [message, url]);
    let slack = crate::slack::message(&[entry], DASHBOARD).to_string();
    assert!(
        slack.contains("&lt;!channel&gt;") && !slack.contains("<!") && slack.contains(&format!("<{url}|Trace>")),
        "{slack}"
    );
}

fn chats() -> [Destination; 3] {
    let url = || URL.to_owned();
    [Destination::Teams { url: url() }, Destination::Discord { url: url() }, Destination::GoogleChat { url: url() }]
}

#[tokio::test]
async fn chats_get_names_as_text_with_a_link() {
    let expected = [
        ("/attachments/0/content/body/0/items/0/inlines/0/text", "<\u{200b}users/all> @everyone [a](b) has"),
        ("/embeds/0/description", r"\<users/all\> \@everyone \[a\](b) has"),
        ("/cardsV2/0/card/sections/0/widgets/0/textParagraph/text", "&lt;users/all&gt; @everyone [a](b) has"),
    ];
    for (destination, (pointer, text)) in chats().iter().zip(expected) {
        let (head, body) = deliver(destination, &[opened("<users/all> @everyone [a](b)")]).await;
        assert!(body.pointer(pointer).unwrap().as_str().unwrap().starts_with(text), "{body}");
        assert!(body.to_string().contains("&incident=") && !body.to_string().contains("<users/all>"), "{body}");
        if matches!(destination, Destination::Discord { .. }) {
            assert!(
                head.starts_with("POST /token?wait=true ")
                    && body["allowed_mentions"]["parse"] == serde_json::json!([])
            );
        }
    }
}

#[tokio::test]
async fn a_storm_with_the_longest_texts_fits_into_one_message_of_each_chat() {
    let text = "<".repeat(190);
    let example = crate::Example {
        error_message: Some(text.repeat(3)),
        trace_id: None,
        trace_url: Some(format!("{DASHBOARD}/{}", "a".repeat(1400))),
    };
    let app = AppId::new(&text).unwrap();
    let page = crate::Page { others: vec![app.clone(); 9], is_critical: true, first: (app, Problem::Failing) };
    let one = |number| Notification {
        example: Some(example.clone()),
        page: Some(page.clone()),
        ..opened(&format!("{text}{number}"))
    };
    for destination in chats() {
        let (_, body) = deliver(&destination, &Vec::from_iter((0..500).map(one))).await;
        assert!(body.to_string().len() < 28_000 && body.to_string().contains("500 incidents opened"));
        if let Some(embeds) = body["embeds"].as_array() {
            let texts =
                embeds.iter().flat_map(|embed| [&embed["title"], &embed["description"]]).filter_map(Value::as_str);
            assert!(embeds.len() <= 10 && texts.map(str::len).sum::<usize>() <= 6000);
        }
    }
}

#[test]
fn email_needs_tls_for_a_login_and_no_text_can_add_a_header() {
    let mail = |url: &str, to: &str| crate::Mail {
        url: url.to_owned(),
        password: None,
        from: "a@example.com".to_owned(),
        to: vec![to.to_owned()],
    };
    for url in [
        "smtp+insecure://me:canary@host",
        "smtp://me:1/canary@host",
        "smtp://me@host",
        "http://host",
        "smtp://",
        "smtp://0.0.0.0",
    ] {
        assert!(!mail(url, "b@example.com").validate().unwrap_err().contains("canary"), "{url}");
    }
    assert!(mail("smtp://host", "b@example.com\r\nBcc: c@example.com").validate().is_err());
    let entry = crate::notification::Entry::new(&opened("=?utf-8?q?=0D=0ABcc:?=\u{2028}Bcc: c"), DASHBOARD, NOW);
    let headers = mail("smtp://host", "Team <b@example.com>").message(&entry, 0).unwrap().headers().to_string();
    assert!(headers.is_ascii() && !headers.contains("\nBcc") && !headers.contains("=?utf-8?q?=0D"), "{headers}");
}

#[test]
fn an_update_is_no_event_for_pagerduty_and_says_if_the_errors_have_stopped() {
    let mut update = Notification { event: Event::Updated, ..opened("shop") };
    assert_eq!(
        crate::pagerduty::events("key", &crate::notification::Entry::new(&update, DASHBOARD, NOW)),
        [] as [Value; 0]
    );
    update.incident.closure = Some(Closure { end: Minute::at(NOW), closed: NOW, ending: Ending::Recovered });
    let first = (AppId::new("shop").unwrap(), Problem::Failing);
    update.page = Some(crate::Page { others: Vec::new(), is_critical: true, first });
    let text = crate::notification::Entry::new(&update, DASHBOARD, NOW).text();
    assert!(text.starts_with("Recovered: shop was failing") && text.ends_with("stops burning."), "{text}");
}
