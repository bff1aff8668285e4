//! The requests and the responses below `/v1/otlp`.

use crate::histograms::{HistogramPeriodView, HistogramSender, HistogramSwitch, RejectedPoints};
use hourmark_auth::Scope;
use hourmark_model::domain::{OtlpSettings, ROUTE_BYTES_MAX, Route, SamplingRate};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// Each span is compared with each pattern.
const PATTERNS_MAX: usize = 100;

/// Each resource of an export is compared with each of them.
const SAMPLING_RATES_MAX: usize = 1000;

/// Selects spans. In each pattern, `*` matches any text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SpanPatterns {
    /// Patterns for the whole route, with an optional method.
    #[schema(value_type = Vec<String>, example = json!(["/health*"]))]
    pub routes: BTreeSet<String>,
    /// Patterns for the start of the user agent. They are case-sensitive.
    #[schema(value_type = Vec<String>, example = json!(["kube-probe"]))]
    pub user_agents: BTreeSet<String>,
    /// Patterns for the whole target of a call, or for its RPC method as `SERVICE/METHOD`. Responses omit an empty list.
    #[schema(value_type = Vec<String>, example = json!(["shop.Stock/Watch"]))]
    // Older clients and nodes reject a field that they do not know.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub targets: BTreeSet<String>,
}

/// A change of the settings for OTLP. Whatever it omits stays as it is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct OtlpChange {
    /// The exclusions to add.
    pub exclude: SpanPatterns,
    /// The exclusions to remove, if they exist.
    pub include: SpanPatterns,
    /// The fraction of requests that have a span, from 0.0001 to 1, by app or by a prefix such as `shop-*`. Null removes a rate.
    pub sampling_rates: BTreeMap<String, Option<f64>>,
    /// The apps or prefixes to switch to their request histograms, or back.
    // Older nodes reject a field that they do not know.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub histograms: BTreeMap<String, HistogramSwitch>,
}

/// The cluster's settings for OTLP.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct OtlpResponse {
    /// The spans that are left out.
    pub exclude: SpanPatterns,
    /// The fraction of requests that have a span, by app or prefix.
    pub sampling_rates: BTreeMap<String, f64>,
    /// When which apps are counted from histograms, the oldest first. Present only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub histograms: Vec<HistogramPeriodView>,
    /// After a change, what may need attention, in English. Present only if there is anything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// After a change, the nodes that have not confirmed it yet.
    pub pending_nodes: Vec<u64>,
}

/// The services that have sent telemetry in the last 10 minutes, but have no events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MetricsOnlyResponse {
    /// The apps of those that have sent only metrics, sorted. At most 100 are listed.
    pub apps: Vec<String>,
    /// The same for those that have sent spans, none of which was a request.
    pub apps_with_spans: Vec<String>,
    /// Those of both lists that send request histograms, and the switched apps whose points are rejected or have no
    /// status. Present only if there are any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub histograms: BTreeMap<String, HistogramSender>,
    /// The switched apps of which any requests were discarded in that time, also if others count. Present only if there are any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub rejected: BTreeMap<String, RejectedPoints>,
}

impl OtlpChange {
    /// Returns the settings after all changes but those of `histograms`, or the name of an invalid field and the reason.
    pub fn applied_to(&self, current: &OtlpSettings) -> Result<OtlpSettings, (&'static str, String)> {
        let OtlpChange { exclude, include, .. } = self;
        Ok(OtlpSettings {
            excluded_routes: patterns(&current.excluded_routes - &include.routes, &exclude.routes)
                .map_err(|why| ("routes", why))?,
            excluded_user_agents: patterns(&current.excluded_user_agents - &include.user_agents, &exclude.user_agents)
                .map_err(|why| ("user_agents", why))?,
            excluded_targets: patterns(&current.excluded_targets - &include.targets, &exclude.targets)
                .map_err(|why| ("targets", why))?,
            sampling_rates: self.rates(current.sampling_rates.clone()).map_err(|why| ("sampling_rates", why))?,
            histograms: current.histograms.clone(),
        })
    }

    fn rates(&self, mut rates: BTreeMap<String, SamplingRate>) -> Result<BTreeMap<String, SamplingRate>, String> {
        for (apps, fraction) in &self.sampling_rates {
            Scope::parse(std::slice::from_ref(apps))?;
            let invalid = || format!("the rate of {apps:?} must be a fraction from {} to 1", SamplingRate::MIN);
            match fraction {
                Some(fraction) => rates.insert(apps.clone(), SamplingRate::new(*fraction).ok_or_else(invalid)?),
                None => rates.remove(apps),
            };
        }
        if rates.len() > SAMPLING_RATES_MAX {
            return Err(format!("a cluster can have at most {SAMPLING_RATES_MAX}: use prefixes, such as shop-*"));
        }
        Ok(rates)
    }
}

impl From<&OtlpSettings> for OtlpResponse {
    fn from(settings: &OtlpSettings) -> OtlpResponse {
        OtlpResponse {
            exclude: SpanPatterns {
                routes: settings.excluded_routes.clone(),
                user_agents: settings.excluded_user_agents.clone(),
                targets: settings.excluded_targets.clone(),
            },
            sampling_rates: settings
                .sampling_rates
                .iter()
                .map(|(apps, rate)| (apps.clone(), rate.fraction()))
                .collect(),
            histograms: settings.histograms.iter().map(HistogramPeriodView::from).collect(),
            warnings: Vec::new(),
            pending_nodes: Vec::new(),
        }
    }
}

fn patterns(mut kept: BTreeSet<String>, added: &BTreeSet<String>) -> Result<BTreeSet<String>, String> {
    for pattern in added {
        if !Route::is_valid(pattern) || pattern.trim() != pattern {
            return Err(format!(
                "a pattern must have 1 to {ROUTE_BYTES_MAX} bytes, without control characters or outer spaces"
            ));
        }
        if pattern.trim_matches('*').is_empty() {
            return Err(format!("{pattern:?} would exclude everything"));
        }
        kept.insert(pattern.clone());
    }
    if kept.len() > PATTERNS_MAX {
        return Err(format!("a cluster can exclude at most {PATTERNS_MAX}: use * to combine them"));
    }
    Ok(kept)
}
