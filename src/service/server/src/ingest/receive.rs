//! Receives the body of a request within the node's budget.

use super::errors;
use crate::http::Problem;
use axum::body::Body;
use axum::http::StatusCode;
use bytes::Bytes;
use hourmark_ingest::Permit;
use hourmark_ingest::intake::Intake;
use http_body_util::BodyExt;
use std::time::Duration;
use tokio::time::timeout;

/// Bodies up to this size are copied, so that the connection can reuse its buffer of at least 8 KiB.
const COPIED_BYTES_MAX: usize = 1024;

/// How long a client may pause while it sends a body. Meanwhile its request takes a part of the budget from others.
pub const STALL_MAX: Duration = Duration::from_secs(15);

/// Receives a body, and reserves each piece in the budget. `length`: its `Content-Length`.
pub fn body(
    intake: &Intake,
    length: Option<usize>,
    body: Body,
    permit: &mut Permit,
) -> impl Future<Output = Result<Bytes, Problem>> {
    body_within(intake, intake.settings().body_bytes_max, length, body, permit)
}

/// Like [`body`], with another limit.
pub async fn body_within(
    intake: &Intake,
    bytes_max: usize,
    length: Option<usize>,
    mut body: Body,
    permit: &mut Permit,
) -> Result<Bytes, Problem> {
    if let Some(bytes) = length {
        if bytes > bytes_max {
            return Err(errors::too_large(format!("the body has {bytes} bytes, but the limit is {bytes_max}")));
        }
        // Rejects early what would not fit. The reservation is not kept: a client that announces a large body and sends it slowly must not
        // block others.
        permit.grow(bytes).map_err(errors::overloaded)?;
        permit.shrink(bytes);
    }
    let mut collected = intake.buffers().take(length);
    while let Some(frame) = timeout(STALL_MAX, body.frame()).await.map_err(|_| errors::stalled(STALL_MAX))? {
        let frame = frame.map_err(|error| {
            let detail = format!("the body is incomplete: {error}");
            Problem::new(StatusCode::BAD_REQUEST, "incomplete_body", detail)
        })?;
        let Ok(data) = frame.into_data() else { continue };
        if collected.len() + data.len() > bytes_max {
            return Err(errors::too_large(format!("the body exceeds the limit of {bytes_max} bytes")));
        }
        permit.grow(data.len()).map_err(errors::overloaded)?;
        if collected.is_empty() && length == Some(data.len()) {
            // The whole body is in one piece, as for most small ones. `data` is a slice, which keeps the connection's whole buffer.
            let is_small = data.len() <= COPIED_BYTES_MAX;
            return Ok(if is_small { Bytes::copy_from_slice(&data) } else { data });
        }
        collected.extend_from_slice(&data);
    }
    Ok(intake.buffers().freeze(collected))
}
