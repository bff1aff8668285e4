//! The stored structs of a receiver, none of which may change, and their conversions.

use super::plain::{PLAIN, open};
use crate::row::Row;
use crate::state::{Apps, Failure, Policy, Receiver, Recipient};
use bytes::Bytes;
use hourmark_admin_api::{ReceiverKind, Severity};
use hourmark_model::domain::EventTime;
use hourmark_model::format::codec;
use hourmark_notify::Destination;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

const WITH_EXEMPLARS: u8 = 3;
const WITH_POLICY: u8 = 5;
const WITH_LISTS: u8 = 7;

#[derive(Serialize, Deserialize)]
struct ReceiverV1 {
    id: u64,
    recipient: RecipientV1,
    queue: Range<u64>,
    dropped: u64,
    last_delivery: Option<EventTime>,
    failure: Option<FailureV1>,
}

#[derive(Serialize, Deserialize)]
struct RecipientV1 {
    kind: ReceiverKind,
    host: String,
    destination: Option<Destination>,
    prefix: String,
    dashboard_url: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct FailureV1 {
    since: EventTime,
    message: String,
}

/// What version 3 appends. The default stands for a row of version 1.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct ReceiverV3 {
    wants_exemplars: bool,
}

/// What version 5 appends. The default stands for a row of an earlier version.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct ReceiverV5 {
    severity_min: Severity,
    reminder_ms: Option<u64>,
}

/// What version 7 appends. The default stands for a row of an earlier version.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct ReceiverV7 {
    /// Replaces the prefix, unless it is empty.
    apps: Vec<Apps>,
    ahead: BTreeMap<String, u64>,
}

type Parts = (ReceiverV1, ReceiverV3, ReceiverV5, ReceiverV7);

impl Row for Receiver {
    fn encode(&self) -> Bytes {
        let (v1, v3, v5, v7) = split(self.clone());
        if v7 != ReceiverV7::default() {
            codec::seal_value(WITH_LISTS, &(v1, v3, v5, v7))
        } else if v5 != ReceiverV5::default() {
            codec::seal_value(WITH_POLICY, &(v1, v3, v5))
        } else if v3 != ReceiverV3::default() {
            codec::seal_value(WITH_EXEMPLARS, &(v1, v3))
        } else {
            codec::seal_value(PLAIN, &v1)
        }
    }

    fn decode(bytes: &[u8]) -> Result<Receiver, codec::Error> {
        Ok(join(match bytes.first() {
            Some(&WITH_LISTS) => open(WITH_LISTS, bytes)?,
            Some(&WITH_POLICY) => {
                let (v1, v3, v5) = open(WITH_POLICY, bytes)?;
                (v1, v3, v5, ReceiverV7::default())
            }
            Some(&WITH_EXEMPLARS) => {
                let (v1, v3) = open(WITH_EXEMPLARS, bytes)?;
                (v1, v3, ReceiverV5::default(), ReceiverV7::default())
            }
            _ => (open(PLAIN, bytes)?, ReceiverV3::default(), ReceiverV5::default(), ReceiverV7::default()),
        }))
    }
}

fn split(receiver: Receiver) -> Parts {
    let Receiver { id, recipient, queue, ahead, dropped, last_delivery, failure } = receiver;
    let prefix = recipient.prefix().to_owned();
    let v7 = ReceiverV7 { apps: recipient.listed_apps().to_vec(), ahead };
    let Recipient { kind, host, destination, apps: _, dashboard_url, wants_exemplars, policy } = recipient;
    let Policy { severity_min, reminder_ms } = policy;
    let recipient = RecipientV1 { kind, host, destination, prefix, dashboard_url };
    let failure = failure.map(|Failure { since, message }| FailureV1 { since, message });
    let v1 = ReceiverV1 { id, recipient, queue, dropped, last_delivery, failure };
    (v1, ReceiverV3 { wants_exemplars }, ReceiverV5 { severity_min, reminder_ms }, v7)
}

fn join((v1, v3, v5, v7): Parts) -> Receiver {
    let ReceiverV1 { id, recipient, queue, dropped, last_delivery, failure } = v1;
    let RecipientV1 { kind, host, destination, prefix, dashboard_url } = recipient;
    let ReceiverV3 { wants_exemplars } = v3;
    let ReceiverV5 { severity_min, reminder_ms } = v5;
    let ReceiverV7 { apps, ahead } = v7;
    let apps = if apps.is_empty() { vec![Apps::with_prefix(&prefix)] } else { apps };
    let policy = Policy { severity_min, reminder_ms };
    let recipient = Recipient { kind, host, destination, apps, dashboard_url, wants_exemplars, policy };
    let failure = failure.map(|FailureV1 { since, message }| Failure { since, message });
    Receiver { id, recipient, queue, ahead, dropped, last_delivery, failure }
}
