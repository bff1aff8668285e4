//! The times at which the periods of a result can begin and end. No I/O.

use hourmark_model::domain::{EventTime, Hour, Minute, Resolution};

/// The windows that a query reads: minutes from some hour on, and longer windows before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grid {
    /// The windows of the hours without minutes.
    pub window: Resolution,
    /// The first hour with minutes; `None` if all hours have `window`.
    pub minutes_from: Option<Hour>,
    /// Whether an end that is relative to now moves outwards to a whole `window` on the local clock. A series then has no partial steps
    /// that nobody has asked for.
    pub widens_relative_ends: bool,
}

impl Grid {
    /// Returns the grid with minutes from an hour on, which rounds no end further than it must.
    pub fn new(window: Resolution, minutes_from: Option<Hour>) -> Grid {
        Grid { window, minutes_from, widens_relative_ends: false }
    }

    /// Returns the length of the window that contains a time.
    pub fn at(self, time: EventTime) -> Resolution {
        if self.has_minutes(time.hour()) { Resolution::Minute } else { self.window }
    }

    /// Returns the start of the window that contains a time.
    pub fn floor(self, time: EventTime) -> Minute {
        self.at(time).floor(time)
    }

    /// Returns the start of the first window that begins at a time or later.
    pub fn ceil(self, time: EventTime) -> Minute {
        self.at(time).ceil(time)
    }

    /// Returns the next coarser grid after an hour has turned out to lack the windows of this one; `None` if that hour was whole already.
    pub fn without(self, hour: Hour) -> Option<Grid> {
        if self.has_minutes(hour) {
            return Some(Grid { minutes_from: Some(Hour(hour.0 + 1)), ..self });
        }
        (self.window != Resolution::Hour).then_some(Grid { window: Resolution::Hour, ..self })
    }

    fn has_minutes(self, hour: Hour) -> bool {
        self.minutes_from.is_some_and(|first| hour >= first)
    }
}

impl From<Resolution> for Grid {
    fn from(window: Resolution) -> Grid {
        Grid::new(window, None)
    }
}
