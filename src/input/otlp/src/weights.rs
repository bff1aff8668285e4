//! Decides for how many requests a span stands. Pure: only the export and the rules decide, so all nodes and all attempts agree.
//!
//! A caller can choose the sampling rate that a span with a parent records. That rate therefore counts only if the export shows that the
//! sender's own sampler drops as many of the app's traces: the app takes part in a trace whose root records such a rate.

use crate::relatives::Body;
use crate::resource::Resource;
use crate::span::{Detail, Span};
use hourmark_model::domain::{ResponseTime, Weight};
use hourmark_readers::sampling::adjusted_count;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// The weights of the spans of one export.
pub struct Weights<'b> {
    body: Body<'b>,
    /// The highest count that a root vouches for in each app. Finding them takes a pass, which only sampled exports need.
    counts_max: OnceCell<BTreeMap<String, f64>>,
}

impl<'b> Weights<'b> {
    pub fn new(body: Body<'b>) -> Weights<'b> {
        Weights { body, counts_max: OnceCell::new() }
    }

    /// Returns the weight of a span; `None` if it records a rate that is not trusted, and the sender should decide whether it counts.
    #[inline(always)]
    pub fn of(&self, resource: &Resource<'_>, span: &Span<'_>, duration: ResponseTime) -> Option<Weight> {
        let rules = self.body.rules;
        let declared = resource.sampling_rate(rules).map(|rate| 1.0 / rate.fraction());
        let recorded = if span.trace_state.is_empty() { None } else { adjusted_count(span.trace_state) };
        let count = match (rules.weights, recorded, declared) {
            (Some(true), Some(count), _) | (_, _, Some(count)) => count,
            (None, Some(count), None) if count > 1.0 => self.is_trusted(count, resource, span).then_some(count)?,
            _ => return Some(Weight::ONE),
        };
        // A fraction is rounded by the span's ID instead of its position, so that the weight does not depend on how spans are batched.
        Some(Weight::rounded(count, span.span_number, span.time(), duration))
    }

    fn is_trusted(&self, count: f64, resource: &Resource<'_>, span: &Span<'_>) -> bool {
        span.parent_id.is_empty()
            || self.counts_max.get_or_init(|| counts_max(self.body)).get(&resource.app).is_some_and(|max| count <= *max)
    }
}

fn counts_max(body: Body<'_>) -> BTreeMap<String, f64> {
    let mut roots = BTreeMap::new();
    let mut traces_by_app: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    // An earlier pass has rejected a malformed body.
    let _ = body.for_each_span(Detail::Ids, &mut |resource, span| {
        let Some(span) = span.filter(|span| !span.trace_id.is_empty()) else { return };
        let Some(count) = adjusted_count(span.trace_state) else { return };
        let trace = BuildHasherDefault::<DefaultHasher>::default().hash_one(span.trace_id);
        if span.parent_id.is_empty() {
            roots.insert(trace, count);
        }
        if let Some(traces) = traces_by_app.get_mut(&resource.app) {
            traces.push(trace);
        } else {
            traces_by_app.insert(resource.app.clone(), vec![trace]);
        }
    });
    let highest = |traces: &[u64]| traces.iter().filter_map(|trace| roots.get(trace).copied()).fold(1.0, f64::max);
    traces_by_app.into_iter().map(|(app, traces)| (app, highest(&traces))).collect()
}
