//! Sends notifications in the protocol of their destination, and classifies the response.

use crate::destination::Destination;
use crate::http::{Client, Request};
use crate::notification::{Entry, Notification};
use crate::{address, alertmanager, pagerduty, slack, webhook};
use cluster_base::environment::{Environment, WallClock};
use hourmark_model::domain::EventTime;
use hyper::{Response, StatusCode, header};
use std::time::Duration;
use url::Url;

/// Sends notifications. Cheap to clone.
#[derive(Clone)]
pub struct Sender {
    client: Client,
    clock: WallClock,
}

/// Why a delivery failed. The receiver may still have got the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendError {
    /// For an operator. Contains no secret and no response body.
    pub message: String,
    /// How long the receiver has asked to wait. The caller must limit it.
    pub retry_after: Option<Duration>,
    /// Whether the receiver will never accept this message, so that a retry is useless.
    pub is_rejected: bool,
}

impl Sender {
    /// Creates a sender, without any I/O.
    pub fn new(environment: &Environment) -> Sender {
        Sender { client: Client::new(environment), clock: environment.clock.clone() }
    }

    /// Makes one attempt to deliver up to [`Destination::batch_max`] notifications, oldest first, within 10 seconds.
    ///
    /// A heartbeat ignores `notifications`. Links start with `dashboard_url`.
    pub async fn send(
        &self,
        destination: &Destination,
        dashboard_url: &str,
        notifications: &[Notification],
    ) -> Result<(), SendError> {
        let (url, requests) = requests(destination, dashboard_url, notifications, EventTime(self.clock.now_ms()))?;
        for request in requests {
            let response = self.client.send(&url, request).await?;
            check_response(destination, &response)?;
        }
        Ok(())
    }

    /// Sends a test message. PagerDuty's alert is resolved by a second request, and Alertmanager's expires after a minute.
    pub async fn test(&self, destination: &Destination, dashboard_url: &str) -> Result<(), SendError> {
        self.send(destination, dashboard_url, &[Notification::test(EventTime(self.clock.now_ms()))]).await
    }
}

impl From<String> for SendError {
    fn from(message: String) -> SendError {
        SendError { message, retry_after: None, is_rejected: false }
    }
}

fn requests(
    destination: &Destination,
    dashboard_url: &str,
    notifications: &[Notification],
    now: EventTime,
) -> Result<(Url, Vec<Request>), String> {
    let mut url = address::parse(destination.url())?;
    let entries: Vec<Entry> =
        notifications.iter().map(|notification| Entry::new(notification, dashboard_url, now)).collect();
    let requests = match destination {
        Destination::Webhook { secret, .. } => vec![webhook::request(&webhook::signing_key(secret)?, &entries, now)],
        Destination::Slack { .. } => vec![Request::post(slack::message(&entries, dashboard_url))],
        Destination::PagerDuty { routing_key, .. } => {
            entries.iter().flat_map(|entry| pagerduty::events(routing_key, entry)).map(Request::post).collect()
        }
        Destination::Alertmanager { .. } => {
            alertmanager::complete(&mut url);
            vec![Request::post(entries.iter().map(|entry| alertmanager::alert(entry, now)).collect())]
        }
        Destination::Heartbeat { .. } => vec![Request::default()],
    };
    Ok((url, requests))
}

fn check_response(destination: &Destination, response: &Response<()>) -> Result<(), SendError> {
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let is_rejected = match status {
        // Webhooks commonly return 400 for a wrong signature, which ends when their owner installs the secret.
        StatusCode::BAD_REQUEST => !matches!(destination, Destination::Webhook { .. }),
        StatusCode::PAYLOAD_TOO_LARGE | StatusCode::UNPROCESSABLE_ENTITY => true,
        _ => false,
    };
    let seconds =
        response.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let advice = if status.is_redirection() { "; redirects are not followed, so use the final URL" } else { "" };
    Err(SendError {
        message: format!("the receiver responded with {status}{advice}"),
        retry_after: seconds.map(Duration::from_secs),
        is_rejected,
    })
}
