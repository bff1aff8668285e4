//! Decides for how many requests a span stands. Pure: only the exports and the rules decide.
//!
//! A caller can choose the sampling rate that a span with a parent records, so that rate counts only up to the weight of a root. See
//! [`TrustedWeights`](hourmark_model::domain::TrustedWeights). The roots beside a span vouch for it as they do once the cluster knows them.

use crate::relatives::Body;
use crate::resource::Resource;
use crate::rules::Rules;
use crate::span::{Detail, Span};
use hourmark_model::domain::{ResponseTime, Weight, WeightLimit};
use hourmark_readers::sampling::adjusted_count;
use std::cell::OnceCell;

/// The weights of the spans in the exports of one write.
pub struct Weights<'b> {
    rules: &'b Rules,
    bodies: Vec<Body<'b>>,
    /// The highest limit of their roots. Finding it takes a pass, which is needed only for a weight that the rules do not trust.
    root_limit: OnceCell<Option<WeightLimit>>,
}

impl<'b> Weights<'b> {
    pub fn new(rules: &'b Rules, bodies: Vec<Body<'b>>) -> Weights<'b> {
        Weights { rules, bodies, root_limit: OnceCell::new() }
    }

    /// Returns the weight of a span; `None` if it claims to stand for several requests, and no root vouches for that.
    #[inline(always)]
    pub fn of(&self, resource: &Resource<'_>, span: &Span<'_>, duration: ResponseTime) -> Option<Weight> {
        let declared = resource.sampling_rate(self.rules).map(|rate| 1.0 / rate.fraction());
        let recorded = if span.trace_state.is_empty() { None } else { adjusted_count(span.trace_state) };
        // A fraction is rounded by the span's ID instead of its position, so that the weight does not depend on how spans are batched.
        let rounded = |count| Weight::rounded(count, span.span_number, span.time(), duration);
        match (self.rules.weights, recorded, declared) {
            (Some(true), Some(count), _) | (_, _, Some(count)) => Some(rounded(count)),
            (None, Some(count), None) => {
                let weight = rounded(count);
                (weight == Weight::ONE || span.parent_id.is_empty() || self.is_trusted(count, resource))
                    .then_some(weight)
            }
            _ => Some(Weight::ONE),
        }
    }

    fn is_trusted(&self, count: f64, resource: &Resource<'_>) -> bool {
        let needed = Some(WeightLimit::of(count));
        needed <= resource.weight_limit(self.rules) || needed <= *self.root_limit.get_or_init(|| self.find_root_limit())
    }

    fn find_root_limit(&self) -> Option<WeightLimit> {
        let mut highest = None;
        for body in &self.bodies {
            // Reading its requests reports a malformed body.
            let _ = body.for_each_span(Detail::Ids, &mut |_, span| {
                highest = highest.max(span.and_then(|span| root_limit(self.rules, span)));
            });
        }
        highest
    }
}

/// Returns the limit for which a span vouches, if it is a sampled root.
#[inline]
pub fn root_limit(rules: &Rules, span: &Span<'_>) -> Option<WeightLimit> {
    if span.trace_state.is_empty() || !span.parent_id.is_empty() || rules.weights == Some(false) {
        return None;
    }
    adjusted_count(span.trace_state).filter(|count| *count > 1.0).map(WeightLimit::of)
}
