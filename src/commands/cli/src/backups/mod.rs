//! What `backup`, `restore` and `verify` share: the targets, the connection to the cluster, progress, results and errors.
//!
//! The targets are here instead of in `hourmark-backup`, so that the build of the server does not wait for `object_store`.

mod bucket;
mod credentials;
mod directory;
mod interruptible;
mod listing;
mod location;
mod progress;
mod summary;

pub use interruptible::Interruptible;
pub use listing::{list, prune};
pub use summary::Summary;

use async_trait::async_trait;
use bucket::Bucket;
use bytes::Bytes;
use cluster::environment::{SystemClock, SystemEntropy, Tasks, ThreadPool, WallClock, lock};
use credentials::Principal;
use directory::Directory;
use hourmark_backup::cluster::ClusterError;
use hourmark_backup::protocol::{Http, MEDIA_TYPE, Remote};
use hourmark_backup::target::{CHUNKS, Target};
use hourmark_backup::{Context, Error, Progress};
use hourmark_client::{self as client, Client};
use hourmark_console::connection::Connection;
use hourmark_console::failure::{Exit, Failure};
use location::Location;
use progress::Meter;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The flags for accessing a target.
#[derive(Debug, clap::Args)]
pub struct Storage {
    /// Access the bucket with the cloud identity of this machine or pod, instead of keys in environment variables
    #[arg(long)]
    instance_credentials: bool,
}

impl Storage {
    /// Opens a target without changing it.
    pub fn open(&self, target: &Path) -> Result<Arc<dyn Target>, Failure> {
        let usage = |message: String| Failure::new(Exit::Usage, message);
        match Location::parse(target).map_err(usage)? {
            Location::Directory => Ok(Arc::new(Directory::new(target, tasks()))),
            Location::Bucket { provider, name, prefix } => {
                let identity = if self.instance_credentials { Principal::Instance } else { Principal::Keys };
                let settings = credentials::settings(provider, identity, &|variable| std::env::var(variable).ok());
                let bucket = Bucket::new(provider, &name, prefix, settings.map_err(usage)?);
                let explain = |error| {
                    let cause = with_cause(&error);
                    // The library has no error variant for missing CA certificates.
                    let advice = if cause.contains("certificate") {
                        "; install the system's CAs, or set SSL_CERT_FILE to a file with CAs"
                    } else {
                        ""
                    };
                    usage(format!("cannot use the bucket {name}: {cause}{advice}"))
                };
                Ok(Arc::new(bucket.map_err(explain)?))
            }
        }
    }

    /// Opens a target for writing. A directory is created if it is missing.
    pub fn create(&self, target: &Path) -> Result<Arc<Interruptible>, Failure> {
        if Location::parse(target) == Ok(Location::Directory) {
            directory::prepare(target).map_err(|error| {
                Failure::io(format_args!("cannot create the directory {}", target.display()), &error)
            })?;
        }
        Ok(Arc::new(Interruptible::new(self.open(target)?, tasks())))
    }
}

/// Fails for a directory that does not exist, which would look like a target without backups.
pub fn require_existing(target: &Path) -> Result<(), Failure> {
    if Location::parse(target) == Ok(Location::Directory) && target.try_exists().is_ok_and(|exists| !exists) {
        return Err(Failure::new(Exit::NotFound, format!("the directory {} does not exist", target.display())));
    }
    Ok(())
}

/// Creates the context of a procedure. It shows progress on stderr until it is dropped.
pub fn context(target: Arc<dyn Target>, retry_for: Duration) -> Context {
    let meter = Mutex::new(Meter::default());
    Context {
        target,
        clock: WallClock::new(SystemClock),
        entropy: Arc::new(SystemEntropy),
        tasks: tasks(),
        retry_for,
        report: Arc::new(move |progress: Progress| lock(&meter).show(progress)),
    }
}

fn tasks() -> Tasks {
    Tasks::new(Arc::new(ThreadPool::default()))
}

