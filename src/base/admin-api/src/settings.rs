//! The requests and responses of `/v1/settings`. The command line uses the same types.

use crate::erasures::EraseResponse;
use hourmark_model::domain::{Tier, Window};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The `minute_retention` of a cluster that keeps no minutes.
pub const OFF: &str = "off";

/// The settings that can change while a cluster runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// How long an hour is kept after it ends: a whole number of hours or days, or `forever`.
    #[schema(example = "400d")]
    pub retention: String,
    /// The retention for apps whose names start with a prefix. If several prefixes match, the longest one wins.
    /// It is required even if it is empty, so that a request cannot delete these rules by accident.
    #[schema(example = json!({"staging-": "7d"}))]
    pub retention_by_prefix: BTreeMap<String, String>,
    /// The time resolution. With `15m`, hours that get their first event after the change also have 15-minute windows.
    /// If a request omits this field, the resolution stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub window: Option<Window>,
    /// How long an hour keeps its minutes after it ends: a whole number of hours or days up to `31d`, or `off`. The
    /// default is `8d`. If a request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "8d")]
    pub minute_retention: Option<String>,
    /// The disk space that minutes may use on each node. When they exceed it, the oldest minutes are deleted, but never
    /// those of a partition's newest two hours. The default is `2GiB`.
    /// If a request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "2GiB")]
    pub minute_disk_max: Option<String>,
    /// How long a UTC day keeps the values of the label `instance` after it ends: a whole number of hours or days, or `forever`.
    /// They are then merged into `(other)`. The default is `90d`. If a request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "90d")]
    pub instance_retention: Option<String>,
    /// Whether a new event with the label `environment` counts for the app `ENVIRONMENT/APP`. The default is false. An existing Kafka
    /// source adopts the value with `POST /v1/sources/{name}/resume`. If a request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub split_environments: Option<bool>,
    /// Whether the error messages of new events are stored. The default is true, but false in a cluster that was upgraded from
    /// 0.2.0. If a request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub error_messages: Option<bool>,
    /// The disk space that exemplars may use on each node, or `off`, which deletes all of them. The default is `1GiB`. If a request
    /// omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "1GiB")]
    pub exemplar_disk_max: Option<String>,
    /// Whether outgoing calls are stored. The default is true in a new cluster, and false in an upgraded one. If a request omits this
    /// field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub calls: Option<bool>,
    /// How long events are kept after their arrival, for `GET /v1/events`: a duration up to `31d`, or `off`, which is the default and
    /// deletes all of them. If a request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "24h")]
    pub event_retention: Option<String>,
    /// The disk space that these events may use on each node. When they exceed it, the oldest are deleted. The default is `4GiB`. If a
    /// request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "4GiB")]
    pub event_disk_max: Option<String>,
    /// Whether new incidents are critical by the harm that they do, instead of by their kind. The default is true in a new cluster, and
    /// false in one that was upgraded from 0.4.0. If a request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub severity_by_harm: Option<bool>,
    /// Whether the incidents of an environment can page (`production`) or not (`staging`), by the value of the label `environment`. The
    /// tier of any other environment is guessed from its name. If a request omits this field, the value stays unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = json!({"sandbox": "staging"}))]
    pub environments: Option<BTreeMap<String, Tier>>,
    /// The number of times that the settings have changed. A request with an outdated revision is rejected.
    pub revision: Option<u64>,
}

/// The new settings, and the data that expired because of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SettingsChange {
    /// The new settings.
    pub settings: Settings,
    /// The data that the new settings erased, or would erase in a dry run.
    pub expired: EraseResponse,
}
