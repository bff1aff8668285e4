//! The values of the options that say how times and numbers are written, and how messages name an option.

use std::fmt;
use std::str::FromStr;

/// How a message spells options, which depends on who reads it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum OptionStyle {
    /// A user of the command line.
    Flags,
    /// A client of the HTTP API.
    Parameters,
    /// Either kind of user, because a node cannot tell who has sent the lines.
    #[default]
    Both,
}

impl OptionStyle {
    /// Formats an option with its value in this style.
    pub fn option(self, flag: &str, value: &str) -> String {
        let parameter = format!("?{}={value}", flag.replace('-', "_"));
        match self {
            OptionStyle::Flags => format!("--{flag} {value}"),
            OptionStyle::Parameters => parameter,
            OptionStyle::Both => format!("--{flag} {value} (HTTP API: {parameter})"),
        }
    }
}

/// An option that an input may need, and that only the user can decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NeededOption {
    FixedApp,
    Unit,
    Timezone,
    DateOrder,
    Decimal,
}

/// A unit of response times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// `s`.
    Seconds,
    /// `ms`.
    Milliseconds,
    /// `us`.
    Microseconds,
    /// `ns`.
    Nanoseconds,
}

impl Unit {
    /// The unit that a word in lower case names.
    pub(crate) fn named(word: &str) -> Option<Unit> {
        Some(match word {
            "s" | "sec" | "secs" | "second" | "seconds" => Unit::Seconds,
            "ms" | "msec" | "msecs" | "millis" | "millisecond" | "milliseconds" => Unit::Milliseconds,
            "us" | "\u{b5}s" | "\u{3bc}s" | "usec" | "micros" | "microsecond" | "microseconds" => Unit::Microseconds,
            "ns" | "nsec" | "nanos" | "nanosecond" | "nanoseconds" => Unit::Nanoseconds,
            _ => return None,
        })
    }

    /// Returns the power of ten that converts this unit to nanoseconds.
    pub(crate) fn exponent(self) -> u32 {
        match self {
            Unit::Seconds => 9,
            Unit::Milliseconds => 6,
            Unit::Microseconds => 3,
            Unit::Nanoseconds => 0,
        }
    }
}

impl FromStr for Unit {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Unit, Self::Err> {
        Unit::named(text).ok_or("expected s, ms, us or ns")
    }
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Unit::Seconds => "s",
            Unit::Milliseconds => "ms",
            Unit::Microseconds => "us",
            Unit::Nanoseconds => "ns",
        })
    }
}

/// Which comes first in a date that ends with its year.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DateOrder {
    /// `dmy`.
    DayFirst,
    /// `mdy`.
    MonthFirst,
}

impl FromStr for DateOrder {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<DateOrder, Self::Err> {
        match text {
            "dmy" => Ok(DateOrder::DayFirst),
            "mdy" => Ok(DateOrder::MonthFirst),
            _ => Err("expected dmy or mdy"),
        }
    }
}

impl fmt::Display for DateOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == DateOrder::DayFirst { "dmy" } else { "mdy" })
    }
}

/// What stands between the whole part of a number and its fraction. The other mark groups thousands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalMark {
    /// `point`.
    Point,
    /// `comma`.
    Comma,
}

impl FromStr for DecimalMark {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<DecimalMark, Self::Err> {
        match text {
            "point" => Ok(DecimalMark::Point),
            "comma" => Ok(DecimalMark::Comma),
            _ => Err("expected point or comma"),
        }
    }
}

impl fmt::Display for DecimalMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == DecimalMark::Point { "point" } else { "comma" })
    }
}
