//! Sends notifications in the protocol of their destination, and classifies the response.

use crate::destination::Destination;
use crate::email::{Mail, Refusal};
use crate::error::SendError;
use crate::notification::{Entry, Notification};
use crate::{alertmanager, discord, google_chat, pagerduty, slack, teams, webhook};
use cluster_base::environment::Environment;
use futures::future::BoxFuture;
use hourmark_model::domain::EventTime;
use hourmark_outbound_http::{Client, Request, address};
use hyper::body::Bytes;
use hyper::{Response, StatusCode, header};
use jiff::fmt::rfc2822::DateTimeParser;
use std::time::Duration;
use url::Url;

/// A receiver reports a failure in a few sentences. A longer or slower body is ignored.
const BODY_BYTES_MAX: usize = 4096;
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest wait that the Standard Webhooks specification recommends.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// A mail server may scan a message before it confirms it. Giving up too early would deliver it again.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_mins(5);
/// A test must fail before the command line gives up, after 15 seconds.
const TEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends notifications. Cheap to clone.
#[derive(Clone)]
pub struct Sender {
    client: Client,
    environment: Environment,
}

impl Sender {
    /// Creates a sender, without any I/O.
    pub fn new(environment: &Environment) -> Sender {
        let client = Client::new(environment, None, BODY_BYTES_MAX, BODY_TIMEOUT);
        Sender { client, environment: environment.clone() }
    }

    /// Makes one attempt to deliver up to [`Destination::batch_max`] notifications, oldest first.
    ///
    /// A heartbeat ignores `notifications`. Links start with `dashboard_url`.
    pub fn send<'a>(
        &'a self,
        destination: &'a Destination,
        dashboard_url: &'a str,
        notifications: &'a [Notification],
    ) -> BoxFuture<'a, Result<(), SendError>> {
        Box::pin(async move { self.send_within(DELIVERY_TIMEOUT, destination, dashboard_url, notifications).await })
    }

    /// Makes one attempt to deliver an email to some of its recipients, and returns those that the server has refused.
    ///
    /// Attempts with the same `serial` have the same `Message-ID`.
    pub fn send_mail<'a>(
        &'a self,
        mail: &'a Mail,
        to: &'a [String],
        dashboard_url: &'a str,
        notification: &'a Notification,
        serial: u64,
    ) -> BoxFuture<'a, Result<Vec<Refusal>, SendError>> {
        Box::pin(async move {
            let message = mail.message(&Entry::new(notification, dashboard_url, self.now()), serial)?;
            mail.send(&self.environment, &message, to, DELIVERY_TIMEOUT, CONFIRMATION_TIMEOUT).await
        })
    }

    /// Sends a test message. PagerDuty's alert is resolved by a second request, and Alertmanager's expires after a minute.
    pub async fn test(&self, destination: &Destination, dashboard_url: &str) -> Result<(), SendError> {
        self.send_within(TEST_TIMEOUT, destination, dashboard_url, &[Notification::test(self.now())]).await
    }

    async fn send_within(
        &self,
        limit: Duration,
        destination: &Destination,
        dashboard_url: &str,
        notifications: &[Notification],
    ) -> Result<(), SendError> {
        let entries: Vec<Entry> = notifications.iter().map(|one| Entry::new(one, dashboard_url, self.now())).collect();
        if let Destination::Email(mail) = destination {
            for entry in &entries {
                let message = mail.message(entry, self.environment.entropy.next_u64())?;
                if let Some(refusal) = mail.send(&self.environment, &message, &mail.to, limit, limit).await?.pop() {
                    return Err(refusal.message.into());
                }
            }
            return Ok(());
        }
        let (url, requests) = requests(destination, dashboard_url, &entries, self.now())?;
        for request in requests {
            let response = self.client.send(&url, request, limit).await?;
            check_response(destination, &response, self.now())?;
        }
        Ok(())
    }

    fn now(&self) -> EventTime {
        EventTime(self.environment.clock.now_ms())
    }
}

