//! The stored structs of an incident, by the version that has added them. None of them may change.
//!
//! Their fields mean the same as those of the live structs in `hourmark_detect`.

use super::enums::{CriterionV1, EndingV1, ProblemV1, ReasonV9, StoredGroup, StoredNotice, StoredSign};
use hourmark_detect::{Criterion, Ending, IncidentId, Place, Problem, Reason};
use hourmark_model::domain::{AppId, EventTime, LabelValue, Minute, Route};
use hourmark_notify::Event;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Serialize, Deserialize)]
pub struct TrackedV1 {
    pub incident: IncidentV1,
    pub told: BTreeSet<u64>,
}

#[derive(Serialize, Deserialize)]
pub struct NotificationV1 {
    pub event: Event,
    pub incident: IncidentV1,
}

#[derive(Serialize, Deserialize)]
pub struct IncidentV1 {
    pub id: IncidentId,
    pub opened: EventTime,
    pub finding: FindingV1,
    pub announced_excess: f64,
    pub closure: Option<ClosureV1>,
}

#[derive(Serialize, Deserialize)]
pub struct FindingV1 {
    pub app: AppId,
    #[serde(with = "ProblemV1")]
    pub problem: Problem,
    pub start: Minute,
    pub began_earlier: bool,
    pub scope: Option<StoredGroup>,
    #[serde(with = "CriterionV1")]
    pub criterion: Criterion,
    pub excess: f64,
    pub cause: Option<StoredGroup>,
    pub route: Option<Route>,
    pub on_all_routes: bool,
    pub deploy: Option<DeployV1>,
    pub of_route: bool,
    pub current: NumbersV1,
    pub usual: Option<NumbersV1>,
    pub span_minutes: f64,
}

#[derive(Serialize, Deserialize)]
pub struct ClosureV1 {
    pub end: Minute,
    pub closed: EventTime,
    #[serde(with = "EndingV1")]
    pub ending: Ending,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct DeployV1 {
    pub version: LabelValue,
    pub first_seen: Minute,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct NumbersV1 {
    pub count: u64,
    pub error_rate: Option<f64>,
    pub p95_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    pub rejection_rate: Option<f64>,
}

/// What version 2 appends. The default stands for a row of version 1.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentV2 {
    pub finding: FindingV2,
    pub remedy: Option<DeployV2>,
    pub kind: KindV2,
    pub part_of: Option<IncidentId>,
    pub scope_erased: Option<EventTime>,
    pub escalations: u32,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct FindingV2 {
    pub usual_median_ms: Option<f64>,
    pub latest: Option<ReadingV2>,
    pub peak: Option<ReadingV2>,
    /// Completes [`FindingV1::deploy`].
    pub is_deploy_rollback: bool,
}

/// The kind of a finding. With the default, the problem decides it.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct KindV2 {
    pub objective: Option<u32>,
    pub is_slow_burn: bool,
    pub notice: Option<StoredNotice>,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct DeployV2 {
    pub deploy: DeployV1,
    pub is_rollback: bool,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct ReadingV2 {
    pub degree: f64,
    pub numbers: NumbersV1,
    pub span_minutes: f64,
    pub median_ms: Option<f64>,
    pub is_given_up: bool,
    pub is_stale: bool,
}

/// What version 4 appends. The default stands for a row of an earlier version.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentV4 {
    pub origin: Option<OriginV4>,
    pub page: Option<IncidentId>,
    pub acknowledged: Option<AcknowledgementV4>,
    pub reminder: Option<u64>,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct OriginV4 {
    pub app: AppId,
    pub target: Option<Route>,
    pub via: Vec<AppId>,
    pub sign: Option<StoredSign>,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct AcknowledgementV4 {
    pub by: String,
    pub at: String,
}

/// What version 8 appends to an incident. The default stands for a row of an earlier version.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentV8 {
    pub origin: OriginV8,
    pub load: Option<LoadV8>,
    pub latest_status: Option<u16>,
    pub peak_status: Option<u16>,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct OriginV8 {
    /// Stands for the sign that version 4 does not know.
    pub has_stopped: bool,
    pub operation: Option<(Route, StoredSign)>,
    pub place: Option<Place>,
    pub is_shared: bool,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct LoadV8 {
    pub target: Option<Route>,
    pub callee: Option<AppId>,
    pub factor: f64,
    pub sender: Option<AppId>,
    /// The current and the usual number.
    pub repetition: Option<(f64, f64)>,
    pub operation: Option<Route>,
}

/// What version 8 appends to the record of an incident.
#[derive(Default, Serialize, Deserialize)]
pub struct TrackedV8 {
    pub missed: Option<Event>,
    pub notified: Vec<(EventTime, Event)>,
}

/// What version 9 appends. The default stands for a row of an earlier version.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentV9 {
    pub harm: Option<HarmV9>,
    pub announced_share: Option<f64>,
    pub critical_from: u32,
    pub acknowledged_scope: Vec<(u32, Option<usize>)>,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct HarmV9 {
    #[serde(with = "ReasonV9")]
    pub reason: Reason,
    pub floor: Option<f64>,
    pub is_relapse: bool,
}

/// What version 10 appends. The default stands for a row of an earlier version.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentV10 {
    /// The share of the cause, and that of the others.
    pub contrast: Option<(f64, f64)>,
}

/// What version 11 appends. The default stands for a row of an earlier version.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentV11 {
    pub recovering_since: Option<Minute>,
    pub earlier_excess: Option<f64>,
    pub from_buckets: bool,
}
