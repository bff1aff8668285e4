//! Formats the times of results in a time zone. Does no I/O.

use hourmark_model::domain::{EventTime, Resolution};
use hourmark_model::zone::Zone;
use hourmark_result_rows::{Cut, Incomplete, IncompleteReason, SelectedTime, Times, Wording};
use jiff::civil::Date;
use jiff::{Timestamp, ToSpan as _, ZonedDateTime};

/// What a row is of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
#[allow(missing_docs, reason = "clap would print doc comments of the variants in --help")]
pub enum Step {
    #[value(name = "1m")]
    Minute,
    #[value(name = "5m")]
    FiveMinutes,
    #[value(name = "15m")]
    Quarter,
    #[value(alias = "1h")]
    Hour,
    #[value(alias = "1d")]
    Day,
    Week,
    Month,
    Total,
}

impl Step {
    /// Its value in flags and parameters.
    pub fn name(self) -> &'static str {
        match self {
            Step::Minute => "1m",
            Step::FiveMinutes => "5m",
            Step::Quarter => "15m",
            Step::Hour => "hour",
            Step::Day => "day",
            Step::Week => "week",
            Step::Month => "month",
            Step::Total => "total",
        }
    }

    /// The word for one step in a table.
    pub fn noun(self) -> &'static str {
        match self {
            Step::Minute => "minute",
            Step::FiveMinutes => "5-minute window",
            Step::Quarter => "15-minute window",
            _ => self.name(),
        }
    }

    /// The field of the JSON output that lists the steps.
    pub fn json_field(self) -> String {
        match self {
            Step::FiveMinutes => "five_minutes".to_owned(),
            Step::Quarter => "quarters".to_owned(),
            _ => format!("{}s", self.noun()),
        }
    }
}

/// Shows times in a zone.
pub struct Clock(Zone);

impl Clock {
    /// That of a zone, or of UTC.
    pub fn new(zone: Option<Zone>) -> Clock {
        Clock(zone.unwrap_or_else(Zone::utc))
    }

    /// The name of its zone.
    pub fn zone(&self) -> &Zone {
        &self.0
    }

    /// Parses a time of a response. Nodes send only valid times.
    pub fn at(&self, time: &str) -> ZonedDateTime {
        time.parse::<Timestamp>().unwrap_or_default().to_zoned_datetime(self.0.rules.clone())
    }

    /// `2026-11-22 20:00`; with the zone's short name if clocks show that twice.
    pub fn minute(&self, time: &str) -> String {
        let time = self.at(time);
        let is_twice = self.0.rules.to_ambiguous_zoned_datetime(time.datetime()).is_ambiguous();
        time.strftime(if is_twice { "%F %R %Z" } else { "%F %R" }).to_string()
    }

    /// A range, without the ends that stand for all time.
    pub fn range(&self, times: &Times) -> String {
        let is_first = self.at(&times.from).timestamp() == Timestamp::UNIX_EPOCH;
        let is_last = self.at(&times.to).timestamp().as_millisecond() >= EventTime::end().0.cast_signed();
        let (from, to) = (self.minute(&times.from), self.minute(&times.to));
        match (is_first, is_last) {
            (true, true) => "at any time".to_owned(),
            (true, false) => format!("before {to} {}", self.0),
            (false, true) => format!("since {from} {}", self.0),
            (false, false) => format!("from {from} to {} {}", to.trim_start_matches(&from[..11]), self.0),
        }
    }

    /// Says how a range was rounded to whole windows.
    pub fn rounding(&self, cut @ Cut { asked: requested, answered: covered, .. }: &Cut) -> String {
        let is_same = |one: &str, other: &str| self.at(one) == self.at(other);
        let step = match cut.window {
            Resolution::Minute => Step::Minute,
            Resolution::FiveMinutes => Step::FiveMinutes,
            Resolution::Quarter => Step::Quarter,
            Resolution::Hour => Step::Hour,
        };
        let window = step.noun();
        if is_same(&requested.from, &covered.from) && is_same(&requested.to, &covered.to) {
            format!("where minutes are not stored, a step starts with the first {window} after midnight in {}", self.0)
        } else if self.place(&covered.from, step) > self.place(&requested.from, step) + 1 {
            format!("earlier hours have no minutes, so the result is {}", self.range(covered))
        } else {
            format!("range rounded to whole {window}s, {}", self.range(covered))
        }
    }

