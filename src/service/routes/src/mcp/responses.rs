//! The responses that the tools read: the API's own types where they can be deserialized, and otherwise their relevant fields.
//!
//! A field that the API always sends is required, even if it may be null. A renamed field is then an error, and no empty statement.

use hourmark_admin_api::{IncidentList, MetricsOnlyResponse, ObjectiveList};
use hourmark_query::attention::AttentionResponse;
use hourmark_query::calls::Calls;
use hourmark_query::exemplars::ExemplarView;
use hourmark_query::versions::Verdicts;
use hourmark_result_rows::{Comparison, Cut, Gap, Incomplete, Measured, Numbers, SelectedTime, Times, unflatten};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

/// The response of a route.
pub trait Response: DeserializeOwned {
    /// The route's path below `/v1/`.
    const PATH: &str;

    /// Returns what limits its meaning.
    fn context(&self) -> Context<'_>;
}

/// What limits the meaning of a response.
#[derive(Default)]
pub struct Context<'a> {
    pub range: Option<&'a Range>,
    /// All its statistics.
    pub rows: Vec<&'a Numbers>,
    /// Whether any of its other numbers come from histograms.
    pub from_buckets: bool,
    /// What it cannot show.
    pub gaps: &'a [Gap],
}

/// The time range of a response, and what the API says about it.
#[derive(Deserialize)]
pub struct Range {
    #[serde(flatten)]
    pub times: Times,
    pub cut: Option<Cut>,
    pub selected: Option<SelectedTime>,
    pub compared: Option<Times>,
    pub compared_incomplete: Option<Incomplete>,
    pub overflowed: Option<bool>,
    pub count_without_route: Option<u64>,
    pub count_without_label: Option<u64>,
    #[serde(default)]
    pub notices: Vec<String>,
    #[serde(default)]
    pub gaps: Vec<Gap>,
}

/// One JSON object as two types. [`Numbers`] cannot be read through `#[serde(flatten)]`.
pub struct Both<A, B>(pub A, pub B);

/// `/v1/apps`.
#[derive(Deserialize)]
pub struct AppList {
    pub apps: Vec<AppName>,
}

/// `/v1/summary`.
pub type Summary = Both<Measured, Changed<Range>>;

/// What has some statistics, and their change since an earlier range.
#[derive(Deserialize)]
pub struct Changed<T> {
    #[serde(flatten)]
    pub subject: T,
    pub change: Option<Comparison>,
}

/// `/v1/series`.
#[derive(Deserialize)]
pub struct Series {
    #[serde(flatten)]
    pub range: Range,
    pub points: Vec<Both<Measured, Times>>,
}

/// `/v1/top`. The parameter `group_by` decides which list it has.
#[derive(Deserialize)]
pub struct Top {
    #[serde(flatten)]
    pub range: Range,
    pub total: Option<Measured>,
    pub change: Option<Comparison>,
    pub apps: Vec<Ranked<AppName>>,
    pub app_count: u64,
    pub routes: Option<Vec<Ranked<RouteName>>>,
    pub route_count: Option<u64>,
    pub groups: Option<Vec<Ranked<GroupName>>>,
    pub group_count: Option<u64>,
}

/// A row of [`Top`].
pub type Ranked<Name> = Both<Measured, Changed<Name>>;

#[derive(Deserialize)]
pub struct AppName {
    pub app_id: String,
}

#[derive(Deserialize)]
pub struct RouteName {
    /// Absent if the request names the app.
    pub app_id: Option<String>,
    pub route: String,
}

#[derive(Deserialize)]
pub struct GroupName {
    /// Absent if the request names the app.
    pub app_id: Option<String>,
    pub value: String,
}

/// `/v1/deploys`.
#[derive(Deserialize)]
pub struct DeployList {
    #[serde(flatten)]
    pub range: Range,
    pub deploys: Vec<Deploy>,
    pub truncated: bool,
}

#[derive(Deserialize)]
pub struct Deploy {
    pub version: String,
    pub first_seen: String,
    #[serde(deserialize_with = "Option::deserialize")]
    pub previous: Option<String>,
}

/// `/v1/compare`.
#[derive(Deserialize)]
pub struct Versions {
    #[serde(flatten)]
    pub range: Range,
    pub total: Compared,
    pub routes: Vec<Both<Compared, RouteName>>,
}

/// The statistics of two versions.
#[derive(Deserialize)]
pub struct Compared {
    #[serde(deserialize_with = "Option::deserialize")]
    pub current: Option<Numbers>,
    #[serde(deserialize_with = "Option::deserialize")]
    pub baseline: Option<Numbers>,
    #[serde(deserialize_with = "Option::deserialize")]
    pub verdicts: Option<Verdicts>,
}

/// `/v1/calls`.
#[derive(Deserialize)]
pub struct CallList {
    #[serde(flatten)]
    pub range: Range,
    pub calls: Vec<Calls>,
    pub truncated: bool,
    pub enabled: bool,
    pub unattributed_share: Option<f64>,
}

