//! Hours of the day and days of the week, on the clocks of a time zone.
//!
//! A minute is selected if both its local hour and its local day are. So `22-6` on `fri` is the first six and the last two hours of Friday.

use crate::domain::{MINUTES, Minute};
use crate::zone::Zone;
use jiff::Timestamp;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

const DAY_HOURS: u32 = 24;
const DAY_NAMES: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
const WEEK_DAYS: u32 = DAY_NAMES.len() as u32;

/// 1970-01-01 was a Thursday.
const EPOCH_WEEKDAY: i64 = 3;

/// Some hours of some days of each week.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    /// The hours of each selected day.
    pub hours: Hours,
    /// The days.
    pub days: Days,
    /// Whose clocks show them.
    pub zone: Zone,
}

/// Hours of the day, written as `9-17`, `22-6` or `9-12,13-17`. The end of a range is exclusive. Bit 0 is the hour after midnight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hours(u32);

/// Days of the week, written as `mon-fri` or `sat,sun`. The end of a range is inclusive. Bit 0 is Monday.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Days(u32);

impl Schedule {
    /// Returns a schedule with all hours or all days if only the other is given, and `None` if neither is.
    pub fn new(hours: Option<Hours>, days: Option<Days>, zone: Zone) -> Option<Schedule> {
        (hours.is_some() || days.is_some()).then(|| Schedule {
            hours: hours.unwrap_or(Hours((1 << DAY_HOURS) - 1)),
            days: days.unwrap_or(Days((1 << WEEK_DAYS) - 1)),
            zone,
        })
    }

    /// Returns the selected parts of `minutes` in ascending order. No two of them touch.
    pub fn parts_of(&self, minutes: Range<Minute>) -> Vec<Range<Minute>> {
        let mut parts: Vec<Range<Minute>> = Vec::new();
        let mut start = minutes.start;
        while start < minutes.end {
            let (offset_minutes, change) = self.offset_at(start);
            let until = change.map_or(minutes.end, |change| change.min(minutes.end));
            while start < until {
                let local = i64::from(start.0) + offset_minutes;
                let left = MINUTES - local.rem_euclid(MINUTES.into()) as u32;
                let end = Minute(start.0.saturating_add(left)).min(until);
                if self.has_local_hour(local.div_euclid(MINUTES.into())) {
                    match parts.last_mut() {
                        Some(last) if last.end == start => last.end = end,
                        _ => parts.push(start..end),
                    }
                }
                start = end;
            }
        }
        parts
    }

    /// Returns how many minutes the clocks are ahead of UTC, and the next minute in which they are changed.
    fn offset_at(&self, minute: Minute) -> (i64, Option<Minute>) {
        let time = Timestamp::from_second(i64::from(minute.0) * 60).unwrap_or(Timestamp::MAX);
        let change = self.zone.rules.following(time).next();
        let change = change.and_then(|change| u32::try_from((change.timestamp().as_second() + 59) / 60).ok());
        (i64::from(self.zone.rules.to_offset(time).seconds() / 60), change.map(Minute))
    }

    /// `hour` counts from the local midnight of 1970-01-01.
    fn has_local_hour(&self, hour: i64) -> bool {
        let day = (hour.div_euclid(DAY_HOURS.into()) + EPOCH_WEEKDAY).rem_euclid(WEEK_DAYS.into());
        self.hours.0 & (1 << hour.rem_euclid(DAY_HOURS.into())) != 0 && self.days.0 & (1 << day) != 0
    }
}

/// `9-17 mon-fri Europe/Berlin`.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.hours, self.days, self.zone)
    }
}

impl FromStr for Hours {
    type Err = String;

    fn from_str(text: &str) -> Result<Hours, String> {
        let number = |hour: &str| hour.strip_suffix(":00").unwrap_or(hour).parse::<u32>().ok();
        let range = |first: &str, end: Option<&str>| {
            let first = number(first).filter(|first| *first < DAY_HOURS)?;
            let end = end.map_or(Some(first + 1), number).filter(|end| *end <= DAY_HOURS && *end != first)?;
            Some((first, (end + DAY_HOURS - 1) % DAY_HOURS))
        };
        let invalid = || format!("{text:?} is not a range of whole hours such as 9-17, 22-6 or 9-12,13-17");
        parse_set(text, DAY_HOURS, range).map(Hours).ok_or_else(invalid)
    }
}

impl FromStr for Days {
    type Err = String;

    fn from_str(text: &str) -> Result<Days, String> {
        let number = |day: &str| {
            let is_named = |name: &&str| day.eq_ignore_ascii_case(name) || day.eq_ignore_ascii_case(&name[..3]);
            DAY_NAMES.iter().position(is_named).map(|number| number as u32)
        };
        let range = |first: &str, last: Option<&str>| number(first).zip(number(last.unwrap_or(first)));
        let invalid = || format!("{text:?} is not a range of days such as mon-fri, sun-thu or sat,sun");
        parse_set(text, WEEK_DAYS, range).map(Days).ok_or_else(invalid)
    }
}

