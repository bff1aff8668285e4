//! Gets the current list from the node that runs the evaluator.
//!
//! The request and the response are sealed layouts (version 137, CRC32C) of a [`Request`] and of the list as JSON text, in postcard. An
//! empty response means that the requesting node has to run a check of its own.

use super::source::Scans;
use super::{AttentionResponse, list, unless_failed};
use crate::handle::Attention;
use bytes::Bytes;
use hourmark_auth::Scope;
use hourmark_detect::LatestRound;
use hourmark_model::format::NodeRequest;
use hourmark_model::format::codec::{self, Reader};
use hourmark_query::request::Consistency;
use hourmark_scan::AppFilter;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const LAYOUT: &str = "attention list";
const VERSION: u8 = NodeRequest::Attention as u8;

/// A round begins 20 seconds after the one before, and takes as long again at worst. An older list shows that the evaluator is stuck.
const AGE_MS_MAX: u64 = 60_000;

/// A check with less work takes a fraction of a second. Each request then runs its own, and sees the events that were just sent.
const ROUND_WORK_MIN: usize = 20_000;

#[derive(Serialize, Deserialize)]
struct Request {
    apps: Vec<AppFilter>,
    scope: Option<Scope>,
    limit: usize,
}

impl Attention {
    /// Like [`Attention::check`] for the time of the latest round. Returns `None` if the caller should run a check instead.
    pub async fn latest(&self, apps: &[AppFilter], scope: Option<&Scope>, limit: usize) -> Option<AttentionResponse> {
        let request = Request { apps: apps.to_vec(), scope: scope.cloned(), limit };
        let response = self.evaluator.as_ref()?(codec::seal_value(VERSION, &request)).await?;
        let json: String = codec::open(LAYOUT, VERSION, &response).and_then(Reader::last_value).ok()?;
        self.query.compute(move || serde_json::from_str(&json).ok()).await
    }

    /// Responds to another node's [`Attention::latest`] with the last round that this node has recorded.
    pub async fn serve_latest(&self, round: Option<Arc<LatestRound>>, request: &[u8]) -> Bytes {
        let request = codec::open(LAYOUT, VERSION, request).and_then(Reader::last_value);
        let (Some(round), Ok(Request { apps, scope, limit })) = (round, request) else { return Bytes::new() };
        let known = (self.known)();
        let is_current =
            round.at.0.abs_diff(self.query.conditions().now().0) <= AGE_MS_MAX && round.is_reportable(&known);
        if !is_current || round.work < ROUND_WORK_MIN {
            return Bytes::new();
        }

        let source = Scans::new(&self.query, Consistency::Linearizable);
        let respond = move || {
            // A partition that the round has missed may be back, and a check explains a lack of minutes.
            let report = unless_failed(round.report(&source, &apps, &known), &Consistency::Linearizable).ok()?;
            if report.apps.is_empty() && !report.unchecked.apps.is_empty() {
                return None;
            }
            let list = AttentionResponse { latest_round: true, ..list(report, scope.as_ref(), round.at, limit) };
            Some(codec::seal_value(VERSION, &serde_json::to_string(&list).ok()?))
        };
        self.query.compute(respond).await.unwrap_or_default()
    }
}
