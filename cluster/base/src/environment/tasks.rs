//! Named tasks that belong to a node, and threads for blocking work.
//!
//! A panic in a task, or [`Tasks::fail`], stops the node, because a partly working node does more harm than a node that is down. The owner
//! of the node waits for [`Tasks::failed`] alongside its own work.

use super::lock::lock;
use crate::history::{self, Observation};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::task::{AbortHandle, JoinHandle};

/// Blocking work.
pub type Work = Box<dyn FnOnce() + Send>;

/// How the tasks and the blocking work of a node are run.
pub trait TaskRunner: Send + Sync + 'static {
    /// Runs blocking `work` to its end, off the async threads; the future completes after it.
    fn run(&self, work: Work) -> BoxFuture<'static, ()>;

    /// Like [`TaskRunner::run`], for `work` that keeps a core busy. At most one such piece of work per core runs at a time. Further pieces
    /// wait, and are dropped if their caller is dropped before they begin.
    fn run_in_turn(&self, work: Work) -> BoxFuture<'static, ()> {
        self.run(work)
    }

    /// How many pieces of work can make progress at the same time; `None` if there is no such limit, as in the simulator.
    fn cores(&self) -> Option<usize> {
        None
    }

    /// The resident memory of the process that runs the tasks; `None` if it is unknown, as in the simulator.
    fn resident_bytes(&self) -> Option<u64> {
        None
    }

    /// Like [`TaskRunner::run`], with low priority.
    fn run_in_background(&self, work: Work) -> BoxFuture<'static, ()> {
        self.run(work)
    }

    /// Returns a future that a task called `name` must wait for before it begins. Only the simulator returns a future, to make the task
    /// hang.
    fn hold(&self, _name: &'static str) -> Option<BoxFuture<'static, ()>> {
        None
    }
}

/// Tokio's threads for blocking work, and a few threads of low priority for background work.
#[derive(Debug)]
pub struct ThreadPool {
    background: OnceLock<mpsc::Sender<Work>>,
    cores: usize,
    /// One permit for each core.
    turns: Arc<Semaphore>,
}

impl Default for ThreadPool {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        ThreadPool { background: OnceLock::new(), cores, turns: Arc::new(Semaphore::new(cores)) }
    }
}

/// How much the `nice` value of background threads is raised on Linux. With 5, a background thread gets a third of a normal thread's share
/// while both are runnable. With a smaller share, flushing rollups would fall further and further behind on a busy node.
#[cfg(target_os = "linux")]
const BACKGROUND_NICE: i32 = 5;

impl ThreadPool {
    /// Returns the queue of the background threads. The threads end when the queue is dropped.
    fn background(&self) -> &mpsc::Sender<Work> {
        self.background.get_or_init(|| {
            let (sender, receiver) = mpsc::channel::<Work>();
            let receiver = Arc::new(Mutex::new(receiver));
            // Use half as many threads as cores, because many threads of low priority would together take much time from the other threads.
            // Use at least two, because flushing rollups takes seconds, and merging must not wait for a flush.
            let threads = self.cores.div_ceil(2).max(2);
            for _ in 0..threads {
                let receiver = receiver.clone();
                let thread = std::thread::Builder::new().name("background".to_owned());
                thread.spawn(move || work_in_background(&receiver)).expect("the system starts a thread");
            }
            sender
        })
    }
}

fn work_in_background(works: &Mutex<mpsc::Receiver<Work>>) {
    // Changes the priority of this thread alone. If the system refuses, the work runs with normal priority.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::getpriority_process(None)
        .and_then(|nice| rustix::process::setpriority_process(None, nice + BACKGROUND_NICE));
    let next = || lock(works).recv();
    while let Ok(work) = next() {
        work();
    }
}