    /// The first day of the day, week or month that a time is in.
    fn first_day(&self, time: &str, step: Step) -> Date {
        let day = self.at(time).date();
        match step {
            Step::Week => day.saturating_sub(i64::from(day.weekday().to_monday_zero_offset()).days()),
            Step::Month => day.first_of_month(),
            _ => day,
        }
    }

    /// When the step begins that an hour begins in, and when that ends which it ends in, as `from` and `to` take them.
    pub fn around(&self, hour: &str, step: Step) -> (String, String) {
        let into_hour = i32::from(self.at(hour).minute());
        let after = |minutes: i32| self.at(hour).saturating_add(minutes.minutes()).timestamp().to_string();
        let length = match step {
            Step::Day => 1.day(),
            Step::Week => 1.week(),
            Step::Month => 1.month(),
            Step::Hour if into_hour > 0 => return (after(-into_hour), after(120 - into_hour)),
            _ => return (after(0), after(60)),
        };
        (self.first_day(hour, step).to_string(), self.first_day(&after(59), step).saturating_add(length).to_string())
    }

    /// The name of a step. Days that are not 24 hours long say so, and so do weeks and months that the range has only some of.
    /// A step that its name would misstate has its bounds instead.
    pub fn label(&self, from: &str, to: Option<&str>, step: Step) -> String {
        let (start, day) = (self.at(from), self.first_day(from, step));
        let hours = to.map_or(0.0, |to| start.duration_until(&self.at(to)).as_secs_f64() / 3600.0);
        let is_misstated = |to: &&str| match step {
            Step::Hour => hours != 1.0,
            Step::Day | Step::Week | Step::Month => start.minute() != 0 || self.at(to).minute() != 0,
            _ => false,
        };
        if let Some(to) = to.filter(is_misstated) {
            let (from, to) = (self.minute(from), self.minute(to));
            // The end omits the year, and a date that it shares, because a table cuts longer names.
            return format!("{from} to {}", to.strip_prefix(&from[..11]).unwrap_or(&to[5..]));
        }
        let (name, days) = match step {
            Step::Day if hours == 24.0 => return day.strftime("%a %F").to_string(),
            Step::Day => return format!("{} ({hours} h)", day.strftime("%a %F")),
            Step::Week => (day.strftime("%a %F").to_string(), 7),
            Step::Month => (day.strftime("%Y-%m").to_string(), day.days_in_month()),
            _ => return self.minute(from),
        };
        let is_whole = (hours - f64::from(days) * 24.0).abs() <= 1.0;
        if is_whole { name } else { format!("{name} ({:.1} d)", hours / 24.0) }
    }

    /// A number for the step that a time is in, one more than that of the step before.
    pub fn place(&self, time: &str, step: Step) -> i64 {
        let (second, day) = (self.at(time).timestamp().as_second(), self.first_day(time, step));
        let days = Date::ZERO.duration_until(day).as_hours() / 24;
        match step {
            Step::Minute => second / 60,
            Step::FiveMinutes => second / 300,
            Step::Quarter => second / 900,
            Step::Hour | Step::Total => second / 3600,
            Step::Day => days,
            Step::Week => days / 7,
            Step::Month => i64::from(day.year()) * 12 + i64::from(day.month()),
        }
    }
}

impl Wording for Clock {
    fn cut(&self, cut: &Cut) -> Option<String> {
        Some(self.rounding(cut))
    }

    /// The title of a result names the selected hours.
    fn selected(&self, _: &SelectedTime) -> Option<String> {
        None
    }

