//! The two rows that contain an incident: its own record, and a notification in the outbox.

use super::frozen::{
    IncidentV2, IncidentV4, IncidentV8, IncidentV9, IncidentV10, IncidentV11, NotificationV1, TrackedV1, TrackedV8,
};
use super::incident::StoredIncident;
use super::plain::{PLAIN, open};
use crate::row::Row;
use crate::state::Tracked;
use bytes::Bytes;
use hourmark_model::format::codec;
use hourmark_notify::Notification;
use serde::Serialize;
use serde::de::DeserializeOwned;

const WITH_READINGS: u8 = 2;
const WITH_PAGING: u8 = 4;
const WITH_MISSED_EVENT: u8 = 6;
const WITH_CAUSES: u8 = 8;
const WITH_HARM: u8 = 9;
const WITH_CONTRAST: u8 = 10;
const WITH_RECOVERY: u8 = 11;
const WITH_ACTIONS: u8 = 12;

impl Row for Tracked {
    fn encode(&self) -> Bytes {
        let Tracked { incident, told, missed, notified, actions } = self.clone();
        if !actions.is_empty() {
            let earlier = Tracked { incident, told, missed, notified, actions: Vec::new() };
            return codec::seal_value(WITH_ACTIONS, &(earlier.encode(), actions));
        }
        let StoredIncident { v1, v2, v4, v8, v9, v10, v11 } = incident.into();
        let row = TrackedV1 { incident: v1, told };
        match missed {
            _ if v11 != IncidentV11::default() => {
                codec::seal_value(WITH_RECOVERY, &(row, v2, v4, v8, TrackedV8 { missed, notified }, v9, v10, v11))
            }
            _ if v10 != IncidentV10::default() => {
                codec::seal_value(WITH_CONTRAST, &(row, v2, v4, v8, TrackedV8 { missed, notified }, v9, v10))
            }
            _ if v9 != IncidentV9::default() => {
                codec::seal_value(WITH_HARM, &(row, v2, v4, v8, TrackedV8 { missed, notified }, v9))
            }
            _ if v8 != IncidentV8::default() || !notified.is_empty() => {
                codec::seal_value(WITH_CAUSES, &(row, v2, v4, v8, TrackedV8 { missed, notified }))
            }
            Some(event) => codec::seal_value(WITH_MISSED_EVENT, &(row, v2, v4, event)),
            None => encode_versions(&row, &v2, &v4),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Tracked, codec::Error> {
        if bytes.first() == Some(&WITH_ACTIONS) {
            let (earlier, actions): (Bytes, _) = open(WITH_ACTIONS, bytes)?;
            return Ok(Tracked { actions, ..Tracked::decode(&earlier)? });
        }
        let mut v10 = IncidentV10::default();
        let mut v11 = IncidentV11::default();
        let (earlier, v9) = match bytes.first() {
            Some(&WITH_RECOVERY) => {
                let earlier;
                (earlier, v10, v11) = open(WITH_RECOVERY, bytes)?;
                earlier
            }
            Some(&WITH_CONTRAST) => {
                let earlier;
                (earlier, v10) = open(WITH_CONTRAST, bytes)?;
                earlier
            }
            Some(&WITH_HARM) => open(WITH_HARM, bytes)?,
            Some(&WITH_CAUSES) => (open(WITH_CAUSES, bytes)?, IncidentV9::default()),
            Some(&WITH_MISSED_EVENT) => {
                let (row, event) = open(WITH_MISSED_EVENT, bytes)?;
                (
                    (row, IncidentV8::default(), TrackedV8 { missed: Some(event), notified: Vec::new() }),
                    IncidentV9::default(),
                )
            }
            _ => ((decode_versions(bytes)?, IncidentV8::default(), TrackedV8::default()), IncidentV9::default()),
        };
        let ((TrackedV1 { incident: v1, told }, v2, v4), v8, TrackedV8 { missed, notified }) = earlier;
        let incident = StoredIncident { v1, v2, v4, v8, v9, v10, v11 }.into();
        Ok(Tracked { incident, told, missed, notified, actions: Vec::new() })
    }
}

impl Row for Notification {
    fn encode(&self) -> Bytes {
        // The example and the page are added just before each delivery.
        let Notification { event, incident, example: _, page: _ } = self.clone();
        let StoredIncident { v1, v2, v4, v8, v9, v10, v11 } = incident.into();
        let row = NotificationV1 { event, incident: v1 };
        if v11 != IncidentV11::default() {
            codec::seal_value(WITH_RECOVERY, &(row, v2, v4, v8, v9, v10, v11))
        } else if v10 != IncidentV10::default() {
            codec::seal_value(WITH_CONTRAST, &(row, v2, v4, v8, v9, v10))
        } else if v9 != IncidentV9::default() {
            codec::seal_value(WITH_HARM, &(row, v2, v4, v8, v9))
        } else if v8 == IncidentV8::default() {
            encode_versions(&row, &v2, &v4)
        } else {
            codec::seal_value(WITH_CAUSES, &(row, v2, v4, v8))
        }
    }

    fn decode(bytes: &[u8]) -> Result<Notification, codec::Error> {
        let mut v10 = IncidentV10::default();
        let mut v11 = IncidentV11::default();
        let (((NotificationV1 { event, incident: v1 }, v2, v4), v8), v9) = match bytes.first() {
            Some(&WITH_RECOVERY) => {
                let earlier;
                (earlier, v10, v11) = open(WITH_RECOVERY, bytes)?;
                earlier
            }
            Some(&WITH_CONTRAST) => {
                let earlier;
                (earlier, v10) = open(WITH_CONTRAST, bytes)?;
                earlier
            }
            Some(&WITH_HARM) => open(WITH_HARM, bytes)?,
            Some(&WITH_CAUSES) => (open(WITH_CAUSES, bytes)?, IncidentV9::default()),
            _ => ((decode_versions(bytes)?, IncidentV8::default()), IncidentV9::default()),
        };
        Ok(Notification::new(event, StoredIncident { v1, v2, v4, v8, v9, v10, v11 }.into()))
    }
}

/// Encodes a row of version 1 with as many of the parts up to version 4 as it needs.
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
