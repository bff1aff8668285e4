//! The only way to the outside world: network, disk, clock, random numbers, tasks. Also two helpers for the whole repository:
//! [`lock()`] and [`Backoff`].
//!
//! Production uses the implementations of tokio and the operating system, such as [`SystemDisk`]. The simulator uses turmoil's network, a
//! simulated disk, a clock that may be wrong, and a seeded generator. Nothing else in the product may use a socket, a file of the log, the
//! wall clock or a random number (clippy's `disallowed-methods` checks this). Monotonic time is `tokio::time::Instant`, which the simulator
//! controls.

mod backoff;
mod clock;
mod direct;
mod disk;
mod entropy;
mod lock;
mod named_file;
mod network;
mod path_error;
mod system_disk;
mod tasks;
mod turn;

pub use backoff::Backoff;
pub use clock::{Clock, SystemClock, TimeRange, WallClock};
pub use disk::{Access, BLOCK_BYTES, Disk, DiskUsage, File, has_too_many_files, is_exhausted};
pub use entropy::{Entropy, SystemEntropy};
pub use lock::{lock, read_lock, write_lock};
pub use network::{Accepted, Listener, Network, Stream, TcpNetwork};
pub use path_error::{at_path, os_error, with_path};
pub use system_disk::{SystemDisk, allow_many_open_files, birth, create_private_files, volatile_file_system};
pub use tasks::{TaskRunner, Tasks, ThreadPool, Work};
pub use turn::next_turn;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// Everything a node may use of the world around it. Cheap to clone.
#[derive(Clone)]
pub struct Environment {
    /// Listens and connects.
    pub network: Arc<dyn Network>,
    /// Files of this node; paths are relative to its data directory.
    pub disk: Arc<dyn Disk>,
    /// Wall-clock time, which may jump.
    pub clock: WallClock,
    /// Random numbers.
    pub entropy: Arc<dyn Entropy>,
    /// Spawns named tasks and runs blocking work.
    pub tasks: Tasks,
}

impl Environment {
    /// Returns the operating system's environment, with files in `data_directory`. Creates a missing directory, and fails if that is
    /// impossible.
    pub fn system(data_directory: impl Into<PathBuf>) -> io::Result<Environment> {
        Ok(Environment {
            network: Arc::new(TcpNetwork),
            disk: Arc::new(SystemDisk::new(data_directory)?),
            clock: WallClock::new(SystemClock),
            entropy: Arc::new(SystemEntropy),
            tasks: Tasks::new(Arc::new(ThreadPool::default())),
        })
    }
}
