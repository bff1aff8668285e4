//! The current time, which supplies the year for timestamps that lack it.

use hourmark_model::domain::EventTime;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

/// Tells the time. It is not a fixed value, because a live input can go on for months.
#[derive(Clone)]
pub struct Clock(Arc<dyn Fn() -> EventTime + Send + Sync + RefUnwindSafe>);

impl Clock {
    /// Creates a clock that calls `now`.
    pub fn new(now: impl Fn() -> EventTime + Send + Sync + RefUnwindSafe + 'static) -> Clock {
        Clock(Arc::new(now))
    }

    pub(crate) fn now(&self) -> EventTime {
        (self.0)()
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}
