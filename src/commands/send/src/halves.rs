//! Sends a body in two halves if a proxy or a node rejects it for its size.
//!
//! The body's sequence number is first used for a *marker*. A sequence number belongs to its first body, so either the whole body counts
//! or its halves do, whatever limits other attempts meet. The halves have a producer ID of their own, and may be halved again.

use super::sender::{Prepared, Sender};
use bytes::Bytes;
use hourmark_client::{Error, LineError, Receipt, join_tokens};
use hourmark_console::body_format::BodyFormat;
use hourmark_readers::Layout;
use memchr::{memchr, memchr_iter, memrchr};
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// Blank lines that no input has. Clusters remember their hash, so they must not change.
const MARKER: &[u8] = b" \t \t\t \n\t \t  \t\n";

/// Like [`Sender::send`] for the request that was prepared from `lines`.
pub async fn send(
    sender: &Sender<'_>,
    sequence: u64,
    prepared: Prepared,
    lines: &Bytes,
    layout: &Layout,
) -> Result<Receipt, Error> {
    let result = sender.send(sequence, prepared, layout).await;
    // The sequence number may have been used for a marker.
    let needs_halves = matches!(&result, Err(Error::Refused(response)) if response.status == 413 || response.code == "sequence_reused");
    let Some(middle) = middle_of(lines).filter(|_| needs_halves) else { return result };
    sender.request(sequence, Bytes::from_static(MARKER), BodyFormat::Ndjson).await?;

    let producer = format!("halves-{:032x}", xxh3_128_with_seed(sender.producer.as_bytes(), sequence));
    let of_halves = Sender { producer, ..sender.clone() };
    let send_half = async |number: u64, half: Bytes| {
        let (prepared, _) = of_halves.prepare_counting(half.clone(), layout).await;
        Box::pin(send(&of_halves, number, prepared, &half, layout)).await
    };
    let first = send_half(0, lines.slice(..middle)).await?;
    let second = send_half(1, lines.slice(middle..)).await?;
    sender.progressed_at.set(of_halves.progressed_at.get());
    Ok(joined(first, second, memchr_iter(b'\n', &lines[..middle]).count() as u64))
}

/// Returns the start of a line near the middle; `None` if there is only one line.
fn middle_of(lines: &[u8]) -> Option<usize> {
    let inner = lines.split_last()?.1;
    let (before, after) = inner.split_at(inner.len() / 2);
    Some(memrchr(b'\n', before).or_else(|| Some(before.len() + memchr(b'\n', after)?))? + 1)
}

fn joined(first: Receipt, second: Receipt, first_lines: u64) -> Receipt {
    let later_errors = second.errors.into_iter().map(|error| LineError { line: first_lines + error.line, ..error });
    Receipt {
        accepted: first.accepted + second.accepted,
        duplicate: first.duplicate + second.duplicate,
        rejected: first.rejected + second.rejected,
        errors: first.errors.into_iter().chain(later_errors).collect(),
        token: first
            .token
            .into_iter()
            .chain(second.token)
            .reduce(|one, other| join_tokens([&*one, &*other].into_iter())),
        warnings: [first.warnings, second.warnings].concat(),
        losses: [first.losses, second.losses].concat(),
    }
}
