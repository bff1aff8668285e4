//! Hands an export request to the write path, so that its spans count once however often it is resent.
//!
//! The hash of the uncompressed message and the app template is the request's sequence number. Each partition deduplicates its own part,
//! so a retry must send each span to the same partition as the first attempt. The app decides that, which is why the template must come
//! with the request, and not from a node's settings.
//!
//! Nodes with different exclusions never count a span twice. A span that only some of them exclude counts at most once.

use crate::namespaces::Namespaces;
use crate::protocol::{Encoding, Signal};
use crate::response::{PartialSuccess, dropped_calls};
use crate::rules::Rules;
use crate::traces::{Remarks, read_traces};
use crate::unreported::Unreported;
use crate::{json, protobuf};
use bytes::Bytes;
use hourmark_ingest::intake::{Content, Declared, Sent, catching_panics};
use hourmark_ingest::{BodyHash, Error, Intake, Permit, Source, Submission};
use hourmark_model::domain::WeightLimit;
use hourmark_model::format::{Overflow, RequestKey};
use hourmark_readers::{Encoding as Compression, Sink};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// Only smaller exports wait for others. SDKs send a full batch of 512 spans immediately, and more may be waiting behind it.
const SMALL_SPANS_MAX: u64 = 256;
const SMALL_BYTES_MAX: usize = 128 << 10;

/// The outcome of an export request whose events are durable.
#[derive(Debug)]
pub struct Exported {
    /// What to tell the client.
    pub response: PartialSuccess,
    /// The number of valid spans that did not become events.
    pub ignored: u64,
    /// The apps that have spans in it, but no requests.
    pub apps_without_requests: BTreeSet<String>,
    /// The spans that were discarded, because their app counts from histograms.
    pub unreported: Unreported,
    /// What its sampled roots vouch for.
    pub root_limit: Option<WeightLimit>,
    /// Whether it has waited to share a write with other exports.
    pub is_paced: bool,
}

/// Ingests an `ExportTraceServiceRequest`, and returns when its events are durable. `permit` must have reserved the bytes of `message`.
pub async fn export(
    intake: &Intake,
    namespaces: &Namespaces,
    rules: Rules,
    encoding: Encoding,
    compression: Compression,
    message: Bytes,
    permit: Permit,
) -> Result<Exported, Error> {
    let (message, permit, identity) =
        identify(intake, Signal::Traces, &rules, (encoding, compression), message, permit).await?;
    let traces = Arc::new(Traces { message, encoding, rules, remarks: Mutex::default() });
    let submission = Submission { source: traces.clone(), key: Some(identity), is_strict: false };
    let scope = permit.allowance().scope().cloned();
    let checked = intake.check(submission, permit).await?;
    let is_paced = checked.is_paced();
    let receipt = checked.deliver().await?;
    let Remarks { ignored, root_limit, services, apps_without_requests, unreported, .. } =
        std::mem::take(&mut *traces.remarks());
    let mut response = PartialSuccess::of(&receipt.rejections);
    if receipt.rejections.count > 0 {
        static WITH_REJECTED_SPANS: AtomicU64 = AtomicU64::new(0);
        log_sparingly(&WITH_REJECTED_SPANS, response.message());
    }
    if let Some(warning) = dropped_calls(&receipt.rejections) {
        static WITH_DROPPED_CALLS: AtomicU64 = AtomicU64::new(0);
        log_sparingly(&WITH_DROPPED_CALLS, warning);
    }
    // The spans of an app that counts from histograms are not stored, so the request can pass although that app is outside the scope.
    let services = services.into_iter().filter(|service| scope.as_ref().is_none_or(|scope| scope.has(&service.app)));
    if let Some(warning) = namespaces.observe(services) {
        tracing::warn!("{warning}");
        response.warn(warning);
    }
    Ok(Exported { response, ignored, apps_without_requests, unreported, root_limit, is_paced })
}

/// Returns the uncompressed message, and the identity under which its retries are recognized.
pub async fn identify(
    intake: &Intake,
    signal: Signal,
    rules: &Rules,
    (encoding, compression): (Encoding, Compression),
    message: Bytes,
    permit: Permit,
) -> Result<(Bytes, Permit, RequestKey), Error> {
    // These texts are part of stored hashes, so they must not change.
    let (name, list) = match signal {
        Signal::Traces => ("traces", "resourceSpans"),
        Signal::Metrics => ("metrics", "resourceMetrics"),
        Signal::Logs => unreachable!("logs are discarded"),
    };
    let options = match encoding {
        Encoding::Protobuf => format!("otlp {name} protobuf {}", rules.app),
        Encoding::Json => format!("otlp {name} json {}", rules.app),
    };
    let sent =
        Sent { declared: Declared::Other, encoding: compression, bytes: message, is_strict: false, is_periodic: false };
    let naming = Rules { app: rules.app.clone(), ..Rules::default() };
    let first_app = move |body: &[u8]| match encoding {
        Encoding::Protobuf => protobuf::first_app(body, &naming),
        Encoding::Json => json::first_app(body, list, &naming),
    };
    let bytes_max = intake.settings().export_bytes_max();
    let (sent, permit, identity) = intake.identify_by_body(sent, &options, bytes_max, permit, first_app).await?;
    intake.metrics().bytes.inc_by(sent.bytes.len() as u64);
    Ok((sent.bytes, permit, identity))
}

/// Logs the 1st, 2nd, 4th, 8th such request and so on, because many senders never show the response.
pub fn log_sparingly(requests: &AtomicU64, warning: &str) {
    let requests = requests.fetch_add(1, Ordering::Relaxed) + 1;
    if requests.is_power_of_two() {
        tracing::warn!(requests, "{warning}");
    }
}

struct Traces {
    message: Bytes,
    encoding: Encoding,
    rules: Rules,
    /// The result of the last read.
    remarks: Mutex<Remarks>,
}

impl Traces {
    fn remarks(&self) -> MutexGuard<'_, Remarks> {
        self.remarks.lock().expect("nothing panics while it holds the lock")
    }
}

impl Source for Traces {
    fn overflow(&self) -> Overflow {
        // An exporter drops a rejected export instead of dividing it.
        Overflow::Merge
    }

    fn bytes(&self) -> usize {
        self.message.len()
    }

    fn content(&self) -> Content {
        Content::RequestsAndCalls
    }

    fn may_wait(&self) -> bool {
        self.rules.is_periodic && self.remarks().spans < SMALL_SPANS_MAX && self.bytes() < SMALL_BYTES_MAX
    }

    /// The sequence number covers the whole message already, so nothing is hashed here.
    fn read(&self, sink: &mut Sink<'_>, _: &mut BodyHash) -> Result<(), Error> {
        let remarks = catching_panics(|| {
            read_traces(&self.message, self.encoding, &self.rules, sink)
                .map_err(|error| Error::Unread(error.to_string()))
        })?;
        *self.remarks() = remarks;
        Ok(())
    }
}