    fn incomplete(&self, Incomplete { reason, data_from }: &Incomplete) -> String {
        let why = match reason {
            IncompleteReason::FirstData => "the data begins at",
            IncompleteReason::Retention => "the retention removes data before",
        };
        format!("the earlier period is incomplete, because {why} {} {}", self.minute(data_from), self.zone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paris() -> Clock {
        Clock::new("Europe/Paris".parse().ok())
    }

    #[test]
    fn steps_are_named_by_the_clocks_of_the_zone() {
        let label = |from: &str, to: &str, step| {
            paris().label(&format!("2026-{from}:00:00Z"), Some(&format!("2026-{to}:00:00Z")), step)
        };
        assert_eq!(label("03-28T23", "03-29T22", Step::Day), "Sun 2026-03-29 (23 h)");
        assert_eq!(label("10-24T22", "10-25T23", Step::Day), "Sun 2026-10-25 (25 h)");
        assert_eq!(label("10-25T23", "10-26T23", Step::Day), "Mon 2026-10-26");
        assert_eq!(label("10-25T00", "10-25T01", Step::Hour), "2026-10-25 02:00 CEST");
        assert_eq!(label("10-25T01", "10-25T02", Step::Hour), "2026-10-25 02:00 CET");
        assert_eq!(label("10-18T22", "10-25T23", Step::Week), "Mon 2026-10-19");
        assert_eq!(label("10-29T23", "10-31T23", Step::Month), "2026-10 (2.0 d)");
        let india = Clock::new("Asia/Kolkata".parse().ok());
        let label = |to, step| india.label("2026-10-25T19:00:00Z", Some(to), step);
        assert_eq!(label("2026-10-26T19:00:00Z", Step::Day), "2026-10-26 00:30 to 10-27 00:30");
        assert_eq!(label("2026-10-25T19:30:00Z", Step::Hour), "2026-10-26 00:30 to 01:00");
    }

    #[test]
    fn steps_that_follow_each_other_have_places_that_do() {
        let apart = |step| paris().place("2026-10-31T23:00:00Z", step) - paris().place("2026-10-24T22:00:00Z", step);
        assert_eq!([Step::Quarter, Step::Hour, Step::Day, Step::Week, Step::Month].map(apart), [676, 169, 7, 1, 1]);
        assert_eq!([Step::Minute, Step::FiveMinutes].map(apart), [10_140, 2028]);
    }

    #[test]
    fn a_cut_names_its_window_or_the_missing_minutes() {
        let note = |requested: &str, window| {
            let times =
                |from: &str| Times { from: format!("2026-11-22T{from}Z"), to: "2026-11-22T21:00:00Z".to_owned() };
            Clock::new(None).rounding(&Cut { asked: times(requested), answered: times("20:00:00"), window })
        };
        let range = "from 2026-11-22 20:00 to 21:00 UTC";
        assert_eq!(note("19:59:30", Resolution::Minute), format!("range rounded to whole minutes, {range}"));
        assert_eq!(
            note("19:56:00", Resolution::FiveMinutes),
            format!("range rounded to whole 5-minute windows, {range}")
        );
        assert_eq!(
            note("19:30:00", Resolution::Minute),
            format!("earlier hours have no minutes, so the result is {range}")
        );
    }

    #[test]
    fn an_incomplete_period_is_explained_in_the_time_zone_of_the_query() {
        let found = Incomplete { reason: IncompleteReason::FirstData, data_from: "2026-11-22T18:07:00Z".to_owned() };
        assert_eq!(
            paris().incomplete(&found),
            "the earlier period is incomplete, because the data begins at 2026-11-22 19:07 Europe/Paris"
        );
    }

    #[test]
    fn a_range_says_no_more_than_it_must() {
        let range =
            |from: &str, to: &str| paris().range(&Times { from: format!("{from}:00:00Z"), to: format!("{to}:00:00Z") });
        assert_eq!(range("2026-11-22T19", "2026-11-22T21"), "from 2026-11-22 20:00 to 22:00 Europe/Paris");
        assert_eq!(range("2026-11-22T19", "2262-01-01T00"), "since 2026-11-22 20:00 Europe/Paris");
        assert_eq!(range("1970-01-01T00", "2262-01-01T00"), "at any time");
    }
}
