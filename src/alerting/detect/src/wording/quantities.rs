//! Writes times, durations and shares as people read them.

use crate::records::incident::Finding;
use hourmark_model::domain::{MINUTES, Minute};

pub fn start_of(finding: &Finding) -> String {
    format!("{}{}", if finding.began_earlier { "before " } else { "" }, time_of_day(finding.start))
}

pub fn span(start: Minute, end: Minute) -> String {
    let minutes = end.0.saturating_sub(start.0);
    let hours = f64::from(minutes) / f64::from(MINUTES);
    match minutes {
        0 | 1 => "a minute".to_owned(),
        _ if hours < 2.0 => format!("{minutes} minutes"),
        _ if hours < 48.0 => format!("{} hours", rounded(hours)),
        _ => format!("{} days", rounded(hours / 24.0)),
    }
}

pub fn duration(ms: f64) -> String {
    if rounded(ms) < 1000.0 { format!("{} ms", rounded(ms)) } else { format!("{} s", rounded(ms / 1000.0)) }
}

pub fn time_of_day(minute: Minute) -> String {
    format!("{:02}:{:02}", minute.0 / MINUTES % 24, minute.place())
}

/// Returns a text such as `18:00 to 19:30`. From a length of one day on, both times have their dates.
pub fn interval(start: Minute, end: Minute) -> String {
    let needs_dates = end.0.saturating_sub(start.0) >= 24 * MINUTES;
    let written = |minute: Minute| match minute.to_string().split_once('T') {
        Some((date, _)) if needs_dates => format!("{date} {}", time_of_day(minute)),
        _ => time_of_day(minute),
    };
    format!("{} to {}", written(start), written(end))
}

pub fn percent(share: f64) -> String {
    format!("{}%", rounded(share * 100.0))
}

/// Rounds to about two significant digits, but not beyond a whole number.
pub fn rounded(value: f64) -> f64 {
    let scale = if value < 1.0 {
        100.0
    } else if value < 10.0 {
        10.0
    } else {
        1.0
    };
    (value * scale).round() / scale
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_interval_of_days_has_dates() {
        assert_eq!(interval(Minute(1080), Minute(1500)), "18:00 to 01:00");
        assert_eq!(interval(Minute(1080), Minute(1080 + 14 * 1440)), "1970-01-01 18:00 to 1970-01-15 18:00");
    }
}
