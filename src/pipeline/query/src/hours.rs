//! Looks up the hours of one app, with the versions that caches need.
//!
//! The `as_of` that the methods return says how current this node's replica was. Linearizable results have none.
//!
//! Unlike a scan, a lookup has the version of each hour, and is paged by time.

use crate::error::Error;
use crate::execute::{OneHour, Query};
use crate::leader::mismatch;
use crate::read::extent::Extent;
use crate::read::message::{HoursRequest, LeaderRequest, LeaderResponse, RESPONSE_HOURS_MAX};
use crate::read::reader::HoursPage;
use crate::read::serve::ROWS_PER_TURN;
use crate::request::Consistency;
use crate::response::AsOf;
use crate::response::body::Body;
use crate::response::hours_writer::HoursWriter;
use crate::state::HourRow;
use cluster_base::PartitionId;
use futures::future::BoxFuture;
use hourmark_model::domain::{AppId, Hour, Marking, Minute};
use hourmark_model::format::StoredRollup;
use hourmark_scan::{AppFilter, HourSelection, Spans, TimeFilter};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

/// Where an app's rows are read from, and until when.
pub(crate) struct ReadTarget {
    pub(crate) partition: PartitionId,
    /// Whether this node's replica is read instead of the leader.
    pub(crate) is_local: bool,
    pub(crate) deadline: Instant,
}

impl Query {
    /// Returns one hour of an app.
    pub async fn hour(
        &self,
        app: &AppId,
        hour: Hour,
        consistency: &Consistency,
    ) -> Result<(HourRow, Option<AsOf>), Error> {
        let source = self.source(app, consistency).await?;
        // Boxed, because the future is large, and most callers share the read of another caller.
        let read = || {
            Box::pin(async {
                let hours = hour..Hour(hour.0.saturating_add(1));
                let selection = HourSelection { app: app.clone(), hours, hours_max: 1 };
                let (page, as_of) = self.read_hours(&source, selection).await?;
                let row = page.rows.into_iter().next();
                Ok::<_, Error>(OneHour { row, is_known: page.is_known, as_of, marks: self.marks() })
            })
        };
        let found = match source.is_local {
            true => read().await?,
            false => self.inner.shared_hours.get(&(app.clone(), hour), read).await?,
        };
        self.note(found.marks);
        match found.row {
            Some(row) => Ok((row, found.as_of)),
            None => Err(Error::NoEvents { is_known: found.is_known, as_of: found.as_of }),
        }
    }

