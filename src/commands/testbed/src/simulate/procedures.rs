//! Runs the product's backup procedures for the simulator, with a target in memory that is slow and sometimes fails.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::{Environment, lock};
use futures::FutureExt;
use futures::channel::{mpsc, oneshot};
use hourmark_backup::Context;
use hourmark_backup::cluster::{ClusterError, Source};
use hourmark_backup::manifest::Manifest;
use hourmark_backup::protocol::{Http, Remote};
use hourmark_backup::target::{Listed, Target};
use hourmark_node::AcceptedLoss;
use hourmark_store::Engine;
use simulation::{Post, Procedure, RunProcedure};
use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Longer than two timeouts of the simulated client.
const RETRY_FOR: Duration = Duration::from_secs(30);

/// Of this many calls to the target, one fails before its effect, and one after it.
const FAILS_ONE_IN: u64 = 64;

const DELAY_MS_MAX: u64 = 10;

/// The content of each file, and when it was written.
type Files = BTreeMap<String, (Bytes, u64)>;

/// What outlives a command.
#[derive(Default)]
struct Storage {
    files: Mutex<Files>,
    last_backup: Mutex<Option<Manifest>>,
}

struct MemoryTarget {
    storage: Arc<Storage>,
    environment: Environment,
}

struct Channel(mpsc::UnboundedSender<Post>);

/// Creates an empty target, and returns the function that runs procedures with it.
pub fn runner() -> RunProcedure {
    let storage = Arc::new(Storage::default());
    Rc::new(move |procedure: Procedure, environment: Environment, posts: mpsc::UnboundedSender<Post>| {
        let running = run(procedure, environment, Remote(Box::new(Channel(posts))), storage.clone());
        running.map(|result| result.map_err(|error| error.to_string())).boxed_local()
    })
}

async fn run(
    procedure: Procedure,
    environment: Environment,
    remote: Remote,
    storage: Arc<Storage>,
) -> Result<(), Box<dyn Error>> {
    let context = Context {
        target: Arc::new(MemoryTarget { storage: storage.clone(), environment: environment.clone() }),
        clock: environment.clock,
        entropy: environment.entropy,
        tasks: environment.tasks,
        retry_for: RETRY_FOR,
        report: Arc::new(|_| {}),
    };
    let last_backup = || lock(&storage.last_backup).clone().expect("the simulator makes a backup first");
    let source: Arc<dyn Source> = match procedure {
        Procedure::BackUp => Arc::new(remote),
        Procedure::BackUpDisks(disks) => {
            let nodes = disks.into_iter().map(|disk| (disk, Engine::Journal)).collect();
            hourmark_node::open_stopped_nodes(nodes, AcceptedLoss::Nothing).await?
        }
        Procedure::Prune => {
            hourmark_backup::prune(
                &context,
                &last_backup().metadata.cluster_id,
                NonZeroUsize::MIN,
                &Default::default(),
            )
            .await?;
            return Ok(());
        }
        Procedure::Restore => {
            let backup = hourmark_backup::verify(&context, Some(last_backup().name.as_str())).await?;
            hourmark_backup::restore(&context, &backup, &remote).await?;
            return Ok(());
        }
    };
    let written = hourmark_backup::back_up(&context, source.as_ref()).await?;
    *lock(&storage.last_backup) = Some(written.manifest);
    Ok(())
}

impl MemoryTarget {
    async fn call<T>(&self, effect: impl FnOnce(&mut Files) -> T) -> io::Result<T> {
        let entropy = &self.environment.entropy;
        tokio::time::sleep(Duration::from_millis(entropy.next_u64() % DELAY_MS_MAX)).await;
        let draw = entropy.next_u64() % FAILS_ONE_IN;
        if draw == 0 {
            return Err(io::Error::other("simulated: the request was lost"));
        }
        let result = effect(&mut lock(&self.storage.files));
        if draw == 1 { Err(io::Error::other("simulated: the response was lost")) } else { Ok(result) }
    }
}

#[async_trait]
impl Target for MemoryTarget {
    async fn put(&self, path: &str, content: Bytes) -> io::Result<()> {
        self.call(|files| drop(files.insert(path.to_owned(), (content, self.environment.clock.now_ms())))).await
    }

    async fn get(&self, path: &str) -> io::Result<Option<Bytes>> {
        self.call(|files| files.get(path).map(|(content, _)| content.clone())).await
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<Listed>> {
        self.call(|files| {
            let listed = files.iter().filter_map(|(path, (_, modified_ms))| {
                let name = path.strip_prefix(directory)?.strip_prefix('/')?.to_owned();
                Some(Listed { name, modified_ms: *modified_ms })
            });
            listed.collect::<Vec<Listed>>()
        })
        .await
    }

    async fn delete(&self, path: &str) -> io::Result<()> {
        self.call(|files| drop(files.remove(path))).await
    }
}

#[async_trait]
impl Http for Channel {
    async fn post(&self, path: &'static str, body: Bytes) -> Result<Bytes, ClusterError> {
        let (response, received) = oneshot::channel();
        // If the channel is closed, this drops the sender of the response.
        let _ = self.0.unbounded_send(Post { path, body, response });
        let received = received.await.unwrap_or_else(|canceled| Err(canceled.to_string()));
        let (status, body) = received.map_err(ClusterError::Unavailable)?;
        let problem = || format!("{status} {}", String::from_utf8_lossy(&body));
        match status {
            200 => Ok(body),
            410 => Err(ClusterError::ExportLost(problem())),
            408 | 429 | 500.. => Err(ClusterError::Unavailable(problem())),
            _ => Err(ClusterError::Rejected(problem())),
        }
    }
}