#[allow(clippy::disallowed_methods, reason = "the only direct use of threads for blocking work")]
impl TaskRunner for ThreadPool {
    fn run(&self, work: Work) -> BoxFuture<'static, ()> {
        Box::pin(finished(tokio::task::spawn_blocking(work)))
    }

    fn run_in_turn(&self, work: Work) -> BoxFuture<'static, ()> {
        let turns = self.turns.clone();
        Box::pin(async move {
            let turn = turns.acquire_owned().await.expect("nobody closes it");
            // The work keeps its permit until the work ends, even if the caller is dropped earlier.
            let work = Box::new(move || {
                let _turn = turn;
                work();
            });
            finished(tokio::task::spawn_blocking(work)).await;
        })
    }

    fn cores(&self) -> Option<usize> {
        Some(self.cores)
    }

    fn resident_bytes(&self) -> Option<u64> {
        // Only Linux has this file.
        let status = std::fs::read_to_string("/proc/self/status").ok()?;
        let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
        let kib: u64 = size.trim().strip_suffix(" kB")?.parse().ok()?;
        Some(kib * 1024)
    }

    fn run_in_background(&self, work: Work) -> BoxFuture<'static, ()> {
        let (sender, outcome) = oneshot::channel();
        let work = move || {
            // Fails only if the caller was dropped.
            let _ = sender.send(std::panic::catch_unwind(AssertUnwindSafe(work)));
        };
        self.background().send(Box::new(work)).expect("the threads live as long as their queue");
        Box::pin(async move {
            if let Ok(Err(panic)) = outcome.await {
                std::panic::resume_unwind(panic);
            }
        })
    }
}

/// Waits for blocking work, and passes a panic in it on to the caller.
async fn finished(work: JoinHandle<()>) {
    if let Err(error) = work.await
        && error.is_panic()
    {
        std::panic::resume_unwind(error.into_panic());
    }
}

/// Spawns and owns the tasks of one node. Cheap to clone; all clones own the same tasks.
#[derive(Clone)]
pub struct Tasks {
    runner: Arc<dyn TaskRunner>,
    failure: Arc<watch::Sender<Option<String>>>,
    running: Arc<Mutex<Vec<AbortHandle>>>,
}

impl Tasks {
    /// Creates an empty set of tasks, which `runner` will run.
    pub fn new(runner: Arc<dyn TaskRunner>) -> Tasks {
        Tasks { runner, failure: Arc::new(watch::channel(None).0), running: Arc::default() }
    }

    /// Spawns a task that runs until it ends, its handle is aborted or the node shuts down. A panic in the task stops the node, with `name`
    /// in the message.
    pub fn spawn<F>(&self, name: &'static str, future: F) -> JoinHandle<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_boxed(name, Box::pin(future))
    }

    /// Not generic, because tokio compiles its task machinery again for each type of future.
    #[allow(clippy::disallowed_methods, reason = "the only place that spawns tasks")]
    fn spawn_boxed(&self, name: &'static str, future: BoxFuture<'static, ()>) -> JoinHandle<()> {
        let tasks = self.clone();
        let hold = self.runner.hold(name);
        let handle = tokio::spawn(async move {
            if let Some(hold) = hold {
                hold.await;
            }
            if let Err(panic) = AssertUnwindSafe(future).catch_unwind().await {
                tasks.fail(format!("task {name} panicked: {}", panic_text(&*panic)));
            }
        });
        let mut running = lock(&self.running);
        if running.len() == running.capacity() {
            running.retain(|task| !task.is_finished());
        }
        running.push(handle.abort_handle());
        handle
    }

    /// See [`TaskRunner::cores`].
    pub fn cores(&self) -> Option<usize> {
        self.runner.cores()
    }

    /// See [`TaskRunner::resident_bytes`].
    pub fn resident_bytes(&self) -> Option<u64> {
        self.runner.resident_bytes()
    }

