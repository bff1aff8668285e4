//! What must hold for bytes from outside: one module for each fuzz target. The test `parsers` uses them, too.
//!
//! They share an environment without files, and functions that correct checksums, so that inputs get past those.

pub mod backup;
pub mod batch;
pub mod entry;
pub mod frames;
pub mod kafka;
pub mod lines;
pub mod log;
pub mod messages;
pub mod otlp;
pub mod readers;
pub mod rollup;
pub mod secrets;
pub mod segment;
pub mod snapshot;

use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Clock, Entropy, Environment, Listener, Network, Stream, TaskRunner, Tasks, WallClock};
use futures::future::BoxFuture;
use hourmark_model::domain::{EventTime, SketchConfig, TimeLimits};
use hourmark_model::format::BatchBuilder;
use hourmark_readers::{Expired, Layout, Sink};
use simulation::environment::SimulatedDisk;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// The event times that are accepted: 1970 to 2100.
pub const LIMITS: TimeLimits = TimeLimits { earliest: EventTime(0), latest: EventTime(4_102_444_800_000) };

/// Sketches with the default accuracy.
pub static SKETCH: LazyLock<SketchConfig> =
    LazyLock::new(|| SketchConfig::new(0.01).expect("an accuracy that is allowed"));

/// Builds a sealed layout (version, CRC32C, content) with a valid checksum.
pub fn seal(content: &[u8]) -> Bytes {
    seal_as(1, content)
}

/// Like [`seal`] for any version of a layout.
pub fn seal_as(version: u8, content: &[u8]) -> Bytes {
    let mut bytes = hourmark_model::format::codec::begin(version);
    bytes.extend_from_slice(content);
    hourmark_model::format::codec::seal(bytes)
}

/// Takes a piece of the input, after two bytes with its length. Returns nothing at the end of the input.
pub fn piece<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = input.split_first_chunk::<2>()?;
    let length = usize::from(u16::from_le_bytes(*length)).min(rest.len());
    let (piece, rest) = rest.split_at(length);
    *input = rest;
    Some(piece)
}

/// Asserts that the executor and the reference reader give the same results for these lines.
pub fn compare_readers(layout: &Layout, lines: &[u8]) {
    let mut text = lines.to_vec();
    if !text.ends_with(b"\n") {
        text.push(b'\n');
    }
    // The executor skips texts under 1 KiB. The first copy fills its cache, and the end of the last one goes to the reference reader.
    let text = text.repeat((1024 / text.len() + 1).max(3));
    let output = |read: &dyn Fn(&mut Sink<'_>)| {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::new(&mut builder, LIMITS, Expired::default(), &|_| 0);
        read(&mut sink);
        let left_out = sink.left_out().clone();
        (sink.finish(), left_out)
    };
    assert_eq!(output(&|sink| layout.read(&text, sink)), output(&|sink| layout.read_by_reference(&text, sink)));
}

/// Runs a future to its end on one thread. Time only passes when all tasks wait.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime without a thread of its own").block_on(future)
}

/// An environment with `disk` and a network without other nodes.
pub fn environment(disk: &SimulatedDisk) -> Environment {
    Environment {
        network: Arc::new(Silence),
        disk: Arc::new(disk.clone()),
        clock: WallClock::new(Standing),
        entropy: Arc::new(Counter(AtomicU64::new(0))),
        tasks: Tasks::new(Arc::new(Inline)),
    }
}

struct Silence;

#[async_trait]
impl Network for Silence {
    async fn listen(&self, _: &str) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn connect(&self, _: &str) -> io::Result<Box<dyn Stream>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

struct Standing;

impl Clock for Standing {
    fn since_epoch(&self) -> Duration {
        Duration::from_secs(1_795_377_600)
    }
}

struct Counter(AtomicU64);

impl Entropy for Counter {
    fn next_u64(&self) -> u64 {
        self.0.fetch_add(0x9E37_79B9_7F4A_7C15, Ordering::Relaxed)
    }
}

struct Inline;

impl TaskRunner for Inline {
    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }
}
