//! The path of each response that the tools read, and what limits its meaning.

use hourmark_admin_api::ObjectiveList;
use hourmark_attention::{AttentionResponse, IncidentList};
use hourmark_query::calls::CallsResponse;
use hourmark_query::deploys::DeploysResponse;
use hourmark_query::exemplars::ExemplarsResponse;
use hourmark_query::pair::CompareResponse;
use hourmark_query::response::SummaryResponse;
use hourmark_query::response::overview::{SeriesResponse, TopResponse};
use hourmark_result_rows::{Caveats, Comparison, Measured, Numbers, Times};
use serde::de::DeserializeOwned;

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
    pub times: Option<Times>,
    pub caveats: Caveats,
    /// All its statistics.
    pub rows: Vec<&'a Numbers>,
    /// The statistics that have each request of its time range once.
    pub totals: Vec<&'a Numbers>,
    /// Whether any of its other numbers come from histograms.
    pub from_buckets: bool,
    /// Whether some requests count as `(other)`.
    pub overflowed: bool,
    /// The requests that are only in the total of a ranking, and what they lack.
    pub ungrouped: Option<(u64, &'static str)>,
    /// Advice about the routes of a ranking.
    pub notice: Option<&'a str>,
}

impl Context<'_> {
    fn of(times: &Times, caveats: &Caveats) -> Self {
        Context { times: Some(times.clone()), caveats: caveats.clone(), ..Context::default() }
    }
}

fn with_earlier<'a>(now: &'a Measured, change: Option<&'a Comparison>) -> impl Iterator<Item = &'a Numbers> {
    [&now.numbers].into_iter().chain(change.map(|change| &change.before.numbers))
}

impl Response for SummaryResponse {
    const PATH: &str = "summary";

    fn context(&self) -> Context<'_> {
        Context {
            rows: with_earlier(&self.measured, self.change.as_ref()).collect(),
            totals: vec![&self.measured.numbers],
            overflowed: self.overflowed == Some(true),
            ..Context::of(&Times { from: self.from.clone(), to: self.to.clone() }, &self.caveats)
        }
    }
}

impl Response for SeriesResponse {
    const PATH: &str = "series";

    /// The caller adds the rows when it has parsed the points.
    fn context(&self) -> Context<'_> {
        Context { overflowed: self.overflowed == Some(true), ..Context::of(&self.times, &self.caveats) }
    }
}

impl Response for TopResponse {
    const PATH: &str = "top";

    fn context(&self) -> Context<'_> {
        let total = self.total.iter().map(|total| (total, &self.change));
        let apps = self.apps.iter().map(|app| (&app.measured, &app.change));
        let routes = self.routes.iter().flatten().map(|route| (&route.measured, &route.change));
        let groups = self.groups.iter().flatten().map(|group| (&group.measured, &group.change));
        let rows = total.chain(apps).chain(routes).chain(groups);
        Context {
            rows: rows.flat_map(|(now, change)| with_earlier(now, change.as_ref())).collect(),
            totals: self.total.iter().map(|total| &total.numbers).collect(),
            overflowed: self.overflowed == Some(true),
            ungrouped: self
                .count_without_route
                .zip(Some("a route"))
                .or(self.count_without_label.zip(Some("this label"))),
            notice: self.notices.iter().flatten().next().map(String::as_str),
            ..Context::of(&self.times, &self.caveats)
        }
    }
}

impl Response for DeploysResponse {
    const PATH: &str = "deploys";

    fn context(&self) -> Context<'_> {
        Context::of(&self.times, &self.caveats)
    }
}

impl Response for CompareResponse {
    const PATH: &str = "compare";

    fn context(&self) -> Context<'_> {
        let all = self.routes.iter().map(|route| &route.versions).chain([&self.total]);
        let sides = all.flat_map(|versions| versions.current.iter().chain(&versions.baseline));
        Context {
            rows: sides.map(|side| &side.numbers).collect(),
            totals: self.total.current.iter().chain(&self.total.baseline).map(|side| &side.numbers).collect(),
            overflowed: self.overflowed,
            ..Context::of(&self.times, &self.caveats)
        }
    }
}

impl Response for CallsResponse {
    const PATH: &str = "calls";

    fn context(&self) -> Context<'_> {
        let targets = self.calls.iter().map(|call| &call.measured.numbers);
        let operations = self.calls.iter().flat_map(|call| &call.operations.operations);
        let totals = targets.clone().collect();
        let rows = targets.chain(operations.map(|operation| &operation.measured.numbers)).collect();
        Context { rows, totals, ..Context::of(&self.times, &self.caveats) }
    }
}

impl Response for ExemplarsResponse {
    const PATH: &str = "exemplars";

    fn context(&self) -> Context<'_> {
        Context::of(&self.times, &self.caveats)
    }
}

impl Response for ObjectiveList {
    const PATH: &str = "objectives";

    fn context(&self) -> Context<'_> {
        let from_buckets = self.objectives.iter().any(|objective| {
            let of_apps = objective.budgets.iter().flatten().map(|app| &app.budget);
            of_apps.chain(&objective.budget).any(|budget| budget.from_buckets)
        });
        let times = self.from.clone().zip(self.to.clone()).map(|(from, to)| Times { from, to });
        Context { times, caveats: self.caveats.clone(), from_buckets, ..Context::default() }
    }
}

impl Response for IncidentList {
    const PATH: &str = "incidents";

    fn context(&self) -> Context<'_> {
        let from_buckets = self.incidents.iter().any(|incident| incident.finding.from_buckets);
        Context { caveats: self.caveats.clone(), from_buckets, ..Context::default() }
    }
}

impl Response for AttentionResponse {
    const PATH: &str = "attention";

    fn context(&self) -> Context<'_> {
        let mut findings = self.problems().into_iter().map(|app| &app.finding).chain(&self.watching);
        let from_buckets = findings.any(|finding| finding.from_buckets);
        Context { caveats: self.caveats.clone(), from_buckets, ..Context::default() }
    }
}
