//! Outgoing calls count exactly once, lead to the right app, and are in no statistic of requests.
//!
//! Source: docs/guides/calls.md.

use super::violation::Violation;
use crate::observe;
use serde_json::Value;
use std::collections::BTreeMap;

/// What has been acknowledged and not erased.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Traced {
    /// The number of requests of each app.
    pub requests: BTreeMap<String, u64>,
    /// The number of calls of each app to each target.
    pub calls: BTreeMap<(String, String), u64>,
}

/// Returns the host that leads to an app.
pub fn host_of(app: &str) -> String {
    format!("to-{app}.example")
}

/// Checks the responses of `/v1/top`, `/v1/apps` and `/v1/calls`.
///
/// `linked`: each caller and target, with [`observe::exemplar_drops`] before its first call, or `None` if any link may be missing. A target must be
/// resolved, unless a checkpoint has dropped its links since then.
pub fn calls_apart(
    expected: &Traced,
    linked: Option<&BTreeMap<(String, String), u64>>,
    [top, apps, calls]: [&Value; 3],
) -> Result<(), Violation> {
    let entries = |list: &Value| list.as_array().cloned().unwrap_or_default().into_iter();
    let text = |entry: &Value, field: &str| entry[field].as_str().unwrap_or_default().to_owned();
    let count = |entry: &Value| entry["count"].as_u64().unwrap_or_default();
    let found = Traced {
        requests: entries(&top["apps"]).map(|app| (text(&app, "app_id"), count(&app))).collect(),
        calls: entries(&calls["calls"])
            .map(|one| ((text(&one, "caller"), text(&one, "target")), count(&one)))
            .collect(),
    };
    let may_lack_links = |one: &Value| {
        linked.and_then(|linked| linked.get(&(text(one, "caller"), text(one, "target"))))
            != Some(&observe::exemplar_drops())
    };
    let is_right =
        |one: &Value| one["app_id"].as_str().map_or_else(|| may_lack_links(one), |app| one["target"] == host_of(app));
    let detail = if found != *expected {
        format!("the cluster has {found:?} instead of {expected:?}")
    } else if !entries(&apps["apps"]).map(|app| text(&app, "app_id")).eq(expected.requests.keys().cloned()) {
        format!("the apps are {apps}, but the requests are {:?}", expected.requests)
    } else if let Some(wrong) = entries(&calls["calls"]).find(|one| !is_right(one)) {
        format!("the target {} leads to {}", wrong["target"], wrong["app_ids"])
    } else {
        return Ok(());
    };
    Err(Violation::new("calls-apart", detail))
}
