//! Where notifications go, and how many and how often.

use crate::email::Mail;
use crate::{pagerduty, webhook};
use hourmark_outbound_http::address;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;
use url::{Position, Url};

/// A receiver's protocol and address. URLs, keys and passwords are secrets. It is stored with postcard, so fields and variants keep their order.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Destination {
    /// Gets signed JSON.
    Webhook {
        /// Where to post.
        url: String,
        /// `whsec_`, followed by the signing key in Base64.
        secret: String,
    },
    /// A Slack channel.
    Slack {
        /// Its incoming webhook.
        url: String,
    },
    /// A PagerDuty service.
    PagerDuty {
        /// The endpoint of the Events API v2.
        url: String,
        /// The service's integration key.
        routing_key: String,
    },
    /// One instance of Alertmanager.
    Alertmanager {
        /// Its URL, with or without `/api/v2/alerts`.
        url: String,
    },
    /// A monitor that alerts when requests stop. It gets no incidents.
    Heartbeat {
        /// What to request.
        url: String,
    },
    /// Some mailboxes.
    Email(Mail),
    /// A channel of Microsoft Teams.
    Teams {
        /// The webhook of its workflow.
        url: String,
    },
    /// A Discord channel.
    Discord {
        /// Its webhook.
        url: String,
    },
    /// A space of Google Chat.
    GoogleChat {
        /// Its incoming webhook.
        url: String,
    },
}

impl Destination {
    /// Checks the URL and the secret, without using the network. The error contains neither.
    pub fn validate(&self) -> Result<(), String> {
        if let Destination::Email(mail) = self {
            return mail.validate();
        }
        address::parse(self.url())?;
        match self {
            Destination::Webhook { secret, .. } => webhook::signing_key(secret).map(drop),
            Destination::PagerDuty { routing_key, .. } => pagerduty::check_key(routing_key),
            _ => Ok(()),
        }
    }

    /// Returns the part of the URL that may be shown: the host, and the port unless it is the default.
    pub fn host(&self) -> String {
        Url::parse(self.url()).map(|url| url[Position::BeforeHost..Position::AfterPort].to_owned()).unwrap_or_default()
    }

    /// Returns how many notifications fit into one request; at least 1.
    pub fn batch_max(&self) -> usize {
        match self {
            // About 80 kB. Some web frameworks accept only 100 kB by default.
            Destination::Webhook { .. } => 75,
            Destination::Teams { .. }
            | Destination::Discord { .. }
            | Destination::GoogleChat { .. }
            | Destination::Slack { .. }
            | Destination::Alertmanager { .. } => 500,
            Destination::Email(_) | Destination::PagerDuty { .. } | Destination::Heartbeat { .. } => 1,
        }
    }

    /// Returns the least time from the start of one message to that of the next.
    pub fn interval_min(&self) -> Duration {
        match self {
            // These have no general limit. A server that has one responds with an error, after which the sender backs off.
            Destination::Webhook { .. } | Destination::Alertmanager { .. } | Destination::Email(_) => {
                Duration::from_millis(100)
            }
            // An integration key may get 120 events a minute.
            Destination::PagerDuty { .. } => Duration::from_millis(500),
            // This is the limit of Slack and Google Chat. One message has all pending pages, so no chat needs more.
            Destination::Teams { .. }
            | Destination::Discord { .. }
            | Destination::GoogleChat { .. }
            | Destination::Slack { .. }
            | Destination::Heartbeat { .. } => Duration::from_secs(1),
        }
    }

    /// Returns how often Alertmanager must get its open incidents again, or a heartbeat is due.
    pub fn repeat_interval(&self) -> Option<Duration> {
        matches!(self, Destination::Alertmanager { .. } | Destination::Heartbeat { .. })
            .then_some(Duration::from_secs(60))
    }

    /// Returns what a successful test does not prove.
    pub fn test_note(&self) -> Option<&'static str> {
        let note =
            "Teams accepts a message before its workflow runs, so check that the message has appeared in the channel";
        matches!(self, Destination::Teams { .. }).then_some(note)
    }

    pub(crate) fn url(&self) -> &str {
        match self {
            Destination::Webhook { url, .. }
            | Destination::Slack { url }
            | Destination::Teams { url }
            | Destination::Discord { url }
            | Destination::GoogleChat { url }
            | Destination::Email(Mail { url, .. })
            | Destination::PagerDuty { url, .. }
            | Destination::Alertmanager { url }
            | Destination::Heartbeat { url } => url,
        }
    }
}

impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Destination").field("host", &self.host()).finish_non_exhaustive()
    }
}
