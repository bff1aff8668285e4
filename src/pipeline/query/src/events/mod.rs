//! Reads retained events: merges the entries of all partitions by their arrival time, a page at a time. See decision 37.
//!
//! A page has whole entries and does not depend on the filter, so its cursor is known before its first line is written.
//!
//! After a return to copied data directories, the log reuses offsets. A cursor therefore also has a time by which all entries before its
//! positions had arrived. If a partition has a later entry there, the consumer has never seen that entry, and the cursor is rejected.

mod cursor;
mod lines;

pub use cursor::Cursor;
pub use lines::{Filter, Lines};

use crate::error::Error;
use crate::execute::Query;
use crate::leader::mismatch;
use crate::read::message::{LeaderRequest, LeaderResponse};
use crate::request::Consistency;
use bytes::Bytes;
use cluster_base::{Offset, PartitionId};
use futures::future::{BoxFuture, try_join_all};
use hourmark_model::domain::EventTime;
use hourmark_model::format::{RetainedEntry, Token};
use hourmark_scan::{EventGap, EventRun, EventSelection, EventStart};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use utoipa::ToSchema;

/// A page ends once its entries have this many bytes. That is about 5 MB of NDJSON, which one `POST` accepts.
const PAGE_BYTES: usize = 384 << 10;
/// How often a request that waits asks the leaders again.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long any request waits for acknowledged events, which can be read only after their checkpoint.
const CHECKPOINT_WAIT: Duration = Duration::from_secs(5);

/// Where a page begins.
#[derive(Debug, Clone)]
pub enum Start {
    /// At the same point in all partitions.
    From(EventStart),
    /// Where an earlier page has ended.
    Cursor(Cursor),
}

/// A request for a page.
#[derive(Debug, Clone)]
pub struct PageRequest {
    /// Where it begins.
    pub start: Start,
    /// The page has no events from here on.
    pub until: Option<Cursor>,
    /// How long to wait for new events.
    pub wait: Duration,
}

/// Consecutive events of all partitions.
#[derive(Debug)]
pub struct MergedPage {
    /// Their batches, oldest arrival first.
    pub batches: Vec<Bytes>,
    /// Where the next page begins.
    pub next: Cursor,
    /// Whether acknowledged events follow it.
    pub has_more: bool,
}

/// Why there is no page.
#[derive(Debug, thiserror::Error)]
pub enum PageError {
    /// Events would be missing.
    #[error("the events cannot be read without a gap")]
    Gap(EventGap),
    /// A partition cannot be read now.
    #[error(transparent)]
    Query(#[from] Error),
}

/// How far back the retained events reach.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RetainedEvents {
    /// All events that arrived at this time or later can be read. Null if the cluster retains no events.
    #[schema(format = DateTime)]
    pub since: Option<String>,
    /// The disk space of one copy of them. The events of the last minute may still be in the log instead.
    pub bytes: u64,
}

/// The entries of one partition that have not been taken yet.
struct Lane {
    partition: PartitionId,
    fetched: VecDeque<RetainedEntry>,
    /// What follows `fetched`. It has no entries of its own.
    rest: EventRun,
    until: u64,
    /// When the last entry that was taken arrived; 0 if none was taken.
    taken_ms: u64,
}

