//! The parsers and formatters of the durations and sizes among the settings. An error says how to write a valid value.

use hourmark_admin_api::{FOREVER, parse_retention};
use hourmark_model::domain::{
    EventRetention, MinuteRetention, format_bytes, format_duration, parse_bytes, parse_duration,
};
use std::time::Duration;

/// The amount with which nothing is kept.
pub const OFF: &str = "off";

pub fn retention_text(hours: Option<u32>) -> String {
    hours.map_or(FOREVER.to_owned(), hours_text)
}

pub fn minute_hours(text: &str) -> Result<u32, String> {
    if text == OFF {
        return Ok(0);
    }
    parse_retention(text).ok().flatten().filter(|hours| *hours <= MinuteRetention::HOURS_MAX).ok_or_else(|| {
        let advice = format!("use whole hours or days up to {}, or {OFF}", hours_text(MinuteRetention::HOURS_MAX));
        format!("{text:?} is not a valid retention for minutes: {advice}")
    })
}

pub fn minute_hours_text(hours: u32) -> String {
    if hours == 0 { OFF.to_owned() } else { hours_text(hours) }
}

pub fn event_period(text: &str) -> Result<Duration, String> {
    if text == OFF {
        return Ok(Duration::ZERO);
    }
    parse_duration(text)
        .filter(|period| (Duration::from_secs(1)..=EventRetention::PERIOD_MAX).contains(period))
        .ok_or_else(|| {
            let advice = format!("use a duration from 1s to {}, or {OFF}", format_duration(EventRetention::PERIOD_MAX));
            format!("{text:?} is not a valid retention for events: {advice}")
        })
}

pub fn event_period_text(period: Duration) -> String {
    if period.is_zero() { OFF.to_owned() } else { format_duration(period) }
}

pub fn size(text: &str) -> Result<u64, String> {
    let bytes = parse_bytes(text).filter(|bytes| *bytes > 0).map(|bytes| bytes as u64);
    bytes.ok_or_else(|| format!("{text:?} is not a valid size: use a size above zero, such as 500MiB or 2GiB"))
}

pub fn size_or_off(text: &str) -> Result<u64, String> {
    if text == OFF { Ok(0) } else { size(text) }
}

pub fn size_text(bytes: u64) -> String {
    if bytes == 0 { OFF.to_owned() } else { format_bytes(usize::try_from(bytes).unwrap_or(usize::MAX)) }
}

fn hours_text(hours: u32) -> String {
    format_duration(Duration::from_hours(hours.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retention_is_whole_hours_and_is_never_rounded() {
        for (text, expected) in [("36h", 36), ("90d", 2160), ("2w", 336), ("1.5d", 36), ("2days", 48), ("1d 12h", 36)] {
            assert_eq!(parse_retention(text), Ok(Some(expected)), "{text}");
        }
        for text in ["1.5h", "0.5h", "1.01d", "0", "0h", "60m", "3600s", "1h60m", "3M", "1y"] {
            assert!(parse_retention(text).is_err(), "{text}");
        }
    }

    #[test]
    fn minutes_are_off_or_kept_within_bounds() {
        assert_eq!(["off", "1h", "31d"].map(minute_hours), [Ok(0), Ok(1), Ok(744)]);
        for text in ["0h", "90m", "745h", "forever", ""] {
            assert!(minute_hours(text).is_err(), "{text}");
        }
        assert_eq!(["2GiB", "0", "much"].map(|text| size(text).ok()), [Some(2 << 30), None, None]);
    }
}
