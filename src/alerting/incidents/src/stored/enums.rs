//! The stored form of the detector's enums. None of them may change, except that a new feature level may add a variant at the end.
//!
//! serde's remote derive numbers the variants and orders the fields as they stand here, and fails to compile if a live enum differs.

use hourmark_detect::{Criterion, Ending, Group, Limit, Notice, Problem, Reason, Sign, Symptom};
use hourmark_model::domain::{AppId, Label, Minute, ResponseTime, Route};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(remote = "Problem")]
pub enum ProblemV1 {
    Failing,
    Silent,
    Rejecting,
    Slower,
    Quieter,
    Burning,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Ending")]
pub enum EndingV1 {
    Recovered,
    Withdrawn,
    Dismissed,
    Expired,
    Superseded,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Criterion")]
pub enum CriterionV1 {
    Share {
        #[serde(with = "SymptomV1")]
        symptom: Symptom,
        usual: f64,
        tolerated: f64,
        found: f64,
    },
    Traffic {
        rate: f64,
        scale: Option<f64>,
        left: f64,
    },
    Budget {
        percent: f64,
        burn_rate: f64,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Symptom")]
enum SymptomV1 {
    Failed,
    Rejected,
    SlowerThan(ResponseTime),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Group")]
enum GroupV1 {
    Route(Route),
    Label(Label),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Notice")]
enum NoticeV2 {
    Partitions(Vec<u16>),
    Apps { names: Vec<AppId>, count: usize },
    Interrupted { until: Minute },
    Failing,
    MinutesOff,
    NoTelemetry { stopped: usize, steady: usize, names: Vec<AppId> },
    Unstable,
    DiskShort(Vec<String>),
    RunningOut(#[serde(with = "LimitV9")] Limit, Vec<String>),
    WritesRejected(Vec<String>),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Limit")]
enum LimitV9 {
    Disk,
    Certificate,
    Key,
    Producers,
    Apps,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Sign")]
enum SignV4 {
    Failing { share: f64, usual: Option<f64> },
    Slow { ms: f64, usual: Option<f64> },
    Hanging,
    Stopped,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Reason")]
pub enum ReasonV9 {
    Demand,
    Staging,
    Minor,
    Outage,
    Errors,
    Slowdown,
    Silence,
    LostTraffic,
    Budget,
}

// A remote type needs a wrapper to stand inside of an option or a tuple.

#[derive(Serialize, Deserialize)]
pub struct StoredGroup(#[serde(with = "GroupV1")] pub Group);

#[derive(PartialEq, Serialize, Deserialize)]
pub struct StoredNotice(#[serde(with = "NoticeV2")] pub Notice);

#[derive(PartialEq, Serialize, Deserialize)]
pub struct StoredSign(#[serde(with = "SignV4")] pub Sign);
