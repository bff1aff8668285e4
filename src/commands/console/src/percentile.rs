//! Percentile names, as flags and column titles spell them.

/// Converts a percentile such as `p99.9` to its quantile.
pub fn parse_percentile(name: &str) -> Option<f64> {
    // Moves the decimal point in the text, because 99.9 / 100 is not the same double as 0.999.
    format!("{}e-2", name.strip_prefix('p')?).parse().ok()
}
