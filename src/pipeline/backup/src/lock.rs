//! The lock files that keep pruning from deleting chunks on which a running backup relies.
//!
//! Each side writes its lock and then lists the locks, so at least one of two processes sees the other. Targets need no conditional write.

use crate::error::Error;
use crate::name;
use crate::run::Context;
use crate::target::LOCKS;
use bytes::Bytes;
use cluster_base::environment::lock;
use futures::channel::oneshot;
use futures::future::join;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const RENEW_INTERVAL: Duration = Duration::from_secs(60);

/// The owner gives up if it has not renewed its lock for this long.
const EXPIRED_AFTER: Duration = Duration::from_secs(5 * 60);

/// Others ignore a lock that has not been renewed for this long. The difference is the margin for calls that are in flight.
const STALE_AFTER_MS: u64 = 10 * 60 * 1000;

/// What the owner of a lock does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Backup,
    Prune,
}

/// The lock of this process.
pub struct Lock<'a> {
    context: &'a Context,
    file: String,
    /// When the last successful write began.
    renewed: Mutex<Moment>,
}

/// The lock of another process.
pub struct Other {
    pub path: String,
    pub purpose: Purpose,
    /// Whether its owner has died or given up.
    pub is_stale: bool,
}

/// A time by both clocks, because the monotonic one stops while the machine is suspended.
#[derive(Clone, Copy)]
struct Moment {
    instant: Instant,
    wall: Duration,
}

impl Purpose {
    fn suffix(self) -> &'static str {
        match self {
            Purpose::Backup => ".backup",
            Purpose::Prune => ".prune",
        }
    }
}

impl<'a> Lock<'a> {
    /// Creates a lock that is not written yet.
    pub fn new(context: &'a Context, purpose: Purpose) -> Lock<'a> {
        let file = name::generate(context, None) + purpose.suffix();
        Lock { context, file, renewed: Mutex::new(Moment::now(context)) }
    }

    /// Writes the lock, runs `work` while renewing the lock, and removes the lock.
    pub async fn hold<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let (running, mut ended) = oneshot::channel::<()>();
        let work = async move {
            let _running = running;
            self.renew().await?;
            work.await
        };
        // A write is never cancelled, because it could take effect after the deletion. If writes keep failing, `check` ends the work.
        let renewals = async {
            while timeout(RENEW_INTERVAL, &mut ended).await.is_err() {
                let _ = self.renew().await;
            }
        };
        let (result, ()) = join(work, renewals).await;
        // A lock that remains becomes stale. After a failure of the target, more retries would only delay the error.
        let path = self.path();
        if matches!(result, Err(Error::Target { .. })) {
            let _ = self.context.target.delete(&path).await;
        } else {
            let _ = self.context.delete(&path).await;
        }
        result
    }

    /// Fails if others may soon ignore the lock.
    pub fn check(&self) -> Result<(), Error> {
        let renewed = *lock(&self.renewed);
        let age = renewed.instant.elapsed().max(self.context.clock.since_epoch().saturating_sub(renewed.wall));
        if age < EXPIRED_AFTER { Ok(()) } else { Err(self.lost("was not renewed for five minutes")) }
    }

    /// Lists the other locks. Their age is relative to this lock, so that only the storage's clock matters.
    pub async fn others(&self) -> Result<Vec<Other>, Error> {
        let files = self.context.list(LOCKS).await?;
        let own = files.iter().find(|file| file.name == self.file).ok_or_else(|| self.lost("was deleted"))?;
        let mut others = Vec::new();
        for file in files.iter().filter(|file| file.name != self.file) {
            for purpose in [Purpose::Backup, Purpose::Prune] {
                if file.name.strip_suffix(purpose.suffix()).is_some_and(name::is_valid) {
                    let is_stale = own.modified_ms.saturating_sub(file.modified_ms) > STALE_AFTER_MS;
                    others.push(Other { path: format!("{LOCKS}/{}", file.name), purpose, is_stale });
                }
            }
        }
        Ok(others)
    }

    /// Deletes a file while the lock is valid. Each attempt checks that, because retries can take longer than a lock lasts.
    pub async fn delete(&self, path: &str) -> Result<(), Error> {
        let attempt = || async move {
            match self.check() {
                Ok(()) => self.context.target.delete(path).await.map(Ok),
                expired => Ok(expired),
            }
        };
        self.context.access(path, attempt).await?
    }

    async fn renew(&self) -> Result<(), Error> {
        let began = Moment::now(self.context);
        self.check()?;
        self.context.put(&self.path(), Bytes::new()).await?;
        // Others may have ignored the lock before a slow write arrived.
        self.check()?;
        *lock(&self.renewed) = began;
        Ok(())
    }

    fn path(&self) -> String {
        format!("{LOCKS}/{}", self.file)
    }

    fn lost(&self, why: &str) -> Error {
        Error::Unusable(format!("the lock {} in the backup target {why}; run the command again", self.path()))
    }
}

impl Other {
    /// Returns whether its owner may still be working for this purpose.
    pub fn is_held_for(&self, purpose: Purpose) -> bool {
        self.purpose == purpose && !self.is_stale
    }
}

impl Moment {
    fn now(context: &Context) -> Moment {
        Moment { instant: Instant::now(), wall: context.clock.since_epoch() }
    }
}