    /// Runs blocking work (files, compression) off the async threads and waits for its result.
    pub async fn blocking<T, W>(&self, work: W) -> T
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        self.run(work, |work| self.runner.run(work)).await
    }

    /// Like [`Tasks::blocking`], for long computations. At most one computation per core runs at a time, because more computations would
    /// only evict each other's caches, and take time from the threads that serve requests.
    pub async fn in_turn<T, W>(&self, work: W) -> T
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        self.run(work, |work| self.runner.run_in_turn(work)).await
    }

    /// Like [`Tasks::blocking`], with low priority, for work of milliseconds and more.
    pub async fn background<T, W>(&self, work: W) -> T
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        self.run(work, |work| self.runner.run_in_background(work)).await
    }

    async fn run<T, W>(&self, work: W, run: impl FnOnce(Work) -> BoxFuture<'static, ()>) -> T
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let run = run(Box::new(move || {
            // Fails only if the caller was dropped.
            let _ = sender.send(work());
        }));
        run.await;
        receiver.await.expect("blocking work runs to its end before its future completes")
    }

    /// Stops the node after a fatal error, such as a failed fsync, damaged state or a broken invariant. Only the first reason is kept.
    pub fn fail(&self, reason: String) {
        tracing::error!(%reason, "the node is stopping");
        self.stop(reason);
    }

    /// Like [`Tasks::fail`] for a planned end, such as the node's removal: no error is logged.
    pub fn stop(&self, reason: String) {
        self.failure.send_if_modified(|failure| {
            let is_first = failure.is_none();
            failure.get_or_insert_with(|| reason.clone());
            is_first
        });
        history::record(Observation::NodeFailed { reason: &reason });
    }

    /// Waits until the node has to stop, and says why.
    pub async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        let reason = failure.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        match reason {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }

    /// Aborts every task that still runs.
    pub fn shutdown(&self) {
        for task in lock(&self.running).drain(..) {
            task.abort();
        }
    }
}

/// The message of a panic, where it has one.
pub fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn background_work_gives_its_result_and_its_panic() {
        let tasks = Tasks::new(Arc::new(ThreadPool::default()));
        assert_eq!(tasks.background(|| 7).await, 7);
        let panicking = AssertUnwindSafe(tasks.background(|| panic!("in the background"))).catch_unwind().await;
        assert_eq!(panic_text(&*panicking.unwrap_err()), "in the background");
        assert_eq!(tasks.background(|| 8).await, 8, "its threads go on");
    }

    #[tokio::test]
    async fn long_work_takes_turns_and_gives_them_back() {
        let pool = ThreadPool { turns: Arc::new(Semaphore::new(1)), ..ThreadPool::default() };
        let turns = pool.turns.clone();
        let tasks = Tasks::new(Arc::new(pool));
        let (begin, begun) = oneshot::channel();
        let (go_on, may_go_on) = mpsc::channel::<()>();
        let other = tasks.clone();
        let work = move || {
            begin.send(()).unwrap();
            may_go_on.recv().unwrap();
        };
        let first = tasks.spawn("first", async move { other.in_turn(work).await });
        begun.await.unwrap();
        assert_eq!(tasks.in_turn(|| 1).now_or_never(), None, "another one has the turn");
        assert_eq!(tasks.blocking(|| 2).await, 2, "short work does not wait");
        // Its caller is aborted; the work itself goes on, and keeps its permit.
        first.abort();
        assert!(first.await.unwrap_err().is_cancelled());
        assert_eq!(turns.available_permits(), 0);
        go_on.send(()).unwrap();
        assert_eq!(tasks.in_turn(|| 3).await, 3);
        let panicking = AssertUnwindSafe(tasks.in_turn(|| panic!("in its turn"))).catch_unwind().await;
        assert_eq!(panic_text(&*panicking.unwrap_err()), "in its turn");
        assert_eq!(tasks.in_turn(|| 4).await, 4);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn background_work_stands_back_and_other_blocking_work_does_not() {
        let tasks = Tasks::new(Arc::new(ThreadPool::default()));
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let own = nice();
        assert_eq!(tasks.background(nice).await, (own + BACKGROUND_NICE).min(19));
        assert_eq!(tasks.blocking(nice).await, own);
    }
}
