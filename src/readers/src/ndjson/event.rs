//! One event, as every parser returns it.

use crate::Reason;
use hourmark_model::domain::{EventTime, ResponseTime, TimeLimits};
use std::borrow::Cow;

/// One event. It borrows from its line where it can.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event<'a> {
    /// 1 to 256 bytes without control characters.
    pub app_id: Cow<'a, str>,
    /// When it happened.
    pub time: EventTime,
    /// How long it took.
    pub response_time: ResponseTime,
}

/// The event time, if it is within the limits.
#[inline]
pub fn check_time(limits: &TimeLimits, time_ms: u64) -> Result<EventTime, Reason> {
    if time_ms < limits.earliest.0 {
        Err(Reason::TimestampOutOfRange)
    } else if time_ms > limits.latest.0 {
        Err(Reason::TimestampInFuture)
    } else {
        Ok(EventTime(time_ms))
    }
}
