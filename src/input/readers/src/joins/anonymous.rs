//! Follows the requests in a log of Rails that has no request IDs.
//!
//! A request is *waiting* from its `Started` line until its `Processing by` line, and then *running* until its `Completed` line. Those
//! two later lines do not say which request they are about. That is clear only if all requests in the same phase have the same method
//! and path. Otherwise, each of these requests loses its route, because a wrong route is worse than none.

use hourmark_model::domain::parse_rfc3339;
use serde::{Deserialize, Serialize};

/// A request that a middleware answers logs no further line. It is forgotten after this time.
const WAITING_SECONDS_MAX: i64 = 30;

/// The same for a request whose server was killed.
const RUNNING_SECONDS_MAX: i64 = 600;

/// The requests that are remembered in each phase, which is more than a server has threads.
const OPEN_MAX: usize = 256;

/// The requests without an ID that have started, but not completed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Anonymous {
    waiting: Vec<Start>,
    running: Vec<Start>,
    /// The time in the last `Started` line.
    last_time: Option<String>,
    /// Whether the lines may have the newest request first, as in many exports. Each `Completed` line then precedes its `Started` line.
    may_be_reversed: bool,
}

/// What a `Started` line says.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Start {
    /// The method and the path; `None` if they are not known.
    pub request: Option<String>,
    pub time: Option<String>,
}

impl Anonymous {
    pub fn is_empty(&self) -> bool {
        *self == Anonymous::default()
    }

    pub(super) fn start(&mut self, start: Start) {
        let now = second(start.time.as_deref());
        if let Some((now, last)) = now.zip(second(self.last_time.as_deref())).filter(|(now, last)| now != last) {
            self.may_be_reversed = now < last;
        }
        for (phase, seconds_max) in [(&mut self.waiting, WAITING_SECONDS_MAX), (&mut self.running, RUNNING_SECONDS_MAX)]
        {
            let is_old = |open: &Start| {
                now.zip(second(open.time.as_deref())).is_some_and(|(now, then)| now - then > seconds_max)
            };
            phase.retain(|open| !is_old(open));
        }
        self.last_time.clone_from(&start.time);
        if !start.request.as_deref().is_some_and(never_completes) {
            add(&mut self.waiting, start);
        }
    }

    /// Forgets a request for which Rails has found no route, because it will not complete.
    pub(super) fn reject(&mut self, request: &str) {
        let same = self.waiting.iter().position(|open| open.request.as_deref() == Some(request));
        if let Some(index) = same.or_else(|| self.waiting.iter().position(|open| open.request.is_none())) {
            self.waiting.remove(index);
        }
    }

    pub(super) fn process(&mut self) {
        let start = take(&mut self.waiting).unwrap_or(Start { request: None, time: self.last_time.clone() });
        add(&mut self.running, start);
    }

    /// Returns the start of the request that has completed. If that is unclear, it has only the time of the last start.
    pub(super) fn complete(&mut self) -> Start {
        // A filtered log may lack the `Processing by` lines.
        let start = take(&mut self.running).or_else(|| take(&mut self.waiting));
        self.may_be_reversed |= start.is_none();
        let known = start.filter(|start| start.request.is_some() && !self.may_be_reversed);
        known.unwrap_or(Start { request: None, time: self.last_time.clone() })
    }
}

/// Requests for assets and for Action Cable log no line after `Started`. A resource called `assets` has no dot in its paths.
fn never_completes(request: &str) -> bool {
    let path = request.trim_start_matches("GET ").split('?').next().unwrap_or_default();
    let is_asset =
        ["/assets/", "/packs/", "/vite/"].iter().any(|folder| path.starts_with(folder)) && path.contains('.');
    is_asset || path.trim_end_matches('/') == "/cable"
}

fn add(phase: &mut Vec<Start>, start: Start) {
    if phase.len() == OPEN_MAX {
        phase.remove(0);
    }
    phase.push(start);
}

/// Removes a request that ends its phase. The newest is taken, so that a request that will never end grows old and is forgotten.
fn take(phase: &mut Vec<Start>) -> Option<Start> {
    let newest = &phase.last()?.request;
    if phase.iter().any(|open| open.request != *newest) {
        phase.iter_mut().for_each(|open| open.request = None);
    }
    phase.pop()
}

/// Returns the second of a time such as `2026-12-22 20:15:03 +0000`, in its own time zone.
fn second(time: Option<&str>) -> Option<i64> {
    Some(parse_rfc3339(format!("{}Z", time?.get(..19)?).as_bytes())?.0)
}
