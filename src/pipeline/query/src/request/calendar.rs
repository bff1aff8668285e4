//! Shorter ways to write a time range: a date, one of its hours, or only what it is compared with.

use jiff::ToSpan as _;
use jiff::civil::Date;
use std::str::FromStr;

/// The value of `date`.
#[derive(Debug, Clone, Copy, Default)]
pub enum Day {
    /// The current date in the time zone of the query.
    #[default]
    Today,
    /// The date before that.
    Yesterday,
    /// A fixed date.
    On(Date),
}

/// The value of `hour`, from 0 to 23.
#[derive(Debug, Clone, Copy)]
pub struct HourOfDay(i8);

/// Returns the `last` that a person means by a value of `compare` without a range: a week is compared with the week before.
pub fn compared_length(compare: &str) -> &'static str {
    match compare {
        "day" => "24h",
        "week" => "7d",
        _ => "1h",
    }
}

impl Day {
    /// Returns `from` and `to` for the day or for one of its hours, as local times.
    pub fn ends(self, hour: Option<HourOfDay>, today: Date) -> [String; 2] {
        let date = match self {
            Day::Today => today,
            Day::Yesterday => today.saturating_sub(1.day()),
            Day::On(date) => date,
        };
        let (first, hours) = hour.map_or((0, 24), |hour| (hour.0, 1));
        let start = date.at(first, 0, 0, 0);
        [start, start.saturating_add(hours.hours())].map(|end| end.strftime("%FT%H").to_string())
    }
}

impl FromStr for Day {
    type Err = String;

    fn from_str(text: &str) -> Result<Day, String> {
        match (text, Date::strptime("%F", text)) {
            ("today", _) => Ok(Day::Today),
            ("yesterday", _) => Ok(Day::Yesterday),
            (_, Ok(date)) if date.year() >= 1970 => Ok(Day::On(date)),
            _ => Err(format!(
                "{text:?} is not a date such as 2026-11-22, today or yesterday (the year must be 1970 or later)"
            )),
        }
    }
}

impl FromStr for HourOfDay {
    type Err = String;

    fn from_str(text: &str) -> Result<HourOfDay, String> {
        let hour = text.strip_suffix(":00").unwrap_or(text).parse().ok().filter(|hour| (0..24).contains(hour));
        hour.map(HourOfDay).ok_or_else(|| format!("{text:?} is not an hour from 0 to 23"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_or_an_hour_ends_where_the_next_begins() {
        let ends = |day: &str, hour: &str| {
            day.parse::<Day>().unwrap().ends(hour.parse().ok(), Date::constant(2028, 3, 1)).join(" ")
        };
        assert_eq!(ends("2026-12-31", "23"), "2026-12-31T23 2027-01-01T00");
        assert_eq!(ends("yesterday", ""), "2028-02-29T00 2028-03-01T00");
        assert_eq!(ends("today", "07:00"), "2028-03-01T07 2028-03-01T08");
    }

    #[test]
    fn no_part_of_a_value_is_ignored() {
        for day in ["2026-11-22T20", "2026-02-30", "22-11-26", "11/22/2026"] {
            assert!(day.parse::<Day>().is_err(), "{day}");
        }
        for hour in ["24", "-1", "20:30", "8pm"] {
            assert!(hour.parse::<HourOfDay>().is_err(), "{hour}");
        }
    }
}
