//! Sends incidents to webhooks, chats, email, PagerDuty and Alertmanager.
//!
//! A [`Sender`] makes one attempt. Its caller keeps the outbox, retries, and repeats. Each kind of receiver has a module of pure
//! functions that build its messages.

mod alertmanager;
mod chat;
mod destination;
mod discord;
mod email;
mod error;
mod example;
mod google_chat;
mod notification;
mod pagerduty;
mod sender;
mod slack;
mod teams;
#[cfg(test)]
mod tests;
mod webhook;

pub use alertmanager::ALERT_LIFETIME_MS;
pub use destination::Destination;
pub use email::{Mail, Refusal};
pub use error::SendError;
pub use example::Example;
pub use notification::{Event, Notification, Page};
pub use pagerduty::PAGERDUTY_URL;
pub use sender::Sender;
pub use webhook::new_secret;