impl Query {
    /// Returns the next page of retained events.
    pub fn events(&self, request: PageRequest) -> BoxFuture<'_, Result<MergedPage, PageError>> {
        Box::pin(async move {
            let began = Instant::now();
            let mut lanes = self.open_lanes(&request.start, request.until.as_ref()).await?;
            let known_ms = match &request.start {
                Start::Cursor(cursor) => cursor.passed_ms,
                Start::From(_) => None,
            };
            if let Some(time_ms) = known_ms
                && self.skips_entries_after(&lanes, time_ms).await?
            {
                return Err(PageError::Gap(EventGap::Foreign));
            }
            while lanes.iter().all(|lane| lane.arrival_ms().is_none()) {
                let least = if lanes.iter().any(Lane::has_more) { CHECKPOINT_WAIT } else { Duration::ZERO };
                if began.elapsed() >= request.wait.max(least) {
                    break;
                }
                sleep(POLL_INTERVAL).await;
                lanes = self.open_lanes(&Start::Cursor(self.cursor_of(&lanes)), request.until.as_ref()).await?;
            }
            self.admit(&Consistency::Linearizable, Instant::now() + self.settings().read_timeout).await?;
            let batches = self.merge_lanes(&mut lanes).await?;
            let passed_ms = self.passed_ms(&lanes, known_ms).await;
            let next = Cursor { passed_ms, ..self.cursor_of(&lanes) };
            Ok(MergedPage { batches, next, has_more: lanes.iter().any(Lane::has_more) })
        })
    }

    /// Returns how far back the events of all partitions reach.
    pub fn retained_events(&self) -> BoxFuture<'_, Result<RetainedEvents, Error>> {
        Box::pin(async move {
            if !self.conditions().event_settings().retains_events() {
                return Ok(RetainedEvents::default());
            }
            match self.open_lanes(&Start::From(EventStart::Latest), None).await {
                Ok(lanes) => Ok(RetainedEvents {
                    since: lanes.iter().map(|lane| lane.rest.usage.since_ms).max().map(|ms| EventTime(ms).to_string()),
                    bytes: lanes.iter().map(|lane| lane.rest.usage.bytes).sum(),
                }),
                Err(PageError::Gap(_)) => Ok(RetainedEvents::default()),
                Err(PageError::Query(error)) => Err(error),
            }
        })
    }

    /// Finds the position in each partition, without fetching any entry.
    async fn open_lanes(&self, start: &Start, until: Option<&Cursor>) -> Result<Vec<Lane>, PageError> {
        let open = async |partition| {
            let position_in = |cursor: &Cursor| {
                let offset =
                    cursor.positions.offset(partition).filter(|_| cursor.cluster_id == self.conditions().cluster_id());
                offset.map(|offset| offset.0).ok_or(PageError::Gap(EventGap::Foreign))
            };
            let start = match start {
                Start::From(start) => *start,
                Start::Cursor(cursor) => EventStart::Position(position_in(cursor)?),
            };
            let until = until.map_or(Ok(u64::MAX), position_in)?;
            let rest = self.read_run(partition, EventSelection { start, bytes_max: 0 }).await?;
            Ok(Lane { partition, fetched: VecDeque::new(), rest, until, taken_ms: 0 })
        };
        try_join_all(self.all_partitions().into_iter().map(open)).await
    }

    /// Takes the oldest entries until a page is full. A lane fetches only when its next entry is taken, so at most another page of
    /// entries is in memory, however large they are.
    async fn merge_lanes(&self, lanes: &mut [Lane]) -> Result<Vec<Bytes>, PageError> {
        let bytes_max = PAGE_BYTES / lanes.iter().filter_map(Lane::arrival_ms).count().max(1);
        let mut batches = Vec::new();
        let mut bytes = 0;
        while bytes < PAGE_BYTES
            && let Some(lane) =
                lanes.iter_mut().filter(|lane| lane.arrival_ms().is_some()).min_by_key(|lane| lane.arrival_ms())
        {
            if let Some(entry) = lane.fetched.pop_front() {
                bytes += entry.bytes();
                lane.taken_ms = entry.arrival_ms;
                batches.extend(entry.batches);
                continue;
            }
            match self
                .read_run(lane.partition, EventSelection { start: EventStart::Position(lane.rest.next), bytes_max })
                .await
            {
                Ok(run) => lane.rest = run,
                // The consumer gets all that comes before the error, and then the error with its next request.
                Err(_) if bytes > 0 => break,
                Err(error) => return Err(error),
            }
            lane.fetched = std::mem::take(&mut lane.rest.entries).into();
        }
        Ok(batches)
    }

    /// Returns a time by which all entries before the lanes' positions had arrived. `known_ms` is such a time for the start of the page.
    async fn passed_ms(&self, lanes: &[Lane], known_ms: Option<u64>) -> Option<u64> {
        // A partition cannot be asked about a time before the start of its retained events.
        let seen_ms = lanes.iter().map(|lane| lane.taken_ms.max(lane.rest.usage.since_ms)).max().unwrap_or(0);
        if let Some(known_ms) = known_ms {
            return Some(known_ms.max(seen_ms));
        }
        // The clock of another node may be ahead of this one. The cursor then gets its time with a later page.
        let time_ms = self.conditions().now().0.max(seen_ms);
        matches!(self.skips_entries_after(lanes, time_ms).await, Ok(false)).then_some(time_ms)
    }

    /// Returns whether any lane has an entry before its position that arrived after this time.
    async fn skips_entries_after(&self, lanes: &[Lane], time_ms: u64) -> Result<bool, PageError> {
        let checks: Vec<_> = lanes.iter().map(|lane| self.skips_entry_after(lane, time_ms)).collect();
        Ok(try_join_all(checks).await?.contains(&true))
    }

    async fn skips_entry_after(&self, lane: &Lane, time_ms: u64) -> Result<bool, PageError> {
        let start = EventStart::TimeOfCursor(time_ms.saturating_add(1));
        match self.read_run(lane.partition, EventSelection { start, bytes_max: 0 }).await {
            Ok(later) => Ok(later.next < lane.position()),
            // Damage must stop only the consumers that need the damaged events.
            Err(PageError::Gap(EventGap::Damaged(_))) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn read_run(&self, partition: PartitionId, selection: EventSelection) -> Result<EventRun, PageError> {
        match self
            .call_leader(partition, LeaderRequest::Events(selection), Instant::now() + self.settings().read_timeout)
            .await?
        {
            LeaderResponse::Events(run) => run.map_err(PageError::Gap),
            other => Err(mismatch(&other).into()),
        }
    }

    fn cursor_of(&self, lanes: &[Lane]) -> Cursor {
        let mut positions = Token::default();
        lanes.iter().for_each(|lane| positions.add(lane.partition, Offset(lane.position())));
        Cursor { cluster_id: self.conditions().cluster_id(), positions, passed_ms: None }
    }
}

impl Lane {
    fn position(&self) -> u64 {
        self.fetched.front().map_or(self.rest.next, |entry| entry.offset)
    }

    fn has_more(&self) -> bool {
        self.position() < self.rest.end.min(self.until)
    }

    /// Returns when its next entry arrived, if that can be taken now.
    fn arrival_ms(&self) -> Option<u64> {
        self.fetched.front().map(|entry| entry.arrival_ms).or(self.rest.next_ms).filter(|_| self.has_more())
    }
}
