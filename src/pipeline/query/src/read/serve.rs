//! Serves the requests of other nodes at a partition's leader.

use super::extent::Extent;
use super::message::{
    HoursRequest, LeaderRequest, LeaderResponse, RESPONSE_BYTES_MAX, RESPONSE_HOURS_MAX, Request, ResponseRow,
    encode_response,
};
use super::numbers_message;
use super::reader::PartitionReader;
use super::replica::ReadError;
use super::scan_message::{SeriesResponse, encode_rollup};
use crate::scan::accumulator::{Accumulator, Reduction};
use crate::state::{HourRow, Version};
use bytes::Bytes;
use cluster_base::PartitionId;
use futures::future::BoxFuture;
use hourmark_model::domain::{Hour, Quantile};
use hourmark_model::format::StoredRollup;
use hourmark_scan::SeriesSelection;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long this node works on a query at most, even if the requesting node would wait longer.
const TIMEOUT_MAX: Duration = Duration::from_secs(30);

/// Rollups that are encoded or decoded before other tasks may run: at up to 20 µs each, they take half a millisecond.
pub const ROWS_PER_TURN: usize = 24;

/// How the rows of a scan are sent.
enum RowForm {
    Rollups,
    /// As their statistics, with these quantiles.
    Numbers(Vec<Quantile>),
}

impl PartitionReader {
    /// Serves an encoded [`Request`] for a partition that this node leads. A failure is also encoded as a response.
    pub fn serve<'a>(&'a self, partition: PartitionId, request: &'a [u8]) -> BoxFuture<'a, Bytes> {
        Box::pin(async move {
            let response = match Request::decode(request) {
                Ok(request) => {
                    let deadline = Instant::now() + Duration::from_millis(request.timeout_ms).min(TIMEOUT_MAX);
                    self.respond(partition, request.query, deadline).await.map_err(|error| match error {
                        // A retry can succeed: a read error may pass, and a leader with damaged data stops and is replaced.
                        ReadError::Failed(_) => ReadError::Unavailable(error.to_string()),
                        other => other,
                    })
                }
                Err(unreadable) => Err(ReadError::Failed(unreadable.to_string())),
            };
            encode_response(&response)
        })
    }

    /// Serves a request, and marks a response that may lack quarantined events or lost requests.
    async fn respond(
        &self,
        partition: PartitionId,
        query: LeaderRequest,
        deadline: Instant,
    ) -> Result<LeaderResponse, ReadError> {
        let extent = Extent::of_request(&query);
        let read = std::pin::pin!(self.dispatch(partition, query, deadline));
        let Some(extent) = extent else { return read.await };
        let is_known = |response: &LeaderResponse| match response {
            LeaderResponse::Hours { is_known, .. } | LeaderResponse::Summary { is_known, .. } => *is_known,
            _ => true,
        };
        let (mut response, marks) = self.marked(partition, extent, read, is_known).await?;
        // Only a cluster in which every node can read this stores losses.
        if !marks.lossy_apps.is_empty() {
            response = LeaderResponse::LacksRequests(marks.lossy_apps, encode_response(&Ok(response)));
        }
        Ok(if marks.lacks_quarantined {
            LeaderResponse::LacksQuarantined(encode_response(&Ok(response)))
        } else {
            response
        })
    }

    async fn dispatch(
        &self,
        partition: PartitionId,
        query: LeaderRequest,
        deadline: Instant,
    ) -> Result<LeaderResponse, ReadError> {
        match query {
            LeaderRequest::Hours(query) => self.serve_hours(partition, query, deadline).await,
            LeaderRequest::Summary { app, from, to, hours_max } => {
                let (summary, _) = self.summary(partition, app, from..to, hours_max, deadline).await?;
                if summary.hours > hours_max {
                    return Ok(LeaderResponse::TooManyHours);
                }
                let row = StoredRollup { revision: 0, rollup: summary.rollup }.encode();
                Ok(LeaderResponse::Summary { is_known: summary.is_known, hours: summary.hours, row })
            }
            LeaderRequest::Apps(selection) => {
                self.apps(partition, &selection, deadline).await.map(|(page, _)| LeaderResponse::Apps(page))
            }
            LeaderRequest::Progress => {
                self.progress(partition).map(LeaderResponse::Progress).ok_or(ReadError::NoReplica)
            }
            LeaderRequest::Forgotten(hour) => {
                self.stored.forgotten(partition, hour).await.map(LeaderResponse::Forgotten)
            }
            LeaderRequest::Exemplars(selection) => {
                self.exemplars(partition, &selection, deadline).await.map(|(list, _)| LeaderResponse::Exemplars(list))
            }
            LeaderRequest::LinkHours(selection, first) => {
                self.links(partition, &selection, first, deadline).await.map(LeaderResponse::LinkHours)
            }
            LeaderRequest::Events(selection) => {
                self.events(partition, selection, deadline).await.map(LeaderResponse::Events)
            }
            LeaderRequest::RetiredScan(never)
            | LeaderRequest::RetiredSeries(never)
            | LeaderRequest::RetiredPage(never)
            | LeaderRequest::RetiredGroups(never)
            | LeaderRequest::RetiredNumbers(never)
            | LeaderRequest::RetiredLinks(never) => match never {},
            LeaderRequest::Times(selection, groups, times, reduction, quantiles) => {
                let selection = SeriesSelection { groups, times, ..*selection };
                let form = quantiles.map_or(RowForm::Rollups, RowForm::Numbers);
                self.serve_scan(partition, selection, reduction, form, deadline).await
            }
        }
    }

