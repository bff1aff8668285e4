//! The two rows that contain an incident: its own record, and a notification in the outbox.

use super::frozen::{IncidentV2, IncidentV4, NotificationV1, TrackedV1};
use super::incident::StoredIncident;
use crate::row::{PLAIN, Row, open};
use crate::state::Tracked;
use bytes::Bytes;
use hourmark_detect::Incident;
use hourmark_model::format::codec;
use hourmark_notify::Notification;
use serde::Serialize;
use serde::de::DeserializeOwned;

const WITH_READINGS: u8 = 2;
const WITH_PAGING: u8 = 4;
const WITH_MISSED_EVENT: u8 = 6;

impl Row for Tracked {
    fn encode(&self) -> Bytes {
        let Tracked { incident, told, missed } = self.clone();
        let StoredIncident { v1, v2, v4 } = incident.into();
        let row = TrackedV1 { incident: v1, told };
        match missed {
            Some(event) => codec::seal_value(WITH_MISSED_EVENT, &(row, v2, v4, event)),
            None => encode_versions(&row, &v2, &v4),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Tracked, codec::Error> {
        let ((TrackedV1 { incident: v1, told }, v2, v4), missed) = match bytes.first() {
            Some(&WITH_MISSED_EVENT) => open(WITH_MISSED_EVENT, bytes).map(|(row, event)| (row, Some(event)))?,
            _ => (decode_versions(bytes)?, None),
        };
        Ok(Tracked { incident: StoredIncident { v1, v2, v4 }.into(), told, missed })
    }

    fn into_plain(mut self) -> Tracked {
        self.incident = plain(self.incident);
        self.missed = None;
        self
    }
}

impl Row for Notification {
    fn encode(&self) -> Bytes {
        // The example and the page are added just before each delivery.
        let Notification { event, incident, example: _, page: _ } = self.clone();
        let StoredIncident { v1, v2, v4 } = incident.into();
        encode_versions(&NotificationV1 { event, incident: v1 }, &v2, &v4)
    }

    fn decode(bytes: &[u8]) -> Result<Notification, codec::Error> {
        let (NotificationV1 { event, incident: v1 }, v2, v4) = decode_versions(bytes)?;
        Ok(Notification::new(event, StoredIncident { v1, v2, v4 }.into()))
    }

    fn into_plain(mut self) -> Notification {
        self.incident = plain(self.incident);
        self
    }
}

/// Encodes a row of version 1 with as many of the later parts of its incident as it needs.
fn encode_versions(row: &impl Serialize, v2: &IncidentV2, v4: &IncidentV4) -> Bytes {
    if *v4 != IncidentV4::default() {
        codec::seal_value(WITH_PAGING, &(row, v2, v4))
    } else if *v2 != IncidentV2::default() {
        codec::seal_value(WITH_READINGS, &(row, v2))
    } else {
        codec::seal_value(PLAIN, row)
    }
}

/// Decodes what [`encode_versions`] wrote. The parts that the version lacks have their defaults.
fn decode_versions<R: DeserializeOwned>(bytes: &[u8]) -> Result<(R, IncidentV2, IncidentV4), codec::Error> {
    match bytes.first() {
        Some(&WITH_PAGING) => open(WITH_PAGING, bytes),
        Some(&WITH_READINGS) => {
            let (row, v2) = open(WITH_READINGS, bytes)?;
            Ok((row, v2, IncidentV4::default()))
        }
        _ => Ok((open(PLAIN, bytes)?, IncidentV2::default(), IncidentV4::default())),
    }
}

/// Returns an incident as it would be read from a row of version 1.
fn plain(incident: Incident) -> Incident {
    let v1 = StoredIncident::from(incident).v1;
    StoredIncident { v1, v2: IncidentV2::default(), v4: IncidentV4::default() }.into()
}