fn requests(
    destination: &Destination,
    dashboard_url: &str,
    entries: &[Entry],
    now: EventTime,
) -> Result<(Url, Vec<Request>), String> {
    let mut url = address::parse(destination.url())?;

    let requests = match destination {
        Destination::Webhook { secret, .. } => vec![webhook::request(&webhook::signing_key(secret)?, entries, now)],
        Destination::Slack { .. } => vec![Request::post(slack::message(entries, dashboard_url))],
        Destination::PagerDuty { routing_key, .. } => {
            entries.iter().flat_map(|entry| pagerduty::events(routing_key, entry)).map(Request::post).collect()
        }
        Destination::Alertmanager { .. } => {
            alertmanager::complete(&mut url);
            vec![Request::post(entries.iter().flat_map(|entry| alertmanager::alerts(entry, now)).collect())]
        }
        Destination::Teams { .. } => vec![Request::post(teams::message(entries, dashboard_url))],
        Destination::GoogleChat { .. } => vec![Request::post(google_chat::message(entries, dashboard_url))],
        Destination::Discord { .. } => {
            discord::complete(&mut url);
            vec![Request::post(discord::message(entries, dashboard_url))]
        }
        Destination::Email(_) => unreachable!("email is not sent over HTTP"),
        Destination::Heartbeat { .. } => vec![Request::default()],
    };
    Ok((url, requests))
}

fn check_response(destination: &Destination, response: &Response<Bytes>, now: EventTime) -> Result<(), SendError> {
    let status = response.status();
    if status.is_success() {
        // Healthchecks.io reports these failures with the status 200.
        return match response.body().trim_ascii() {
            b"OK (not found)" => Err("the monitor has no check with this URL".to_owned().into()),
            b"OK (rate limited)" => Err("the monitor ignored the request because of its rate limit".to_owned().into()),
            _ => Ok(()),
        };
    }
    let reason = reason_in(response.body());
    let is_rejected = match status {
        // These end when the owner installs the webhook's secret, turns the workflow on again, or changes a setting of the space.
        StatusCode::BAD_REQUEST => {
            !matches!(destination, Destination::Webhook { .. } | Destination::Teams { .. })
                && reason.as_deref() != Some("FAILED_PRECONDITION")
        }
        StatusCode::PAYLOAD_TOO_LARGE | StatusCode::UNPROCESSABLE_ENTITY => true,
        _ => false,
    };
    let advice = if status.is_redirection() { "; redirects are not followed, so use the final URL" } else { "" };
    Err(SendError {
        message: match reason {
            Some(reason) => format!("the receiver responded with {status} ({reason}){advice}"),
            None => format!("the receiver responded with {status}{advice}"),
        },
        retry_after: response
            .headers()
            .get(header::RETRY_AFTER)
            .and_then(|value| retry_after(value.to_str().ok()?, now)),
        is_rejected,
    })
}

/// Returns the code or the short message with which a receiver explains an error.
///
/// Anyone who can list receivers sees it, and a URL can lead to any server. So it must be plain words, which no token or address is.
fn reason_in(body: &[u8]) -> Option<String> {
    const REASON_BYTES_MAX: usize = 80;
    let is_plain = |text: &&str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphabetic() || b" _.,'".contains(&byte);
        (1..=REASON_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
    };
    let Ok(json) = serde_json::from_slice::<serde_json::Value>(body) else {
        // Slack's body is a code such as `channel_is_archived`.
        let code = str::from_utf8(body).ok().map(str::trim).filter(|code| code.contains('_') && !code.contains(' '));
        return code.filter(is_plain).map(str::to_owned);
    };
    // Those of Teams, Google Chat, PagerDuty and Discord.
    let places = ["/error/code", "/error/status", "/errors/0", "/message"];
    places.into_iter().filter_map(|place| json.pointer(place)?.as_str()).find(is_plain).map(str::to_owned)
}

/// Reads a number of seconds, or an HTTP date.
fn retry_after(text: &str, now: EventTime) -> Option<Duration> {
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let ms = u64::try_from(DateTimeParser::new().parse_timestamp(text).ok()?.as_millisecond()).ok()?;
    Some(Duration::from_millis(ms.saturating_sub(now.0)))
}
