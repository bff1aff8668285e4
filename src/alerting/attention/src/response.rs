//! The JSON response of `/v1/attention`.

use hourmark_detect::{Acknowledgement, CRITICAL, FindingView, Notice, Numbers, Unchecked};
use hourmark_query::response::AsOf;
use hourmark_query::response::body::{Csv, Tabular};
use hourmark_result_rows::{Caveats, Cell, Milliseconds, Row, Value, with_reference};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The apps that need attention.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AttentionResponse {
    /// The time that the list describes, in UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:20:31Z")]
    pub at: String,
    /// True if the list comes from the latest round of checks, and otherwise absent. `at` is then up to a minute ago.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub latest_round: bool,
    /// The number of apps that were checked.
    pub app_count: u64,
    /// The number of apps that need attention, including those beyond `limit`.
    pub flagged_count: u64,
    /// Whether several apps are silent and no selected app has recent events. The cause is then usually a shared sender
    /// or the network.
    pub all_silent: bool,
    /// One entry for each app, the most severe first. Entries with one origin follow each other, beginning with that app.
    pub apps: Vec<AttentionApp>,
    /// The further open incidents of these apps and the open notices, critical ones first, up to 1,000. If no app could be checked, all
    /// open incidents are here. Present only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<AttentionApp>,
    /// The significant rises of failed, rejected or slow requests that have not lasted long enough to be a problem, the worst first. Their
    /// apps are not in `apps`, and nobody is notified. Present only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub watching: Vec<FindingView>,
    /// The apps that could not be checked. Present only if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unchecked: Option<UncheckedApps>,
    /// Why no app could be checked, and what to do. Present if the cluster has no minutes for this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unavailable: Option<String>,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// A problem of an app.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AttentionApp {
    /// The problem.
    #[serde(flatten)]
    pub finding: FindingView,
    /// The ID of its incident. Null if the cluster had not recorded one at that time.
    pub id: Option<String>,
    /// Present if someone has taken the incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub acknowledged: Option<Acknowledgement>,
    /// True if a mute keeps receivers from hearing of its incident, and otherwise absent. A past list does not know mutes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub muted: bool,
    /// When the numbers were measured, in UTC. Absent if they are those of the incident's record, which follows only large changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub measured_at: Option<String>,
    /// `critical` or `warning`. Present only if the problem has an incident. A past list has the highest severity that the incident has
    /// reached, also after that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "critical")]
    pub severity: Option<String>,
    /// The kind of a notice about Hourmark itself, as in an incident. Present only for a notice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub notice: Option<String>,
}

/// The apps that could not be checked. Their open incidents are listed with their last known numbers.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct UncheckedApps {
    /// The partitions that did not respond. None of their apps was checked.
    pub partitions: Vec<u16>,
    /// Up to 1,000 apps that have recent events without minutes, or whose lost requests could hide a problem.
    pub apps: Vec<String>,
    /// The same in English. The wording may change.
    pub detail: String,
}

impl AttentionResponse {
    /// Returns `apps` and `others` in the order in which people should read them.
    pub fn problems(&self) -> Vec<&AttentionApp> {
        let mut all = Vec::from_iter(self.apps.iter().chain(&self.others));
        all.sort_by_key(|entry| entry.urgency());
        all
    }
}

impl AttentionApp {
    /// Returns a key by which critical incidents come first, and those whose symptom has ended last.
    pub(super) fn urgency(&self) -> (bool, bool) {
        (self.finding.recovering_since.is_some(), self.severity.as_deref() != Some(CRITICAL))
    }
}

impl UncheckedApps {
    pub(super) fn of(unchecked: &Unchecked) -> Option<UncheckedApps> {
        let details: Vec<String> = Notice::of(unchecked).iter().map(Notice::to_string).collect();
        (!details.is_empty()).then(|| UncheckedApps {
            partitions: unchecked.partitions.keys().copied().collect(),
            apps: unchecked.apps.iter().take(super::APPS_MAX).map(ToString::to_string).collect(),
            detail: details.join("; "),
        })
    }
}

impl Tabular for AttentionResponse {
    fn to_csv(&self) -> Csv {
        let keys = "app_id,problem,since,began_earlier,route,of_route";
        Csv::of(
            &self.apps,
            &[
                keys,
                "count,error_rate,p95_ms",
                "usual_count,usual_error_rate,usual_p95_ms",
                "cause_label,cause_value,id,summary",
            ],
        )
    }
}

impl Row for AttentionApp {
    fn cells(&self) -> Vec<Cell<'_>> {
        let finding = &self.finding;
        let keys = vec![
            Cell::new("app_id", Value::text(&finding.app_id)),
            Cell::new("problem", Value::text(finding.problem.as_str())),
            Cell::new("since", Value::TimeText(&finding.since)),
            Cell::new("began_earlier", Value::text(finding.began_earlier.to_string())),
            Cell::nullable("route", finding.route.as_deref(), Value::text),
            Cell::new("of_route", Value::text(finding.of_route.to_string())),
        ];
        let explanation = vec![
            Cell::nullable("cause_label", finding.cause.as_ref().map(|cause| cause.label.as_str()), Value::text),
            Cell::nullable("cause_value", finding.cause.as_ref().map(|cause| cause.value.as_str()), Value::text),
            Cell::nullable("id", self.id.as_deref(), Value::text),
            Cell::new("summary", Value::text(&finding.summary)),
        ];
        [keys, with_reference(cells(finding.current), "usual_", finding.usual.map(cells)), explanation].concat()
    }
}

fn cells(numbers: Numbers) -> Vec<Cell<'static>> {
    vec![
        Cell::new("count", Value::Count(numbers.count)),
        Cell::nullable("error_rate", numbers.error_rate, Value::Ratio),
        Cell::nullable("p95_ms", numbers.p95_ms, |ms| Value::Ms(Milliseconds::Near(ms))),
    ]
}
