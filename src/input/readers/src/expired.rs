//! Identifies events that are older than the retention of their app.

use hourmark_model::domain::{EventTime, Expiry};

/// The check for one request. By default nothing has expired.
#[derive(Debug, Clone, Copy, Default)]
pub struct Expired<'a> {
    /// Every app keeps its events from this time on. Nearly all events are newer, so their app's rule need not be looked up.
    all_kept_from: EventTime,
    expiry: Option<&'a Expiry>,
}

impl<'a> Expired<'a> {
    /// Creates the check for this expiry.
    pub fn by(expiry: Option<&'a Expiry>) -> Expired<'a> {
        Expired { all_kept_from: expiry.map(Expiry::all_kept_from).unwrap_or_default(), expiry }
    }

    /// Whether a time is too old for at least one app.
    #[inline]
    pub(crate) fn may_contain(&self, time: EventTime) -> bool {
        time < self.all_kept_from
    }

    /// Whether an event is too old.
    #[inline]
    pub fn contains(&self, app: &[u8], time: EventTime) -> bool {
        self.may_contain(time) && self.expiry.is_some_and(|expiry| time.hour() < expiry.horizon(app))
    }
}
