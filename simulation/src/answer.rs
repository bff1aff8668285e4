//! Parses the numbers of hours and summaries out of JSON answers.

use serde_json::Value;
use std::collections::BTreeMap;

/// Nanoseconds in a millisecond.
const NS_PER_MS: u128 = 1_000_000;

/// The numbers of one hour.
#[derive(Debug, Clone, PartialEq)]
pub struct Hour {
    /// Hours since the Unix epoch.
    pub hour: u64,
    /// Events.
    pub count: u64,
    /// How often the stored rollup has changed.
    pub revision: u64,
    /// Events that arrived after the hour was sealed.
    pub late: u64,
    /// Sum, in ms.
    pub sum_ms: f64,
    /// Smallest, in ms.
    pub min_ms: f64,
    /// Largest, in ms.
    pub max_ms: f64,
    /// The bound of a quantile's relative error.
    pub relative_accuracy: f64,
    /// Quantiles and their values in ms.
    pub quantiles: Vec<(f64, f64)>,
}

/// The answer to a question for a summary: many hours merged into one.
#[derive(Debug, Clone, PartialEq)]
pub struct Summary {
    /// How many hours have events.
    pub hours: u64,
    /// The numbers of all hours together, as if they were one hour.
    pub whole: Hour,
}

impl Summary {
    /// Parses a summary.
    pub fn read(answer: &Value) -> Result<Summary, String> {
        let hours = answer["hours"].as_u64().ok_or_else(|| format!("the response has no valid hours: {answer}"))?;
        Ok(Summary { hours, whole: Hour::read_summary(answer)? })
    }
}

/// The answer to a question over all apps, each in the form of an hour.
#[derive(Debug, Clone, PartialEq)]
pub struct Top {
    /// The apps.
    pub apps: BTreeMap<String, Hour>,
}

impl Top {
    /// Parses the apps of a ranking by count, and checks that it is one.
    pub fn read(answer: &Value) -> Result<Top, String> {
        let rows = answer["apps"].as_array().ok_or_else(|| format!("the response has no valid apps: {answer}"))?;
        let read = |row: &Value| {
            Ok((row["app_id"].as_str().unwrap_or_default().to_owned(), Hour::read_from(row, &answer["from"], 0)?))
        };
        let apps: BTreeMap<_, _> = rows.iter().map(read).collect::<Result<_, String>>()?;
        let is_ranked = apps.len() == rows.len() && rows.iter().rev().is_sorted_by_key(|row| row["count"].as_u64());
        let count: u64 = apps.values().map(|app| app.count).sum();
        let is_whole = answer["app_count"] == rows.len() && answer["total"]["count"].as_u64().unwrap_or(0) == count;
        if is_ranked && is_whole {
            Ok(Top { apps })
        } else {
            Err(format!("the ranking is incomplete or out of order: {answer}"))
        }
    }
}

impl Hour {
    /// Parses one hour.
    pub fn read(answer: &Value) -> Result<Hour, String> {
        let revision =
            answer["revision"].as_u64().ok_or_else(|| format!("the response has no valid revision: {answer}"))?;
        Hour::read_from(answer, &answer["hour"], revision)
    }

    /// Parses a summary into the form of an hour: the first hour of its range stands for all.
    pub fn read_summary(answer: &Value) -> Result<Hour, String> {
        Hour::read_from(answer, &answer["from"], 0)
    }

    fn read_from(answer: &Value, hour: &Value, revision: u64) -> Result<Hour, String> {
        let strange = |name: &str| format!("the response has no valid {name}: {answer}");
        let number = |name: &str| answer[name].as_f64().ok_or_else(|| strange(name));
        let whole = |name: &str| answer[name].as_u64().ok_or_else(|| strange(name));
        let quantiles = answer["quantiles"].as_array().ok_or_else(|| strange("quantiles"))?;
        let quantiles =
            quantiles.iter().map(|quantile| Some((quantile["q"].as_f64()?, quantile["value_ms"].as_f64()?)));
        Ok(Hour {
            hour: hour.as_str().and_then(hour_of_text).ok_or_else(|| strange("hour"))?,
            count: whole("count")?,
            revision,
            late: whole("late")?,
            sum_ms: number("sum_ms")?,
            min_ms: number("min_ms")?,
            max_ms: number("max_ms")?,
            relative_accuracy: number("relative_accuracy")?,
            quantiles: quantiles.collect::<Option<_>>().ok_or_else(|| strange("quantile values"))?,
        })
    }

    /// The sum in whole ns: exact up to `2^53` ns.
    pub fn sum_ns(&self) -> u128 {
        (self.sum_ms * 1e6).round() as u128
    }
}

/// Converts nanoseconds to the nearest double in milliseconds.
pub fn ms(ns: u128) -> f64 {
    format!("{}.{:06}", ns / NS_PER_MS, ns % NS_PER_MS).parse().expect("digits, a point and digits are a number")
}

/// Formats hours since the epoch, like `2026-11-22T20`. Simulated time stays within one month.
pub fn hour_text(hour: u64) -> String {
    let since_month = hour.saturating_sub(crate::schedule::MONTH_MS / 3_600_000);
    format!("2026-11-{:02}T{:02}", since_month / 24 + 1, since_month % 24)
}

/// Parses the hour of a time such as `2026-11-22T20:17:00Z`.
pub fn hour_of_text(text: &str) -> Option<u64> {
    let (day, hour) = (text.strip_prefix("2026-11-")?.get(..2)?, text.get(11..13)?);
    Some(
        crate::schedule::MONTH_MS / 3_600_000
            + (day.parse::<u64>().ok()?.checked_sub(1)?) * 24
            + hour.parse::<u64>().ok()?,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_have_one_text() {
        let hour = crate::schedule::BEGAN_MS / 3_600_000;
        assert_eq!(hour_text(hour), "2026-11-22T20");
        assert_eq!(hour_of_text("2026-11-22T20:00:00Z"), Some(hour));
        assert_eq!(hour_of_text("2026-12-22T20:00:00Z"), None);
    }

    #[test]
    fn nanoseconds_are_the_nearest_double() {
        assert_eq!(ms(12_750_000), 12.75);
        assert_eq!(ms(812_003_000), 812.003);
    }
}
