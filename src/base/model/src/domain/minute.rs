//! Minutes: the finest windows of event time, the resolutions that queries use, and how long minutes are kept.

use super::calendar::civil_from_days;
use super::{EventTime, Hour, QuarterHour, Window};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// Milliseconds in a minute.
pub const MS_PER_MINUTE: u64 = 60_000;

/// Minutes in an hour.
pub const MINUTES: u32 = 60;

const MINUTES_PER_QUARTER: u32 = 15;

/// Whole minutes since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct Minute(pub u32);

/// The length of the windows that a result consists of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
pub enum Resolution {
    /// One minute.
    #[serde(rename = "1m")]
    Minute,
    /// Five minutes.
    #[serde(rename = "5m")]
    FiveMinutes,
    /// Fifteen minutes.
    #[serde(rename = "15m")]
    Quarter,
    /// One hour.
    #[serde(rename = "1h")]
    Hour,
}

/// How long a cluster keeps minutes, and how much disk space they may take. They expire by whole hours, oldest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinuteRetention {
    /// For how many hours after its end an hour keeps its minutes, at most [`MinuteRetention::HOURS_MAX`]. Zero turns minutes off.
    pub hours: u32,
    /// The estimated bytes on disk that the minutes may take.
    pub bytes_max: u64,
}

impl Minute {
    /// Returns the first minute of an hour.
    #[inline]
    pub fn of(hour: Hour) -> Minute {
        Minute(hour.0.saturating_mul(MINUTES))
    }

    /// Returns the minutes of an hour.
    pub fn all_of(hour: Hour) -> Range<Minute> {
        Minute::of(hour)..Minute::of(Hour(hour.0.saturating_add(1)))
    }

    /// Returns the minute that contains a time.
    #[inline]
    pub fn at(time: EventTime) -> Minute {
        Minute(u32::try_from(time.0 / MS_PER_MINUTE).unwrap_or(u32::MAX))
    }

    /// Returns the hour that contains it.
    #[inline]
    pub fn hour(self) -> Hour {
        Hour(self.0 / MINUTES)
    }

    /// Returns the 15-minute window that contains it.
    #[inline]
    pub fn quarter(self) -> QuarterHour {
        QuarterHour(self.0 / MINUTES_PER_QUARTER)
    }

    /// Returns its number within its hour, from 0.
    #[inline]
    pub fn place(self) -> u8 {
        (self.0 % MINUTES) as u8
    }

    /// Returns the first hour that begins with this minute or later.
    pub fn next_hour(self) -> Hour {
        Hour(self.0.div_ceil(MINUTES))
    }

    /// Returns its first moment.
    pub fn start(self) -> EventTime {
        EventTime(u64::from(self.0) * MS_PER_MINUTE)
    }
}

impl From<QuarterHour> for Minute {
    fn from(quarter: QuarterHour) -> Minute {
        Minute(quarter.0.saturating_mul(MINUTES_PER_QUARTER))
    }
}

/// `2026-11-22T20:17:00Z`.
impl fmt::Display for Minute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Hour(hour) = self.hour();
        let (year, month, day) = civil_from_days(i64::from(hour / 24));
        write!(f, "{year:04}-{month:02}-{day:02}T{:02}:{:02}:00Z", hour % 24, self.place())
    }
}

impl Resolution {
    /// Returns the length of a window in minutes.
    pub fn minutes(self) -> u32 {
        match self {
            Resolution::Minute => 1,
            Resolution::FiveMinutes => 5,
            Resolution::Quarter => MINUTES_PER_QUARTER,
            Resolution::Hour => MINUTES,
        }
    }

    /// Returns the length of a window in milliseconds.
    pub fn ms(self) -> u64 {
        u64::from(self.minutes()) * MS_PER_MINUTE
    }

    /// Returns the start of the window that contains `time`.
    pub fn floor(self, time: EventTime) -> Minute {
        Minute::at(EventTime(time.0 - time.0 % self.ms()))
    }

    /// Returns the start of the first window that begins at `time` or later.
    pub fn ceil(self, time: EventTime) -> Minute {
        self.floor(EventTime(time.0.saturating_add(self.ms() - 1)))
    }
}

impl From<Window> for Resolution {
    fn from(window: Window) -> Resolution {
        match window {
            Window::Hour => Resolution::Hour,
            Window::Quarter => Resolution::Quarter,
        }
    }
}

impl MinuteRetention {
    /// The longest retention: 31 days. Each hour that has minutes is an entry in a partition's state.
    pub const HOURS_MAX: u32 = 31 * 24;

    /// Returns the share of one of several partitions.
    pub fn share(self, partitions: usize) -> MinuteRetention {
        MinuteRetention { bytes_max: self.bytes_max / partitions.max(1) as u64, ..self }
    }

    /// Returns the first hour that has minutes while `now` is the current hour; `None` if minutes are turned off.
    pub fn first_hour(self, now: Hour) -> Option<Hour> {
        (self.hours > 0).then(|| Hour(now.0.saturating_sub(self.hours)))
    }
}

/// Eight days, so that a range of up to a day can be compared with the week before, and 2 GiB.
impl Default for MinuteRetention {
    fn default() -> MinuteRetention {
        MinuteRetention { hours: 8 * 24, bytes_max: 2 << 30 }
    }
}
