//! The bytes of a row: a version, a checksum, and postcard.
//!
//! A row has the lowest version that can store it:
//!
//! | version | feature level | content |
//! |---|---|---|
//! | 1 | 10 | the row |
//! | 2 | 11 | version 1, and the [`Extension`] of its incident |
//! | 3 | 14 | a receiver, and whether it wants exemplars |
//! | 4 | 16 | version 2, and [`Paging`] |
//! | 5 | 17 | version 3, and the receiver's policy |

use bytes::Bytes;
use hourmark_detect::{Acknowledgement, Deploy, Incident, IncidentId, Notice, Origin, Reading};
use hourmark_model::domain::EventTime;
use hourmark_model::format::codec;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::mem::swap;

const LAYOUT: &str = "incident record";
const PLAIN: u8 = 1;
const EXTENDED: u8 = 2;
const WITH_EXEMPLARS: u8 = 3;
const WITH_PAGING: u8 = 4;
const WITH_POLICY: u8 = 5;

/// What a table stores.
pub trait Row: Clone + PartialEq + Serialize + DeserializeOwned {
    /// Returns its incident, if it has one.
    fn incident_mut(&mut self) -> Option<&mut Incident> {
        None
    }

    fn encode(&self) -> Bytes {
        let mut row = self.clone();
        let paging = Paging::default().exchange(&mut row);
        match Extension::default().exchange(&mut row) {
            extension if paging != Paging::default() => codec::seal_value(WITH_PAGING, &(self, extension, paging)),
            extension if extension == Extension::default() => codec::seal_value(PLAIN, self),
            extension => codec::seal_value(EXTENDED, &(self, extension)),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self, codec::Error> {
        if bytes.first() == Some(&WITH_PAGING) {
            let (mut row, extension, paging): (Self, Extension, Paging) =
                codec::open(LAYOUT, WITH_PAGING, bytes)?.last_value()?;
            extension.exchange(&mut row);
            paging.exchange(&mut row);
            return Ok(row);
        }
        if bytes.first() != Some(&EXTENDED) {
            return codec::open(LAYOUT, PLAIN, bytes)?.last_value();
        }
        let (mut row, extension): (Self, Extension) = codec::open(LAYOUT, EXTENDED, bytes)?.last_value()?;
        extension.exchange(&mut row);
        Ok(row)
    }

    /// Removes what version 1 cannot store.
    fn make_plain(&mut self) {
        Extension::default().exchange(self);
    }
}

/// Encodes a receiver with the options that serde skips in it.
pub fn encode_receiver<P: Default + PartialEq + Serialize>(
    row: &impl Serialize,
    wants_exemplars: bool,
    policy: &P,
) -> Bytes {
    if *policy != P::default() {
        codec::seal_value(WITH_POLICY, &(row, wants_exemplars, policy))
    } else if wants_exemplars {
        codec::seal_value(WITH_EXEMPLARS, &(row, wants_exemplars))
    } else {
        codec::seal_value(PLAIN, row)
    }
}

pub fn decode_receiver<R: DeserializeOwned, P: Default + DeserializeOwned>(
    bytes: &[u8],
) -> Result<(R, bool, P), codec::Error> {
    let (row, wants_exemplars) = match bytes.first() {
        Some(&WITH_POLICY) => return codec::open(LAYOUT, WITH_POLICY, bytes)?.last_value(),
        Some(&WITH_EXEMPLARS) => codec::open(LAYOUT, WITH_EXEMPLARS, bytes)?.last_value()?,
        _ => (codec::open(LAYOUT, PLAIN, bytes)?.last_value()?, false),
    };
    Ok((row, wants_exemplars, P::default()))
}

/// The fields of an incident that version 4 has added.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Paging {
    origin: Option<Origin>,
    page: Option<IncidentId>,
    acknowledged: Option<Acknowledgement>,
    reminder: Option<u64>,
}

impl Paging {
    /// Works like [`Extension::exchange`].
    fn exchange(mut self, row: &mut impl Row) -> Paging {
        let Some(incident) = row.incident_mut() else { return self };
        swap(&mut self.origin, &mut incident.finding.origin);
        swap(&mut self.page, &mut incident.page);
        swap(&mut self.acknowledged, &mut incident.acknowledged);
        swap(&mut self.reminder, &mut incident.reminder);
        self
    }
}

/// The fields of an incident that version 2 has added.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Extension {
    usual_median_ms: Option<f64>,
    latest: Option<Reading>,
    peak: Option<Reading>,
    is_deploy_rollback: bool,
    /// With whether it is a rollback.
    remedy: Option<(Deploy, bool)>,
    objective: Option<u32>,
    is_slow_burn: bool,
    notice: Option<Notice>,
    part_of: Option<IncidentId>,
    scope_erased: Option<EventTime>,
    escalations: u32,
}

impl Extension {
    /// Moves its fields into a row, and returns those that the row had. One function for both directions cannot forget a field in one.
    fn exchange(mut self, row: &mut impl Row) -> Extension {
        let Some(incident) = row.incident_mut() else { return self };
        let finding = &mut incident.finding;
        swap(&mut self.usual_median_ms, &mut finding.usual_median_ms);
        swap(&mut self.latest, &mut finding.latest);
        swap(&mut self.peak, &mut finding.peak);
        swap(&mut self.objective, &mut finding.objective);
        swap(&mut self.is_slow_burn, &mut finding.is_slow_burn);
        swap(&mut self.notice, &mut finding.notice);
        swap(&mut self.part_of, &mut incident.part_of);
        swap(&mut self.scope_erased, &mut incident.scope_erased);
        swap(&mut self.escalations, &mut incident.escalations);
        if let Some(deploy) = &mut finding.deploy {
            swap(&mut self.is_deploy_rollback, &mut deploy.is_rollback);
        }
        let mut remedy = self.remedy.map(|(deploy, is_rollback)| Deploy { is_rollback, ..deploy });
        swap(&mut remedy, &mut incident.remedy);
        Extension { remedy: remedy.map(|deploy| (deploy.clone(), deploy.is_rollback)), ..self }
    }
}