impl fmt::Display for Hours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges = runs(self.0, DAY_HOURS).map(|(first, last)| format!("{first}-{}", last + 1));
        f.write_str(&Vec::from_iter(ranges).join(","))
    }
}

impl fmt::Display for Days {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |day: u32| &DAY_NAMES[day as usize][..3];
        let ranges = runs(self.0, WEEK_DAYS).map(|(first, last)| match first == last {
            true => name(first).to_owned(),
            false => format!("{}-{}", name(first), name(last)),
        });
        f.write_str(&Vec::from_iter(ranges).join(","))
    }
}

/// Reads a list of ranges on a circle with `count` positions. `range` returns the first and the last position of each.
fn parse_set(text: &str, count: u32, range: impl Fn(&str, Option<&str>) -> Option<(u32, u32)>) -> Option<u32> {
    let mut bits = 0;
    for item in text.split(',') {
        let mut ends = item.splitn(2, '-').map(str::trim);
        let (first, last) = range(ends.next()?, ends.next())?;
        (0..=(last + count - first) % count).for_each(|step| bits |= 1 << ((first + step) % count));
    }
    Some(bits)
}

/// Returns the first and the last position of each run of set bits on a circle with `count` positions.
fn runs(bits: u32, count: u32) -> impl Iterator<Item = (u32, u32)> {
    let has = move |position: u32| bits & (1 << (position % count)) != 0;
    let is_full = bits.count_ones() == count;
    let firsts = (0..count).filter(move |&first| has(first) && (!has(first + count - 1) || (is_full && first == 0)));
    firsts.map(move |first| (first, (first + (1..count).take_while(|step| has(first + step)).count() as u32) % count))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn ranges_wrap_around_and_are_written_in_one_form() {
        for (given, written) in
            [("09:00-17:00", "9-17"), ("22-6", "22-6"), ("13-17, 9", "9-10,13-17"), ("0-24", "0-24"), ("22-0", "22-24")]
        {
            assert_eq!(given.parse::<Hours>().unwrap().to_string(), written);
        }
        for (given, written) in
            [("Monday-FRI", "mon-fri"), ("sun,sat", "sat-sun"), ("sun-thu", "sun-thu"), ("wed", "wed")]
        {
            assert_eq!(given.parse::<Days>().unwrap().to_string(), written);
        }
    }

    #[test]
    fn no_part_of_a_value_is_ignored() {
        for hours in ["", "9-9", "24", "9-25", "9:30-17", "9-", "-5", "9-12-17", "9,", "9am-5pm"] {
            assert!(hours.parse::<Hours>().is_err(), "{hours}");
        }
        for days in ["", "mo", "1-5", "mon-", "mon-fri-sun", "mönday"] {
            assert!(days.parse::<Days>().is_err(), "{days}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        /// The clocks of each zone change in these days: by an hour, by half an hour, or within an hour.
        #[test]
        fn a_minute_is_selected_by_what_the_clocks_show(
            hours in 1u32..1 << DAY_HOURS,
            days in 1u32..1 << WEEK_DAYS,
            (zone, day) in prop::sample::select(vec![
                ("Europe/Berlin", "2026-03-28"),
                ("Europe/Berlin", "2026-10-24"),
                ("America/St_Johns", "2026-10-31"),
                ("Australia/Lord_Howe", "2026-04-03"),
                ("Pacific/Chatham", "2026-09-25"),
            ]),
        ) {
            let schedule = Schedule { hours: Hours(hours), days: Days(days), zone: zone.parse().unwrap() };
            prop_assert_eq!(schedule.hours.to_string().parse::<Hours>(), Ok(schedule.hours));
            prop_assert_eq!(schedule.days.to_string().parse::<Days>(), Ok(schedule.days));
            let first = (format!("{day}T00:07:00Z").parse::<Timestamp>().unwrap().as_second() / 60) as u32;
            let minutes = first..first + 3 * DAY_HOURS * MINUTES;
            let parts = schedule.parts_of(Minute(minutes.start)..Minute(minutes.end));
            let expected = minutes.filter(|minute| {
                let local = schedule.zone.rules.to_datetime(Timestamp::from_second(i64::from(*minute) * 60).unwrap());
                hours & (1 << local.hour()) != 0 && days & (1 << local.weekday().to_monday_zero_offset()) != 0
            });
            prop_assert!(parts.iter().flat_map(|part| part.start.0..part.end.0).eq(expected), "{:?}", parts);
        }
    }
}