    /// Adds the selected hours to `writer`, oldest first, and completes its response. Hours without events of the writer's
    /// outcome are skipped, and do not count toward `hours_max`.
    pub fn hours<'a>(
        &'a self,
        selection: HourSelection,
        consistency: &'a Consistency,
        mut writer: HoursWriter,
    ) -> BoxFuture<'a, Result<(Body, Option<AsOf>), Error>> {
        Box::pin(async move {
            let HourSelection { app, hours: Range { start, end }, hours_max } = selection;
            let apps = [AppFilter::named(&app)];
            let times = TimeFilter::default();
            let mut from = start;
            let source = self.source(&app, consistency).await?;
            self.admit(consistency, source.deadline).await?;
            let (mut found, mut as_of) = (0, None);
            loop {
                let missing = hours_max - found;
                // Failures may be rare. Reading only as many hours as are missing could take a request for each hour.
                let read_max =
                    if writer.outcome().is_some() { RESPONSE_HOURS_MAX } else { missing.min(RESPONSE_HOURS_MAX) };
                let rest = HourSelection { app: app.clone(), hours: from..end, hours_max: read_max };
                let (mut page, page_as_of) = self.read_hours(&source, rest).await?;
                if !page.is_known {
                    return Err(Error::NoEvents { is_known: false, as_of: page_as_of });
                }
                // Replicas only move forward, so the first page's state is the oldest: the whole result is at least as new.
                as_of = as_of.or(page_as_of);
                let next = trim_page(&mut page, &writer, missing);
                found += page.rows.len();
                assert!(found <= hours_max, "the response has {found} hours, but the limit is {hours_max}");
                let is_short = page.rows.len() <= ROWS_PER_TURN;
                let periods = Spans(page.rows.iter().map(|row| Minute::all_of(row.hour)).collect());
                let lacks = self.lacks(&apps, &periods, &times, consistency).await?;
                let write = move || {
                    writer.add(&page.rows, &lacks);
                    writer
                };
                writer = if is_short { write() } else { self.compute(write).await };
                if !is_short {
                    self.reserve(writer.bytes())?;
                }
                match next {
                    Some(next) if found < hours_max => from = next,
                    _ => {
                        // An hour whose requests were all lost has no row.
                        let covered = Minute::of(start)..Minute::of(next.unwrap_or(end));
                        let lacks = self.lacks_in(&apps, covered, &times, consistency).await?;
                        return Ok((writer.finish(next, &lacks), as_of));
                    }
                }
            }
        })
    }

    /// Returns where to read an app. For a local query, waits first until this node's replica has the write that the token names.
    pub(crate) async fn source(&self, app: &AppId, consistency: &Consistency) -> Result<ReadTarget, Error> {
        let partition = self.inner.partitions.of_slot(app.slot());
        if let Consistency::Local(token) = consistency {
            self.wait_consumed(partition, token.offset(partition)).await?;
        }
        let deadline = Instant::now() + self.inner.settings.read_timeout;
        Ok(ReadTarget { partition, is_local: matches!(consistency, Consistency::Local(_)), deadline })
    }

    async fn read_hours(
        &self,
        source: &ReadTarget,
        selection: HourSelection,
    ) -> Result<(HoursPage, Option<AsOf>), Error> {
        let app = selection.app.clone();
        let (mut page, as_of) = if source.is_local {
            let extent = Extent::of_app(&app, selection.hours.clone());
            let read = std::pin::pin!(self.inner.local.hours(source.partition, &selection, source.deadline));
            let (page, at) = self.read_local(source.partition, extent, read, |(page, _)| page.is_known).await?;
            (page, Some(AsOf::new(source.partition, &at)))
        } else {
            (self.request_hours(source, selection).await?, None)
        };
        let mut marking = Marking::of(page.rows.iter().map(|row| &row.stored.rollup));
        let periods = || Vec::from_iter(page.rows.iter().map(|row| Minute::all_of(row.hour)));
        if marking == Marking::OnlyFailures && !self.inner.local.may_mark(&app, &periods()) {
            marking = Marking::AsSent;
        }
        for row in page.rows.iter_mut().filter(|row| marking.changes(&row.stored.rollup)) {
            marking.apply(&mut Arc::make_mut(&mut row.stored).rollup, &self.settings().sketch);
        }
        self.mark_hours(&mut page, &app);
        Ok((page, as_of))
    }

    /// Requests hours from the leader. The leader omits rollups whose cached version is current, and those come from the cache.
    async fn request_hours(&self, source: &ReadTarget, selection: HourSelection) -> Result<HoursPage, Error> {
        let app = selection.app.clone();
        // The rows are held until the response arrives, because the cache may evict them in the meantime.
        let cached = self.inner.rollup_cache.rows(&selection);
        let cached_versions = cached.iter().map(|row| (row.hour, row.version)).collect();
        let request = LeaderRequest::Hours(HoursRequest { selection, cached: cached_versions });
        let response = self.call_leader(source.partition, request, source.deadline).await?;
        let LeaderResponse::Hours { is_known, rows, has_more } = response else { return Err(mismatch(&response)) };
        let cached: BTreeMap<Hour, Arc<StoredRollup>> = cached.into_iter().map(|row| (row.hour, row.stored)).collect();
        let mut page = HoursPage { rows: Vec::with_capacity(rows.len()), has_more, is_known };
        for (index, row) in rows.into_iter().enumerate() {
            // Decoding takes time, so other tasks may run in between.
            if index % ROWS_PER_TURN == ROWS_PER_TURN - 1 {
                tokio::task::yield_now().await;
            }
            let stored = match (row.row, cached.get(&row.hour)) {
                (Some(bytes), _) => {
                    let stored = StoredRollup::decode(&bytes).map_err(|error| Error::Failed(error.to_string()))?;
                    let stored = Arc::new(stored);
                    self.inner.rollup_cache.put(&app, row.hour, row.version, Arc::clone(&stored));
                    stored
                }
                (None, Some(stored)) => {
                    self.inner.rollup_cache.hit(&app, row.hour);
                    Arc::clone(stored)
                }
                (None, None) => {
                    return Err(Error::Failed("the leader omitted a rollup that this node has not cached".to_owned()));
                }
            };
            page.rows.push(HourRow { hour: row.hour, version: row.version, stored });
        }
        Ok(page)
    }
}

/// Keeps the first `rows_max` rows that have the writer's outcome. Returns the hour at which the next page starts, if there is one.
fn trim_page(page: &mut HoursPage, writer: &HoursWriter, rows_max: usize) -> Option<Hour> {
    // This precedes the filter, so that a page without a matching row still advances the position.
    let after_page = page.rows.last().filter(|_| page.has_more).map(|last| Hour(last.hour.0 + 1));
    if let Some(kind) = writer.outcome() {
        page.rows.retain(|row| row.stored.rollup.part(kind).is_some());
    }
    let first_omitted = page.rows.get(rows_max).map(|row| row.hour);
    page.rows.truncate(rows_max);
    first_omitted.or(after_page)
}