/// `/v1/exemplars`.
#[derive(Deserialize)]
pub struct ExemplarList {
    #[serde(flatten)]
    pub range: Range,
    pub exemplars: Vec<ExemplarView>,
    pub truncated: bool,
    pub error_messages: bool,
}

/// `/v1/objectives` with a time range.
pub type Budgets = Both<ObjectiveList, Range>;

impl<'de, A: DeserializeOwned, B: DeserializeOwned> Deserialize<'de> for Both<A, B> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Both<A, B>, D::Error> {
        unflatten(deserializer).map(|(first, second)| Both(first, second))
    }
}

impl Range {
    fn with<'a>(&'a self, rows: impl IntoIterator<Item = &'a Numbers>) -> Context<'a> {
        Context { range: Some(self), rows: Vec::from_iter(rows), from_buckets: false, gaps: &self.gaps }
    }
}

impl<T> Both<Measured, Changed<T>> {
    fn rows(&self) -> impl Iterator<Item = &Numbers> {
        [&self.0.numbers].into_iter().chain(earlier(self.1.change.as_ref()))
    }
}

fn earlier(change: Option<&Comparison>) -> Option<&Numbers> {
    change.map(|change| &change.before.numbers)
}

impl Response for Summary {
    const PATH: &str = "summary";

    fn context(&self) -> Context<'_> {
        self.1.subject.with(self.rows())
    }
}

impl Response for Series {
    const PATH: &str = "series";

    fn context(&self) -> Context<'_> {
        self.range.with(self.points.iter().map(|Both(measured, _)| &measured.numbers))
    }
}

impl Response for Top {
    const PATH: &str = "top";

    fn context(&self) -> Context<'_> {
        let total = self.total.iter().map(|total| &total.numbers).chain(earlier(self.change.as_ref()));
        let apps = self.apps.iter().flat_map(Both::rows);
        let routes = self.routes.iter().flatten().flat_map(Both::rows);
        let groups = self.groups.iter().flatten().flat_map(Both::rows);
        self.range.with(total.chain(apps).chain(routes).chain(groups))
    }
}

impl Response for DeployList {
    const PATH: &str = "deploys";

    fn context(&self) -> Context<'_> {
        self.range.with([])
    }
}

impl Response for Versions {
    const PATH: &str = "compare";

    fn context(&self) -> Context<'_> {
        let all = self.routes.iter().map(|Both(compared, _)| compared).chain([&self.total]);
        self.range.with(all.flat_map(|compared| compared.current.iter().chain(&compared.baseline)))
    }
}

impl Response for CallList {
    const PATH: &str = "calls";

    fn context(&self) -> Context<'_> {
        let targets = self.calls.iter().map(|call| &call.measured.numbers);
        let operations = self.calls.iter().flat_map(|call| &call.operations.operations);
        self.range.with(targets.chain(operations.map(|operation| &operation.measured.numbers)))
    }
}

impl Response for ExemplarList {
    const PATH: &str = "exemplars";

    fn context(&self) -> Context<'_> {
        self.range.with([])
    }
}

impl Response for Budgets {
    const PATH: &str = "objectives";

    fn context(&self) -> Context<'_> {
        let Both(list, range) = self;
        let from_buckets = list.objectives.iter().any(|objective| {
            let of_apps = objective.budgets.iter().flatten().map(|app| &app.budget);
            of_apps.chain(&objective.budget).any(|budget| budget.from_buckets)
        });
        Context { from_buckets, ..range.with([]) }
    }
}

impl Response for MetricsOnlyResponse {
    const PATH: &str = "otlp/metrics-only";

    fn context(&self) -> Context<'_> {
        Context::default()
    }
}

impl Response for IncidentList {
    const PATH: &str = "incidents";

    fn context(&self) -> Context<'_> {
        Context {
            from_buckets: self.incidents.iter().any(|incident| incident.finding.from_buckets),
            gaps: &self.gaps,
            ..Context::default()
        }
    }
}

impl Response for AttentionResponse {
    const PATH: &str = "attention";

    fn context(&self) -> Context<'_> {
        let mut findings = self.problems().into_iter().map(|app| &app.finding).chain(&self.watching);
        Context { from_buckets: findings.any(|finding| finding.from_buckets), gaps: &self.gaps, ..Context::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_field_is_an_error_even_if_it_may_be_null() {
        let json = r#"{"from": "a", "to": "b", "truncated": false, "deploys": [{"version": "2", "first_seen": "a", "previous": null}]}"#;
        assert!(serde_json::from_str::<DeployList>(json).is_ok());
        for field in ["from", "truncated", "deploys", "version", "previous"] {
            let error = serde_json::from_str::<DeployList>(&json.replace(field, "renamed")).err().unwrap();
            assert!(error.to_string().contains(field), "{error}");
        }
    }
}
