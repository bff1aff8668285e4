//! Requests the stored points of cumulative histograms from a replica, and serves such requests.
//!
//! The request and the response are sealed layouts (version 146, CRC32C) of the addresses, and of the values of the first of them, in
//! postcard. There is no read barrier, because a write from an outdated point is rejected anyway.

use bytes::Bytes;
use cluster::{Cluster, PartitionId, Target};
use hourmark_ingest::{AppendError, Replica};
use hourmark_model::format::codec::{self, Reader};
use hourmark_model::format::{Address, NodeRequest};
use hourmark_store::Store;
use tokio::time::Instant;

const LAYOUT: &str = "stored points";
const VERSION: u8 = NodeRequest::Points as u8;

/// A response ends with the value that reaches this size. The events of so many points fill about a batch.
const RESPONSE_BYTES_TARGET: usize = 256 << 10;

/// See [`EventLog::points`](hourmark_ingest::EventLog::points).
pub async fn fetch(
    cluster: &Cluster,
    partition: PartitionId,
    replica: Replica,
    addresses: &[Address],
    deadline: Instant,
) -> Result<Vec<Option<Bytes>>, AppendError> {
    let targets: &[Target] =
        if replica == Replica::Nearest { &[Target::Local, Target::Leader] } else { &[Target::Leader] };
    let mut why = "its replica is not open yet".to_owned();
    for target in targets {
        match cluster.call(partition, *target, codec::seal_value(VERSION, &addresses), deadline).await {
            Ok(response) if let Ok(values) = codec::open(LAYOUT, VERSION, &response).and_then(Reader::last_value) => {
                return Ok(values);
            }
            Ok(_) => {}
            Err(error) => why = error.to_string(),
        }
    }
    Err(AppendError::Unavailable(why))
}

/// Responds for this node's replica; `None` if it cannot.
pub fn serve(store: &Store, partition: PartitionId, request: &[u8]) -> Option<Bytes> {
    let addresses: Vec<Address> = codec::open(LAYOUT, VERSION, request).ok()?.last_value().ok()?;
    let state = store.find(partition)?;
    let mut values = Vec::new();
    let mut bytes = 0;
    for address in addresses {
        let value = state.points(address);
        bytes += value.as_ref().map_or(0, Bytes::len);
        values.push(value);
        if bytes >= RESPONSE_BYTES_TARGET {
            break;
        }
    }
    Some(codec::seal_value(VERSION, &values))
}