/// Converts the error of a procedure.
pub fn failure(error: Error) -> Failure {
    let message = error.to_string();
    match error {
        Error::Cluster(ClusterError::Unavailable(_)) => Failure::new(Exit::Unavailable, message),
        Error::Cluster(ClusterError::ExportLost(_)) => Failure::new(
            Exit::Failed,
            format!(
                "a partition could not be read in several attempts: {message}\nA node rebuilds corrupt data at its next start. Then run `hourmark verify`, and back up again."
            ),
        ),
        Error::Target { source, .. } => {
            let cause = with_cause(&source);
            let advice = match source.kind() {
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                    "\nTo make room, run the command with --prune --keep N."
                }
                // The library passes on the bucket's response only as text.
                ErrorKind::InvalidInput if cause.contains("Content-MD5") => "\nSet AWS_CHECKSUM_ALGORITHM=SHA256.",
                _ => "",
            };
            Failure::new(Exit::Failed, format!("{message}: {cause}{advice}"))
        }
        Error::Damaged { path, .. } => {
            let repair = if path.starts_with(CHUNKS) {
                " If the cluster still runs, take a new backup, which replaces the damaged chunks that it needs. \
                 Otherwise, `hourmark restore --skip-damaged` loads the rest."
            } else {
                ""
            };
            Failure::new(Exit::Failed, format!("{message}\nChoose another backup with --backup NAME.{repair}"))
        }
        Error::NotFound(_) => Failure::new(Exit::NotFound, message),
        Error::Ambiguous(_) => Failure::new(Exit::Usage, message),
        Error::Cluster(ClusterError::Rejected(_)) | Error::Newer(_) | Error::Unusable(_) => {
            Failure::new(Exit::Failed, message)
        }
    }
}

/// Adds the innermost cause, such as "connection refused", which the errors of HTTP requests leave out.
fn with_cause(mut error: &dyn std::error::Error) -> String {
    let message = error.to_string();
    while let Some(source) = error.source() {
        error = source;
    }
    let cause = error.to_string();
    if message.contains(&cause) { message } else { format!("{message}: {cause}") }
}

/// A running cluster.
pub struct Online {
    /// The source of a backup, or the destination of a restore.
    pub remote: Remote,
    /// The exit code for the last rejected request, which a [`ClusterError`] cannot carry.
    exit: Arc<Mutex<Exit>>,
}

impl Online {
    /// `timeout`: how long each request is retried.
    pub fn new(connection: &Connection, timeout: Duration) -> Result<Online, Failure> {
        let exit = Arc::new(Mutex::new(Exit::Failed));
        let requests = Requests { client: connection.patient_client()?, timeout, exit: exit.clone() };
        Ok(Online { remote: Remote(Box::new(requests)), exit })
    }

    /// Like [`failure`], with the exit codes that other commands have for errors such as a missing API key.
    pub fn failure(&self, error: Error) -> Failure {
        match error {
            Error::Cluster(ClusterError::Rejected(message)) => Failure::new(*lock(&self.exit), message),
            other => failure(other),
        }
    }
}

struct Requests {
    client: Client,
    timeout: Duration,
    exit: Arc<Mutex<Exit>>,
}

#[async_trait]
impl Http for Requests {
    async fn post(&self, path: &'static str, body: Bytes) -> Result<Bytes, ClusterError> {
        self.client.post_bytes(path, MEDIA_TYPE, body, self.timeout).await.map_err(|error| self.convert(error))
    }
}

impl Requests {
    fn convert(&self, error: client::Error) -> ClusterError {
        let failure = match error {
            client::Error::Unavailable { .. } => return ClusterError::Unavailable(Failure::from(error).message),
            client::Error::Refused(response) if response.status == 410 => {
                return ClusterError::ExportLost(response.detail);
            }
            client::Error::Refused(response) if response.status == 409 => Failure::new(Exit::Failed, response.detail),
            other => Failure::from(other),
        };
        *lock(&self.exit) = failure.exit;
        ClusterError::Rejected(failure.message)
    }
}
