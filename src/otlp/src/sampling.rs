//! Reads the sampling threshold in a span's `tracestate`.
//!
//! Source: "TraceState: Probability Sampling", OpenTelemetry specification.

/// A threshold has 56 bits. Trailing zeros may be left out.
const DIGITS_MAX: usize = 14;
const RANGE: u64 = 1 << 56;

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