    async fn serve_scan(
        &self,
        partition: PartitionId,
        selection: SeriesSelection,
        reduction: Reduction,
        form: RowForm,
        deadline: Instant,
    ) -> Result<LeaderResponse, ReadError> {
        let is_table_of_groups =
            matches!(form, RowForm::Numbers(_)) && reduction == Reduction::Apps && selection.has_groups();
        let reduction = if is_table_of_groups { Reduction::Groups } else { reduction };
        let (mut page, left_out, _) = self.scan(partition, &selection, &reduction, deadline).await?;
        let apart = std::mem::take(&mut page.apart);
        let respond =
            if matches!(form, RowForm::Numbers(_)) { LeaderResponse::Numbers } else { LeaderResponse::Series };
        let (through, undivided) = (page.through.clone(), page.undivided);
        // Only series in the order of their names can be left for the next page. A ranking has few.
        let bytes_max = if reduction.keeps_each_series() { RESPONSE_BYTES_MAX } else { usize::MAX };
        let sketch = self.sketch.clone();
        let is_upgraded = self.conditions.as_ref().is_none_or(|conditions| conditions.is_upgraded());
        let version = if is_upgraded { numbers_message::Version::V2 } else { numbers_message::Version::V1 };
        let encode = move || {
            let kept = Accumulator::of(page, &selection, &reduction, &sketch).with_left_out(left_out);
            SeriesResponse::encode(kept, through, undivided, bytes_max, |rollup| match &form {
                RowForm::Rollups => encode_rollup(rollup),
                RowForm::Numbers(quantiles) => numbers_message::encode(&rollup, quantiles, &sketch, version),
            })
        };
        let response = respond(self.workers.run(None, encode).await);
        Ok(if apart.is_empty() { response } else { LeaderResponse::LeavesOut(apart, encode_response(&Ok(response))) })
    }

    async fn serve_hours(
        &self,
        partition: PartitionId,
        query: HoursRequest,
        deadline: Instant,
    ) -> Result<LeaderResponse, ReadError> {
        let HoursRequest { mut selection, cached } = query;
        selection.hours_max = selection.hours_max.clamp(1, RESPONSE_HOURS_MAX);
        let (page, _) = self.hours(partition, &selection, deadline).await?;
        let cached: BTreeMap<Hour, Version> = cached.into_iter().collect();
        let (rows, is_cut) = encode_rows(page.rows, &cached).await;
        Ok(LeaderResponse::Hours { is_known: page.is_known, rows, has_more: page.has_more || is_cut })
    }
}

/// The response of a node that is still starting. The requesting node tries again.
pub fn answer_while_starting() -> Bytes {
    encode_response(&Err(ReadError::Unavailable("the node is starting".to_owned())))
}

/// Encodes rows, without the rollups that the requesting node has cached in the same version. Returns whether the last rows were left out
/// because the response was full.
async fn encode_rows(rows: Vec<HourRow>, cached: &BTreeMap<Hour, Version>) -> (Vec<ResponseRow>, bool) {
    let total = rows.len();
    let mut bytes = 0;
    let mut response_rows = Vec::with_capacity(total);
    for HourRow { hour, version, stored } in rows {
        if response_rows.len() % ROWS_PER_TURN == ROWS_PER_TURN - 1 {
            tokio::task::yield_now().await;
        }
        if bytes >= RESPONSE_BYTES_MAX {
            break;
        }
        let is_cached = cached.get(&hour) == Some(&version);
        let row = (!is_cached).then(|| stored.encode());
        bytes += row.as_ref().map_or(0, Bytes::len);
        response_rows.push(ResponseRow { hour, version, row });
    }
    let is_cut = response_rows.len() < total;
    (response_rows, is_cut)
}
