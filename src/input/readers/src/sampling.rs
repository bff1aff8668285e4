//! Reads the sampling threshold in a span's `tracestate`.
//!
//! Any caller of a service can choose it. [`TrustedWeights`](hourmark_model::domain::TrustedWeights) says when it counts.
//!
//! Source: "TraceState: Probability Sampling", OpenTelemetry specification.

use hourmark_model::domain::{EventTime, ResponseTime, Weight, WeightLimit};

/// A threshold has 56 bits. Trailing zeros may be left out.
const DIGITS_MAX: usize = 14;
const RANGE: u64 = 1 << 56;

/// What a span says about the requests that it stands for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sampled {
    pub weight: Weight,
    /// The limit that a root must vouch for.
    pub limit: WeightLimit,
}

/// Returns `None` if the `tracestate` of a span does not say that it stands for more than one request.
///
/// A fraction is rounded by the span's ID instead of its position, so that the weight does not depend on how spans are batched.
#[inline]
pub(crate) fn read(trace_state: &str, span_id: u64, time: EventTime, response_time: ResponseTime) -> Option<Sampled> {
    if trace_state.is_empty() {
        return None;
    }
    let count = adjusted_count(trace_state).filter(|count| *count > 1.0)?;
    Some(Sampled { weight: Weight::rounded(count, span_id, time, response_time), limit: WeightLimit::of(count) })
}

/// Returns how many requests the span stands for, or `None` if it has no valid threshold. For example, `ot=th:c` means 4.
pub fn adjusted_count(trace_state: &str) -> Option<f64> {
    let values = trace_state.split(',').find_map(|member| member.trim_ascii().strip_prefix("ot="))?;
    let digits = values.split(';').find_map(|value| value.strip_prefix("th:"))?;
    if digits.len() > DIGITS_MAX || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    let threshold = u64::from_str_radix(digits, 16).ok()? << (4 * (DIGITS_MAX - digits.len()));
    Some(RANGE as f64 / (RANGE - threshold) as f64)
}
