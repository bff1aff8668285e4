//! Quarters of an hour, which a cluster can keep apart within each hour.

use super::{EventTime, Hour, MS_PER_HOUR};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Quarters in an hour.
pub const QUARTERS: usize = 4;

const MS_PER_QUARTER: u64 = MS_PER_HOUR / QUARTERS as u64;

/// Whole quarters of an hour since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct QuarterHour(pub u32);

/// The time resolution: the shortest period that has its own statistics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub enum Window {
    /// One-hour windows.
    #[default]
    #[serde(rename = "1h")]
    Hour,
    /// 15-minute windows.
    #[serde(rename = "15m")]
    Quarter,
}

impl QuarterHour {
    /// The first one of an hour.
    pub fn of(hour: Hour) -> QuarterHour {
        QuarterHour(hour.0.saturating_mul(QUARTERS as u32))
    }

    /// The one that a time falls into.
    #[inline]
    pub fn at(time: EventTime) -> QuarterHour {
        QuarterHour(u32::try_from(time.0 / MS_PER_QUARTER).unwrap_or(u32::MAX))
    }

    /// Its hour.
    #[inline]
    pub fn hour(self) -> Hour {
        Hour(self.0 / QUARTERS as u32)
    }

    /// Which one of its hour it is, from 0.
    #[inline]
    pub fn place(self) -> u8 {
        (self.0 % QUARTERS as u32) as u8
    }

    /// The first hour that begins with it or later.
    pub fn next_hour(self) -> Hour {
        Hour(self.0.div_ceil(QUARTERS as u32))
    }

    /// Its first moment.
    pub fn start(self) -> EventTime {
        EventTime(u64::from(self.0) * MS_PER_QUARTER)
    }
}

/// `2026-11-22T20:15:00Z`.
impl fmt::Display for QuarterHour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hour = self.hour().to_string();
        write!(f, "{}{:02}:00Z", hour.trim_end_matches("00:00Z"), 15 * self.place())
    }
}

impl Window {
    /// Its length.
    pub fn ms(self) -> u64 {
        match self {
            Window::Hour => MS_PER_HOUR,
            Window::Quarter => MS_PER_QUARTER,
        }
    }

    /// The start of the window that a time falls into.
    pub fn floor(self, time: EventTime) -> QuarterHour {
        QuarterHour::at(EventTime(time.0 - time.0 % self.ms()))
    }

    /// The start of the first window that begins at this time or later.
    pub fn ceil(self, time: EventTime) -> QuarterHour {
        self.floor(EventTime(time.0.saturating_add(self.ms() - 1)))
    }
}

/// `1h` or `15m`.
impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Window::Hour { "1h" } else { "15m" })
    }
}
